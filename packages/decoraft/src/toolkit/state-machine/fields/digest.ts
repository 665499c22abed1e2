/**
 * A running hash of many small values. Each command adds to it, so it allocates nothing, unlike `Hasher128`. It
 * misses one difference in four billion, and is not cryptographic. Logs store its results, so it is a format.
 */
import { getCharCode } from '../../base/index.js';

/**
 * Primes of xxHash. They are odd, so no step loses a difference that the hash has already. As signed integers, they need
 * no allocation in code that V8 has not optimised yet.
 */
const PRIME = 0x9e3779b1 | 0;
const OTHER_PRIME = 0x85ebca77 | 0;

const float = new DataView(new ArrayBuffer(8));

export class Digest {
  /** A signed integer of 32 bits. Setting it continues from an earlier result. */
  value = 0;

  /** Adds the lowest 32 bits of an integer. */
  addWord(word: number): this {
    const product = Math.imul(this.value ^ Math.imul(word ^ (word >>> 16), OTHER_PRIME), PRIME) + OTHER_PRIME;
    this.value = product ^ (product >>> 15);
    return this;
  }

  addNumber(number: number): this {
    // The bits of NaN differ between processors.
    if (Number.isNaN(number)) return this.addWord(-1);
    float.setFloat64(0, number);
    return this.addWord(float.getInt32(0)).addWord(float.getInt32(4));
  }

  addText(text: string): this {
    const { length } = text;
    let hash = length % 2 === 1 ? length ^ (getCharCode(text, length - 1) << 16) : length;
    hash = Math.imul(hash, OTHER_PRIME);
    for (let at = 1; at < length; at += 2) {
      hash ^= hash >>> 15;
      const word = getCharCode(text, at - 1) | (getCharCode(text, at) << 16);
      hash = Math.imul(hash ^ Math.imul(word ^ (word >>> 16), OTHER_PRIME), PRIME);
    }
    return this.addWord(hash);
  }

  addBytes(bytes: Uint8Array): this {
    const { length } = bytes;
    let hash = Math.imul(length, OTHER_PRIME);
    let at = 0;
    for (; at + 4 <= length; at += 4) {
      const word = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
      hash = Math.imul(hash ^ Math.imul(word ^ (word >>> 16), OTHER_PRIME), PRIME);
      hash ^= hash >>> 15;
    }
    for (; at < length; at++) hash = Math.imul(hash ^ bytes[at]!, PRIME);
    return this.addWord(hash);
  }
}
