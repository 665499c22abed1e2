import { simulateWith } from 'decoraft/internal/testing';
import { testMachine } from 'decoraft/testing';
import { expect, it, vi } from 'vitest';
import { seeds } from '../../../test/support/seeds.js';
import { sleep } from '../src/support/calls.js';
import { Cache, IdempotencyKeys } from '../src/client.js';
import { ResultStore } from '../src/index.js';
import { addScope } from '../src/results/store-scopes.js';
import { MachineLog } from './support/machine-log.js';
import { MORTAL, runScenario } from './support/scenario.js';

it('a cache keeps its limits of entries, bytes and time', () =>
  runScenario(async ({ client }) => {
    const cache = new Cache(client, 'store', { maxEntries: 2, maxBytes: 400, ttlMs: 2_000 });
    const read = () => Promise.all(['a', 'b', 'c'].map((key) => cache.get(key)));
    for (const key of ['a', 'b', 'c']) await cache.set(key, key);
    await expect(cache.set('c', 'x'.repeat(200))).rejects.toThrow('raise maxBytes');
    expect(await read()).toEqual([undefined, 'b', 'c']);
    await cache.set('c', 'x'.repeat(125), { ttlMs: 500 });
    expect(await cache.usage()).toMatchObject({ entries: 1 });
    await sleep(800);
    expect(await cache.usage()).toEqual({ entries: 0, bytes: 0 });
  }));

it('one caller loads, however long it takes; errors and invalidated loads are not stored', () =>
  runScenario(async ({ client }) => {
    const open = () => new Cache(client, 'store', { leaseMs: 600 });
    let loads = 0;
    const load = () => sleep(2_000).then(() => ++loads);
    const cache = open();
    await expect(cache.getOrLoad('a', () => Promise.reject(new Error('down')))).rejects.toThrow('down');
    expect(await Promise.all([cache, cache, open()].map((each) => each.getOrLoad('a', load)))).toEqual([
      1, 1, 1,
    ]);
    const outdated = cache.getOrLoad('b', load);
    await sleep(500);
    await open().delete('b');
    expect([await outdated, await cache.get('b')]).toEqual([2, undefined]);
  }));

it('by default, one scope has room for more than a day of one idempotency key per second', () =>
  runScenario(async ({ client }) => {
    const command = vi.spyOn(client, 'command');
    await new IdempotencyKeys(client, 'store').run('a', () => 0);
    const policy = command.mock.calls[0]![0].args.at(-1) as { maxEntries: number; ttlMs: number };
    // A scope may fill half of the store.
    expect(policy.maxEntries / 2 / (policy.ttlMs / 1_000)).toBeGreaterThan(5);
  }));

it('a key passes from a dead process to the next, is replayed, and is never evicted', () =>
  runScenario(async ({ client, spawn }) => {
    const options = { leaseMs: 1_000, maxEntries: 1, ttlMs: 5_000 };
    const child = spawn(
      (own) => new IdempotencyKeys(own, 'store', options).run('a', () => sleep(1e6)),
      MORTAL,
    );
    await sleep(4_000);
    const keys = new IdempotencyKeys(client, 'store', options);
    await expect(keys.run('a', () => 0)).rejects.toMatchObject({ reason: 'pending' });
    child.kill();
    const patient = new IdempotencyKeys(client, 'store', { ...options, waitMs: 3_000 });
    expect(await patient.run('a', ({ attempt }) => attempt)).toBe(2);
    await expect(keys.run('a', () => 0, { fingerprint: 'x' })).rejects.toMatchObject({ reason: 'mismatch' });
    await expect(keys.run('b', () => 0)).rejects.toThrow('the store is full');
    await expect(new Cache(client, 'store').set('b', 0)).rejects.toThrow('cannot share');
    expect(await keys.run('a', () => 0)).toBe(2);
    await sleep(5_500);
    await keys.run('a', () => undefined);
    expect(await keys.run('a', () => 1)).toBeUndefined();
    await keys.forget('a');
    await expect(keys.run('a', () => keys)).rejects.toThrow('the work ran');
  }));

it(
  'a result that cannot be stored is an error for duplicates too, and the work does not run again',
  { tags: 'slow' },
  () =>
    runScenario(async ({ client }) => {
      const keys = new IdempotencyKeys(client, 'store', { leaseMs: 500 });
      const circular: unknown[] = [];
      circular.push(circular);
      for (const [key, result] of Object.entries({ keys, circular, large: new Uint8Array(2 ** 26) })) {
        let runs = 0;
        for (const _ of [1, 2]) {
          await expect(keys.run(key, () => (runs++, result))).rejects.toThrow('its result cannot be stored');
          await sleep(1_000);
        }
        expect(runs).toBe(1);
      }
    }),
);

