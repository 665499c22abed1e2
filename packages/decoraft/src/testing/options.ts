import type { Principal, Random } from '../toolkit/base/index.js';
import type { Cluster, ConnectOptions } from '../toolkit/client/index.js';
import type { HostSettings, NodeSettings } from '../toolkit/host/index.js';
import type { Message } from '../toolkit/raft/index.js';
import type { ConnectionLimits, Service } from '../toolkit/rpc/index.js';
import type { SecurityOptions } from '../toolkit/rpc/server/index.js';
import type { RaftService } from '../toolkit/server/index.js';
import type { StateMachine } from '../toolkit/state-machine/index.js';
import type { Operation } from './checkers/history.js';
import type { FaultWeights } from './faults/weights.js';
import type { TraceEvent } from './trace.js';

/** A running node, as seen by checks. Read-only. */
export interface NodeProbe {
  readonly id: string;
  /** Number of the node's current process, from 1. In-memory state starts over with each. */
  readonly life: number;
  readonly raft: RaftService;
  /** The user's machines in this process, by name. */
  readonly machines: Readonly<Record<string, StateMachine>>;
}

/**
 * A guarantee that must hold in every run. A new instance is created for each run. Methods throw to report a
 * violation.
 */
export interface Check {
  /** Called after every event of a node, several hundred thousand times per run, so it must be fast. */
  stepped?(node: NodeProbe): void;
  /** Called instead of `stepped` for a node that lost its disk and runs under its old ID. */
  steppedUnseen?(id: string): void;
  /** Called when a node sends a Raft message to another node. */
  sent?(message: Message): void;
  /** Called after the healing phase, when all nodes are up, equal and idle. */
  healed?(nodes: readonly NodeProbe[]): void;
  /** Called at the end of the run. */
  ended?(history: readonly Operation[]): void;
}

/** Factories for the user's machines, by name. Called whenever a node's process starts. */
export type Machines = Readonly<Record<string, () => StateMachine>>;

/** A rolling update or roll-back in a simulation. */
export interface Deployment {
  /** The build with which the nodes restart, one by one. */
  readonly machines: Machines;
  /**
   * Whether upgrades are held from the start of this deployment: see `RaftService.holdUpgrades`. False by
   * default.
   */
  readonly holdUpgrades?: boolean;
}

export interface WorkloadContext {
  /** A real connection over the simulated network. Pass it to the generated `createAppClient`. */
  readonly client: Cluster;
  /** The client's name, such as `client-1`. */
  readonly name: string;
  /** The client's entry in the option `principals`; anonymous without it. */
  readonly principal: Principal;
  /** How often this client has run the workload before. */
  readonly round: number;
  /**
   * Seeded random numbers for this client. `Math.random` also draws from them during a simulation. Other
   * sources of randomness make runs irreproducible.
   */
  readonly random: Random;
  /**
   * Runs `call`, and records its input, outcome and time in the history. Errors that a cluster may cause,
   * such as a missing leader or a timeout, become part of the history. Other errors are rethrown.
   *
   * @param input The call as the checker's model understands it.
   * @returns The result of the call; `undefined` if it failed.
   */
  readonly record: <Output>(input: unknown, call: () => Promise<Output>) => Promise<Output | undefined>;
  /**
   * Starts another process on this client's computer, and calls `main` in it with a connection of its own.
   * `kill` ends the process for good, without any cleanup. Unless it is a server, kill it in `lastRound` at the latest.
   * If `main` rejects with an error that a fault may cause, it runs again in a new process.
   *
   * If `main` calls `startNode({ machines: false })`, that server listens in the simulated network, and the process
   * moves to a computer of its own. Faults then crash, freeze and cut it off like a node. After a crash, `main` runs again.
   *
   * @param options With `principals`, a `token` is another principal as JSON.
   */
  readonly spawn: (
    main: (client: Cluster) => unknown,
    options?: Pick<ConnectOptions, 'logger' | 'sessionTimeoutMs' | 'token'>,
  ) => { kill(): void };
  /** Waits in virtual time. */
  readonly sleep: (durationMs: number) => Promise<void>;
}

/** One round of work of one client. Called repeatedly, by several clients at once. */
export type Workload = (context: WorkloadContext) => Promise<void>;

/** The rules for users in `simulate` and `testServices`. */
export type AccessOptions = Pick<SecurityOptions, 'authorize' | 'defaultRoles' | 'quotas' | 'roles'>;

