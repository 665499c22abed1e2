import { ReplicatedMap } from '@decoraft/collections';
import { cmd, StateMachine, table } from 'decoraft';
import type { LoggedPrincipal } from 'decoraft/internal/base';
import {
  type Call,
  encodeProposal,
  encodeTimestampedProposal,
  KEYS_MACHINE,
  machineId,
  toKeyedArguments,
} from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { DEFAULT_QUOTAS } from 'decoraft/internal/rpc/server';
import { defineOperations } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { describe, expect, test } from 'vitest';
import { createCall, GroupLog } from '../../../features/split/group-log.js';
import { FullReplica } from '../../../support/replicas.js';
import { type Contents, Hoard, Pile } from './hoard.js';

class Plain extends StateMachine {
  protected items = new Map<string, { text: string }>();
  protected last: { text: string } | undefined = undefined;

  @cmd set(key: string, text: string): void {
    this.last = { text };
    this.items.set(key, this.last);
  }

  @cmd delete(key: string): void {
    this.items.delete(key);
  }
}

class Rows extends StateMachine {
  private readonly items = table<string, string>();

  @cmd set(key: string, text: string): void {
    this.items.set(key, text);
  }

  @cmd delete(key: string): void {
    this.items.delete(key);
  }
}

/** Stands for anything that stops the undo log on only some replicas. */
let abortsUndoLog = false;

/** Makes random changes to objects that share their parts. */
class Tangle extends StateMachine {
  private list: unknown[] = [];
  private readonly map = new Map<unknown, unknown>();
  private readonly set = new Set<unknown>();
  private readonly rows = table<number, unknown[]>();
  private record: Record<string, unknown> = {};

  @cmd change(seed: number): void {
    if (abortsUndoLog) Object.prototype.toString.call(this.map);
    let state = seed;
    const pick = <Item>(items: readonly Item[]): Item => {
      state = (state * 48_271) % 2_147_483_647;
      return items[state % items.length]!;
    };
    const old = pick([...this.list, ...this.map.values(), this.record, this.set]);
    const fresh = { text: 'x'.repeat(seed % 300), old };
    const leaves = ['text', new Date(0), new Uint8Array(9), Object.freeze({ seed })];
    for (let left = 6; left > 0; left--) {
      const value = pick([old, fresh, fresh, [fresh], pick(leaves)]);
      const name = pick(['a', 'b', 'c']);
      pick<() => unknown>([
        () => this.list.push(value, fresh),
        () => this.list.pop(),
        () => this.list.splice(1, 1, value),
        () => (this.list[0] = value),
        () => (this.list[pick([-1, 2, 9])] = value),
        () => (this.list.length = pick([1, 4, 60])),
        () => Reflect.deleteProperty(this.list, pick([-1, 0, 2])),
        () => (this.list = this.list.slice(1)),
        () => this.map.set(pick([name, value]), value),
        () => this.map.delete(pick([name, value])),
        () => pick([this.map, this.set]).clear(),
        () => this.set.add(value),
        () => this.set.delete(value),
        () => (this.record[name] = value),
        () => delete this.record[name],
        () => (this.record = { value }),
      ])();
    }
  }

  @cmd put(index: number, text = 'last'): void {
    if (abortsUndoLog) Object.prototype.toString.call(this.map);
    const list = ['first'];
    list[index] = text;
    this.list = list;
  }

  /** Leaves holes in the list, and stores the text elsewhere. */
  @cmd assign(index: number, text = ''): void {
    if (abortsUndoLog) Object.prototype.toString.call(this.map);
    this.list[index] = '';
    this.record = { text };
  }

  @cmd setRow(length: number): void {
    this.rows.set(0, Object.assign([], { length }));
  }

  @cmd resize(length: number): void {
    this.list.length = length;
  }
}

class TangledEntity extends Tangle {
  static override readonly access = 'everybody';
}

for (const Class of [Tangle, TangledEntity])
  defineOperations(
    Class,
    `\nmachine ${Class.name}\ncmd change(seed: number): void\ncmd put(index: number, text?: string): void\ncmd assign(index: number, text?: string): void\ncmd resize(length: number): void\ncmd setRow(length: number): void\n`,
  );

class Courier extends StateMachine {
  static override readonly access = 'everybody';

  @cmd carry(machine: string, key: string, text: string): void {
    this.send(Plain, machine).set(key, text);
  }
}

for (const Class of [Plain, Rows])
  defineOperations(
    Class,
    `\nmachine ${Class.name}\ncmd set(key: string, text: string): void\ncmd delete(key: string): void\n`,
  );
defineOperations(Courier, '\nmachine Courier\ncmd carry(machine: string, key: string, text: string): void\n');

const BACKEND = { id: 'backend', roles: [] };
const HOUR_MS = 3_600_000;
const TEXT = 'x'.repeat(2_000);

