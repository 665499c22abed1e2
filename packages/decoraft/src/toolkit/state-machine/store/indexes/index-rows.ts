/**
 * # Indexes
 *
 * One engine serves the indexes of tables and the indexes over entities. A *holder* is a row of a table, or an entity.
 * Each holder stores its own entries, and the rows of the indexes only mirror them: see `../keys.ts`. So no code of the
 * user runs to remove a holder or an index.
 *
 * An entry names its index by an ID, which changes with the code and the options of the index. Such a change thus
 * builds a new index. The ID also shows the options: the entries of a removed index must still leave its counts.
 *
 * A unique index accepts every entry, and marks the keys that have several holders. A command *claims* the entries that
 * it adds, and cannot commit if one of their keys is marked at its end. So a command can swap two keys.
 */
import {
  ByteReader,
  bytesToKey,
  ByteWriter,
  DecoraftError,
  hash128,
  NO_BYTES,
  type RowKey,
} from '../../../base/index.js';
import { encodePrefix, hasNullPart, listPrefixes, toPrefixRange } from '../../../rows/index.js';
import type { Entries, StoredEntry } from '../stored-entries.js';
import { DUPLICATE, ENTRY, ENTRY_FAILURE, PREFIX_COUNT, UNBUILT } from '../keys.js';
import type { Draft } from '../row-changes.js';

export const ID_LENGTH = 10;
/** The last character of an ID is a capital letter, which stands for the options. */
const FIRST_MARK = 0x41;
/**
 * The key of an entry for which the code of a staged release has thrown, or whose entity has duplicates
 * among its initial rows. No encoded key equals it.
 */
export const FAILED = '\xff';
/** Replaces the staged entries of a written row, until the build computes them. It belongs to no index. */
export const PLACEHOLDER: StoredEntry = { index: '', key: UNBUILT, value: '' };

interface IndexTraits {
  readonly isUnique: boolean;
  /** See `IndexConstraints.countPrefix`. */
  readonly countPrefix: number | undefined;
}

export interface Index {
  readonly id: string;
  readonly name: string;
  /** Names the index with its machine or table in errors, as in `users.byEmail`. */
  readonly place: string;
}

/** The indexes that one release declares for a table, or for a class of entities. */
export interface IndexSet<Member extends Index = Index> {
  /** Equal for equal sets; empty without indexes. */
  readonly id: string;
  readonly all: readonly Member[];
  readonly unique: readonly Member[];
}

export function toIndexSet<Member extends Index>(all: readonly Member[]): IndexSet<Member> {
  return {
    id: all.map(({ id }) => id).join(''),
    all,
    unique: all.filter(({ id }) => readTraits(id).isUnique),
  };
}

/** Returns the entries that belong to these indexes. */
export function selectEntries(entries: Entries, { all }: IndexSet): Entries {
  const isSelected = ({ index }: StoredEntry): boolean => all.some(({ id }) => id === index);
  return entries.every(isSelected) ? entries : entries.filter(isSelected);
}

/** @param code The name of the index, and the hash of its part of the fingerprint. */
export function createIndexId(code: string, { countPrefix = -1, isUnique }: IndexTraits): string {
  const hash = hash128(new TextEncoder().encode(code)).slice(0, ID_LENGTH - 1);
  return hash + String.fromCharCode(FIRST_MARK + 2 * (countPrefix + 1) + Number(isUnique));
}

function readTraits(id: string): IndexTraits {
  const options = id.charCodeAt(ID_LENGTH - 1) - FIRST_MARK;
  return { isUnique: options % 2 === 1, countPrefix: options < 2 ? undefined : (options >> 1) - 1 };
}

/** The rows of all indexes in one scope: of one table, or over the entities of one class. */
export class IndexRows {
  readonly #draft: Draft;
  readonly #scope: RowKey;

  constructor(draft: Draft, scope: RowKey = '') {
    this.#draft = draft;
    this.#scope = scope;
  }

