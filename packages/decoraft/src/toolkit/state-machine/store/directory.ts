/**
 * The *directory* of an instance lists its tables. Almost every write changes a count in it. So the directories in use
 * stay decoded in the heap, and are only encoded when they leave the cache or a snapshot needs them, like entities.
 */
import { ByteReader, bytesToKey, ByteWriter, DecoraftError, type RowKey } from '../../base/index.js';
import { readMany } from '../../protocol/index.js';
import { type CacheBudget, compactBytes, type MachineRows, RowSource } from '../../rows/index.js';
import { isOwner, readEntityKey, toOwner, toTablePrefix } from './keys.js';

const DIRECTORY_FORMAT = 3;
/** The memory of a cached directory without heads, and of each head. */
const DIRECTORY_BYTES = 640;
const HEAD_BYTES = 320;

/** Never changes, so all calls share it. Without heads and garbage, it has no row. */
export interface Directory {
  /** The key of its row, with which all other rows of the instance begin. */
  readonly owner: RowKey;
  /** The version of the machine whose field names `heads` uses. A later version may rename or drop tables. */
  readonly version: number;
  /** The {@link TableHead.generation} of the next table that receives its first row. */
  readonly nextGeneration: number;
  /** Whether rows of a removed head are still stored. The owner has a garbage mark then. */
  readonly hasGarbage: boolean;
  readonly heads: readonly TableHead[];
}

/** Describes one table that has rows. */
export interface TableHead {
  /** The name of the field. */
  readonly name: string;
  /**
   * Identifies the table in the keys of its rows, in place of its name. So a rename changes no row. `clear()` changes
   * none either: it removes the head, and later rows get a new generation.
   */
  readonly generation: number;
  /** See {@link toTablePrefix}. Not stored. */
  readonly prefix: RowKey;
  /** The number of rows. */
  readonly size: number;
  /** The sum of `StoredRow.weight` of all rows. */
  readonly bytes: number;
  /** The greatest encoded key. Until the commit, it may be a key that the transaction has deleted. */
  readonly lastKey: RowKey;
  /** All rows fit at least this version of the machine, even those whose own `version` is lower. */
  readonly version: number;
  /** Identifies the active and staged indexes to which each written row is added. A change starts a rewrite. */
  readonly declaredIndexes: string;
  /** Whether a staged index has thrown for a row, or has duplicates. The owner has a mark then. */
  readonly isBlocked: boolean;
  /**
   * The progress of a rewrite (see `tables/rewrite.ts`): it continues after this key. Empty before the first row, and
   * `undefined` if no rewrite is pending.
   */
  readonly rewriteAfter: RowKey | undefined;
  /**
   * If the rewrite of a row has failed, the `hashBehaviour` of the code that threw; otherwise 0. The same code would
   * fail again, so the rewrite is only repeated after a release with another hash.
   */
  readonly failedBehaviour: number;
}

export const needsRow = ({ hasGarbage, heads }: Directory): boolean => hasGarbage || heads.length > 0;

class CachedDirectory extends RowSource {
  readonly key: string | undefined;
  directory: Directory;
  readonly #cache: Directories;

  constructor(cache: Directories, key: string | undefined, directory: Directory) {
    super();
    this.#cache = cache;
    this.key = key;
    this.directory = directory;
    this.bytes = weighDirectory(directory);
  }

  get fullKey(): RowKey {
    return this.#cache.rows.toFullKey(this.directory.owner);
  }

  encodeRow(): Uint8Array {
    return encodeDirectory(this.directory);
  }

  evict(): boolean {
    this.#cache.drop(this.key);
    return true;
  }
}

/** The directories of one machine, by the keys of their entities. A single machine has the key `undefined`. */
export class Directories {
  readonly rows: MachineRows;
  readonly #budget: CacheBudget;
  readonly #cached = new Map<string | undefined, CachedDirectory>();

