import { describe, expect, it } from 'vitest';
import { hash128, Hasher128 } from '../../../src/toolkit/base/index.js';

/** The bytes 0, 1, 2, …, up to the given length. */
const counting = (length: number): Uint8Array => Uint8Array.from({ length }, (_, at) => at);

/** Digests as the reference implementation lays them out: four little-endian words. */
function digest(hash: string): readonly number[] {
  const message = hash.match(/.{8}/g) ?? [];
  return message.flatMap((word) => (word.match(/../g) ?? []).toReversed().map((byte) => parseInt(byte, 16)));
}

describe('the wide hash', () => {
  it('matches the verification value of 128-bit murmur3', () => {
    const digests = Array.from({ length: 256 }, (_, length) =>
      digest(hash128(counting(length), 256 - length)),
    );
    expect(hash128(Uint8Array.from(digests.flat())).slice(0, 8)).toBe('b3ece62a');
  });

  it('is zero for empty input, padded to full length', () => {
    expect(hash128(new Uint8Array(0))).toBe('0'.repeat(32));
  });

  it('does not depend on the offset of the bytes in their buffer', () => {
    const bytes = counting(40);
    expect(hash128(bytes.subarray(3, 30))).toBe(hash128(bytes.slice(3, 30)));
  });

  it('changes with every single bit', () => {
    const hashes = new Set([hash128(counting(37))]);
    for (let bit = 0; bit < 37 * 8; bit++) {
      const bytes = counting(37);
      bytes[bit >> 3] = (bytes[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      hashes.add(hash128(bytes));
    }
    expect(hashes.size).toBe(37 * 8 + 1);
  });

  it('does not depend on how the bytes are split into chunks', () => {
    const bytes = counting(100);
    for (let length = 0; length <= 70; length++) {
      for (let cut = 0; cut <= length; cut++) {
        const hasher = new Hasher128().update(bytes.subarray(0, cut)).update(bytes.subarray(cut, length));
        expect(hasher.digest()).toBe(hash128(bytes.subarray(0, length)));
      }
    }
    const byByte = new Hasher128(7);
    for (const byte of bytes) byByte.update(Uint8Array.of(byte)).digest();
    expect(byByte.digest()).toBe(hash128(bytes, 7));
  });
});
