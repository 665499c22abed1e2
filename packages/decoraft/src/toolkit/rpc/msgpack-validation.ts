import {
  countInput,
  DecoraftError,
  MAX_BIGINT_BYTES,
  MAX_VALUE_DEPTH,
  MAX_VALUE_ITEMS,
  MEMORY_CLASSES,
} from '../base/index.js';
import {
  BIGINT_EXTENSION,
  DATE_EXTENSION,
  TAGGED_VALUE_EXTENSION,
  UNDEFINED_EXTENSION,
  VALUE_TAGS,
} from './msgpack-extensions.js';

/**
 * Whether the bytes are valid UTF-8 as defined by RFC 3629: shortest forms only, no surrogates, nothing above
 * U+10FFFF. Decoders treat invalid input differently, and replicas must not diverge.
 */
export function isUtf8(bytes: Uint8Array, start: number, end: number): boolean {
  let at = start;
  while (at < end) {
    const first = bytes[at++]!;
    if (first < 0x80) continue;
    const length = countFollowingBytes(first);
    if (length === 0 || at + length > end || !isValidSecondByte(bytes[at]!, first)) return false;
    for (let index = 1; index < length; index++) {
      if ((bytes[at + index]! & 0xc0) !== 0x80) return false;
    }
    at += length;
  }
  return true;
}

/** Number of bytes that follow this first byte; 0 if it cannot be a first byte. */
function countFollowingBytes(first: number): number {
  if (first < 0xc2) return 0;
  if (first < 0xe0) return 1;
  if (first < 0xf0) return 2;
  return first < 0xf5 ? 3 : 0;
}

/**
 * The range of the second byte is narrower where it excludes overlong forms, surrogates and too large code
 * points.
 */
function isValidSecondByte(second: number, first: number): boolean {
  switch (first) {
    case 0xe0:
      return second >= 0xa0 && second < 0xc0;
    case 0xed:
      return second >= 0x80 && second < 0xa0;
    case 0xf0:
      return second >= 0x90 && second < 0xc0;
    case 0xf4:
      return second >= 0x80 && second < 0x90;
    default:
      return second >= 0x80 && second < 0xc0;
  }
}

const PROTO_BYTES = new TextEncoder().encode('__proto__');
const TAGGED_TEXT_BYTES = [0xd4, TAGGED_VALUE_EXTENSION, 0, 0x92, 0xa1, VALUE_TAGS.text.charCodeAt(0)];

/**
 * Validates untrusted MessagePack without decoding it. Rejects everything that msgpackr must not process: too
 * much depth, too many items, lengths beyond the input, extensions that `encodeValue` never writes (records
 * compile code, references create cycles, regular expressions backtrack), `__proto__` as a plain key, invalid
 * UTF-8, and trailing bytes. Takes time and memory proportional to the input.
 *
 * @returns The offsets of the strings with a length field that start with a byte order mark, if there are
 *   any.
 * @throws DecoraftError `InvalidArgument` with the offset of the byte.
 */
export function validateEncodedValue(bytes: Uint8Array): readonly number[] | undefined {
  return new ValueScanner(bytes).scan();
}

