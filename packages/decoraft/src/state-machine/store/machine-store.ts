import {
  areEqualBytes,
  assertInvariant,
  NO_BYTES,
  type Row,
  type RowKey,
  type RowRange,
} from '../../base/index.js';
import type { MachineId } from '../../protocol/index.js';
import { type MachineRows, toPrefixRange } from '../../rows/index.js';
import { Digest } from '../fields/digest.js';
import { ACCESS } from '../fields/read-trace.js';
import type { WatchedRows } from '../replica/live/live-results.js';
import type { RegisteredMachine } from '../replica/machines/registration.js';
import type { VersionedMachine } from '../replica/machines/versioned-machine.js';
import type { ReplicaContext } from '../replica/registry/replica-context.js';
import {
  decodeDirectory,
  type Directory,
  encodeDirectory,
  GARBAGE,
  OWNERS,
  readOwner,
  toTablePrefix,
} from './directory.js';
import type { RowChange, RowReader } from './row-changes.js';
import { createSummary } from './summary.js';
import type { Semantics } from '../semantics/versions.js';

/** The stored rows of all tables of one machine, across its entities. Runs no code of the user. */
export class TableStore {
  readonly id: MachineId;
  /** Reads rows without making a running live query depend on them. */
  readonly rows: Pick<MachineRows, 'find' | 'get' | 'list'>;
  /** Reads the same rows. A running live query runs again when a row that it has read here is written. */
  readonly watched: WatchedRows;
  summary = createSummary();
  readonly #core: ReplicaContext;

  constructor(core: ReplicaContext, id: MachineId) {
    const rows = core.rows.forMachine(id);
    this.#core = core;
    this.id = id;
    this.rows = rows;
    this.watched = core.live.watchRows(id, rows);
  }

  readonly noteRead: RowReader = (row) => {
    const { reads } = this.#core.calls.digest;
    if (reads.isActive) reads.read(this.id, ACCESS.content, row.key, row.value);
  };

  get rules(): Semantics['tables'] {
    return this.#core.semantics.tables;
  }

  get machine(): VersionedMachine {
    const machine = this.#core.machines.find(this.id);
    assertInvariant(machine !== undefined, 'a machine with tables is registered');
    return machine;
  }

  /** The `hashBehaviour` of the machine's code that the group has activated; 0 before the first activation. */
  get behaviour(): number {
    return this.#core.machines.activations.of(this.id)?.behaviour ?? 0;
  }

  /** Whether there are rows of cleared tables to delete, or rows to migrate and index after a release. */
  get hasWork(): boolean {
    return this.summary.ownersWithGarbage > 0 || this.summary.sweepFrom !== undefined;
  }

  /**
   * Sets a row that begins with an owner, or deletes it if `value` is `undefined`. Keeps
   * the summary and the garbage marks in line with the directories.
   */
  write(key: RowKey, value: Uint8Array | undefined): void {
    this.#change(key, this.rows.get(key), value);
  }

  #change(key: RowKey, before: Uint8Array | undefined, value: Uint8Array | undefined): void {
    const isDirectory = key === readOwner(key);
    if (isDirectory)
      this.#noteDirectoryChange(key, before && decodeDirectory(before), value && decodeDirectory(value));
    this.#replace(key, before, value);
  }

  /** Like {@link write}, for a directory that a call has read as `stored`, and has decoded as `before`. */
  writeDirectory(
    owner: RowKey,
    stored: Uint8Array | undefined,
    before: Directory | undefined,
    after: Directory,
  ): void {
    const value = encodeDirectory(after);
    if (value && areEqualBytes(value, stored)) return;
    this.#noteDirectoryChange(owner, before, after);
    this.#replace(owner, stored, value);
  }

  /** Like {@link write}, for the other rows that a call has changed. */
  writeChanges(changes: ReadonlyMap<RowKey, RowChange>): void {
    const rowDigest = new Digest();
    // A sum, because the order of the writes has no effect.
    let sum = 0;
    for (const [key, { after: value, before }] of changes) {
      this.#replace(key, before, value);
      rowDigest.value = value ? 1 : 0;
      rowDigest.addText(key).addBytes(value ?? NO_BYTES);
      sum = (sum + rowDigest.value) | 0;
    }
    this.#core.calls.digest.running.addWord(sum);
  }

  /** Makes the leader log two rows that violate a new unique index. */
  reportDuplicate(
    { key = '', name: machine }: Pick<RegisteredMachine, 'key' | 'name'>,
    message: string,
  ): void {
    const { effects, visibleIndex: index } = this.#core;
    effects.addEffects([{ kind: 'row-failed', index, machine, key, code: 'AlreadyExists', message }]);
  }

  /** Starts the background work that migrates and indexes stored rows, from the beginning even if it is in progress. */
  beginSweep(): void {
    if (this.summary.tablesByVersion.size > 0) this.summary.sweepFrom = OWNERS;
  }

  /** Deletes and returns the first rows of a range: at most `limit`, and fewer if they are large. */
  deleteFirst(range: RowRange, limit: number): readonly Row[] {
    // The limit of `list` counts memory, which is more than the values. The factor lets the values fill a round.
    const rows = this.rows.list(range, limit, 4 * this.rules.bytesPerRound);
    for (const [key, value] of rows) this.#change(key, value, undefined);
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
      const directory = this.#readDirectory(owner);
      // The garbage is all rows of the owner before, between and after the tables that still have a head.
      const livePrefixes = Array.from(directory.heads.values(), (head) => toTablePrefix(owner, head));
      const gapEnds = [...livePrefixes.toSorted(), toPrefixRange(owner).to];
      let gapStart = `${owner}\0`;
      for (const gapEnd of gapEnds) {
        remaining -= this.#deleteSome(gapStart, gapEnd, remaining);
        if (remaining <= 0) return;
        gapStart = toPrefixRange(gapEnd).to;
      }
      this.write(owner, encodeDirectory({ ...directory, hasGarbage: false }));
      remaining -= directoryCost;
    }
  }

  #readDirectory(owner: RowKey): Directory {
    const bytes = this.rows.get(owner);
    assertInvariant(bytes !== undefined, 'an owner with a garbage mark has a directory');
    return decodeDirectory(bytes);
  }

  #replace(key: RowKey, before: Uint8Array | undefined, after: Uint8Array | undefined): void {
    this.watched.replace(key, before, after);
    this.#core.features.ownership.noteRowChange(this.id, key);
  }

  /** Updates the summary and the garbage mark of an owner. */
  #noteDirectoryChange(owner: RowKey, before: Directory | undefined, after: Directory | undefined): void {
    if (after) this.#addToSummary(after, 1);
    if (before) this.#addToSummary(before, -1);
    if (after?.hasGarbage && !before?.hasGarbage) this.watched.replace(GARBAGE + owner, undefined, NO_BYTES);
    if (before?.hasGarbage && !after?.hasGarbage) this.watched.replace(GARBAGE + owner, NO_BYTES, undefined);
  }

  /** Adds a directory to the counts of the summary, or with -1 subtracts it. */
  #addToSummary({ hasGarbage, heads }: Directory, sign: 1 | -1): void {
    const { summary } = this;
    if (hasGarbage) summary.ownersWithGarbage += sign;
    for (const { failedBehaviour, version } of heads.values()) {
      if (failedBehaviour !== 0) summary.failedTables += sign;
      const count = (summary.tablesByVersion.get(version) ?? 0) + sign;
      if (count > 0) summary.tablesByVersion.set(version, count);
      else summary.tablesByVersion.delete(version);
    }
  }
}
