import {
  encodeOperationTable,
  encodeProposal,
  encodeTimestampedProposal,
  getOpenedSession,
  machineId,
  operationId,
  type Proposal,
  type SessionId,
} from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import {
  type Applied,
  getOperations,
  type Replica,
  type ReplicaOptions,
} from 'decoraft/internal/state-machine';
import { cmd, event, StateMachine, sub } from 'decoraft';
import { defineOperations } from 'decoraft/generated/server';
import { deepStrictEqual } from 'node:assert';
import { types } from 'node:util';
import { describe, expect, it } from 'vitest';
import { getFields } from '../../../../packages/decoraft/src/toolkit/state-machine/fields/machine-state.js';
import { weighState } from '../../../../packages/decoraft/src/toolkit/state-machine/fields/memory.js';
import { FullReplica } from '../../../support/replicas.js';
import { seeds } from '../../../support/seeds.js';
import { Plain } from './transactions/generated/operations.js';
import { FIRST_TIMER, NEVER, STEPS } from './transactions/plain.machine.js';
import { Reference } from './transactions/reference.js';

describe('a command that throws changes nothing', () => {
  // Each machine throws at 16 steps: 960 cases, and 10,560 with DECORAFT_TEST_SCALE=11.
  it('at any step, on every replica and after a restart: random machines', { tags: 'sampled' }, () => {
    for (const seed of seeds(60, 10)) expect(runRandomMachine(seed), `seed ${seed}`).toEqual([]);
  });

  it.each([
    ['its result cannot be encoded', () => Symbol('result')],
    ['its event cannot be encoded', (self: Scripted) => self.onValue().notify(Symbol('event'))],
    ['it returns a promise', () => Promise.resolve()],
  ])('if %s', (_, fail) => {
    const { log, machine, run } = createScripted(new Scripted());
    log.call('subscribe', 'onValue');
    const applied = run((self) => {
      self.items.clear();
      self.onValue().notify(1);
      return fail(self);
    });
    expect([applied.outcome.kind, applied.notices, machine.items.size]).toEqual(['error', undefined, 1]);
  });

  it('but its error keeps the data from the moment of the throw', () => {
    const { outcome } = createScripted(new Scripted()).run(({ items }) => {
      throw Object.assign(new Error('no'), { data: items.set('a', { count: 9 }) });
    });
    expect(outcome.kind === 'error' && decodeValue(outcome.data)).toEqual({
      message: 'no',
      isFromApplication: true,
      data: new Map([['a', { count: 9 }]]),
    });
  });

  it.each<[string, Script]>([
    ['an instance of a class', ({ items }) => new Holder(items).clear()],
    ['a frozen object', ({ other }) => (other as Holder['frozen']).map((items) => items.clear())],
    ['structuredClone()', ({ items, other }) => [structuredClone([new Holder(items), other]), items.clear()]],
  ])('without a second run if it uses %s', (_, script) => {
    const { machine, run } = createScripted(new Scripted());
    machine.other = Object.freeze([machine.items]);
    const sizes: number[] = [];
    run((self) => {
      sizes.push(self.items.size);
      script(self, []);
      sizes.push(self.items.size);
      throw new Error('no');
    });
    expect([...sizes, machine.items.size]).toEqual([1, 0, 1]);
  });

  it('also in a subclass of a built-in machine that runs without rollback', () => {
    class Direct extends Scripted {
      static readonly $withoutRollback = true;
    }
    const machines = [new Direct(), new (class extends Direct {})()];
    for (const machine of machines) createScripted(machine).run(freezeAndFail);
    expect(machines.map(({ items }) => items.size)).toEqual([0, 1]);
  });
});

describe('a command that succeeds', () => {
  it.each<[string, Script]>([
    ['returns its state', ({ items }) => [items, [...items.values()], JSON.stringify(items.get('a'))]],
    [
      'changes its arguments before it starts again',
      ({ items }, numbers) => [numbers.pop(), Object.seal(items.get('a'))],
    ],
    ['calls a native method directly', ({ items }) => Map.prototype.get.call(items, 'a')],
    ['freezes a new object around an old one', (self) => (self.other = Object.freeze([self.items]))],
    [
      'catches errors',
      ({ items }) => {
        try {
          return structuredClone(items);
        } catch {
          return 'caught';
        }
      },
    ],
  ])('behaves as without an undo log if it %s', (_, script) => {
    const { machine, run } = createScripted(new Scripted());
    expect(run(script).outcome).toEqual({
      kind: 'value',
      value: encodeValue(script(new Scripted(), [1, 2])),
    });
    expect(findProxies(machine)).toEqual([]);
  });
});

// The quotas of entities rely on this: replicas skip different measurements.
it('no command adds more to the weight of a state than it reports', { tags: 'sampled' }, () => {
  for (const seed of seeds(100)) {
    const replica = createReplica(new Plain(seed % 3 === 0));
    const [log, machine] = [new Log([replica]), replica.machines.find(machineId('machine'))!.active];
    let maxBytes = 0;
    Object.assign(machine, { footprint: { grow: (bytes: number) => (maxBytes += bytes) } });
    for (let at = 0; at < 8; at++) {
      maxBytes = weighState(getFields(machine));
      log.call('command', 'run', seed * 8 + at, NEVER);
      expect(weighState(getFields(machine)), `seed ${seed}`).toBeLessThanOrEqual(maxBytes);
    }
  }
});