const createUser = (id: string, quotas: Partial<LoggedPrincipal['quotas']> = {}): LoggedPrincipal => ({
  id,
  roles: [],
  quotas: { ...DEFAULT_QUOTAS, ...quotas },
});
const to = (machine: string, name: string, ...args: unknown[]): Call =>
  createCall(name, args, machineId(machine));

describe.each(['plain', 'rows', 'map'])('the single machine %s', (name) => {
  const limit = name === 'rows' ? 'storedBytes' : 'machineBytes';
  const eve = createUser('eve', { storedBytes: 20_000, messages: 10 });

  test.each([eve, BACKEND])('stops a user at its quota, and no other, until $id deletes data', (cleaner) => {
    const log = new UserLog();
    const accepted = log.press(eve, limit, (at) => to(name, 'set', `${at}`, TEXT));
    expect(accepted).toBeOneOf([8, 9]);
    log.replica.restore(log.replica.snapshot());
    expect(() => log.run(eve, to(name, 'set', 'more', TEXT))).toThrow(limit);
    log.run(createUser('ada'), to(name, 'set', 'ada', TEXT));
    for (const key of ['0', '1', '2']) log.run(cleaner, to(name, 'delete', key));
    log.run(eve, to(name, 'set', 'more', TEXT));
  });

  test('charges messages, and refuses their sender at the quota until there is room', () => {
    const log = new UserLog();
    log.press(eve, limit, (at) => to('couriers', 'carry', 'eve', name, `${at}`, TEXT));
    expect(log.replica.quotas.getUsed('eve', limit)).toBeLessThanOrEqual(23_000);
    log.run(createUser('ada'), to('couriers', 'carry', 'eve', name, 'ada', TEXT));
    expect(log.replica.quotas.getUsed('ada', limit)).toBeGreaterThan(TEXT.length);
    for (let at = 0; at < 8; at++) log.run(BACKEND, to(name, 'delete', `${at}`));
    log.run(eve, to('couriers', 'carry', 'eve', name, 'more', TEXT));
    expect(log.replica.messages.status.pending).toBe(0);
  });

  test('does not charge a user again for a value that it overwrites', () => {
    const log = new UserLog();
    for (let left = 30; left > 0; left--) log.run(eve, to(name, 'set', 'same', TEXT));
    expect(log.replica.quotas.getUsed('eve', limit)).toBeLessThan(12_000);
  });

  test('charges the same on a replica that is restored after each command', () => {
    const logs = [new UserLog(), new UserLog()] as const;
    for (let at = 0; at < 12; at++) {
      const call = at % 4 === 3 ? to(name, 'delete', `${at - 2}`) : to(name, 'set', `${at}`, TEXT);
      for (const log of logs) log.run(at % 5 === 2 ? BACKEND : eve, call);
      logs[1].replica.restore(logs[1].replica.snapshot());
    }
    expect(logs[1].replica.stateHash()).toBe(logs[0].replica.stateHash());
  });
});

test('charges the same with the undo log, without it, and after a restore', () => {
  const logs = [new UserLog(), new UserLog(), new UserLog()] as const;
  for (let seed = 1; seed <= 150; seed++) {
    const charges = logs.map((log) => {
      abortsUndoLog = log === logs[1];
      log.run(createUser('eve'), to('tangle', 'change', seed * 7_919));
      return log.replica.quotas.getUsed('eve', 'machineBytes');
    });
    expect(charges, `seed ${seed}`).toEqual(logs.map(() => charges[0]));
    if (seed % 20 === 0) logs[2].replica.restore(logs[2].replica.snapshot());
  }
  // The digest shows, rightly, that the command has taken another way on one replica.
  logs[1].replica.digest.value = logs[0].replica.digest.value;
  expect(new Set(logs.map((log) => log.replica.stateHash())).size).toBe(1);
});

test('measures an entity before the commit as a run without the undo log does', () => {
  const logs = [new UserLog(), new UserLog()] as const;
  for (let seed = 1; seed <= 150; seed++) {
    const [logged, copied] = logs.map((log) => {
      abortsUndoLog = log === logs[1];
      log.run(createUser('eve'), to('tangles', 'change', 'a', seed * 7_919));
      return log.replica.quotas.getUsed('eve', 'storedBytes');
    });
    expect(logged, `seed ${seed}`).toBe(copied);
  }
});

test.each([true, false])('refuses a long array before it checks the quota, aborted: %s', (aborts) => {
  abortsUndoLog = aborts;
  const log = new UserLog();
  // A visit to each hole of the second array would take minutes.
  for (const index of [2e6, 4e9])
    for (const method of ['put', 'assign'])
      expect(() => log.run(createUser('eve'), to('tangle', method, index, ''))).toThrow(
        'an array with holes',
      );
});

