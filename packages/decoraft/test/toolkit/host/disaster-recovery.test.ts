import { expect, it } from 'vitest';
import { seededRandom, stableHash } from '../../../src/toolkit/base/index.js';
import { createRestoredClusterId, chooseRestoredIndex } from '../../../src/toolkit/host/index.js';

const NOW_MS = Date.UTC(2030, 0);

it('a restored log starts beyond every index of the old cluster, over many generations', () => {
  const random = seededRandom(7);
  let index = 1;
  for (let generation = 0; generation < 50; generation++) {
    const next = chooseRestoredIndex({ index, timeMs: NOW_MS }, random, NOW_MS);
    expect(next - index).toBeGreaterThanOrEqual(1e12);
    expect(Number.isSafeInteger(next)).toBe(true);
    index = next;
  }
  // Leaves enough indexes for a million entries per second over a century.
  expect(Number.MAX_SAFE_INTEGER - index).toBeGreaterThan(1e12);
});

it.each([500, 1e15])(
  'a later restore of index %d starts beyond the earlier one, with another cluster id',
  (end) => {
    const random = seededRandom(3);
    const indexes = Array.from({ length: 1_000 }, (_, at) =>
      chooseRestoredIndex({ index: end, timeMs: NOW_MS }, random, NOW_MS + at * 1_000),
    );
    const steps = indexes.map((index, at) => index - (indexes[at - 1] ?? 0));
    expect(Math.min(...steps)).toBeGreaterThan(900_000);
    for (let at = 0; at < 100; at++) {
      const id = createRestoredClusterId('5f0c1a7e', random);
      expect(stableHash(id)).not.toBe(stableHash('5f0c1a7e'));
    }
  },
);
