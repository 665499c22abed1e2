import type { SessionId } from 'decoraft/internal/protocol';
import * as fc from 'fast-check';
import { beforeEach, describe, expect, it } from 'vitest';
import type { LockResponse } from '../src/locks/locks.machine.js';
import { Locks } from '../src/index.js';
import { MachineLog } from './support/machine-log.js';
import { scaled } from '../../../test/support/seeds.js';

let log: MachineLog;

beforeEach(() => {
  log = new MachineLog(() => new Locks());
});

/** A client's session and its waiter ID. */
interface Person {
  readonly session: SessionId;
  readonly waiter: number;
}

function arrive(): Person {
  const session = log.open();
  return { session, waiter: log.command(session, 'register') as number };
}

const acquire = (
  { session, waiter }: Person,
  name: string,
  requestId: number,
  shouldWait = true,
): LockResponse => log.command(session, 'acquire', [name], waiter, requestId, shouldWait) as LockResponse;

const release = ({ session, waiter }: Person, requestId: number): boolean =>
  log.command(session, 'release', waiter, requestId) as boolean;

const getToken = (answer: LockResponse): number => (answer.kind === 'granted' ? answer.token : 0);

describe('a lock', () => {
  it('has one holder and passes to waiters in order, with increasing tokens', () => {
    const [ann, bob, cyd] = [arrive(), arrive(), arrive()];
    const first = getToken(acquire(ann, 'a', 1));
    expect(first).toBe(log.index);
    expect(acquire(bob, 'a', 1)).toEqual({ kind: 'waiting' });
    expect(acquire(cyd, 'a', 1)).toEqual({ kind: 'waiting' });
    expect(release(ann, 1)).toBe(true);
    expect(log.takeNotifications()).toEqual([{ requestId: 1, token: log.index }]);
    expect(log.query('holderOf', ['a'])).toMatchObject({ session: bob.session, token: log.index });
    expect(release(bob, 1)).toBe(true);
    expect(log.query('holderOf', ['a'])).toMatchObject({ session: cyd.session });
    expect(release(cyd, 1)).toBe(true);
    expect(log.query('holderOf', ['a'])).toBeUndefined();
  });

  it('returns busy while it is held, without queueing requests that do not wait', () => {
    const [ann, bob] = [arrive(), arrive()];
    acquire(ann, 'a', 1);
    expect(acquire(bob, 'a', 1, false)).toEqual({ kind: 'busy' });
    expect(log.query('waitingFor', ['a'])).toBe(0);
    expect(acquire(bob, 'b', 2, false)).toMatchObject({ kind: 'granted' });
  });

  it('is not re-entrant: its holder waits for itself', () => {
    const ann = arrive();
    acquire(ann, 'a', 1);
    expect(acquire(ann, 'a', 2)).toEqual({ kind: 'waiting' });
  });

  it("passes on when the holder's session ends, and skips waiters whose sessions end too", () => {
    const [ann, bob, cyd] = [arrive(), arrive(), arrive()];
    const first = getToken(acquire(ann, 'a', 1));
    acquire(bob, 'a', 7);
    acquire(cyd, 'a', 8);
    log.takeNotifications();
    log.end(ann.session, bob.session);
    expect(log.takeNotifications()).toEqual([
      { requestId: 7, token: expect.any(Number) as number },
      { requestId: 8, token: expect.any(Number) as number },
    ]);
    const holder = log.query('holderOf', ['a']) as { token: number; session: number };
    expect(holder.session).toBe(cyd.session);
    expect(holder.token).toBeGreaterThan(first + 1);
  });

  it('cannot be released by another session, and the waiter IDs of ended sessions are unknown', () => {
    const [ann, bob] = [arrive(), arrive()];
    acquire(ann, 'a', 1);
    expect(release({ ...ann, session: bob.session }, 1)).toBe(false);
    expect(acquire({ ...ann, session: bob.session }, 'a', 2)).toEqual({ kind: 'unknown-waiter' });
    log.end(ann.session);
    expect(acquire({ ...ann, session: bob.session }, 'a', 2)).toEqual({ kind: 'unknown-waiter' });
    expect(log.query('holderOf', ['a'])).toBeUndefined();
  });

  it('accepts 10,000 waiting requests, and then 100 of each other session', { tags: 'slow' }, () => {
    const ann = arrive();
    for (let requestId = 0; requestId <= 10_000; requestId++) acquire(ann, 'a', requestId);
    expect(() => acquire(ann, 'a', 10_001)).toThrow('10000 requests wait for a already');
    const bob = arrive();
    for (let requestId = 0; requestId < 100; requestId++) acquire(bob, 'a', requestId);
    expect(() => acquire(bob, 'a', 100)).toThrow('10000 requests wait for a already');
    expect(log.query('waitingFor', ['a'])).toBe(10_100);
  });
});

