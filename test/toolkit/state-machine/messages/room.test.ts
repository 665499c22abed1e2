import type { LoggedPrincipal, StoredQuotas } from 'decoraft/internal/base';
import {
  encodeProposal,
  encodeTimestampedProposal,
  machineId,
  type Proposal,
} from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { DEFAULT_QUOTAS } from 'decoraft/internal/rpc/server';
import type { Replica } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { describe, expect, it } from 'vitest';
import { FullReplica } from '../../../support/replicas.js';
import { createCall, GroupLog } from '../../../features/split/group-log.js';
import { Depot } from './generated/operations.js';

const DEPOTS = machineId('depots');
const BACKEND = { id: 'backend', roles: ['decoraft:admin'] };
const ADA = { ...createUser({}), id: 'ada' };
const EVE = createUser({ timers: 1 });
const NONE = { pending: 0, waiting: 0, failed: 0 };

describe('work that can never fit', () => {
  it('is a dead letter after one run, if a timer sends 50 kB to 6,000 readers', { tags: 'slow' }, () => {
    const log = new DepotLog();
    log.run(BACKEND, 'a', 'defer', 'publish', 6_000, 50_000);
    expect([log.status, log.rollbacks, log.replica.nextDueMs]).toEqual([{ ...NONE, failed: 1 }, 1, Infinity]);
  });

  it.each([
    ['the timers of an entity', BACKEND, 'plan', 4_001],
    ['the quota of timers', createUser({ timers: 2 }), 'plan', 5],
    ['the quota of messages', createUser({ messages: 2 }), 'publish', 5],
    ['the quota of bytes', createUser({ storedBytes: 1_000 }), 'store', 3_001],
  ] as const)('into %s fails at once, although other work takes room too', (_, user, method, size) => {
    const log = new DepotLog();
    log.run(user, 'a', 'plan', 1);
    // The bytes of an existing entity are only measured near the quota.
    const key = method === 'store' ? 'new' : 'a';
    expect(() => log.run(user, key, method, size)).toThrow('can never fit');
    log.run(user, 'a', 'tell', key, method, size);
    expect(log.status).toEqual({ ...NONE, failed: 1 });
    expect(log.replica.messages.list({ state: 'failed' }).records[0]?.error?.code).toBe('InvalidArgument');
  });
});

describe('work that fits later', () => {
  it('runs again only when all of it fits', () => {
    const log = new DepotLog();
    log.run(BACKEND, 'a', 'plan', 5);
    log.run(BACKEND, 'a', 'tell', 'a', 'plan', 3_998);
    log.run(BACKEND, 'a', 'dropOldest');
    log.run(BACKEND, 'a', 'dropOldest');
    expect([log.status.waiting, log.replica.nextDueMs > log.replica.time + 60_000]).toEqual([1, true]);
    log.run(BACKEND, 'a', 'dropOldest');
    expect([log.status, log.rollbacks]).toEqual([NONE, 1]);
  });

  it.each(['plan', 'publish'] as const)('does not wait for the room that it takes itself: %s', (method) => {
    const log = new DepotLog();
    const eve = createUser({ messages: 2, timers: 2 });
    log.run(eve, 'a', 'plan', 1);
    if (method === 'plan') log.run(eve, 'a', 'defer', method, 4);
    else log.run(eve, 'a', 'tell', 'a', method, 4);
    log.run(eve, 'a', 'dropOldest');
    expect(log.status).toEqual(NONE);
  });

  it('is woken one by one, as a quota becomes free', () => {
    const log = new DepotLog();
    log.run(createUser({ entities: 1 }), 'a', 'publish', 5);
    expect([log.status.waiting, log.rollbacks]).toEqual([3, 3]);
    log.run(BACKEND, 'r0', 'remove');
    expect([log.status, log.rollbacks]).toEqual([{ pending: 2, waiting: 2, failed: 0 }, 3]);
  });

  it('keeps the order of its sender for all users, and stops no other sender', () => {
    const log = new DepotLog();
    blockRoom(log);
    log.run(ADA, 'room', 'tell', 'hub', 'store', 1);
    log.run(EVE, 'room', 'tell', 'hub', 'store', 7);
    log.run(ADA, 'other', 'tell', 'hub', 'store', 9);
    expect(log.read('hub')).toEqual([9]);
    log.run(BACKEND, 'a', 'remove');
    expect([log.read('hub'), log.status]).toEqual([[9, 2, 1, 7], NONE]);
  });

  it('does not let the later messages of its sender fill the group', () => {
    const log = new DepotLog();
    log.append({ kind: 'configure', onlyFirst: false, limits: { messages: 20 } });
    blockRoom(log);
    const tell = (from: string) => log.run(BACKEND, from, 'tell', 'hub', 'store', 1);
    for (const from of ['room', 'room', 'other']) tell(from);
    expect(() => tell('room')).toThrow('3 messages already wait');
  });

  it('runs in both parts after a split has divided the holdings of its user', () => {
    const log = new DepotLog();
    const eve = createUser({ entities: 6 });
    log.run(eve, 'a', 'publish', 21);
    expect(log.status.waiting).toBe(4);
    const child = new DepotLog('chat--2', log);
    log.finishSplit(log.startSplit(child));
    for (const part of [log, child]) part.settle(eve);
    expect([log.status, child.status]).toEqual([NONE, NONE]);
  });
});

