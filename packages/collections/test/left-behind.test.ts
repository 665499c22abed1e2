import { describe, expect, it } from 'vitest';
import { Barriers, Elections, Locks, Queues, Semaphores } from '../src/index.js';
import { MachineLog } from './support/machine-log.js';

/** A machine with one registered waiter, whose ID is 1. */
function usedBy(machine: 'barriers' | 'elections' | 'locks' | 'queues' | 'semaphores') {
  const log = new MachineLog(() => {
    switch (machine) {
      case 'barriers':
        return new Barriers();
      case 'elections':
        return new Elections();
      case 'locks':
        return new Locks();
      case 'queues':
        return new Queues();
      default:
        return new Semaphores();
    }
  });
  const session = log.open();
  log.command(session, 'register');
  const run = (name: string, ...args: readonly unknown[]): unknown => log.command(session, name, ...args);
  return { log, run, session };
}

const receive = { waiter: 1, requestId: 7, max: 1, visibilityMs: 10, shouldWait: true };
const enqueue = { body: 'a', delayMs: 0 };
const campaign = { waiter: 1, requestId: 7, value: '', shouldWait: true };
const permits = { waiter: 1, requestId: 7, permits: 1, initialPermits: 1, shouldWait: true };

describe('an unused queue name', () => {
  it.each<[string, readonly unknown[], string?]>([
    ['acknowledge', ['q', 9], 'NotFound'],
    ['extend', ['q', 9, 10], 'NotFound'],
    ['reject', ['q', 9, 10], 'NotFound'],
    ['receive', ['q', { ...receive, shouldWait: false }]],
    ['receive', ['q', { ...receive, waiter: 2 }]],
    ['enqueue', ['q', { ...enqueue, delayMs: Infinity }], 'InvalidArgument'],
    ['configure', ['q', {}]],
    ['configure', ['q', { maxItems: 100_000, deadLetters: 'q.dead' }]],
    ['withdraw', ['q', 1, 7]],
  ])('does not create a queue after %s %j', (name, args, code) => {
    const { log, run } = usedBy('queues');
    const before = log.state;
    if (code === undefined) run(name, ...args);
    else expect(() => run(name, ...args)).toThrow(code);
    expect(log.state).toEqual(before);
    log.assertAgreement();
  });
});

describe('an unused queue is deleted', () => {
  const names = (log: MachineLog): readonly string[] => [
    ...(log.state as { queues: Map<string, unknown> }).queues.keys(),
  ];

  it('after its last item was acknowledged, also among dead letters', () => {
    const { log, run } = usedBy('queues');
    const take = (name: string): number => {
      const { items } = run('receive', name, receive) as { items: readonly { receipt: number }[] };
      return items[0]?.receipt ?? 0;
    };
    run('configure', 'q', { maxAttempts: 1 });
    run('enqueue', 'q', enqueue);
    run('reject', 'q', take('q'), 0);
    expect(names(log)).toEqual(['q', 'q.dead']);
    run('acknowledge', 'q.dead', take('q.dead'));
    expect(names(log)).toEqual(['q']);
    expect(log.query('getSettings', 'q')).toMatchObject({ maxAttempts: 1 });
    run('enqueue', 'q', enqueue);
    const receipt = take('q');
    // Returning to the default settings does not delete a queue that still has an item.
    run('configure', 'q', { maxAttempts: 10 });
    expect(names(log)).toEqual(['q']);
    run('acknowledge', 'q', receipt);
    expect(names(log)).toEqual([]);
  });

  it.each(['withdraw', 'unregister', 'end'])('after %s of the only waiting receiver', (how) => {
    const { log, run, session } = usedBy('queues');
    expect(run('receive', 'q', receive)).toEqual({ kind: 'waiting' });
    expect(names(log)).toEqual(['q']);
    if (how === 'withdraw') run('withdraw', 'q', 1, 7);
    else if (how === 'unregister') run('unregister', 1);
    else log.end(session);
    expect(names(log)).toEqual([]);
    log.assertAgreement();
  });

  it('but not while a deduplicationId is remembered', () => {
    const { log, run } = usedBy('queues');
    run('configure', 'q', { deduplicationMs: 300_000 });
    const { id } = run('enqueue', 'q', { ...enqueue, deduplicationId: 'a' }) as { id: number };
    run('configure', 'q', { deduplicationMs: 0 });
    const { items } = run('receive', 'q', receive) as { items: readonly { receipt: number }[] };
    run('acknowledge', 'q', items[0]?.receipt);
    expect(run('enqueue', 'q', { ...enqueue, deduplicationId: 'a' })).toEqual({ id, isDuplicate: true });
    expect(names(log)).toEqual(['q']);
  });
});

describe('a rejected request does not create its name', () => {
  it('for locks, if the requestId was used before', () => {
    const { log, run } = usedBy('locks');
    run('acquire', ['used'], 1, 7, true);
    const before = log.state;
    expect(() => run('acquire', ['new'], 1, 7, true)).toThrow('requestId 7 was used before');
    expect(run('acquire', ['new'], 2, 8, true)).toEqual({ kind: 'unknown-waiter' });
    expect(log.state).toEqual(before);
  });

  it('for elections, if the requestId was used before', () => {
    const { log, run } = usedBy('elections');
    run('campaign', 'used', campaign);
    const before = log.state;
    expect(() => run('campaign', 'new', campaign)).toThrow('requestId 7 was used before');
    expect(log.state).toEqual(before);
  });

  it('for semaphores, if the requestId was used before or more permits are requested than exist', () => {
    const { log, run } = usedBy('semaphores');
    run('acquire', 'used', permits);
    const before = log.state;
    expect(() => run('acquire', 'new', permits)).toThrow('requestId 7 was used before');
    expect(() => run('acquire', 'new', { ...permits, requestId: 8, permits: 2 })).toThrow('cannot grant 2');
    expect(log.query('inspect', 'new')).toBeUndefined();
    expect(log.state).toEqual(before);
  });

  it('for barriers, whatever the error', () => {
    const { log, run } = usedBy('barriers');
    const arrival = { waiter: 1, requestId: 7, parties: 2, isStaying: true };
    const before = log.state;
    expect(() => run('enter', 'new', { ...arrival, parties: 0 })).toThrow(
      'parties must be an integer of at least 1, got 0',
    );
    expect(run('enter', 'new', { ...arrival, waiter: 2 })).toEqual({ kind: 'unknown-waiter' });
    expect(run('leave', 'new', 1, 7, 8)).toEqual({ kind: 'broken', generation: 0 });
    expect(run('withdraw', 1, 7)).toBe(false);
    expect(log.state).toEqual(before);
  });
});

it('600 locks of an ended session are released over two entries', () => {
  const { log, run, session } = usedBy('locks');
  const other = log.open();
  for (let at = 0; at < 600; at++) run('acquire', [`lock ${at}`], 1, at, true);
  const isFree = (at: number): boolean => log.query('holderOf', [`lock ${at}`]) === undefined;
  log.end(session);
  expect([isFree(0), isFree(499), isFree(500)]).toEqual([true, true, false]);
  log.join();
  log.pass(0);
  expect([isFree(500), isFree(599)]).toEqual([true, true]);
  expect(log.command(other, 'register')).toBe(2);
  log.assertAgreement();
});
