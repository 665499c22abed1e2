import {
  createDeferred,
  DecoraftError,
  type Deferred,
  NO_BYTES,
  rethrowFault,
  type Row,
  type RowDatabase,
  type RowKey,
  type RowRange,
} from '../base/index.js';
import type { CacheBudget } from './cache-budget.js';
import { expandBytes } from './compact-bytes.js';
import { BATCH_BYTES, type DeferredRow, Layer, type RowSource, weigh } from './layer.js';
import { RowCache } from './row-cache.js';
import { digestRow, type RowDigest, RowTotals } from './totals.js';

/** Above this size of the write buffer, no further entry should be applied. */
const MAX_BUFFERED_BYTES = 16 * 2 ** 20;

/**
 * The rows of one state: a database, with a write buffer and a cache in front of it. A view freezes the top layer
 * of the buffer. Later changes stay in a new layer until the view has its checkpoint, so commands need not wait.
 */
export class RowStore {
  /** The first error of the database. It is local to this node, and a command may have caught it. */
  failure: DecoraftError | undefined;
  wasUsedAfterClose = false;
  readonly cache: RowCache;
  readonly #database: RowDatabase;
  /** The oldest first. Each but the last belongs to an open view. */
  readonly #layers: Layer[];
  /** Set while a writer waits for a view. */
  #progress: Deferred<void> | undefined;
  #isClosed = false;

  constructor(database: RowDatabase, budget: CacheBudget, totals = new RowTotals()) {
    this.cache = new RowCache(budget);
    this.#database = database;
    this.#layers = [new Layer(totals)];
  }

  /** Without the deferred rows. */
  get totals(): RowTotals {
    return this.#top.totals;
  }

  get isOnDisk(): boolean {
    return this.#database.checkpoint !== undefined;
  }

  /**
   * A view may need seconds to save its deferred rows. Meanwhile the limit rises with its progress, so that commands
   * wait briefly many times, instead of once for all the rest. Half of the buffer remains for the time of the flush.
   */
  get isFull(): boolean {
    const { unsavedShare } = this.#findOldest();
    const usableShare = unsavedShare > 0 ? 0.5 - 0.4 * unsavedShare : 1;
    return this.#layers.reduce((sum, { bytes }) => sum + bytes, 0) > usableShare * MAX_BUFFERED_BYTES;
  }

