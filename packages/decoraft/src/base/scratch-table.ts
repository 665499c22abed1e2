/**
 * Sorted bytes that need not be in the heap, and need not survive the process. All methods are synchronous,
 * and throw `DiskFailed` if the disk fails or has changed a value. Keys have 1 to 1,024 bytes.
 */
export interface ScratchTable {
  /** The caller must not change the result. */
  get(key: Uint8Array): Uint8Array | undefined;
  /** May keep both arrays, which must not change afterwards. */
  set(key: Uint8Array, value: Uint8Array): void;
  delete(key: Uint8Array): void;
  /** Returns up to `limit` keys from `first` on, sorted bytewise. */
  listKeys(first: Uint8Array, limit: number): readonly Uint8Array[];
  /** Discards the contents. Never throws. */
  close(): void;
}

/** Creates an empty table. */
export type CreateScratchTable = () => ScratchTable;

/** Compares two byte strings as a {@link ScratchTable} sorts them. */
export function compareBytes(left: Uint8Array, right: Uint8Array): number {
  const length = Math.min(left.length, right.length);
  for (let at = 0; at < length; at++) if (left[at] !== right[at]) return left[at]! - right[at]!;
  return left.length - right.length;
}

/**
 * A table in memory, for nodes without a disk. Adding a key moves those after it, so it suits small tables.
 */
export function createMemoryTable(): ScratchTable {
  const rows: { readonly key: Uint8Array; value: Uint8Array }[] = [];
  const findPlace = (key: Uint8Array): number => {
    let [low, high] = [0, rows.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (compareBytes(rows[middle]!.key, key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  };
  const isAt = (at: number, key: Uint8Array): boolean =>
    at < rows.length && compareBytes(rows[at]!.key, key) === 0;
  return {
    get(key) {
      const at = findPlace(key);
      return isAt(at, key) ? rows[at]!.value : undefined;
    },
    set(key, value) {
      const at = findPlace(key);
      rows.splice(at, isAt(at, key) ? 1 : 0, { key: key.slice(), value: value.slice() });
    },
    delete(key) {
      const at = findPlace(key);
      if (isAt(at, key)) rows.splice(at, 1);
    },
    listKeys(first, limit) {
      const at = findPlace(first);
      return rows.slice(at, at + limit).map(({ key }) => key);
    },
    close: () => void rows.splice(0),
  };
}
