import { simulateWith } from 'decoraft/internal/testing';
import { testMachine } from 'decoraft/testing';
import { expect, it } from 'vitest';
import { createRandom, scaled, seeds } from '../../../test/support/seeds.js';
import { sleep } from '../src/support/calls.js';
import { RateLimiter } from '../src/client.js';
import { RateLimits } from '../src/index.js';
import { runScenario } from './support/scenario.js';

it.each(['sliding-window', 'token-bucket'] as const)(
  '%s keeps its limit, and retryAfterMs is exact',
  { tags: 'sampled' },
  (algorithm) => {
    const limits = testMachine(new RateLimits());
    const random = createRandom();
    const take = (cost: number) => limits.take('key', { algorithm, limit: 7, windowMs: 1_000 }, cost, 1);
    const timesMs: number[] = [];
    for (let step = 0; step < scaled(100); step++) {
      limits.$advance(Math.floor(random() * 200));
      const cost = 1 + Math.floor(random() * 3);
      let grant = take(cost);
      if (grant.granted === 0) {
        expect(timesMs.filter((timeMs) => timeMs > limits.$time - 2_000).length + cost).toBeGreaterThan(7);
        limits.$advance(grant.retryAfterMs - 1);
        expect(take(cost).granted).toBe(0);
        limits.$advance(1);
        grant = take(cost);
      }
      expect(grant.granted).toBeGreaterThanOrEqual(cost);
      timesMs.push(...Array.from({ length: grant.granted }, () => limits.$time));
      const getAllowed = (spanMs: number) =>
        7 + (algorithm === 'token-bucket' ? (7 * spanMs) / 1_000 : 7 * Math.floor(spanMs / 1_000));
      expect(timesMs.filter((timeMs, at) => timesMs.length - at > getAllowed(limits.$time - timeMs))).toEqual(
        [],
      );
    }
    limits.$advance(3_000);
    limits.take('other', { algorithm, limit: 1, windowMs: 1 }, 1, 0);
    expect(limits.size()).toBe(1);
  },
);

it('a token bucket is exact, although limit times window exceeds 2^53', () => {
  const limits = testMachine(new RateLimits());
  // 1 TB in a month.
  const policy = { algorithm: 'token-bucket', limit: 999_999_999_989, windowMs: 2_592_000_001 } as const;
  const random = createRandom();
  let left: number = policy.limit;
  for (let step = 0; step < 200; step++) {
    const cost = 1 + Math.floor(random() * 4e9);
    expect(limits.take('key', policy, cost, 0).remaining).toBe((left -= cost));
  }
  expect(limits.countFree('key', policy)).toBe(left);
  expect(limits.take('key', policy, left, 0)).toMatchObject({ granted: left, remaining: 0 });
  expect(limits.take('key', policy, 1, 0)).toMatchObject({ granted: 0, retryAfterMs: 1 });
  limits.$advance(1);
  expect(limits.countFree('key', policy)).toBe(385);
});

it('a limiter that has filled the machine does not starve another', { tags: 'slow' }, () => {
  const usage = { slots: [], debt: 0, updatedAtMs: 0, blockedUntilMs: 0, expiresAtMs: 2 ** 50 };
  const usages = new Map(Array.from({ length: 1_000_000 }, (_, at) => [`["api",1000]${at}`, usage]));
  const machine = new RateLimits();
  const limits = testMachine(machine);
  // A million commands would take a minute.
  Object.assign(machine, { usages });
  machine['$rebuildIndexes']();
  const take = (key: string) =>
    limits.take(key, { algorithm: 'token-bucket', limit: 1, windowMs: 1_000 }, 1, 0);
  expect(() => take('["api",1000]new')).toThrow('["api",1000] has 1000000 of 1000000 active keys');
  expect(take('["logins",1000]ada').granted).toBe(1);
});

it('a hot key costs few commits, and a cold key loses no permits to the reserve', () =>
  runScenario(async ({ client }) => {
    const limiter = new RateLimiter(client, 'limits', 'api', {
      limit: 1_000,
      windowMs: 60_000,
      reserve: 100,
    });
    for (const remaining of [999, 998, 997]) {
      expect(await limiter.consume('cold')).toMatchObject({ remaining });
      await sleep(1_500);
    }
    let allowed = 0;
    for (let count = 0; count < 3_000; count++) if ((await limiter.consume('hot')).isAllowed) allowed++;
    expect(allowed).toBe(1_000);
    expect((await client.info()).commitIndex).toBeLessThan(50);
    await limiter.reset('hot');
    expect(await limiter.consume('hot')).toMatchObject({ isAllowed: true });
  }));

it.each(['sliding-window', 'token-bucket'] as const)(
  '%s is read without consuming, and a block outlasts its window',
  (algorithm) =>
    runScenario(async ({ client }) => {
      const limiter = new RateLimiter(client, 'limits', 'api', { algorithm, limit: 3, windowMs: 3_000 });
      expect(await limiter.remaining('ada')).toBe(3);
      await limiter.consume('ada');
      expect([await limiter.remaining('ada'), await limiter.remaining('ada')]).toEqual([2, 2]);
      await limiter.block('ada', 12_000);
      await sleep(10_000);
      // A new key deletes the expired ones.
      await limiter.consume('bob');
      expect([await limiter.remaining('ada'), (await limiter.consume('ada')).isAllowed]).toEqual([0, false]);
      await sleep(2_500);
      expect([await limiter.remaining('ada'), (await limiter.consume('ada')).isAllowed]).toEqual([3, true]);
    }),
);

it.each(seeds(1))(
  'all clients together stay within the limit while nodes fail: seed %i',
  { tags: 'slow' },
  async (seed) => {
    let allowed = 0;
    await simulateWith({
      seed,
      machines: { limits: () => new RateLimits() },
      workload: async ({ client, round }) => {
        const limiter = new RateLimiter(client, 'limits', 'api', {
          limit: 30,
          windowMs: 1e10,
          reserve: round % 3,
        });
        const results = await Promise.allSettled([1, 2, 3, 4].map(() => limiter.consume('key')));
        allowed += results.filter((result) => result.status === 'fulfilled' && result.value.isAllowed).length;
      },
      durationMs: 8_000,
      thinkMs: 200,
      settings: { snapshotEntries: 20, snapshotTailEntries: 5 },
    });
    expect(allowed).toBeGreaterThan(0);
    expect(allowed).toBeLessThanOrEqual(30);
  },
);
