/**
 * # One switch for all parts
 *
 * A client merges the pages of an index from all parts, so they must switch to a new index within moments:
 *
 * 1. The root names its staged releases in its settings. The leader of each part then stages them too.
 * 2. A part reports to its parent for which of them it is ready, with all its descendants.
 * 3. The root switches when all its children are ready. The parts switch when the new settings arrive.
 */
import type { ActivatedOperations } from '../../replica/machines/machine-versions.js';
import type { StagedRelease } from '../../replica/machines/staged-releases.js';
import type { ReadyItem } from './items.js';
import type { RootState } from './root.js';
import type { SplitGroup } from './split-group.js';
import type { SplittableReplica } from './splittable-replica.js';

export class JointSwitch {
  readonly #replica: SplittableReplica;
  readonly #split: SplitGroup;
  readonly #root: RootState;

  constructor(replica: SplittableReplica, split: SplitGroup, root: RootState) {
    this.#replica = replica;
    this.#split = split;
    this.#root = root;
  }

  /** See `Ownership.listAwaited`. */
  listAwaited({ machines }: StagedRelease): readonly string[] {
    const { builds, entities } = this.#replica;
    const { isChild, isReady, state } = this.#split;
    if (isChild)
      return isReady && machines.some(({ table }) => this.#differsFromRoot(table)) ? [state.parent] : [];
    const shared = machines.filter(({ runnable: { id } }) => entities.stores.has(id) && builds.has(id));
    return [...new Set(shared.flatMap(({ table }) => this.#listUnready(table)))];
  }

  /** See `Ownership.isAbandoned`. */
  isAbandoned({ machines }: StagedRelease): boolean {
    const ahead = machines.map(({ table }) => table).filter((table) => this.#differsFromRoot(table));
    if (this.#split.isReady)
      return ahead.some(({ activated, behaviour }) => !this.#root.hasStaged(activated.machine, behaviour));
    // A new part that equals the root must stay so. Its hand-over may be in flight, with entries for that release.
    return ahead.some(({ activated }) => {
      const active = this.#replica.machines.activations.of(activated.machine);
      return active !== undefined && !this.#differsFromRoot(active);
    });
  }

  receive({ classes }: ReadyItem, child: string): void {
    this.#split.getLink(child).readyClasses = classes;
    this.review();
  }

  /** Must be called when the settings of the root, or the report of a child, have changed. */
  review(): void {
    this.#replica.machines.staged.requestReview();
    if (this.#replica.machines.staged.all.length === 0) this.report();
  }

  /** Sends a report to the parent, if it differs from the last. The builds must have visited all changed entities. */
  report(): void {
    const { isChild, isReady, state } = this.#split;
    if (!isChild || !isReady) return;
    const link = this.#split.getLink(state.parent);
    const classes = this.#root.staged.filter((table) => this.#isReady(table)).map(identify);
    if (classes.join() === link.readyClasses.join()) return;
    link.readyClasses = classes;
    this.#split.send(state.parent, { kind: 'ready', classes });
  }

  #isReady(table: ActivatedOperations): boolean {
    const { builds, machines } = this.#replica;
    const { machine } = table.activated;
    if (machines.findTarget(machine)?.behaviour !== table.behaviour) return false;
    return builds.isReady(machine) && this.#listUnready(table).length === 0;
  }

  #differsFromRoot({ activated, behaviour }: ActivatedOperations): boolean {
    const { behaviours } = this.#root;
    return behaviours !== undefined && behaviours.get(activated.machine) !== behaviour;
  }

  #listUnready(table: ActivatedOperations): readonly string[] {
    return this.#split.children
      .map(({ group }) => group)
      .filter((group) => !this.#split.findLink(group)?.readyClasses.includes(identify(table)));
  }
}

const identify = ({ activated, behaviour }: ActivatedOperations): string =>
  `${activated.machine}/${behaviour}`;
