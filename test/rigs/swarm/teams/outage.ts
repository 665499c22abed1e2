import { Pauses } from 'decoraft/internal/features/pauses';
import { Split } from 'decoraft/internal/features/split';
import { getNodeName } from 'decoraft/internal/protocol';
import { choose, PLACED_GROUP, type Stage } from 'decoraft/internal/testing';
import type { RaftService } from 'decoraft/parts';
import { listReplicas, type Run } from '../feature.js';
import { keepResuming, listRoots, propose } from '../features/pauses.js';

/** The shortest period with faults that has room for an outage. */
export const PERIOD_MS = 20_000;
const START_MS = 4_000;

/**
 * Keeps changes from their copies until the faults end, because the simulator's own faults rarely last for ten
 * seconds. It either pauses a machine, or cuts the majority of a part off from all other nodes. Users reach both sides.
 */
export class Outage {
  /** `undefined` in a short run. */
  readonly kind: 'pause' | 'cut' | undefined;
  readonly #random: Run['random'];
  readonly #machine: string;
  readonly #root: string;
  #heal: (() => void) | undefined;

  constructor({ draws, has, random }: Run) {
    const cuts = draws.number('cutsPart', has('splits') ? [0, 1] : [0]) > 0;
    if (draws.get('durationMs') >= PERIOD_MS) this.kind = cuts ? 'cut' : 'pause';
    this.#random = random;
    this.#root = draws.get('placed') > 0 ? PLACED_GROUP : 'main';
    this.#machine = choose(random, ['authChanges', 'authMembers']);
  }

  operate(stage: Stage): void {
    if (stage.world.nowMs < START_MS) return;
    if (this.kind === 'pause') this.#pause(stage);
    if (this.kind === 'cut') this.#heal ??= this.#cut(stage);
  }

  end(stage: Stage): void {
    this.#heal?.();
    if (this.kind === 'pause') keepResuming(stage);
  }

  #pause(stage: Stage): void {
    const machine = this.#machine;
    for (const root of listRoots(stage))
      if (!root.replica.get(Pauses).names.includes(machine))
        propose(stage, root, { kind: 'pauses.set', isPaused: true, machine });
  }

  /** Returns `undefined` while no part has two nodes that the root can spare. */
  #cut(stage: Stage): (() => void) | undefined {
    const { cluster, world } = stage;
    const leaders = listReplicas(stage).filter(
      ({ isLeader, replica }) => isLeader && replica.get(Split).isReady,
    );
    const parts = leaders.filter(({ replica }) => replica.get(Split).isChild);
    const root = leaders.find(({ group }) => group === this.#root);
    if (!root || parts.length === 0) return undefined;
    const rootVoters = listVoters(root);
    const part = choose(this.#random, parts);
    const side = listVoters(part)
      .toSorted((one, other) => Number(rootVoters.includes(one)) - Number(rootVoters.includes(other)))
      .slice(0, 2);
    if (2 * rootVoters.filter((id) => side.includes(id)).length > rootVoters.length) return undefined;
    world.scheduler.note('world', 'outage', `${side.join(' and ')} are cut off with ${part.group}`);
    const isNode = (machine: string): boolean => cluster.node(machine) !== undefined;
    return world.network.links.cut(
      (from, to) => isNode(from) && isNode(to) && side.includes(from) !== side.includes(to),
    );
  }
}

function listVoters({ status }: RaftService): readonly string[] {
  return status!.configuration.voters.map((id) => getNodeName(id));
}
