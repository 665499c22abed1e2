/** Limits how many keys are moved when one is added or removed. */
const MAX_KEYS_PER_BLOCK = 512;

/** Strings by UTF-16 code units, independent of the locale. */
function sortKeys<Key extends string | number>(keys: Iterable<Key>): Key[] {
  return Array.from(keys).toSorted((left, right) => (left < right ? -1 : 1));
}

/**
 * Sorted numbers, or strings sorted by UTF-16 code units, which is the same order on every build and
 * platform. Derived from the state, so only `#` fields have this type. Adding or removing a key costs a
 * binary search and moves at most one block.
 */
export class SortedKeys<Key extends string | number = string> {
  /** Sorted and non-empty. All keys of a block come before those of the next. */
  #blocks: Key[][] = [];

  get isEmpty(): boolean {
    return this.#blocks.length === 0;
  }

  /** Replaces all keys. @param keys Distinct, in any order. */
  reset(keys: Iterable<Key>): void {
    const sorted = sortKeys(keys);
    this.#blocks = [];
    const half = MAX_KEYS_PER_BLOCK / 2;
    for (let at = 0; at < sorted.length; at += half) this.#blocks.push(sorted.slice(at, at + half));
  }

  /** @param key Must not be present. */
  add(key: Key): void {
    const at = this.#getBlock(key);
    const block = this.#blocks[at];
    if (!block) return void this.#blocks.push([key]);
    block.splice(findPlace(block, key), 0, key);
    if (block.length > MAX_KEYS_PER_BLOCK)
      this.#blocks.splice(at + 1, 0, block.splice(MAX_KEYS_PER_BLOCK / 2));
  }

  /** @param key Must be present. */
  delete(key: Key): void {
    const at = this.#getBlock(key);
    const block = this.#blocks[at];
    if (!block) return;
    const place = findPlace(block, key);
    if (block[place] !== key) return;
    block.splice(place, 1);
    if (block.length === 0) this.#blocks.splice(at, 1);
  }

  /** Iterates over the keys from `key` on, in order. The keys must not change during the iteration. */
  *from(key: Key): Iterable<Key> {
    const first = this.#getBlock(key);
    for (let at = first; at < this.#blocks.length; at++) {
      const block = this.#blocks[at] ?? [];
      const begin = at === first ? findPlace(block, key) : 0;
      for (let place = begin; place < block.length; place++) yield block[place] as Key;
    }
  }

  /** Index of the last block that starts at or before `key`; 0 if there is none. */
  #getBlock(key: Key): number {
    let low = 0;
    let high = this.#blocks.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if ((this.#blocks[middle]?.[0] as Key) <= key) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}

/** Index of `key` in the block, or where to insert it. */
function findPlace<Key extends string | number>(block: readonly Key[], key: Key): number {
  let low = 0;
  let high = block.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((block[middle] as Key) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
