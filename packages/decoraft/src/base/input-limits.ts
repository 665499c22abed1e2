/**
 * V8 hashes numbers and bigints without a random seed. A sender can therefore choose keys that all collide,
 * and a Set or Map of 30,000 of them takes seconds to build (Crosby and Wallach 2003). Decoders report keys
 * here, so that a server can limit them in the calls of users.
 */
import { DecoraftError } from './errors.js';

/** Collisions are harmless up to this size. */
const SMALL_SIZE = 64;
const MAX_KEYS = 1_000;

/** Decoding is synchronous, so there is only one count at a time. */
let remaining = Infinity;

/** Runs a decoder with the limit. Never use it for logged calls, which every replica must accept. */
export function limitNumericKeys<Result>(decode: () => Result): Result {
  const outer = remaining;
  remaining = MAX_KEYS;
  try {
    return decode();
  } finally {
    remaining = outer;
  }
}

/**
 * Returns `key`, which a decoder is about to add to `collection`.
 *
 * @throws DecoraftError `InvalidArgument` above the limit of {@link limitNumericKeys}.
 */
export function countKey(collection: { readonly size: number }, key: unknown): unknown {
  const isNumeric = typeof key === 'number' || typeof key === 'bigint';
  if (!isNumeric || collection.size < SMALL_SIZE || --remaining >= 0) return key;
  const message = `large Sets and Maps from a user may have ${MAX_KEYS} numbers as keys; pass an array, or strings`;
  throw new DecoraftError('InvalidArgument', message);
}
