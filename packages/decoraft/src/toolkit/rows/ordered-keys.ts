/**
 * The keys of tables and indexes as bytes with the same order: each part with a tag, then an end mark. No
 * encoded key starts with another, so more bytes may follow it in the key of a row.
 *
 * An index must accept every string that is already stored, such as a long title. So it keeps only the start of a
 * long string, followed by a hash of all of it. Equal strings still have equal keys, and others have different ones.
 */
import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import {
  DecoraftError,
  type KeyPart,
  type KeyRange,
  listKeyParts,
  type OrderedKey,
  type RowKey,
  type RowRange,
} from '../base/index.js';
import { decodeText, decodeUint32, encodeText, encodeUint32, toPrefixRange } from './keys.js';

/** The limit of the key of a table, and of each string in the key of an index. */
const MAX_KEY_BYTES = 400;
/** Enough for a tuple with four shortened strings. */
const MAX_INDEX_KEY_BYTES = 2_000;
const MAX_RANGE_LIMIT = 1_000;
const SCALAR_END = '\0';
const TUPLE_END = '\x01';
const FALSE = '\x02';
const TRUE = '\x03';
const NUMBER = '\x04';
const STRING = '\x05';
const BIGINT = '\x06';
const DATE = '\x07';
const NULL = '\x08';
/** A bigint begins with four bytes: this number plus the count of its further bytes, or minus that if it is negative. */
const BIGINT_BIAS = 2 ** 31;
/** Separates the start of a shortened string from its hash. UTF-8 never has this byte. */
const HASH_MARK = '\xff';
const HASH = /\xff[\da-f]{32}/;
/** The first bytes of a character or of an escape, at the end of a shortened string. */
// oxlint-disable-next-line no-control-regex -- The byte 1 starts an escape.
const INCOMPLETE_END = /(?:\x01|[\xc0-\xdf]|[\xe0-\xef][\x80-\xbf]?|[\xf0-\xf7][\x80-\xbf]{0,2})$/;
// oxlint-disable-next-line no-control-regex -- These two bytes are escaped.
const NEEDS_ESCAPE = /[\0\x01]/;

/** The keys of tables are stored exactly. The keys of indexes may have shortened strings. */
export type KeyKind = 'table' | 'index';

const SIGN_BIT = 1 << 31;
const numberView = new DataView(new ArrayBuffer(8));

/**
 * @param place Names the table or index in errors.
 * @throws DecoraftError `InvalidArgument` unless `key` is an {@link OrderedKey}.
 */
export function encodeKey(key: unknown, place: string, kind: KeyKind = 'table'): RowKey {
  return encodeParts(key, place, kind) + (Array.isArray(key) ? TUPLE_END : SCALAR_END);
}

/** Encodes the `keys` of an entity or row in an index. Equal keys count once. @throws DecoraftError `InvalidArgument` */
export function encodeKeys(keys: unknown, place: string, maxKeys: number): readonly RowKey[] {
  if (!Array.isArray(keys)) refuse(place, `keys must be an array, got ${typeof keys}`);
  const encoded = new Set<RowKey>();
  for (const key of keys) {
    encoded.add(encodeKey(key, place, 'index'));
    if (encoded.size > maxKeys) refuse(place, `the limit is ${maxKeys} keys; return fewer`);
  }
  return [...encoded];
}

/** Returns the bytes with which the keys of an index begin that have this prefix, and its number of parts. */
export function encodePrefix(
  prefix: unknown,
  place: string,
): { readonly bytes: RowKey; readonly length: number } {
  return { bytes: encodeParts(prefix, place, 'index'), length: Array.isArray(prefix) ? prefix.length : 1 };
}

/** Returns the bytes of each prefix of an encoded key with up to `maxLength` parts, beginning with the empty one. */
export function listPrefixes(key: RowKey, maxLength: number): readonly RowKey[] {
  const prefixes = [''];
  for (let at = 0; prefixes.length <= maxLength && at < key.length - 1;) {
    at = findPartEnd(key, at);
    prefixes.push(key.slice(0, at));
  }
  return prefixes;
}

/** Whether a part of an encoded key is `null`. */
export function hasNullPart(key: RowKey): boolean {
  for (let at = 0; at < key.length; at = findPartEnd(key, at)) if (key[at] === NULL) return true;
  return false;
}

/** Returns the position after the part whose tag is at `start`. */
function findPartEnd(key: RowKey, start: number): number {
  const tag = key[start];
  if (tag === STRING) return key.indexOf('\0', start) + 1;
  if (tag === NUMBER || tag === DATE) return start + 9;
  if (tag === BIGINT) return start + 5 + Math.abs(decodeUint32(key.slice(start + 1)) - BIGINT_BIAS);
  return start + 1;
}

/** Whether {@link decodeKey} may return only the start of a string. Rarely true for other keys too. */
export function mayBeShortened(encoded: RowKey): boolean {
  return HASH.test(encoded);
}