it('work that never returns is aborted, and counts as an interrupted attempt', () =>
  runScenario(async ({ client }) => {
    const keys = new IdempotencyKeys(client, 'store', { leaseMs: 600, timeoutMs: 2_000, waitMs: 1_500 });
    const signals: AbortSignal[] = [];
    const hung = keys.run('a', ({ signal }) => new Promise(() => signals.push(signal)));
    await expect(hung).rejects.toMatchObject({ code: 'DeadlineExceeded' });
    expect(signals).toMatchObject([{ aborted: true }]);
    expect(await keys.run('a', ({ attempt }) => attempt)).toBe(2);
  }));

it('a loader that never returns is replaced, and no caller waits for a series of them', () =>
  runScenario(async ({ client }) => {
    const read = (load: () => Promise<number>, timeoutMs = 2_000) =>
      new Cache<number>(client, 'store', { leaseMs: 600, timeoutMs }).getOrLoad('a', load).catch(String);
    const hung = read(() => new Promise(() => undefined), 3_000);
    await sleep(200);
    expect(await Promise.all([hung, read(async () => 1, 100), read(async () => 2, 3_000)])).toEqual([
      expect.stringContaining('has not ended after 3000 ms'),
      expect.stringContaining('other processes have not loaded it'),
      2,
    ]);
  }));

it.each([
  [{ maxEntries: 8 }, [4, 2, 1]],
  [{ maxBytes: 8_000 }, [4, 2, 1]],
])('one scope leaves room for the others: %o', (limits, counts) =>
  runScenario(async ({ client }) => {
    const keys = new IdempotencyKeys(client, 'store', limits);
    const fill = async (scope: string): Promise<number> => {
      for (let count = 0; ; count++) {
        const result = await keys.run(scope + count, () => new Uint8Array(1_000), { scope }).catch(String);
        if (typeof result === 'string') return result.includes('its scope has too many') ? count : NaN;
      }
    };
    expect([await fill('eve'), await fill('ada'), await fill('bob')]).toEqual(counts);
    for (const key of ['eve0', 'eve1', 'eve2']) await keys.forget(key);
    expect(await keys.run('eve4', () => 'room', { scope: 'eve' })).toBe('room');
  }),
);

it('scopes are limited, also on a replica that starts from a snapshot', () => {
  const log = new MachineLog(() => new ResultStore());
  const policy = { ttlMs: 9_000, maxEntries: 4, maxBytes: 999, mayEvict: false };
  const claim = (key: string) => log.command(session, 'claim', key, addScope('', 'eve'), 100, policy);
  const session = log.open();
  for (const key of ['a', 'b']) claim(key);
  log.join();
  expect(() => claim('c')).toThrow('the scope has 2 keys');
});

it('only the latest claim stores a value', () => {
  const store = testMachine(new ResultStore());
  const policy = { ttlMs: 9_000, maxEntries: 9, maxBytes: 999, mayEvict: false };
  const [first = 0, second = 0] = [1, 2].map(() => {
    const claim = store.claim('a', '', 100, policy);
    store.$advance(100);
    return claim.kind === 'claimed' ? claim.token : 0;
  });
  store.abandon('a', first);
  expect([store.extend('a', first, 100, policy), store.complete('a', first, 1, policy)]).toEqual([
    false,
    false,
  ]);
  expect([store.complete('a', second, 2, policy), store.get('a')]).toEqual([true, 2]);
});

it('an attempt that throws does not hide an earlier, interrupted one', () => {
  const store = testMachine(new ResultStore());
  const policy = { ttlMs: 9_000, maxEntries: 9, maxBytes: 999, mayEvict: false };
  store.claim('a', '', 100, policy);
  store.$advance(100);
  const second = store.claim('a', '', 100, policy);
  store.abandon('a', second.kind === 'claimed' ? second.token : 0);
  expect(store.claim('a', '', 100, policy)).toMatchObject({ attempt: 3 });
});

it.each(seeds(1))(
  'all callers of a key receive one result while nodes fail: seed %i',
  { tags: 'slow' },
  async (seed) => {
    const results = new Map<number, number>();
    await simulateWith({
      seed,
      machines: { store: () => new ResultStore() },
      workload: async ({ client, round }) => {
        const keys = new IdempotencyKeys(client, 'store', { leaseMs: 300, waitMs: 1_000, ttlMs: 1e10 });
        const result = await keys.run(`${round}`, ({ token }) => sleep(150).then(() => token));
        expect(result).toBe(results.get(round) ?? result);
        results.set(round, result);
      },
      clients: 3,
      durationMs: 8_000,
      settings: { snapshotEntries: 20, snapshotTailEntries: 5 },
    });
    expect(results.size).toBeGreaterThan(0);
  },
);
