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

/** Reads the number with which a key begins. */
export function decodeUint32(key: RowKey): number {
  return (
    ((key.charCodeAt(0) << 24) | (key.charCodeAt(1) << 16) | (key.charCodeAt(2) << 8) | key.charCodeAt(3)) >>>
    0
  );
}

/** With `slice` alone, V8 would return a view of the full key, which is several times as slow to compare. */
export function removeMachinePrefix(fullKey: RowKey): RowKey {
  return [fullKey[MACHINE_PREFIX_BYTES], fullKey.slice(MACHINE_PREFIX_BYTES + 1)].join('');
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

/** Returns the part of a range that a scan has passed when it has found a key. */
export function getRangeThrough({ from, isReversed, to }: RowRange, key: RowKey): RowRange {
  return isReversed ? { from: key, to, isReversed } : { from, to: `${key}\0`, isReversed };
}

/** Returns the rest of that range. */
export function getRangeAfter(range: RowRange, key: RowKey): RowRange {
  return range.isReversed ? { ...range, to: key } : { ...range, from: `${key}\0` };
}
