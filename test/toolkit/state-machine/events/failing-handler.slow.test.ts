import { Queues } from '@decoraft/collections';
import { type FailedItem, Queue } from '@decoraft/collections/client';
import { expect, it, onTestFinished } from 'vitest';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

async function start() {
  const cluster = await VirtualCluster.start({}, { machines: () => ({ queues: new Queues() }) });
  onTestFinished(() => cluster.close());
  const lines: string[] = [];
  const client = await cluster.connect({ logger: { log: (_level, line) => void lines.push(line) } });
  return { cluster, client, lines, queue: new Queue<number>(client, 'queues', 'mail') };
}

function listFailed(queue: Queue<number>): Promise<readonly FailedItem<number>[]> {
  return Array.fromAsync(queue.failed());
}

it('a handler that always throws is logged, retried with backoff, and its item is kept for a retry', async () => {
  const { cluster, lines, queue } = await start();
  const { id } = await cluster.during(queue.enqueue(7));
  const timesMs: number[] = [];
  const end = new AbortController();
  const handler = (): never => {
    timesMs.push(cluster.clock.now());
    throw new Error(`no route \uD800${'x'.repeat(2_000)}`);
  };
  const consuming = queue.consume(handler, { signal: end.signal, retryDelayMs: 200, maxRetryDelayMs: 1_600 });
  await cluster.until('all attempts are used', () => timesMs.length === 10);
  await cluster.pass(2_000);
  end.abort();
  await cluster.during(consuming);

  expect(timesMs).toHaveLength(10);
  const delaysMs = timesMs.slice(1).map((timeMs, at) => timeMs - (timesMs[at] ?? 0));
  for (const [at, delayMs] of delaysMs.entries()) {
    const fullMs = Math.min(1_600, 200 * 2 ** at);
    expect(delayMs).toBeGreaterThanOrEqual(fullMs / 2);
    expect(delayMs).toBeLessThan(fullMs + 300);
  }
  expect(Math.min(...delaysMs.slice(3))).toBeLessThan(1_600);
  expect(
    lines.filter((line) =>
      new RegExp(`^queue mail: attempt \\d+ of item ${id} failed: Error: no route`).test(line),
    ),
  ).toHaveLength(10);
  const reason = expect.stringMatching(/^Error: no route .{984}$/);
  expect(await cluster.during(listFailed(queue))).toMatchObject([{ id, item: 7, attempts: 10, reason }]);
  expect(await cluster.during(queue.retryFailed([id, id, 99]))).toBe(1);
  expect(await cluster.during(queue.receive())).toMatchObject([{ id, item: 7, attempts: 1 }]);
  expect(await cluster.during(listFailed(queue))).toEqual([]);
});

it('failed items are listed in pages, removed from the middle, and limited', async () => {
  const { client, cluster, queue } = await start();
  const dead = new Queue<number>(client, 'queues', 'mail.dead');
  const neighbour = new Queue<number>(client, 'queues', 'sms');
  const scenario = async (): Promise<void> => {
    await queue.configure({ maxAttempts: 1 });
    await dead.configure({ maxItems: 120 });
    await neighbour.configure({ deadLetters: 'mail.dead' });
    const ids = await Promise.all(Array.from({ length: 120 }, async (_, at) => (await queue.enqueue(at)).id));
    await Promise.all((await queue.receive({ max: 120 })).map((delivery) => delivery.reject()));
    expect((await listFailed(queue)).map(({ id }) => id)).toEqual(ids);
    await expect(queue.enqueue(0)).rejects.toThrow('120 failed items; call retryFailed or removeFailed');
    expect(await neighbour.removeFailed([ids[0]!])).toBe(0);
    expect(await queue.removeFailed([ids[1]!, ids[2]!, ids[119]!])).toBe(3);
    await queue.enqueue(0);
    expect((await dead.receive({ max: 200 })).map(({ id }) => id)).toEqual([ids[0], ...ids.slice(3, -1)]);
  };
  await cluster.during(scenario());
});
