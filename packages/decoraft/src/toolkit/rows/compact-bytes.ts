/** The form in which caches keep bytes. A typed array would add about 200 bytes, and work for each collection. */
import { bytesToKey, getCharCode } from '../base/index.js';

/** A string has one character per byte. */
export type CompactBytes = string | Uint8Array;

const MAX_STRING_BYTES = 1_024;
const SLAB_BYTES = 64 * 2 ** 10;

/** For the bytes of those strings. In the slabs of `ByteWriter`, each buffered write would keep the reads around it. */
let slab = { buffer: new ArrayBuffer(SLAB_BYTES), used: 0 };

/** A command usually reads a row several times before it writes the row. */
let last: { readonly compact: string; readonly bytes: Uint8Array } = {
  compact: '',
  bytes: new Uint8Array(0),
};

/** Returns a copy, because a view would keep a larger buffer. */
export function compactBytes(bytes: Uint8Array): CompactBytes {
  return bytes.length <= MAX_STRING_BYTES ? bytesToKey(bytes) : new Uint8Array(bytes);
}

/** The result may be a view of a larger buffer, and must not change. */
export function expandBytes(compact: CompactBytes): Uint8Array {
  if (typeof compact !== 'string') return compact;
  if (compact === last.compact) return last.bytes;
  const { length } = compact;
  if (slab.used + length > SLAB_BYTES) slab = { buffer: new ArrayBuffer(SLAB_BYTES), used: 0 };
  const bytes = new Uint8Array(slab.buffer, slab.used, length);
  slab.used += length;
  for (let at = 0; at < length; at++) bytes[at] = getCharCode(compact, at);
  last = { compact, bytes };
  return bytes;
}
