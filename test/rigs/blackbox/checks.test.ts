import { HistoryRecorder } from 'decoraft/internal/testing';
import { describe, expect, it } from 'vitest';
import {
  lessThanTokens,
  assertAppliedOnce,
  assertLinearizableCalls,
  assertMonotonic,
  outOfOrder,
  findWrongResults,
} from './checks/calls-check.js';
import { eventFaults } from './checks/events-check.js';
import { longestSilence } from './checks/report.js';
import { ChangeLog } from './checks/change-log.js';
import type { Answer, Call, Level } from './processes/calls.js';
import type { Change, Entry, Witness } from './processes/journal.machine.js';

/** Client `w` adds 1 to `k` four times. Command `n` has index `10 n` and creates version `n`. */
const VERSIONS = [1, 2, 3, 4] as const;
const entryAt = (version: number): Entry => ({ version, sum: version, text: '' });
const changeTo = (version: number): Change => ({
  ...entryAt(version),
  key: 'k',
  client: 'w',
  number: version,
  index: version * 10,
});

function changeLog(): ChangeLog {
  const all = new ChangeLog();
  for (const version of VERSIONS) all.record(changeTo(version));
  return all;
}

/** Builds a history step by step. */
class Story {
  readonly recorder = new HistoryRecorder<Call, Answer>(() => 0);

  get history() {
    return this.recorder.operations();
  }

  read(level: Level, version: number, entry: Entry = entryAt(version), min = 0): this {
    const answer = { ...entry, index: version * 10 };
    this.recorder.invoke('r', { kind: 'read', key: 'k', level, min }).returned(answer);
    return this;
  }

  increment(number: number, end: 'done' | 'unknown' | 'failed', version = number): this {
    const open = this.recorder.invoke('w', { kind: 'increment', key: 'k', amount: 1, number });
    if (end === 'done') open.returned({ ...entryAt(version), isDone: true, index: version * 10 });
    else open[end]('for the story');
    return this;
  }

  listen(): this {
    this.recorder.invoke('r', { kind: 'listen', subscription: 's', key: 'k' }).returned(null);
    return this;
  }

  receive(...versions: readonly number[]): this {
    for (const version of versions) {
      this.recorder
        .invoke('r', { kind: 'received', subscription: 's', change: changeTo(version) })
        .returned(null);
    }
    return this;
  }

  stop(): this {
    this.recorder.invoke('r', { kind: 'stop', subscription: 's' }).returned(null);
    return this;
  }

  end(): this {
    this.recorder.invoke('r', { kind: 'ended', subscription: 's', code: 'SessionExpired' }).returned(null);
    return this;
  }
}

const story = (): Story => new Story();

describe('the subscription check', () => {
  it.each([
    ['from its begin to the end', story().read('session', 1).listen().receive(2, 3, 4)],
    [
      'that began later than it was requested',
      story().read('session', 1).listen().read('session', 2).receive(3, 4),
    ],
    ['that began at an unknown time', story().listen().receive(4)],
    ['that was stopped in the middle', story().listen().receive(1, 2).stop()],
    ['that the cluster ended', story().listen().receive(1, 2).end()],
  ])('accepts that %s', (_, { history }) => {
    expect(eventFaults(history, changeLog())).toEqual([]);
  });

  it.each([
    ['missed', story().listen().receive(1, 3, 4)],
    ['twice', story().listen().receive(1, 2, 2, 3, 4)],
    ['missed', story().listen().receive(1, 3, 2, 4)],
    ['never received', story().listen().receive(1, 2, 3)],
    ['never received', story().listen().read('session', 2)],
    ['missed', story().listen().read('session', 2).receive(4)],
    ['predates its subscription', story().read('session', 2).listen().receive(2, 3, 4)],
    ['after it was stopped', story().listen().receive(1).stop().receive(2)],
  ])('reports that %s', (words, { history }) => {
    expect(eventFaults(history, changeLog()).join('\n')).toContain(words);
  });

  it('reports missed events without proxies, unless the subscription was notified', () => {
    const holey = new ChangeLog();
    for (const version of [1, 3]) holey.record(changeTo(version));
    expect(holey.gaps).toEqual(['the direct subscriber of k received version 3 after 1']);
  });
});

