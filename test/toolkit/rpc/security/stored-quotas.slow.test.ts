import type { LoggedPrincipal, StoredQuotas } from 'decoraft/internal/base';
import { Split } from 'decoraft/internal/features/split';
import {
  type Call,
  encodeProposal,
  encodeTimestampedProposal,
  KEYS_MACHINE,
  machineId,
  type Proposal,
  toKeyedArguments,
} from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { DEFAULT_QUOTAS } from 'decoraft/internal/rpc/server';
import type { Replica } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { describe, expect, test } from 'vitest';
import { createCall, GroupLog } from '../../../features/split/group-log.js';
import { FullReplica } from '../../../support/replicas.js';
import { type Contents, Hoard, Pile } from './hoard.js';

const createUser = (id: string, quotas: Partial<StoredQuotas> = {}): LoggedPrincipal => ({
  id,
  roles: [],
  quotas: { ...DEFAULT_QUOTAS, ...quotas },
});
const ADA = createUser('ada');
const BACKEND = { id: 'backend', roles: ['decoraft:admin'] };
const HOUR_MS = 3_600_000;
const count = (length: number): number[] => Array.from({ length }, (_, at) => at + 1);

describe('holdings', () => {
  test('a user at its quota of entities can use and remove them, and stops no other user', () => {
    const [log, eve] = [new UserLog(), createUser('e'.repeat(1_000), { entities: 2 })];
    for (const key of ['a', 'b']) log.run(eve, hoard(key, 'clear'));
    expect(() => log.run(eve, hoard('c', 'clear'))).toThrow('quota of 2 entities');
    log.run(ADA, hoard('c', 'clear'));
    log.run(eve, hoard('c', 'add', 'x', 1));
    log.run(eve, hoard('a', 'remove'));
    log.run(eve, hoard('d', 'clear'));
    expect(log.getUsed(eve, 'entities')).toBe(2);
  });

  test.each(['eve', 'backend'])(
    'a command above storedBytes changes nothing, until %s frees space',
    (who) => {
      const [log, eve] = [new UserLog(), createUser('eve', { storedBytes: 10_000 })];
      log.run(eve, hoard('a', 'add', 'x', 8_000));
      for (const key of ['a', 'b'])
        expect(() => log.run(eve, hoard(key, 'add', 'x', 3_000))).toThrow('quota of 10000 storedBytes');
      expect([log.read('a').length, log.read('b').length]).toEqual([8_000, 0]);
      log.run(who === 'eve' ? createUser('eve', { storedBytes: 1 }) : BACKEND, hoard('a', 'clear'));
      log.run(eve, hoard('b', 'add', 'x', 9_000));
    },
  );

  test('a user whose messages have created too many entities is refused before one waits', () => {
    const [log, eve] = [new UserLog(), createUser('eve', { entities: 2 })];
    for (const key of ['b', 'c']) log.run(eve, hoard('a', 'post', key, 1));
    expect(() => log.run(eve, hoard('a', 'post', 'd', 1))).toThrow('quota of 2 entities');
  });

  test('a user whose messages are refused above storedBytes can still send a shorter one', () => {
    const log = new UserLog();
    log.run(createUser('eve'), hoard('a', 'add', 'x', 17_000));
    const post = (storedBytes: number, to: string) =>
      log.run(createUser('eve', { storedBytes }), hoard('a', 'post', to, 1));
    expect(() => post(10_000, 'b'.repeat(100))).toThrow(/quota of 10000 storedBytes.*commandsThatAddData/);
    post(10_000, 'b');
    expect(() => post(8_000, 'b')).toThrow('quota of 8000 storedBytes');
  });

  test('the writers of a shared entity pay for their own bytes', () => {
    const [log, eve] = [new UserLog(), createUser('eve')];
    log.run(BACKEND, hoard('room', 'add', 'x', 50_000));
    for (const _ of count(20)) {
      log.run(ADA, hoard('room', 'add', 'x', 1));
      log.run(eve, hoard('room', 'add', 'x', 10_000));
    }
    expect(log.getUsed(ADA, 'storedBytes')).toBeLessThan(10_000);
    expect(log.getUsed(eve, 'storedBytes')).toBeGreaterThan(130_000);
    log.run(ADA, hoard('room', 'remove'));
    expect(log.getUsed(eve, 'storedBytes')).toBe(0);
  });

  test('a command that stores far more than it receives pays at once, and later ones are not measured', () => {
    const [log, eve] = [new UserLog(), createUser('eve')];
    log.run(BACKEND, hoard('room', 'add', 'x', 50_000));
    log.run(eve, hoard('room', 'add', 'x', 100_000));
    expect(log.getUsed(eve, 'storedBytes')).toBeGreaterThan(100_000);
    log.run(ADA, hoard('room', 'add', 'x', 1));
    expect(log.getUsed(ADA, 'storedBytes')).toBe(0);
  });

  test('empty objects count with their memory', () => {
    const [log, eve] = [new UserLog(), createUser('eve', { storedBytes: 50_000 })];
    const objects = count(1_000).map(() => ({}));
    expect(() => log.run(eve, hoard('a', 'keep', objects))).toThrow('storedBytes');
  });

  test.each([
    [{}],
    [[]],
    [{ a: [null] }],
    [new Map([[1, {}]])],
    [new Set([1n])],
    [new Date(0)],
    [new Uint8Array(1)],
  ])('an awake entity and a restored one charge %o at the same command', (value) => {
    const log = new UserLog();
    log.run(BACKEND, hoard('a', 'add', 'x', 100_000));
    for (const length of count(16)) {
      const values = count(length).map(() => structuredClone(value));
      log.run(ADA, hoard('a', 'keep', values));
    }
    expect(log.getUsed(ADA, 'storedBytes')).toBeGreaterThan(5_000);
  });

  test('timers count by size across machines, and only an own one can be replaced at the quota', () => {
    const [log, eve] = [new UserLog(), createUser('eve', { timers: 3 })];
    const ofAda = log.run(ADA, pile('addLater', HOUR_MS, '', 1));
    const own = log.run(eve, pile('addLater', HOUR_MS, '', 1));
    log.run(eve, hoard('a', 'addLater', HOUR_MS, 'x'.repeat(1_024), 1));
    expect(() => log.run(eve, pile('addLater', 0, '', 1, ofAda))).toThrow('quota of 3 timers');
    log.run(eve, pile('addLater', 0, '', 1, own));
    log.run(eve, hoard('a', 'remove'));
    expect(log.getUsed(eve, 'timers')).toBe(0);
  });

  test('dead letters count until they are discarded', () => {
    const [log, eve] = [new UserLog(), createUser('eve', { messages: 5 })];
    log.run(eve, pile('post', 'closed', 5));
    expect(() => log.run(eve, pile('post', 'a', 1))).toThrow('quota of 5 messages');
    log.append({ kind: 'resolve-messages', action: 'discard', selection: { state: 'failed' } });
    log.run(eve, pile('post', 'a', 5));
  });

  test('accepted work may fill twice the quota; more waits, and runs under a higher one', () => {
    const [log, eve] = [new UserLog(), createUser('eve', { storedBytes: 10_000 })];
    log.run(eve, hoard('a', 'addLater', 0, 'x', 15_000), hoard('a', 'addLater', 0, 'x', 15_000));
    log.append({ kind: 'advance-time' });
    log.giveTurn(eve);
    expect([log.read('a').length, log.replica.messages.status.waiting]).toEqual([15_000, 1]);
    log.append({ kind: 'resolve-messages', action: 'retry', selection: { state: 'waiting' } });
    log.giveTurn(createUser('eve'));
    expect([log.read('a').length, log.replica.messages.status.waiting]).toEqual([30_000, 0]);
  });

  test('at keyBytes, a user can repeat its idempotency keys, but add none', () => {
    const [log, eve] = [new UserLog(), createUser('eve', { storedBytes: 1_000 })];
    for (const key of ['1', '2', '1']) log.run(eve, once(key));
    expect(() => log.run(eve, once('3'))).toThrow('quota of 500 keyBytes');
    log.run(ADA, once('3'));
  });
});

