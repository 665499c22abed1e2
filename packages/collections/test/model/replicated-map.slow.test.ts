import type { SessionId, SubscriptionId } from 'decoraft/internal/protocol';
import * as fc from 'fast-check';
import { beforeEach, describe, expect, it } from 'vitest';
import { type MapChange, type MapPage, ReplicatedMap, type SetOptions } from '../../src/index.js';
import { anyData } from '../support/any-data.js';
import { MachineLog } from '../support/machine-log.js';
import { MapTwin } from '../support/map-twin.js';
import { scaled } from '../../../../test/support/seeds.js';

const KEYS = ['', 'a', 'a/', 'a/1', 'a/2', 'a/2/x', 'b', 'b/1', '\u{1f600}', '__proto__'] as const;
const PREFIXES = ['', 'a', 'a/', 'a/2', 'b/', 'c'] as const;

const anyKey = fc.constantFrom(...KEYS);
const anyOptions: fc.Arbitrary<SetOptions> = fc.record(
  { ttlMs: fc.integer({ min: 1, max: 300 }), ephemeral: fc.boolean() },
  { requiredKeys: [] },
);

/** `who` and `which` select an existing session or watch, modulo their number. */
const anyStep = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant('set'),
      who: fc.nat(4),
      key: anyKey,
      value: anyData,
      options: anyOptions,
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('compareAndSet'),
      who: fc.nat(4),
      key: anyKey,
      expected: fc.option(anyData, { nil: undefined }),
      value: anyData,
      options: anyOptions,
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('setIfVersion'),
      who: fc.nat(4),
      key: anyKey,
      /** Added to the current version. */
      offset: fc.constantFrom(0, 0, 1, -1),
      value: anyData,
      options: anyOptions,
    }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('delete'), who: fc.nat(4), key: anyKey }) },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('deleteIfVersion'),
      who: fc.nat(4),
      key: anyKey,
      offset: fc.constantFrom(0, 1),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant('touch'),
      who: fc.nat(4),
      key: anyKey,
      ttlMs: fc.option(fc.integer({ min: 1, max: 300 }), { nil: undefined }),
    }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('wait'), durationMs: fc.nat(120) }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('pass'), durationMs: fc.nat(120) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('clear'), who: fc.nat(4) }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('open'), who: fc.nat(4) }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('end'), who: fc.nat(4) }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('join') }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('listen'), who: fc.nat(4), key: anyKey }) },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('watch'),
      who: fc.nat(4),
      prefix: fc.constantFrom(...PREFIXES),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('unwatch'), who: fc.nat(4), which: fc.nat(6) }) },
);
type Step = typeof anyStep extends fc.Arbitrary<infer One> ? One : never;

interface Listening {
  readonly session: SessionId;
  readonly subscription: SubscriptionId;
  readonly matches: (change: MapChange) => boolean;
  readonly expected: MapChange[];
}

interface Watch {
  readonly id: number;
  readonly session: SessionId;
  readonly prefix: string;
}

