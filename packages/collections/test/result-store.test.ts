import { simulate, testMachine } from 'decoraft/testing';
import { expect, it } from 'vitest';
import { seeds } from '../../../test/support/seeds.js';
import { sleep } from '../src/calls.js';
import { Cache, IdempotencyKeys } from '../src/client.js';
import { ResultStore } from '../src/index.js';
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

it.each(seeds(1))('all callers of a key receive one result while nodes fail: seed %i', async (seed) => {
  const results = new Map<number, number>();
  await simulate({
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
});