/** A model of locks: for each name, its holder followed by the waiters. */
class PlainLocks {
  readonly lines = new Map<string, { who: number; requestId: number }[]>();

  of(name: string) {
    return this.lines.getOrInsert(name, []);
  }

  leave(isGone: (one: { who: number; requestId: number }) => boolean): void {
    for (const [name, line] of this.lines) {
      this.lines.set(
        name,
        line.filter((one) => !isGone(one)),
      );
    }
  }
}

type Deed =
  | { readonly kind: 'acquire'; readonly who: number; readonly name: string; readonly shouldWait: boolean }
  | { readonly kind: 'release'; readonly which: number }
  | { readonly kind: 'end'; readonly who: number }
  | { readonly kind: 'unregister'; readonly who: number }
  | { readonly kind: 'move' };

const PEOPLE = 4;
const who = fc.nat(PEOPLE - 1);
const actions: fc.Arbitrary<Deed[]> = fc.array(
  fc.oneof(
    {
      weight: 6,
      arbitrary: fc.record({
        kind: fc.constant('acquire' as const),
        who,
        name: fc.constantFrom('a', 'b', '__proto__'),
        shouldWait: fc.boolean(),
      }),
    },
    {
      weight: 5,
      arbitrary: fc.record({ kind: fc.constant('release' as const), which: fc.nat(1_000) }),
    },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant('end' as const), who }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant('unregister' as const), who }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant('move' as const) }) },
  ),
  { maxLength: 60 },
);

it(
  'locks behave like plain lists of holders and waiters, and tokens only increase',
  { tags: 'sampled' },
  async () => {
    await fc.assert(
      fc.property(actions, (script) => {
        log = new MachineLog(() => new Locks());
        const people = Array.from({ length: PEOPLE }, arrive);
        const personAt = (at: number): Person => {
          const person = people[at];
          if (!person) throw new Error(`no client at index ${at}`);
          return person;
        };
        const model = new PlainLocks();
        const requested: { who: number; requestId: number; name: string }[] = [];
        let lastToken = 0;
        const heads = new Map<string, string>();
        script.forEach((action, requestId) => {
          log.wait(10);
          switch (action.kind) {
            case 'acquire': {
              const line = model.of(action.name);
              const isFree = line.length === 0;
              const answer = acquire(personAt(action.who), action.name, requestId, action.shouldWait);
              expect(answer.kind).toBe(isFree ? 'granted' : action.shouldWait ? 'waiting' : 'busy');
              if (!isFree && !action.shouldWait) break;
              line.push({ who: action.who, requestId });
              requested.push({ who: action.who, requestId, name: action.name });
              break;
            }
            case 'release': {
              const one = requested[action.which % Math.max(1, requested.length)];
              if (!one) break;
              const isIn = model.of(one.name).some(({ requestId: number }) => number === one.requestId);
              expect(release(personAt(one.who), one.requestId)).toBe(isIn);
              model.leave(({ requestId: number }) => number === one.requestId);
              break;
            }
            case 'end':
            case 'unregister': {
              const { session, waiter } = personAt(action.who);
              if (action.kind === 'end') log.end(session);
              else log.command(session, 'unregister', waiter);
              model.leave((one) => one.who === action.who);
              people[action.who] = arrive();
              // Requests of the previous waiter do not belong to the new one.
              requested.splice(0, requested.length, ...requested.filter((one) => one.who !== action.who));
              break;
            }
            case 'move':
              log.join();
              break;
          }
          const tokens: number[] = [];
          for (const [name, [head, ...waiting]] of model.lines) {
            const holder = log.query('holderOf', [name]) as { token: number; session: number } | undefined;
            expect(holder?.session).toBe(head && personAt(head.who).session);
            expect(log.query('waitingFor', [name])).toBe(waiting.length);
            const key = `${holder?.token}`;
            if (holder && heads.get(name) !== key) tokens.push(holder.token);
            heads.set(name, key);
          }
          for (const token of tokens.toSorted((left, right) => left - right)) {
            expect(token).toBeGreaterThan(lastToken);
            lastToken = token;
          }
        });
      }),
      { numRuns: scaled(200) },
    );
  },
);
