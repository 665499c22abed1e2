// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 50c2a99b66da
// @generated
// @ts-nocheck
/* eslint-disable */
// biome-ignore-all lint: released code
// biome-ignore-all format: released code
// biome-ignore-all assist: released code
// deno-lint-ignore-file
// deno-fmt-ignore-file

// prettier-ignore
export default {
  code: `\
// ../support/sorted-keys.ts
var MAX_KEYS_PER_BLOCK = 512;
function sortKeys(keys) { $$enter(); try {
  return Array.from(keys).toSorted((left, right) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return left < right ? -1 : 1; });
} finally { $$guard.depth--; } }
;
var SortedKeys = class {
  static {
    __name(this, "SortedKeys");
  }
  /** Sorted and non-empty. All keys of a block come before those of the next. */
  #blocks = [];
  get isEmpty() { $$enter(); try {
    return this.#blocks.length === 0;
  } finally { $$guard.depth--; } }
  /** Replaces all keys. @param keys Distinct, in any order. */
  reset(keys) { $$enter(); try {
    const sorted = sortKeys(keys);
    this.#blocks = [];
    const half = MAX_KEYS_PER_BLOCK / 2;
    for (let at = 0; at < sorted.length; at += half) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.#blocks.push(sorted.slice(at, at + half)); }
  } finally { $$guard.depth--; } }
  /** @param key Must not be present. */
  add(key) { $$enter(); try {
    const at = this.#getBlock(key);
    const block = this.#blocks[at];
    if (!block) return void this.#blocks.push([key]);
    block.splice(findPlace(block, key), 0, key);
    if (block.length > MAX_KEYS_PER_BLOCK)
      this.#blocks.splice(at + 1, 0, block.splice(MAX_KEYS_PER_BLOCK / 2));
  } finally { $$guard.depth--; } }
  /** @param key Must be present. */
  delete(key) { $$enter(); try {
    const at = this.#getBlock(key);
    const block = this.#blocks[at];
    if (!block) return;
    const place = findPlace(block, key);
    if (block[place] !== key) return;
    block.splice(place, 1);
    if (block.length === 0) this.#blocks.splice(at, 1);
  } finally { $$guard.depth--; } }
  /** Iterates over the keys from \`key\` on, in order. The keys must not change during the iteration. */
  *from(key) { $$enter(); const $$frame = { depth: 1 }; try {
    const first = this.#getBlock(key);
    for (let at = first; at < this.#blocks.length; at++) { if ($$guard.signal[0] !== 0) $$guard.stop();
      const block = this.#blocks[at] ?? [];
      const begin = at === first ? findPlace(block, key) : 0;
      for (let place = begin; place < block.length; place++) { if ($$guard.signal[0] !== 0) $$guard.stop(); $$resume($$frame, yield $$suspend($$frame, block[place])); }
    }
  } finally { $$guard.depth -= $$frame.depth; } }
  /** Index of the last block that starts at or before \`key\`; 0 if there is none. */
  #getBlock(key) { $$enter(); try {
    let low = 0;
    let high = this.#blocks.length - 1;
    { let $$left = 1; while (low < high) { if (($$left = ($$left - 1) | 0) === 0) { if ($$guard.signal[0] !== 0) $$guard.stop(); $$left = typeof low === "number" && typeof high === "number" && typeof key === "number" ? 64 : 1; }
      const middle = low + high + 1 >> 1;
      if (this.#blocks[middle]?.[0] <= key) low = middle;
      else high = middle - 1;
    } }
    return low;
  } finally { $$guard.depth--; } }
};
function findPlace(block, key) { $$enter(); try {
  let low = 0;
  let high = block.length;
  { let $$left = 1; while (low < high) { if (($$left = ($$left - 1) | 0) === 0) { if ($$guard.signal[0] !== 0) $$guard.stop(); $$left = typeof low === "number" && typeof high === "number" && typeof key === "number" ? 64 : 1; }
    const middle = low + high >> 1;
    if (block[middle] < key) low = middle + 1;
    else high = middle;
  } }
  return low;
} finally { $$guard.depth--; } }
;
`,
  sources: ['packages/collections/src/support/sorted-keys.ts'],
  lines: `
- 2 5 6 7 5 14 14 14 14 14 16 18 19 20 20 23 24 25 26 27 28 28 31 32 33 34 35 36 37 38 38 41 42 43 44
45 46 47 48 49 49 52 53 54 55 56 57 58 59 59 62 63 64 65 66 67 67+68@11 69 70 71 72 75 76 77 78 79 80
80+81@9 82 83 84 75 -`,
};