class ValueScanner {
  readonly #bytes: Uint8Array;
  #at = 0;
  #items = 0;
  #markedTexts: number[] | undefined;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  scan(): readonly number[] | undefined {
    countInput(this.#bytes.length, 0);
    this.#value(0);
    if (this.#at < this.#bytes.length) this.#reject(`${this.#bytes.length - this.#at} bytes too many`);
    countInput(this.#bytes.length, this.#items);
    return this.#markedTexts;
  }

  #count(): void {
    if (++this.#items > MAX_VALUE_ITEMS) this.#reject(`more than ${MAX_VALUE_ITEMS} items`);
  }

  #value(depth: number): void {
    this.#count();
    const token = this.#byte();
    if (token < 0x80 || token >= 0xe0) return;
    if (token < 0x90) return this.#map(token & 0x0f, depth);
    if (token < 0xa0) return this.#array(token & 0x0f, depth);
    if (token < 0xc0) return this.#text(token & 0x1f);
    return this.#longForm(token, depth);
  }

  #longForm(token: number, depth: number): void {
    switch (token) {
      case 0xc0: // nil
      case 0xc2: // false
      case 0xc3: // true
        return;
      case 0xd9: // str 8
        return this.#longText(this.#at - 1, this.#byte());
      case 0xc4: // bin 8, 16, 32
      case 0xc5:
      case 0xc6:
        return this.#skip(this.#unsigned(1 << (token - 0xc4)));
      case 0xc7: // ext 8, 16, 32
      case 0xc8:
      case 0xc9:
        return this.#extension(this.#unsigned(1 << (token - 0xc7)));
      case 0xca: // float 32
      case 0xce: // uint 32
      case 0xd2: // int 32
        return this.#skip(4);
      case 0xcb: // float 64
      case 0xcf: // uint 64
      case 0xd3: // int 64
        return this.#skip(8);
      case 0xcc: // uint 8
      case 0xd0: // int 8
        return this.#skip(1);
      case 0xcd: // uint 16
      case 0xd1: // int 16
        return this.#skip(2);
      case 0xd4: // fixext 1
        return this.#shortExtension(depth);
      case 0xd5: // fixext 2, 4, 8, 16
      case 0xd6:
      case 0xd7:
      case 0xd8:
        return this.#extension(1 << (token - 0xd4));
      case 0xda: // str 16, 32
      case 0xdb:
        return this.#longText(this.#at - 1, this.#unsigned(2 << (token - 0xda)));
      case 0xdc: // array 16, 32
      case 0xdd:
        return this.#array(this.#unsigned(2 << (token - 0xdc)), depth);
      case 0xde: // map 16, 32
      case 0xdf:
        return this.#map(this.#unsigned(2 << (token - 0xde)), depth);
      default:
        return this.#reject(`unknown type 0x${token.toString(16)}`);
    }
  }

