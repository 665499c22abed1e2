/**
 * The entities of a machine in a snapshot: a stream of chunks. The first is an {@link EntitiesHead}. The
 * others are arrays in which keys and records alternate, sorted by key.
 */
import { type CreateScratchTable, DecoraftError, isObject, NO_BYTES } from '../../../base/index.js';
import { compareKeys } from '../../../protocol/index.js';
import { PIECE_BYTES } from '../../state/state-source.js';
import { decodeRecord } from './record.js';
import { EntityRows, NOT_INDEXED } from './rows.js';

const FORMAT = 1;
const PAGE_KEYS = 256;

/** The progress of migrating all entities to the active version. */
export interface Migration {
  /** The last key that was migrated; empty at the start. */
  readonly after: string;
  /** The log time of the next step. */
  readonly dueMs: number;
}

interface EntitiesHead {
  readonly entities: typeof FORMAT;
  readonly migration: Migration | undefined;
}

export interface EntityViewOptions {
  readonly rows: Pick<EntityRows, 'listKeys'>;
  /** Returns the current record of an entity; `undefined` if it does not exist. */
  readonly read: (key: string) => Uint8Array | undefined;
  readonly migration: Migration | undefined;
  readonly createTable: CreateScratchTable;
}

/** The entities at one moment, readable while they change: each is copied before its first change. */
export class EntityView {
  readonly #options: EntityViewOptions;
  /**
   * Records from before a change; empty for an entity that did not exist. On disk, because they may be many.
   */
  readonly #images: EntityRows;
  /** The last key that was read. */
  #after = '';
  #failure: { readonly thrown: unknown } | undefined;

  constructor(options: EntityViewOptions) {
    this.#options = options;
    this.#images = new EntityRows(options.createTable);
  }

  /** Must be called before an entity is created, changed or destroyed. Never throws. */
  preserve(key: string): void {
    if (this.#failure || compareKeys(key, this.#after) <= 0) return;
    try {
      if (!this.#images.get(key)) this.#images.set(key, this.#options.read(key) ?? NO_BYTES);
    } catch (thrown) {
      this.fail(thrown);
    }
  }

  /** Makes the next chunk throw. */
  fail(thrown: unknown): void {
    this.#failure ??= { thrown };
  }

  *chunks(): Generator<EntitiesHead | readonly (string | Uint8Array)[]> {
    yield { entities: FORMAT, migration: this.#options.migration };
    for (let chunk = this.#readChunk(); chunk.length > 0; chunk = this.#readChunk()) yield chunk;
  }

  close(): void {
    this.#images.close();
  }

  /** The boundaries of chunks are part of the snapshot, so they depend only on the records. */
  #readChunk(): readonly (string | Uint8Array)[] {
    if (this.#failure) throw this.#failure.thrown;
    const chunk: (string | Uint8Array)[] = [];
    let bytes = 0;
    for (const key of this.#listKeys()) {
      const record = this.#images.get(key) ?? this.#options.read(key) ?? NO_BYTES;
      this.#after = key;
      if (record.length > 0) chunk.push(key, record.slice());
      bytes += record.length;
      if (bytes >= PIECE_BYTES) break;
    }
    return chunk;
  }

  /** Yields the unread keys, including those of entities that were destroyed meanwhile. */
  *#listKeys(): Iterable<string> {
    for (let limit = 32; ; limit = PAGE_KEYS) {
      const pages = [this.#options.rows, this.#images].flatMap((rows) => rows.listKeys(this.#after, limit));
      if (pages.length === 0) return;
      yield* [...new Set(pages)].toSorted(compareKeys).slice(0, limit);
    }
  }
}

/** Writes the entities of a snapshot to new rows while it arrives. */
export class RestoredEntities {
  readonly rows: EntityRows;
  /** The number of entities by the version of their records. */
  readonly counts = new Map<number, number>();
  #head: EntitiesHead | undefined;

  constructor(createTable: CreateScratchTable) {
    this.rows = new EntityRows(createTable);
  }

  get migration(): Migration | undefined {
    return this.#head?.migration;
  }

  /** @throws DecoraftError For an invalid chunk, or if the disk fails. */
  add(chunk: unknown): void {
    if (!this.#head && isObject(chunk) && (chunk as Partial<EntitiesHead>).entities === FORMAT) {
      this.#head = chunk as unknown as EntitiesHead;
      return;
    }
    if (!this.#head || !Array.isArray(chunk))
      throw new DecoraftError('Corrupted', 'it does not contain entities');
    for (let at = 0; at < chunk.length; at += 2) {
      const [key, record] = [chunk[at] as string, chunk[at + 1] as Uint8Array];
      const { header } = decodeRecord(record);
      this.rows.set(key, record);
      this.rows.updateIndexes(key, NOT_INDEXED, header);
      this.counts.set(header.version, (this.counts.get(header.version) ?? 0) + 1);
    }
  }

  /** @throws DecoraftError `SchemaMismatch` if the snapshot has a single machine instead. */
  getOldestVersion(name: string): number {
    if (!this.#head) {
      const message = `the snapshot contains a single machine ${name}, but this build hosts entities under that name; give them another name`;
      throw new DecoraftError('SchemaMismatch', message);
    }
    return Math.min(...this.counts.keys());
  }
}
