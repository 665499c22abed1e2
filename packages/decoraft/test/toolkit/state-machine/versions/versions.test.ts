import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { defineMigration } from '../../../../../../test/support/releases.js';
import { scaled } from '../../../../../../test/support/seeds.js';
import {
  type MachineDefinition,
  type Proposal,
  type Schema,
  encodeOperationTable,
} from '../../../../src/toolkit/protocol/index.js';
import {
  defineOperations,
  getOperations,
  Replica,
  removeSessions,
} from '../../../../src/toolkit/state-machine/index.js';
import { call, jsonCodec } from '../fixtures.js';
import {
  activate,
  activated,
  add,
  apply,
  applyAll,
  command,
  createReplica,
  findSession,
  getSum,
  OPEN,
  said,
  session,
} from './agreeing.js';
import {
  DoublingLedger,
  FirstLedger,
  SecondOnlyLedger,
  SecondLedger,
  StrictLedger,
  ThirdLedger,
  WiderLedger,
} from './ledgers.js';

const mismatch = (message: string) =>
  expect.objectContaining({ code: 'SchemaMismatch', message: expect.stringContaining(message) as string });

describe('a group switches to another version at one entry', () => {
  it('and migrates the state, on replicas with the new class and on those with the classes of all versions', () => {
    const log = [activate(new FirstLedger(), true), OPEN, add(3), add(4)];
    const [second, third] = [createReplica(new SecondLedger()), createReplica(new ThirdLedger())];
    for (const replica of [second, third])
      expect(applyAll(replica, log).map(said)).toEqual([undefined, findSession(replica, session), 3, 7]);
    expect(second.stateHash()).toBe(third.stateHash());
    const named = add(5, 'ann');
    expect(said(apply(second, named))).toBe('InvalidArgument: ledger.add takes 1 argument(s), got 2');
    apply(third, named);
    const [one, other] = [
      apply(second, activate(new SecondLedger())),
      apply(third, activate(new SecondLedger())),
    ];
    expect(one).toEqual(other);
    expect(one.effects).toEqual([
      {
        kind: 'machine-agreed',
        application: 'ledger',
        index: 6,
        machine: 'ledger',
        from: 1,
        to: 2,
        release: 2,
        hasNewBehaviour: true,
      },
    ]);
    const again = add(5, 'ann');
    expect([apply(second, again), apply(third, again)].map(said)).toEqual([5, 5]);
    expect([getSum(second), getSum(third)]).toEqual([7, 7]);
    expect(second.stateHash()).toBe(third.stateHash());
  });

  it('across two versions at once, or one after the other', () => {
    const log = [activate(new FirstLedger(), true), OPEN, add(3), add(4)];
    const [fast, slow] = [createReplica(new ThirdLedger()), createReplica(new ThirdLedger())];
    applyAll(fast, [...log, activate(new ThirdLedger())]);
    applyAll(slow, [...log, activate(new SecondLedger()), activate(new ThirdLedger())]);
    expect([getSum(fast), getSum(slow)]).toEqual([7, 7]);
    expect(fast.machines.activations.listed).toEqual(slow.machines.activations.listed);
    applyAll(fast, [{ kind: 'advance-time' }]);
    expect(fast.stateHash()).not.toBe(createReplica(new ThirdLedger()).stateHash());
  });

  it('fills the registered instance, and initialises new fields', () => {
    const machine = new SecondLedger();
    const replica = createReplica(machine);
    applyAll(replica, [activate(new FirstLedger(), true), OPEN, add(3)]);
    expect(machine.totals.size).toBe(0);
    apply(replica, activate(new SecondLedger()));
    expect(machine).toMatchObject({ totals: new Map([['all', 3]]) });
    const third = new ThirdLedger();
    applyAll(createReplica(third), [activate(new FirstLedger(), true), activate(new ThirdLedger())]);
    expect(third.fresh).toBe('new');
  });

  it('keeps timers, sessions and subscriptions', () => {
    const replica = createReplica(new SecondLedger());
    const subscribe: Proposal = {
      kind: 'subscribe',
      origin: { session: 2 as typeof session, sequence: 1, acknowledged: 0 },
      ...call('ledger', 'onAdded'),
    };
    applyAll(replica, [activate(new FirstLedger(), true), OPEN, subscribe]);
    const origin = { session: 2 as typeof session, sequence: 2, acknowledged: 0 };
    apply(replica, { kind: 'command', origin, calls: [call('ledger', 'later', 1_000)] });
    apply(replica, activate(new SecondLedger()));
    apply(replica, { kind: 'advance-time' }, 5_000);
    apply(
      replica,
      { kind: 'command', origin: { ...origin, sequence: 3 }, calls: [call('ledger', 'add', 1)] },
      5_001,
    );
    expect(
      [...replica.subscriptions.ofSession(findSession(replica, session))].flatMap(({ pending }) => [
        ...pending,
      ]),
    ).toHaveLength(1);
    apply(replica, { kind: 'close-session', session: 2 as typeof session }, 5_002);
    const [registered] = [...replica.machines.registered()];
    expect(registered?.instance).toMatchObject({ ticks: 10, over: 10 });
  });

  it('or to other code of the same version', () => {
    const [both, first] = [createReplica(new DoublingLedger()), createReplica(new FirstLedger())];
    const log = [activate(new FirstLedger(), true), OPEN, add(3)];
    applyAll(both, log);
    applyAll(first, log);
    expect(both.stateHash()).toBe(first.stateHash());
    applyAll(both, [activate(new DoublingLedger()), add(3)]);
    expect(getSum(both)).toBe(9);
  });

  it('a new group starts with the version of its first leader', () => {
    const replica = createReplica(new ThirdLedger());
    applyAll(replica, [activate(new ThirdLedger(), true), OPEN, add(3)]);
    expect(getSum(replica)).toBe(3);
    const second = createReplica(new ThirdLedger());
    const [applied] = applyAll(second, [
      activate(new SecondLedger(), true),
      activate(new ThirdLedger(), true),
    ]);
    expect(applied?.effects?.[0]).toEqual({
      kind: 'machine-agreed',
      application: 'ledger',
      index: 1,
      machine: 'ledger',
      from: undefined,
      to: 2,
      release: 2,
      hasNewBehaviour: false,
    });
    // The second proposal is not the first, so it is ignored.
    expect(second.machines.activations.listed).toEqual([activated(new SecondLedger())]);
  });

  it('no command runs before the first activation, which no earlier entry or hold prevents', () => {
    const replica = createReplica(new ThirdLedger());
    applyAll(replica, [{ kind: 'hold-upgrades', isHeld: true }, OPEN]);
    expect(said(apply(replica, add(3)))).toMatch(/^NotFound: no machine has id/);
    applyAll(replica, [activate(new ThirdLedger(), true), add(4)]);
    expect(getSum(replica)).toBe(4);
  });

  it('but not if the entry was overtaken by a hold of upgrades', () => {
    const replica = createReplica(new FirstLedger());
    applyAll(replica, [
      activate(new FirstLedger(), true),
      { kind: 'hold-upgrades', isHeld: true },
      activate(new SecondLedger()),
    ]);
    expect(replica.machines.activations.listed).toEqual([activated(new FirstLedger())]);
  });

  it('never returns to an earlier version', () => {
    const replica = createReplica(new ThirdLedger());
    applyAll(replica, [activate(new SecondLedger(), true), activate(new FirstLedger())]);
    expect(replica.machines.activations.listed).toEqual([activated(new SecondLedger())]);
  });
});

