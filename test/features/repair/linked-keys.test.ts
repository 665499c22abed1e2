import type { KeyDifference, RepairProposal } from 'decoraft/internal/features/repair';
import { machineId } from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import type { LogEntry } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { describe, expect, it, vi } from 'vitest';
import { FullReplica, toEntry } from '../../support/replicas.js';
import { createCall, GroupLog } from '../split/group-log.js';
import { findDifferences } from './find-differences.js';
import { type Account, BadAccount, BadTreasury } from './linked-accounts.js';

const ACCOUNTS = machineId('accounts');
const GOOD = new Map([['accounts', 1]]);
const createMachines = () => ({ accounts: entities(BadAccount), treasury: new BadTreasury() });

/** A group that runs the bad release, and keeps its log. Ada and Eve begin with 100 cents. */
class Bank {
  readonly replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
  readonly log: GroupLog;
  /** The last entry before the damage. */
  start: number;
  readonly #session;
  readonly #apply = vi.spyOn(this.replica, 'apply');

  constructor() {
    for (const [name, machine] of Object.entries(createMachines())) this.replica.register(name, machine);
    this.log = new GroupLog('main', undefined, this.replica);
    this.log.append({ ...this.replica.upgrades.createFirstProposal(), onlyFirst: false });
    this.#session = this.log.open();
    this.run('deposit', 'ada', 100);
    this.start = this.run('deposit', 'eve', 100);
  }

  /** Returns the index of the entry. */
  run(method: string, ...args: unknown[]): number {
    const machine = method === 'grant' ? machineId('treasury') : ACCOUNTS;
    this.log.command(this.#session, createCall(method, args, machine));
    return this.replica.appliedIndex;
  }

  wait(ms: number): void {
    this.log.clockMs += ms;
    this.log.append({ kind: 'advance-time' });
  }

  read(key: string): ReturnType<Account['read']> {
    return this.#query('read', key) as ReturnType<Account['read']>;
  }

  getBalances(...keys: string[]): number[] {
    return keys.map((key) => this.read(key).cents);
  }

  findHolder(name: string): unknown {
    return this.#query('findHolder', 'ada', name);
  }

  /** Runs the candidate. */
  find(keys?: readonly string[], releases = GOOD): Promise<KeyDifference[]> {
    return this.#compare(keys, releases);
  }

  /** Compares with the state at {@link start}. */
  findReturn(keys: readonly string[]): Promise<KeyDifference[]> {
    return this.#compare(keys, undefined);
  }

  /** Repairs all keys in one entry. */
  repair(found: readonly KeyDifference[], edit: Partial<RepairProposal> = {}): unknown {
    const repairs = found.map(({ key, remedy }) => {
      if (remedy.kind !== 'repair') throw new Error(`${key} has the remedy ${JSON.stringify(remedy)}`);
      return { ...remedy.repair, ...edit };
    });
    return decodeValue(this.log.append(toEntry({ kind: 'repair.linked', repairs })).value);
  }

  #query(method: string, ...args: unknown[]): unknown {
    return decodeValue(this.replica.queries.run(createCall(method, args, ACCOUNTS)));
  }

  #compare(keys: readonly string[] | undefined, releases: typeof GOOD | undefined) {
    const log = this.#apply.mock.calls.map(([entry]: [LogEntry, ...unknown[]]) => entry);
    const names = keys && new Set(keys.map((key) => `accounts/${key}`));
    return findDifferences(log, { machines: createMachines(), after: this.start, keys: names, releases });
  }
}

/** Returns the keys that are repaired together, as in `['ada bob', 'eve']`. */
function listSets(found: readonly KeyDifference[]): string[] {
  const sets = new Map<string, string[]>();
  for (const { machine, key = machine, linkedSet = key } of found)
    sets.set(linkedSet, [...(sets.get(linkedSet) ?? []), key]);
  return Array.from(sets.values(), (keys) => keys.toSorted().join(' ')).toSorted();
}

