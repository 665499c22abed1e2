import { DecoraftError } from './errors.js';
import { getCharCode } from './latin1.js';

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const float64 = new DataView(new ArrayBuffer(8));
const TWO_TO_32 = 0x1_0000_0000;
/**
 * Up to these lengths, a loop over ASCII characters is faster than a call of `TextEncoder` or `TextDecoder`.
 */
const MAX_LOOP_WRITE_LENGTH = 128;
const MAX_LOOP_READ_LENGTH = 12;
const MAX_ASCII = 0x7f;

/**
 * Small writers share a slab of memory: allocating a buffer for each would cost more than writing its bytes.
 */
const SLAB_BYTES = 64 * 1024;
const SHARED_BYTES_LIMIT = 4 * 1024;

/** A buffer with its views. Creating a view, or reading its `buffer`, costs more than writing a field. */
interface Slab {
  readonly buffer: ArrayBuffer;
  readonly view: DataView;
  readonly bytes: Uint8Array;
  used: number;
}

function createSlab(capacity: number): Slab {
  const buffer = new ArrayBuffer(capacity);
  return { buffer, view: new DataView(buffer), bytes: new Uint8Array(buffer), used: 0 };
}

let sharedSlab = createSlab(SLAB_BYTES);

/** Returns a slab with at least `capacity` unused bytes. */
function findSlab(capacity: number): Slab {
  if (capacity > SHARED_BYTES_LIMIT) return createSlab(capacity);
  if (sharedSlab.used + capacity > SLAB_BYTES) sharedSlab = createSlab(SLAB_BYTES);
  return sharedSlab;
}

/**
 * Writes little-endian fields into one growing buffer. `u53` writes integers below 2^53 in 8 bytes, so that
 * indexes, terms and sequence numbers can be ordinary numbers.
 */
export class ByteWriter {
  #slab: Slab;
  #start: number;
  #end: number;
  #capacityEnd: number;

  /** @param capacity Expected number of bytes. Writing more copies the buffer. */
  constructor(capacity = 64) {
    this.#slab = findSlab(capacity);
    this.#start = this.#slab.used;
    this.#end = this.#start;
    this.#capacityEnd = this.#slab.used += capacity;
  }

  get length(): number {
    return this.#end - this.#start;
  }

