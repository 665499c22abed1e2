import type { SessionId } from 'decoraft/internal/protocol';
import * as fc from 'fast-check';
import { beforeEach, describe, expect, it } from 'vitest';
import { Queues } from '../src/index.js';
import type { Delivered, Enqueued, QueueCounts, ReceiveResponse } from '../src/queue/queue-state.js';
import { MachineLog } from './support/machine-log.js';
import { type Given, PlainQueue } from './support/plain-queue.js';
import { scaled } from '../../../test/support/seeds.js';

let log: MachineLog;
let lastRequestId = 0;

beforeEach(() => {
  log = new MachineLog(() => new Queues());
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

const enqueue = ({ session }: Person, body: unknown, options: object = {}): Enqueued =>
  log.command(session, 'enqueue', 'q', { body, delayMs: 0, ...options }) as Enqueued;

function receive({ session, waiter }: Person, options: object = {}, name = 'q'): ReceiveResponse {
  const request = {
    waiter,
    requestId: ++lastRequestId,
    max: 1,
    visibilityMs: 1_000,
    shouldWait: false,
    ...options,
  };
  return log.command(session, 'receive', name, request) as ReceiveResponse;
}

function getItems(answer: ReceiveResponse): readonly Delivered[] {
  return answer.kind === 'delivered' ? answer.items : [];
}

function one(answer: ReceiveResponse): Delivered {
  const [item] = getItems(answer);
  if (!item) throw new Error(`not delivered: ${answer.kind}`);
  return item;
}

const run = ({ session }: Person, what: string, ...args: unknown[]): unknown =>
  log.command(session, what, 'q', ...args);

describe('a queue', () => {
  it('delivers items in order, each to one receiver, with increasing receipts', () => {
    const [ann, bob] = [arrive(), arrive()];
    for (const body of ['a', { b: 1 }, ['c']]) enqueue(ann, body);
    const [a, b] = getItems(receive(ann, { max: 2 }));
    const c = one(receive(bob));
    expect([a?.body, b?.body, c.body]).toEqual(['a', { b: 1 }, ['c']]);
    expect(b?.receipt).toBeGreaterThan(a?.receipt ?? 0);
    expect(c.receipt).toBeGreaterThan(b?.receipt ?? 0);
    expect(receive(bob)).toEqual({ kind: 'empty' });
    for (const item of [a, b, c]) run(bob, 'acknowledge', item?.receipt);
    expect(log.query('count', 'q')).toEqual({ ready: 0, delayed: 0, delivered: 0, receivers: 0 });
  });

  it('delivers an item at once if its delay is negative, but refuses one that is not finite', () => {
    const ann = arrive();
    enqueue(ann, 'a', { delayMs: -1 });
    run(ann, 'put', 'b', { delayMs: -1 });
    run(ann, 'reject', one(receive(ann)).receipt, -1);
    expect(log.query('count', 'q')).toMatchObject({ ready: 2, delayed: 0 });
    for (const delayMs of [Infinity, -Infinity, Number.NaN])
      expect(() => enqueue(ann, 'c', { delayMs })).toThrow('InvalidArgument');
  });

  it('redelivers an item after its visibility timeout, and rejects every use of the old receipt', () => {
    const [ann, bob] = [arrive(), arrive()];
    enqueue(ann, 'a');
    const old = one(receive(ann));
    log.pass(999);
    expect(receive(bob)).toEqual({ kind: 'empty' });
    log.pass(1);
    for (const [what, ...more] of [['acknowledge'], ['extend', 10], ['reject', 0]] as const) {
      expect(() => run(ann, what, old.receipt, ...more)).toThrow('is no longer valid');
    }
    const young = one(receive(bob));
    expect(young).toMatchObject({ id: old.id, attempts: 2 });
    expect(() => run(ann, 'acknowledge', old.receipt)).toThrow('is no longer valid');
    run(bob, 'acknowledge', young.receipt);
    expect(() => run(bob, 'acknowledge', young.receipt)).toThrow('is no longer valid');
  });

  it('does not redeliver an item while its receiver extends it', () => {
    const [ann, bob] = [arrive(), arrive()];
    enqueue(ann, 'a');
    const { receipt } = one(receive(ann));
    for (let round = 0; round < 5; round++) {
      log.pass(900);
      run(ann, 'extend', receipt, 1_000);
    }
    expect(receive(bob)).toEqual({ kind: 'empty' });
    run(ann, 'acknowledge', receipt);
    log.pass(10_000);
    expect(receive(bob)).toEqual({ kind: 'empty' });
  });

  it('redelivers the items of an ended session at once, or after their timeout if configured', () => {
    const [ann, bob] = [arrive(), arrive()];
    enqueue(ann, 'a');
    receive(ann);
    expect(receive(bob, { shouldWait: true })).toEqual({ kind: 'waiting' });
    log.end(ann.session);
    expect(log.takeNotifications()).toMatchObject([
      { requestId: lastRequestId, items: [{ body: 'a', attempts: 2 }] },
    ]);
    run(bob, 'configure', { onSessionEnd: 'wait' });
    log.end(bob.session);
    const cyd = arrive();
    expect(receive(cyd)).toEqual({ kind: 'empty' });
    log.pass(1_000);
    expect(one(receive(cyd))).toMatchObject({ body: 'a', attempts: 3 });
  });

  it('takes back items delivered to a withdrawn request, without counting an attempt', () => {
    const [ann, bob] = [arrive(), arrive()];
    enqueue(ann, 'a');
    receive(ann);
    run(ann, 'withdraw', ann.waiter, lastRequestId);
    expect(one(receive(bob)).attempts).toBe(1);
    receive(ann, { shouldWait: true });
    run(ann, 'withdraw', ann.waiter, lastRequestId);
    enqueue(bob, 'b');
    expect(log.takeNotifications()).toEqual([]);
    expect(one(receive(bob)).body).toBe('b');
  });

  it('moves items that failed too often to the dead letters, with the name of their queue', () => {
    const ann = arrive();
    run(ann, 'configure', { maxAttempts: 2 });
    const { id } = enqueue(ann, 'a');
    run(ann, 'reject', one(receive(ann)).receipt, 0);
    run(ann, 'reject', one(receive(ann)).receipt, 500);
    log.pass(1_000);
    expect(receive(ann)).toEqual({ kind: 'empty' });
    expect(one(receive(ann, {}, 'q.dead'))).toMatchObject({ id, body: 'a', attempts: 1, from: 'q' });
  });

  it('accepts an item once per deduplicationId while that is remembered', () => {
    const ann = arrive();
    run(ann, 'configure', { deduplicationMs: 1_000 });
    const first = enqueue(ann, 'a', { deduplicationId: '__proto__' });
    expect(enqueue(ann, 'a', { deduplicationId: '__proto__' })).toEqual({ id: first.id, isDuplicate: true });
    run(ann, 'acknowledge', one(receive(ann)).receipt);
    expect(enqueue(ann, 'a', { deduplicationId: '__proto__' }).isDuplicate).toBe(true);
    log.pass(1_000);
    expect(enqueue(ann, 'a', { deduplicationId: '__proto__' }).isDuplicate).toBe(false);
  });

  it.for(['acknowledge', 'fail', 'remove'] as const)('holds a deduplicationId until %s by default', (end) => {
    const ann = arrive();
    const add = () => enqueue(ann, 'a', { deduplicationId: 'a' });
    const { id } = add();
    expect(add()).toEqual({ id, isDuplicate: true });
    run(ann, end, end === 'remove' ? id : one(receive(ann)).receipt, ...(end === 'fail' ? ['broken'] : []));
    expect(add().isDuplicate).toBe(false);
  });

  it('frees a timed deduplicationId at a removal, and gives the next item its full time', () => {
    const ann = arrive();
    const add = () => enqueue(ann, 'a', { deduplicationId: 'a' });
    run(ann, 'configure', { deduplicationMs: 1_000 });
    run(ann, 'remove', add().id);
    log.pass(600);
    expect(add().isDuplicate).toBe(false);
    log.pass(600);
    expect(add().isDuplicate).toBe(true);
  });

  it('rejects items above its limit and invalid numbers', () => {
    const ann = arrive();
    run(ann, 'configure', { maxItems: 1 });
    // Like an omitted option: otherwise it would remove the limit.
    run(ann, 'configure', { maxItems: undefined });
    expect(log.query('getSettings', 'q')).toMatchObject({ maxItems: 1, maxAttempts: 10 });
    enqueue(ann, 'a');
    receive(ann);
    expect(() => enqueue(ann, 'b')).toThrow('queue q is full (1 items)');
    expect(() => receive(ann, { max: 0 })).toThrow('max must be an integer from 1 to 1000, got 0');
    expect(() => receive(ann, { visibilityMs: -1 })).toThrow(
      'visibilityMs must be a number of at least 0, got -1',
    );
    expect(() => enqueue(ann, 'b', { delayMs: Infinity })).toThrow();
    expect(() => run(ann, 'configure', { maxItems: 0.5 })).toThrow(
      'maxItems must be an integer of at least 0, got 0.5',
    );
    expect(() => log.command(ann.session, 'runDueTasks')).toThrow('runDueTasks is internal');
  });
});

const PEOPLE = 3;
const who = fc.nat(PEOPLE - 1);
const waitMs = fc.constantFrom(10, 20, 50);
const kind = <Kind extends string>(name: Kind): fc.Arbitrary<Kind> => fc.constant(name);
const actions = fc.array(
  fc.oneof(
    { weight: 5, arbitrary: fc.record({ kind: kind('enqueue'), delayMs: fc.constantFrom(0, 0, 20, 40) }) },
    {
      weight: 6,
      arbitrary: fc.record({
        kind: kind('receive'),
        who,
        max: fc.constantFrom(1, 1, 3),
        visibilityMs: waitMs,
        shouldWait: fc.boolean(),
      }),
    },
    { weight: 4, arbitrary: fc.record({ kind: kind('acknowledge'), which: fc.nat(1_000) }) },
    {
      weight: 3,
      arbitrary: fc.record({ kind: kind('reject'), which: fc.nat(1_000), delayMs: fc.constantFrom(0, 30) }),
    },
    { weight: 2, arbitrary: fc.record({ kind: kind('extend'), which: fc.nat(1_000), visibilityMs: waitMs }) },
    { weight: 4, arbitrary: fc.record({ kind: kind('pass'), durationMs: waitMs }) },
    { weight: 1, arbitrary: fc.record({ kind: kind('end'), who }) },
    { weight: 1, arbitrary: fc.record({ kind: kind('move') }) },
  ),
  { maxLength: 60 },
);

it(
  'a queue behaves like plain lists: no item is lost, and old receipts are rejected',
  { tags: 'sampled' },
  async () => {
    await fc.assert(
      fc.property(actions, (script) => {
        log = new MachineLog(() => new Queues());
        const people = Array.from({ length: PEOPLE }, arrive);
        const personAt = (at: number): Person => {
          const person = people[at];
          if (!person) throw new Error(`no client at index ${at}`);
          return person;
        };
        run(personAt(0), 'configure', { maxAttempts: 3 });
        const model = new PlainQueue(3);
        /** Receipts of the machine in order of delivery; the model counts its own from 1. */
        const receipts: number[] = [];
        const note = (items: readonly Delivered[]) => {
          receipts.push(...items.map(({ receipt }) => receipt));
          return items.map(({ attempts, id }) => ({ id, attempts }));
        };
        const assertNotified = (given: readonly Given[]): void => {
          const all = log.takeNotifications() as (Given & { items: readonly Delivered[] })[];
          const notifications = all.filter((notification) => !('state' in notification));
          expect(notifications.map(({ items, requestId }) => ({ requestId, items: note(items) }))).toEqual(
            given,
          );
        };
        /** Uses a receipt in the machine and in the model, or expects the machine to reject it. */
        const withReceipt = (
          which: number,
          real: (receipt: number) => unknown,
          plain: (at: number) => void,
        ) => {
          if (receipts.length === 0) return;
          const at = which % receipts.length;
          const isValid = model.away.some(({ holder }) => holder?.receipt === at + 1);
          if (isValid) {
            real(receipts[at] ?? 0);
            plain(at + 1);
          } else {
            expect(() => real(receipts[at] ?? 0)).toThrow('is no longer valid');
          }
        };
        let items = 0;
        let lastId = 0;
        let gone = 0;
        for (const action of script) {
          const ann = personAt(0);
          switch (action.kind) {
            case 'enqueue': {
              const { id } = enqueue(ann, items++, { delayMs: action.delayMs });
              expect(id).toBeGreaterThan(lastId);
              lastId = id;
              assertNotified(model.enqueue(id, action.delayMs));
              break;
            }
            case 'receive': {
              const { shouldWait, max, visibilityMs } = action;
              const answer = receive(personAt(action.who), { shouldWait, max, visibilityMs });
              const requested = { who: action.who, requestId: lastRequestId, max, visibilityMs };
              expect(note(getItems(answer))).toEqual(model.take(requested));
              if (answer.kind === 'waiting') model.receivers.push(requested);
              expect(answer.kind === 'empty').toBe(!shouldWait && getItems(answer).length === 0);
              break;
            }
            case 'acknowledge':
              withReceipt(
                action.which,
                (receipt) => run(ann, 'acknowledge', receipt),
                (at) => {
                  gone += model.remove(({ holder }) => holder?.receipt === at).length;
                },
              );
              break;
            case 'reject':
              withReceipt(
                action.which,
                (receipt) => run(ann, 'reject', receipt, action.delayMs),
                (at) => assertNotified(model.reject(at, action.delayMs)),
              );
              break;
            case 'extend':
              withReceipt(
                action.which,
                (receipt) => run(ann, 'extend', receipt, action.visibilityMs),
                (at) => model.extend(at, action.visibilityMs),
              );
              break;
            case 'pass':
              log.pass(action.durationMs);
              assertNotified(model.pass(action.durationMs));
              break;
            case 'end':
              log.end(personAt(action.who).session);
              assertNotified(model.end(action.who));
              people[action.who] = arrive();
              break;
            case 'move':
              log.join();
              break;
          }
          const counts = log.query('count', 'q') as QueueCounts;
          const delivered = model.away.filter(({ holder }) => holder).length;
          expect(counts).toEqual({
            ready: model.ready.length,
            delayed: model.away.length - delivered,
            delivered,
            receivers: model.receivers.length,
          });
          expect(log.query('count', 'q.dead')).toMatchObject({ ready: model.dead.length });
          const left = counts.ready + counts.delayed + counts.delivered + model.dead.length;
          expect(left + gone).toBe(items);
        }
        expect(receipts).toEqual(receipts.toSorted((left, right) => left - right));
        expect(new Set(receipts).size).toBe(receipts.length);
      }),
      { numRuns: scaled(300) },
    );
  },
);
