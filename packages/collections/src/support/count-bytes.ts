import type { Data } from './data.js';

/**
 * Maximum size of the elements in one reply or event; a single element may be larger. Fits every node and
 * client: `maxMessageBytes` is at least 1 MiB.
 */
export const MAX_PAGE_BYTES = 524_288;

const HEAD_BYTES = 5;
const NUMBER_BYTES = 9;
const DATE_BYTES = 15;
const MAX_BYTES_PER_CHARACTER = 3;

/** Returns an upper bound for the encoded size of `data`. All replicas compute the same value. */
export function countBytes(data: Data | undefined): number {
  if (typeof data === 'string') return HEAD_BYTES + MAX_BYTES_PER_CHARACTER * data.length;
  if (typeof data === 'bigint') return HEAD_BYTES + data.toString(16).length;
  if (typeof data !== 'object' || data === null) return NUMBER_BYTES;
  if (data instanceof Uint8Array) return HEAD_BYTES + data.length;
  if (data instanceof Date) return DATE_BYTES;
  let bytes = HEAD_BYTES;
  if (Array.isArray(data) || data instanceof Set) {
    for (const element of data as Iterable<Data>) bytes += countBytes(element);
  } else {
    const entries = data instanceof Map ? (data as ReadonlyMap<Data, Data>) : Object.entries(data);
    for (const [key, value] of entries) bytes += countBytes(key) + countBytes(value);
  }
  return bytes;
}
