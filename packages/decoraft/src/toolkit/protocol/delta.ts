/**
 * The difference between two results of a live query, as bytes to copy from the old one and bytes to insert.
 */
import { ByteReader, concatBytes } from '../base/index.js';

/** Followed by the bytes, with their length. */
export const DELTA_INSERT = 0;
/** Followed by the start and the length of a range in the old result. */
export const DELTA_COPY = 1;

/** @throws MalformedBytes */
export function applyDelta(old: Uint8Array, delta: Uint8Array): Uint8Array {
  const reader = new ByteReader(delta);
  const pieces: Uint8Array[] = [];
  while (reader.remaining > 0) {
    pieces.push(
      reader.u8() === DELTA_INSERT
        ? reader.bytes()
        : new ByteReader(old.subarray(reader.u32())).raw(reader.u32()),
    );
  }
  return concatBytes(pieces);
}
