/**
 * `npm run bench -- rivals [--only 'queue|lock' --seconds 2]`: each ready-made machine and the library that it
 * replaces, as a Markdown table. Each figure is the median of five rounds. Needs `redis-server`. The rivals
 * have their own package.json, so that `npm install` does not fetch them.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { Cache, Cron, IdempotencyKeys, Lock, Queue, RateLimiter } from '@decoraft/collections/client';
import { createKeyv } from '@keyv/redis';
import { Idempotency } from '@node-idempotency/core';
import { RedisStorageAdapter } from '@node-idempotency/storage-adapter-redis';
import { Queue as BullQueue, Worker } from 'bullmq';
import { createCache } from 'cache-manager';
import { connect } from 'decoraft/client';
import { Redis } from 'ioredis';
import { nodeCron } from 'node-cron';
import { RateLimiterRedis } from 'rate-limiter-flexible';
import Redlock from 'redlock';
import { freePeers } from '../../test/support/node-process.js';
import { findLeader, withNodes } from '../support/processes.js';

const { only = '', seconds = 0.7 } = parseArgs({
  options: { only: { type: 'string' }, seconds: { type: 'string' } },
}).values;
const ROUND_MS = 1_000 * Number(seconds);
const WARM_UP_ROUNDS = 3;
const ROUNDS = 5;
const CALLERS = 100;
const VALUE = { text: 'x'.repeat(100) };
let lastId = 0;

/** Returns the calls per second in one round. */
async function measure(call, callers = CALLERS) {
  const [startMs, firstId] = [performance.now(), lastId];
  const loop = async () => {
    while (performance.now() - startMs < ROUND_MS) await call(++lastId);
  };
  await Promise.all(Array.from({ length: callers }, loop));
  return ((lastId - firstId) * 1_000) / (performance.now() - startMs);
}

/** Each caller enqueues an item, and waits until a handler has received it. */
async function measureQueue({ consume, enqueue }) {
  const pending = new Map();
  const stop = consume(({ id }) => pending.get(id)?.());
  const pass = async (id) => {
    await Promise.all([new Promise((resolve) => pending.set(id, resolve)), enqueue({ ...VALUE, id })]);
    pending.delete(id);
  };
  // The start of the worker does not count.
  await pass(++lastId);
  const rate = await measure(pass);
  await stop();
  return rate;
}

async function measureHits({ cache }) {
  await Promise.all(Array.from({ length: 100 }, (_, key) => cache.set(`${key}`, VALUE)));
  return measure(async (id) => (await cache.get(`${id % 100}`)).text);
}

/** Returns the delay of one run, in milliseconds. */
async function measureCron({ schedule }) {
  let task;
  const delayMs = await new Promise((resolve) => {
    task = schedule('* * * * * *', (dueMs) => resolve(Date.now() - dueMs));
  });
  await task.stop();
  return delayMs;
}

const ROWS = [
  ['Queue: items enqueued and handled per second', 'BullMQ', measureQueue],
  [
    'Rate limit: calls per second, 1,000 keys',
    'rate-limiter-flexible',
    ({ limit }) => measure((id) => limit(`${id % 1_000}`)),
  ],
  [
    'Rate limit: calls per second, one key, `reserve: 1000`',
    'rate-limiter-flexible',
    ({ limitHot }) => measure(limitHot),
  ],
  [
    'Idempotency: new keys per second',
    '@node-idempotency/core',
    ({ runOnce }) => measure((id) => runOnce(`${id}`)),
  ],
  [
    'Cache: writes per second',
    'cache-manager',
    ({ cache }) => measure((id) => cache.set(`${id % 100}`, VALUE)),
  ],
  ['Cache: hits per second', 'cache-manager', measureHits],
  ['Lock: acquired and released per second', 'redlock', ({ lock }) => measure(lock)],
  ['Lock: the same with one caller', 'redlock', ({ lock }) => measure(lock, 1)],
  ['Cron: delay of a start, ms', 'node-cron, without Redis', measureCron],
];

function openDecoraft(cluster) {
  const queue = new Queue(cluster, 'queues', 'bench');
  const limiter = new RateLimiter(cluster, 'limits', 'bench', { limit: 1e9, windowMs: 60_000 });
  const hot = new RateLimiter(cluster, 'limits', 'hot', { limit: 1e9, windowMs: 60_000, reserve: 1_000 });
  const keys = new IdempotencyKeys(cluster, 'keys', { maxEntries: 1e7, maxBytes: 1e10 });
  return {
    enqueue: (item) => queue.enqueue(item),
    consume(handle) {
      const end = new AbortController();
      const consuming = queue.consume(({ item }) => handle(item), {
        concurrency: CALLERS,
        signal: end.signal,
      });
      return () => {
        end.abort();
        return consuming;
      };
    },
    limit: (key) => limiter.consume(key),
    limitHot: () => hot.consume('hot'),
    runOnce: (key) => keys.run(key, () => VALUE),
    cache: new Cache(cluster, 'cache'),
    lock: (id) => new Lock(cluster, 'locks', `${id}`).using(() => undefined),
    schedule: (pattern, job) =>
      new Cron(cluster, 'cron').schedule(`${++lastId}`, pattern, ({ dueMs }) => job(dueMs)),
    close: () => cluster.close(),
  };
}

