/**
 * # Building indexes
 *
 * Suppose that a staged release adds `@index({ unique: true }) byEmail()` to 50,000 users, while they keep writing.
 *
 * 1. One pass visits each user. It wakes a copy with the staged class, and adds the entries of that copy to the record.
 *    The stored fields stay as they are, so cancelling the release loses nothing.
 * 2. A command only computes the entries of active indexes. If the pass has already visited its entity, the next round
 *    visits that entity again. It also visits the rows of tables that commands have written.
 * 3. If two users share an address, or the code throws for one, the build is *blocked*. A command that corrects such a
 *    user is a change like any other, so the build then ends by itself.
 */
import { ByteReader, ByteWriter } from '../../../base/index.js';
import { compareKeys, type IndexBuild, type MachineId } from '../../../protocol/index.js';
import type { PausableWork } from '../../entry/pausable.js';
import type { Section } from '../../sections/sections.js';
import type { Index } from '../indexes/index-rows.js';
import type { CheckedIndex } from '../indexes/initial-rows.js';
import { getStagedTables, listCheckedIndexes } from '../tables/table-indexes.js';
import { describeEntityProblems, describeTableProblems, listBlockedOwners } from './problems.js';
import { type Pass, runRound, type SweptGroup } from './round.js';

interface Build<Keys = Set<string>> extends Pass {
  /** Whether tables have staged indexes. */
  readonly hasRows: boolean;
  hasPassEnded: boolean;
  /** The number of entities that the pass has visited. */
  visited: number;
  /** The entities that have changed since their visits. */
  readonly changed: Keys;
  /** The instances whose tables have changed since the last round. A single machine has the empty key. */
  readonly written: Keys;
}

