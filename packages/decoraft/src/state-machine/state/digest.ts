/**
 * A running hash of many small values. Each command adds to it, so it allocates nothing, unlike `Hasher128`. It
 * detects mistakes, and is not cryptographic. Logs store its results, so it is a format.
 */

/** Primes of xxHash. They are odd, so no step loses a difference that the state has already. */
const LOW_PRIME = 0x9e3779b1;
const HIGH_PRIME = 0x85ebca77;

const float = new DataView(new ArrayBuffer(8));

export class Digest {
  #low = 0;
  #high = 0;

  /** An integer of 53 bits. Setting it continues from an earlier result. */
  get value(): number {
    return (this.#high >>> 11) * 2 ** 32 + (this.#low >>> 0);
  }

  set value(value: number) {
    this.#low = value | 0;
    this.#high = (value / 2 ** 32) << 11;
  }

  /** Adds the lowest 32 bits of an integer. */
  addWord(word: number): this {
    this.#low = mixLow(this.#low, word);
    this.#high = mixHigh(this.#high, this.#low);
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
    let low = this.#low;
    let high = this.#high;
    for (let at = 1; at < length; at += 2) {
      low = mixLow(low, text.charCodeAt(at - 1) | (text.charCodeAt(at) << 16));
      high = mixHigh(high, low);
    }
    this.#low = low;
    this.#high = high;
    if (length % 2 === 1) this.addWord(text.charCodeAt(length - 1));
    return this.addWord(length);
  }

  addBytes(bytes: Uint8Array): this {
    const { length } = bytes;
    let low = this.#low;
    let high = this.#high;
    let at = 0;
    for (; at + 4 <= length; at += 4) {
      low = mixLow(low, bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24));
      high = mixHigh(high, low);
    }
    this.#low = low;
    this.#high = high;
    for (; at < length; at++) this.addWord(bytes[at]!);
    return this.addWord(length);
  }
}

function mixLow(low: number, word: number): number {
  const product = Math.imul(low ^ word, LOW_PRIME);
  return (((product << 15) | (product >>> 17)) + HIGH_PRIME) | 0;
}

function mixHigh(high: number, low: number): number {
  const product = Math.imul(high ^ low, HIGH_PRIME);
  return (product << 13) | (product >>> 19);
}
