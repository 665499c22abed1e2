import { expect, it, vi } from 'vitest';
import { ActiveReplica } from '../../../../../test/support/active-replica.js';
import { seededRandom } from '../../../src/toolkit/base/index.js';
import {
  type Call,
  encodeProposal,
  encodeTimestampedProposal,
  type Outcome,
  type Proposal,
  type SessionId,
} from '../../../src/toolkit/protocol/index.js';
import { cmd, defineOperations, qry, StateMachine } from '../../../src/toolkit/state-machine/index.js';
import { call, createTable, jsonCodec } from './fixtures.js';
import { activate, applyAll, createReplica } from './versions/agreeing.js';
import { FirstLedger, SecondLedger } from './versions/ledgers.js';
import { scaled } from '../../../../../test/support/seeds.js';

const createItem = (count: number) => ({
  count,
  list: [count],
  at: new Date(count),
  bytes: Uint8Array.of(count),
});
type Item = ReturnType<typeof createItem>;
type Step = (self: Program, key: number, value: number) => unknown;

const WRITES: Record<string, Step> = {
  set: (self, key, value) => self.items.set(key, createItem(value)),
  delete: (self, key) => self.items.delete(key),
  alias: (self, key, value) => self.items.set(key, self.items.get(value) ?? self.chosen),
  choose: (self, key) => (self.chosen = self.items.get(key) ?? createItem(key)),
  count: (self, key) => self.items.get(key)!.count++,
  countChosen: (self) => self.chosen.count++,
  push: (self, key, value) => self.items.get(key)?.list.push(value),
  shift: (self) => self.chosen.list.shift(),
  pop: (self) => self.chosen.list.pop(),
  element: (self, _key, value) => (self.chosen.list[0] = value),
  truncate: (self) => (self.chosen.list.length = 0),
  date: (self, key, value) => self.items.get(key)?.at.setTime(value),
  bytes: (self, _key, value) => self.chosen.bytes.fill(value),
  copy: (self) => (self.items = new Map(self.items)),
  tag: (self, key) => self.tags.add(key),
  untag: (self, key) => self.tags.delete(key),
  clear: (self) => self.tags.clear(),
  name: (self, key, value) => (self.names[`k${key}`] = value),
  unname: (self, key) => delete self.names[`k${key}`],
  total: (self) => self.total++,
  unrecordable: (self, _key, value) => Object.defineProperty(self.chosen, 'count', { value }),
  timer: (self, key) => self.setLater(key),
};

const READS: Record<string, Step> = {
  get: (self, key) => self.items.get(key),
  has: (self, key) => [self.items.has(key), self.tags.has(key)],
  orThrow: (self, key) => self.items.get(key)!.count,
  indirect: (self) => self.items.get(self.total % 3)?.count,
  size: (self) => self.items.size,
  tags: (self) => [...self.tags],
  sum: (self) => [...self.items.values()].reduce((sum, { count }) => sum + count, 0),
  same: (self, key) => self.items.get(key) === self.chosen,
  element: (self, key) => self.chosen.list[key],
  includes: (self, key) => self.chosen.list.includes(key),
  byte: (self, key) => self.items.get(key)?.bytes[0],
  time: (self) => self.chosen.at.getTime(),
  name: (self, key) => self.names[`k${key}`],
  named: (self, key) => `k${key}` in self.names,
  owns: (self, key) => Object.hasOwn(self.names, `k${key}`),
  names: (self) => Object.keys(self.names),
  clone: (self) => structuredClone(self.chosen),
  fields: (self) => Object.values(self).filter((value) => typeof value === 'number'),
};

class Program extends StateMachine {
  items = new Map<number, Item>();
  chosen = createItem(0);
  tags = new Set<number>();
  names: Record<string, number> = {};
  total = 0;

  @cmd write(steps: readonly (readonly [string, number, number])[]): void {
    for (const [name, key, value] of steps) WRITES[name]?.(this, key, value);
  }

  @qry read(name: string, key: number): unknown {
    return READS[name]?.(this, key, 0);
  }

  setLater(key: number): void {
    this.schedule(2, 'write', [['set', key, 7]]);
  }

  override sessionEnded(): void {
    this.chosen.count++;
  }
}

class WithoutRollback extends Program {
  static readonly $withoutRollback = true;
}

class WithPrivateMethod extends Program {
  @qry override read(name: string, key: number): unknown {
    return this.#read(name, key);
  }

