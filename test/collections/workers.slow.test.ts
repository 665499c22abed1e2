import { CronJobs, Queues } from '@decoraft/collections';
import {
  Cron,
  type CronRun,
  type FailedItem,
  type HandledDelivery,
  Queue,
} from '@decoraft/collections/client';
import type { Cluster, ConnectOptions } from 'decoraft/client';
import type { Timer } from 'decoraft/internal/base';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { FaultyLinks } from '../support/faulty-links.js';
import { VirtualCluster } from '../support/virtual-cluster.js';

let cluster: VirtualCluster;
let client: Cluster;
let queue: Queue<unknown>;
let cron: Cron;
let warnings: string[];

const NODES = ['a', 'b', 'c'];
const never = (): Promise<never> => new Promise(() => undefined);
const sleep = (durationMs: number): Promise<void> =>
  new Promise((resolve) => setTimeout(resolve, durationMs));

function connect(options: ConnectOptions = {}): Promise<Cluster> {
  return cluster.connect({ logger: { log: (_level, message) => void warnings.push(message) }, ...options });
}

function listFailed(): Promise<FailedItem<unknown>[]> {
  return Array.fromAsync(queue.failed());
}

/** Returns the virtual milliseconds until `work` has resolved. */
async function measure(work: Promise<unknown>): Promise<number> {
  const startMs = cluster.clock.monotonicMs();
  await cluster.during(work);
  return cluster.clock.monotonicMs() - startMs;
}

beforeEach(async () => {
  warnings = [];
  cluster = await VirtualCluster.start(
    {},
    { machines: () => ({ cron: new CronJobs(), queues: new Queues() }) },
  );
  // Workers use the global timers.
  const { clock } = cluster;
  vi.stubGlobal('setTimeout', (callback: () => void, delayMs: number) => clock.after(delayMs, callback));
  vi.stubGlobal('clearTimeout', (timer?: Timer) => timer?.cancel());
  vi.spyOn(performance, 'now').mockImplementation(() => clock.monotonicMs());
  await cluster.leader();
  client = await connect();
  queue = new Queue(client, 'queues', 'mail');
  cron = new Cron(client, 'cron');
});

afterEach(async () => {
  await cluster.close();
  vi.unstubAllGlobals();
  vi.restoreAllMocks();
});

describe('a handler that has succeeded', () => {
  const circular: Record<string, unknown> = {};
  circular['self'] = circular;

  it.each<[string, (delivery: HandledDelivery<unknown>) => unknown]>([
    ['a large result', () => 'x'.repeat(30_000)],
    ['a result above the limit of a message', () => new Uint8Array(17 * 2 ** 20)],
    ['a class instance', () => new Response()],
    [
      'a getter that throws',
      () => Object.defineProperty({}, 'a', { enumerable: true, get: () => JSON.parse('') as unknown }),
    ],
    ['a circular result', () => circular],
    ['a forwarded function', ({ forward }) => forward('next', never as never)],
  ])('does not run again because of %s', async (_name, complete) => {
    const handler = vi.fn(complete);
    const working = queue.consume(handler, { retryDelayMs: 1 });
    const { id } = await cluster.during(queue.enqueue('Ada', { keepResult: true }));
    await expect(cluster.during(queue.result(id))).rejects.toThrow('the handler succeeded, but its result');
    expect(handler).toHaveBeenCalledOnce();
    await cluster.during(Promise.all([client.drain(), working]));
  });
});

describe('a job that never returns', () => {
  it('fails its item at timeoutMs, and the worker takes the next one', async () => {
    const signals: AbortSignal[] = [];
    const handler = ({ item, signal }: HandledDelivery<unknown>): unknown => {
      signals.push(signal);
      return item === 'hangs' ? never() : 'done';
    };
    const working = queue.consume(handler, { timeoutMs: 3_000, visibilityMs: 1_000 });
    await cluster.during(queue.enqueue('hangs', { maxAttempts: 1 }));
    const { id } = await cluster.during(queue.enqueue('works', { keepResult: true }));
    expect(await cluster.during(queue.result(id))).toBe('done');
    expect(signals.map(({ reason }) => reason as unknown)).toMatchObject([
      { code: 'DeadlineExceeded' },
      undefined,
    ]);
    expect(await cluster.during(listFailed())).toMatchObject([
      { reason: expect.stringContaining('after 3000 ms') as unknown },
    ]);
    await cluster.during(Promise.all([client.drain(), working]));
  });

  it('fails its cron run at timeoutMs, and the next run starts', async () => {
    const runs: CronRun[] = [];
    cron.schedule('job', '* * * * * *', { timeoutMs: 2_500 }, (run) => runs.push(run) === 1 && never());
    await cluster.until('the second run starts', () => runs[1]);
    expect(runs[0]?.signal.reason).toMatchObject({ code: 'DeadlineExceeded' });
    expect((await cluster.during(cron.status('job')))?.history[0]).toMatchObject({ outcome: 'failed' });
  });

  it('delays a drain only until its timeout, and is named in the log', async () => {
    const handler = vi.fn<(delivery: HandledDelivery<unknown>) => unknown>(never);
    queue.consume(handler).catch(() => undefined);
    await cluster.during(queue.enqueue('Ada'));
    await cluster.until('the job runs', () => handler.mock.calls[0]);
    expect(await measure(client.drain({ timeoutMs: 2_000 }))).toBeLessThan(3_000);
    expect(warnings).toContainEqual(expect.stringContaining('without waiting for queue mail'));
    expect(handler.mock.calls[0]?.[0].signal.aborted).toBe(true);
    const [again] = await cluster.during(new Queue(await connect(), 'queues', 'mail').receive());
    expect(again).toMatchObject({ item: 'Ada', attempts: 2 });
  });
});

