/** Bytes converted to text at once. Each byte becomes an argument, and engines limit their number. */
const CHUNK_BYTES = 4_096;
/** Beyond this length, the native conversion of Node.js is faster. Browsers lack it. */
const SHORT_BYTES = 64;

/** Returns a text with one character per byte. */
export function bytesToKey(bytes: Uint8Array): string {
  if (bytes.length > SHORT_BYTES && typeof Buffer === 'function')
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');
  // Spreading would use the iterator, which is far slower.
  if (bytes.length <= CHUNK_BYTES) return Reflect.apply(String.fromCharCode, undefined, bytes);
  const chunks: string[] = [];
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES)
    chunks.push(bytesToKey(bytes.subarray(at, at + CHUNK_BYTES)));
  return chunks.join('');
}

/** Reverses {@link bytesToKey}. A loop: `Uint8Array.from` is far slower. */
export function keyToBytes(key: string): Uint8Array {
  const bytes = new Uint8Array(key.length);
  for (let at = 0, { length } = key; at < length; at++) bytes[at] = getCharCode(key, at);
  return bytes;
}

/**
 * Equals `text.charCodeAt(at)`, and makes a loop up to five times as fast. V8 has many kinds of strings. Once a loop has
 * seen five of them, it searches each property of the text again for each character. So also read `length` only once.
 *
 * All functions share `call`. This one lends it, because the generator refuses the name `Function` in a release.
 */
export const getCharCode = /* @__PURE__ */ bytesToKey.call.bind(
  // oxlint-disable-next-line unbound-method -- `call` passes the text as `this`.
  String.prototype.charCodeAt,
) as (text: string, at: number) => number;
