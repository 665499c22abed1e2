import { Cache } from '@decoraft/collections/client';
import { webSocketDialer } from 'decoraft/internal/rpc';
import { createRecorder, findMethods, Gate, sleep, until } from '../observe.mjs';

export const pages = ['docs/jobs/cache.md'];

/** `open` returns the cache of another process. */
export const setUp = {
  async theirs(world) {
    const [{ createCache }, { createKeyv }] = [await import('cache-manager'), await import('@keyv/redis')];
    const open = async ({ tiers = [], ...options } = {}) => {
      const cache = createCache({ stores: [...tiers, createKeyv(await world.startRedis())], ...options });
      world.defer(() => cache.disconnect());
      await cache.get('connects');
      return cache;
    };
    return { cache: await open(), open };
  },
  async ours(world) {
    const open = async (options) => new Cache(await world.connect(), 'results', options);
    return { cache: await open(), open };
  },
};

const read = (cache, keys) => Promise.all([...keys].map((key) => cache.get(key)));

/** Stores four values of 300 characters, and returns how many remain. */
async function countKept(cache) {
  for (const key of 'abcd') await cache.set(key, 'x'.repeat(300));
  return (await read(cache, 'abcd')).filter(Boolean).length;
}

/** Returns the number of loads for two callers in each of two processes. */
async function countLoads(caches, getOrLoad) {
  let loads = 0;
  await Promise.all([...caches, ...caches].map((cache) => getOrLoad(cache, () => sleep(1_000, ++loads))));
  return { loads };
}

export const scenarios = [
  {
    rows: ['get, set, del, clear | get, set, delete, clear'],
    async theirs({ cache }) {
      await Promise.all([cache.set('a', 1), cache.set('b', { deep: [2] }), cache.set('c', 3, 1_500)]);
      const stored = await read(cache, 'abc');
      await Promise.all([cache.del('a'), sleep(2_000)]);
      return [stored, await read(cache, 'abc'), await cache.clear().then(() => read(cache, 'b'))];
    },
    async ours({ cache }) {
      await Promise.all([
        cache.set('a', 1),
        cache.set('b', { deep: [2] }),
        cache.set('c', 3, { ttlMs: 1_500 }),
      ]);
      const stored = await read(cache, 'abc');
      await Promise.all([cache.delete('a'), sleep(2_000)]);
      return [stored, await read(cache, 'abc'), await cache.clear().then(() => read(cache, 'b'))];
    },
    both: [[1, { deep: [2] }, 3], [undefined, { deep: [2] }, undefined], [undefined]],
  },
  {
    rows: ['the store limits the size | maxEntries, maxBytes'],
    theirs: async ({ cache }) => ({ inRedis: await countKept(cache) }),
    ours: async ({ open }) => ({
      maxEntries: await countKept(await open({ maxEntries: 3 })),
      maxBytes: await countKept(await open({ maxBytes: 2_500 })),
    }),
    differ: [{ inRedis: 4 }, { maxEntries: 3, maxBytes: 2 }],
  },
  {
    rows: ['wrap, once per process | getOrLoad, once per cluster'],
    // cache-manager keeps its flights in a global map, by `cacheId`.
    theirs: async ({ open }) =>
      countLoads([await open({ cacheId: 'one' }), await open({ cacheId: 'two' })], (cache, load) =>
        cache.wrap('a', load),
      ),
    ours: async ({ open }) =>
      countLoads([await open(), await open()], (cache, load) => cache.getOrLoad('a', load)),
    differ: [{ loads: 2 }, { loads: 1 }],
  },
  {
    rows: ['stores a load despite a deletion | discards it'],
    async theirs({ cache, open }) {
      const gate = new Gate();
      const loading = cache.wrap('a', gate.pass);
      await gate.reached().then(async () => (await open()).del('a'));
      gate.open('stale');
      return loading.then(() => cache.get('a'));
    },
    async ours({ cache, open }) {
      const gate = new Gate();
      const loading = cache.getOrLoad('a', gate.pass);
      await gate.reached().then(async () => (await open()).delete('a'));
      gate.open('stale');
      return loading.then(() => cache.get('a'));
    },
    differ: ['stale', undefined],
  },
  {
    rows: ['mget, mset | Promise.all'],
    async theirs({ cache }) {
      await cache.mset(['a', 'b'].map((key, value) => ({ key, value })));
      return { values: await cache.mget(['a', 'b', 'c']) };
    },
    async ours({ world }) {
      const sent = createRecorder();
      const dial = async (...args) => {
        const connection = await webSocketDialer().dial(...args);
        const send = connection.send.bind(connection);
        return Object.assign(connection, { send: (...message) => (sent(), send(...message)) });
      };
      const cache = new Cache(await world.connect({ transport: { dial } }), 'results');
      await cache.clear();
      const before = sent.values.length;
      await Promise.all(['a', 'b'].map((key, value) => cache.set(key, value)));
      return { values: await read(cache, 'abc'), messages: sent.values.length - before };
    },
    differ: [{ values: [0, 1, undefined] }, { values: [0, 1, undefined], messages: 2 }],
  },
  {
    rows: ['background refresh, tiers, events | missing'],
    async theirs({ open }) {
      const [tier, events] = [new (await import('keyv')).Keyv(), createRecorder(({ key }) => key)];
      const cache = await open({ tiers: [tier], ttl: 60_000, refreshThreshold: 60_000 });
      cache.on('set', events);
      await cache.set('a', 'old').then(() => sleep(50));
      const values = [
        await cache.wrap('a', () => 'new'),
        await until(async () => (await tier.get('a')) === 'new' && 'new'),
      ];
      return { values, events: await events.first(1) };
    },
    async ours({ cache }) {
      await cache.set('a', 'old');
      const values = [await cache.getOrLoad('a', () => 'new'), await sleep(500).then(() => cache.get('a'))];
      return { values, events: findMethods(cache, ['on']) };
    },
    differ: [
      { values: ['old', 'new'], events: ['a'] },
      { values: ['old', 'old'], events: [] },
    ],
  },
];
