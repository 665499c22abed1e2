import { beforeEach, describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../../../test/support/active-replica.js';
import type { SubscriptionId } from '../../../src/toolkit/protocol/index.js';
import { subscriptionKey } from '../../../src/toolkit/state-machine/events/event-keys.js';
import { Alarm, AlarmLog, alarmReplica, getValue } from './alarm.js';
import { call, jsonCodec } from './fixtures.js';

let log: AlarmLog;

const keyOfAny = (): string => {
  const { machine, operation } = call('alarm', 'onRung');
  return subscriptionKey(machine, operation, ['any']);
};

beforeEach(() => {
  log = new AlarmLog();
});

describe('a timer', () => {
  it('fires once, at the first entry at or after its due time, whatever that entry is', () => {
    log.command('setFor', 100, 'a');
    log.pass(1_099);
    expect(log.names()).toEqual([]);
    log.at(1_100).append({ kind: 'expire-sessions', sessions: [] });
    expect(log.names()).toEqual(['a']);
    log.pass(9_000);
    expect(log.names()).toEqual(['a']);
  });

  it('whose time has passed is due at once', () => {
    log.command('setAny', -Number.MAX_VALUE, 'ring', ['long ago']);
    expect(log.replicas[0].nextDueMs).toBe(1_000);
    log.pass(1_000);
    expect(log.names()).toEqual(['long ago']);
  });

  it('fires before the entry runs: a command never sees expired items', () => {
    log.command('setFor', 100, 'timer');
    log.at(1_500).command('ring', 'command');
    expect(log.names()).toEqual(['timer', 'command']);
  });

  it('runs at the position, term and time of the entry, without a session', () => {
    log.command('setFor', 100, 'a');
    const { index } = log.pass(5_000);
    expect(log.rung()).toMatchObject([{ index, term: 3, time: 5_000, isTimer: true }]);
  });

  it('has its own randomness, different from that of the entry and other timers', () => {
    log.command('setFor', 1, 'a');
    log.command('setFor', 1, 'b');
    log.at(5_000).command('ring', 'c');
    expect(new Set(log.rung().map(({ chance }) => chance)).size).toBe(3);
  });

  it('fires in order of due times, then of scheduling', () => {
    log.command('setFor', 200, 'later');
    log.command('setFor', 100, 'first');
    log.command('setFor', 100, 'second');
    log.pass(9_000);
    expect(log.names()).toEqual(['first', 'second', 'later']);
  });

  it('scheduled by another timer waits for the next entry, even without a delay', () => {
    log.command('again', 3, 0);
    expect(log.names()).toEqual(['again 3']);
    log.pass(1_000);
    expect(log.names()).toEqual(['again 3', 'again 2']);
    log.pass(1_000);
    log.pass(1_000);
    expect(log.names()).toEqual(['again 3', 'again 2', 'again 1']);
  });

  it('gets a copy of its arguments, made when it was scheduled', () => {
    log.command('setAll', 10, ['a', 'b']);
    log.pass(2_000);
    expect(log.names()).toEqual(['a', 'b']);
  });

  it('has an ID that is data and never reused', () => {
    expect(getValue(log.command('setFor', 1, 'a').outcome)).toBe(1);
    log.pass(2_000);
    expect(getValue(log.command('setFor', 1, 'b').outcome)).toBe(2);
  });

  it('fires late rather than never when the time of the entries goes back', () => {
    log.at(5_000).command('setFor', 100, 'a');
    log.pass(1_000);
    log.pass(5_099);
    expect(log.names()).toEqual([]);
    log.pass(5_100);
    expect(log.names()).toEqual(['a']);
  });
});

describe('cancel', () => {
  it('returns whether the timer was pending, and prevents it from firing', () => {
    const timer = getValue(log.command('setFor', 100, 'a').outcome);
    expect(getValue(log.command('unset', timer).outcome)).toBe(true);
    expect(getValue(log.command('unset', timer).outcome)).toBe(false);
    expect(getValue(log.command('unset', 77).outcome)).toBe(false);
    log.pass(9_000);
    expect(log.names()).toEqual([]);
  });

  it('returns false for a timer that has fired', () => {
    const timer = getValue(log.command('setFor', 100, 'a').outcome);
    expect(getValue(log.at(1_100).command('unset', timer).outcome)).toBe(false);
  });

  it('cancels a timer that is due at the same entry and has not run yet', () => {
    log.command('setAny', 100, 'hush', [2]);
    log.command('setFor', 100, 'never');
    log.command('setFor', 100, 'b');
    log.pass(1_100);
    expect(log.names()).toEqual(['hush 2', 'b']);
  });

  it('does not affect timers of other machines', () => {
    log = new AlarmLog(alarmReplica('alarm', 'other'));
    const timer = getValue(log.command('setFor', 100, 'a').outcome);
    expect(getValue(log.commandOn('other', 'unset', timer).outcome)).toBe(false);
    log.pass(1_100);
    expect(log.names()).toEqual(['a']);
  });
});

describe('schedule rejects, and the command fails with it,', () => {
  it.each<[string, unknown, unknown, readonly unknown[], string]>([
    ['null as delay', null, 'ring', ['a'], 'delayMs must be a finite number, got null'],
    ['a string as delay', '5', 'ring', ['a'], 'delayMs must be a finite number, got 5'],
    ['an unknown method', 5, 'sing', ['a'], 'machine alarm has no @cmd sing'],
    ['a query', 5, 'heard', [], 'machine alarm has no @cmd heard'],
    ['an event', 5, 'onRung', ['a'], 'machine alarm has no @cmd onRung'],
    ['a method of every object', 5, 'toString', [], 'machine alarm has no @cmd toString'],
    ['a wrong argument', 5, 'ring', [7], 'argument 1 (p0) must be'],
    ['too few arguments', 5, 'ring', [], 'argument 1 (p0) must be'],
    ['too many arguments', 5, 'ring', ['a', 'b'], 'alarm.ring takes 1 argument(s), got 2'],
  ])('%s', (_, delayMs, method, args, message) => {
    const { outcome } = log.command('setAny', delayMs, method, args);
    expect(getValue(outcome)).toContain(message);
    expect(outcome).toMatchObject({ kind: 'error', code: 'CommandRejected' });
    expect(outcome.kind === 'error' && jsonCodec.decode(outcome.data)).toMatchObject({
      code: 'InvalidArgument',
    });
    log.pass(9_000);
    expect(log.names()).toEqual([]);
  });

  it('an infinite delay, and arguments that are not data', () => {
    const replica = new ActiveReplica(jsonCodec);
    const alarm = new Alarm();
    replica.register('alarm', alarm);
    const refused: string[] = [];
    const given: readonly (readonly unknown[])[] = [
      [Infinity, 'ring', 'a'],
      [NaN, 'ring', 'a'],
      [5, 'setAny', 1, 'ring', [1n]],
      [5, 7],
    ];
    alarm.ring = function ring() {
      for (const args of given) {
        try {
          (this as unknown as { schedule(...of: unknown[]): void }).schedule(...args);
        } catch (thrown) {
          refused.push(String(thrown));
        }
      }
    };
    new AlarmLog(replica).command('ring', 'a');
    expect(refused).toEqual([
      expect.stringContaining('got Infinity'),
      expect.stringContaining('got NaN'),
      expect.stringContaining('schedule alarm.setAny: the arguments cannot be encoded'),
      expect.stringContaining('has no @cmd 7'),
    ]);
    expect(replica.timers.count).toBe(0);
  });

  it('more timers than the limit of the group', () => {
    const limits = { timers: 3 };
    log.append({ kind: 'configure', onlyFirst: false, limits });
    for (const name of ['a', 'b', 'c']) log.command('setFor', 5, name);
    const { outcome } = log.command('setFor', 5, 'one more');
    expect(getValue(outcome)).toContain('limit of 3 pending timers');
    expect(outcome).toMatchObject({ code: 'Overloaded' });
    expect(getValue(log.command('unset', 2).outcome)).toBe(true);
    expect(getValue(log.command('setFor', 5, 'd').outcome)).toBe(4);
    log.pass(2_000);
    expect(log.names()).toEqual(['a', 'c', 'd']);
  });

  it.each(['peek', 'silence'])('%s: not available in queries', (query) => {
    const request = call('alarm', query);
    const outcome = log.replicas[0].query(request);
    expect(getValue(outcome)).toContain('is only available while a command runs');
  });
});

describe('an error thrown by a timer', () => {
  it('is reported once as an effect and affects nothing else', () => {
    log.command('setAny', 10, 'setAndFail', [5, 'no luck']);
    log.command('setFor', 20, 'b');
    const { effects, index, outcome } = log.pass(2_000);
    expect(getValue(outcome)).toBeUndefined();
    expect(effects).toEqual([
      {
        kind: 'timer-failed',
        index,
        id: 2,
        sender: 'alarm',
        command: 'alarm.setAndFail',
        code: 'CommandRejected',
        message: 'alarm.setAndFail: no luck',
      },
    ]);
    expect(log.names()).toEqual(['b']);
    expect(log.pass(2_000).effects).toBeUndefined();
  });

  it('drops the timers and events of its command', () => {
    const id = log.subscribe('any') as SubscriptionId;
    log.command('setAny', 10, 'setAndFail', [5, 'no luck']);
    const pending = () => log.replicas[0].subscriptions.get(id)?.pending.length;
    log.pass(2_000);
    expect(pending()).toBe(0);
    log.pass(2_005);
    expect(log.names()).toEqual([]);
    expect(pending()).toBe(0);
  });
});

describe('events notified by timers', () => {
  it("have positions before those of the entry's command, and are delivered", () => {
    const id = log.subscribe('any') as SubscriptionId;
    log.command('setFor', 10, 'a');
    log.command('setAny', 20, 'setAndFail', [50, 'its event is dropped and takes no position']);
    log.command('setFor', 30, 'b');
    const { index, notices } = log.at(1_040).command('ring', 'c');
    const pending = log.replicas[0].subscriptions.get(id)?.pending ?? [];
    expect(pending.map(({ position, value }) => [position, jsonCodec.decode(value)])).toEqual([
      [{ index, ordinal: 0 }, 'a'],
      [{ index, ordinal: 2 }, 'b'],
      [{ index, ordinal: 4 }, 'c'],
    ]);
    expect(notices).toEqual([{ kind: 'events', key: keyOfAny() }]);
  });

  it('are delivered even if the entry itself fails', () => {
    log.subscribe('any');
    log.command('setFor', 10, 'a');
    const origin = { session: 77 as typeof log.session, sequence: 1, acknowledged: 0 };
    const applied = log
      .at(2_000)
      .append({ kind: 'command', origin, calls: [call('alarm', 'ring', 'no session')] });
    expect(getValue(applied.outcome)).toContain('SessionExpired');
    expect(applied.notices).toEqual([{ kind: 'events', key: keyOfAny() }]);
    expect(log.names()).toEqual(['a']);
  });
});

describe('timers that are due together', () => {
  const COUNT = 1_200;

  beforeEach(() => {
    for (let at = 0; at < COUNT; at++) log.command('setFor', 1_000, `${at}`);
    log.at(9_000);
  });

  const names = (count: number): readonly string[] => Array.from({ length: count }, (_, at) => `${at}`);

  it('fire in their order over several entries, a few before a command and 500 before other entries', () => {
    log.command('ring', 'now');
    expect(log.names()).toEqual([...names(20), 'now']);
    for (const fired of [520, 1_020, COUNT]) {
      expect(log.replicas[0].nextDueMs).toBeLessThan(9_000);
      log.append({ kind: 'advance-time' });
      expect(log.names().filter((name) => name !== 'now')).toEqual(names(fired));
    }
    expect(log.replicas[0].nextDueMs).toBe(Infinity);
  });

  it('fire at the same entries on a replica that is restored in between', () => {
    log.append({ kind: 'advance-time' });
    const restored = alarmReplica();
    restored.restore(log.replicas[0].snapshot());
    log.replicas.push(restored);
    log.command('ring', 'now');
    log.append({ kind: 'advance-time' });
    expect(log.rung(restored)).toEqual(log.rung(log.replicas[0]));
    expect(restored.stateHash()).toBe(log.replicas[0].stateHash());
  });
});