/** Returns the key that starts at `start`, and the position after it. */
export function decodeKey(row: RowKey, start: number): readonly [key: OrderedKey, end: number] {
  const parts: KeyPart[] = [];
  let at = start;
  while (row[at]! > TUPLE_END) {
    const end = findPartEnd(row, at);
    parts.push(decodePart(row, at, end));
    at = end;
  }
  return [row[at] === TUPLE_END ? parts : parts[0]!, at + 1];
}

function decodePart(row: RowKey, start: number, end: number): KeyPart {
  const tag = row[start];
  if (tag === STRING) return decodeString(row.slice(start + 1, end - 1));
  const content = row.slice(start + 1, end);
  if (tag === NUMBER) return decodeNumber(content);
  if (tag === DATE) return new Date(decodeNumber(content));
  if (tag === BIGINT) return decodeBigint(content);
  return tag === NULL ? null : tag === TRUE;
}

/** Rows that consist of `base`, an encoded key and any suffix. The position of a row is its key without `base`. */
export interface KeySpace {
  readonly base: RowKey;
  readonly kind: KeyKind;
  /** Names the table or index in errors. */
  readonly place: string;
}

/** The positions after which a page starts, and at which it ends. */
export interface Borders {
  readonly after: RowKey | undefined;
  readonly through?: RowKey | undefined;
}

type Filter = KeyRange<OrderedKey, unknown> & { readonly equals?: OrderedKey };

/**
 * Returns the rows that a range selects. The caller checks the names of its options with `checkSelection`, and
 * converts its cursors to borders.
 *
 * @throws DecoraftError `InvalidArgument` for invalid values, including the limit.
 */
export function toRowRange(
  { base, kind, place }: KeySpace,
  range: Filter,
  { after, through }: Borders,
): RowRange {
  checkValues(range, place);
  const { equals, max, min, prefix = [], reverse = false, startsWith } = range;
  const openString = startsWith === undefined ? '' : encodeOpenString(startsWith, place);
  const common = encodeParts(prefix, place, kind);
  const encodeBound = (name: string, bound: unknown): RowKey => {
    const encoded = encodeParts(bound, place, kind);
    // Any other bound would select all of the prefix or none of it, whatever its caller has meant.
    if (!encoded.startsWith(common) && !common.startsWith(encoded))
      refuse(place, `${name} lies outside of the prefix; begin it with the parts of the prefix`);
    return base + encoded;
  };
  let { from, to } = toPrefixRange(base + common + openString);
  const raise = (row: RowKey): void => void (from = row > from ? row : from);
  const lower = (row: RowKey): void => void (to = row < to ? row : to);
  if (max !== undefined) lower(toPrefixRange(encodeBound('max', max)).to);
  if (min !== undefined) {
    raise(encodeBound('min', min));
    // Nulls sort last, but are not "at least 7". A range that would end with them ends before them.
    const parts = listKeyParts(min);
    const parent = base + encodeParts(parts.slice(0, -1), place, kind);
    if (parts.length > 0 && parts.at(-1) !== null && to === toPrefixRange(parent).to) lower(parent + NULL);
  }
  if (equals !== undefined) {
    const equalRows = toPrefixRange(base + encodeKey(equals, place, kind));
    raise(equalRows.from);
    lower(equalRows.to);
  }
  // `to` is exclusive. Appending a zero byte gives the first possible row after a position.
  if (reverse) {
    if (after !== undefined) lower(base + after);
    if (through !== undefined) raise(base + through);
  } else {
    if (after !== undefined) raise(`${base}${after}\0`);
    if (through !== undefined) lower(`${base}${through}\0`);
  }
  return { from, to, isReversed: reverse };
}

function checkValues({ limit, reverse = false, startsWith = '' }: Filter, place: string): void {
  if (!Number.isInteger(limit) || limit < 1 || limit > MAX_RANGE_LIMIT)
    refuse(place, `limit must be an integer from 1 to ${MAX_RANGE_LIMIT}, got ${limit}`);
  if (typeof reverse !== 'boolean') refuse(place, `reverse must be true or false, got ${typeof reverse}`);
  if (typeof startsWith !== 'string') refuse(place, `startsWith must be a string, got ${typeof startsWith}`);
}

function encodeParts(key: unknown, place: string, kind: KeyKind): RowKey {
  if (typeof key === 'number') return encodePart(key, place, kind);
  const maxBytes = kind === 'table' ? MAX_KEY_BYTES : MAX_INDEX_KEY_BYTES;
  let encoded = '';
  for (const part of Array.isArray(key) ? key : [key]) {
    encoded += encodePart(part, place, kind);
    if (encoded.length > maxBytes)
      refuse(place, `a key takes more than ${maxBytes} bytes; shorten it, or use a hash of it`);
  }
  return encoded;
}

