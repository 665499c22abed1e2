import { describe, expect, it } from 'vitest';
import {
  ActiveTime,
  findSilentMembers,
  type LastSeen,
  updateLastSeen,
} from '../../../src/features/membership/heartbeats/failure-detector.js';

const ada = { id: 'ada', incarnation: 3, timeoutMs: 1_000 };
const bob = { id: 'bob', incarnation: 5, timeoutMs: 5_000 };
const seen = (entries: Record<string, LastSeen>): ReadonlyMap<string, LastSeen> =>
  new Map(Object.entries(entries));

describe('silent members', () => {
  it.each([
    ['no members', [], {}, 0, []],
    ['a member without heartbeats is not silent', [ada], {}, 1e9, []],
    ['a heartbeat now', [ada], { ada: { incarnation: 3, atMs: 10 } }, 10, []],
    ['exactly at the timeout', [ada], { ada: { incarnation: 3, atMs: 10 } }, 1_010, []],
    ['after the timeout', [ada], { ada: { incarnation: 3, atMs: 10 } }, 1_011, ['ada']],
    ['a heartbeat of an earlier incarnation', [ada], { ada: { incarnation: 2, atMs: 10 } }, 9_999, []],
    [
      'members have different timeouts',
      [ada, bob],
      { ada: { incarnation: 3, atMs: 0 }, bob: { incarnation: 5, atMs: 0 } },
      2_000,
      ['ada'],
    ],
    [
      'two silent members',
      [ada, bob],
      { ada: { incarnation: 3, atMs: 0 }, bob: { incarnation: 5, atMs: 0 } },
      5_001,
      ['ada', 'bob'],
    ],
    ['a heartbeat in the future', [ada], { ada: { incarnation: 3, atMs: 5_000 } }, 10, []],
  ])('%s', (_title, members, lastSeen, nowMs, silent) => {
    expect(findSilentMembers(members, seen(lastSeen), nowMs).map(({ id }) => id)).toEqual(silent);
  });

  it('new members start a full timeout, and members no longer online are dropped', () => {
    const before = seen({ ada: { incarnation: 3, atMs: 7 }, eve: { incarnation: 1, atMs: 8 } });
    expect([...updateLastSeen([ada, bob], before, 100)]).toEqual([
      ['ada', { incarnation: 3, atMs: 7 }],
      ['bob', { incarnation: 5, atMs: 100 }],
    ]);
  });

  it('a new incarnation starts a full timeout', () => {
    const before = seen({ ada: { incarnation: 2, atMs: 7 } });
    expect(updateLastSeen([ada], before, 100).get('ada')).toEqual({ incarnation: 3, atMs: 100 });
  });
});

describe('active time', () => {
  it.each([
    ['starts at 0', [5_000], 0],
    ['equals the elapsed time without gaps', [0, 200, 400, 600], 600],
    ['counts the maximum for a longer gap', [0, 200, 90_200, 90_400], 800],
    ['counts a gap of the maximum in full', [0, 400], 400],
  ])('%s', (_title, updates, activeMs) => {
    const time = new ActiveTime(400);
    expect(updates.map((at) => time.update(at)).at(-1)).toBe(activeMs);
  });
});