/** A replicated map and its model, which receive the same calls. */
class Pair {
  readonly log = new MachineLog(() => new ReplicatedMap());
  readonly twin = new MapTwin((change) => {
    for (const { expected, matches } of this.#listening) if (matches(change)) expected.push(change);
  });
  #sessions: SessionId[] = [this.log.open(), this.log.open()];
  #listening: Listening[] = [];
  #watches: Watch[] = [];

  assertEqual(): void {
    const { log, twin } = this;
    const entries = twin.shown();
    expect(log.query('size')).toBe(entries.length);
    for (const key of KEYS) {
      expect(log.query('get', key)).toEqual(twin.entries.get(key)?.value);
      expect(log.query('has', key)).toBe(twin.entries.has(key));
      expect(log.query('getEntry', key)).toEqual(entries.find((entry) => entry.key === key));
    }
    for (const prefix of PREFIXES) {
      const expected = entries.filter(({ key }) => key.startsWith(prefix));
      for (const limit of [1, 2, 1_000]) expect(this.#pages(prefix, limit)).toEqual(expected);
    }
    for (const { expected, subscription } of this.#listening)
      expect(log.received(subscription)).toEqual(expected);
    // All entries share one timer, which may be left over from a deleted entry.
    expect(log.timers).toBeLessThanOrEqual(1);
    if (entries.some(({ expiresAtMs }) => expiresAtMs !== undefined)) expect(log.timers).toBe(1);
    log.assertAgreement();
  }

  /** Writes every key after a restore, which reveals errors in recomputed indexes. */
  shake(): void {
    this.take({ kind: 'join' });
    for (const [at, key] of KEYS.entries()) {
      const options = at % 2 === 0 ? { ephemeral: true } : {};
      this.take({ kind: 'set', who: at % 2, key, value: at, options });
    }
    this.take({ kind: 'end', who: 0 });
  }

  #pages(prefix: string, limit: number): unknown {
    const found: unknown[] = [];
    let after: { after?: string } = {};
    for (;;) {
      const { entries, next } = this.log.query('entriesPage', { prefix, limit, ...after }) as MapPage;
      const { keys, next: nextKey } = this.log.query('keysPage', { prefix, limit, ...after }) as {
        readonly keys: readonly string[];
        readonly next?: string;
      };
      expect(keys).toEqual(entries.map(({ key }) => key));
      expect(nextKey).toBe(next);
      expect(entries.length).toBeLessThanOrEqual(limit);
      found.push(...entries);
      if (next === undefined) return found;
      after = { after: next };
    }
  }

  #who(who: number): SessionId {
    const session = this.#sessions[who % this.#sessions.length];
    if (session === undefined) throw new Error('no session is open');
    return session;
  }

  take(step: Step): void {
    const { log, twin } = this;
    twin.index = log.index + 1;
    if (step.kind === 'wait') return log.wait(step.durationMs);
    if (step.kind === 'join') return log.join();
    if (step.kind === 'pass') {
      log.pass(step.durationMs);
      return twin.advance(log.timeMs);
    }
    twin.advance(log.timeMs);
    if (step.kind === 'open') return void this.#sessions.push(log.open());
    const session = this.#who(step.who);
    switch (step.kind) {
      case 'set':
        expect(log.command(session, 'set', step.key, step.value, step.options)).toEqual(
          twin.set(session, step.key, step.value, step.options),
        );
        return;
      case 'compareAndSet': {
        const { expected, key, options, value } = step;
        const isEqual = twin.isEqual(key, expected);
        expect(log.command(session, 'compareAndSet', key, expected, value, options)).toBe(isEqual);
        if (isEqual) twin.set(session, key, value, options);
        return;
      }
      case 'setIfVersion': {
        const { key, offset, options, value } = step;
        const version = twin.getVersion(key) + offset;
        const set = log.command(session, 'setIfVersion', key, version, value, options);
        if (offset === 0) twin.set(session, key, value, options);
        expect(set).toBe(offset === 0 ? twin.getVersion(key) : undefined);
        return;
      }
      case 'delete':
        expect(log.command(session, 'delete', step.key)).toEqual(twin.remove(step.key, 'deleted'));
        return;
      case 'deleteIfVersion': {
        const version = twin.getVersion(step.key);
        const isThere = version > 0 && step.offset === 0;
        expect(log.command(session, 'deleteIfVersion', step.key, version + step.offset)).toBe(isThere);
        if (isThere) twin.remove(step.key, 'deleted');
        return;
      }
      case 'touch': {
        const args: readonly unknown[] = step.ttlMs === undefined ? [step.key] : [step.key, step.ttlMs];
        expect(log.command(session, 'touch', ...args)).toBe(twin.touch(step.key, step.ttlMs));
        return;
      }
      case 'clear':
        expect(log.command(session, 'clear')).toBe(twin.clear());
        return;
      case 'end':
        return this.#end(session);
      case 'listen':
        return this.#listen(session, 'onChanged', step.key, ({ key }) => key === step.key);
      case 'watch':
        return this.#watch(session, step.prefix);
      default:
        return this.#unwatch(session, step.which);
    }
  }

  #listen(session: SessionId, event: string, parameter: string, matches: Listening['matches']): void {
    const subscription = this.log.subscribe(session, event, parameter);
    this.#listening = [...this.#listening, { session, subscription, matches, expected: [] }];
  }