  #read(name: string, key: number): unknown {
    return super.read(name, key);
  }
}

const CLASSES = [Program, WithoutRollback, WithPrivateMethod];
const ANY = { kind: 'unknown' } as const;
for (const each of CLASSES) {
  const table = createTable(each.name, { write: ['cmd', ANY], read: ['qry', ANY, ANY] });
  defineOperations(each, table);
}

/** A replica with live queries, and one without. */
function start(Machine: typeof Program) {
  const [watched, plain] = [new ActiveReplica(jsonCodec), new ActiveReplica(jsonCodec)];
  for (const replica of [watched, plain]) replica.register('m', new Machine());
  const valid = new Map<Call, Outcome>();
  let sequence = 1;
  const apply = (proposal: Proposal, onPause?: () => void, bySnapshot = false): void => {
    const index = plain.appliedIndex + 1;
    const entry = { index, term: 1, data: encodeTimestampedProposal(index, encodeProposal(proposal)) };
    plain.apply(entry);
    if (bySnapshot) watched.restore(plain.snapshot());
    else while (!watched.apply(entry, () => true)) onPause?.();
  };
  const toCommands = (...programs: unknown[]): Proposal => {
    const origin = { session: 1 as SessionId, sequence, acknowledged: sequence - 1 };
    sequence += programs.length;
    return { kind: 'command', origin, calls: programs.map((steps) => call('m', 'write', steps)) };
  };
  const watch = (query: Call): Outcome => {
    if (!valid.has(query)) valid.set(query, watched.watch(query, () => valid.delete(query)).outcome);
    return valid.get(query)!;
  };
  apply({ kind: 'open-session', timeoutMs: 5_000 });
  return { apply, plain, toCommands, valid, watch, watched };
}

const toText = (outcome: Outcome): string =>
  outcome.kind === 'value' ? Buffer.from(outcome.value).toString() : outcome.message;

it.each(CLASSES.map((each) => [each.name, each] as const))(
  'random programs of %s: live results equal fresh ones, and the state equals that of a replica without them',
  { tags: 'sampled' },
  (_name, Machine) => {
    const random = seededRandom(19);
    const pick = (count: number): number => Math.floor(random() * count);
    const names = Object.keys(WRITES);
    const createSteps = () =>
      Array.from({ length: 1 + pick(2) }, () => [names[pick(names.length)], pick(3), pick(4)]);
    const queries = Object.keys(READS).flatMap((name) => [0, 1].map((key) => call('m', 'read', name, key)));
    const { apply, plain, toCommands, watch, watched } = start(Machine);
    const compare = (): void =>
      expect(queries.map((query) => toText(watch(query)))).toEqual(
        queries.map((query) => toText(watched.query(query))),
      );
    for (let round = 0; round < scaled(300); round++) {
      if (pick(20) === 0) {
        apply({ kind: 'open-session', timeoutMs: 5_000 });
        apply({ kind: 'close-session', session: plain.appliedIndex as SessionId });
      } else apply(toCommands(createSteps(), createSteps()), compare, pick(30) === 0);
      compare();
      expect(watched.stateHash()).toBe(plain.stateHash());
    }
  },
);

it('a command leaves the results for other keys and fields valid, also if it throws', () => {
  const { apply, toCommands, valid, watch } = start(Program);
  apply(toCommands([0, 1].map((key) => ['set', key, 0])));
  const queries = [0, 1, 2].map((key) => call('m', 'read', 'get', key));
  for (const query of queries) watch(query);
  apply(toCommands([['count', 1]], [['total']], [['set', 5, 0]], [['count', 9]]));
  expect(queries.map((query) => valid.has(query))).toEqual([true, false, true]);
});

it('equal calls share a result, and an upgrade notifies those that still watch it', () => {
  const replica = createReplica(new SecondLedger());
  applyAll(replica, [activate(new FirstLedger(), true)]);
  const [kept, removed] = [vi.fn<() => void>(), vi.fn<() => void>()];
  const result = replica.queries.watch(call('ledger', 'sum'), kept);
  expect(replica.watch(call('ledger', 'sum'), removed).outcome).toBe(result.outcome);
  replica.live.unwatch(removed);
  applyAll(replica, [activate(new SecondLedger())]);
  expect([kept.mock.calls.length, removed.mock.calls.length]).toEqual([1, 0]);
});