describe('a drain', () => {
  it('waits for running jobs, which may still call the cluster, and starts no others', async () => {
    const started: unknown[] = [];
    const job = async (name: unknown): Promise<void> => {
      started.push(name);
      await sleep(2_000);
      await new Queue(client, 'queues', 'done').enqueue('');
    };
    const working = queue.consume(({ item }) => job(item));
    await cluster.during(cron.schedule('job', '@yearly', () => job('cron')).ready);
    await cluster.during(Promise.all([cron.trigger('job'), queue.enqueue('first'), queue.enqueue('second')]));
    await cluster.until('both jobs run', () => started[1]);
    const draining = client.drain();
    const late = queue.consume(({ item }) => job(item));
    await cluster.during(Promise.all([draining, working, late]));

    const other = await connect();
    expect(new Set(started)).toEqual(new Set(['cron', 'first']));
    expect(await cluster.during(new Queue(other, 'queues', 'done').count())).toMatchObject({ ready: 2 });
    expect(await cluster.during(new Queue(other, 'queues', 'mail').count())).toMatchObject({ ready: 1 });
    const status = await cluster.during(new Cron(other, 'cron').status('job'));
    expect(status?.history).toMatchObject([{ outcome: 'succeeded' }]);
  });
});

describe('without a cluster', () => {
  it('workers stop 10 s after their jobs have ended', async () => {
    const gate = Promise.withResolvers<void>();
    const job = vi.fn(() => gate.promise);
    const end = new AbortController();
    const working = queue.consume(job, { signal: end.signal });
    await cluster.during(cron.schedule('running', '@yearly', job).ready);
    await cluster.during(Promise.all([cron.trigger('running'), queue.enqueue('Ada')]));
    await cluster.until('both jobs run', () => job.mock.calls[1]);
    for (const id of NODES) await cluster.stopNode(id);
    cron.schedule('never defined', '@yearly', job);

    end.abort();
    gate.resolve();
    expect(await measure(Promise.all([working, cron.stop()]))).toBeLessThan(10_100);
    expect(warnings).toContainEqual(expect.stringContaining('queue mail cannot reach the cluster'));
  });

  it("a handler's signal aborts when its visibility timeout ends", async () => {
    const signals: AbortSignal[] = [];
    queue
      .consume(({ signal }) => signals.push(signal) && never(), { visibilityMs: 3_000 })
      .catch(() => undefined);
    await cluster.during(queue.enqueue('Ada'));
    const signal = await cluster.until('the job runs', () => signals[0]);
    await cluster.pass(7_000);
    expect(signal.aborted).toBe(false);
    for (const id of NODES) await cluster.stopNode(id);
    await cluster.pass(3_000);
    expect(signal.reason).toMatchObject({ name: 'StaleReceipt' });
  });
});

it('consume outlasts several expired sessions', async () => {
  const handler = vi.fn();
  const links = new FaultyLinks(cluster.network, cluster.clock);
  const worker = await connect({ sessionTimeoutMs: 5_000, transport: links });
  const expired = vi.fn();
  worker.on('sessionExpired', expired);
  const working = new Queue(worker, 'queues', 'mail').consume(handler);
  for (const outage of [1, 2, 3]) {
    await cluster.pass(3_000);
    links.silence(...NODES.map((id) => cluster.address(id)));
    await cluster.pass(8_000);
    links.heal();
    await cluster.until('the session has ended', () => expired.mock.calls.length === outage);
  }
  await cluster.during(queue.enqueue('Ada'));
  await cluster.until('the item is handled', () => handler.mock.calls[0]);
  await cluster.during(Promise.all([worker.drain(), working]));
});