  u8(value: number): this {
    if (this.#end + 1 > this.#capacityEnd) this.#grow(1);
    this.#slab.view.setUint8(this.#end, value);
    this.#end += 1;
    return this;
  }

  u16(value: number): this {
    if (this.#end + 2 > this.#capacityEnd) this.#grow(2);
    this.#slab.view.setUint16(this.#end, value, true);
    this.#end += 2;
    return this;
  }

  u32(value: number): this {
    if (this.#end + 4 > this.#capacityEnd) this.#grow(4);
    this.#slab.view.setUint32(this.#end, value, true);
    this.#end += 4;
    return this;
  }

  /** @throws MalformedBytes For a value that {@link ByteReader.u53} would reject. */
  u53(value: number): this {
    if (!(value >= 0 && value <= Number.MAX_SAFE_INTEGER))
      throw new MalformedBytes(`cannot write ${value}: integers must be from 0 to 2^53 - 1`);
    if (this.#end + 8 > this.#capacityEnd) this.#grow(8);
    this.#slab.view.setUint32(this.#end, value >>> 0, true);
    this.#slab.view.setUint32(this.#end + 4, Math.floor(value / TWO_TO_32), true);
    this.#end += 8;
    return this;
  }

  f64(value: number): this {
    if (this.#end + 8 > this.#capacityEnd) this.#grow(8);
    this.#slab.view.setFloat64(this.#end, value, true);
    this.#end += 8;
    return this;
  }

  /** Writes bytes without their length; the reader must know it. */
  raw(value: Uint8Array): this {
    if (this.#end + value.length > this.#capacityEnd) this.#grow(value.length);
    this.#slab.bytes.set(value, this.#end);
    this.#end += value.length;
    return this;
  }

  /** Like {@link raw}, for a text with one character per byte. */
  latin1(value: string): this {
    const start = this.#reserve(value.length);
    const { bytes } = this.#slab;
    for (let at = 0, { length } = value; at < length; at++) bytes[start + at] = getCharCode(value, at);
    return this;
  }

  /** Writes the length in 4 bytes, then the bytes. */
  bytes(value: Uint8Array): this {
    return this.u32(value.length).raw(value);
  }

  /** Writes the length in bytes as 4 bytes, then the text as UTF-8. */
  text(value: string): this {
    if (value.length <= MAX_LOOP_WRITE_LENGTH && this.#tryAscii(value)) return this;
    const lengthAt = this.u32(0).length;
    this.rawText(value);
    this.#slab.view.setUint32(this.#start + lengthAt - 4, this.length - lengthAt, true);
    return this;
  }

  /** Writes text as UTF-8 without its length. */
  rawText(value: string): this {
    // Enough for ASCII. Encoding into a buffer of its own would cost more than the copy.
    const at = this.#reserve(value.length);
    const { read, written } = encoder.encodeInto(value, this.#slab.bytes.subarray(at, this.#end));
    this.#end = at + written;
    return read === value.length ? this : this.raw(encoder.encode(value.slice(read)));
  }

  /** Starts over in the same memory, which overwrites the result of {@link finish}. */
  reset(): this {
    this.#end = this.#start;
    return this;
  }

  /** Returns the bytes written so far, as a view. */
  finish(): Uint8Array {
    return new Uint8Array(this.#slab.buffer, this.#start, this.#end - this.#start);
  }

  /** Returns false, and writes nothing, if the text is not ASCII. */
  #tryAscii(value: string): boolean {
    const start = this.#reserve(4 + value.length);
    const { view } = this.#slab;
    view.setUint32(start, value.length, true);
    for (let at = 0, { length } = value; at < length; at++) {
      const code = getCharCode(value, at);
      if (code > MAX_ASCII) {
        this.#end = start;
        return false;
      }
      view.setUint8(start + 4 + at, code);
    }
    return true;
  }

  /** Reserves `count` more bytes and returns their offset. May replace the buffer. */
  #reserve(count: number): number {
    if (this.#end + count > this.#capacityEnd) this.#grow(count);
    const at = this.#end;
    this.#end += count;
    return at;
  }

  #grow(count: number): void {
    const written = this.finish();
    const capacity = Math.max(written.length + count, written.length * 2);
    this.#slab = findSlab(capacity);
    this.#start = this.#slab.used;
    this.#end = this.#start + written.length;
    this.#capacityEnd = this.#slab.used += capacity;
    this.#slab.bytes.set(written, this.#start);
  }
}

/** The bytes do not match the expected format: too few, too many, or not UTF-8. */
export class MalformedBytes extends DecoraftError {
  override name = 'MalformedBytes';

  constructor(message: string, options: { readonly cause?: unknown } = {}) {
    super('InvalidArgument', message, options);
  }
}

const RECENT_NAMES = 1_024;
/** Bounds the memory that the texts of other processes can take in {@link recentNames}. */
const MAX_REPEATED_BYTES = 128;
/** The results of {@link ByteReader.name}, by a hash of their bytes. */
const recentNames = Array.from({ length: RECENT_NAMES }, () => '');

/**
 * Reads the output of {@link ByteWriter}. Checks every declared length before it reads. Throws
 * {@link MalformedBytes}.
 */
export class ByteReader {
  readonly #bytes: Uint8Array;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get offset(): number {
    return this.#at;
  }

  get remaining(): number {
    return this.#bytes.length - this.#at;
  }

  u8(): number {
    return this.#bytes[this.#at++] ?? this.#throwTooShort(this.#at - 1);
  }

  u16(): number {
    const at = this.#at;
    if ((this.#at += 2) > this.#bytes.length) this.#throwTooShort(at);
    return this.#bytes[at]! | (this.#bytes[at + 1]! << 8);
  }

  /** Decoded by hand: most readers read a few fields, and creating a `DataView` would cost more. */
  u32(): number {
    const bytes = this.#bytes;
    const at = this.#at;
    if ((this.#at += 4) > bytes.length) this.#throwTooShort(at);
    return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0;
  }

  u53(): number {
    const bytes = this.#bytes;
    const at = this.#at;
    if ((this.#at += 8) > bytes.length) this.#throwTooShort(at);
    const low = (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0;
    const high =
      (bytes[at + 4]! | (bytes[at + 5]! << 8) | (bytes[at + 6]! << 16) | (bytes[at + 7]! << 24)) >>> 0;
    // Arithmetic with 2^32 would box small integers, and make every field that receives one a floating-point
    // field.
    if (high === 0) return low;
    if (high > 0x1f_ffff) throw new MalformedBytes(`integer at byte ${at} is beyond 2^53`);
    return high * TWO_TO_32 + low;
  }

  f64(): number {
    float64.setUint32(0, this.u32(), true);
    float64.setUint32(4, this.u32(), true);
    return float64.getFloat64(0, true);
  }

  skip(count: number): this {
    const at = this.#at;
    if ((this.#at += count) > this.#bytes.length) this.#throwTooShort(at);
    return this;
  }

  /** Returns the next `count` bytes as a view of the input. */
  raw(count: number): Uint8Array {
    const at = this.#at;
    if ((this.#at += count) > this.#bytes.length) this.#throwTooShort(at);
    return this.#bytes.subarray(at, at + count);
  }

  /** Reads the output of {@link ByteWriter.bytes} as a view of the input. */
  bytes(): Uint8Array {
    return this.raw(this.u32());
  }

  text(): string {
    return this.rawText(this.u32());
  }

  /** Like {@link text}, for a text that most messages repeat, such as the address of a node. */
  repeatedText(): string {
    const length = this.u32();
    return length <= Math.min(MAX_REPEATED_BYTES, this.remaining) ? this.name(length) : this.rawText(length);
  }

  /** Reads `length` bytes of UTF-8. */
  rawText(length: number): string {
    const start = this.#at;
    if ((this.#at += length) > this.#bytes.length) this.#throwTooShort(start);
    const ascii = length <= MAX_LOOP_READ_LENGTH ? this.#tryAscii(start, this.#at) : undefined;
    try {
      return ascii ?? decoder.decode(this.#bytes.subarray(start, this.#at));
    } catch (cause) {
      throw new MalformedBytes(`text at byte ${start} is not UTF-8`, { cause });
    }
  }

  /**
   * Like {@link rawText}, for the name of a property. Names repeat, and the engine must search its own table for each
   * new string that is used as a key.
   */
  name(length: number): string {
    const bytes = this.#bytes;
    const start = this.#at;
    let slot = length;
    for (let at = 0; at < length; at++) slot = (31 * slot + bytes[start + at]!) & (RECENT_NAMES - 1);
    const recent = recentNames[slot]!;
    let isEqual = recent.length === length;
    for (let at = 0; isEqual && at < length; at++) isEqual = getCharCode(recent, at) === bytes[start + at];
    if (isEqual) {
      this.#at += length;
      return recent;
    }
    const name = this.rawText(length);
    // Only in ASCII do the characters equal the bytes.
    if (name.length === length) recentNames[slot] = name;
    return name;
  }

  /** Returns all remaining bytes as a view of the input. */
  rest(): Uint8Array {
    return this.raw(this.remaining);
  }

  /** Throws {@link MalformedBytes} if bytes remain. */
  end(): void {
    if (this.#at < this.#bytes.length) throw new MalformedBytes(`${this.remaining} bytes too many`);
  }

  #tryAscii(start: number, end: number): string | undefined {
    let text = '';
    for (let at = start; at < end; at++) {
      const code = this.#bytes[at]!;
      if (code > MAX_ASCII) return undefined;
      text += String.fromCharCode(code);
    }
    return text;
  }

  /** Returns to the start of the field that ends beyond the input. */
  #throwTooShort(at: number): never {
    const count = this.#at - at;
    this.#at = at;
    throw new MalformedBytes(`${count} bytes declared at byte ${at}, ${this.remaining} left`);
  }
}

export function areEqualBytes(one: Uint8Array, other: Uint8Array | undefined): boolean {
  if (one.length !== other?.length) return false;
  // A loop: `every` takes five times as long, and this runs twice per command.
  for (let at = 0; at < one.length; at++) if (one[at] !== other[at]) return false;
  return true;
}

export function concatBytes(pieces: readonly Uint8Array[]): Uint8Array {
  const joined = new Uint8Array(pieces.reduce((length, piece) => length + piece.length, 0));
  let at = 0;
  for (const piece of pieces) {
    joined.set(piece, at);
    at += piece.length;
  }
  return joined;
}
