/** Subscriptions and live queries end with the stream of a service that has opened them. */
import { Locks } from '@decoraft/collections';
import { Lock } from '@decoraft/collections/client';
import { type CallOptions, type Cluster, createLiveList } from 'decoraft/client';
import type { ServerInterceptor } from 'decoraft/internal/rpc/server';
import { Observer } from 'decoraft/membership';
import { describe, expect, it, onTestFinished } from 'vitest';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { createRequest, EventReader, STREAM } from '../../features/http/support.js';
import { TrackerClient } from '../state-machine/pages/generated/tracker.client.js';
import { createMachines } from '../state-machine/pages/support.js';
import { scaled } from '../../support/seeds.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { FeedClient } from './generated/feed.client.js';
import { Feed, LeanFeed } from './generated/operations.js';

const QUOTA = 4;
const passOn: ServerInterceptor = (next) => next;

/** One node. Its services use the connection `backend`, and the user Ada calls them. */
async function start(calls = QUOTA) {
  const cluster = new VirtualCluster(
    { snapshotTailEntries: 0 },
    { machines: () => ({ ...createMachines(), locks: new Locks() }) },
  );
  onTestFinished(() => cluster.close());
  const feed = new Feed();
  const lean = new LeanFeed();
  const inner = new Feed();
  const address = cluster.address('a');
  await cluster.startNode('a', {
    peers: { a: address },
    membership: true,
    services: { feed, lean, inner, wrapped: { service: feed, interceptors: [passOn] } },
    auth: ({ token = '' }) => ({ id: token, roles: token === 'ada' ? [] : ['decoraft:admin'] }),
    quotas: { calls, workMs: Infinity },
  });
  const connectBackend = () => cluster.connect({ token: 'backend' }, [address]);
  const backend = await connectBackend();
  const page = await cluster.connect({ token: 'ada' }, [address]);
  const counter = new CounterClient(backend, 'counter');
  await cluster.during(counter.add(0));
  const { replica } = cluster.node('a');
  const countOpen = (): number =>
    [...replica.subscriptions.all()].length +
    replica.live.listMethods().reduce((sum, { viewers }) => sum + viewers, 0);

  /** Reads a stream in the background, and returns a function that cancels it. */
  const open = async (service = 'feed', options: CallOptions = {}, caller: Cluster = page) => {
    const leave = new AbortController();
    void drain(new FeedClient(caller, service, { ...options, signal: leave.signal }).follow());
    await cluster.pass(100);
    return async (): Promise<void> => {
      leave.abort();
      await cluster.pass(100);
    };
  };
  const cancelMany = async (count: number, service?: string): Promise<void> => {
    for (let left = count; left > 0; left--) await (await open(service))();
  };
  const ping = (): Promise<string> =>
    cluster.during(new FeedClient(page, 'feed').ping().catch(({ code }: { code: string }) => code));
  return {
    cluster,
    feed,
    lean,
    inner,
    backend,
    page,
    counter,
    connectBackend,
    countOpen,
    open,
    cancelMany,
    ping,
  };
}

type Rig = Awaited<ReturnType<typeof start>>;

/** Resolves with the error of the loop, if any. */
async function drain(items: AsyncIterable<unknown>): Promise<unknown> {
  try {
    for await (const _ of items);
    return undefined;
  } catch (thrown) {
    return thrown;
  }
}

const forever = (): Promise<never> => new Promise(() => {});

/** An iterator that never has an item. */
function createStuck(close?: () => Promise<IteratorResult<never>>): AsyncIterable<never> {
  return { [Symbol.asyncIterator]: () => ({ next: forever, ...(close && { return: close }) }) };
}

const OPENERS: Record<string, (rig: Rig) => AsyncIterable<unknown>> = {
  'a returned subscription': ({ counter }) => counter.onChanged(),
  'a returned live query': ({ counter }) => counter.live.current(),
  async *'a loop over events, after an await'({ counter }) {
    await counter.current();
    for await (const value of counter.onChanged()) yield value;
  },
  async *'a delegation to a live query'({ counter }) {
    yield* counter.live.current();
  },
  async *'a callback'({ counter }) {
    await counter.onChanged(() => {});
    yield* counter.onChanged();
  },
  async *'a subscriber of a live query'({ counter }) {
    counter.live.current().subscribe(() => {});
    yield* counter.onChanged();
  },
  async *'a live list'({ backend, counter }) {
    const { list } = TrackerClient.entities(backend, 'trackers').get('team');
    createLiveList(list, { source: 'rows', by: 'newest' }, { limit: 2 }).subscribe(() => {});
    yield* counter.onChanged();
  },
  async *'an observer'({ backend, counter }) {
    await Observer.open(backend);
    yield* counter.onChanged();
  },
};

