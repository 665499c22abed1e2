import {
  assertInvariant,
  type DecoraftError,
  NO_BYTES,
  type OrderedKey,
  type Row,
  type RowKey,
  type RowRange,
} from '../../base/index.js';
import type { MachineId } from '../../protocol/index.js';
import {
  getRangeAfter,
  getRangeThrough,
  type MachineRow,
  type MachineRows,
  toPrefixRange,
} from '../../rows/index.js';
import { Digest } from '../fields/digest.js';
import { ACCESS } from '../fields/read-trace.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { MigrationStep } from '../machines/row-migration.js';
import type { VersionedMachine } from '../machines/versioned-machine.js';
import type { ReplicaContext } from '../registry/replica-context.js';
import type { Semantics } from '../semantics/versions.js';
import { decodeDirectory, Directories, type Directory, needsRow } from './directory.js';
import { BLOCKED, GARBAGE, isOwner, readEntityKey } from './keys.js';
import { createSummary, getConstruction } from './summary.js';
import type { CursorKey } from './cursors.js';

export type StoreContext = ReplicaContext & { readonly cursorKey: CursorKey };

/** The first scan of a smaller table caches all of it anyway. */
const LARGE_TABLE_ROWS = 128;

export interface RowListeners {
  /** Called before the change of a row is stored, so that `decoraft history replay` can read the old value. Must not throw. */
  beforeRowChange: ((machine: RegisteredMachine, table: string, key: OrderedKey) => void) | undefined;
}

/** The stored tables and indexes of one machine, across its entities. Runs no code of the user. */
export class MachineStore {
  readonly core: StoreContext;
  readonly id: MachineId;
  readonly listeners: RowListeners;
  /** Reads rows without making a running live query depend on them. */
  readonly rows: Pick<MachineRows, 'find' | 'get' | 'list'>;
  readonly directories: Directories;
  summary = createSummary();
  readonly #rows: MachineRows;

  constructor(core: StoreContext, id: MachineId, listeners: RowListeners) {
    const rows = core.rows.forMachine(id);
    this.core = core;
    this.id = id;
    this.listeners = listeners;
    this.rows = rows;
    this.#rows = rows;
    this.directories = new Directories(rows, core.rows.cache);
  }

  get rules(): Semantics['tables'] {
    return this.core.semantics.tables;
  }

  get machine(): VersionedMachine {
    const machine = this.core.machines.find(this.id);
    assertInvariant(machine !== undefined, 'a machine with rows is registered');
    return machine;
  }

  /** The `hashBehaviour` of the machine's code that the group has activated; 0 before the first activation. */
  get behaviour(): number {
    return this.core.machines.activations.of(this.id)?.behaviour ?? 0;
  }

  /** Returns the migrations from a version of the machine to a class, in order. */
  getMigrationsSince(version: number, target = this.machine.active): readonly MigrationStep[] {
    const { machine, summary } = this;
    const start =
      version === machine.active.version ? machine.active.table : getConstruction(summary, version);
    return machine.getMigrations(start, target);
  }

  /** If a live query is running, makes it run again when the row with this key is written. */
  dependOn(key: RowKey): void {
    this.core.live.run?.findReads(this.id)?.readRows({ from: key, to: `${key}\0` });
  }

  /** Reads a row for a call. */
  find(key: RowKey): MachineRow | undefined {
    this.dependOn(key);
    const row = this.#rows.find(key);
    const { reads } = this.core.calls.digest;
    if (reads.isActive) reads.read(this.id, ACCESS.content, key, row?.value);
    return row;
  }

  /**
   * Yields the rows of a range for a call, until the caller stops.
   *
   * @param expectedCount The size of the first read. A live query depends on all rows that were read.
   */
  *scan(range: RowRange, expectedCount: number): Iterable<MachineRow> {
    const { reads } = this.core.calls.digest;
    let rest = range;
    for (let count = 0; ;) {
      const limit = count < expectedCount ? expectedCount - count : count;
      const { rows, stoppedAt } = this.#rows.scan(rest, limit);
      this.#dependOnRange(rest, stoppedAt);
      for (const row of rows) {
        if (reads.isActive) reads.read(this.id, ACCESS.content, row.key, row.value);
        yield row;
      }
      if (!stoppedAt) return;
      count += rows.length;
      rest = getRangeAfter(range, stoppedAt.key);
    }
  }

  /** Like {@link scan} for the first `limit` rows, without a generator. `undefined` if they exceed one read. */
  listFirst(range: RowRange, limit: number): readonly MachineRow[] | undefined {
    const { reads } = this.core.calls.digest;
    const { rows, stoppedAt } = this.#rows.scan(range, limit);
    if (stoppedAt && rows.length < limit) return undefined;
    this.#dependOnRange(range, stoppedAt);
    if (reads.isActive) for (const { key, value } of rows) reads.read(this.id, ACCESS.content, key, value);
    return rows;
  }