describe('the agreement is part of snapshots', () => {
  it('and is restored, whatever class the replica has', () => {
    const before = createReplica(new SecondLedger());
    applyAll(before, [activate(new FirstLedger(), true), OPEN, add(3)]);
    const after = createReplica(new SecondLedger());
    applyAll(after, [
      activate(new FirstLedger(), true),
      OPEN,
      add(3),
      activate(new SecondLedger()),
      add(4, 'ann'),
    ]);
    for (const replica of [before, after]) {
      const third = createReplica(new ThirdLedger());
      third.restore(replica.snapshot());
      expect(third.stateHash()).toBe(replica.stateHash());
      expect(getSum(third)).toBe(3);
      const log = [activate(new SecondLedger()), add(1, 'ann')];
      applyAll(replica, log);
      applyAll(third, log);
      expect(third.stateHash()).toBe(replica.stateHash());
    }
  });

  it('and of backups that are restored as a new group', async () => {
    const replica = createReplica(new SecondLedger());
    applyAll(replica, [activate(new FirstLedger(), true), OPEN, add(3)]);
    async function* chunks() {
      yield replica.snapshot();
    }
    const restored = createReplica(new SecondLedger());
    await restored.restoreFrom(removeSessions(chunks(), 50, restored.sections));
    expect(restored.machines.activations.listed).toEqual([activated(new FirstLedger())]);
    expect(getSum(restored)).toBe(3);
  });
});