describe('a wrong fee in a transfer', () => {
  it('has all its victims repaired in one entry, after which the books balance', async () => {
    const bank = new Bank();
    bank.run('transfer', 'ada', 'bob', 30);
    bank.run('transfer', 'bob', 'cy', 10);
    bank.run('transferLater', 'eve', 'ada', 20);
    bank.wait(1_000);
    expect(bank.getBalances('ada', 'bob', 'cy', 'eve', 'fees')).toEqual([85, 15, 5, 80, 15]);
    const found = await bank.find();
    expect(listSets(found)).toEqual(['ada bob cy fees']);
    const onChange = vi.fn<() => void>();
    bank.replica.watch(createCall('read', ['fees'], ACCOUNTS), onChange);
    expect(bank.repair(found)).toBe('repaired');
    expect(bank.getBalances('ada', 'bob', 'cy', 'eve', 'fees')).toEqual([89, 19, 9, 80, 3]);
    expect(bank.read('bob').lines).toEqual([29, -10]);
    expect(onChange).toHaveBeenCalled();
    expect(bank.repair(found)).toBe('changed');
    expect(await bank.find()).toEqual([]);
  });

  it.each(['bob', 'fees'])('has no victim repaired if %s has changed since the plan', async (key) => {
    const bank = new Bank();
    bank.run('transfer', 'ada', 'bob', 30);
    const found = await bank.find();
    bank.run('grant', key, 0);
    expect(bank.repair(found)).toBe('changed');
    expect(bank.getBalances('ada', 'bob', 'fees')).toEqual([70, 25, 5]);
    expect(bank.read('bob').lines[0]).toBe(25);
    expect(bank.repair(await bank.find())).toBe('repaired');
    expect(bank.getBalances('ada', 'bob', 'fees')).toEqual([70, 29, 1]);
  });

  it('has a victim that only the candidate reaches', async () => {
    const bank = new Bank();
    bank.start = bank.run('deposit', 'fees', 7);
    bank.run('transfer', 'ada', 'bob', 50);
    const found = await bank.find();
    expect(listSets(found)).toEqual(['bob fees']);
    bank.repair(found);
    expect(bank.getBalances('ada', 'bob', 'fees')).toEqual([50, 49, 8]);
  });

  it('links the keys of a transfer that the candidate refuses', async () => {
    const bank = new Bank();
    bank.run('transfer', 'ada', 'bob', 50);
    bank.run('transfer', 'bob', 'cy', 50);
    const found = await bank.find();
    expect(listSets(found)).toEqual(['bob cy fees']);
    expect(found.find(({ key }) => key === 'bob')!.outputs).toMatchObject([{ candidate: { kind: 'error' } }]);
    bank.repair(found);
    expect(bank.getBalances('ada', 'bob', 'cy', 'fees')).toEqual([50, 49, 0, 1]);
  });

  it('lists all keys that are linked to a selected key, and no other', async () => {
    const bank = new Bank();
    bank.run('transfer', 'ada', 'bob', 30);
    bank.run('transfer', 'eve', 'cy', 30);
    bank.run('rename', 'dan', 'Dan');
    expect(listSets(await bank.find())).toEqual(['bob cy fees', 'dan']);
    expect(listSets(await bank.find(['ada']))).toEqual(['bob cy fees']);
  });

  it('links the entities with a single machine, which no repair can change', async () => {
    const bank = new Bank();
    bank.run('grant', 'bob', 5);
    const found = await bank.find(undefined, new Map([['treasury', 1]]));
    expect(listSets(found)).toEqual(['bob treasury']);
    expect(found.find(({ key }) => key === undefined)!.remedy.kind).toBe('impossible');
  });

  it('needs a decision if another repair has replaced one of the linked keys', async () => {
    const bank = new Bank();
    const { start } = bank;
    bank.start = bank.run('transfer', 'ada', 'bob', 30);
    bank.run('rename', 'bob', 'Bob');
    // This repair keeps Bob's side of the wrong fee. Its plan seems to have begun earlier, so his copy continues from it.
    bank.repair(await bank.find(), { sinceMs: 0 });
    bank.start = start;
    expect(await bank.find()).toMatchObject([
      { key: 'fees', doubts: [{ description: 'an operator has repaired the linked key accounts/bob' }] },
    ]);
  });
});

describe('a return to a moment', () => {
  it.each(['ada', 'bob'])('refuses %s alone, and lists the linked keys', async (key) => {
    const bank = new Bank();
    bank.run('transfer', 'ada', 'bob', 30);
    bank.run('transfer', 'eve', 'cy', 30);
    const [{ remedy }] = (await bank.findReturn([key])) as [KeyDifference];
    const named = remedy.kind === 'impossible' ? remedy.reason.match(/(?<=accounts\/)\w+/g) : [];
    expect([key, ...named!].toSorted()).toEqual(['ada', 'bob', 'cy', 'eve', 'fees']);
  });

  it('undoes a whole transfer', async () => {
    const bank = new Bank();
    bank.start = bank.run('transfer', 'eve', 'bob', 10);
    bank.run('transfer', 'ada', 'bob', 30);
    const found = await bank.findReturn(['ada', 'bob', 'fees']);
    expect(listSets(found)).toEqual(['ada bob fees']);
    expect(bank.repair(found)).toBe('repaired');
    expect(bank.getBalances('ada', 'bob', 'eve', 'fees')).toEqual([100, 5, 90, 5]);
  });
});

describe('a unique index', () => {
  it('refuses in the candidate a name that an untouched entity holds', async () => {
    const bank = new Bank();
    bank.start = bank.run('rename', 'ada', 'queen');
    bank.run('rename', 'eve', 'Queen');
    const found = await bank.find();
    expect(found).toMatchObject([{ key: 'eve', outputs: [{ candidate: { code: 'AlreadyExists' } }] }]);
    bank.repair(found);
    expect([bank.findHolder('queen'), bank.findHolder('Queen')]).toEqual([['ada'], []]);
  });

  it('accepts in the candidate a name that the cluster has refused', async () => {
    const bank = new Bank();
    bank.start = bank.run('rename', 'ada', 'queen');
    expect(() => bank.run('rename', 'eve', 'queen2')).toThrow('already taken');
    expect(await bank.find()).toMatchObject([
      {
        key: 'eve',
        state: { candidate: { name: 'queen2' } },
        outputs: [{ actual: { code: 'AlreadyExists' } }],
      },
    ]);
  });

  it('lets a repair swap two names', async () => {
    const bank = new Bank();
    bank.run('rename', 'ada', 'one');
    bank.start = bank.run('rename', 'eve', 'two');
    bank.run('swapNames', 'ada', 'eve');
    const found = await bank.find();
    expect(listSets(found)).toEqual(['ada eve']);
    expect(() => bank.repair(found.slice(0, 1))).toThrow('byName');
    expect(bank.repair(found)).toBe('repaired');
    expect([bank.findHolder('one'), bank.findHolder('two')]).toEqual([['eve'], ['ada']]);
  });

  it('refuses a whole repair if another entity has taken a name since the plan', async () => {
    const bank = new Bank();
    bank.run('transfer', 'ada', 'bob', 30);
    bank.run('rename', 'fees', 'Till');
    const found = await bank.find();
    bank.run('rename', 'eve', 'till');
    expect(() => bank.repair(found)).toThrow('byName');
    expect(bank.getBalances('bob', 'fees')).toEqual([25, 5]);
    expect([bank.read('bob').lines, bank.findHolder('till')]).toEqual([[25], ['eve']]);
  });
});