describe('deferred work', () => {
  test.each([
    ['timers', 1, 0],
    ['messages', 0, 1],
    ['multiplying timers and messages', 2, 2],
  ])('endless %s run 32 times per turn, at the expense of their user', (_, timers, messages) => {
    const [log, eve] = [new UserLog(), createUser('eve')];
    log.run(eve, ...count(50).map((key) => hoard(`${key}`, 'spin', 0, timers, messages)));
    for (const runs of [32, 64]) {
      for (const key of count(5)) log.run(ADA, hoard(`of-ada-${key}`, 'clear'));
      expect(log.payers).toEqual(Array(runs).fill('eve'));
      log.giveTurn(eve);
    }
  });

  test('messages that wait for a turn keep their order, and delay no other sender', () => {
    const [log, eve] = [new UserLog(), createUser('eve')];
    log.run(eve, hoard('room', 'post', 'hub', 40));
    log.run(ADA, hoard('room', 'post', 'hub', 1), hoard('ada', 'post', 'hub', 1));
    expect(log.read('hub').received).toEqual([...count(32), 1]);
    expect(log.replica.nextDueMs).toBe(Infinity);
    log.giveTurn(eve);
    expect(log.read('hub').received.slice(33)).toEqual(count(41).slice(32));
  });

  test('a timer that waits for a turn can be cancelled, and delays no timer of another user', () => {
    const [log, eve] = [new UserLog(), createUser('eve')];
    log.run(eve, ...count(34).map(() => hoard('room', 'addLater', 0, 'x', 1)));
    log.append({ kind: 'advance-time' });
    log.run(ADA, hoard('room', 'addLater', 0, 'x', 100, 33));
    log.append({ kind: 'advance-time' });
    expect(log.read('room').length).toBe(132);
    log.giveTurn(eve);
    expect(log.read('room').length).toBe(133);
  });

  test('a reserved timer of an entity needs neither the space nor the turns of its first caller', () => {
    const log = new UserLog();
    log.run(createUser('eve', { storedBytes: 1_000 }), hoard('game', 'tick', 40));
    for (const _ of count(40)) log.append({ kind: 'advance-time' });
    expect(log.read('game').length).toBe(4_000);
  });

  test('endless timers do not delay the end of a session', () => {
    const [log, eve] = [new UserLog(), createUser('eve')];
    const session = log.open(eve);
    log.run(eve, ...count(70).map(() => hoard('a', 'spin', 0, 1, 0)));
    log.append({ kind: 'advance-time' });
    log.append({ kind: 'close-session', session }, eve);
    expect(log.replica.sessions.size).toBe(0);
  });

  test('the end of a session waits for turns, and later sessions pass it', () => {
    const [log, eve] = [new UserLog(), createUser('eve')];
    const sessions = [log.open(eve), log.open(ADA)];
    log.run(eve, ...count(40).map((key) => hoard(`${key}`, 'clear')));
    log.append({ kind: 'expire-sessions', sessions });
    log.append({ kind: 'advance-time' });
    expect(Array.from(log.replica.sessions.all(), ({ id }) => id)).toEqual([sessions[0]]);
    log.giveTurn(eve);
    log.append({ kind: 'advance-time' });
    expect(log.replica.sessions.size).toBe(0);
  });
});

