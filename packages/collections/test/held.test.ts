import type { SessionId } from 'decoraft/internal/protocol';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { BarrierResponse, BarrierNotice } from '../src/barriers/barriers.machine.js';
import type { LeaderChange } from '../src/elections/elections.machine.js';
import { Barriers, Elections, Semaphores } from '../src/index.js';
import type { PermitResponse, SemaphoreState } from '../src/semaphores/semaphores.machine.js';
import { MachineLog } from './support/machine-log.js';
import { scaled } from '../../../test/support/seeds.js';

/** A client's session and its waiter ID. */
interface Person {
  readonly session: SessionId;
  readonly waiter: number;
}

function arriveAt(log: MachineLog): Person {
  const session = log.open();
  return { session, waiter: log.command(session, 'register') as number };
}

describe('an election', () => {
  it('notifies watchers of every new leader, new value and vacancy, and of nothing else', () => {
    const log = new MachineLog(() => new Elections());
    const [ann, bob, cyd] = [arriveAt(log), arriveAt(log), arriveAt(log)];
    const campaign = ({ session, waiter }: Person, value: string) =>
      log.command(session, 'campaign', 'a', { waiter, requestId: 1, value, shouldWait: true });
    const changes = () =>
      (log.takeNotifications() as LeaderChange[]).flatMap((notifications) => {
        if (notifications.kind === 'led') return [notifications.leader.value];
        return notifications.kind === 'vacant' ? [notifications.kind] : [];
      });
    campaign(ann, 'Ann');
    expect(changes()).toEqual(['Ann']);
    campaign(bob, 'Bob');
    campaign(cyd, 'Cyd');
    log.command(bob.session, 'resign', bob.waiter, 1);
    expect(changes()).toEqual([]);
    expect(log.command(ann.session, 'proclaim', ann.waiter, 1, 'Ada')).toBe(true);
    expect(log.command(cyd.session, 'proclaim', cyd.waiter, 1, 'Eve')).toBe(false);
    expect(changes()).toEqual(['Ada']);
    log.end(ann.session);
    expect(changes()).toEqual(['Cyd']);
    expect(log.query('leaderOf', 'a')).toMatchObject({ value: 'Cyd', session: cyd.session });
    log.join();
    log.command(cyd.session, 'unregister', cyd.waiter);
    expect(changes()).toEqual(['vacant']);
    expect(log.query('leaderOf', 'a')).toBeUndefined();
  });
});

it('a semaphore behaves like a plain list of requests', { tags: 'sampled' }, async () => {
  const action = fc.oneof(
    fc.record({
      kind: fc.constant('acquire' as const),
      permits: fc.integer({ min: 1, max: 3 }),
      shouldWait: fc.boolean(),
    }),
    fc.record({ kind: fc.constant('release' as const), which: fc.nat(100) }),
    fc.record({ kind: fc.constant('setPermits' as const), permits: fc.nat(4) }),
    fc.record({ kind: fc.constant('end' as const) }),
    fc.record({ kind: fc.constant('move' as const) }),
  );
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 50 }), (script) => {
      const log = new MachineLog(() => new Semaphores());
      let ann = arriveAt(log);
      let permits = 3;
      let held: { requestId: number; permits: number }[] = [];
      let waiting: typeof held = [];
      const used = (): number => held.reduce((sum, one) => sum + one.permits, 0);
      const admit = (): number[] => {
        const admitted: number[] = [];
        for (let [first] = waiting; first && used() + first.permits <= permits; [first] = waiting) {
          waiting.shift();
          held.push(first);
          admitted.push(first.requestId);
        }
        return admitted;
      };
      log.command(ann.session, 'setPermits', 's', permits);
      script.forEach((what, requestId) => {
        switch (what.kind) {
          case 'acquire': {
            const request = { waiter: ann.waiter, requestId, initialPermits: 9, ...what, kind: undefined };
            const sendRequest = () => log.command(ann.session, 'acquire', 's', request) as PermitResponse;
            if (what.permits > permits) {
              expect(sendRequest).toThrow(`semaphore s has ${permits} permits, cannot grant ${what.permits}`);
              break;
            }
            const isFree = waiting.length === 0 && used() + what.permits <= permits;
            expect(sendRequest().kind).toBe(isFree ? 'granted' : what.shouldWait ? 'waiting' : 'busy');
            if (isFree) held.push({ requestId, permits: what.permits });
            else if (what.shouldWait) waiting.push({ requestId, permits: what.permits });
            break;
          }
          case 'release': {
            const all = [...held, ...waiting];
            const one = all[what.which % Math.max(1, all.length)];
            if (!one) break;
            held = held.filter((other) => other !== one);
            waiting = waiting.filter((other) => other !== one);
            expect(log.command(ann.session, 'release', ann.waiter, one.requestId)).toBe(true);
            break;
          }
          case 'setPermits':
            permits = what.permits;
            log.command(ann.session, 'setPermits', 's', permits);
            break;
          case 'end':
            log.end(ann.session);
            log.takeNotifications();
            held = [];
            waiting = [];
            ann = arriveAt(log);
            break;
          case 'move':
            log.join();
            break;
        }
        const notifications = log.takeNotifications() as { requestId: number }[];
        expect(notifications.map((one) => one.requestId)).toEqual(admit());
        const state = log.query('inspect', 's') as SemaphoreState;
        expect(state).toEqual({ permits, used: used(), waiting: waiting.length });
      });
    }),
    { numRuns: scaled(200) },
  );
});