  #array(count: number, depth: number): void {
    this.#enter(count, depth);
    for (let index = 0; index < count; index++) this.#value(depth + 1);
  }

  #map(count: number, depth: number): void {
    this.#enter(count * 2, depth);
    for (let index = 0; index < count; index++) {
      const start = this.#key();
      if (this.#isProto(start)) this.#reject('__proto__ as a plain key');
      this.#value(depth + 1);
    }
  }

  /** Every item takes at least one byte, so a higher count is invalid. */
  #enter(count: number, depth: number): void {
    if (depth === MAX_VALUE_DEPTH) this.#reject(`more than ${MAX_VALUE_DEPTH} levels deep`);
    const left = this.#bytes.length - this.#at;
    if (count > left) this.#reject(`${count} items declared, ${left} bytes left`);
  }

  /** Reads a key and returns the offset of its first character. It ends at the current position. */
  #key(): number {
    const token = this.#bytes[this.#at] ?? 0;
    if (!((token >= 0xa0 && token < 0xc0) || (token >= 0xd9 && token < 0xdc))) {
      this.#reject('a key must be a string');
    }
    const headerBytes = token < 0xc0 ? 1 : 1 + (1 << (token - 0xd9));
    const start = this.#at + headerBytes;
    this.#value(MAX_VALUE_DEPTH);
    return start;
  }

  #isProto(start: number): boolean {
    if (this.#at - start !== PROTO_BYTES.length || this.#bytes[start] !== PROTO_BYTES[0]) return false;
    return PROTO_BYTES.every((byte, index) => byte === this.#bytes[start + index]);
  }

  #shortExtension(depth: number): void {
    const type = this.#byte();
    switch (type) {
      case TAGGED_VALUE_EXTENSION:
        this.#skip(1);
        return this.#tagged(depth);
      case UNDEFINED_EXTENSION:
      case BIGINT_EXTENSION:
      case DATE_EXTENSION:
        return this.#skip(1);
      default:
        return this.#rejectExtension(type);
    }
  }

  #extension(length: number): void {
    const type = this.#byte();
    if (type === BIGINT_EXTENSION) {
      if (length < 1 || length > MAX_BIGINT_BYTES) this.#reject(`a bigint of ${length} bytes`);
    } else if (type === DATE_EXTENSION) {
      if (length !== 4 && length !== 8 && length !== 12) this.#reject(`a date of ${length} bytes`);
    } else {
      this.#rejectExtension(type);
    }
    this.#skip(length);
  }

  /** Validates the array of a `TaggedValue`. */
  #tagged(depth: number): void {
    this.#count();
    const count = this.#arrayCount();
    if (count === 0 || this.#byte() !== 0xa1) this.#reject('a tagged value without a tag');
    const tag = String.fromCharCode(this.#byte());
    if ((tag === VALUE_TAGS.negativeZero || tag === VALUE_TAGS.notANumber) && count === 1) return;
    if (tag === VALUE_TAGS.text && count === 2) return void this.#key();
    if (tag === VALUE_TAGS.memory && count === 3) return this.#memory();
    if (tag === VALUE_TAGS.secret && count === 2)
      return this.#isAtTaggedText() ? this.#value(depth) : void this.#key();
    const isPaired = tag === VALUE_TAGS.map || tag === VALUE_TAGS.object;
    if (isPaired ? count % 2 === 0 : tag !== VALUE_TAGS.set)
      this.#reject(`a tagged value '${tag}' of ${count - 1} items`);
    this.#enter(count - 1, depth);
    for (let index = 1; index < count; index++) {
      if (tag === VALUE_TAGS.object && index % 2 === 1 && !this.#isAtTaggedText()) this.#key();
      else this.#value(depth + 1);
    }
  }

  #isAtTaggedText(): boolean {
    return TAGGED_TEXT_BYTES.every((byte, index) => byte === this.#bytes[this.#at + index]);
  }

  #memory(): void {
    const code = this.#byte();
    const token = this.#byte();
    if (code >= MEMORY_CLASSES.length || token < 0xc4 || token > 0xc6) this.#reject('invalid binary data');
    this.#longForm(token, 0);
  }

  #arrayCount(): number {
    const token = this.#byte();
    if (token >= 0x90 && token < 0xa0) return token & 0x0f;
    if (token === 0xdc || token === 0xdd) return this.#unsigned(2 << (token - 0xdc));
    return this.#reject('a tagged value must be an array');
  }

  #longText(tokenAt: number, length: number): void {
    const bytes = this.#bytes;
    const at = this.#at;
    this.#text(length);
    if (length >= 3 && bytes[at] === 0xef && bytes[at + 1] === 0xbb && bytes[at + 2] === 0xbf)
      (this.#markedTexts ??= []).push(tokenAt);
  }

  #text(length: number): void {
    const start = this.#at;
    this.#skip(length);
    if (!isUtf8(this.#bytes, start, this.#at)) this.#reject('a string that is not UTF-8', start);
  }

  #skip(length: number): void {
    const left = this.#bytes.length - this.#at;
    if (length > left) this.#reject(`${length} bytes declared, ${left} left`);
    this.#at += length;
  }

  #byte(): number {
    return this.#bytes[this.#at++] ?? this.#reject('1 bytes declared, 0 left', this.#bytes.length);
  }

  /** A big-endian number of 1, 2 or 4 bytes. */
  #unsigned(length: number): number {
    const start = this.#at;
    this.#skip(length);
    let value = 0;
    for (let at = start; at < this.#at; at++) value = value * 256 + this.#bytes[at]!;
    return value;
  }

  #rejectExtension(type: number): never {
    return this.#reject(`extension 0x${type.toString(16)} is not supported`);
  }

  #reject(what: string, at = this.#at): never {
    throw new DecoraftError('InvalidArgument', `encoded value, byte ${at}: ${what}`);
  }
}
