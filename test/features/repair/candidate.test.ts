import { cmd, Secret } from 'decoraft';
import { type KeyDifference, type RepairProposal, Repairs } from 'decoraft/internal/features/repair';
import {
  CALL_INTERNAL,
  encodeProposal,
  encodeTimestampedProposal,
  IMPORT_DATA,
  IMPORT_MACHINE,
  machineId,
  operationId,
  OPERATOR_MACHINE,
} from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import {
  defineOperations,
  encodeImportedData,
  getDefinition,
  type LogEntry,
  type Replica,
} from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { describe, expect, it, vi } from 'vitest';
import { addVersion, NEXT } from '../../semantics/next-version.js';
import { createCall, GroupLog } from '../split/group-log.js';
import { MOVES } from '../split/support.js';
import { defineMigration, defineRelease, listVersions } from '../../support/releases.js';
import { FullReplica, toEntry } from '../../support/replicas.js';
import { Account, BadAccount, BadVault } from './accounts.js';
import { findDifferences } from './find-differences.js';

const ACCOUNTS = machineId('accounts');
const createMachines = (type: typeof Account) => ({ accounts: entities(type), bank: new BadVault() });

function createReplica(type: typeof Account = BadAccount): Replica {
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
  for (const [name, machine] of Object.entries(createMachines(type))) replica.register(name, machine);
  return replica;
}

class BankLog extends GroupLog {
  override activate(version: number): void {
    const machines = listVersions(this.replica).filter(
      (own) => own.name !== 'accounts' || own.version === version,
    );
    this.append({ kind: 'agree-machines', onlyFirst: false, machines });
  }
}

/** A group that runs the bad release, and keeps its log. */
class Bank {
  readonly replica: Replica;
  readonly log: GroupLog;
  readonly session;
  readonly #apply;

  constructor(type?: typeof Account) {
    this.replica = createReplica(type);
    this.#apply = vi.spyOn(this.replica, 'apply');
    this.log = new BankLog('main', undefined, this.replica);
    this.session = this.log.open();
  }

  /** Returns the index of the entry. */
  run(method: string, ...args: unknown[]): number {
    this.log.command(this.session, createCall(method, args, ACCOUNTS));
    return this.replica.appliedIndex;
  }

  read(key: string, { queries } = this.replica): unknown {
    return decodeValue(queries.run(createCall('read', [key], ACCOUNTS)));
  }

  wait(seconds: number): void {
    const { appliedIndex, time } = this.replica;
    const data = encodeTimestampedProposal(time + 1_000 * seconds, encodeProposal({ kind: 'advance-time' }));
    this.replica.apply({ index: appliedIndex + 1, term: 1, data });
  }

  /** @param release `moment` for no candidate. */
  find(release: number | 'moment' | undefined, after = 1, type: typeof Account = BadAccount) {
    const log = this.#apply.mock.calls.map(([entry]: [LogEntry, ...unknown[]]) => entry);
    const releases =
      release === 'moment' ? undefined : new Map(['accounts', 'bank'].map((name) => [name, release]));
    return findDifferences(log, { machines: createMachines(type), after, releases });
  }

  repair(found: readonly KeyDifference[], edit: Partial<RepairProposal> = {}): unknown[] {
    return found.map(({ remedy }) =>
      remedy.kind === 'repair'
        ? decodeValue(this.log.append({ ...remedy.repair, ...edit }).value)
        : remedy.kind,
    );
  }
}