describe('a barrier', () => {
  const start = (count: number) => {
    const log = new MachineLog(() => new Barriers());
    const people = Array.from({ length: count }, () => arriveAt(log));
    const personAt = (at: number): Person => {
      const person = people[at];
      if (!person) throw new Error(`no client at index ${at}`);
      return person;
    };
    const enter = (at: number, requestId: number, isStaying = true, parties = 3): BarrierResponse => {
      const { session, waiter } = personAt(at);
      return log.command(session, 'enter', 'b', { waiter, requestId, parties, isStaying }) as BarrierResponse;
    };
    const leave = (at: number, entered: number, requestId: number): BarrierResponse => {
      const { session, waiter } = personAt(at);
      return log.command(session, 'leave', 'b', waiter, entered, requestId) as BarrierResponse;
    };
    const notifications = () =>
      (log.takeNotifications() as BarrierNotice[]).map(({ kind, requestId }) => `${kind} ${requestId}`);
    return { log, personAt, enter, leave, notifications };
  };

  it('opens when the last party has entered, closes when the last has left, and can be used again', () => {
    const { enter, leave, log, notifications } = start(3);
    let last = 0;
    for (const round of [10, 20]) {
      expect(enter(0, round).kind).toBe('waiting');
      expect(enter(1, round + 1).kind).toBe('waiting');
      log.join();
      const opened = enter(2, round + 2);
      expect(opened).toMatchObject({ kind: 'opened' });
      const { generation = 0 } = opened as { generation?: number };
      expect(generation).toBeGreaterThan(last);
      last = generation;
      expect(notifications()).toEqual([`opened ${round}`, `opened ${round + 1}`]);
      expect(leave(1, round + 1, round + 5).kind).toBe('waiting');
      expect(leave(0, round, round + 6).kind).toBe('waiting');
      expect(log.query('inspect', 'b')).toMatchObject({ inside: 1 });
      expect(leave(2, round + 2, round + 7)).toEqual({ kind: 'left', generation });
      expect(notifications()).toEqual([`left ${round + 5}`, `left ${round + 6}`]);
      expect(log.query('inspect', 'b')).toBeUndefined();
    }
  });

  it('breaks for waiting and for inside parties when one of their sessions ends, and for no others', () => {
    const { enter, leave, personAt, log, notifications } = start(4);
    enter(0, 1);
    enter(1, 2);
    log.end(personAt(1).session);
    expect(notifications()).toEqual(['broken 1']);
    expect(log.query('inspect', 'b')).toBeUndefined();
    enter(0, 3);
    enter(2, 4);
    enter(3, 5);
    expect(notifications()).toEqual(['opened 3', 'opened 4']);
    expect(leave(0, 3, 6).kind).toBe('waiting');
    log.end(personAt(2).session);
    expect(notifications()).toEqual(['broken 6', 'broken 5']);
    expect(leave(3, 5, 7).kind).toBe('broken');
    expect(log.query('inspect', 'b')).toBeUndefined();
  });

  it('replaces a party that withdraws, and rejects a different number of parties', () => {
    const { enter, personAt, log, notifications } = start(4);
    enter(0, 1, false);
    enter(1, 2, false);
    const { session, waiter } = personAt(1);
    expect(log.command(session, 'withdraw', waiter, 2)).toBe(true);
    expect(() => enter(2, 3, false, 2)).toThrow('barrier b: the waiting parties expect 3 parties, got 2');
    enter(2, 4, false);
    expect(enter(3, 5, false).kind).toBe('opened');
    expect(notifications()).toEqual(['opened 1', 'opened 4']);
    expect(log.query('inspect', 'b')).toBeUndefined();
  });
});
