/**
 * Masks secrets in values that are still encoded. Decoraft keeps such values inside of others: the reply to a
 * step is an argument in bytes, and a journal has strings with one character per byte. The formatters
 * recognise the encoding of a secret wherever it occurs, so that they need no list of these places.
 */
import { bytesToKey, keyToBytes } from './latin1.js';
import { SECRET_MASK } from './secret.js';

/** The MessagePack that `rpc/values.ts` writes before the text of a secret. */
const SECRET_HEAD = '\xD4\x44\x00\x92\xA1x';
/** Follows if that text has a lone surrogate. */
const ESCAPED_HEAD = '\xD4\x44\x00\x92\xA1t';
const FIX_STR = 0xa0;
const STR_8 = 0xd9;
const STR_32 = 0xdb;

/**
 * Replaces each encoded secret in a string or in bytes by the encoded mask. Returns other values unchanged.
 */
export function maskEncodedSecrets(value: unknown): unknown {
  if (typeof value === 'string') return maskText(value);
  return value instanceof Uint8Array && hasEncodedSecret(value)
    ? keyToBytes(maskText(bytesToKey(value)))
    : value;
}

export function hasEncodedSecret(bytes: Uint8Array): boolean {
  return bytesToKey(bytes).includes(SECRET_HEAD);
}

function maskText(encoded: string): string {
  let masked = '';
  let end = 0;
  for (let at = encoded.indexOf(SECRET_HEAD); at >= 0; at = encoded.indexOf(SECRET_HEAD, end)) {
    masked += encoded.slice(end, at) + String.fromCharCode(FIX_STR + SECRET_MASK.length) + SECRET_MASK;
    const start = at + SECRET_HEAD.length;
    end = findStringEnd(
      encoded,
      encoded.startsWith(ESCAPED_HEAD, start) ? start + ESCAPED_HEAD.length : start,
    );
  }
  return masked + encoded.slice(end);
}

/** Returns the position after a string of MessagePack. It lies beyond the end if the value was shortened. */
function findStringEnd(encoded: string, start: number): number {
  const token = encoded.charCodeAt(start);
  const hasLengthField = token >= STR_8 && token <= STR_32;
  if (!hasLengthField) return start + 1 + (token & 0x1f);
  const textStart = start + 1 + 2 ** (token - STR_8);
  let length = 0;
  for (const digit of encoded.slice(start + 1, textStart)) length = length * 256 + digit.charCodeAt(0);
  return textStart + length;
}