describe('a candidate', () => {
  it('has the limits of the semantics under which each command ran', async () => {
    const bank = new Bank();
    for (const seconds of [2, 4, 6]) bank.run('later', 'ada', seconds, '');
    using _ = addVersion(NEXT);
    expect(await bank.find(1)).toEqual([]);
  });

  it('restores a deleted entity, with the commands that have not found it', async () => {
    class Strict extends Account {
      @cmd({ creates: true }) override deposit(cents: number): void {
        super.deposit(cents);
      }
    }
    class BadStrict extends Strict {
      override round(value: number): number {
        return value - (value % 2);
      }
    }
    defineRelease(Strict);
    defineRelease(BadStrict, Strict);
    const bank = new Bank(BadStrict);
    bank.run('deposit', 'ada', 667);
    expect(() => bank.run('hold', 'ada')).toThrow('does not exist');
    expect(() => bank.read('ada')).toThrow('NotFound');
    expect(bank.repair(await bank.find(1, 1, BadStrict))).toEqual(['repaired']);
    expect(bank.read('ada')).toMatchObject({ cents: 667, holder: bank.session });
  });

  it('finds exactly the damaged keys, and a repair changes their fields, rows, indexes and live queries', async () => {
    const bank = new Bank();
    for (const cents of [10, 5, 2]) bank.run('deposit', 'ada', cents);
    bank.run('pay', 'ada', 'bob', 4);
    const found = await bank.find(1);
    expect(found).toMatchObject([{ key: 'ada', outputCount: 0 }]);
    expect(found[0]!.state).toEqual({
      actual: { cents: 12, lines: new Map([[1, 4]]) },
      candidate: { cents: 13, lines: new Map([[1, 5]]) },
    });
    const onChange = vi.fn<() => void>();
    bank.replica.watch(createCall('read', ['ada'], ACCOUNTS), onChange);
    expect(bank.repair(found)).toEqual(['repaired']);
    expect(onChange).toHaveBeenCalled();
    expect([bank.read('ada'), bank.read('bob')]).toMatchObject([
      { cents: 13, lines: [2, 5, 10] },
      { cents: 4 },
    ]);
    const page = bank.replica.indexes.machines
      .get(ACCOUNTS)!
      .open('byCents', '')
      .readPage({ min: 13, limit: 9 });
    expect(JSON.stringify(page)).toContain('ada');
    expect(await bank.find(1)).toEqual([]);
  });

  it('does not bring back the data of a removed machine that has started again', async () => {
    const bank = new Bank();
    for (const key of ['ada', 'bob']) bank.run('deposit', key, 10);
    bank.log.append({ kind: 'remove-machine', name: 'accounts' });
    bank.log.append({ kind: 'reuse-machine', name: 'accounts' });
    bank.log.activate(1);
    bank.run('deposit', 'ada', 3);
    expect(await bank.find(1)).toMatchObject([{ key: 'ada', state: { candidate: { cents: 3 } } }]);
  });

  it('reports other results, and does not repair a single machine', async () => {
    const bank = new Bank();
    bank.run('deposit', 'ada', 5);
    const index = bank.run('quote', 'ada');
    expect(() => bank.run('pay', 'ada', 'bob', 5)).toThrow('overdrawn');
    bank.log.command(bank.session, createCall('deposit', [3], machineId('bank')));
    expect(await bank.find(1)).toMatchObject([
      {
        outputs: [
          { kind: 'result', index },
          { kind: 'messages', actual: [], candidate: [{ name: 'accounts.deposit', args: ['bob', 5] }] },
          { kind: 'result', actual: { code: 'CommandRejected' } },
        ],
      },
      { machine: 'bank', state: { candidate: { cents: 3 } }, remedy: { kind: 'impossible' } },
    ]);
  });

  it('finds nothing if it is the code that has run, also with timers and ended sessions', async () => {
    const bank = new Bank();
    bank.run('deposit', 'ada', 9);
    bank.log.command(bank.session, createCall('later', [2], machineId('bank')));
    const after = bank.run('later', 'ada', 2, 'bob');
    bank.wait(3);
    for (const seconds of [2, 2, 50]) bank.run('later', 'ada', seconds, '');
    bank.run('hold', 'ada');
    bank.wait(3);
    bank.log.append({ kind: 'close-session', session: bank.session });
    expect([await bank.find(2), await bank.find(2, after)]).toEqual([[], []]);
  });

  it('leaves a dead letter to the operator, who may retry it', async () => {
    const bank = new Bank();
    for (const _ of [1, 2]) bank.run('deposit', 'ada', 1);
    bank.run('later', 'ada', 2, 'bob');
    bank.wait(3);
    bank.repair(await bank.find(1));
    bank.log.append({ kind: 'resolve-messages', action: 'retry', selection: { state: 'failed' } });
    bank.wait(1);
    expect([bank.read('ada'), bank.read('bob')]).toMatchObject([{ cents: 0 }, { cents: 2 }]);
    expect(bank.replica.messages.status.failed).toBe(0);
  });

  it('rehearses a migration on keys without commands too', async () => {
    class Migrated extends BadAccount {
      override migrate({ cents }: Account): object {
        if (cents === 8) throw new Error('unlucky');
        return { cents: cents + 1_000 };
      }
    }
    defineMigration(Migrated, BadAccount);
    const bank = new Bank();
    bank.run('deposit', 'ada', 2);
    const after = bank.run('deposit', 'idle', 8);
    bank.run('deposit', 'ada', 2);
    expect(await bank.find(undefined, after, Migrated)).toMatchObject([
      {
        key: 'idle',
        state: { candidate: expect.stringContaining('unlucky') },
        remedy: { kind: 'impossible' },
      },
    ]);
  });

  it('corrects a bad migration that the cluster has finished', async () => {
    class Wrong extends BadAccount {
      override migrate({ cents }: Account): object {
        return { cents: 10 * cents };
      }
    }
    class Right extends Wrong {
      override migrate({ cents }: Account): object {
        return { cents: 100 * cents };
      }
    }
    defineMigration(Wrong, BadAccount);
    defineRelease(Right, Wrong);
    const bank = new Bank(Wrong);
    bank.run('deposit', 'ada', 2);
    const after = bank.run('deposit', 'idle', 4);
    bank.log.activate(2);
    bank.wait(1);
    bank.run('deposit', 'ada', 2);
    await expect(bank.find(1, after, Right)).rejects.toThrow('a migration that the candidate lacks');
    bank.repair(await bank.find(undefined, after, Right));
    expect([bank.read('ada'), bank.read('idle')]).toMatchObject([{ cents: 202 }, { cents: 400 }]);
  });

  it('corrects a repair that began too late, and keeps one that began earlier', async () => {
    const bank = new Bank();
    bank.run('deposit', 'ada', 1);
    bank.wait(1);
    const late = bank.run('deposit', 'ada', 1) - 1;
    bank.repair(await bank.find(1, late));
    bank.repair(await bank.find(1));
    expect(bank.read('ada')).toMatchObject({ cents: 2 });
    expect(await bank.find(1, late)).toEqual([]);
  });
});

