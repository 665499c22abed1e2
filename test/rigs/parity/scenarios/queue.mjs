import { fileURLToPath } from 'node:url';
import { Cron, Queue, UnrecoverableError } from '@decoraft/collections/client';
import { collect, createRecorder, findMethods, Gate, outcome, sleep, until } from '../observe.mjs';

export const pages = ['docs/jobs/queue.md'];

/** `work` starts a worker, and returns a function that stops it. */
export const setUp = {
  async theirs(world) {
    const bullmq = await import('bullmq');
    const connection = { url: await world.startRedis() };
    const open = (object) => (world.defer(() => object.close()), object);
    const work = (handler, options) => {
      const worker = open(new bullmq.Worker('mail', handler, { connection, ...options }));
      return () => worker.close();
    };
    const events = open(new bullmq.QueueEvents('mail', { connection }));
    await events.waitUntilReady();
    const queue = open(new bullmq.Queue('mail', { connection }));
    const add = (data, options) => queue.add('item', data, options);
    return {
      bullmq,
      queue,
      add,
      work,
      events,
      openFlows: () => open(new bullmq.FlowProducer({ connection })),
    };
  },
  async ours(world) {
    const cluster = await world.connect();
    const queue = new Queue(cluster, 'queues', 'mail');
    const work = (handler, options) => {
      const end = new AbortController();
      const consuming = queue.consume(handler, { signal: end.signal, ...options });
      const stop = () => (end.abort(), consuming);
      world.defer(stop);
      return stop;
    };
    return { cluster, queue, work };
  },
};

const getData = ({ data }) => data;
const getItem = ({ item }) => item;

function fail() {
  throw new Error('no');
}

/** Returns a handler that always fails. `describe` classifies the delay before its sixth attempt. */
function createBackoffProbe() {
  const times = createRecorder(() => performance.now());
  const describe = async () => {
    const [fifth, sixth] = (await times.first(6)).slice(4);
    return sixth - fifth > 780 ? 'exponential' : 'fixed';
  };
  return { handler: async () => fail(times()), describe };
}

/** Returns the number of handlers that run after `expected` have started and others had time to follow. */
async function countRunning(gate, expected) {
  await gate.reached(expected);
  await sleep(500);
  gate.open();
  return gate.arrivals.length;
}

