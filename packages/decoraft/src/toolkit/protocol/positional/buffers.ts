import { countInput, DecoraftError, MAX_ARGUMENT_DEPTH, MAX_VALUE_ITEMS } from '../../base/index.js';

/** The first byte of positional arguments. No MessagePack value starts with it. */
export const POSITIONAL_MARK = 0xc1;

/** The mark, and the hash of the arguments' types. */
export const HEADER_BYTES = 5;

/** First bytes of numbers that take more than one byte. Anything below is the number itself. */
export const FORM = { twoBytes: 0xf8, fourBytes: 0xf9, sixBytes: 0xfa, float: 0xfb } as const;

/** Distinguishes an absent optional property from one that is `undefined`, as methods can. */
export const PRESENCE = { absent: 0, value: 1, undefined: 2 } as const;

/** The largest timestamp of a Date, in milliseconds before or after 1970. */
export const MAX_DATE_MS = 8.64e15;

/** Untrusted bytes that the decoders of `read.ts` read, with counters for the limits. */
export class PositionalReader {
  readonly bytes: Uint8Array;
  readonly #where: string;
  /** The offset of the next byte. */
  at: number;
  /** Whether the caller discards the values, so that byte arrays need no copy. */
  readonly isCheckOnly: boolean;
  readonly #start: number;
  #items = 1;
  #depth = 1;

  /**
   * @param start The offset of the header in `bytes`.
   * @param where The call, for errors: `users.set`.
   */
  constructor(bytes: Uint8Array, start: number, where: string, isCheckOnly: boolean) {
    this.bytes = bytes;
    this.at = start + HEADER_BYTES;
    this.isCheckOnly = isCheckOnly;
    this.#start = start;
    this.#where = where;
  }

  /** Skips bytes after checking that they exist. @returns The offset of the first one. */
  take(length: number): number {
    const start = this.at;
    const left = this.bytes.length - start;
    if (length > left) this.throwMalformed(`${length} bytes declared, ${left} left`);
    this.at = start + length;
    return start;
  }

  /** A byte below `end`. */
  oneOf(end: number, what: string): number {
    const byte = this.bytes[this.take(1)]!;
    if (byte >= end) this.throwMalformed(`a ${what} of ${byte}`, this.at - 1);
    return byte;
  }

  /** A whole number below `end`. */
  number(end: number, what: string): number {
    const start = this.take(1);
    const first = this.bytes[start]!;
    if (first < FORM.twoBytes && first < end) return first;
    return this.#longNumber(start, end, what);
  }

  #longNumber(start: number, end: number, what: string): number {
    const first = this.bytes[start]!;
    let value = first;
    let min = 0;
    if (first === FORM.twoBytes) {
      value = this.#unsigned(2);
      min = FORM.twoBytes;
    } else if (first === FORM.fourBytes) {
      value = this.#unsigned(4);
      min = 0x1_0000;
    } else if (first === FORM.sixBytes) {
      value = this.#unsigned(6);
      min = 0x1_0000_0000;
    } else if (first > FORM.sixBytes) {
      this.throwMalformed(`a ${what} that begins with ${first}`, start);
    }
    if (value < min) this.throwMalformed(`a ${what} that has a shorter form`, start);
    if (value >= end) this.throwMalformed(`a ${what} of ${value}`, start);
    return value;
  }

  /** Reads a big-endian integer. */
  #unsigned(length: number): number {
    let value = 0;
    for (let at = this.take(length); at < this.at; at++) value = value * 256 + this.bytes[at]!;
    return value;
  }

  /** Reads the number of elements, which cannot exceed the remaining bytes. */
  elements(): number {
    const length = this.number(0x1_0000_0000, 'count');
    const left = this.bytes.length - this.at;
    if (length > left) this.throwMalformed(`${length} items declared, ${left} bytes left`);
    return length;
  }

  enter(): void {
    if (this.#depth === MAX_ARGUMENT_DEPTH)
      this.throwMalformed(`more than ${MAX_ARGUMENT_DEPTH} levels deep`);
    this.#depth++;
  }

  leave(): void {
    this.#depth--;
  }

  count(items: number): void {
    this.#items += items;
    if (this.#items > MAX_VALUE_ITEMS) this.throwMalformed(`more than ${MAX_VALUE_ITEMS} items`);
    countInput(this.bytes.length, this.#items);
  }

  /** Checks that no bytes are left. */
  finish(): void {
    const left = this.bytes.length - this.at;
    if (left > 0) this.throwMalformed(`${left} bytes too many`);
  }

  throwMalformed(what: string, at = this.at): never {
    throw new DecoraftError(
      'InvalidArgument',
      `${this.#where}: encoded arguments, byte ${at - this.#start}: ${what}`,
    );
  }
}

const FIRST_ROOM_BYTES = 4_096;

/** The growing buffer that the encoders of `write.ts` write to, with counters for the limits. */
export class PositionalWriter {
  bytes = new Uint8Array(FIRST_ROOM_BYTES);
  view = new DataView(this.bytes.buffer);
  /** The offset of the next byte. */
  at = 0;
  /** Values written so far, including the keys of objects. */
  items = 1;
  /** Open containers, including the list of arguments. */
  depth = 1;
  /** Bytes of options that did not fit. */
  discardedBytes = 0;

  /** Starts over with the header of arguments. @param hash See `argumentsHash`. */
  begin(hash: number): void {
    this.bytes[0] = POSITIONAL_MARK;
    this.view.setUint32(1, hash);
    this.at = HEADER_BYTES;
    this.items = 1;
    this.depth = 1;
    this.discardedBytes = 0;
  }

  /** Call before writing `bytes` more. */
  ensureRoom(bytes: number): void {
    const needed = this.at + bytes;
    if (needed <= this.bytes.length) return;
    const larger = new Uint8Array(Math.max(needed, this.bytes.length * 2));
    larger.set(this.bytes.subarray(0, this.at));
    this.bytes = larger;
    this.view = new DataView(larger.buffer);
  }

  byte(value: number): void {
    this.ensureRoom(1);
    this.bytes[this.at++] = value;
  }

  /** Writes a whole number from 0 to 2^48 - 1 in its shortest form. */
  number(value: number): void {
    this.ensureRoom(7);
    if (value < FORM.twoBytes) {
      this.bytes[this.at++] = value;
    } else if (value < 0x1_0000) {
      this.bytes[this.at] = FORM.twoBytes;
      this.view.setUint16(this.at + 1, value);
      this.at += 3;
    } else if (value < 0x1_0000_0000) {
      this.bytes[this.at] = FORM.fourBytes;
      this.view.setUint32(this.at + 1, value);
      this.at += 5;
    } else {
      this.bytes[this.at] = FORM.sixBytes;
      this.view.setUint16(this.at + 1, value / 0x1_0000_0000);
      this.view.setUint32(this.at + 3, value >>> 0);
      this.at += 7;
    }
  }
}

/** How many bytes {@link PositionalWriter.number} takes. */
export function lengthOfNumber(value: number): number {
  if (value < FORM.twoBytes) return 1;
  if (value < 0x1_0000) return 3;
  return value < 0x1_0000_0000 ? 5 : 7;
}