function encodePart(part: unknown, place: string, kind: KeyKind): RowKey {
  if (typeof part === 'string') return encodeString(part, place, kind);
  if (typeof part === 'number' && !Number.isNaN(part)) return NUMBER + encodeNumber(part);
  if (typeof part === 'boolean') return part ? TRUE : FALSE;
  if (typeof part === 'bigint') return BIGINT + encodeBigint(part);
  if (part instanceof Date && !Number.isNaN(part.getTime())) return DATE + encodeNumber(part.getTime());
  if (part === null) return NULL;
  const given = typeof part === 'number' || part instanceof Date ? String(part) : typeof part;
  return refuse(
    place,
    `a key must be a string, a number, a boolean, a bigint, a Date, null or an array of those, got ${given}`,
  );
}

function encodeString(part: string, place: string, kind: KeyKind): RowKey {
  const start = encodeStart(part);
  const isExact = start.length <= MAX_KEY_BYTES && part.isWellFormed();
  if (!isExact && kind === 'index')
    return `${STRING}${start.slice(0, MAX_KEY_BYTES)}${HASH_MARK}${hashString(part)}\0`;
  // `encodeParts` refuses a longer string.
  if (!isExact && start.length <= MAX_KEY_BYTES)
    refuse(place, `the key ${JSON.stringify(part)} has a lone surrogate; call toWellFormed() on it`);
  return `${STRING}${start}\0`;
}

/** Returns the bytes with which all keys begin whose string starts with `text`. */
function encodeOpenString(text: string, place: string): RowKey {
  const start = encodeStart(text);
  if (start.length > MAX_KEY_BYTES)
    refuse(place, `startsWith takes more than ${MAX_KEY_BYTES} bytes; shorten it`);
  if (!text.isWellFormed())
    refuse(place, `startsWith ${JSON.stringify(text)} has a lone surrogate; call toWellFormed() on it`);
  return STRING + start;
}

/**
 * Returns the UTF-8 of a string, in which the bytes 0 and 1 are escaped, because 0 ends a string. Stops somewhere
 * after {@link MAX_KEY_BYTES}.
 */
function encodeStart(text: string): RowKey {
  const bytes = encodeText(text.slice(0, MAX_KEY_BYTES + 1));
  if (!NEEDS_ESCAPE.test(bytes)) return bytes;
  return bytes.replaceAll('\x01', '\x01\x02').replaceAll('\0', '\x01\x01');
}

/**
 * Returns 128 bits of SHA-256. Users choose these strings: with a weaker hash, one of them could construct a string
 * that an index takes for that of another user.
 */
export function hashString(text: string): string {
  // JSON keeps lone surrogates apart. UTF-8 would replace them all by U+FFFD.
  return hashUtf8(JSON.stringify(text));
}

/** Returns the first 128 bits of SHA-256, in hexadecimal. */
export function hashUtf8(text: string): string {
  return bytesToHex(sha256(new TextEncoder().encode(text)).subarray(0, 16));
}

function decodeString(encoded: RowKey): string {
  const markAt = encoded.indexOf(HASH_MARK);
  if (markAt < 0) return decodeText(encoded.replaceAll('\x01\x01', '\0').replaceAll('\x01\x02', '\x01'));
  const start = encoded.slice(0, markAt).replaceAll('\x01\x01', '\0');
  return decodeString(start.replace(INCOMPLETE_END, ''));
}

/** Floating-point numbers sort like their bytes with the sign inverted, and all bits of a negative one. */
function encodeNumber(number: number): RowKey {
  // The addition turns -0 into 0.
  numberView.setFloat64(0, number + 0);
  const mask = number < 0 ? ~0 : 0;
  return (
    encodeUint32(numberView.getInt32(0) ^ (mask | SIGN_BIT)) + encodeUint32(numberView.getInt32(4) ^ mask)
  );
}

function decodeNumber(encoded: RowKey): number {
  const mask = encoded.charCodeAt(0) < 0x80 ? ~0 : 0;
  numberView.setInt32(0, decodeUint32(encoded) ^ (mask | SIGN_BIT));
  numberView.setInt32(4, decodeUint32(encoded.slice(4)) ^ mask);
  return numberView.getFloat64(0);
}

/** Bigints sort by their signed length, and then by their hexadecimal digits in two's complement. */
function encodeBigint(bigint: bigint): RowKey {
  const { length } = (bigint < 0n ? -bigint : bigint).toString(16);
  const digits = BigInt.asUintN(4 * length, bigint).toString(16);
  return encodeUint32(BIGINT_BIAS + (bigint < 0n ? -length : length)) + digits.padStart(length, '0');
}

function decodeBigint(encoded: RowKey): bigint {
  const digits = encoded.slice(4);
  const unsigned = BigInt(`0x${digits}`);
  return decodeUint32(encoded) < BIGINT_BIAS ? unsigned - (1n << BigInt(4 * digits.length)) : unsigned;
}

function refuse(place: string, problem: string): never {
  throw new DecoraftError('InvalidArgument', `${place}: ${problem}`);
}
