import { expect, it } from 'vitest';
import { ThroughputEstimator } from '../../../src/toolkit/host/services/admission-controller.js';

/** Completes one request every `everyMs` milliseconds. */
function measure({
  bytes = 0,
  everyMs,
  forMs,
}: {
  bytes?: number;
  everyMs: number;
  forMs: number;
}): ThroughputEstimator {
  const estimator = new ThroughputEstimator();
  estimator.begin(0);
  for (let nowMs = everyMs; nowMs <= forMs; nowMs += everyMs) estimator.completed(bytes, nowMs);
  return estimator;
}

it.each([
  ['the time to complete half of the pending requests', { everyMs: 2, forMs: 400 }, 200, 400, 200],
  ['the same after a longer time', { everyMs: 2, forMs: 10_000 }, 200, 10_000, 200],
  ['at least 10 ms', { everyMs: 1, forMs: 400 }, 1, 400, 10],
  ['at most a second', { everyMs: 100, forMs: 5_000 }, 1_000_000, 5_000, 1_000],
  ['the time without any completion', { everyMs: 999, forMs: 0 }, 50, 333, 333],
])('a retry hint is %s', (_, history, count, nowMs, expected) => {
  const hintMs = measure(history).retryAfterMs({ count, bytes: 0 }, nowMs);
  expect(Math.abs(hintMs - expected)).toBeLessThanOrEqual(0.1 * expected);
});

it('a retry hint considers bytes if they limit the throughput', () => {
  const estimator = measure({ everyMs: 10, forMs: 1_000, bytes: 1_000 });
  expect(estimator.retryAfterMs({ count: 4, bytes: 4_000 }, 1_000)).toBeLessThan(30);
  expect(estimator.retryAfterMs({ count: 4, bytes: 100_000 }, 1_000)).toBeGreaterThan(400);
});

it('the estimate of completions matches the recent throughput', () => {
  const estimator = measure({ everyMs: 10, forMs: 1_000, bytes: 50 });
  const { bytes, count } = estimator.estimateCompletions(2_000, 1_000);
  expect(count).toBeGreaterThan(190);
  expect(count).toBeLessThan(210);
  expect(bytes).toBeCloseTo(50 * count);
  expect(new ThroughputEstimator().estimateCompletions(1_000, 5)).toEqual({ count: 0, bytes: 0 });
});

it('a retry hint ignores the throughput before an idle or slower period', () => {
  const estimator = measure({ everyMs: 1, forMs: 1_000 });
  estimator.begin(60_000);
  expect(estimator.retryAfterMs({ count: 100, bytes: 0 }, 60_250)).toBe(250);
  const slower = measure({ everyMs: 1, forMs: 1_000 });
  for (let nowMs = 1_100; nowMs <= 2_500; nowMs += 100) slower.completed(0, nowMs);
  expect(slower.retryAfterMs({ count: 10, bytes: 0 }, 2_500)).toBeGreaterThan(400);
});
