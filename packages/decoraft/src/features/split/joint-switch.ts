/**
 * # One switch for all parts
 *
 * A client merges the pages of an index from all parts, so they must switch to a new index within moments:
 *
 * 1. The root names its staged releases in its settings. The leader of each part then stages them too.
 * 2. A part reports to its parent for which of them it is ready, with all its descendants.
 * 3. A later command could still block a part, for example with a duplicate in a new unique index. So when all are ready,
 *    the root *freezes* the other parts: they change no data, and report again. Queries continue, and clients repeat
 *    their commands.
 * 4. The root switches when all its children are ready and frozen. The parts switch when the new settings arrive, before
 *    they run anything else.
 *
 * If a part is down or no longer ready, the root ends the freeze after a short time, and returns to step 2. The start and
 * the end of a freeze each begin a *round*, and a report only counts in its round. So a part that stays down causes no
 * further freeze.
 */
import type { Replica } from '../../toolkit/state-machine/index.js';
import type { ActivatedOperations } from '../../toolkit/state-machine/machines/machine-versions.js';
import type { StagedRelease } from '../../toolkit/state-machine/machines/staged-releases.js';
import type { Freeze, ReadyItem } from './items.js';
import type { RootState } from './root.js';
import type { SplitGroup } from './split-group.js';

export class JointSwitch {
  readonly #replica: Replica;
  readonly #split: SplitGroup;
  readonly #root: RootState;

  constructor(replica: Replica, split: SplitGroup, root: RootState) {
    this.#replica = replica;
    this.#split = split;
    this.#root = root;
  }

  /** See `Ownership.isFrozen`. */
  get isFrozen(): boolean {
    if (!this.#split.isChild) return false;
    const { staged } = this.#replica.machines;
    // The settings that end a freeze may bring the switch of the root, which this part only follows at its review.
    const mustFollow = staged.needsReview && staged.all.some((release) => !this.#isAhead(release));
    return this.#root.round.freeze !== undefined || mustFollow;
  }

  /** The log time at which the root ends a freeze that has not led to a switch. */
  get freezeEndMs(): number {
    return this.#split.isChild ? Infinity : (this.#root.round.freeze?.endMs ?? Infinity);
  }

  /** See `Ownership.listAwaited`. */
  listAwaited(release: StagedRelease): readonly string[] {
    const { isChild, isReady, state } = this.#split;
    if (isChild) return isReady && this.#isAhead(release) ? [state.parent] : [];
    return [...new Set(this.#listShared(release).flatMap((table) => this.#listUnready(table)))];
  }

  /** See `Ownership.prepareSwitch`. */
  prepareSwitch(release: StagedRelease): boolean {
    const { semantics, time } = this.#replica;
    const { hasHandedOver, isChild } = this.#split;
    if (this.listAwaited(release).length > 0) return false;
    const needsFreeze = !isChild && hasHandedOver && this.#listShared(release).length > 0;
    if (!needsFreeze || this.#root.round.freeze) return true;
    this.#beginRound({ application: release.application, endMs: time + semantics.splits.maxFreezeMs });
    return false;
  }

  /** In the root, ends a freeze if its time has passed, or its release is no longer staged. */
  maybeEndFreeze(): void {
    const { machines, time } = this.#replica;
    const { freeze } = this.#root.round;
    if (!freeze || this.#split.isChild) return;
    if (freeze.endMs <= time || !machines.staged.find(freeze.application)) this.#beginRound();
  }

  #beginRound(freeze?: Freeze): void {
    this.#root.round = { number: this.#root.round.number + 1, ...(freeze && { freeze }) };
    this.#root.announceSettings();
  }

  /** Returns the classes of a release whose indexes all parts build. */
  #listShared({ machines }: StagedRelease): readonly ActivatedOperations[] {
    const { builds, entities } = this.#replica;
    const shared = machines.filter(({ runnable: { id } }) => entities.stores.has(id) && builds.has(id));
    return shared.map(({ table }) => table);
  }

  /** Whether the root has not switched to a release yet. */
  #isAhead({ machines }: StagedRelease): boolean {
    return machines.some(({ table }) => this.#differsFromRoot(table));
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
    const classes = this.#root.staged
      .filter((table) => this.#isReady(table))
      .map((table) => this.#identify(table));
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
      .filter((group) => !this.#split.findLink(group)?.readyClasses.includes(this.#identify(table)));
  }

  #identify({ activated, behaviour }: ActivatedOperations): string {
    return `${activated.machine}/${behaviour}/${this.#root.round.number}`;
  }
}