  /** Watches first and subscribes second: changes in between are not delivered. */
  #watch(session: SessionId, prefix: string): void {
    const id = this.log.command(session, 'watch', prefix) as number;
    this.#watches.push({ id, session, prefix });
    this.#listen(session, 'onPrefixChanged', prefix, ({ key }) => {
      return key.startsWith(prefix) && this.#watches.some((watch) => watch.prefix === prefix);
    });
  }

  #unwatch(session: SessionId, which: number): void {
    const watch = this.#watches[which % Math.max(1, this.#watches.length)];
    if (!watch) return this.log.pass(0);
    const isOwn = watch.session === session;
    expect(this.log.command(session, 'unwatch', watch.id)).toBe(isOwn);
    if (isOwn) this.#watches = this.#watches.filter((other) => other !== watch);
  }

  #end(session: SessionId): void {
    if (this.#sessions.length === 1) return this.log.pass(0);
    this.#sessions = this.#sessions.filter((other) => other !== session);
    this.log.end(session);
    this.#watches = this.#watches.filter((watch) => watch.session !== session);
    this.#listening = this.#listening.filter((listening) => listening.session !== session);
    this.twin.end([session]);
  }
}

describe('a replicated map', () => {
  it(
    'behaves like a plain map, with expiry, sessions, pages, watches and restores',
    { tags: 'sampled' },
    async () => {
      await fc.assert(
        fc.property(fc.array(anyStep, { maxLength: 60 }), (steps) => {
          const pair = new Pair();
          for (const step of steps) pair.take(step);
          pair.assertEqual();
          pair.shake();
          pair.assertEqual();
        }),
        { numRuns: scaled(150) },
      );
    },
  );

  it('publishes changes of a prefix while the watching session is open, but not those caused by its end', () => {
    const log = new MachineLog(() => new ReplicatedMap());
    const [ann, bob] = [log.open(), log.open()];
    const received = log.subscribe(bob, 'onPrefixChanged', 'a/');
    log.command(ann, 'set', 'a/1', 'unheard');
    log.command(ann, 'watch', 'a/');
    log.join();
    log.command(ann, 'set', 'a/2', 'heard', { ephemeral: true });
    const version = log.index;
    log.command(bob, 'watch', 'a');
    log.end(ann);
    log.command(bob, 'set', 'a/3', 'unheard');
    expect(log.received(received)).toEqual([{ kind: 'set', key: 'a/2', value: 'heard', version }]);
    expect(log.query('has', 'a/2')).toBe(false);
    log.assertAgreement();
  });

  it('publishes to prefixes in a fixed order, whichever was watched first', () => {
    const log = new MachineLog(() => new ReplicatedMap());
    const session = log.open();
    for (const prefix of ['a/', 'a']) log.subscribe(session, 'onPrefixChanged', prefix);
    const first = log.command(session, 'watch', 'a/');
    log.command(session, 'watch', 'a');
    log.command(session, 'watch', 'a/');
    log.command(session, 'unwatch', first);
    log.join();
    // The log checks that all replicas publish the same events in the same order.
    log.command(session, 'set', 'a/1', 1);
    log.assertAgreement();
  });

  it('removes the entries of an ended session in key order', () => {
    const log = new MachineLog(() => new ReplicatedMap());
    const [ann, bob] = [log.open(), log.open()];
    log.command(bob, 'watch', '');
    const received = log.subscribe(bob, 'onPrefixChanged', '');
    for (const key of ['c', 'a', 'b']) log.command(ann, 'set', key, 1, { ephemeral: true });
    log.command(bob, 'set', 'a', 1);
    log.command(ann, 'set', 'a', 2, { ephemeral: true });
    log.command(bob, 'set', 'b', 2);
    log.end(ann);
    const removed = log.received(received).slice(-2) as readonly MapChange[];
    expect(removed.map(({ key, kind }) => [kind, key])).toEqual([
      ['removed', 'a'],
      ['removed', 'c'],
    ]);
    expect(log.query('get', 'b')).toBe(2);
  });

  it.each<[string, string, readonly unknown[]]>([
    ['a long key', 'set', ['k'.repeat(1_025), 1]],
    ['a long prefix', 'watch', ['k'.repeat(1_025)]],
    ['a time to live of 0', 'set', ['a', 1, { ttlMs: 0 }]],
    ['an infinite time to live', 'set', ['a', 1, { ttlMs: Infinity }]],
    ['a negative time to live', 'touch', ['a', -1]],
  ])('rejects %s without any change', (_, name, args) => {
    const log = new MachineLog(() => new ReplicatedMap());
    const session = log.open();
    const before = { ttlMs: 50 };
    log.command(session, 'set', 'a', 'kept', before);
    expect(() => log.command(session, name, ...args)).toThrow(expectData('InvalidArgument'));
    expect([log.query('get', 'a'), log.query('size'), log.timers]).toEqual(['kept', 1, 1]);
    log.pass(50);
    expect(log.query('size')).toBe(0);
  });

  it("rejects a direct call of a timer's command", () => {
    const log = new MachineLog(() => new ReplicatedMap());
    expect(() => log.command(log.open(), 'expire')).toThrow('expire is internal');
  });

  it.each([0, 1_001, 1.5])('rejects a page of %d entries', (limit) => {
    const log = new MachineLog(() => new ReplicatedMap());
    expect(() => log.query('entriesPage', { limit })).toThrow(expectData('InvalidArgument'));
    expect(() => log.query('keysPage', { limit })).toThrow(expectData('InvalidArgument'));
  });

  describe('with thousands of entries that expire together', () => {
    const COUNT = 5_000;
    const key = (at: number): string => `key ${String(at).padStart(4, '0')}`;
    let log: MachineLog;
    let session: SessionId;

    beforeEach(() => {
      log = new MachineLog(() => new ReplicatedMap());
      session = log.open();
      for (let at = 0; at < COUNT; at++) log.command(session, 'set', key(at), at, { ttlMs: 100 });
      log.command(session, 'set', 'kept', 1);
      log.takeNotifications();
    });

    it('hides all of them at once and removes 2,000 per entry, even if restored in between', () => {
      const removed: number[] = [];
      log.wait(100);
      for (let entry = 0; entry < 5; entry++) {
        log.pass(entry === 1 ? 0 : 25);
        expect([log.query('size'), log.query('has', key(4_999)), log.query('get', key(4_999))]).toEqual([
          1,
          false,
          undefined,
        ]);
        expect(log.query('keysPage')).toEqual({ keys: ['kept'] });
        removed.push(log.takeNotifications().length);
        if (entry === 0) log.join();
      }
      expect(removed).toEqual([2_000, 0, 2_000, 1_000, 0]);
      expect(log.timers).toBe(0);
      log.assertAgreement();
    });

    it('publishes the expiry of an entry before it is set again', () => {
      log.pass(100);
      log.takeNotifications();
      expect(log.command(session, 'setIfVersion', key(4_999), 0, 'new')).toBeGreaterThan(0);
      expect(log.takeNotifications()).toMatchObject([
        { kind: 'removed', key: key(4_999), reason: 'expired' },
        { kind: 'set', key: key(4_999), value: 'new' },
      ]);
      log.pass(25);
      log.pass(25);
      expect(log.query('get', key(4_999))).toBe('new');
    });

    it('is empty as soon as it is cleared, and publishes the removals over several commands', () => {
      expect(log.command(session, 'clear')).toBe(COUNT + 1);
      expect(log.query('size')).toBe(0);
      expect(log.takeNotifications().length).toBe(2_000);
      log.command(session, 'set', key(4_999), 'new');
      expect(log.takeNotifications()).toMatchObject([
        { kind: 'removed', reason: 'deleted' },
        { kind: 'set' },
      ]);
      for (let entry = 0; entry < 3; entry++) log.pass(25);
      expect(log.takeNotifications().length).toBe(COUNT - 2_000);
      expect(log.query('keysPage')).toEqual({ keys: [key(4_999)] });
      log.assertAgreement();
    });
  });

  it('keeps an entry while it is touched in time', () => {
    const log = new MachineLog(() => new ReplicatedMap());
    const session = log.open();
    log.command(session, 'set', 'a', 1, { ttlMs: 100 });
    for (let round = 0; round < 5; round++) {
      log.pass(90);
      expect(log.command(session, 'touch', 'a')).toBe(true);
    }
    log.pass(99);
    expect(log.query('has', 'a')).toBe(true);
    log.pass(1);
    expect(log.query('has', 'a')).toBe(false);
  });
});

function expectData(code: string): Error {
  return expect.objectContaining({ data: expect.objectContaining({ code }) as unknown }) as Error;
}
