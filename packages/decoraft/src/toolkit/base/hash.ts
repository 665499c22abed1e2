import { getCharCode } from './latin1.js';

/** A type that the compiler keeps apart from others of the same shape: a term is not an index. */
export type Brand<Value, Name extends string> = Value & { readonly __brand: Name };

const FNV_OFFSET = 0x811c9dc5;
const FNV_PRIME = 0x01000193;
/** FNV-1a over bytes, 32 bits. For names and fingerprints; not cryptographic. */
export function hash32(bytes: Uint8Array, seed = FNV_OFFSET): number {
  let hash = seed >>> 0;
  for (const byte of bytes) hash = Math.imul(hash ^ byte, FNV_PRIME) >>> 0;
  return hash;
}

/**
 * Same result as {@link hash32} over the text's UTF-8, without encoding it. `undefined` if the text is not
 * ASCII.
 */
function hashAscii(text: string): number | undefined {
  let hash = FNV_OFFSET;
  for (let at = 0, { length } = text; at < length; at++) {
    const code = getCharCode(text, at);
    if (code > 0x7f) return undefined;
    hash = Math.imul(hash ^ code, FNV_PRIME);
  }
  return hash >>> 0;
}

/**
 * The stable ID of a name. It must never change, on any build or platform, because logs and peers store it.
 * FNV-1a over UTF-8, then murmur3's finalizer, since FNV alone maps similar names to similar hashes.
 */