  /**
   * Must be called when the entries of a holder change.
   *
   * @param unique The indexes in which new entries are claimed. Only a command claims: stored data must be accepted.
   */
  update(holder: RowKey, before: Entries, after: Entries, unique: readonly Index[] = []): void {
    const oldEntries = this.#mapChanged(holder, before, after);
    const newEntries = this.#mapChanged(holder, after, before);
    for (const [row, old] of oldEntries) {
      if (newEntries.has(row)) continue;
      this.#draft.replace(row, encodeValue(old), undefined);
      this.#noteMove(old, -1);
    }
    for (const [row, entry] of newEntries) {
      const old = oldEntries.get(row);
      this.#draft.replace(row, old && encodeValue(old), encodeValue(entry));
      if (old) continue;
      this.#noteMove(entry, 1);
      const index = entry.key !== FAILED && unique.find(({ id }) => id === entry.index);
      if (index)
        this.#draft.claims.push({
          index,
          scope: this.#scope,
          entry: row,
          duplicateMark: this.#toMark(entry),
        });
    }
  }

  /** Returns the number of entries with a prefix. @throws DecoraftError `InvalidArgument` unless the index counts them. */
  count({ id, place }: Index, prefix: unknown): number {
    const { bytes, length } = encodePrefix(prefix, place);
    const { countPrefix = -1 } = readTraits(id);
    if (length <= countPrefix)
      return decodeCount(this.#draft.find(this.#scope + PREFIX_COUNT + id + bytes)?.value);
    const problem = `the index does not count the entries of a prefix of length ${length}`;
    throw new DecoraftError(
      'InvalidArgument',
      `${place}: ${problem}; give it the option countPrefix: ${length}`,
    );
  }

  /** Returns the first holders of a key. */
  listHolders({ index, key }: Pick<StoredEntry, 'index' | 'key'>, limit: number): readonly RowKey[] {
    return this.listSuffixes(ENTRY + index + key, limit);
  }

  /** Returns the first holders of the first keys that a unique index has several times. */
  listDuplicates(index: string, limit: number): readonly (readonly RowKey[])[] {
    return this.listSuffixes(DUPLICATE + index, limit).map((key) => this.listHolders({ index, key }, limit));
  }

  /** Returns the first holders with a {@link FAILED} entry. */
  listFailed(index: string, limit: number): readonly RowKey[] {
    return this.listSuffixes(ENTRY_FAILURE + index, limit);
  }

  /** Returns the value of a holder's {@link FAILED} entry, which must exist. */
  readFailure(index: string, holder: RowKey): string {
    return bytesToKey(this.#draft.find(this.#scope + ENTRY_FAILURE + index + holder)!.value);
  }

  /** Whether an index has a {@link FAILED} entry, or duplicates. */
  isBlocked({ id }: Index): boolean {
    return [ENTRY_FAILURE, DUPLICATE].some((kind) => this.listSuffixes(kind + id, 1).length > 0);
  }

  /** Returns the rest of the first keys in this scope that begin with `start`. */
  listSuffixes(start: RowKey, limit: number): readonly RowKey[] {
    const prefix = this.#scope + start;
    const suffixes: RowKey[] = [];
    for (const { key } of limit > 0 ? this.#draft.scan(toPrefixRange(prefix), limit) : []) {
      suffixes.push(key.slice(prefix.length));
      if (suffixes.length === limit) break;
    }
    return suffixes;
  }

  /** A count of 0 has no row. */
  addCount(key: RowKey, change: number): void {
    const row = this.#scope + key;
    const before = this.#draft.find(row)?.value;
    const count = decodeCount(before) + change;
    this.#draft.replace(row, before, count === 0 ? undefined : new ByteWriter(8).u53(count).finish());
  }

  /** Returns entries by the keys of their rows. Omits each that `others` has at the same position, as most are. */
  #mapChanged(holder: RowKey, entries: Entries, others: Entries): ReadonlyMap<RowKey, StoredEntry> {
    const byRow = new Map<RowKey, StoredEntry>();
    for (const [at, entry] of entries.entries()) {
      const { index, key, value } = entry;
      const other = others[at];
      if (key === '' || (key === other?.key && index === other.index && value === other.value)) continue;
      byRow.set(this.#scope + toRowStart(entry) + holder, entry);
    }
    return byRow;
  }

  /** Updates the counts and the mark of a key, after its entry was added or removed. */
  #noteMove(entry: StoredEntry, change: 1 | -1): void {
    const { index, key } = entry;
    const { countPrefix, isUnique } = readTraits(index);
    if (key === FAILED || index === PLACEHOLDER.index) return;
    if (countPrefix !== undefined)
      for (const prefix of listPrefixes(key, countPrefix))
        this.addCount(PREFIX_COUNT + index + prefix, change);
    // As in SQL, a null stands for a missing value, which collides with no other.
    if (!isUnique || hasNullPart(key)) return;
    const mark = this.#toMark(entry);
    const before = this.#draft.find(mark)?.value;
    const mayChange = change > 0 ? before === undefined : before !== undefined;
    if (mayChange)
      this.#draft.replace(mark, before, this.listHolders(entry, 2).length > 1 ? NO_BYTES : undefined);
  }

  #toMark({ index, key }: StoredEntry): RowKey {
    return this.#scope + DUPLICATE + index + key;
  }
}

function toRowStart({ index, key }: StoredEntry): RowKey {
  if (index === PLACEHOLDER.index) return UNBUILT;
  return key === FAILED ? ENTRY_FAILURE + index : ENTRY + index + key;
}

const decodeCount = (value: Uint8Array | undefined): number => (value ? new ByteReader(value).u53() : 0);

const encodeValue = ({ value }: StoredEntry): Uint8Array =>
  value === '' ? NO_BYTES : new ByteWriter(value.length).latin1(value).finish();