/** Options of `simulate`. */
export interface SimulationOptions {
  readonly machines: Machines;
  readonly workload: Workload;
  /**
   * Factories for the services that workflows and clients call, by name. Called whenever a node's process
   * starts. A service must do no real I/O: pass it a fake, which may wait with the global `setTimeout`.
   */
  readonly services?: Readonly<Record<string, () => Service>>;
  /** Adds membership to all nodes, like the same option of `startNode`; false by default. */
  readonly membership?: boolean;
  /**
   * Runs the machines in a placed group instead of `main`, and moves that group all the time by draining
   * nodes. Clients and checks see that group. Needs at least four nodes. False by default.
   */
  readonly placed?: boolean;
  /**
   * How often the group is split during the faults, 0 to 7; its parts move as with `placed`. Needs four nodes,
   * and `entities(…)` among the machines. Your `checks` only see the first group. 0 by default.
   */
  readonly splits?: number;
  /**
   * The last round of each client, after the cluster has recovered. Use it to check that everything promised
   * has arrived. None by default.
   */
  readonly lastRound?: Workload;
  /** Determines the whole run. 1 by default. */
  readonly seed?: number;
  /** Initial number of nodes, 1 to 9; 3 by default. */
  readonly nodes?: number;
  /** Number of clients, 0 to 100; 2 by default. */
  readonly clients?: number;
  /**
   * Enables authentication and the check of roles. The first client acts as the first principal, and so on in
   * rotation. TLS is not simulated. By default, all clients are anonymous and may call everything.
   */
  readonly principals?: readonly Principal[];
  /** The rules of the nodes for these principals, as in `startNode`. */
  readonly access?: AccessOptions;
  /**
   * Adds a client with a valid token that sends extreme numbers, sizes and orders to all nodes. It calls a
   * machine of its own, not yours. The other clients must still make progress, and every snapshot and backup
   * must restore to the same state. Without `principals`, they have the role `decoraft:admin`. False by
   * default.
   */
  readonly hostile?: boolean;
  /**
   * Number of clients that reach only one node, as behind a load balancer. That node must serve them even as
   * a follower. The first client is tied to the first node, the second to the second, and so on. 0 by
   * default.
   */
  readonly tiedClients?: number;
  /** Duration of the phase with faults, in virtual milliseconds; 20,000 by default. */
  readonly durationMs?: number;
  /** Ends the phase with faults after this many events; no limit by default. */
  readonly steps?: number;
  /** Maximum time to recover after the faults, in virtual milliseconds; 60,000 by default. */
  readonly healingMs?: number;
  /** Mean pause between two rounds of a client, in virtual milliseconds; 20 by default. */
  readonly thinkMs?: number;
  /** Relative frequency of each kind of fault; 0 disables it. All kinds by default; `'none'` disables all. */
  readonly faults?: FaultWeights | 'none';
  /** Mean time between two faults, in virtual milliseconds; 1,000 by default. */
  readonly faultEveryMs?: number;
  /** Settings of the nodes. */
  readonly settings?: Partial<NodeSettings>;
  /** Connection limits of nodes and clients. */
  readonly limits?: Partial<ConnectionLimits>;
  /**
   * Replaces one round in a hundred by a command at the size limit, an event above it, or hundreds of timers
   * that are due together. `limits.maxMessageBytes` then defaults to 1 MiB, and every second node has twice
   * the limit, as during a rolling change. False by default.
   */
  readonly stress?: boolean;
  /**
   * Builds to roll out in this order, after the phase with faults and while the workload continues. None by
   * default. To rehearse the next deployment with its migration, start with the release that runs now.
   *
   * @example
   * ```ts
   * await simulate({
   *   machines: { show: () => new (loadRelease(Show, 1))() },
   *   deployments: [{ machines: { show: () => new Show() } }],
   *   workload,
   * });
   * ```
   */
  readonly deployments?: readonly Deployment[];
  /** Additional checks, besides Raft's guarantees. */
  readonly checks?: readonly (() => Check)[];
  /** IDs of planned faults to skip. Used by `shrink`. */
  readonly withoutFaults?: readonly number[];
  /** Called with every event as it happens. Must not change anything. */
  readonly onEvent?: (event: TraceEvent) => void;
}

/** For Decoraft's own tests, which also change values that are constant for applications. */
export interface TunedSimulationOptions extends SimulationOptions {
  readonly settings?: Partial<HostSettings>;
}
