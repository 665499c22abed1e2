/**
 * # The rows that a transaction changes
 *
 * Rows of tables, directories and the rows of all indexes are pending in one value, as `key → (before, after)`. Reads
 * see the stored rows through that value. Nothing else changes before {@link RowChanges.commit}, so a rollback only
 * drops the value, even if a time limit has ended the user's code in the middle of a write.
 */
import {
  areEqualBytes,
  NO_BYTES,
  DecoraftError,
  type OrderedKey,
  type RowKey,
  type RowRange,
} from '../../base/index.js';
import {
  createSortedMap,
  decodeKey,
  getRangeAfter,
  type MachineRow,
  scanMap,
  type SortedMap,
} from '../../rows/index.js';
import { initialRows } from '../fields/table-fields.js';
import type { Digest } from '../fields/digest.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { Directory, TableHead } from './directory.js';
import { findKeyStart, VALUES } from './keys.js';
import type { MachineStore } from './machine-store.js';
import type { RowWatch } from './row-watch.js';

interface Change<Value> {
  readonly before: Value;
  after: Value;
}

export interface DirectoryChange extends Change<Directory> {
  readonly machine: RegisteredMachine;
  /** Whether a row of a table with staged indexes was written or deleted. */
  needsBuild: boolean;
}

/** An entry that a command has added to a unique index. */
interface Claim {
  readonly index: { readonly id: string; readonly name: string; readonly place: string };
  /** The prefix of the table; empty for an index over entities. */
  readonly scope: RowKey;
  readonly entry: RowKey;
  /** The row that exists while the key of the entry has several holders. */
  readonly duplicateMark: RowKey;
}

type TableRow = readonly [table: string, key: OrderedKey];

export class RowChanges {
  /** The calls of `set`, `delete` and `clear` so far, and the size of their rows. A command has limits for both. */
  writeCount = 0;
  writtenBytes = 0;
  /** `undefined` until the command reads or writes a row that is an object. */
  watch: RowWatch | undefined;
  readonly #drafts: Draft[] = [];