describe('a stream whose source has lost its connection', () => {
  const sources: typeof OPENERS = {
    ...OPENERS,
    'a subscription with a signal': ({ counter }) =>
      counter.with({ signal: new AbortController().signal }).onChanged(),
    async *'a loop over an observer'({ backend }) {
      yield* await Observer.open(backend);
    },
  };

  it.each(Object.entries(sources))('fails, and does not seem complete: %s', async (_name, opener) => {
    const rig = await start();
    rig.feed.onFollow = () => opener(rig);
    const outcome = drain(new FeedClient(rig.page, 'feed').follow());
    await rig.cluster.pass(100);
    await rig.cluster.during(rig.backend.close());
    expect(await rig.cluster.during(outcome)).toMatchObject({
      code: 'Indeterminate',
      message: expect.stringContaining('was closed'),
    });
  });
});

describe('a stream ends', () => {
  it.each(Object.entries(OPENERS))('%s when it is cancelled', async (_name, opener) => {
    const rig = await start();
    rig.feed.onFollow = () => opener(rig);
    const cancel = await rig.open();
    expect(rig.countOpen()).toBeGreaterThan(0);
    await cancel();
    await rig.cancelMany(QUOTA);
    expect([rig.feed.runCount, rig.countOpen(), await rig.ping()]).toEqual([QUOTA + 1, 0, 'pong']);
  });

  it('its subscriptions at its deadline, with its connection, over HTTP, and without a context', async () => {
    const { cluster, counter, countOpen, feed, lean, open, page } = await start();
    feed.onFollow = lean.onFollow = () => counter.onChanged();
    const endWith = async (end: () => Promise<unknown>): Promise<void> => {
      await cluster.until('the stream has subscribed', () => countOpen() === 1);
      await cluster.during(end());
      await cluster.until('the subscription has ended', () => countOpen() === 0);
    };
    await open('feed', { timeoutMs: 500 });
    await endWith(async () => {});
    await endWith(await open('lean'));
    await endWith(await open('wrapped'));
    await open();
    await endWith(() => page.close());
    const request = createRequest(
      'http://localhost/api/feed/follow',
      {},
      { ...STREAM, authorization: 'Bearer ada' },
    );
    const reader = new EventReader(await cluster.during(cluster.assembled('a').http.fetch(request)));
    await endWith(() => reader.close());
  });

  it('its subscriptions when it completes, fails, or has read the stream of its caller', async () => {
    const { cluster, counter, countOpen, feed, page } = await start();
    const client = new FeedClient(page, 'feed');
    const counts: number[] = [];
    feed.onRun = async () => {
      await counter.onChanged(() => {});
      counts.push(countOpen());
    };
    for (const fails of [false, true]) {
      feed.onFollow = async function* () {
        await feed.onRun();
        if (fails) throw new Error('failed');
        yield 1;
      };
      await cluster.during(drain(client.follow()));
      await cluster.until('the subscription has ended', () => countOpen() === 0);
    }
    await cluster.during(client.upload((async function* () {})()));
    await cluster.until('the subscription has ended', () => countOpen() === 0);
    expect(counts).toEqual([1, 1, 1]);
  });

  it('the stream of another service that it passes on', async () => {
    const { backend, cancelMany, cluster, counter, countOpen, feed, inner } = await start();
    inner.onFollow = () => counter.onChanged();
    feed.onFollow = async function* () {
      yield* new FeedClient(backend, 'inner').follow();
    };
    await cancelMany(3);
    await cluster.pass(300);
    expect([inner.runCount, countOpen()]).toEqual([3, 0]);
  });

  it('a subscription that it opens after it was cancelled', async () => {
    const { cancelMany, cluster, counter, countOpen, feed, ping } = await start();
    const resume = Promise.withResolvers<void>();
    feed.onFollow = async function* () {
      await resume.promise;
      yield* counter.onChanged();
    };
    await cancelMany(QUOTA);
    resume.resolve();
    await cluster.pass(200);
    expect([countOpen(), await ping()]).toEqual([0, 'pong']);
  });

  it('only its own loop over a shared live query, which throws', async () => {
    const { cluster, counter, countOpen, feed, open } = await start();
    const ends: unknown[] = [];
    feed.onFollow = async function* () {
      ends.push(await drain(counter.live.current()));
      yield 0;
    };
    const cancel = await open();
    await open();
    const shared = counter.live.current();
    shared.subscribe(() => {});
    expect(countOpen()).toBe(1);
    await cancel();
    expect(ends).toMatchObject([{ code: 'Cancelled', message: expect.stringContaining('feed.follow') }]);
    await cluster.during(counter.add(7));
    await cluster.until('the other subscribers have the value', () => shared.current === 7);
    expect(ends).toHaveLength(1);
  });
});

