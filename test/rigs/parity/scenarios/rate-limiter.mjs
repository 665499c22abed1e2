import { once } from 'node:events';
import { RateLimiter } from '@decoraft/collections/client';
import { rateLimit } from '@decoraft/collections/express';
import express from 'express';
import { findMethods, outcome, sleep } from '../observe.mjs';

export const pages = ['docs/jobs/api.md'];

/** `take` returns whether a request is allowed, or `'error'`. `cut` makes the store unreachable. */
export const setUp = {
  async theirs(world) {
    const flexible = await import('rate-limiter-flexible');
    const storeClient = await world.connectRedis();
    const create = (options) =>
      new flexible.RateLimiterRedis({ storeClient, points: 2, duration: 60, ...options });
    const take = (limiter, cost) =>
      limiter.consume('ada', cost).then(
        () => true,
        (refusal) => refusal instanceof Error && 'error',
      );
    return { flexible, create, take, cut: () => storeClient.disconnect() };
  },
  async ours(world) {
    const { cluster, cut } = await world.connectThroughProxy();
    const create = (options) =>
      new RateLimiter(cluster, 'limits', 'api', { limit: 2, windowMs: 60_000, timeoutMs: 2_000, ...options });
    const take = (limiter, cost) =>
      limiter.consume('ada', cost).then(
        ({ isAllowed }) => isAllowed,
        () => 'error',
      );
    return { create, take, cut };
  },
};

/** Makes one request after each delay. */
async function takeAfter(take, limiter, delaysMs) {
  const results = [];
  for (const delayMs of delaysMs) results.push(await sleep(delayMs).then(() => take(limiter)));
  return results;
}

/** With 2 permits in 4 seconds: a request, one late in its window, and two early in the next window. */
const ACROSS_WINDOWS = [0, 3_000, 1_300, 0];

export const scenarios = [
  {
    rows: ['fixed window, optional burst | sliding window, token bucket'],
    async theirs({ create, flexible, take }) {
      const bursty = new flexible.BurstyRateLimiter(
        create({ keyPrefix: 'a' }),
        create({ keyPrefix: 'b', points: 1 }),
      );
      const window = await takeAfter(take, create({ duration: 4 }), ACROSS_WINDOWS);
      return { window, burst: await takeAfter(take, bursty, [0, 0, 0, 0]) };
    },
    async ours({ create, take }) {
      const bucket = create({ windowMs: 4_001, algorithm: 'token-bucket' });
      const window = await takeAfter(take, create({ windowMs: 4_000 }), ACROSS_WINDOWS);
      return { window, bucket: await takeAfter(take, bucket, [0, 0, 0, 2_100, 0]) };
    },
    differ: [
      { window: [true, true, true, true], burst: [true, true, true, false] },
      { window: [true, true, true, false], bucket: [true, true, false, true, false] },
    ],
  },
  {
    rows: ['a refused request counts | a refused request is free'],
    async theirs({ create, take }) {
      const limiter = create({ points: 5 });
      return [
        await take(limiter, 4),
        await take(limiter, 2),
        await take(limiter, 1),
        await limiter.delete('ada').then(() => take(limiter, 5)),
      ];
    },
    async ours({ create, take }) {
      const limiter = create({ limit: 5 });
      return [
        await take(limiter, 4),
        await take(limiter, 2),
        await take(limiter, 1),
        await limiter.reset('ada').then(() => take(limiter, 5)),
      ];
    },
    differ: [
      [true, false, false, true],
      [true, false, true, true],
    ],
  },
  {
    rows: ['inMemoryBlockOnConsumed | always, for up to a second'],
    async theirs({ create, cut, take }) {
      const limiters = [create({ keyPrefix: 'a', inMemoryBlockOnConsumed: 2 }), create()];
      for (const limiter of limiters) await takeAfter(take, limiter, [0, 0, 0]);
      cut();
      return { withOption: await take(limiters[0]), byDefault: await take(limiters[1]) };
    },
    async ours({ create, cut, take }) {
      const limiter = create();
      await takeAfter(take, limiter, [0, 0, 0]);
      cut();
      return { byDefault: await take(limiter) };
    },
    differ: [{ withOption: false, byDefault: 'error' }, { byDefault: false }],
  },
  {
    rows: ['each allowed request reaches the store | reserve'],
    async theirs({ create, cut, take }) {
      const limiter = create({ points: 100 });
      await takeAfter(take, limiter, [0, 0, 0, 0]).then(cut);
      return take(limiter);
    },
    async ours({ create, cut, take }) {
      const limiter = create({ limit: 100, reserve: 10 });
      await takeAfter(take, limiter, [0, 0, 0, 0]).then(cut);
      return take(limiter);
    },
    differ: ['error', true],
  },
  {
    rows: ['insurance limiter | failOpen of the middleware'],
    async theirs({ create, cut, flexible, take }) {
      const insuranceLimiter = new flexible.RateLimiterMemory({ points: 2, duration: 60 });
      cut();
      return [await take(create()), await take(create({ insuranceLimiter }))];
    },
    async ours({ create, cut, take, world }) {
      const app = express().use(rateLimit(create(), { failOpen: true }), (_, response) => response.end());
      const server = app.listen(0, '127.0.0.1');
      world.defer(() => server.close());
      await once(server, 'listening').then(cut);
      return [await take(create()), (await fetch(`http://127.0.0.1:${server.address().port}`)).ok];
    },
    both: ['error', true],
  },
  {
    rows: ['block, get | block, remaining'],
    async theirs({ create, take }) {
      const limiter = create();
      const read = async () => (await limiter.get('ada')).remainingPoints;
      return [
        await take(limiter),
        await read(),
        await read(),
        await limiter.block('ada', 60).then(() => take(limiter)),
      ];
    },
    async ours({ create, take }) {
      const limiter = create();
      const read = () => limiter.remaining('ada');
      return [
        await take(limiter),
        await read(),
        await read(),
        await limiter.block('ada', 60_000).then(() => take(limiter)),
      ];
    },
    both: [true, 1, 1, false],
  },
  {
    rows: ['penalty, reward | missing'],
    async theirs({ create }) {
      const limiter = create({ points: 5 });
      return [
        (await limiter.penalty('ada', 3)).remainingPoints,
        (await limiter.reward('ada', 1)).remainingPoints,
      ];
    },
    ours: async ({ create }) => [
      findMethods(create(), ['penalty', 'reward']),
      await outcome(() => create().consume('ada', -1)),
    ],
    differ: [
      [2, 3],
      [[], 'InvalidArgument'],
    ],
  },
  {
    rows: ['RateLimiterQueue | missing; see Queue'],
    theirs({ create, flexible }) {
      const queue = new flexible.RateLimiterQueue(create({ duration: 1 }));
      return Promise.all([1, 2, 3].map(() => queue.removeTokens(1).then(() => true)));
    },
    ours: ({ create, take }) => takeAfter(take, create(), [0, 0, 0]),
    differ: [
      [true, true, true],
      [true, true, false],
    ],
  },
];