describe('replicas whose builds differ but have the same version', () => {
  it('reject operations that some lack, before the log and in it', () => {
    const [narrow, wide] = [createReplica(new FirstLedger()), createReplica(new WiderLedger())];
    const log = [activate(new FirstLedger(), true), OPEN, add(3), command('clear'), add(4)];
    expect(applyAll(narrow, log)).toEqual(applyAll(wide, log));
    expect(narrow.stateHash()).toBe(wide.stateHash());
    expect(() => wide.checker.checkProposal(command('clear'))).toThrow(
      expect.objectContaining({ code: 'Unimplemented' }),
    );
    apply(wide, activate(new WiderLedger()));
    wide.checker.checkProposal(command('clear'));
    apply(wide, command('clear'));
    expect(getSum(wide)).toBe(0);
  });

  it('stay equal if they word an error differently, also at the limit of cached replies', () => {
    const limit: Proposal = { kind: 'configure', onlyFirst: false, limits: { cachedReplyBytes: 500 } };
    const calls = [1, 2].map((sequence): Proposal => ({
      kind: 'command',
      origin: { session, sequence, acknowledged: 0 },
      calls: [call('ledger', 'add', 1)],
    }));
    const [short, long] = ['no', 'no'.repeat(500)].map((text) => {
      const value = (): never => {
        throw new Error(text);
      };
      const replica = createReplica(Object.defineProperty(new FirstLedger(), 'add', { value }));
      expect(
        applyAll(replica, [activate(new FirstLedger(), true), OPEN, limit, ...calls]).map(said)[3],
      ).toContain(text);
      return [replica.stateHash(), replica.view().hashesNow()];
    });
    expect(short).toEqual(long);
  });

  it('ignore machines that some lack, and store nothing of them', () => {
    const [without, withIt] = [createReplica(new FirstLedger()), createReplica(new FirstLedger())];
    withIt.register('other', new FirstLedger());
    const origin = { session, sequence: 900, acknowledged: 899 };
    const other: Proposal = { kind: 'command', origin, calls: [call('other', 'add', 1)] };
    const log = [
      activate(new FirstLedger(), true),
      OPEN,
      add(3),
      other,
      { kind: 'close-session', session } as const,
    ];
    expect(applyAll(without, log)).toEqual(applyAll(withIt, log));
    expect(without.stateHash()).toBe(withIt.stateHash());
    const both: Proposal = {
      kind: 'agree-machines',
      onlyFirst: false,
      machines: [activated(new FirstLedger(), 'other')],
    };
    applyAll(withIt, [both, OPEN]);
    const next = { session: 7 as typeof session, sequence: 1, acknowledged: 0 };
    expect(said(apply(withIt, { ...other, origin: next }))).toBe(1);
  });
});

