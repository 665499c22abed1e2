import type { CheckAccess } from 'decoraft/internal/base';
import { describe, expect, it } from 'vitest';
import { createOffice, createReplica, SharedLog, toCall, toUser, unwrap } from './support.js';

class WatchedLog extends SharedLog {
  constructor() {
    super([createReplica(createOffice())]);
  }

  /** @param user By default, a trusted caller. */
  watch(target: string, args: readonly unknown[], user?: string) {
    const principal = user === undefined ? undefined : toUser(user);
    const checkAccess = principal && (Object.assign(() => principal, { principal }) as CheckAccess);
    const watched = { isOutdated: false, value: undefined as unknown };
    const { outcome } = this.replica.watch(
      toCall(target, args),
      () => (watched.isOutdated = true),
      checkAccess,
    );
    watched.value = unwrap(outcome);
    return watched;
  }
}

describe('a live query of an entity', () => {
  it('only depends on the fields and rows that it has read', () => {
    const log = new WatchedLog();
    log.call('purses.book', 'ada', 5);
    const balance = log.watch('purses.balance', ['ada']);
    const [first, second] = [0, 1].map((number) => log.watch('purses.booking', ['ada', number]));
    log.call('purses.note', 'ada', 'hello');
    expect([balance, first, second].map((each) => each!.isOutdated)).toEqual([false, false, false]);
    log.call('purses.book', 'ada', 5);
    expect([balance, first, second].map((each) => each!.isOutdated)).toEqual([true, false, true]);
  });

  it('notices a change within an object, a creation and a removal', () => {
    const log = new WatchedLog();
    log.call('teams.setMember', 'red', 'bob', true);
    const has = log.watch('teams.has', ['red', 'ada']);
    const unknown = log.watch('office.knows', ['ada']);
    log.call('teams.setMember', 'red', 'ada', true);
    log.call('members.rename', 'ada', 'Ada');
    const known = log.watch('office.knows', ['ada']);
    log.call('members.rename', 'ada', 'Lovelace');
    expect([has, unknown, known].map(({ isOutdated }) => isOutdated)).toEqual([true, true, false]);
    log.call('members.leave', 'ada');
    expect(known.isOutdated).toBe(true);
  });
});

describe('a live join', () => {
  it('runs again after a nested command has changed an entity that it has read', () => {
    const log = new WatchedLog();
    const sum = log.watch('purses.sum', ['cy', ['bob']]);
    log.call('purses.shift', 'ada', 'bob', 1);
    expect(sum.isOutdated).toBe(true);
  });

  it('is one of 1,000, of which a write only affects those that have read it', { tags: 'slow' }, () => {
    const log = new WatchedLog();
    for (let at = 0; at < 1_000; at++) log.call('members.learn', `member ${at}`, [`skill ${at}`]);
    const joins = Array.from({ length: 1_000 }, (_, at) => log.watch('office.experts', [`skill ${at}`]));
    const listOutdated = () => joins.flatMap(({ isOutdated }, at) => (isOutdated ? at : []));
    log.call('members.learn', 'newcomer', ['another skill']);
    log.call('members.rename', 'newcomer', 'Newcomer');
    expect(listOutdated()).toEqual([]);
    log.call('members.rename', 'member 7', 'Seven');
    log.call('members.learn', 'newcomer', ['skill 9']);
    expect(listOutdated()).toEqual([7, 9]);
  });

  it('follows a count', () => {
    const log = new WatchedLog();
    const count = log.watch('office.headcount', ['raft']);
    log.call('members.learn', 'ada', ['paxos']);
    expect(count.isOutdated).toBe(false);
    log.call('members.learn', 'ada', ['raft']);
    expect(count.isOutdated).toBe(true);
  });

  it('does not share a result that has passed the access of a receiver', () => {
    const log = new WatchedLog();
    log.call('purses.book', 'ada', 5);
    const values = [undefined, 'ada', 'bob'].map((user) => log.watch('office.peek', ['ada'], user).value);
    expect(values).toEqual([5, 5, 'private']);
  });
});

it('the removal of a member ends her live queries of 500 sheets at once', { tags: 'slow' }, () => {
  const log = new WatchedLog();
  const watchAll = (user: string) =>
    Array.from({ length: 500 }, (_, at) => log.watch('sheets.read', [`red/${at}`], user));
  for (const [team, user] of [
    ['red', 'ada'],
    ['blue', 'ada'],
  ])
    log.call('teams.setMember', team, user, true);
  const queries = watchAll('ada');
  log.call('teams.setMember', 'blue', 'ada', false);
  expect(new Set(queries.map(({ isOutdated, value }) => `${isOutdated} ${String(value)}`))).toEqual(
    new Set(['false ']),
  );
  log.call('teams.setMember', 'red', 'ada', false);
  expect(queries.every(({ isOutdated }) => isOutdated)).toBe(true);
  expect(new Set(watchAll('ada').map(({ value }) => value))).toEqual(new Set(['PermissionDenied']));
});