  get #top(): Layer {
    return this.#layers.at(-1)!;
  }

  get(key: RowKey): Uint8Array | undefined {
    this.#findDeferring(key)?.deferred.get(key)!.save();
    return this.read(key);
  }

  /** Deletes the row if there is no value. */
  set(key: RowKey, value: Uint8Array | undefined): void {
    // The totals lack a deferred row already.
    if (this.#top.deferred.delete(key)) this.#add(this.#top, key, value);
    else this.replace(key, this.get(key), value);
  }

  /** Like {@link set}, for a row that is not deferred, and whose current value is `before`. */
  replace(key: RowKey, before: Uint8Array | undefined, value: Uint8Array | undefined): RowDigest | undefined {
    if (before) this.totals.add(digestRow(key, before), -1);
    return (before ?? value) && this.#add(this.#top, key, value);
  }

  /** The row must not be deferred already. */
  defer(key: RowKey, source: RowSource): DeferredRow {
    const { stored } = source;
    source.stored = undefined;
    const isValue = typeof stored === 'string' || stored instanceof Uint8Array;
    if (stored !== undefined) this.totals.add(isValue ? digestRow(key, expandBytes(stored)) : stored, -1);
    // An empty row lists the key meanwhile.
    else this.#top.set(key, NO_BYTES);
    const row: DeferredRow = {
      isInView: () => this.#layers.length > 1 && !this.#top.deferred.has(key),
      prepareChange: () => {
        if (row.isInView()) row.save();
      },
      save: () => {
        const layer = this.#findDeferring(key)!;
        const value = source.encodeRow();
        layer.deferred.delete(key);
        source.stored = this.#add(layer, key, value);
        return weigh(key, value);
      },
    };
    this.#top.deferred.set(key, row);
    return row;
  }

  /**
   * Returns the first rows of a range, until there are `limit` or they have `maxBytes`. Deferred rows have
   * outdated values.
   */
  list(range: RowRange, limit: number, maxBytes = Infinity, last = this.#top): Row[] {
    const rows: Row[] = [];
    if (limit <= 0 || range.from >= range.to) return rows;
    return this.use((database) => {
      let all = database.scan(range);
      let bytes = 0;
      for (const layer of this.getLayers(last)) all = layer.overlay(all, range);
      for (const row of all) if (rows.push(row) >= limit || (bytes += weigh(...row)) >= maxBytes) break;
      return rows;
    });
  }

  /** Returns the top layer, held, and begins a new one. */
  freeze(): Layer {
    const frozen = this.#top;
    frozen.isHeld = true;
    this.#layers.push(new Layer(frozen.totals.copy()));
    return frozen;
  }

  /** Reverses {@link freeze}. */
  thaw(frozen: Layer): void {
    const at = this.#layers.indexOf(frozen);
    this.#layers.splice(at, 1);
    this.#layers[at]!.absorb(frozen);
  }

  getLayers(last: Layer): readonly Layer[] {
    return this.#layers.slice(0, this.#layers.indexOf(last) + 1);
  }

  /** Writes a batch of the oldest changes, or else waits until that may be possible. Some must be buffered. */
  async drainSome(): Promise<void> {
    const oldest = this.#findOldest();
    if (oldest.bytes === 0) {
      this.#progress ??= createDeferred();
      await this.#progress.promise;
    } else if (!this.use((database) => oldest.writeSome(database))) await this.#database.backOff();
  }

  /** Must be called when a view has saved deferred rows, or has released its layer. */
  noteProgress(): void {
    this.#progress?.resolve();
    this.#progress = undefined;
  }

  /** @throws DecoraftError `Unavailable` after a {@link failure}, so that clients continue on another node. */
  use<Result>(work: (database: RowDatabase) => Result): Result {
    this.wasUsedAfterClose = this.#isClosed;
    if (this.#isClosed) throw new DecoraftError('Unavailable', 'the node has stopped');
    try {
      if (!this.failure) return work(this.#database);
    } catch (thrown) {
      // A deep recursion of the user may overflow the stack here. That is not an error of the disk.
      rethrowFault(thrown);
      this.failure = DecoraftError.from(thrown);
    }
    throw new DecoraftError('Unavailable', 'the disk of this node has failed; retry on another node', {
      cause: this.failure,
    });
  }

  close(): void {
    if (!this.#isClosed) this.#database.close();
    this.#isClosed = true;
    this.cache.clear();
  }

  /** Like {@link get}, for a row that is not deferred. */
  read(key: RowKey): Uint8Array | undefined {
    for (let at = this.#layers.length - 1; at >= 0; at--) {
      const value = this.#layers[at]!.get(key);
      if (value !== undefined) return value ?? undefined;
    }
    return this.use((database) => database.get(key));
  }

  #findDeferring(key: RowKey): Layer | undefined {
    return this.#layers.find(({ deferred }) => deferred.has(key));
  }

  /** Returns the layer that is written next, or that keeps the later ones from being written. */
  #findOldest(): Layer {
    return this.#layers.find(({ bytes, isHeld }) => bytes > 0 || isHeld) ?? this.#top;
  }

  /** Returns the share of the new value in the totals. */
  #add(layer: Layer, key: RowKey, value: Uint8Array | undefined): RowDigest | undefined {
    const layers = this.#layers;
    const digest = value && digestRow(key, value);
    this.cache.update(key, value);
    layer.set(key, value ?? null);
    if (digest)
      for (let at = layers.indexOf(layer); at < layers.length; at++) layers[at]!.totals.add(digest, 1);
    if (layer.bytes >= BATCH_BYTES) {
      const oldest = this.#findOldest();
      if (oldest.bytes > 0) this.use((database) => oldest.writeSome(database));
    }
    return digest;
  }
}
