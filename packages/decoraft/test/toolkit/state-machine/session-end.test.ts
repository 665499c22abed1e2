import * as fc from 'fast-check';
import { beforeEach, describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../../../test/support/active-replica.js';
import {
  encodeProposal,
  machineId,
  type Proposal,
  type SessionId,
  encodeTimestampedProposal,
} from '../../../src/toolkit/protocol/index.js';
import {
  type Applied,
  cmd,
  defineOperations,
  event,
  type Replica,
  StateMachine,
  sub,
  removeSessions,
} from '../../../src/toolkit/state-machine/index.js';
import { getValue } from './alarm.js';
import { call, jsonCodec, createTable } from './fixtures.js';

/** Names claimed by sessions; records every call of sessionEnded(). */
class Claims extends StateMachine {
  readonly owners = new Map<string, SessionId>();
  readonly calls: unknown[] = [];
  readonly failing = new Set<SessionId>();

  @sub onReleased = event<(name: string) => number>();

  @cmd claim(name: string): boolean {
    const { session } = this.context;
    if (this.owners.has(name) || session === undefined) return false;
    this.owners.set(name, session);
    return true;
  }

  /** Makes sessionEnded() throw for this session, after all its changes. */
  @cmd failAtEnd(): void {
    const { session } = this.context;
    if (session !== undefined) this.failing.add(session);
  }

  @cmd later(session: number): void {
    this.calls.push(`later ${session}`);
  }

  override sessionEnded(session: SessionId): void {
    const { index, random, session: who, term, time } = this.context;
    this.calls.push({ session, who, index, term, time, chance: random() });
    for (const [name, owner] of this.owners) {
      if (owner !== session) continue;
      this.owners.delete(name);
      this.onReleased(name).notify(session);
    }
    this.schedule(100, 'later', session);
    if (this.failing.delete(session)) throw new Error('as planted');
  }
}
const text = { kind: 'string' } as const;
defineOperations(
  Claims,
  createTable('Claims', {
    onReleased: ['sub', text],
    claim: ['cmd', text],
    failAtEnd: ['cmd'],
    later: ['cmd', { kind: 'number' }],
  }),
);

class Silent extends StateMachine {
  @cmd act(): void {}
}
defineOperations(Silent, createTable('Silent', { act: ['cmd'] }));

const NAMES = ['first', 'second'] as const;

class Cluster {
  readonly machines = new Map<Replica, ReadonlyMap<string, Claims>>();
  readonly replicas: Replica[] = [];
  readonly #sequences = new Map<SessionId, number>();
  index = 0;
  time = 1_000;

  /** @param names In registration order, which must not matter. */
  join(names: readonly string[] = NAMES, hoard?: Hoard): Replica {
    const replica = new ActiveReplica(jsonCodec);
    const machines = new Map(names.map((name) => [name, new Claims()]));
    replica.register('silent', new Silent());
    for (const [name, machine] of machines) replica.register(name, machine);
    if (hoard) replica.register('hoard', hoard);
    this.machines.set(replica, machines);
    const [first] = this.replicas;
    if (first) replica.restore(first.snapshot());
    this.replicas.push(replica);
    return replica;
  }

  append(proposal: Proposal): Applied {
    this.index += 1;
    const entry = {
      index: this.index,
      term: 2,
      data: encodeTimestampedProposal(this.time, encodeProposal(proposal)),
    };
    const [applied, ...others] = this.replicas.map((replica) => replica.apply(entry));
    if (!applied) throw new Error('no replica has joined');
    for (const other of others) expect(other).toEqual(applied);
    return applied;
  }

  open(): SessionId {
    const session = this.append({ kind: 'open-session', timeoutMs: 5_000 }).index as SessionId;
    this.#sequences.set(session, 0);
    return session;
  }

  ask(session: SessionId, kind: 'command' | 'subscribe', machine: string, name: string, ...args: unknown[]) {
    const sequence = (this.#sequences.get(session) ?? 0) + 1;
    this.#sequences.set(session, sequence);
    const origin = { session, sequence, acknowledged: 0 };
    const encoded = call(machine, name, ...args);
    return this.append(
      kind === 'command' ? { kind, origin, calls: [encoded] } : { kind, origin, ...encoded },
    );
  }

  of(name: string, replica = this.replicas[0]): Claims {
    const machine = replica && this.machines.get(replica)?.get(name);
    if (!machine) throw new Error(`no ${name}`);
    return machine;
  }

  expectEqualStates(): void {
    const [first, ...others] = this.replicas;
    for (const other of others) expect(other.stateHash()).toBe(first?.stateHash());
  }
}

let world: Cluster;

beforeEach(() => {
  world = new Cluster();
  world.join();
  world.join([...NAMES].toReversed());
});

describe('a session that ends', () => {
  it.each<[string, (session: SessionId) => Proposal]>([
    ['closed by its client', (session) => ({ kind: 'close-session', session })],
    ['expired', (session) => ({ kind: 'expire-sessions', sessions: [session] })],
  ])('is reported to every machine, at the entry that ends it, %s', (_, ending) => {
    const [ann, bob] = [world.open(), world.open()];
    world.ask(ann, 'command', 'first', 'claim', 'a');
    world.ask(ann, 'command', 'second', 'claim', 'b');
    world.ask(bob, 'command', 'first', 'claim', 'c');
    world.time = 3_000;
    const { index } = world.append(ending(ann));
    expect([...world.of('first').owners]).toEqual([['c', bob]]);
    expect([...world.of('second').owners]).toEqual([]);
    for (const name of NAMES) {
      expect(world.of(name).calls).toMatchObject([{ session: ann, who: ann, index, term: 2, time: 3_000 }]);
    }
    const [one, other] = NAMES.map((name) => world.of(name).calls[0] as { chance: number });
    expect(one?.chance).not.toBe(other?.chance);
    world.expectEqualStates();
  });

  it('is reported to machines in a fixed order, however they were registered', () => {
    const ann = world.open();
    const byId = NAMES.toSorted((left, right) => machineId(left) - machineId(right));
    for (const name of NAMES) world.ask(ann, 'command', name, 'failAtEnd');
    const { effects } = world.append({ kind: 'close-session', session: ann });
    expect(effects?.map((effect) => 'machine' in effect && effect.machine)).toEqual(byId);
  });

  it('is reported once, however often it is ended, and never if it was not open', () => {
    const ann = world.open();
    world.append({ kind: 'close-session', session: ann });
    world.append({ kind: 'close-session', session: ann });
    world.append({ kind: 'expire-sessions', sessions: [ann, 77 as SessionId] });
    expect(world.of('first').calls).toHaveLength(1);
  });

  it('is not reported to a machine that is registered later', () => {
    const ann = world.open();
    world.append({ kind: 'close-session', session: ann });
    const late = new Claims();
    world.replicas[0]?.register('late', late);
    world.replicas.splice(1);
    world.append({ kind: 'close-session', session: ann });
    expect(late.calls).toEqual([]);
    const bob = world.open();
    world.append({ kind: 'close-session', session: bob });
    expect(late.calls).toMatchObject([{ session: bob }]);
  });

  it('has no subscriptions left: only other sessions receive events about its end', () => {
    const [ann, bob] = [world.open(), world.open()];
    world.ask(ann, 'subscribe', 'first', 'onReleased', 'a');
    const { index: id } = world.ask(bob, 'subscribe', 'first', 'onReleased', 'a');
    world.ask(ann, 'command', 'first', 'claim', 'a');
    const { index, notices } = world.append({ kind: 'close-session', session: ann });
    expect(notices?.map(({ kind }) => kind)).toEqual(['session-over', 'events']);
    const [left, ...more] = [...(world.replicas[0]?.subscriptions.all() ?? [])];
    expect(more).toEqual([]);
    expect(left).toMatchObject({ id, session: bob });
    expect(left?.pending.map(({ position, value }) => [position, jsonCodec.decode(value)])).toEqual([
      [{ index, ordinal: 0 }, ann],
    ]);
  });

  it('may have timers pending; timers that are due fire before it ends', () => {
    const [ann, bob] = [world.open(), world.open()];
    world.append({ kind: 'close-session', session: ann });
    world.time = 2_000;
    world.append({ kind: 'close-session', session: bob });
    expect(world.of('first').calls.slice(1)).toEqual([
      `later ${ann}`,
      expect.objectContaining({ session: bob }),
    ]);
  });
});

describe('an error thrown in sessionEnded()', () => {
  it('is reported as an effect; the session still ends, and other machines and sessions are not affected', () => {
    const [ann, bob] = [world.open(), world.open()];
    const { index: id } = world.ask(bob, 'subscribe', 'first', 'onReleased', 'a');
    world.ask(ann, 'command', 'first', 'failAtEnd');
    for (const name of NAMES) world.ask(ann, 'command', name, 'claim', 'a');
    const { effects, index, outcome } = world.append({ kind: 'close-session', session: ann });
    expect(getValue(outcome)).toBeUndefined();
    expect(effects).toEqual([
      {
        kind: 'session-end-failed',
        index,
        machine: 'first',
        session: ann,
        code: 'CommandRejected',
        message: 'first.sessionEnded: as planted',
      },
    ]);
    for (const name of NAMES)
      expect([...world.of(name).owners]).toEqual(name === 'first' ? [['a', ann]] : []);
    const [left] = [...(world.replicas[0]?.subscriptions.all() ?? [])];
    expect([left?.id, left?.pending.length]).toEqual([id, 0]);
    expect(getValue(world.ask(bob, 'command', 'first', 'claim', 'b').outcome)).toBe(true);
    expect(world.replicas.map((replica) => replica.sessions.get(ann))).toEqual([undefined, undefined]);
    world.expectEqualStates();
  });

  it('is also reported if it is a returned promise', () => {
    const ann = world.open();
    for (const replica of world.replicas) {
      const machine = world.of('first', replica);
      Object.defineProperty(machine, 'sessionEnded', { value: () => Promise.resolve(), enumerable: false });
    }
    const { effects } = world.append({ kind: 'close-session', session: ann });
    expect(effects).toMatchObject([
      { message: 'first.sessionEnded returned a promise: it must be synchronous' },
    ]);
  });
});

/** Holds many items for one session and releases them in batches. */
class Hoard extends StateMachine {
  held = 0;
  readonly calls: number[] = [];

  @cmd hold(count: number): void {
    this.held = count;
  }

  override sessionEnded(_session: SessionId, limit: number): 'more' | undefined {
    const released = Math.min(limit, this.held);
    this.held -= released;
    this.calls.push(released);
    return this.held > 0 ? 'more' : undefined;
  }
}
defineOperations(Hoard, createTable('Hoard', { hold: ['cmd', { kind: 'number' }] }));

describe('a session that holds a lot', () => {
  const subscriptions = (): number => [...(world.replicas[0]?.subscriptions.all() ?? [])].length;

  it('releases its subscriptions over several entries, then calls the machines; its commands are rejected at once', () => {
    const ann = world.open();
    for (let at = 0; at < 1_100; at++) world.ask(ann, 'subscribe', 'first', 'onReleased', `name ${at}`);
    world.append({ kind: 'close-session', session: ann });
    expect(subscriptions()).toBe(600);
    expect(world.replicas[0]?.nextDueMs).toBe(0);
    expect(world.ask(ann, 'command', 'first', 'claim', 'a').outcome).toMatchObject({
      code: 'SessionExpired',
    });
    expect(subscriptions()).toBe(580);
    world.join();
    world.append({ kind: 'advance-time' });
    expect(world.of('first').calls).toEqual([]);
    const { index } = world.append({ kind: 'advance-time' });
    expect(subscriptions()).toBe(0);
    expect(world.of('first').calls).toMatchObject([{ session: ann, index }]);
    expect(world.replicas[0]?.sessions.firstEnded).toBeUndefined();
    world.expectEqualStates();
  });

  it('is released by a machine in batches; machines that are done are not called again', () => {
    const hoards = world.replicas.map((replica) => {
      const hoard = new Hoard();
      replica.register('hoard', hoard);
      return hoard;
    });
    const ann = world.open();
    world.ask(ann, 'command', 'hoard', 'hold', 1_010);
    world.append({ kind: 'close-session', session: ann });
    const late = new Hoard();
    world.join(NAMES, late);
    for (let entry = 0; entry < 3; entry++) world.append({ kind: 'advance-time' });
    for (const { calls } of [...hoards, late]) expect(calls).toEqual([500, 500, 10]);
    for (const name of NAMES) expect(world.of(name).calls).toHaveLength(1);
    world.expectEqualStates();
  });
});

describe('a group restored from a backup', () => {
  it('releases what it holds for old sessions at the first entry', async () => {
    const ann = world.open();
    world.ask(ann, 'command', 'first', 'claim', 'a');
    const image = world.replicas[0]?.snapshot() ?? new Uint8Array(0);
    async function* whole(): AsyncGenerator<Uint8Array> {
      yield image;
    }
    const restored = new Cluster();
    for (const names of [NAMES, [...NAMES].toReversed()]) {
      const replica = restored.join(names);
      await replica.restoreFrom(removeSessions(whole(), 500, replica.sections));
    }
    restored.index = 500;
    expect([...restored.of('first').owners]).toEqual([['a', ann]]);
    const again = restored.join();
    expect(again.appliedIndex).toBe(500);
    const { index } = restored.append({ kind: 'advance-time' });
    expect([...restored.of('first').owners]).toEqual([]);
    expect(restored.of('first').calls).toMatchObject([{ session: ann, index }]);
    restored.append({ kind: 'advance-time' });
    expect(restored.of('first').calls).toHaveLength(1);
    restored.expectEqualStates();
  });

  it('does not confuse them with a session requested without a timeout', () => {
    const session = world.append({ kind: 'open-session', timeoutMs: 0 }).index as SessionId;
    world.join();
    world.append({ kind: 'advance-time' });
    expect(world.replicas.map((replica) => replica.sessions.get(session)?.timeoutMs)).toEqual([1, 1, 1]);
  });
});

interface Step {
  readonly kind: 'open' | 'claim' | 'failAtEnd' | 'close' | 'expire' | 'pass' | 'join';
  readonly who: number;
  readonly name: string;
}

const anyStep: fc.Arbitrary<Step> = fc.record({
  kind: fc.constantFrom('open', 'claim', 'claim', 'claim', 'failAtEnd', 'close', 'expire', 'pass', 'join'),
  who: fc.nat(6),
  name: fc.constantFrom('a', 'b', 'c', 'd'),
});

it(
  'names are released unless sessionEnded() fails, as in a plain map, whatever ends, fails or is restored in between',
  { tags: 'slow' },
  async () => {
    await fc.assert(
      fc.property(fc.array(anyStep, { maxLength: 60 }), (steps) => {
        world = new Cluster();
        world.join();
        world.join([...NAMES].toReversed());
        let alive: SessionId[] = [world.open()];
        const twin = new Map<string, SessionId>();
        const failing = new Set<SessionId>();
        const end = (gone: readonly SessionId[]): void => {
          alive = alive.filter((session) => !gone.includes(session));
          for (const [name, owner] of twin)
            if (gone.includes(owner) && !failing.has(owner)) twin.delete(name);
        };
        for (const { kind, name, who } of steps) {
          world.time += 40;
          const session = alive[who % Math.max(1, alive.length)];
          if (kind === 'open') alive.push(world.open());
          else if (kind === 'pass') world.append({ kind: 'advance-time' });
          else if (kind === 'join' && world.replicas.length < 5) world.join();
          else if (session === undefined) continue;
          else if (kind === 'failAtEnd') {
            world.ask(session, 'command', 'first', 'failAtEnd');
            failing.add(session);
          } else if (kind === 'claim') {
            const { outcome } = world.ask(session, 'command', 'first', 'claim', name);
            expect(getValue(outcome)).toBe(!twin.has(name));
            if (!twin.has(name)) twin.set(name, session);
          } else if (kind === 'close') {
            world.append({ kind: 'close-session', session });
            end([session]);
          } else if (kind === 'expire') {
            const sessions = alive.slice(who % alive.length);
            world.append({ kind: 'expire-sessions', sessions });
            end(sessions);
          }
          for (const replica of world.replicas) expect(world.of('first', replica).owners).toEqual(twin);
        }
        world.expectEqualStates();
      }),
      { numRuns: 100 },
    );
  },
);