test('a split moves holdings, and the messages that wait for a turn', () => {
  const [log, keys] = [new UserLog(), count(8).map(String)];
  log.run(ADA, ...keys.map((key) => hoard(key, 'post', key, 7)));
  const child = new UserLog('chat--2', log);
  log.finishSplit(log.startSplit(child));
  for (const part of [log, child]) {
    part.append({ kind: 'advance-time' });
    part.giveTurn(ADA);
    const own = keys.filter((key) => part.replica.get(Split).holdsPartition(key));
    expect(own.length).toBeGreaterThan(0);
    expect([part.getUsed(ADA, 'entities'), part.getUsed(ADA, 'messages')]).toEqual([own.length, 0]);
    for (const key of own) expect(part.read(key).received).toEqual(count(7));
  }
});

const hoard = (key: string, name: string, ...args: unknown[]): Call =>
  createCall(name, [key, ...args], machineId('hoards'));
const pile = (name: string, ...args: unknown[]): Call => createCall(name, args, machineId('pile'));
const once = (key: string): Call =>
  createCall('once', toKeyedArguments({ key, fingerprint: '', call: pile('clear') }), KEYS_MACHINE);

function createReplica(options?: Replica['options']): Replica {
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue }, options);
  replica.register('hoards', entities(Hoard));
  replica.register('pile', new Pile());
  return replica;
}

/** Also applies each entry to a replica that was restored just before it, which must reach the same state. */
class UserLog extends GroupLog {
  /** The payer of each timer and message that has run. */
  readonly payers: (string | undefined)[] = [];
  #payer: string | undefined;

  constructor(name?: string, parent?: GroupLog) {
    super(
      name,
      parent,
      createReplica({ onCommand: (_, { cause }) => cause === 'client' || this.payers.push(this.#payer) }),
    );
    this.replica.quotas.onPayer = (user) => (this.#payer = user?.id);
  }

  override append(proposal: Proposal, principal?: LoggedPrincipal): ReturnType<GroupLog['append']> {
    const restored = createReplica();
    restored.restore(this.replica.snapshot());
    const data = encodeTimestampedProposal(1_000_000, encodeProposal(proposal), principal);
    restored.apply({ index: restored.appliedIndex + 1, term: 1, data });
    try {
      return super.append(proposal, principal);
    } finally {
      expect(restored.stateHash()).toBe(this.replica.stateHash());
    }
  }

  run(principal: LoggedPrincipal, ...calls: readonly Call[]): unknown {
    const { sessions } = this.replica;
    const { id, lastApplied } = sessions.ofPrincipal(principal.id)[0] ?? sessions.get(this.open(principal))!;
    const origin = { session: id, sequence: lastApplied + 1, acknowledged: lastApplied };
    return decodeValue(this.append({ kind: 'command', origin, calls }, principal).value);
  }

  giveTurn(user: LoggedPrincipal): void {
    this.append({ kind: 'user-turns', users: [user.id] }, user);
  }

  read(key: string): Contents {
    return decodeValue(this.replica.queries.run(hoard(key, 'read'))) as Contents;
  }

  getUsed({ id }: LoggedPrincipal, holding: keyof StoredQuotas): number {
    return this.replica.quotas.getUsed(id, holding);
  }
}