describe('a stream does not end', () => {
  it('subscriptions with their own signal, those that their callbacks open, or a command', async () => {
    const { cancelMany, cluster, counter, countOpen, feed } = await start();
    const own = counter.with({ signal: new AbortController().signal });
    const resume = Promise.withResolvers<void>();
    feed.onFollow = async function* () {
      await own.onChanged(() => void counter.onChanged());
      own.live.current().subscribe(() => {});
      await resume.promise;
      yield await counter.add(5);
    };
    await cancelMany(1);
    resume.resolve();
    await cluster.pass(300);
    expect([own.live.current().current, countOpen()]).toEqual([5, 3]);
  });

  it('the subscription of a unary method', async () => {
    const { cluster, counter, countOpen, feed, page } = await start();
    feed.onRun = () => counter.onChanged(() => {});
    await cluster.during(new FeedClient(page, 'feed').run());
    await cluster.pass(200);
    expect(countOpen()).toBe(1);
  });

  it('a connection that it has opened, or the subscriptions of its listeners and workers', async () => {
    const { cluster, connectBackend, counter, countOpen, feed, open } = await start();
    const connected = Promise.withResolvers<Cluster>();
    const resume = Promise.withResolvers<void>();
    feed.onFollow = async function* () {
      const connection = await connectBackend();
      connected.resolve(connection);
      void connection.workers.run('worker', () => resume.promise.then(() => counter.onChanged().ready));
      await resume.promise;
      await connection.close();
      yield 0;
    };
    const cancel = await open();
    const connection = await cluster.during(connected.promise);
    await cancel();
    expect(await cluster.during(new CounterClient(connection, 'counter').add(1))).toBe(1);
    connection.on('statusChanged', () => void counter.onChanged());
    resume.resolve();
    await cluster.pass(300);
    expect(countOpen()).toBe(2);
  });

  it('the locks of other callers of its connection', async () => {
    const { backend, cluster, counter, feed, open } = await start();
    feed.onFollow = async function* () {
      await new Lock(backend, 'locks', 'first').acquire();
      yield* counter.onChanged();
    };
    const cancel = await open();
    const held = await cluster.during(new Lock(backend, 'locks', 'second').acquire());
    await cancel();
    expect(held.signal.aborted).toBe(false);
  });
});

describe('a cancelled stream', () => {
  const { signal } = new AbortController();
  const WAITERS: typeof OPENERS = {
    async *'a subscription with its own signal'({ counter }) {
      yield* counter.with({ signal }).onChanged();
    },
    async *'a live query with its own signal'({ counter }) {
      yield* counter.with({ signal }).live.current();
    },
    async *'the stream of another service with its own signal'({ backend, inner }) {
      inner.onFollow = () => createStuck();
      yield* new FeedClient(backend, 'inner', { signal }).follow();
    },
    async *'a change of a connection'({ backend }) {
      yield* backend.statusChanges();
    },
    'an iterator that it has closed': () => createStuck(async () => ({ done: true, value: undefined })),
  };

  it.each(Object.entries(WAITERS))('does not count while it waits for %s', async (_name, waiter) => {
    const rig = await start();
    rig.feed.onFollow = () => waiter(rig);
    await rig.cancelMany(QUOTA + 1, 'wrapped');
    expect([rig.feed.runCount, await rig.ping()]).toEqual([QUOTA + 1, 'pong']);
  });

  const WORKERS: Record<string, (rig: Rig, work: Promise<void>) => AsyncIterable<unknown>> = {
    async *'before an item'(_rig, work) {
      yield await work;
    },
    async *'after its subscription has ended'({ counter }, work) {
      await drain(counter.onChanged());
      yield await work;
    },
    async *'in a finally block'(_rig, work) {
      try {
        // Each item fills the window of the caller, so the generator is stopped at a `yield`.
        for (;;) yield new Uint8Array(300_000);
      } finally {
        await work;
      }
    },
    'in an iterator that cannot be closed': (_rig, work) => ({
      [Symbol.asyncIterator]: () => ({ next: async () => ({ done: true, value: await work }) }),
    }),
  };

  it.each(Object.entries(WORKERS))('counts while it works %s', async (_name, worker) => {
    const rig = await start();
    const { cluster, feed, page, ping } = rig;
    const work = Promise.withResolvers<void>();
    feed.onFollow = () => worker(rig, work.promise);
    for (let count = 0; count < QUOTA; count++) {
      const items = new FeedClient(page, 'feed').follow()[Symbol.asyncIterator]();
      void items.next();
      await cluster.pass(100);
      void items.return?.();
      await cluster.pass(100);
    }
    expect(await ping()).toBe('Overloaded');
    work.resolve();
    await cluster.pass(50);
    expect(await ping()).toBe('pong');
  });

  it('counts again when an event makes it work', async () => {
    const { cancelMany, cluster, counter, feed, ping } = await start();
    feed.onFollow = async function* () {
      for await (const _ of counter.with({ signal }).onChanged()) yield await forever();
    };
    await cancelMany(QUOTA);
    expect(await ping()).toBe('pong');
    await cluster.during(counter.add(1));
    await cluster.pass(200);
    expect(await ping()).toBe('Overloaded');
  });
});