  /** Returns the changes of one machine, across its entities. */
  getDraft(store: MachineStore): Draft {
    for (const known of this.#drafts) if (known.store === store) return known;
    const draft = new Draft(store);
    this.#drafts.push(draft);
    return draft;
  }

  /** @throws DecoraftError `AlreadyExists`, which names neither the key nor its holder. */
  assertUnique(): void {
    for (const draft of this.#drafts) draft.assertUnique();
  }

  /** Adds the rows that {@link commit} would store to a digest. */
  addTo(digest: Digest): void {
    for (const draft of this.#drafts) draft.addTo(digest);
  }

  commit(): void {
    for (const draft of this.#drafts) draft.commit();
  }
}

/** The rows of one machine, with changes that are not stored yet. */
export class Draft {
  readonly store: MachineStore;
  /** One for each instance whose tables were used. */
  readonly directories: DirectoryChange[] = [];
  readonly claims: Claim[] = [];
  /** The prefixes of the tables that were emptied. Their claims no longer count. */
  emptiedTables: Set<RowKey> | undefined;
  /** The first error of a staged index for a row. The commit reports it. */
  stagedFailure: { readonly machine: RegisteredMachine; readonly message: string } | undefined;
  /** `undefined` stands for no row. */
  readonly #rows = new Map<RowKey, Change<Uint8Array | undefined>>();
  /** The changes that are not deletions, sorted. Created by the first scan after a change. */
  #written: SortedMap<Uint8Array> | undefined;
  /**
   * For each range that was scanned, as JSON: the same range without the changed rows at its start. A command may
   * read and delete the first row in a loop. Each scan would otherwise skip all earlier deletions again, which takes
   * quadratic time.
   */
  #trimmedRanges: Map<string, RowRange> | undefined;
  #replaceCount = 0;

  constructor(store: MachineStore) {
    this.store = store;
  }

  /** Rises with each change after which a scan must not continue. */
  get revision(): number {
    return this.#replaceCount + (this.emptiedTables?.size ?? 0);
  }

  find(key: RowKey): MachineRow | undefined {
    const change = this.#rows.size > 0 ? this.#rows.get(key) : undefined;
    return change ? change.after && { key, value: change.after } : this.store.find(key);
  }

  /** Like `MachineRows.replace`. */
  replace(key: RowKey, before: Uint8Array | undefined, after: Uint8Array | undefined): void {
    const change = this.#rows.get(key);
    this.#replaceCount += 1;
    if (change) change.after = after;
    else this.#rows.set(key, { before, after });
    if (after) this.#written?.set(key, after);
    else this.#written?.delete(key);
  }

  /** Like `MachineStore.scan`. Do not call {@link replace} until the iteration has ended. */
  scan(range: RowRange, expectedCount: number): Iterable<MachineRow> {
    return this.#rows.size === 0 ? this.store.scan(range, expectedCount) : this.#merge(range, expectedCount);
  }

  /** Like `MachineStore.listFirst`. Also returns `undefined` if the draft has changes, which need {@link scan}. */
  listFirst(range: RowRange, limit: number): readonly MachineRow[] | undefined {
    return this.#rows.size === 0 ? this.store.listFirst(range, limit) : undefined;
  }

  /** Yields the keys of the changed rows of one instance's tables, in the order of their first writes. */
  *#listTableRows({ after, before }: DirectoryChange): Iterable<TableRow> {
    const heads = [...after.heads, ...before.heads];
    for (const key of this.#rows.keys()) {
      const head = heads.find(({ prefix }) => key.startsWith(prefix + VALUES));
      if (head) yield [head.name, decodeKey(key, findKeyStart(key))[0]];
    }
  }

  /** Only new entries count: a holder may keep a duplicate that a migration has caused. */
  assertUnique(): void {
    for (const { duplicateMark, entry, index, scope } of this.claims) {
      if (this.emptiedTables?.has(scope)) continue;
      const { after, before } = this.#rows.get(entry)!;
      if (before || !after || !this.find(duplicateMark)) continue;
      const message = `${index.place}: this value is already taken; choose another one`;
      throw new DecoraftError('AlreadyExists', message, { data: { indexName: index.name } });
    }
  }

  addTo(digest: Digest): void {
    for (const [key, { after }] of this.#rows) digest.addText(key).addBytes(after ?? NO_BYTES);
  }

  /** Stores the changes, and passes them to a replay, to live queries, to a split and to the digest. */
  commit(): void {
    const { store } = this;
    const { beforeRowChange } = store.listeners;
    for (const change of beforeRowChange ? this.directories : [])
      for (const [table, key] of this.#listTableRows(change)) beforeRowChange!(change.machine, table, key);
    for (const { after, before } of this.directories) if (after !== before) store.expectRows(before, after);
    // A sum, because the order of the writes has no effect.
    let hash = 0;
    for (const [key, { after, before }] of this.#rows) {
      const isChanged = after ? !areEqualBytes(after, before) : before !== undefined;
      if (isChanged) hash = (hash + store.replace(key, before, after)) | 0;
    }
    for (const { after, before, machine, needsBuild } of this.directories) {
      if (needsBuild) store.core.builds.noteWrite(store.id, machine.key);
      initialRows.delete(machine.instance);
      if (after === before) continue;
      const heads = after.heads.map((head) => this.#correctLastKey(head));
      hash = (hash + store.replaceDirectory(machine.key, before, { ...after, heads })) | 0;
    }
    if (hash !== 0) store.core.calls.digest.running.addWord(hash);
    if (this.stagedFailure)
      store.reportRow(this.stagedFailure.machine, 'Internal', this.stagedFailure.message);
  }

  /**
   * A deleted key may be personal data, so the head must not keep it. Must follow the storing of the rows: a search at
   * each deletion would pass all earlier deletions again.
   */
  #correctLastKey(head: TableHead): TableHead {
    const from = head.prefix + VALUES;
    const to = from + head.lastKey;
    const change = this.#rows.get(to);
    if (!change || change.after) return head;
    const [last] = this.store.scan({ from, to, isReversed: true }, 1);
    return { ...head, lastKey: last!.key.slice(from.length) };
  }

  *#merge(range: RowRange, expectedCount: number): Iterable<MachineRow> {
    const isEarlier = (one: MachineRow, other: MachineRow): boolean =>
      range.isReversed ? one.key > other.key : one.key < other.key;
    const writtenRows = this.#scanWritten(range);
    let written = writtenRows.next().value;
    for (const unchanged of this.#scanUnchanged(range, expectedCount)) {
      for (; written && isEarlier(written, unchanged); written = writtenRows.next().value) yield written;
      yield unchanged;
    }
    if (written) yield written;
    yield* writtenRows;
  }

  *#scanWritten(range: RowRange): Generator<MachineRow, undefined> {
    if (!this.#written) {
      this.#written = createSortedMap();
      for (const [key, { after }] of this.#rows) if (after) this.#written.set(key, after);
    }
    for (const [key, value] of scanMap(this.#written, range)) yield { key, value };
  }

  /** Yields the stored rows of a range that this draft has neither replaced nor deleted. */
  *#scanUnchanged(range: RowRange, expectedCount: number): Iterable<MachineRow> {
    const rangeId = JSON.stringify(range);
    let hasYielded = false;
    this.#trimmedRanges ??= new Map();
    for (const row of this.store.scan(this.#trimmedRanges.get(rangeId) ?? range, expectedCount)) {
      if (!this.#rows.has(row.key)) {
        hasYielded = true;
        yield row;
      } else if (!hasYielded) {
        this.#trimmedRanges.set(rangeId, getRangeAfter(range, row.key));
      }
    }
  }
}