export const scenarios = [
  {
    rows: ['add(name, data, { delay, priority }) | enqueue(data, { delayMs, priority })'],
    async theirs({ add, work }) {
      await add('delayed', { delay: 2_000 });
      for (const priority of [2, 1, 0]) await add(priority, { priority });
      const seen = createRecorder(getData);
      work(seen);
      return seen.first(4);
    },
    async ours({ queue, work }) {
      await queue.enqueue('delayed', { delayMs: 2_000 });
      for (const priority of [2, 1, 0]) await queue.enqueue(priority, { priority });
      const seen = createRecorder(getItem);
      work(seen);
      return seen.first(4);
    },
    both: [0, 1, 2, 'delayed'],
  },
  {
    rows: ['upsertJobScheduler | repeat with everyMs, first after an interval; Cron for patterns'],
    async theirs({ queue, work }) {
      const seen = createRecorder(getData);
      work(seen);
      await queue.upsertJobScheduler('hourly', { every: 3_600_000 }, { data: 'hourly' });
      for (const data of ['old', 'interval']) await queue.upsertJobScheduler('a', { every: 500 }, { data });
      await queue.upsertJobScheduler('b', { pattern: '* * * * * *' }, { data: 'cron' });
      return describeRepetitions(seen);
    },
    async ours({ cluster, queue, work }) {
      const seen = createRecorder(getItem);
      work(seen);
      await queue.repeat('hourly', 'hourly', { everyMs: 3_600_000 });
      for (const item of ['old', 'interval']) await queue.repeat('a', item, { everyMs: 500 });
      new Cron(cluster, 'cron').schedule('b', '* * * * * *', () => queue.enqueue('cron'));
      return describeRepetitions(seen);
    },
    differ: [
      { repeated: ['cron', 'interval'], startsAtOnce: true },
      { repeated: ['cron', 'interval'], startsAtOnce: false },
    ],
  },
  {
    rows: ['backoff, per job | retryDelayMs, per worker'],
    async theirs({ add, work }) {
      const probes = {
        fixed: createBackoffProbe(),
        exponential: createBackoffProbe(),
        custom: createBackoffProbe(),
      };
      work(({ data }) => probes[data].handler(), {
        settings: { backoffStrategy: (attempts) => 4 ** attempts },
      });
      for (const type of Object.keys(probes)) await add(type, { attempts: 6, backoff: { type, delay: 100 } });
      return Promise.all(Object.values(probes).map((probe) => probe.describe()));
    },
    async ours({ queue, work }) {
      const kinds = [];
      for (const options of [{ retryDelayMs: 100, maxRetryDelayMs: 100 }, { retryDelayMs: 100 }]) {
        const { describe, handler } = createBackoffProbe();
        const stop = work(handler, options);
        await queue.enqueue('a', { maxAttempts: 6 });
        kinds.push(await describe().finally(stop));
      }
      return [...kinds, await outcome(() => queue.enqueue('a', { retryDelayMs: 100 }))];
    },
    differ: [
      ['fixed', 'exponential', 'exponential'],
      ['fixed', 'exponential', 'InvalidArgument'],
    ],
  },
  {
    rows: ['attempts, 1 by default | maxAttempts, 10 by default'],
    async theirs({ add, queue, work }) {
      await add('default');
      await add('own', { attempts: 3 });
      work(fail);
      await until(async () => (await queue.getFailedCount()) === 2);
      return Object.fromEntries((await queue.getFailed()).map((job) => [job.data, job.attemptsMade]));
    },
    async ours({ queue, work }) {
      const readFailed = () => collect(queue.failed(), ({ attempts, item }) => [item, attempts]);
      work(fail, { retryDelayMs: 0 });
      await queue.enqueue('default');
      await queue.enqueue('own', { maxAttempts: 3 });
      await until(async () => (await readFailed()).length === 2);
      await queue.configure({ maxAttempts: 2 });
      await queue.enqueue('queue');
      await until(async () => (await readFailed()).length === 3);
      return Object.fromEntries(await readFailed());
    },
    differ: [
      { default: 1, own: 3 },
      { default: 10, own: 3, queue: 2 },
    ],
  },
  {
    rows: ['getFailed, job.retry(), UnrecoverableError | failed, retryFailed, UnrecoverableError'],
    async theirs({ add, bullmq, queue, work }) {
      await add('a', { attempts: 5 });
      const stop = work(() => Promise.reject(new bullmq.UnrecoverableError('broken')));
      const job = await until(async () => (await queue.getFailed())[0]);
      const failure = [job.data, job.attemptsMade, job.failedReason.includes('broken')];
      await stop();
      await job.retry();
      return { failure, failed: await queue.getFailed(), ready: (await queue.getWaiting()).map(getData) };
    },
    async ours({ queue, work }) {
      await queue.enqueue('a', { maxAttempts: 5 });
      const stop = work(() => Promise.reject(new UnrecoverableError('broken')));
      const { attempts, id, item, reason } = await until(
        async () => (await collect(queue.failed(), Object))[0],
      );
      await stop();
      await queue.retryFailed([id]);
      const [failed, ready] = [
        await collect(queue.failed(), getItem),
        await collect(queue.items('ready'), getItem),
      ];
      return { failure: [item, attempts, reason.includes('broken')], failed, ready };
    },
    both: { failure: ['a', 1, true], failed: [], ready: ['a'] },
  },
  {
    rows: [
      'updateProgress, waitUntilFinished | setProgress, result with keepResult',
      'QueueEvents | changes, only for progress and ends',
    ],
    async theirs({ add, events, work }) {
      const seen = createRecorder();
      events.on('progress', ({ data }) => seen(data));
      for (const name of ['added', 'completed']) events.on(name, () => seen(name));
      work((job) => job.updateProgress(50).then(() => 'sent'));
      const result = await (await add('a')).waitUntilFinished(events);
      return { result, events: await seen.first(3) };
    },
    async ours({ queue, work }) {
      const seen = createRecorder(({ progress, state }) => (state === 'delivered' ? progress : state));
      const changes = queue.changes();
      await changes.ready;
      collect(changes, seen).catch(() => undefined);
      work((delivery) => delivery.setProgress(50).then(() => 'sent'));
      const result = await queue.result((await queue.enqueue('a', { keepResult: true })).id);
      return { result, events: await seen.first(2) };
    },
    differ: [
      { result: 'sent', events: ['added', 50, 'completed'] },
      { result: 'sent', events: [50, 'completed'] },
    ],
  },
  {
    rows: ['new Worker, setGlobalConcurrency | consume, and the setting maxInFlight'],
    async theirs({ add, queue, work }) {
      const [one, all] = [new Gate(), new Gate()];
      for (let count = 0; count < 50; count++) await add(count);
      const stop = work(one.pass, { concurrency: 2 });
      const perWorker = await countRunning(one, 2).finally(stop);
      await queue.setGlobalConcurrency(3);
      for (let count = 0; count < 2; count++) work(all.pass, { concurrency: 2 });
      return { perWorker, inTotal: await countRunning(all, 3) };
    },
    async ours({ queue, work }) {
      const [one, all] = [new Gate(), new Gate()];
      for (let count = 0; count < 50; count++) await queue.enqueue(count);
      const stop = work(one.pass, { concurrency: 2 });
      const perWorker = await countRunning(one, 2).finally(stop);
      await queue.configure({ maxInFlight: 3 });
      for (let count = 0; count < 2; count++) work(all.pass, { concurrency: 2 });
      return { perWorker, inTotal: await countRunning(all, 3) };
    },
    both: { perWorker: 2, inTotal: 3 },
  },
  {
    rows: ['worker.close | abort the signal of consume'],
    async theirs({ add, queue, work }) {
      for (const data of ['a', 'b']) await add(data);
      return { order: await stopDuringJob(work), left: (await queue.getWaiting()).map(getData) };
    },
    async ours({ queue, work }) {
      for (const item of ['a', 'b']) await queue.enqueue(item);
      return { order: await stopDuringJob(work), left: await collect(queue.items(), getItem) };
    },
    both: { order: ['finished', 'stopped'], left: ['b'] },
  },
  {
    rows: ['setGlobalRateLimit, pause | the settings rateLimit and rateWindowMs, pause'],
    async theirs({ add, queue, work }) {
      await queue.setGlobalRateLimit(2, 60_000);
      return pauseAndResume(queue, add, work);
    },
    async ours({ queue, work }) {
      await queue.configure({ rateLimit: 2, rateWindowMs: 60_000 });
      return pauseAndResume(queue, (item) => queue.enqueue(item), work);
    },
    both: { paused: 0, resumed: 2 },
  },
  {
    rows: ['deduplication with id and ttl | deduplicationId, and the setting deduplicationMs; no debouncing'],
    async theirs({ add, events, queue, work }) {
      const isDuplicate = async (first, deduplication) =>
        (await add('again', { deduplication })).id === first.id;
      for (const data of ['first', 'last']) {
        await add(data, {
          delay: 60_000,
          deduplication: { id: 'c', ttl: 60_000, extend: true, replace: true },
        });
      }
      const debounced = (await queue.getDelayed()).map(getData);
      const plain = await add('a', { deduplication: { id: 'a' } });
      const timed = await add('b', { deduplication: { id: 'b', ttl: 2_000 } });
      const waiting = await isDuplicate(plain, { id: 'a' });
      work(async () => undefined);
      await timed.waitUntilFinished(events);
      const [done, inTime] = [await isDuplicate(plain, { id: 'a' }), await isDuplicate(timed, { id: 'b' })];
      await sleep(2_100);
      return { waiting, done, inTime, later: await isDuplicate(timed, { id: 'b' }), debounced };
    },
    async ours({ queue, work }) {
      const isDuplicate = async (first) =>
        (await queue.enqueue('again', { deduplicationId: 'a' })).id === first.id;
      for (const item of ['first', 'last'])
        await queue.enqueue(item, { delayMs: 60_000, deduplicationId: 'c' });
      const debounced = await collect(queue.items('delayed'), getItem);
      const first = await queue.enqueue('a', { deduplicationId: 'a', keepResult: true });
      const waiting = await isDuplicate(first);
      work(() => undefined);
      await queue.result(first.id);
      await queue.configure({ deduplicationMs: 2_000 });
      const timed = await queue.enqueue('b', { deduplicationId: 'a', keepResult: true });
      await queue.result(timed.id);
      const inTime = await isDuplicate(timed);
      await sleep(2_100);
      return { waiting, done: timed.isDuplicate, inTime, later: await isDuplicate(timed), debounced };
    },
    differ: [
      { waiting: true, done: false, inTime: true, later: false, debounced: ['last'] },
      { waiting: true, done: false, inTime: true, later: false, debounced: ['first'] },
    ],
  },
  {
    rows: [
      'getWaiting, getDelayed, getState | items, status',
      'job.remove(), job.promote(), drain(true) | remove(id), promote(id), drain({ includeDelayed: true })',
    ],
    async theirs({ add, queue }) {
      const list = async () =>
        [await queue.getWaiting(), await queue.getDelayed()].map((jobs) => jobs.map(getData).join(''));
      const [a, , c] = [
        await add('a'),
        await add('b'),
        await add('c', { delay: 60_000 }),
        await add('d', { delay: 90_000 }),
      ];
      const steps = [await c.getState(), await list()];
      for (const step of [
        () => a.remove(),
        () => c.promote(),
        () => queue.drain(),
        () => queue.drain(true),
      ]) {
        steps.push(await step().then(list));
      }
      return steps;
    },
    async ours({ queue }) {
      const list = () =>
        Promise.all(
          ['ready', 'delayed'].map(async (state) => (await collect(queue.items(state), getItem)).join('')),
        );
      const add = async (item, delayMs) => (await queue.enqueue(item, { delayMs })).id;
      const [a, , c] = [await add('a'), await add('b'), await add('c', 60_000), await add('d', 90_000)];
      const steps = [(await queue.status(c)).state, await list()];
      for (const step of [
        () => queue.remove(a),
        () => queue.promote(c),
        () => queue.drain(),
        () => queue.drain({ includeDelayed: true }),
      ]) {
        steps.push(await step().then(list));
      }
      return steps;
    },
    both: ['delayed', ['ab', 'cd'], ['b', 'cd'], ['bc', 'd'], ['', 'd'], ['', '']],
  },
  {
    rows: ['no growing fencing token | receipt'],
    async theirs({ add, work }) {
      const tokens = createRecorder();
      await add('a', { attempts: 2 });
      work(async (_, token) => fail(tokens(token)));
      const [first, second] = await tokens.first(2);
      return { grows: Number(second) > Number(first) };
    },
    async ours({ queue, work }) {
      const tokens = createRecorder();
      await queue.enqueue('a', { maxAttempts: 2 });
      work(({ receipt }) => fail(tokens(receipt)), { retryDelayMs: 0 });
      const [first, second] = await tokens.first(2);
      return { grows: second > first };
    },
    differ: [{ grows: false }, { grows: true }],
  },
  {
    rows: ['flows | only chains, with forward'],
    async theirs({ openFlows, work }) {
      const describe = (data) => ({ name: 'item', queueName: 'mail', data });
      await openFlows().add({ ...describe('parent'), children: [describe('child'), describe('child')] });
      const seen = createRecorder(getData);
      work(seen);
      return seen.first(3);
    },
    async ours({ queue, work }) {
      const seen = createRecorder();
      await queue.enqueue('first');
      work(({ forward, item }) => (seen(item), item === 'first' && forward('mail', 'next')));
      return [...(await seen.first(2)), await outcome(() => queue.enqueue('parent', { children: [] }))];
    },
    differ: [
      ['child', 'child', 'parent'],
      ['first', 'next', 'InvalidArgument'],
    ],
  },
  {
    rows: ['LIFO, job logs, sandboxed workers | missing'],
    async theirs({ add, events, queue, work }) {
      await add('first');
      const job = await add('second', { lifo: true });
      await job.log('a line');
      const lifo = (await queue.getWaiting()).map(getData);
      work(fileURLToPath(new URL('../sandboxed-job.cjs', import.meta.url)));
      const sandboxed = (await job.waitUntilFinished(events)) !== process.pid;
      return { lifo, logs: (await queue.getJobLogs(job.id)).logs, sandboxed };
    },
    async ours({ queue }) {
      await queue.enqueue('first');
      return {
        lifo: await outcome(() => queue.enqueue('second', { lifo: true })),
        logs: findMethods((await queue.receive())[0], ['log']),
        sandboxed: await outcome(() => queue.consume('sandboxed-job.cjs')),
      };
    },
    differ: [
      { lifo: ['second', 'first'], logs: ['a line'], sandboxed: true },
      { lifo: 'InvalidArgument', logs: [], sandboxed: 'InvalidArgument' },
    ],
  },
];

async function describeRepetitions({ values }) {
  const findRepeated = () => [...new Set(values.filter((value, index) => values.indexOf(value) < index))];
  await until(() => findRepeated().length >= 2);
  return {
    repeated: findRepeated().toSorted((a, b) => a.localeCompare(b)),
    startsAtOnce: values.includes('hourly'),
  };
}

async function stopDuringJob(work) {
  const [gate, order] = [new Gate(), []];
  const stop = work(() => gate.pass().then(() => order.push('finished')));
  await gate.reached();
  await Promise.all([stop().then(() => order.push('stopped')), sleep(300).then(gate.open)]);
  return order;
}

async function pauseAndResume(queue, add, work) {
  const seen = createRecorder();
  await queue.pause();
  for (const item of ['a', 'b', 'c']) await add(item);
  work(seen);
  const paused = await sleep(500).then(() => seen.values.length);
  await queue.resume();
  await seen.first(2);
  return { paused, resumed: await sleep(500).then(() => seen.values.length) };
}
