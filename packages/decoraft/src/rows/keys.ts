import { bytesToKey, keyToBytes, type RowKey, type RowRange } from '../base/index.js';

export const MACHINE_PREFIX_BYTES = 4;

/** The rows of all machines. The first byte of a machine's own key is below 255. */
export const ALL_ROWS: RowRange = { from: '\0\0\0\0', to: '\xff\xff\xff\xff\xff' };

/** The row in which a checkpoint has its totals. Outside of {@link ALL_ROWS}. */
export const TOTALS_KEY: RowKey = '\0';

const NOT_ASCII = /[\x80-\uffff]/;
const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Returns the lowest 32 bits of a number, big-endian. */
export function encodeUint32(number: number): RowKey {
  return String.fromCharCode(number >>> 24, (number >>> 16) & 255, (number >>> 8) & 255, number & 255);
}

/** Returns the UTF-8 of a well-formed text, which sorts by code points. */
export function encodeText(text: string): RowKey {
  return NOT_ASCII.test(text) ? bytesToKey(encoder.encode(text)) : text;
}

export function decodeText(key: RowKey): string {
  return NOT_ASCII.test(key) ? decoder.decode(keyToBytes(key)) : key;
}

/** Returns the range of all keys that start with `prefix`, which needs a byte below 255. */
export function toPrefixRange(prefix: RowKey): RowRange {
  let last = prefix.length - 1;
  while (prefix[last] === '\xff') last--;
  return { from: prefix, to: prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1) };
}
