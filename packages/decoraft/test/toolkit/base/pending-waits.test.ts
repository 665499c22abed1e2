import { expect, it } from 'vitest';
import { PendingWaits, VirtualClock, type Wait } from '../../../src/toolkit/base/index.js';

function waitsWithLog() {
  const clock = new VirtualClock(1_000);
  const lines: string[] = [];
  const waits = new PendingWaits(clock, { log: (level, message) => void lines.push(`${level} ${message}`) });
  const advance = (seconds: number): void => {
    for (let step = 0; step < seconds; step++) {
      clock.advance(1_000);
      waits.report();
    }
  };
  return { advance, clock, lines, waits };
}

it('logs a wait after 5 s, then every 10 s, and once more when it ends', async () => {
  const { advance, lines, waits } = waitsWithLog();
  let reachable = 0;
  const leader = Promise.withResolvers<string>();
  const work = waits.during('a leader', leader.promise, () => `${reachable} of 3 voters reachable`);
  advance(4);
  expect(lines).toEqual([]);
  expect(waits.list()).toEqual([{ what: 'a leader', waitedMs: 4_000, details: '0 of 3 voters reachable' }]);
  advance(1);
  reachable = 1;
  advance(34);
  expect(lines).toEqual([
    'warn waiting for a leader for 5 s: 0 of 3 voters reachable',
    'warn waiting for a leader for 10 s: 1 of 3 voters reachable',
    'warn waiting for a leader for 20 s: 1 of 3 voters reachable',
    'warn waiting for a leader for 30 s: 1 of 3 voters reachable',
  ]);
  leader.resolve('a');
  expect(await work).toBe('a');
  advance(1);
  expect(waits.list()).toEqual([]);
  expect(lines.slice(4)).toEqual(['info no longer waiting for a leader, after 40 s']);
});

it('measures a state without a start of its own from when it was first seen', () => {
  const { advance, lines, waits } = waitsWithLog();
  let isFull = false;
  waits.watch(() => (isFull ? [{ what: 'free disk space' }] : []));
  advance(10);
  isFull = true;
  advance(4);
  isFull = false;
  advance(1);
  isFull = true;
  advance(5);
  expect(lines).toEqual([]);
  advance(1);
  expect(lines).toEqual(['warn waiting for free disk space for 5 s']);
});

it('does not log a queue that is never empty while nothing in it waits for long', () => {
  const { advance, clock, lines, waits } = waitsWithLog();
  let oldestMs = 2_000;
  waits.watch((): readonly Wait[] => [{ what: 'a majority', sinceMs: clock.monotonicMs() - oldestMs }]);
  advance(60);
  expect(lines).toEqual([]);
  oldestMs = 6_000;
  advance(14);
  oldestMs = 1_000;
  advance(2);
  // While the queue stays slow, the interval between log lines keeps growing.
  expect(lines.map((line) => line.replace(/\d+ s$/, 'n s'))).toEqual([
    'warn waiting for a majority for n s',
    'warn waiting for a majority for n s',
    'info no longer waiting for a majority, after n s',
  ]);
});