describe('a user in debt', () => {
  const eve = createUser({ storedBytes: 100_000 });
  const getUsed = (log: DepotLog): number => log.replica.quotas.getUsed('eve', 'storedBytes');

  it('can neither delay nor reorder a message that was accepted before', () => {
    const log = new DepotLog();
    const sizes = [150_000, ...Array.from({ length: 12 }, () => 5_000)];
    const notes = sizes.map((size, at): Request => ['a', 'tell', `note${at}`, 'store', size]);
    log.runBatch(eve, [
      ...notes,
      ['team', 'tell', 'doc', 'store', 3_500],
      ['team', 'tell', 'doc', 'store', 3_501],
    ]);
    log.run(ADA, 'team', 'tell', 'doc', 'store', 1);
    expect(getUsed(log)).toBeGreaterThan(200_000);
    expect(log.read('doc')).toEqual([3_500, 3_501, 1]);
  });

  it('is refused before any of its messages waits, and can still delete by a message', () => {
    const log = new DepotLog();
    expect(() => {
      for (let left = 30; left > 0; left--) log.run(eve, 'a', 'tell', 'history', 'store', 10_000);
    }).toThrow('quota of 100000 storedBytes');
    expect([log.status, getUsed(log) < 110_000]).toEqual([NONE, true]);
    log.run(eve, 'a', 'purge', 'history');
    expect(getUsed(log)).toBeLessThan(1_000);
  });

  it('is refused within one entry, before the data in its messages is stored', () => {
    const log = new DepotLog();
    const requests = Array.from({ length: 40 }, (): Request => ['a', 'publish', 1, 10_000]);
    log.runBatch(eve, requests);
    expect(log.read('r0')).toHaveLength(10);
  });

  it.each([
    ['runs', 0],
    ['fails at four times the quota', 1],
  ])('delays another user for only seconds, and then its message %s', (_, failed) => {
    const log = new DepotLog();
    blockRoom(log);
    if (failed > 0) log.run(EVE, 'room', 'tell', 'hub', 'plan', 2);
    log.run(ADA, 'room', 'tell', 'hub', 'store', 1);
    for (const waitMs of failed > 0 ? [2_000, 28_000] : [2_000]) {
      log.clockMs += waitMs;
      expect(log.replica.nextDueMs).toBe(log.clockMs);
      log.settle(EVE);
    }
    expect([log.read('hub'), log.status]).toEqual([[2, 1], { ...NONE, failed }]);
  });
});

/** Makes a message from `room` to `hub` wait for Eve's quota, until `a` is removed. */
function blockRoom(log: DepotLog): void {
  log.run(EVE, 'a', 'plan', 1);
  log.run(EVE, 'room', 'tell', 'hub', 'plan', 2);
}

type Request = readonly [key: string, method: keyof Depot, ...args: unknown[]];

function createUser(quotas: Partial<StoredQuotas>): LoggedPrincipal {
  return { id: 'eve', roles: [], quotas: { ...DEFAULT_QUOTAS, ...quotas } };
}

function createReplica(): Replica {
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
  replica.register('depots', entities(Depot));
  return replica;
}

class DepotLog extends GroupLog {
  rollbacks = 0;

  constructor(name?: string, parent?: GroupLog) {
    super(name, parent, createReplica());
    this.replica.dispatcher.findObserver = (kind) => ({
      started() {},
      ended: (hasFailed) => (this.rollbacks += Number(hasFailed && kind === 'cmd')),
    });
  }

  get status() {
    return this.replica.messages.status;
  }

  /** While a letter waits, also applies the entry to a restored replica, which must reach the same state. */
  override append(proposal: Proposal, principal?: LoggedPrincipal): ReturnType<GroupLog['append']> {
    if (this.status.waiting === 0) return super.append(proposal, principal);
    const restored = createReplica();
    restored.restore(this.replica.snapshot());
    const data = encodeTimestampedProposal(this.clockMs, encodeProposal(proposal), principal);
    restored.apply({ index: restored.appliedIndex + 1, term: 1, data });
    const result = super.append(proposal, principal);
    expect(restored.stateHash()).toBe(this.replica.stateHash());
    return result;
  }

  run(user: LoggedPrincipal, ...request: Request): void {
    this.runBatch(user, [request]);
  }

  runBatch(user: LoggedPrincipal, requests: readonly Request[]): void {
    const origin = { session: this.open(user), sequence: 1, acknowledged: 0 };
    const calls = requests.map(([key, method, ...args]) => createCall(method, [key, ...args], DEPOTS));
    this.append({ kind: 'command', origin, calls }, user);
    this.settle(user);
  }

  /** Appends the entries that a leader would, without letting time pass. */
  settle(user: LoggedPrincipal): void {
    this.append({ kind: 'user-turns', users: [user.id] }, user);
    for (let left = 10; left > 0 && this.replica.nextDueMs <= this.replica.time; left--)
      this.append({ kind: 'advance-time' });
  }

  read(key: string): unknown {
    return decodeValue(this.replica.queries.run(createCall('read', [key], DEPOTS)));
  }
}
