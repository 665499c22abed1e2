import type { RowKey } from '../base/index.js';
import { CacheItem } from './cache-budget.js';
import { type CompactBytes, expandBytes } from './compact-bytes.js';
import type { DirtyItem, Layer } from './layer.js';
import { digestRow, type RowDigest } from './totals.js';

/**
 * A cached object that stands for one row, such as an entity. It changes in place, and is only encoded when it is
 * written back. Until then, the totals have its {@link stored} value. Its cache must write it back before dropping it.
 */
export abstract class RowSource extends CacheItem implements DirtyItem {
  /** The value that the totals have, or its share in them; `undefined` if there is no row. */
  stored: CompactBytes | RowDigest | undefined;
  dirtyIn: Layer | undefined;
  dirtyAt = 0;

  /** Includes the prefix of the machine. */
  abstract get fullKey(): RowKey;

  /** Returns the current value of the row. */
  abstract encodeRow(): Uint8Array;

  /** Whether an open view needs the current value. */
  get isInView(): boolean {
    return this.dirtyIn?.next !== undefined;
  }

  /** Must precede each change. `MachineRows.markDirty` follows it. */
  prepareChange(): void {
    if (this.isInView) this.writeBack();
  }

  writeBack(): number {
    const { dirtyIn: layer, stored } = this;
    if (!layer) return 0;
    const key = this.fullKey;
    const value = this.encodeRow();
    this.stored = digestRow(key, value);
    layer.recount(
      typeof stored === 'string' ? digestRow(key, expandBytes(stored)) : (stored as RowDigest),
      this.stored,
    );
    return layer.clean(this, key, value);
  }
}