export function stableHash(name: string): number {
  let hash = hashAscii(name) ?? hash32(new TextEncoder().encode(name));
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

const BLOCK_BYTES = 16;

const rotate = (value: number, by: number): number => (value << by) | (value >>> (32 - by));

const C1 = 0x239b961b;
const C2 = 0xab0e9789;
const C3 = 0x38b34ae5;
const C4 = 0xa1e38b93;

const mix1 = (word: number): number => Math.imul(rotate(Math.imul(word, C1), 15), C2);
const mix2 = (word: number): number => Math.imul(rotate(Math.imul(word, C2), 16), C3);
const mix3 = (word: number): number => Math.imul(rotate(Math.imul(word, C3), 17), C4);
const mix4 = (word: number): number => Math.imul(rotate(Math.imul(word, C4), 18), C1);

/**
 * Hashes bytes to 128 bits, as 32 hexadecimal digits: wide enough to tell different states apart. This is
 * Murmur3's variant for 32-bit machines, which suits JavaScript's integers. It detects mistakes and
 * divergence but is not cryptographic: collisions can be constructed.
 */
export function hash128(bytes: Uint8Array, seed = 0): string {
  return new Hasher128(seed).update(bytes).digest();
}

/** {@link hash128} of bytes that arrive in pieces of any size. */
export class Hasher128 {
  /** Four words that cover all full blocks so far. */
  #h1 = 0;
  #h2 = 0;
  #h3 = 0;
  #h4 = 0;
  #length = 0;
  /** The four words of an incomplete block, padded with zeros. A fifth takes the bytes that exceed the block. */
  readonly #tail = new Int32Array(5);

  constructor(seed = 0) {
    this.reset(seed);
  }

  /** Starts another hash. For short inputs, that is much faster than a new hasher. */
  reset(seed: number): this {
    this.#h1 = this.#h2 = this.#h3 = this.#h4 = seed;
    this.#length = 0;
    this.#resetTail(0);
    return this;
  }

  /** Adds one byte for each character. */
  updateLatin1(text: string): this {
    const { length } = text;
    let at = 0;
    for (; at + 4 <= length; at += 4) this.#add(readTextWord(text, at), 4);
    for (; at < length; at++) this.#add(getCharCode(text, at) & 0xff, 1);
    return this;
  }

  /** Creates no view of the bytes: for a row, that would cost more than the hash. */
  update(bytes: Uint8Array): this {
    const { length } = bytes;
    let at = 0;
    while (at < length && this.#length % BLOCK_BYTES !== 0) this.#add(bytes[at++]!, 1);
    const start = at;
    for (; at + BLOCK_BYTES <= length; at += BLOCK_BYTES)
      this.#addBlock(
        readWord(bytes, at),
        readWord(bytes, at + 4),
        readWord(bytes, at + 8),
        readWord(bytes, at + 12),
      );
    this.#length += at - start;
    for (; at + 4 <= length; at += 4) this.#add(readWord(bytes, at), 4);
    for (; at < length; at++) this.#add(bytes[at]!, 1);
    return this;
  }

  /** Returns the hash of all bytes so far. More may follow. */
  digest(): string {
    return this.digestWords().map(toHex).join('');
  }

  /** Like {@link digest}, as four 32-bit integers. */
  digestWords(): readonly number[] {
    // The tail is padded with zeros: a word of zeros mixes to zero and changes nothing.
    const tail = this.#tail;
    const h1 = this.#h1 ^ mix1(tail[0]!) ^ this.#length;
    const h2 = this.#h2 ^ mix2(tail[1]!) ^ this.#length;
    const h3 = this.#h3 ^ mix3(tail[2]!) ^ this.#length;
    const h4 = this.#h4 ^ mix4(tail[3]!) ^ this.#length;
    return spread(h1, h2, h3, h4);
  }

  /** Adds the lowest `count` bytes of a word, whose other bytes must be zero. */
  #add(word: number, count: number): void {
    const tail = this.#tail;
    const at = this.#length & (BLOCK_BYTES - 1);
    const shift = 8 * (at & 3);
    this.#length += count;
    tail[at >> 2]! |= word << shift;
    if (shift > 0) tail[(at >> 2) + 1] = word >>> (32 - shift);
    if (at + count < BLOCK_BYTES) return;
    this.#addBlock(tail[0]!, tail[1]!, tail[2]!, tail[3]!);
    this.#resetTail(tail[4]!);
  }

  #resetTail(firstWord: number): void {
    const tail = this.#tail;
    tail[0] = firstWord;
    for (let at = 1; at < 5; at++) tail[at] = 0;
  }

  #addBlock(k1: number, k2: number, k3: number, k4: number): void {
    this.#h1 = (Math.imul(rotate(this.#h1 ^ mix1(k1), 19) + this.#h2, 5) + 0x561ccd1b) | 0;
    this.#h2 = (Math.imul(rotate(this.#h2 ^ mix2(k2), 17) + this.#h3, 5) + 0x0bcaa747) | 0;
    this.#h3 = (Math.imul(rotate(this.#h3 ^ mix3(k3), 15) + this.#h4, 5) + 0x96cd1c35) | 0;
    this.#h4 = (Math.imul(rotate(this.#h4 ^ mix4(k4), 13) + this.#h1, 5) + 0x32ac3b17) | 0;
  }
}

function readWord(bytes: Uint8Array, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
}

function readTextWord(text: string, at: number): number {
  const low = (getCharCode(text, at) & 0xff) | ((getCharCode(text, at + 1) & 0xff) << 8);
  return low | ((getCharCode(text, at + 2) & 0xff) << 16) | (getCharCode(text, at + 3) << 24);
}

/** Makes every bit of each word affect all others. */
function spread(h1: number, h2: number, h3: number, h4: number): readonly number[] {
  const words = addAcross(h1, h2, h3, h4);
  return addAcross(finalize(words[0]), finalize(words[1]), finalize(words[2]), finalize(words[3]));
}

/** The first word becomes the sum of all; the sum is added to the others. */
function addAcross(h1: number, h2: number, h3: number, h4: number) {
  const sum = (h1 + h2 + h3 + h4) | 0;
  return [sum, (h2 + sum) | 0, (h3 + sum) | 0, (h4 + sum) | 0] as const;
}

function finalize(word: number): number {
  let hash = Math.imul(word ^ (word >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) | 0;
}

const toHex = (word: number): string => (word >>> 0).toString(16).padStart(8, '0');