describe.each([
  ['tangle', [], 'machineBytes'],
  ['tangles', ['a'], 'storedBytes'],
] as const)('the holes of an array in %s', (machine, key, limit) => {
  test.each(['put', 'assign', 'resize'])('count from the command %s until their removal', (method) => {
    abortsUndoLog = false;
    const log = new UserLog();
    const eve = createUser('eve', { storedBytes: 1e6 });
    const run = (name: string, ...args: unknown[]) => log.run(eve, to(machine, name, ...key, ...args));
    // A large entity is not measured after each command.
    run('assign', 0, 'x'.repeat(100_000));
    run('put', 0);
    expect(() => run(method, 900_000)).toThrow(limit);
    run(method, 50_000);
    expect(log.replica.quotas.getUsed('eve', limit)).toBeGreaterThan(790_000);
    run('put', 0);
    run(method, 50_000);
  });
});

test('charges the holes of an array in a row', () => {
  const log = new UserLog();
  const eve = createUser('eve', { storedBytes: 20_000 });
  expect(() => log.run(eve, to('tangle', 'setRow', 900_000))).toThrow('a row holds');
  expect(() => log.run(eve, to('tangle', 'setRow', 2_000))).toThrow('storedBytes');
  log.run(eve, to('tangle', 'setRow', 1_000));
});

test.each([1, 5, -1])('charges the text at index %i of a new array', (index) => {
  const log = new UserLog();
  log.run(createUser('eve'), to('tangle', 'put', index, TEXT));
  expect(log.replica.quotas.getUsed('eve', 'machineBytes')).toBeGreaterThan(TEXT.length);
});

const once = (key: string): Call =>
  createCall('once', toKeyedArguments({ key, fingerprint: '', call: to('pile', 'clear') }), KEYS_MACHINE);

test.each<[string, (id: string) => Call]>([
  ['entityTimers', () => to('hoards', 'addLater', 'room', HOUR_MS, 'x'.repeat(1_100), 1)],
  ['machineTimers', () => to('pile', 'addLater', HOUR_MS, '', 1)],
  ['messages', () => to('pile', 'post', 'closed', 1)],
  ['keyBytes', once],
  ['machineBytes', () => to('pile', 'add', 'x', 1_000)],
  ['storedBytes', (id) => to('hoards', 'add', id, 'x', 100)],
])('twenty greedy users leave another user some of the %s', (limit, createWork) => {
  const log = new UserLog();
  const room = { heapBytes: 300_000, diskBytes: 150_000 };
  for (let user = 0; user < 20; user++)
    log.press(createUser(`eve${user}`, room), new RegExp(`share of all \\d+ ${limit}`), (at) =>
      createWork(`${user}/${at}`),
    );
  log.run(createUser('ada', room), createWork('ada'));
  expect(log.replica.quotas.listUsers().users.size).toBe(21);
});

test('timers that wait for their users stay on disk, and those of another user pass them', () => {
  const log = new UserLog();
  const quotas = { heapBytes: 160_000, storedBytes: 10_000 };
  for (let user = 0; user < 5; user++) {
    const timers = Array.from({ length: 30 }, () => to('hoards', 'addLater', `${user}`, 0, 'x', 15_000));
    log.run(createUser(`eve${user}`, quotas), ...timers);
  }
  log.run(createUser('ada', quotas), to('hoards', 'addLater', '4', 0, 'x', 7));
  const { entities: stores, messages, queries } = log.replica;
  expect((decodeValue(queries.run(to('hoards', 'read', '4'))) as Contents).length).toBe(15_007);
  expect(messages.status.pending).toBeLessThan(40);
  expect(messages.status.pending + stores.timerCount).toBe(5 * 29);
});

class UserLog extends GroupLog {
  constructor() {
    const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
    for (const Class of [Plain, Rows, Pile, Tangle]) replica.register(Class.name.toLowerCase(), new Class());
    replica.register('map', new ReplicatedMap());
    replica.register('tangles', entities(TangledEntity));
    replica.register('couriers', entities(Courier));
    replica.register('hoards', entities(Hoard));
    super(undefined, undefined, replica);
  }

  /** Runs commands, gives their user a turn, and lets 20 ms pass. */
  run(principal: LoggedPrincipal, ...calls: readonly Call[]): void {
    const { sessions } = this.replica;
    const { id, lastApplied } = sessions.ofPrincipal(principal.id)[0] ?? sessions.get(this.open(principal))!;
    const origin = { session: id, sequence: lastApplied + 1, acknowledged: lastApplied };
    this.append({ kind: 'command', origin, calls }, principal);
    this.append({ kind: 'user-turns', users: [principal.id] }, principal);
    const data = encodeTimestampedProposal(this.replica.time + 20, encodeProposal({ kind: 'advance-time' }));
    this.replica.apply({ index: this.replica.appliedIndex + 1, term: 1, data });
  }

  /** Runs commands until one is refused with this text. Returns the number of the others. */
  press(user: LoggedPrincipal, refusal: string | RegExp, createWork: (at: number) => Call): number {
    let accepted = 0;
    expect(() => {
      for (; accepted < 500; accepted++) this.run(user, createWork(accepted));
    }).toThrow(refusal);
    return accepted;
  }
}
