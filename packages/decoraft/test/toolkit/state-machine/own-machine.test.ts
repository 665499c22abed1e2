import * as fc from 'fast-check';
import { beforeEach, describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../../../test/support/active-replica.js';
import {
  CONFIGURATION_NAME,
  MASTER_NAME,
  machineId,
  type Proposal,
  type SessionId,
  type SubscriptionId,
} from '../../../src/toolkit/protocol/index.js';
import {
  cmd,
  defineOperations,
  event,
  qry,
  type Replica,
  selectEvent,
  StateMachine,
  sub,
} from '../../../src/toolkit/state-machine/index.js';
import { call, jsonCodec, createTable } from './fixtures.js';
import { applyTo, createReplica, Ledger } from './ledger.js';

class Mirror extends StateMachine {
  static readonly $withoutRollback = true;
  readonly #look: () => number;

  constructor(look: () => number) {
    super();
    this.#look = look;
  }

  @qry seen(): number {
    return this.#look();
  }
}
defineOperations(Mirror, createTable('Mirror', { seen: ['qry'] }));

class Meddler extends StateMachine {
  @cmd meddle(): void {}
}
defineOperations(Meddler, createTable('Meddler', { meddle: ['cmd'] }));

class Crier extends StateMachine {
  @sub onCry = event<() => number>();
}
defineOperations(Crier, createTable('Crier', { onCry: ['sub'] }));

const origin = (sequence: number) => ({ session: 1 as SessionId, sequence, acknowledged: 0 });
const OPEN: Proposal = { kind: 'open-session', timeoutMs: 10_000 };

let replica: Replica;
let twin: Replica;

beforeEach(() => {
  twin = createReplica();
  replica = createReplica();
  replica.machines.registerBuiltIn(MASTER_NAME, new Mirror(() => replica.appliedIndex));
});

describe('a built-in machine', () => {
  it('has a reserved ID, which is not a hash of its name', () => {
    expect([MASTER_NAME, CONFIGURATION_NAME].map(machineId)).toEqual([0, 1]);
    expect(machineId('ledger')).toBeGreaterThan(1);
  });

  it('answers queries about the replica', () => {
    const runQuery = () => replica.query(call(MASTER_NAME, 'seen'));
    expect(runQuery()).toEqual({ kind: 'value', value: jsonCodec.encode(0) });
    applyTo(replica, [OPEN], 0);
    expect(runQuery()).toEqual({ kind: 'value', value: jsonCodec.encode(1) });
  });

  it('is not part of snapshots, hashes and lists, and not notified of restores', () => {
    const log: Proposal[] = [
      OPEN,
      { kind: 'command', origin: origin(1), calls: [call('ledger', 'pay', 'ann', 3)] },
    ];
    for (const one of [replica, twin]) for (const at of log.keys()) applyTo(one, log, at);
    expect(replica.snapshot()).toEqual(twin.snapshot());
    expect(replica.view().hashesNow()).toEqual(twin.view().hashesNow());
    expect(Array.from(replica.machines.registered(), ({ name }) => name)).toEqual(['ledger', 'shelf']);
    expect(replica.machines.findName(machineId(MASTER_NAME))).toBeUndefined();
    replica.restore(twin.snapshot());
    const selection = { machine: MASTER_NAME, event: 'onSeen', parameters: [] };
    expect(() => selectEvent(replica.machines.registered(), selection)).toThrow(`no machine ${MASTER_NAME}`);
  });

  it('rejects commands and subscriptions by name, before the log and in it', () => {
    const command: Proposal = { kind: 'command', origin: origin(1), calls: [call(MASTER_NAME, 'seen')] };
    const subscribe: Proposal = { kind: 'subscribe', origin: origin(2), ...call(MASTER_NAME, 'seen') };
    expect(() => replica.checker.checkProposal(command)).toThrow(`machine ${MASTER_NAME} has no @cmd`);
    expect(() => replica.checker.checkProposal(subscribe)).toThrow(`machine ${MASTER_NAME} has no @sub`);
    const log = [OPEN, command, subscribe];
    const outcomes = Array.from(log.keys(), (at) => applyTo(replica, log, at).outcome);
    expect(outcomes.slice(1)).toMatchObject([
      { kind: 'error', code: 'Unimplemented' },
      { kind: 'error', code: 'Unimplemented' },
    ]);
  });

  it('refuses the writes of queries, like any machine', () => {
    class Writer extends StateMachine {
      count = 0;
      @qry seen(): number {
        return ++this.count;
      }
    }
    defineOperations(Writer, createTable('Writer', { seen: ['qry'] }));
    const frozen = new ActiveReplica(jsonCodec);
    frozen.machines.registerBuiltIn(CONFIGURATION_NAME, new Writer());
    const question = call(CONFIGURATION_NAME, 'seen');
    expect(frozen.query(question)).toMatchObject({ kind: 'error', code: 'CommandRejected' });
  });

  it.each([
    ['another name', 'ledger2', new Mirror(() => 0), 'the ID of machine ledger2 is not reserved'],
    ['a command', MASTER_NAME, new Meddler(), `${MASTER_NAME}.meddle is a @cmd`],
    ['an event', MASTER_NAME, new Crier(), `${MASTER_NAME}.onCry is a @sub`],
  ])('is rejected with %s', (_what, name, machine, message) => {
    expect(() => replica.machines.registerBuiltIn(name, machine)).toThrow(message);
  });

  it.each([MASTER_NAME, CONFIGURATION_NAME])('has a name that users cannot register: %s', (name) => {
    const message = `machine ${name} has the same ID as a built-in machine`;
    expect(() => replica.register(name, new Ledger())).toThrow(message);
    expect(() => new ActiveReplica(jsonCodec).register(name, new Ledger())).toThrow(message);
  });
});

describe('subscriptions', () => {
  it('are counted by event, in total and per session', async () => {
    const step = fc.record({
      session: fc.integer({ min: 1, max: 3 }),
      event: fc.integer({ min: 2, max: 4 }),
      parameter: fc.constantFrom('a', 'b'),
      kind: fc.constantFrom('add', 'add', 'add', 'remove', 'end'),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
        const { subscriptions } = new ActiveReplica(jsonCodec);
        const naive = new Map<number, { session: number; event: number }>();
        for (const [at, { event: operation, kind, parameter, session }] of steps.entries()) {
          const owner = session as SessionId;
          const [first] = [...naive].find(([, one]) => one.session === session) ?? [];
          if (kind === 'add') {
            subscriptions.add(at as SubscriptionId, owner, `7/${operation}/${parameter}`);
            naive.set(at, { session, event: operation });
          } else if (kind === 'end') {
            subscriptions.removeSession(owner, Infinity);
            for (const [id, one] of naive) if (one.session === session) naive.delete(id);
          } else if (first !== undefined) {
            subscriptions.remove(first as SubscriptionId, owner);
            naive.delete(first);
          }
        }
        for (const session of [undefined, 1, 2, 3]) {
          const mine = [...naive.values()].filter((one) => session === undefined || one.session === session);
          const counts = new Map(
            subscriptions
              .counts(session as SessionId | undefined)
              .map(({ count, machine, operation }) => [`${machine}.${operation}`, count]),
          );
          const expected = new Map<string, number>();
          for (const { event: one } of mine) expected.set(`7.${one}`, (expected.get(`7.${one}`) ?? 0) + 1);
          expect(counts).toEqual(expected);
        }
      }),
    );
  });
});