describe('the read check', () => {
  it('reports non-local reads of one client that go back in time', () => {
    expect(() =>
      assertMonotonic(story().read('session', 2).read('local', 1).read('session', 2).history),
    ).not.toThrow();
    expect(() => assertMonotonic(story().read('session', 2).read('session', 1).history)).toThrow(
      'session-order',
    );
  });

  it('reports reads older than the events that the client received, but accepts old events', () => {
    expect(() => assertMonotonic(story().receive(2).read('session', 1).history)).toThrow('session-order');
    expect(() => assertMonotonic(story().read('session', 2).receive(1).history)).not.toThrow();
  });

  it("reports reads older than another client's read with a shared token", () => {
    const read = (version: number): readonly string[] =>
      lessThanTokens(story().read('session', version, entryAt(version), 20).history);
    expect(read(2)).toEqual([]);
    expect(read(1)).toHaveLength(1);
  });

  it('reports values that never existed, also in local reads', () => {
    expect(findWrongResults(story().read('local', 0).read('local', 3).history, changeLog())).toEqual([]);
    const wrong = { version: 3, sum: 4, text: '' };
    expect(findWrongResults(story().read('local', 3, wrong).history, changeLog())).toHaveLength(1);
  });
});

describe('the command check', () => {
  const witness: Witness = { client: 'w', last: 4, skipped: [3], twice: [], late: [] };
  const issued = (third: 'unknown' | 'failed' | 'done'): Story =>
    story().increment(1, 'done').increment(2, 'unknown').increment(3, third).increment(4, 'done');

  it.each([
    ['may have been applied if its outcome is unknown', issued('unknown'), witness],
    ['was not applied if it failed', issued('failed'), witness],
  ])('accepts that %s', (_, { history }, seen) => {
    expect(() => assertAppliedOnce(history, [seen])).not.toThrow();
  });

  it.each([
    ['had no effect', issued('done'), witness],
    ['again', issued('failed'), { ...witness, twice: [2] }],
    ['reported as not applied', issued('failed'), { ...witness, skipped: [] }],
    ['no client sent it', issued('unknown'), { ...witness, last: 5 }],
  ])('reports that %s', (words, { history }, seen) => {
    expect(() => assertAppliedOnce(history, [seen])).toThrow(words);
  });

  it('reports commands applied out of order', () => {
    expect(outOfOrder([witness])).toEqual([]);
    expect(outOfOrder([{ ...witness, late: [2] }])).toHaveLength(1);
  });

  it('reports linearizable reads without a valid order, and accepts commands of unknown outcome at their place', () => {
    const good = story()
      .increment(1, 'done')
      .increment(2, 'unknown')
      .read('linearizable', 2)
      .increment(3, 'done');
    expect(() => assertLinearizableCalls(good.history, changeLog())).not.toThrow();
    const bad = story().increment(1, 'done').increment(2, 'done').read('linearizable', 1);
    expect(() => assertLinearizableCalls(bad.history, changeLog())).toThrow('linearizab');
  });
});

it('finds the longest time without a successful command, including the start and end', () => {
  let atMs = 0;
  const recorder = new HistoryRecorder<Call, Answer>(() => atMs);
  for (atMs of [10, 20, 70, 80]) {
    const open = recorder.invoke('w', { kind: 'increment', key: 'k', amount: 1, number: 1 });
    open.returned({ ...entryAt(1), isDone: true, index: 1 });
  }
  expect(longestSilence(recorder.operations(), 0, 90)).toEqual({ forMs: 50, sinceMs: 20 });
  expect(longestSilence(recorder.operations(), 0, 190)).toEqual({ forMs: 110, sinceMs: 80 });
});