describe('an intervention', () => {
  function createDeadLetter(): Bank {
    const bank = new Bank();
    bank.run('invest', 'ada', 3);
    for (const seconds of [2, 2]) bank.wait(seconds);
    return bank;
  }

  const resolve = (bank: Bank, action: 'discard' | 'retry') =>
    bank.log.append({ kind: 'resolve-messages', action, selection: { state: 'failed' } });

  it('that retries a timer does not make the candidate run it twice', async () => {
    const bank = createDeadLetter();
    resolve(bank, 'retry');
    bank.wait(1);
    expect(bank.read('ada')).toMatchObject({ cents: 50 });
    expect(await bank.find(1)).toEqual([]);
  });

  const interventions: Record<string, (bank: Bank) => unknown> = {
    'the timer accounts.payInterest has failed': () => undefined,
    'retried the timer accounts.payInterest': (bank) => resolve(bank, 'retry'),
    'discarded the timer accounts.payInterest': (bank) => resolve(bank, 'discard'),
    'called accounts.payInterest': ({ log, session }) =>
      log.command(
        session,
        createCall(
          CALL_INTERNAL.name,
          ['accounts', operationId('payInterest'), ['ada', 0]],
          OPERATOR_MACHINE,
        ),
      ),
    'repaired it': async (bank) => bank.repair(await bank.find(1)),
    'erased it': ({ log }) =>
      log.append(
        toEntry({
          kind: 'erasure.erase',
          timeMs: 0,
          fingerprints: [],
          entities: [{ machine: ACCOUNTS, key: 'ada' }],
          shared: [],
          principals: [],
          keepsParents: false,
          replyGraceMs: 0,
        }),
      ),
  };

  it.each(Object.keys(interventions))('is a doubt on its key alone: %s', async (description) => {
    const bank = createDeadLetter();
    await interventions[description]!(bank);
    for (const key of ['ada', 'bob']) bank.run('deposit', key, 1);
    const found = await bank.find(1);
    expect(found.map(({ doubts }) => JSON.stringify(doubts))).toEqual([
      expect.stringContaining(description),
      '[]',
    ]);
  });
});

