import { describe, expect, it } from 'vitest';
import { DecoraftError, seededRandom } from '../../../src/toolkit/base/index.js';
import { getOverloadDelayMs } from '../../../src/toolkit/client/connection/retry.js';

describe('a retry hint is found', () => {
  it.each<[string, unknown, number | undefined]>([
    ['in the data of an error', { appended: false, retryAfterMs: 40 }, 40],
    ['not if it is missing', { appended: false }, undefined],
    ['not if it is a string', { retryAfterMs: 'soon' }, undefined],
    ['not if it is NaN', { retryAfterMs: NaN }, undefined],
    ['not without data', undefined, undefined],
  ])('%s', (_, data, hintMs) => {
    expect(new DecoraftError('Overloaded', 'x', { data }).retryAfterMs).toBe(hintMs);
  });
});

it.each([
  ['half of the hint at least', 0, 100, 0, 50],
  ['at least half of the hint', 0.5, 100, 0, 100],
  ['on average as long as the hint', 0.999_999, 100, 0, 150],
  ['at most one and a half times the hint', 0.5, 100, 70, 170],
])(
  'extended by the delay that the call would wait without a hint',
  (_, random, hintMs, growing, expected) => {
    expect(getOverloadDelayMs(hintMs, growing, () => random)).toBeCloseTo(expected, 2);
  },
);

it('clients rejected together retry spread over the requested delay', () => {
  const random = seededRandom(3);
  const pauses = Array.from({ length: 1_000 }, () => getOverloadDelayMs(200, 0, random));
  const perTenth = Array.from({ length: 10 }, (_, tenth) => {
    const from = 100 + tenth * 20;
    return pauses.filter((pause) => pause >= from && pause < from + 20).length;
  });
  expect(perTenth.reduce((sum, count) => sum + count)).toBe(1_000);
  for (const count of perTenth) expect(count).toBeGreaterThan(60);
});