async function openRivals(address) {
  const url = `redis://${address}`;
  const connection = new Redis(url, { maxRetriesPerRequest: null });
  const pipelined = new Redis(url, { enableAutoPipelining: true });
  const queue = new BullQueue('bench', { connection });
  const limiter = new RateLimiterRedis({ storeClient: pipelined, points: 1e9, duration: 60 });
  const storage = new RedisStorageAdapter({ url });
  await storage.connect();
  const keys = new Idempotency(storage);
  const cache = createCache({ stores: [createKeyv(url)], ttl: 300_000 });
  await cache.set('connected', true);
  const redlock = new Redlock([pipelined]);
  return {
    enqueue: (item) => queue.add('item', item, { removeOnComplete: true }),
    consume(handle) {
      const worker = new Worker('bench', async ({ data }) => handle(data), {
        connection,
        concurrency: CALLERS,
      });
      return () => worker.close();
    },
    limit: (key) => limiter.consume(key),
    limitHot: () => limiter.consume('hot'),
    async runOnce(key) {
      const request = { method: 'POST', path: '/', headers: { 'idempotency-key': key } };
      await keys.onRequest(request);
      await keys.onResponse(request, { body: VALUE });
    },
    cache,
    lock: (id) => redlock.using([`lock:${id}`], 30_000, async () => undefined),
    schedule: (pattern, job) => nodeCron.schedule(pattern, ({ date }) => job(date.getTime())),
    close: () =>
      Promise.all([
        queue.close(),
        storage.disconnect(),
        cache.disconnect(),
        connection.quit(),
        pipelined.quit(),
      ]),
  };
}

const servers = [];
process.on('exit', () => servers.forEach((server) => server.kill('SIGKILL')));

async function startRedis(address, ...flags) {
  const [host, port] = address.split(':');
  const server = spawn('redis-server', ['--bind', host, '--port', port, '--save', '', ...flags]);
  servers.push(server);
  await new Promise((resolve, reject) => {
    let output = '';
    server.stdout.on('data', (text) => (output += text).includes('Ready to accept') && resolve());
    server.on('exit', () => reject(new Error(`redis-server has ended: ${output}`)));
  });
}

/** The sides take turns, so that a slow moment of the computer affects all of them. */
async function measureMedians(run, sides) {
  const figures = sides.map(() => []);
  for (let round = 0; round < WARM_UP_ROUNDS + ROUNDS; round++)
    for (const [at, side] of sides.entries()) figures[at].push(await run(side));
  return figures.map((all) => all.slice(WARM_UP_ROUNDS).toSorted((left, right) => left - right)[ROUNDS >> 1]);
}

const printRow = (cells) => console.log(`| ${cells.join(' | ')} |`);

async function printTable(sides) {
  printRow(['Measure', 'Rival', ...Object.keys(sides)]);
  printRow(['---', '---', ...Object.keys(sides).map(() => '--:')]);
  for (const [title, rival, run] of ROWS) {
    if (!new RegExp(only, 'i').test(title)) continue;
    const figures = await measureMedians(run, Object.values(sides));
    printRow([
      title,
      rival,
      ...figures.map((figure) => figure.toLocaleString('en', { maximumSignificantDigits: 2 })),
    ]);
  }
}

/** Runs `work` with the Decoraft side of a cluster of `count` nodes. */
function withDecoraft(count, work) {
  return withNodes({ node: 'rivals/node', count }, async (addresses, directory) => {
    await findLeader(addresses);
    await work(openDecoraft(await connect(addresses)), directory);
  });
}

const redisVersion = /v=(\S+)/.exec(String(spawnSync('redis-server', ['--version']).stdout))?.[1];
if (!redisVersion) throw new Error('redis-server is missing: apt-get install redis-server');

await withDecoraft(3, (threeNodes) =>
  withDecoraft(1, async (oneNode, directory) => {
    const { a, b } = await freePeers();
    await startRedis(a, '--dir', directory, '--appendonly', 'yes', '--appendfsync', 'always');
    await startRedis(b, '--dir', directory);
    const sides = {
      'Decoraft, 3 nodes, fsync': threeNodes,
      'Decoraft, 1 node, fsync': oneNode,
      'Redis, fsync': await openRivals(a),
      'Redis, no disk': await openRivals(b),
    };
    console.log('## Results\n');
    console.log(
      `Node ${process.version}, Redis ${redisVersion}, ${availableParallelism()} cores for all processes.\n`,
    );
    await printTable(sides);
    for (const side of Object.values(sides)) await side.close();
    for (const server of servers) if (server.kill('SIGKILL')) await once(server, 'exit');
  }),
);
