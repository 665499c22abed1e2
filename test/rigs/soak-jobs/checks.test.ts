import { describe, expect, it } from 'vitest';
import { type Evidence, findUnfinished, findViolations, STUCK_MS, WAKE_UP_MS } from './checks.js';
import type { Observation } from './journal.js';

type Line = readonly [atMs: number, worker: string, observation: Observation];

const granted = (token: number, locks = ['x']): Observation => ({ kind: 'granted', locks, token });
const released = (token: number): Observation => ({ kind: 'released', token });
const enqueued: Observation = { kind: 'enqueued', key: 'k' };
const delivered = (attempt: number, token: number): Observation => ({
  kind: 'delivered',
  key: 'k',
  attempt,
  token,
});
const forwarded = (id: number): Observation => ({ kind: 'forwarded', key: 'k', id });
const started = (dueMs: number, attempt: number, token: number): Observation => ({
  kind: 'runStarted',
  job: 'j',
  dueMs,
  attempt,
  token,
});
const ended = (dueMs: number, lateMs = 0): Observation => ({ kind: 'runEnded', job: 'j', dueMs, lateMs });

function toEvidence(lines: readonly Line[], more: Partial<Evidence> = {}): Evidence {
  const entries = lines.map(([atMs, worker, observation]) => ({ atMs, worker, ...observation }));
  const nowMs = (entries.at(-1)?.atMs ?? 0) + 10;
  return { entries, jobs: [], dueFromMs: 0, dueToMs: 0, calmMs: 0, nowMs, ...more };
}

const check = (...lines: Line[]) => findViolations(toEvidence(lines));
const only = (text: string) => [expect.stringContaining(text)];

describe('the checker of locks', () => {
  const holds: Line = [0, 'a', granted(1)];

  it.each<Observation>([released(1), { kind: 'aborted', token: 1 }, { kind: 'killed' }])(
    'accepts a grant after $kind, but not before',
    (end) => {
      expect(check(holds, [5, 'a', end], [6, 'b', granted(2)])).toEqual([]);
      expect(check(holds, [4, 'b', granted(2)], [5, 'a', end])).toEqual(
        only('both believe in it for 0.001 s'),
      );
    },
  );

  it('compares each name of a lock, also within one worker', () => {
    expect(check(holds, [1, 'b', granted(2, ['y'])])).toEqual([]);
    expect(check(holds, [1, 'a', granted(2, ['y', 'x'])])).toEqual(only('both believe'));
  });

  it('excuses a paused holder until it has woken up', () => {
    const paused: Line[] = [
      holds,
      [1, 'a', { kind: 'paused' }],
      [2, 'b', granted(2)],
      [3, 'a', { kind: 'resumed' }],
    ];
    expect(check(...paused, [3 + WAKE_UP_MS, 'a', released(1)])).toEqual([]);
    expect(check(...paused, [4 + WAKE_UP_MS, 'a', released(1)])).toEqual(only('both believe'));
  });

  it('does not excuse the time before a pause, or the pause of another worker', () => {
    expect(check(holds, [1, 'b', granted(2)], [2, 'a', { kind: 'paused' }])).toEqual(only('both believe'));
    expect(check(holds, [1, 'c', { kind: 'paused' }], [2, 'b', granted(2)])).toEqual(only('both believe'));
  });

  it('accepts a smaller token only in a paused worker, and an equal one never', () => {
    const before: Line[] = [
      [0, 'a', granted(5)],
      [1, 'a', released(5)],
      [2, 'b', { kind: 'paused' }],
    ];
    expect(check(...before, [3, 'c', granted(4)])).toEqual(only('follows token 5'));
    expect(check(...before, [3, 'b', granted(4)])).toEqual([]);
    expect(check(...before, [3, 'b', granted(5)])).toEqual(only('follows token 5'));
  });

  it('finds a lock that does not pass on', () => {
    expect(check(holds, [STUCK_MS, 'a', released(1)])).toEqual(only('has no successor'));
  });
});

describe('the checker of items', () => {
  it('accepts repeated deliveries', () => {
    const lines = [enqueued, delivered(2, 8), delivered(1, 7), forwarded(1), forwarded(1)];
    expect(check(...lines.map((line): Line => [0, 'a', line]))).toEqual([]);
  });

  it('finds lost and stuck items', () => {
    expect(findUnfinished(toEvidence([[0, 'a', enqueued]]))).toContain('item k is lost or stuck');
    expect(check([0, 'a', enqueued], [STUCK_MS + 1, 'a', forwarded(1)])).toEqual(only('was stuck'));
  });

  it('finds duplicates, and receipts that do not rise', () => {
    expect(check([0, 'a', forwarded(1)], [1, 'b', forwarded(2)])).toEqual(only('more than once'));
    expect(check([0, 'a', delivered(1, 7)], [1, 'b', delivered(1, 8)])).toEqual(only('started twice'));
    expect(check([0, 'a', delivered(1, 7)], [1, 'b', delivered(2, 7)])).toEqual(only('do not rise'));
  });
});

describe('the checker of runs', () => {
  it('finds each due time that has not run to its end', () => {
    const jobs = [{ name: 'j', everySeconds: 2, durationMs: 0 }];
    const lines: Line[] = [
      [0, 'a', started(2_000, 1, 1)],
      [1, 'a', ended(4_000)],
    ];
    const found = findUnfinished(toEvidence(lines, { jobs, dueFromMs: 1, dueToMs: 6_000 }));
    expect(found.filter((line) => line.startsWith('job'))).toEqual([
      'job j has not run for 2000',
      'job j has not run for 6000',
    ]);
  });

  it('accepts another attempt, but no duplicate, smaller token or stuck run', () => {
    const first: Line = [0, 'a', started(1_000, 1, 5)];
    expect(check(first, [1, 'b', started(1_000, 2, 6)])).toEqual([]);
    expect(check(first, [1, 'b', started(1_000, 1, 6)])).toEqual(only('started twice'));
    expect(check(first, [1, 'b', started(2_000, 1, 4)])).toEqual(only('do not rise'));
    expect(check([0, 'a', ended(0, STUCK_MS + 1)])).toEqual(only('was stuck'));
  });
});

describe('the checker of workers', () => {
  it('reports bugs, but not expected errors', () => {
    const error: Line = [0, 'a', { kind: 'error', code: 'Overloaded' }];
    expect(check(error, [1, 'a', { kind: 'bug', message: 'consume ended' }])).toEqual(only('consume ended'));
  });

  it('finds a worker that has not resumed a kind of work after the last fault', () => {
    const lines = [granted(1), enqueued, delivered(1, 1), forwarded(1), ended(0)].map((line, index): Line => [
      index,
      'a',
      line,
    ]);
    expect(findUnfinished(toEvidence(lines, { calmMs: -1 }))).toEqual([]);
    expect(findUnfinished(toEvidence(lines, { calmMs: 0 }))).toEqual(only("a has recorded no 'granted'"));
  });
});