  constructor(rows: MachineRows, budget: CacheBudget) {
    this.rows = rows;
    this.#budget = budget;
    rows.addSources((row) => (isOwner(row) ? this.#cached.get(readEntityKey(row)) : undefined));
  }

  /** Is safe within the user's code, which a time limit may end at any statement. */
  get(key: string | undefined): Directory {
    const item = this.#cached.get(key);
    if (item) {
      item.uses += 1;
      return item.directory;
    }
    const owner = toOwner(key);
    const directory = decodeDirectory(owner, this.rows.get(owner));
    this.#budget.addLater(weighDirectory(directory), () => this.#getItem(key, directory));
    return directory;
  }

  replace(key: string | undefined, before: Directory, after: Directory): void {
    if (!needsRow(after)) {
      this.drop(key);
      return this.rows.delete(after.owner);
    }
    this.#budget.finishAdditions();
    const item = this.#getItem(key, before);
    item.prepareChange();
    // Encoding the old value again costs less than keeping it for each directory that is only read.
    if (needsRow(before)) item.stored ??= compactBytes(encodeDirectory(before));
    item.directory = after;
    this.rows.markDirty(item);
    this.#budget.resize(item, weighDirectory(after));
  }

  drop(key: string | undefined): void {
    this.#budget.finishAdditions();
    const item = this.#cached.get(key);
    if (!item) return;
    item.writeBack();
    this.#cached.delete(key);
    this.#budget.delete(item);
  }

  /** Must be called when all rows of the machine are replaced or deleted. */
  clear(): void {
    this.#budget.finishAdditions();
    for (const key of this.#cached.keys()) this.drop(key);
  }

  #getItem(key: string | undefined, stored: Directory): CachedDirectory {
    const known = this.#cached.get(key);
    if (known) return known;
    const item = new CachedDirectory(this, key, stored);
    this.#cached.set(key, item);
    this.#budget.add(item);
    return item;
  }
}

const weighDirectory = ({ heads, owner }: Directory): number =>
  heads.reduce(
    (sum, { lastKey, prefix }) => sum + HEAD_BYTES + prefix.length + lastKey.length,
    DIRECTORY_BYTES + 2 * owner.length,
  );

function encodeDirectory({ hasGarbage, heads, nextGeneration, version }: Directory): Uint8Array {
  const writer = new ByteWriter(128).u8(DIRECTORY_FORMAT);
  writer.u32(version).u53(nextGeneration).u8(Number(hasGarbage)).u32(heads.length);
  for (const head of heads) {
    writer.u53(head.generation).text(head.name).u53(head.size).u53(head.bytes);
    writer.u32(head.lastKey.length).latin1(head.lastKey).u32(head.version);
    writer.text(head.declaredIndexes).u8(Number(head.isBlocked));
    writer.u8(Number(head.rewriteAfter !== undefined));
    if (head.rewriteAfter !== undefined) writer.text(head.rewriteAfter);
    writer.u32(head.failedBehaviour);
  }
  return writer.finish();
}

/** @throws DecoraftError `Corrupted` for an unknown format. */
export function decodeDirectory(owner: RowKey, bytes: Uint8Array | undefined): Directory {
  if (!bytes) return { owner, version: 0, nextGeneration: 0, hasGarbage: false, heads: [] };
  const reader = new ByteReader(bytes);
  const format = reader.u8();
  if (format !== DIRECTORY_FORMAT)
    throw new DecoraftError('Corrupted', `a table has the unknown format ${format}`);
  return {
    owner,
    version: reader.u32(),
    nextGeneration: reader.u53(),
    hasGarbage: reader.u8() === 1,
    heads: readMany(reader, () => readHead(reader, owner)),
  };
}

function readHead(reader: ByteReader, owner: RowKey): TableHead {
  const generation = reader.u53();
  return {
    name: reader.text(),
    generation,
    prefix: toTablePrefix(owner, generation),
    size: reader.u53(),
    bytes: reader.u53(),
    lastKey: bytesToKey(reader.bytes()),
    version: reader.u32(),
    declaredIndexes: reader.text(),
    isBlocked: reader.u8() === 1,
    rewriteAfter: reader.u8() === 1 ? reader.text() : undefined,
    failedBehaviour: reader.u32(),
  };
}
