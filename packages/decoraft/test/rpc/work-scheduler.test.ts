import { expect, it } from 'vitest';
import { VirtualClock } from '../../src/base/index.js';
import { WorkScheduler } from '../../src/rpc/work-scheduler.js';

it('busy sources get equal time, whatever the size and the number of their calls', () => {
  const { keepBusy, runFor, usedMs } = start();
  keepBusy('queries', 'small', 0.1);
  for (let left = 64; left > 0; left--) keepBusy('queries', 'large', 200);
  runFor(20_000);
  expect(usedMs.get('small')! / 20_000).toBeCloseTo(0.5, 1);
});

it('a source is not starved by lighter ones after one long call', () => {
  const { keepBusy, runFor, scheduler, usedMs } = start();
  scheduler.charge('queries', 'unlucky', 1_000);
  for (let source = 0; source < 100; source++) keepBusy('queries', `${source}`, 1);
  keepBusy('queries', 'unlucky', 1);
  runFor(1_000);
  expect(usedMs.has('unlucky')).toBe(true);
});

it('a kind with long calls leaves several slices to another', () => {
  const { keepBusy, runFor, usedMs } = start();
  keepBusy('live queries', 'eve', 40);
  keepBusy('commands', 'ada', 1);
  runFor(4_000);
  expect(usedMs.get('ada')! / 4_000).toBeCloseTo(0.5, 1);
});

it('the reply to light work leaves before the next long call', () => {
  const { callbacks, keepBusy, runFor, scheduler, usedMs } = start();
  let usedAtReplyMs: number | undefined;
  keepBusy('queries', 'eve', 200);
  runFor(200);
  scheduler.enqueue('queries', 'ada', () => callbacks.push(() => (usedAtReplyMs = usedMs.get('eve'))));
  runFor(400);
  expect(usedAtReplyMs).toBe(200);
});

it('a paused source keeps its order, and its other kinds continue', () => {
  const { runFor, scheduler } = start();
  const done: string[] = [];
  scheduler.pause('events', 'eve', 500);
  void scheduler.run('events', 'eve', () => done.push('first'));
  runFor(499);
  void scheduler.run('events', 'eve', () => done.push('second'));
  void scheduler.run('events', 'ada', () => done.push('ada'));
  void scheduler.run('commands', 'eve', () => done.push('command'));
  runFor(2);
  expect(done).toEqual(['ada', 'command', 'first', 'second']);
});

function start() {
  const clock = new VirtualClock();
  const callbacks: (() => void)[] = [];
  const scheduler = new WorkScheduler(clock, (callback) => callbacks.push(callback));
  const usedMs = new Map<string, number>();
  const keepBusy = (kind: string, source: string, durationMs: number): void =>
    scheduler.enqueue(kind, source, () => {
      clock.advance(durationMs);
      usedMs.set(source, (usedMs.get(source) ?? 0) + durationMs);
      keepBusy(kind, source, durationMs);
    });
  const runFor = (durationMs: number): void => {
    for (const endMs = clock.now() + durationMs; clock.now() < endMs;) {
      if (callbacks.length > 0) callbacks.shift()!();
      else clock.advance(1);
    }
  };
  return { callbacks, keepBusy, runFor, scheduler, usedMs };
}