describe('a failed migration', () => {
  it('fails on all replicas, keeps version and state, and is reported', () => {
    const replicas = [createReplica(new StrictLedger()), createReplica(new StrictLedger())];
    const log = [activate(new FirstLedger(), true), OPEN, add(11), activate(new StrictLedger()), add(1)];
    const [one, other] = replicas.map((replica) => applyAll(replica, log));
    expect(one).toEqual(other);
    expect(one?.[3]?.effects).toEqual([
      {
        kind: 'migration-failed',
        application: 'ledger',
        index: 4,
        machine: 'ledger',
        from: 1,
        to: 2,
        release: 2,
        code: 'Internal',
        message: expect.stringContaining('ledger.migrate() from version 1 threw: too much') as string,
      },
    ]);
    expect(one?.slice(4).map(said)).toEqual([12]);
    expect(replicas[0]?.machines.activations.listed).toEqual([activated(new FirstLedger())]);
    expect(replicas[0]?.stateHash()).toBe(replicas[1]?.stateHash());
    expect(getSum(replicas.at(0)!)).toBe(12);
  });

  it.each([
    ['a number', () => 5, 'must return a plain object'],
    ['nothing', () => undefined, 'returned nothing'],
    ['a wrong type', () => ({ ticks: 'many' }), 'ticks'],
    ['an unknown field', () => ({ tocks: 1 }), 'returned tocks, which is not a field'],
    ['a function', () => ({ totals: () => 1 }), 'totals'],
    ['a promise', () => Promise.resolve({}), 'promise'],
    ['a method name as a field', () => ({ add: 1 }), 'returned add, which is not a field'],
  ])('is reported if migrate() returns %s', (_what, migrate, problem) => {
    class Faulty extends SecondLedger {
      override migrate(): unknown {
        return migrate();
      }
    }
    defineOperations(Faulty, getOperations(new SecondLedger()), { state: { fields: { ticks: 'number' } } });
    defineMigration(Faulty, FirstLedger, { dropped: ['total'] });
    const replica = createReplica(new Faulty());
    const applied = applyAll(replica, [
      activate(new FirstLedger(), true),
      OPEN,
      add(2),
      activate(new Faulty()),
    ]);
    expect(applied[3]?.effects).toMatchObject([
      { kind: 'migration-failed', from: 1, to: 2, message: expect.stringContaining(problem) },
    ]);
    expect(getSum(replica)).toBe(2);
  });
});

describe('an agreement that this build cannot run', () => {
  const log = [activate(new FirstLedger(), true), OPEN, add(3), activate(new SecondLedger()), add(4, 'ann')];

  it('is rejected at its entry, without any effect', () => {
    const replica = createReplica(new FirstLedger());
    applyAll(replica, log.slice(0, 3));
    const before = replica.stateHash();
    expect(() => apply(replica, log.at(3)!)).toThrow(
      mismatch(
        'release 2 of machine ledger with a state of version 2, while this build has Ledger at version 1',
      ),
    );
    expect(replica.stateHash()).toBe(before);
  });

  it('is rejected in a snapshot, without any effect', () => {
    const second = createReplica(new SecondLedger());
    applyAll(second, log);
    const replica = createReplica(new FirstLedger());
    const before = replica.stateHash();
    expect(() => replica.restore(second.snapshot())).toThrow(mismatch('a state of version 2'));
    expect(replica.stateHash()).toBe(before);
    expect(() => new Replica(jsonCodec).restore(second.snapshot())).toThrow(mismatch('does not register it'));
  });

  it('may be on an older version whose class was deleted', () => {
    const first = createReplica(new FirstLedger());
    applyAll(first, [activate(new FirstLedger(), true), OPEN, add(3)]);
    const secondOnly = createReplica(new SecondOnlyLedger());
    expect(() => secondOnly.restore(first.snapshot())).toThrow(
      mismatch('while this build has Ledger at version 2'),
    );
    expect(() => applyAll(secondOnly, [activate(new FirstLedger(), true), OPEN, add(3)])).toThrow(
      mismatch('while this build has Ledger at version 2'),
    );
    const agreeing = createReplica(new SecondOnlyLedger());
    expect(() => apply(agreeing, activate(new FirstLedger(), true))).toThrow(
      mismatch('npx decoraft release --from first'),
    );
    expect(
      said(
        applyAll(createReplica(new SecondOnlyLedger()), [
          activate(new SecondOnlyLedger(), true),
          OPEN,
          add(3),
        ]).at(2)!,
      ),
    ).toBe(3);
  });

  it('may contain a command that the class lacks', () => {
    const replica = createReplica(new FirstLedger());
    expect(() => apply(replica, activate(new WiderLedger(), true))).toThrow(
      mismatch('which Ledger does not have in this build'),
    );
  });

  it('may have an argument type that the class rejects; a narrower type is accepted', () => {
    const machine = new DoublingLedger();
    const ofAdd = (schema: Schema): MachineDefinition => {
      const table = { ...getOperations(machine), fields: ['total', 'ticks', 'over'] };
      const operations = table.operations.map((operation) =>
        operation.name === 'add'
          ? { ...operation, parameters: [{ name: 'amount', schema, optional: false }] }
          : operation,
      );
      return { ...activated(new DoublingLedger()), table: encodeOperationTable({ ...table, operations }) };
    };
    const agreeOn = (schema: Schema): Proposal => ({
      kind: 'agree-machines',
      onlyFirst: true,
      machines: [ofAdd(schema)],
    });
    expect(() => apply(createReplica(machine), agreeOn({ kind: 'string' }))).toThrow(
      mismatch(
        'with @cmd add(amount: string): unknown, which takes other arguments in this build: argument 1 (amount)',
      ),
    );
    const replica = createReplica(machine);
    apply(replica, agreeOn({ kind: 'literal', value: 5 }));
    apply(replica, OPEN);
    expect(said(apply(replica, add(6)))).toContain('must be 5');
    expect(said(apply(replica, add(5)))).toBe(10);
  });

  it('may contain a machine that is not registered', () => {
    const replica = new Replica(jsonCodec);
    expect(() => apply(replica, activate(new FirstLedger(), true))).toThrow(mismatch('does not register it'));
  });

  it('is ignored if a leader proposes it too late', () => {
    const replica = createReplica(new FirstLedger());
    applyAll(replica, [activate(new FirstLedger(), true), activate(new SecondLedger(), true)]);
    expect(replica.machines.activations.listed).toEqual([activated(new FirstLedger())]);
  });
});