describe('a repair', () => {
  it.each(['field', 'row'])(
    'notices that the replay has computed another %s than the cluster',
    async (part) => {
      const bank = new Bank();
      // `deposit` rounds three times: for its check, for the field, and for the row.
      const round = vi.spyOn(BadAccount.prototype, 'round');
      for (const cents of part === 'field' ? [4, 2, 4] : [4, 4, 2]) round.mockReturnValueOnce(cents);
      for (const key of ['ada', 'bob']) bank.run('deposit', key, 5);
      round.mockRestore();
      const repairs = (await bank.find(1)).flatMap(({ remedy }) =>
        remedy.kind === 'repair' ? remedy.repair : [],
      );
      const results = repairs.map((repair) => bank.replica.get(Repairs).compare(repair, async () => {}));
      expect(await Promise.all(results)).toEqual(['differs', 'equal']);
    },
  );

  it('skips a key that has changed, even if it has the damaged state again', async () => {
    const bank = new Bank();
    bank.run('deposit', 'ada', 5);
    const found = await bank.find(1);
    expect(bank.repair([...found, ...found], { rows: [] })).toEqual(['repaired', 'changed']);
    bank.run('pay', 'ada', 'bob', 1);
    expect(bank.repair(found)).toEqual(['changed']);
    expect(bank.read('ada')).toMatchObject({ cents: 4 });
  });

  it('replaces wrong timers, and includes those that only the candidate has fired', async () => {
    const bank = new Bank();
    for (const seconds of [3, 11]) bank.run('later', 'ada', seconds, '');
    bank.wait(5);
    bank.run('hold', 'ada');
    const found = await bank.find(1);
    expect(found[0]!.timers).toMatchObject({
      actual: [{ dueMs: 1_010_000 }],
      candidate: [{ dueMs: 1_011_000 }],
    });
    bank.repair(found);
    bank.wait(5);
    expect(bank.read('ada')).toMatchObject({ cents: 2 });
    bank.wait(1);
    expect(bank.read('ada')).toMatchObject({ cents: 4 });
  });

  it.each([1, 'moment'] as const)('restores no timer whose message was sent: %s', async (release) => {
    const bank = new Bank();
    bank.run('deposit', 'ada', 10);
    const scheduled = bank.run('later', 'ada', 3, 'bob');
    bank.wait(2);
    const found = (await bank.find(release, release === 1 ? 1 : scheduled)).filter(
      ({ key }) => key === 'ada',
    );
    expect(bank.repair(found)).toEqual(['repaired']);
    for (const seconds of [5, 1]) bank.wait(seconds);
    expect([bank.read('ada'), bank.read('bob')]).toMatchObject([{ cents: 10 }, { cents: 2 }]);
  });

  it('returns to a moment: revives an entity with its timer but not its ended session, and removes a new one', async () => {
    const bank = new Bank();
    const session = bank.log.open();
    bank.log.command(session, createCall('hold', ['ada'], ACCOUNTS));
    bank.run('deposit', 'ada', 10);
    const after = bank.run('later', 'ada', 2, '');
    bank.run('deposit', 'ada', 667);
    bank.run('deposit', 'new', 2);
    bank.log.append({ kind: 'close-session', session });
    expect(bank.repair(await bank.find('moment', after))).toEqual(['repaired', 'repaired']);
    bank.wait(2);
    expect(bank.read('ada')).toEqual({ cents: 12, holder: 0, lines: [2, 10] });
    expect(bank.read('new')).toMatchObject({ cents: 0, lines: [] });
  });

  it('changes nothing if the active code refuses the state, or if the bytes are invalid', async () => {
    let isBroken = false;
    class Strict extends BadAccount {
      constructor() {
        super();
        if (isBroken) throw new Error('odd');
      }
    }
    defineRelease(Strict, BadAccount);
    const bank = new Bank(Strict);
    bank.run('deposit', 'ada', 5);
    const found = await bank.find(1, 1, Strict);
    isBroken = true;
    expect(() => bank.repair(found)).toThrow('odd');
    isBroken = false;
    expect(() => bank.repair(found, { record: Uint8Array.of(1) })).toThrow('format');
    expect(() => bank.repair(found, { machine: machineId('bank') })).toThrow('no entities');
    expect(bank.read('ada')).toMatchObject({ cents: 4, lines: [4] });
  });

  it('keeps a field of the release that was rolled back', async () => {
    class Counting extends BadAccount {
      roundings = 0;

      override round(value: number): number {
        this.roundings += 1;
        return super.round(value);
      }
    }
    defineRelease(Counting, BadAccount);
    const bank = new Bank(Counting);
    bank.run('deposit', 'ada', 5);
    bank.run('deposit', 'unharmed', 2);
    const older = listVersions(createReplica(Account)).find(({ machine }) => machine === ACCOUNTS)!;
    const machines = [{ ...older, rollback: { withdrawn: [], ignoredFields: ['roundings'] } }];
    bank.log.append({ kind: 'agree-machines', onlyFirst: false, machines, replaces: [3] });
    expect(bank.repair(await bank.find(1, 1, Counting))).toEqual(['repaired']);
    bank.log.activate(1);
    expect(bank.replica.machines.inspect(ACCOUNTS)!.readFields('ada')).toMatchObject({
      cents: 5,
      roundings: 3,
    });
  });

  it('keeps the rows from all parts of an import', async () => {
    class Typed extends BadAccount {}
    const fields = {
      cents: 'number',
      luck: 'number',
      holder: 'number',
      lines: '{ $table: Map<number, number> }',
    };
    defineRelease(
      defineOperations(Typed, getDefinition(BadAccount).table, { state: { fields } }),
      BadAccount,
    );
    const bank = new Bank(Typed);
    for (const [at, links] of [{ next: 'second' }, { link: 'second' }].entries()) {
      const tables = [{ field: 'lines', rows: [[at, at]] }] as const;
      const data = new Secret(encodeImportedData({ kind: 'part', fields: {}, tables, timers: [], ...links }));
      const args = ['accounts', 'ada', data, false, undefined, undefined];
      bank.log.command(bank.session, createCall(IMPORT_DATA.name, args, IMPORT_MACHINE));
    }
    bank.run('deposit', 'ada', 5);
    expect(bank.repair(await bank.find(1, 1, Typed))).toEqual(['repaired']);
    expect(bank.read('ada')).toMatchObject({ cents: 5, lines: [0, 1, 5] });
  });

  it('reaches the child of a split that has already copied the entity and its rows', async () => {
    const bank = new Bank();
    bank.run('deposit', MOVES, 5);
    const found = await bank.find(1);
    // With another release, the child receives everything, but not the hand-over.
    const child = bank.log.startSplit(new GroupLog('main--2', bank.log, createReplica()));
    child.append({ ...createReplica(Account).upgrades.createFirstProposal(), onlyFirst: false });
    for (let step = 0; step < 6; step++) bank.log.deliver(child);
    expect(bank.repair(found)).toEqual(['repaired']);
    child.activate(1);
    bank.log.finishSplit(child);
    expect(bank.read(MOVES, child.replica)).toMatchObject({ cents: 5, lines: [5] });
    expect(() => bank.repair(found)).toThrow('moved');
  });
});
