/**
 * Decoders report their input here, so that a server can limit it in the calls of users:
 *
 * - Bytes and values: one byte can become an array that takes a hundred in the heap.
 * - Numeric keys: V8 hashes numbers and bigints without a random seed. A sender can choose keys that all
 *   collide, and a Set or Map of 30,000 of them takes seconds to build (Crosby and Wallach 2003).
 */
import { DecoraftError } from './errors.js';

/** Collisions are harmless up to this size. */
const SMALL_SIZE = 64;
const MAX_KEYS = 1_000;
/** The heap that one decoded value takes: between an empty array and an empty Uint8Array. */
export const VALUE_HEAP_BYTES = 128;

/** Decoding is synchronous, so there is only one limit at a time. */
let current: InputLimit | undefined;

/** The limit for the arguments of one call. Never apply it to logged calls, which every replica must accept. */
export class InputLimit {
  readonly maxBytes: number;
  readonly maxValues: number;
  numericKeys = 0;
  /** An estimate for the last decoded input. */
  heapBytes = 0;

  constructor(maxBytes: number, maxValues = maxBytes) {
    this.maxBytes = maxBytes;
    this.maxValues = maxValues;
  }
}

export function limitInput<Result>(limit: InputLimit, decode: () => Result): Result {
  const outer = current;
  current = limit;
  try {
    return decode();
  } finally {
    current = outer;
  }
}

/**
 * Must be called before a decoder creates the values, with the totals of its input so far.
 *
 * @throws DecoraftError `InvalidArgument` above the limit of {@link limitInput}.
 */
export function countInput(bytes: number, values: number): void {
  if (!current) return;
  if (bytes > current.maxBytes) throw createSizeError(`${bytes} bytes`, current.maxBytes);
  if (values > current.maxValues) throw createSizeError(`${values} values`, current.maxValues);
  current.heapBytes = bytes + values * VALUE_HEAP_BYTES;
}

function createSizeError(size: string, limit: number): DecoraftError {
  const message = `the arguments have ${size}, but a user may send ${limit}; send less, or raise quotas.argumentBytes in startNode`;
  return new DecoraftError('InvalidArgument', message);
}

/** Returns `key`, which a decoder is about to add to `collection`. Throws like {@link countInput}. */
export function countKey(collection: { readonly size: number }, key: unknown): unknown {
  const isNumeric = typeof key === 'number' || typeof key === 'bigint';
  if (!current || !isNumeric || collection.size < SMALL_SIZE || ++current.numericKeys <= MAX_KEYS) return key;
  const message = `large Sets and Maps from a user may have ${MAX_KEYS} numbers as keys; pass an array, or strings`;
  throw new DecoraftError('InvalidArgument', message);
}