/**
 * Compares replicas with one whose failing commands throw before their first step.
 *
 * @returns The proxies that are left in the state.
 */
function runRandomMachine(seed: number): readonly unknown[] {
  const create = (type: typeof Plain): Plain => new type(seed % 3 === 0);
  const plain = create(Plain);
  const first = createReplica(plain);
  const second = createReplica(create(Plain));
  const log = new Log([createReplica(create(Reference)), first, second]);
  log.call('subscribe', 'onStep');
  for (let at = 1; at < 4; at++) log.call('command', 'run', seed * 8 + at, NEVER);
  const [before, view] = [first.snapshot(), second.view()];
  for (let failAt = STEPS; failAt > 0; failAt--) {
    expect(log.call('command', 'run', seed * 8, failAt).outcome).toMatchObject({
      message: 'machine.run: failed',
    });
  }
  expect(Buffer.concat([...view.chunksNow()]).equals(before)).toBe(true);
  const restarted = createReplica(create(Plain));
  restarted.restore(first.snapshot());
  log.replicas.push(restarted);
  expect(log.call('command', 'run', seed * 8, NEVER).outcome.kind).toBe('value');
  const sessions = [1, 2].map(() =>
    getOpenedSession(log.append({ kind: 'open-session', timeoutMs: 5_000 }), decodeValue),
  );
  log.append({ kind: 'expire-sessions', sessions });
  return findProxies(plain);
}

function findProxies(machine: StateMachine): readonly unknown[] {
  const values = new Set<unknown>([machine]);
  for (const value of values) {
    if (typeof value !== 'object' || value === null) continue;
    const parts =
      value instanceof Map || value instanceof Set ? [...value.entries()].flat() : Object.values(value);
    for (const part of parts) values.add(part);
  }
  return [...values].filter((value) => types.isProxy(value));
}

function createReplica(machine: StateMachine, options?: ReplicaOptions): Replica {
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue }, options);
  replica.register('machine', machine);
  const table = encodeOperationTable(getOperations(machine));
  const machines = [{ machine: machineId('machine'), name: 'machine', version: 1, table }];
  Array.from(replica.upgrades.activate({ kind: 'agree-machines', onlyFirst: false, machines }, 0, 0));
  replica.timers.adopt(machineId('machine'), [], FIRST_TIMER);
  return replica;
}

/**
 * Applies each entry to all replicas, and compares their results and snapshots, which include events and
 * timers.
 */
class Log {
  readonly replicas: [Replica, ...Replica[]];
  #sequence = 0;

  constructor(replicas: [Replica, ...Replica[]]) {
    this.replicas = replicas;
    this.append({ kind: 'open-session', timeoutMs: 5_000 });
  }

  call(kind: 'command' | 'subscribe', name: string, ...args: unknown[]): Applied {
    const origin = { session: 1 as SessionId, acknowledged: this.#sequence, sequence: ++this.#sequence };
    const encoded = {
      machine: machineId('machine'),
      operation: operationId(name),
      args: encodeValue(args),
    };
    return this.append(
      kind === 'command' ? { kind, origin, calls: [encoded] } : { kind, origin, ...encoded },
    );
  }

  append(proposal: Proposal): Applied {
    const [first, ...others] = this.replicas;
    const index = first.appliedIndex + 1;
    const entry = { index, term: 1, data: encodeTimestampedProposal(index, encodeProposal(proposal)) };
    const applied = first.apply(entry);
    let snapshot: Uint8Array | undefined;
    for (const other of others) {
      deepStrictEqual(other.apply(entry), applied);
      // The first machine has no rollback, so its digest lacks the stored values.
      first.digest.value = others[0]!.digest.value;
      deepStrictEqual(
        other.snapshot(),
        (snapshot ??= first.snapshot()),
        `the states differ at entry ${index}`,
      );
    }
    return applied;
  }
}

type Script = (self: Scripted, numbers: number[]) => unknown;

const scripts: Script[] = [];

/** Runs functions of the test as commands. */
class Scripted extends StateMachine {
  items = new Map([['a', { count: 1 }]]);
  total = 0;
  other: unknown = undefined;

  @sub onValue = event<() => unknown>();

  @cmd run(script: number, numbers: number[]): unknown {
    return this.#run(script, numbers);
  }

  #run(script: number, numbers: number[]): unknown {
    return scripts[script]?.(this, numbers);
  }
}

class Holder {
  readonly frozen: readonly Scripted['items'][];

  constructor(items: Scripted['items']) {
    this.frozen = Object.freeze([items]);
  }

  clear(): void {
    this.frozen[0]?.clear();
  }
}

function createScripted(machine: Scripted) {
  defineOperations(
    machine.constructor as typeof Scripted,
    'machine Scripted\nsub onValue(): unknown\ncmd run(script: number, numbers: number[]): unknown',
  );
  const replica = createReplica(machine);
  const log = new Log([replica]);
  const run = (script: Script): Applied => log.call('command', 'run', scripts.push(script) - 1, [1, 2]);
  return { log, machine, run };
}

/** Fails after an operation that the undo log cannot record. */
function freezeAndFail({ items }: Scripted): never {
  Object.freeze(items.get('a'));
  items.clear();
  throw new Error('no');
}