/** One build for each machine to which a staged release adds indexes. Replicated, with their order. */
export class IndexBuilds {
  readonly section: Section = {
    name: 'builds',
    save: () => (this.#builds.size > 0 ? { head: encodeBuilds(this.#builds) } : undefined),
    decode: (data) => {
      const builds = new Map(data && decodeBuilds(data.head));
      return () => (this.#builds = builds);
    },
  };
  readonly #core: SweptGroup;
  #builds = new Map<MachineId, Build>();

  constructor(core: SweptGroup) {
    this.#core = core;
  }

  get nextDueMs(): number {
    let nextDueMs = Infinity;
    for (const build of this.#builds.values())
      if (hasChanges(build) || this.#hasTurn(build)) nextDueMs = Math.min(nextDueMs, build.dueMs);
    return nextDueMs;
  }

  has(machine: MachineId): boolean {
    return this.#builds.has(machine);
  }

  /** Starts a build if the staged class of a machine has new indexes. */
  maybeBegin(machine: MachineId): void {
    const hasRows = this.#listTableIndexes(machine).length > 0;
    if (!hasRows && this.#listEntityIndexes(machine).length === 0) return;
    this.#builds.set(machine, {
      after: '',
      dueMs: 0,
      hasRows,
      hasPassEnded: false,
      visited: 0,
      changed: new Set(),
      written: new Set(),
    });
  }

  /** Returns `undefined` if the machine had no build. */
  end(machine: MachineId): Pick<Build, 'hasRows'> | undefined {
    const build = this.#builds.get(machine);
    this.#builds.delete(machine);
    return build;
  }

  /** Must be called when the fields of an entity change, and when it is created or destroyed. */
  noteChange(machine: MachineId, key: string): void {
    const build = this.#builds.get(machine);
    if (build && (build.hasPassEnded || compareKeys(key, build.after) <= 0)) build.changed.add(key);
  }

  /** Must be called when a row of a table with staged indexes is written or deleted. */
  noteWrite(machine: MachineId, key = ''): void {
    this.#builds.get(machine)?.written.add(key);
  }

  /**
   * Visits all changed entities and rows, so that no rate of commands can outrun a build. Then runs a due round.
   *
   * @throws CallFailed If the staged code runs out of time, memory or stack.
   */
  *continue(machine: MachineId): PausableWork {
    const { calls, entities, semantics, tables, time } = this.#core;
    const build = this.#builds.get(machine);
    if (!build) return;
    const isFirstRound = build.dueMs === 0;
    const pace = isFirstRound ? semantics.sweeps.fast : semantics.sweeps.build;
    const checked = this.#listCheckedIndexes(machine);
    for (const key of build.changed) {
      yield* calls.step(() => entities.stores.get(machine)!.addStagedEntries(key, checked));
      yield;
    }
    build.changed.clear();
    for (const key of build.written) yield* this.#visitWrittenRows(machine, key || undefined, pace.budget);
    build.written.clear();
    if (!isFirstRound && !this.#hasTurn(build)) build.dueMs = time + pace.intervalMs;
    if (build.dueMs > time) return;
    build.hasPassEnded = yield* runRound(this.#core, machine, build, {
      pace,
      visitRows: build.hasRows
        ? (key, budget) => tables.addStagedEntries(machine, key, budget, 'all')
        : undefined,
      *visitEntity(store, key) {
        yield* calls.step(() => store.addStagedEntries(key, checked));
        build.visited += 1;
      },
    });
    // A blocked build may last for days, and must not keep the key of an entity that is erased meanwhile.
    if (build.hasPassEnded) build.after = '';
  }

  /** @param budget Limits each call, so that many rows do not exceed its time limit. */
  *#visitWrittenRows(machine: MachineId, key: string | undefined, budget: number): PausableWork {
    const { calls, tables } = this.#core;
    let used: number;
    do {
      used = yield* calls.step(() => tables.addStagedEntries(machine, key, budget, 'written'));
      yield;
    } while (used >= budget);
  }

  /** The passes run one after the other, so that a round is as short for thirty classes as for one. */
  #hasTurn(build: Build): boolean {
    return build === [...this.#builds.values()].find(({ hasPassEnded }) => !hasPassEnded);
  }

  /** Whether all staged indexes of a machine are complete and valid at this moment. */
  isReady(machine: MachineId): boolean {
    const build = this.#builds.get(machine);
    if (!build) return true;
    const store = this.#core.tables.getStore(machine);
    if (hasWork(build) || (build.hasRows && listBlockedOwners(store, 1).length > 0)) return false;
    return this.#listEntityIndexes(machine).every(
      (index) => describeEntityProblems(store, index, 1).length === 0,
    );
  }

  /** @param limit The most problems to list for each index. */
  describe(machine: MachineId, limit: number): readonly IndexBuild[] {
    const build = this.#builds.get(machine);
    if (!build) return [];
    const store = this.#core.tables.getStore(machine);
    const count = this.#core.entities.stores.get(machine)?.status.count ?? 1;
    const pending = build.hasPassEnded ? 0 : Math.max(1, count - build.visited);
    const byPlace = new Map<string, readonly string[]>();
    // The index of a table may have problems both in stored rows and in initial rows.
    const add = ({ place }: Index, problems: readonly string[]) =>
      byPlace.set(place, [...(byPlace.get(place) ?? []), ...problems]);
    for (const index of this.#listEntityIndexes(machine))
      add(index, describeEntityProblems(store, index, limit + 1));
    for (const index of this.#listTableIndexes(machine))
      add(index, describeTableProblems(store, index, limit + 1));
    return Array.from(byPlace, ([name, problems]) => ({
      name,
      pending,
      problems: problems.slice(0, limit),
      ...(problems.length > limit && { hasMoreProblems: true }),
    }));
  }

  #listTableIndexes(machine: MachineId): readonly Index[] {
    const store = this.#core.tables.findStore(machine);
    return store ? [...getStagedTables(store).values()].flatMap(({ indexes }) => indexes) : [];
  }

  /** Returns the staged indexes whose entries or failures are stored in the records of entities. */
  #listEntityIndexes(machine: MachineId): readonly Index[] {
    const staged = this.#core.entities.stores.get(machine)?.indexer.staged ?? [];
    return [...staged, ...this.#listCheckedIndexes(machine)];
  }

  /** A single machine migrates at the switch, which checks its initial rows. */
  #listCheckedIndexes(machine: MachineId): readonly CheckedIndex[] {
    const { entities, tables } = this.#core;
    return entities.stores.has(machine) ? listCheckedIndexes(tables.getStore(machine)) : [];
  }
}

const hasChanges = ({ changed, written }: Build): boolean => changed.size + written.size > 0;
const hasWork = (build: Build): boolean => !build.hasPassEnded || hasChanges(build);

function encodeBuilds(builds: ReadonlyMap<MachineId, Build>): Uint8Array {
  const saved = Array.from(builds, ([machine, build]) => [
    machine,
    { ...build, changed: [...build.changed], written: [...build.written] },
  ]);
  return new ByteWriter().text(JSON.stringify(saved)).finish();
}

function decodeBuilds(bytes: Uint8Array): readonly (readonly [MachineId, Build])[] {
  const saved = JSON.parse(new ByteReader(bytes).text()) as [MachineId, Build<string[]>][];
  return saved.map(([machine, build]) => [
    machine,
    { ...build, changed: new Set(build.changed), written: new Set(build.written) },
  ]);
}
