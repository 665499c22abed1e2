import { expect, it } from 'vitest';
import { addSample, listRows } from '../../../console-page/method-rows.js';
import { DurationHistogram } from '../../../src/toolkit/base/index.js';
import type { MethodRecord } from '../../../src/features/console/records.js';

function record(
  kind: MethodRecord['kind'],
  durationsMs: number[],
  more: Partial<MethodRecord> = {},
): MethodRecord {
  const histogram = new DurationHistogram();
  for (const durationMs of durationsMs) histogram.record(durationMs);
  const { buckets, count, maxMs, sumMs } = histogram;
  return { name: 'shop.sell', kind, count, failures: 0, totalMs: sumMs, maxMs, buckets, ...more };
}

const sample = (atMs: number, ...methods: MethodRecord[]) => ({ atMs, methods });

it('adds the time of all nodes, counts a command once, and gives a service no share', () => {
  const command = record('cmd', [4, 1], { failures: 1 });
  const live = { viewers: 10, results: 1 };
  const one = sample(0, record('rpc', [500]), command, record('live', [10], { live }));
  const other = sample(0, command, record('live', [20], { live }));
  expect(listRows([[one], [other], []], 'since start')).toMatchObject([
    { kind: 'live', share: 0.75, count: 2, meanMs: 15, maxMs: 20, live: { viewers: 20, results: 2 } },
    { kind: 'cmd', share: 0.25, count: 2, failures: 1, totalMs: 10, meanMs: 2.5, maxMs: 4 },
    { kind: 'rpc', share: undefined, failures: undefined },
  ]);
});

it('leaves earlier runs out of the last minute, and starts again with a restarted node', () => {
  const idle = record('cmd', [1]);
  const history = [
    sample(0),
    sample(70_000, idle, record('qry', [900])),
    sample(74_000, idle, record('qry', [900, 1, 3])),
  ].reduce(addSample, []);
  expect(listRows([history], 'last minute')).toMatchObject([{ count: 2, meanMs: 2, rate: 0.5, share: 1 }]);
  expect(addSample(history, sample(1_000))).toEqual([sample(1_000)]);
});
