import { DecoraftError, type Row, type RowCheckpoint } from '../base/index.js';
import { writeFrames } from './frames.js';
import { ALL_ROWS, TOTALS_KEY } from './keys.js';
import { BATCH_BYTES, type Layer, weigh } from './layer.js';
import type { RowStore } from './row-store.js';
import type { RowTotals } from './totals.js';

/**
 * A point-in-time view of the rows. Later changes stay in memory until the view has a checkpoint, is released
 * or is closed. A restore discards the rows, so close the view first.
 */
export class RowView {
  readonly #store: RowStore;
  readonly #layer: Layer;
  #checkpoint: Promise<RowCheckpoint | undefined> | undefined;
  #isClosed = false;

  constructor(store: RowStore) {
    this.#store = store;
    this.#layer = store.freeze();
  }

  /** Complete after {@link writeBack}. */
  get totals(): RowTotals {
    return this.#layer.totals;
  }

  /** Writes back the dirty items. Yields after every few milliseconds of work. */
  *writeBack(): Iterable<void> {
    const total = this.#countDirty();
    for (let layer = this.#findDirty(); layer; layer = this.#findDirty()) {
      const { dirty } = layer;
      for (let bytes = 0; bytes < BATCH_BYTES && dirty.length > 0;) bytes += dirty.at(-1)!.writeBack();
      this.#layer.unsavedShare = this.#countDirty() / total;
      this.#store.noteProgress();
      yield;
    }
    // Reset the share here too: commands may have written back the last items while this generator was paused.
    this.#layer.unsavedShare = 0;
    this.#store.noteProgress();
  }

  /** Yields the rows, unless the view is released. Must follow {@link writeBack}. */
  *frames(): Iterable<Uint8Array> {
    if (this.totals.bytes === 0) return;
    for (let { from } = ALL_ROWS; this.#layer.isHeld;) {
      const rows: Row[] = [];
      let bytes = 0;
      const take = (row: Row): boolean => {
        rows.push(row);
        bytes += weigh(...row);
        return bytes < BATCH_BYTES;
      };
      this.#store.scan({ ...ALL_ROWS, from }, take, this.#layer);
      if (rows.length === 0) return;
      from = `${rows.at(-1)![0]}\0`;
      yield* writeFrames(rows);
    }
  }

  /**
   * Stores the rows as files, which last until {@link close}, and releases the view. Further calls return the
   * same promise.
   *
   * @returns `undefined` if there are no rows, or no disk: {@link frames} has the rows then.
   * @throws DecoraftError `Cancelled` after {@link close}; the errors of the database.
   */
  checkpoint(pause: () => Promise<void>): Promise<RowCheckpoint | undefined> {
    return (this.#checkpoint ??= this.#createCheckpoint(pause));
  }

  /** Writes all changes up to this view to the database. Throws like {@link checkpoint}. */
  async drain(pause: () => Promise<void>): Promise<void> {
    for (const _ of this.writeBack()) await pause();
    while (this.#store.getLayers(this.#layer).some(({ bytes }) => bytes > 0)) {
      await this.#store.drainSome();
      await pause();
    }
    this.#assertHeld();
  }

  /** Lets later changes reach the database. Afterwards, the view has only its {@link totals}, and no rows. */
  release(): void {
    this.#layer.isHeld = false;
    this.#store.noteProgress();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.release();
    this.#store.thaw(this.#layer);
    this.#checkpoint?.then((checkpoint) => checkpoint?.release()).catch(() => undefined);
  }

  async #createCheckpoint(pause: () => Promise<void>): Promise<RowCheckpoint | undefined> {
    const store = this.#store;
    const layer = this.#layer;
    const { totals } = this;
    for (const _ of this.writeBack()) await pause();
    this.#assertHeld();
    if (totals.bytes === 0) this.release();
    if (totals.bytes === 0 || !store.isOnDisk) return undefined;
    layer.set(TOTALS_KEY, totals.encode());
    await this.drain(pause);
    this.#assertHeld();
    const release = (): void => this.release();
    return store.use((database) => database.checkpoint!(totals.bytes, release)).finally(release);
  }

  #findDirty(): Layer | undefined {
    return this.#store.getLayers(this.#layer).find(({ dirty }) => dirty.length > 0);
  }

  #countDirty(): number {
    return this.#store.getLayers(this.#layer).reduce((sum, { dirty }) => sum + dirty.length, 0);
  }

  #assertHeld(): void {
    if (!this.#layer.isHeld) throw new DecoraftError('Cancelled', 'the view of the rows was closed');
  }
}