// With DECORAFT_TEST_SCALE=10, this cancels 10,000 streams and prints the size of the heap.
it('many cancelled streams leave no calls, subscriptions or memory', { tags: 'slow' }, async () => {
  const BATCH = 100;
  const rig = await start(BATCH);
  const { cluster, countOpen, feed, page } = rig;
  const openers = Object.values(OPENERS);
  feed.onFollow = () => openers[feed.runCount % openers.length]!(rig);
  /** Each batch needs the whole quota, so a single call that still counts fails the test. */
  const cancelBatches = async (count: number): Promise<void> => {
    for (let left = count; left > 0; left -= BATCH) {
      const leave = new AbortController();
      const goal = feed.runCount + BATCH;
      const client = new FeedClient(page, 'feed', { signal: leave.signal });
      const streams = Array.from({ length: BATCH }, () => drain(client.follow()));
      await cluster.until('all streams run', () => feed.runCount === goal);
      await cluster.pass(50);
      leave.abort();
      await Promise.all(streams);
      await cluster.pass(50);
      await cluster.until('all subscriptions have ended', () => countOpen() === 0);
    }
  };
  const measureHeap = async (): Promise<number> => {
    // The log has two entries for each subscription, and this node keeps it in memory.
    await cluster.during(cluster.node('a').takeSnapshot());
    await cluster.pass(2_000, 50);
    gc!();
    return process.memoryUsage().heapUsed;
  };
  await cancelBatches(10 * BATCH);
  const heapBytes = await measureHeap();
  const count = scaled(1_000);
  await cancelBatches(count);
  const grownBytes = (await measureHeap()) - heapBytes;
  if (count >= 10_000) process.stdout.write(`${count} streams: heap ${heapBytes} + ${grownBytes} bytes\n`);
  // The heap grows by about 2 MB, for 10,000 streams as for 30,000.
  expect(grownBytes).toBeLessThan(4_000_000);
});

it('each listener that a stream has added can tell its end', async () => {
  const { backend, counter, feed, open } = await start();
  const ends: Record<string, unknown> = {};
  feed.onFollow = async function* () {
    const { list } = TrackerClient.entities(backend, 'trackers').get('team');
    const rows = createLiveList(list, { source: 'rows', by: 'newest' }, { limit: 2 });
    rows.subscribe(({ error, status }) => (ends['list'] = [status, error?.code]));
    counter.live.current().subscribe(({ error, status }) => (ends['query'] = [status, error?.code]));
    const stop = await counter.onChanged(() => {});
    void stop.ended.then((reason) => (ends['callback'] = [stop.status.kind, reason?.code]));
    const observer = await Observer.open(backend);
    void observer.ended.then((reason) => (ends['observer'] = reason?.code));
    yield* counter.onChanged();
  };
  const cancel = await open();
  expect(ends).toEqual({ list: ['live', undefined], query: ['live', undefined] });
  await cancel();
  expect(ends).toEqual({
    list: ['failed', 'Cancelled'],
    query: ['failed', 'Cancelled'],
    callback: ['ended', 'Cancelled'],
    observer: 'Cancelled',
  });
});

it('what the admit of an event opens outlives that subscriber, unless it has the signal of the context', async () => {
  const { cluster, counter, feed, page } = await start();
  const seen = { shared: [] as unknown[], own: [] as unknown[] };
  feed.onRun = async () => {
    counter.live.current().subscribe(({ value }) => seen.shared.push(value));
    await counter.with({ signal: feed['context'].signal }).onChanged((value) => seen.own.push(value));
  };
  const stop = await cluster.during(new FeedClient(page, 'feed').onNews(() => {}));
  await cluster.during(stop());
  await cluster.pass(100);
  await cluster.during(counter.add(5));
  await cluster.pass(100);
  expect(seen).toEqual({ shared: [0, 5], own: [] });
});
