import {
  DecoraftError,
  rethrowFault,
  type Row,
  type RowDatabase,
  type RowKey,
  type RowRange,
} from '../base/index.js';
import { BATCH_BYTES, Layer } from './layer.js';
import { digestRow, type RowDigest, RowTotals } from './totals.js';

/** Above this size of the write buffer, no further entry should be applied. */
const MAX_BUFFERED_BYTES = 16 * 2 ** 20;
/** Each write collects and sorts a whole batch. So after the database has refused one, this many rows start no other. */
const SKIPPED_AFTER_REFUSAL = 256;

/**
 * The rows of one state: a database, with a write buffer in front of it. A view freezes the top layer
 * of the buffer. Later changes stay in a new layer until the view has its checkpoint, so commands need not wait.
 */
export class RowStore {
  /** The first error of the database. It is local to this node, and a command may have caught it. */
  failure: DecoraftError | undefined;
  wasUsedAfterClose = false;
  /** The layer that takes the changes. */
  top: Layer;
  readonly #database: RowDatabase;
  /** The oldest first. Each but the last belongs to an open view. */
  readonly #layers: Layer[];
  /** Set while a writer waits for a view. */
  #progress: PromiseWithResolvers<void> | undefined;
  #isClosed = false;
  #flushesToSkip = 0;

  constructor(database: RowDatabase, totals = new RowTotals()) {
    this.#database = database;
    this.top = new Layer(totals, this.#tryFlush);
    this.#layers = [this.top];
  }

  get hasDirtyItems(): boolean {
    return this.#layers.some(({ dirty }) => dirty.length > 0);
  }

  /** The sum of `Layer.uncountedBytes`. */
  get uncountedBytes(): number {
    return this.#layers.reduce((sum, { uncountedBytes }) => sum + uncountedBytes, 0);
  }

  get isOnDisk(): boolean {
    return this.#database.checkpoint !== undefined;
  }

  /**
   * A view may need seconds to write back its dirty items. Meanwhile the limit rises with its progress, so that commands
   * wait briefly many times, instead of once for all the rest. Half of the buffer remains for the time of the flush.
   */
  get isFull(): boolean {
    const { unsavedShare } = this.#findOldest();
    const usableShare = unsavedShare > 0 ? 0.5 - 0.4 * unsavedShare : 1;
    return this.#layers.reduce((sum, { bytes }) => sum + bytes, 0) > usableShare * MAX_BUFFERED_BYTES;
  }

  /** Ignores the dirty items, whose rows have outdated values. */
  read(key: RowKey): Uint8Array | undefined {
    for (let at = this.#layers.length - 1; at >= 0; at--) {
      const value = this.#layers[at]!.get(key);
      if (value !== undefined) return value ?? undefined;
    }
    return this.use((database) => database.get(key));
  }

  /** Like {@link read}, for a range. Passes its rows to `take`, until that returns false. */
  scan(range: RowRange, take: (row: Row) => boolean, last = this.top): void {
    if (range.from >= range.to) return;
    this.use((database) => {
      let rows = database.scan(range);
      for (const layer of this.getLayers(last)) rows = layer.overlay(rows, range);
      for (const row of rows) if (!take(row)) break;
    });
  }

  /**
   * Sets or deletes a row that has no dirty item, and whose current value is `before`.
   *
   * @returns The share of the new value in the totals.
   */
  replace(key: RowKey, before: Uint8Array | undefined, after: Uint8Array | undefined): RowDigest | undefined {
    const { top } = this;
    const digest = after && digestRow(key, after);
    top.recount(before && digestRow(key, before), digest);
    top.set(key, after ?? null);
    if (top.bytes >= BATCH_BYTES) this.#flush();
    return digest;
  }

  /** Returns the top layer, held, and begins a new one. */
  freeze(): Layer {
    const frozen = this.top;
    this.top = new Layer(frozen.totals.copy(), this.#tryFlush);
    this.#layers.push(this.top);
    frozen.isHeld = true;
    frozen.next = this.top;
    return frozen;
  }

  /** Reverses {@link freeze}. */
  thaw(frozen: Layer): void {
    const at = this.#layers.indexOf(frozen);
    this.#layers.splice(at, 1);
    if (at > 0) this.#layers[at - 1]!.next = frozen.next;
    frozen.next!.absorb(frozen);
  }

  getLayers(last: Layer): readonly Layer[] {
    return this.#layers.slice(0, this.#layers.indexOf(last) + 1);
  }

  /** Writes a batch of the oldest changes, or else waits until that may be possible. Some must be buffered. */
  async drainSome(): Promise<void> {
    const oldest = this.#findOldest();
    if (oldest.bytes === 0) {
      this.#progress ??= Promise.withResolvers();
      await this.#progress.promise;
    } else if (!this.use((database) => oldest.writeSome(database))) await this.#database.backOff();
  }

  /** Must be called when a view has written back dirty items, or has released its layer. */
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
    for (const { dirty } of this.#layers) for (const item of dirty.splice(0)) item.dirtyIn = undefined;
  }

  /** Returns the layer that is written next, or that keeps the later ones from being written. */
  #findOldest(): Layer {
    return this.#layers.find(({ bytes, isHeld }) => bytes > 0 || isHeld) ?? this.top;
  }

  #flush(): void {
    const oldest = this.#findOldest();
    if (oldest.bytes === 0) return;
    if (this.#flushesToSkip > 0) this.#flushesToSkip -= 1;
    else if (!this.use((database) => oldest.writeSome(database))) this.#flushesToSkip = SKIPPED_AFTER_REFUSAL;
  }

  readonly #tryFlush = (): void => {
    try {
      this.#flush();
    } catch {
      // The changes stay in the buffer, and the next use of the database reports the failure.
    }
  };
}
