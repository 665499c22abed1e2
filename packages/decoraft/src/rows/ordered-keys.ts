/**
 * The keys of tables and indexes as bytes with the same order: each part with a tag, then an end mark. No
 * encoded key starts with another, so more bytes may follow it in the key of a row.
 */
import {
  bytesToKey,
  DecoraftError,
  type KeyPart,
  type KeyRange,
  keyToBytes,
  type OrderedKey,
  type RowKey,
  type RowRange,
} from '../base/index.js';
import { decodeText, encodeText, toPrefixRange } from './keys.js';

/** Two of them and the key of an entity fit into the key of a row. */
const MAX_KEY_BYTES = 400;
const MAX_RANGE_LIMIT = 1_000;
const [SCALAR_END, TUPLE_END, FALSE, TRUE, NUMBER, STRING] = ['\0', '\x01', '\x02', '\x03', '\x04', '\x05'];
const LONE_SURROGATE = /\p{Surrogate}/u;
const RANGE_OPTIONS = ['prefix', 'startsWith', 'min', 'max', 'after', 'reverse', 'limit'];

const numberBytes = new Uint8Array(8);
const numberView = new DataView(numberBytes.buffer);

/**
 * @param place Names the table or index in errors.
 * @throws DecoraftError `InvalidArgument` unless `key` is an {@link OrderedKey}.
 */
export function encodeKey(key: unknown, place: string): RowKey {
  return encodeParts(key, place) + (Array.isArray(key) ? TUPLE_END : SCALAR_END);
}

/** Returns the key that starts at `start`, and the position after it. */
export function decodeKey(row: RowKey, start: number): readonly [key: OrderedKey, end: number] {
  const parts: KeyPart[] = [];
  for (let at = start; ;) {
    const tag = row[at++];
    if (tag === FALSE || tag === TRUE) parts.push(tag === TRUE);
    else if (tag === NUMBER) parts.push(decodeNumber(row.slice(at, (at += 8))));
    else if (tag === STRING) parts.push(decodeString(row.slice(at, (at = row.indexOf('\0', at) + 1) - 1)));
    else return [tag === TUPLE_END ? parts : parts[0]!, at];
  }
}

/**
 * Returns the rows that a range selects among those that consist of `base`, an encoded key and any suffix.
 *
 * @param encodeAfter Returns all that follows `base` in the row that `after` stands for.
 * @throws DecoraftError `InvalidArgument` for invalid options, including the limit.
 */
export function toRowRange<After>(
  base: RowKey,
  range: KeyRange<OrderedKey, After>,
  place: string,
  encodeAfter: (after: After, place: string) => RowKey = encodeKey,
): RowRange {
  checkRange(range, place);
  const { after, max, min, prefix = [], reverse = false, startsWith } = range;
  const openString = startsWith === undefined ? '' : encodeParts(startsWith, place).slice(0, -1);
  let { from, to } = toPrefixRange(base + encodeParts(prefix, place) + openString);
  const raise = (row: RowKey): void => void (from = row > from ? row : from);
  const lower = (row: RowKey): void => void (to = row < to ? row : to);
  if (min !== undefined) raise(base + encodeParts(min, place));
  if (max !== undefined) lower(toPrefixRange(base + encodeParts(max, place)).to);
  if (after !== undefined && reverse) lower(base + encodeAfter(after, place));
  if (after !== undefined && !reverse) raise(`${base}${encodeAfter(after, place)}\0`);
  return { from, to, isReversed: reverse };
}

function checkRange(range: KeyRange<OrderedKey, unknown> | undefined, place: string): void {
  const { limit, reverse = false, startsWith = '' } = range ?? {};
  if (limit === undefined || !Number.isInteger(limit) || limit < 1 || limit > MAX_RANGE_LIMIT)
    refuse(place, `limit must be an integer from 1 to ${MAX_RANGE_LIMIT}, got ${limit}`);
  if (typeof reverse !== 'boolean') refuse(place, `reverse must be true or false, got ${typeof reverse}`);
  if (typeof startsWith !== 'string') refuse(place, `startsWith must be a string, got ${typeof startsWith}`);
  for (const name in range)
    if (!RANGE_OPTIONS.includes(name))
      refuse(place, `a range has no option ${name}; use ${RANGE_OPTIONS.join(', ')}`);
}

function encodeParts(key: unknown, place: string): RowKey {
  let encoded = '';
  for (const part of Array.isArray(key) ? key : [key]) {
    encoded += encodePart(part, place);
    if (encoded.length > MAX_KEY_BYTES)
      refuse(place, `a key takes more than ${MAX_KEY_BYTES} bytes; shorten it, or use a hash of it`);
  }
  return encoded;
}

function encodePart(part: unknown, place: string): RowKey {
  if (typeof part === 'boolean') return part ? TRUE : FALSE;
  if (typeof part === 'number' && !Number.isNaN(part)) return NUMBER + encodeNumber(part);
  if (typeof part !== 'string') {
    const given = part === null || typeof part === 'number' ? part : typeof part;
    refuse(place, `a key must be a string, a number, a boolean or an array of those, got ${given}`);
  }
  // The caller refuses it for its length.
  if (part.length > MAX_KEY_BYTES) return part;
  if (LONE_SURROGATE.test(part))
    refuse(place, `the key ${JSON.stringify(part)} has a lone surrogate; call toWellFormed() on it`);
  return `${STRING}${encodeText(part).replaceAll('\x01', '\x01\x02').replaceAll('\0', '\x01\x01')}\0`;
}

function decodeString(escaped: RowKey): string {
  return decodeText(escaped.replaceAll('\x01\x01', '\0').replaceAll('\x01\x02', '\x01'));
}

function encodeNumber(number: number): RowKey {
  // The addition turns -0 into 0.
  numberView.setFloat64(0, number + 0);
  flipNumber(number < 0);
  return bytesToKey(numberBytes);
}

function decodeNumber(encoded: RowKey): number {
  numberBytes.set(keyToBytes(encoded));
  flipNumber(encoded < '\x80');
  return numberView.getFloat64(0);
}

/** Floating-point numbers sort like their bytes with the sign inverted, and all bits of a negative one. */
function flipNumber(isNegative: boolean): void {
  if (isNegative) for (let at = 0; at < 8; at++) numberBytes[at]! ^= 0xff;
  else numberBytes[0]! ^= 0x80;
}

function refuse(place: string, problem: string): never {
  throw new DecoraftError('InvalidArgument', `${place}: ${problem}`);
}