it(
  'replicas that run the same versions with different classes are equal at every entry',
  { tags: 'sampled' },
  async () => {
    const step = fc.oneof(
      fc.record({
        kind: fc.constant('add' as const),
        amount: fc.integer({ min: -2, max: 9 }),
        name: fc.constantFrom('all', 'ann', undefined),
      }),
      fc.record({ kind: fc.constant('agree' as const), version: fc.integer({ min: 1, max: 2 }) }),
      fc.record({ kind: fc.constant('later' as const), delay: fc.integer({ min: 0, max: 40 }) }),
      fc.record({ kind: fc.constant('image' as const) }),
      fc.record({ kind: fc.constant('clear' as const) }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), fc.boolean(), (steps, isAgreeing) => {
        let replicas = [createReplica(new SecondLedger()), createReplica(new ThirdLedger())];
        const both = (proposal: Proposal): void => {
          const [one, other] = replicas.map((replica) => apply(replica, proposal));
          expect(one).toEqual(other);
          expect(replicas[0]?.stateHash()).toBe(replicas[1]?.stateHash());
        };
        if (isAgreeing) both(activate(new FirstLedger(), true));
        both(OPEN);
        const opened = replicas.at(0)!.appliedIndex as typeof session;
        let number = 0;
        for (const one of steps) {
          number += 1;
          const origin = { session: opened, sequence: number, acknowledged: number - 1 };
          const asCommand = (name: string, ...args: unknown[]): Proposal => ({
            kind: 'command',
            origin,
            calls: [call('ledger', name, ...args)],
          });
          if (one.kind === 'add')
            both(asCommand('add', one.amount, ...(one.name === undefined ? [] : [one.name])));
          if (one.kind === 'later') both(asCommand('later', one.delay));
          if (one.kind === 'clear') both(asCommand('clear'));
          if (one.kind === 'agree')
            both(activate(one.version === 1 ? new FirstLedger() : new SecondLedger()));
          if (one.kind === 'image') {
            const images = replicas.map((replica) => replica.snapshot());
            replicas = [createReplica(new SecondLedger()), createReplica(new ThirdLedger())];
            replicas.at(0)!.restore(images.at(1)!);
            replicas.at(1)!.restore(images.at(0)!);
          }
        }
      }),
      { numRuns: scaled(150) },
    );
  },
);