  /** A full page does not depend on the rows that follow it. */
  #dependOnRange(range: RowRange, stoppedAt: { readonly key: RowKey } | undefined): void {
    this.core.live.run
      ?.findReads(this.id)
      ?.readRows(stoppedAt ? getRangeThrough(range, stoppedAt.key) : range);
  }

  /** Copies or deletes a row of any kind that begins with an owner, outside of a transaction. */
  write(key: RowKey, value: Uint8Array | undefined, before = this.rows.get(key)): void {
    if (isOwner(key)) {
      this.directories.drop(readEntityKey(key));
      this.#noteDirectory(decodeDirectory(key, before), decodeDirectory(key, value));
    }
    this.replace(key, before, value);
  }

  /** Stores a row that is not a dirty directory, and notifies live queries and a split. Returns a hash of the change. */
  replace(key: RowKey, before: Uint8Array | undefined, after: Uint8Array | undefined): number {
    const hash = this.#rows.replace(key, before, after);
    this.#noteChange(key);
    return after ? hash : new Digest().addText(key).value;
  }

  /** Caches the tables that are about to become large. Must precede the rows that make them so. */
  expectRows(before: Directory, after: Directory): void {
    for (const { prefix, size } of after.heads) {
      if (size < LARGE_TABLE_ROWS) continue;
      const wasLarge = before.heads.some((head) => head.prefix === prefix && head.size >= LARGE_TABLE_ROWS);
      if (!wasLarge) this.#rows.expectWrites(toPrefixRange(prefix));
    }
  }

  /** Like {@link replace}, for a directory. */
  replaceDirectory(key: string | undefined, before: Directory, after: Directory): number {
    if (!needsRow(before) && !needsRow(after)) return 0;
    this.directories.replace(key, before, after);
    this.#noteChange(after.owner);
    return this.#noteDirectory(before, after);
  }

  #noteChange(key: RowKey): void {
    this.core.live.find(this.id)?.invalidateRow(key);
    this.core.features.ownership.noteRowChange(this.id, key);
  }

  /** Updates the summary and the marks. Returns a hash of the emptied tables: changed rows imply the rest. */
  #noteDirectory(before: Directory, after: Directory): number {
    const { hasGarbage, heads, owner } = after;
    this.#addToSummary(after, 1);
    this.#addToSummary(before, -1);
    if (hasGarbage !== before.hasGarbage) this.#toggleMark(GARBAGE + owner, hasGarbage);
    if (isBlocked(after) !== isBlocked(before)) {
      this.#toggleMark(BLOCKED + owner, isBlocked(after));
      this.core.machines.staged.requestReview();
    }
    const digest = new Digest();
    for (const { generation, prefix } of before.heads) {
      if (heads.some((head) => head.generation === generation)) continue;
      // `clear()` writes none of the rows that live queries have read. So each has also read the bare prefix.
      this.core.live.find(this.id)?.invalidateRow(prefix);
      digest.addText(prefix);
    }
    return digest.value;
  }

  #toggleMark(key: RowKey, isSet: boolean): void {
    if (isSet) this.#rows.replace(key, undefined, NO_BYTES);
    else this.#rows.replace(key, NO_BYTES, undefined);
  }

  /** Makes the leader log the problem of a stored row. */
  reportRow(
    { key = '', name: machine }: RegisteredMachine,
    code: DecoraftError['code'],
    message: string,
  ): void {
    const { effects, visibleIndex: index } = this.core;
    effects.addEffects([{ kind: 'row-failed', index, machine, key, code, message }]);
  }

  /** Must be called when all rows of the machine are replaced or deleted. */
  reset(): void {
    this.summary = createSummary();
    this.directories.clear();
  }

  /** Deletes and returns the first rows of a range: at most `limit`, and fewer if they are large. */
  deleteFirst(range: RowRange, limit: number): readonly Row[] {
    // The limit of `list` counts memory, which is more than the values. The factor lets the values fill a round.
    const rows = this.rows.list(range, limit, 4 * this.rules.bytesPerRound);
    for (const [key, value] of rows) this.write(key, undefined, value);
    return rows;
  }

  /**
   * Deletes the first rows from `from` up to, not including, `to`.
   *
   * @param budget The most rows to delete.
   * @returns The part of the budget that is used: the number of rows, or all of it if the rows were large.
   */
  #deleteSome(from: RowKey, to: RowKey, budget: number): number {
    const rows = this.deleteFirst({ from, to }, budget);
    const deletedBytes = rows.reduce((sum, [, value]) => sum + value.length, 0);
    return deletedBytes >= this.rules.bytesPerRound ? budget : rows.length;
  }

  /** Deletes about `budget` rows of tables that were cleared or dropped, or whose instance was destroyed. */
  collectGarbage(budget: number): void {
    let remaining = budget;
    const { directoryCost } = this.rules;
    for (const [mark] of this.rows.list(toPrefixRange(GARBAGE), Math.ceil(budget / directoryCost))) {
      const owner = mark.slice(GARBAGE.length);
      const key = readEntityKey(owner);
      const directory = this.directories.get(key);
      // The garbage is all rows of the owner before, between and after the tables that still have a head.
      const livePrefixes = directory.heads.map(({ prefix }) => prefix);
      const gapEnds = [...livePrefixes.toSorted(), toPrefixRange(owner).to];
      let gapStart = `${owner}\0`;
      for (const gapEnd of gapEnds) {
        remaining -= this.#deleteSome(gapStart, gapEnd, remaining);
        if (remaining <= 0) return;
        gapStart = toPrefixRange(gapEnd).to;
      }
      this.replaceDirectory(key, directory, { ...directory, hasGarbage: false });
      remaining -= directoryCost;
    }
  }

  /** Adds a directory to the counts of the summary, or with -1 subtracts it. */
  #addToSummary({ hasGarbage, heads }: Directory, sign: 1 | -1): void {
    const { summary } = this;
    if (hasGarbage) summary.ownersWithGarbage += sign;
    for (const { failedBehaviour, version } of heads) {
      if (failedBehaviour !== 0) summary.failedTables += sign;
      const count = (summary.tablesByVersion.get(version) ?? 0) + sign;
      if (count > 0) summary.tablesByVersion.set(version, count);
      else summary.tablesByVersion.delete(version);
    }
  }
}

const isBlocked = ({ heads }: Directory): boolean => heads.some((head) => head.isBlocked);