it('an onFailed that throws neither stops the worker nor keeps the item', async () => {
  const fail = (): never => {
    throw new Error('broken');
  };
  const working = queue.consume(fail, { onFailed: fail, retryDelayMs: 1 });
  const { id } = await cluster.during(queue.enqueue('Ada', { maxAttempts: 2 }));
  await expect(cluster.during(queue.result(id))).rejects.toThrow('has failed: Error: broken');
  expect(warnings).toContain('queue mail: onFailed threw: Error: broken');
  await cluster.during(Promise.all([client.drain(), working]));
});

it("a cron run's signal aborts before another process repeats the run", async () => {
  const links = new FaultyLinks(cluster.network, cluster.clock);
  const first = new Cron(await connect({ sessionTimeoutMs: 5_000, transport: links }), 'cron');
  const runs: CronRun[] = [];
  await cluster.during(first.schedule('job', '@yearly', (run) => runs.push(run) && never()).ready);
  await cluster.during(cron.trigger('job'));
  const { signal } = await cluster.until('the job runs', () => runs[0]);

  links.silence(...NODES.map((id) => cluster.address(id)));
  const wasAborted = new Promise((resolve) => cron.schedule('job', '@yearly', () => resolve(signal.aborted)));
  expect(await cluster.during(wasAborted)).toBe(true);
  links.heal();
});

it("a handler's signal aborts before another worker gets its item at the end of its session", async () => {
  const links = new FaultyLinks(cluster.network, cluster.clock);
  const first = new Queue(await connect({ sessionTimeoutMs: 5_000, transport: links }), 'queues', 'mail');
  const signals: AbortSignal[] = [];
  first.consume(({ signal }) => signals.push(signal) && never()).catch(() => undefined);
  await cluster.during(queue.enqueue('Ada'));
  const signal = await cluster.until('the job runs', () => signals[0]);
  await cluster.pass(1_000);

  links.silence(...NODES.map((id) => cluster.address(id)));
  expect(await cluster.during(queue.receive({ waitMs: 20_000 }))).toHaveLength(1);
  expect(signal.aborted).toBe(true);
  links.heal();
});

it('a worker that has stopped leaves no request behind', async () => {
  const end = new AbortController();
  const working = queue.consume(never, { concurrency: 4, signal: end.signal });
  await cluster.pass(1_000);
  const before = cluster.node(await cluster.leader()).appliedIndex;
  end.abort();
  const after = working.then(() => Math.max(...NODES.map((id) => cluster.node(id).appliedIndex)));
  expect(await cluster.during(after)).toBeGreaterThan(before);
  expect(await cluster.during(queue.count())).toMatchObject({ receivers: 0 });
});

it('a drain waits for workers of other groups, and for a loop that restarts its worker', async () => {
  const gate = Promise.withResolvers<void>();
  const job = client.group('other').workers.run('job', () => gate.promise.then(() => queue.enqueue('Ada')));
  const draining = client.drain();
  let restarts = 0;
  const restart = async (): Promise<void> => {
    while (++restarts < 100 && client.status === 'connected') await queue.consume(never);
  };
  const restarting = restart();
  await cluster.pass(1_000);
  expect(restarts).toBeLessThan(20);
  gate.resolve();
  await cluster.during(Promise.all([job, draining, restarting]));
});

it('failed items cannot be orphaned by another dead-letter queue', async () => {
  await expect(cluster.during(queue.configure({ deadLetters: 'mail' }))).rejects.toThrow(
    'its own deadLetters',
  );
  await expect(queue.configure({ attempts: 3 } as object)).rejects.toThrow('unknown option attempts');
  await cluster.during(queue.enqueue('Ada'));
  const [delivery] = await cluster.during(queue.receive());
  await cluster.during(delivery!.reject({ isFinal: true }));
  await expect(cluster.during(queue.configure({ deadLetters: 'other' }))).rejects.toThrow(
    'has 1 failed items',
  );
});

describe('the signal of a queue', () => {
  it('stops its worker, which first acknowledges its item', async () => {
    const controller = new AbortController();
    const own = new Queue(client, 'queues', queue.name, { signal: controller.signal });
    await cluster.during(Promise.all([queue.enqueue('first'), queue.enqueue('second')]));
    await cluster.during(own.consume(() => controller.abort()));
    expect(await cluster.during(queue.count())).toMatchObject({ ready: 1, delivered: 0 });
  });

  it('ends a receive that waits', async () => {
    const controller = new AbortController();
    const own = new Queue(client, 'queues', queue.name, { signal: controller.signal });
    const receiving = own.receive({ waitMs: 60_000 });
    await cluster.pass(100);
    controller.abort(new Error('stopped'));
    await expect(cluster.during(receiving)).rejects.toThrow('stopped');
  });
});
