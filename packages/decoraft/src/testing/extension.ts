import type { SimulatedCluster } from './cluster.js';
import type { Operator } from './operator.js';
import type { Progress } from './progress.js';
import type { SimulatedClient } from './simulated-client.js';
import type { NodeOptions, SimulatedNode } from './simulated-node.js';
import type { World } from './world.js';

/** The parts of a running simulation. */
export interface Stage {
  readonly world: World;
  readonly cluster: SimulatedCluster;
  readonly operator: Operator;
}

/** A simulation whose faults have ended, while its clients still work. */
export interface QuietStage extends Stage {
  readonly clients: readonly SimulatedClient[];
  readonly progress: Progress;
  /** Runs virtual time until the condition holds. */
  readonly until: (isDone: () => boolean) => Promise<void>;
}

/** Lets Decoraft's own tests act as the operator of a simulation. Not public: it exposes the simulator. */
export interface Extension extends Pick<NodeOptions, 'createIsRevoked' | 'description' | 'openSandbox'> {
  /** The approximate length of each period with faults, in milliseconds; 10,000 by default. */
  readonly periodMs?: number | undefined;
  /** Whether the simulator may start this change now. */
  allows(change: 'drain' | 'split'): boolean;
  /** Called for each period with faults. Returns a function that is called at its end. */
  beginFaults(stage: Stage): () => void;
  /** Called once, after the last period with faults. May reject with a violation. */
  afterFaults?(stage: QuietStage): Promise<void>;
  /** Whether the run has made a call differ on purpose. The states then only have to be equal at its end. */
  readonly expectsDivergence?: (() => boolean) | undefined;
  /** Called after every event of a node. May throw a violation. */
  stepped(node: SimulatedNode): void;
}
