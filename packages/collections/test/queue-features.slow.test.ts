import { expect, it } from 'vitest';
import { sleep } from '../src/support/calls.js';
import { type PendingState, Queue, UnrecoverableError } from '../src/client.js';
import { runScenario } from './support/scenario.js';

const receiveAll = async (queue: Queue, waitMs = 0) =>
  (await queue.receive({ max: 100, waitMs })).map(({ item }) => item);

async function listItems(queue: Queue, ...filter: [] | [PendingState]): Promise<unknown[]> {
  const items = [];
  for await (const { item } of queue.items(...filter)) items.push(item);
  return items;
}

it('priorities order items, also after a delay, a failure and a removal', () =>
  runScenario(async ({ client }) => {
    const queue = new Queue(client, 'queues', 'q');
    const failed = await queue.enqueue('failed', { priority: 7, maxAttempts: 1 });
    await (await queue.receive())[0]?.reject({ reason: 'no' });
    expect(await queue.status(failed.id)).toMatchObject({ state: 'failed', reason: 'no' });
    await queue.enqueue('last', { priority: 10 });
    await queue.enqueue('delayed', { priority: 2, delayMs: 500 });
    await queue.enqueue('second', { priority: 2 });
    for (const options of [{ priority: 2 }, { priority: 1 }, { delayMs: 500 }]) {
      expect(await queue.remove((await queue.enqueue('removed', options)).id)).toBe(true);
    }
    await queue.enqueue('first');
    await queue.retryFailed([failed.id]);
    await expect(queue.enqueue('', { priority: 1_001 })).rejects.toThrow('at most 1000');
    await expect(queue.enqueue('', { delay: 5 } as object)).rejects.toThrow('unknown option delay');
    await sleep(1_000);
    expect(await queue.count()).toMatchObject({ ready: 5, delayed: 0 });
    expect(await receiveAll(queue)).toEqual(['first', 'second', 'delayed', 'failed', 'last']);
    expect(await queue.remove(failed.id)).toBe(false);
  }));

it('a pause and a rate limit hold items back, and their end wakes receivers', () =>
  runScenario(async ({ client }) => {
    const queue = new Queue(client, 'queues', 'q');
    await queue.pause();
    await queue.configure({ rateLimit: 2, rateWindowMs: 3_000 });
    for (const item of [1, 2, 3, 4, 5]) await queue.enqueue(item);
    expect(await receiveAll(queue, 500)).toEqual([]);
    const waiting = receiveAll(queue, 1_000);
    await sleep(200);
    await queue.resume();
    expect(await waiting).toEqual([1, 2]);
    expect(await receiveAll(queue, 2_500)).toEqual([]);
    expect(await receiveAll(queue, 1_000)).toEqual([3, 4]);
    await queue.configure({ rateLimit: 0 });
    expect(await receiveAll(queue)).toEqual([5]);
  }));

it.each(['acknowledged', 'delayed', 'failed'])('maxInFlight admits the next item when one is %s', (end) =>
  runScenario(async ({ client }) => {
    const queue = new Queue(client, 'queues', 'q');
    await queue.configure({ maxInFlight: 1, maxAttempts: end === 'failed' ? 1 : 0 });
    for (const item of [1, 2, 3]) await queue.enqueue(item);
    const [first] = await queue.receive({ max: 3 });
    const waiting = receiveAll(queue, 1_000);
    await sleep(200);
    await (end === 'acknowledged' ? first?.acknowledge() : first?.reject({ delayMs: 9_000 }));
    expect(await waiting).toEqual([2]);
  }),
);

it('a repetition keeps its phase, does not pile up, and stops', () =>
  runScenario(async ({ client }) => {
    const queue = new Queue(client, 'queues', 'q');
    for (let count = 0; count < 7; count++) {
      await queue.repeat('sync', count, { everyMs: 1_000 });
      await sleep(600);
    }
    for (const item of [1, 6]) {
      const deliveries = await queue.receive({ max: 9, waitMs: 1_200 });
      expect(deliveries).toMatchObject([{ item }]);
      await deliveries[0]?.acknowledge();
    }
    await queue.stopRepeating('sync');
    expect(await receiveAll(queue, 2_000)).toEqual([]);
  }));

it('progress and results reach the producer, and only a successful attempt forwards', () =>
  runScenario(async ({ client }) => {
    const queue = new Queue<string>(client, 'queues', 'q');
    await queue.configure({ maxAttempts: 2, maxResults: 1 });
    await new Queue(client, 'queues', 'full').configure({ maxItems: 0 });
    const changes = queue.changes();
    await changes.ready;
    const end = new AbortController();
    const consuming = queue.consume(
      async ({ attempts, forward, item, setProgress }) => {
        forward(item === 'blocked' ? 'full' : 'next', item);
        await setProgress(attempts);
        if (attempts === 1) throw new Error('once');
        return item === 'no data' ? end : item.toUpperCase();
      },
      { signal: end.signal, onFailed: () => undefined },
    );
    const run = async (item: string, keepResult = true) =>
      queue.result((await queue.enqueue(item, { keepResult })).id);
    const { id: first } = await queue.enqueue('a', { keepResult: true });
    expect([await queue.result(first), await queue.result(first), await run('b')]).toEqual(['A', 'A', 'B']);
    await expect(queue.result(first)).rejects.toThrow('NotFound');
    await expect(run('no data')).rejects.toThrow('has failed');
    await expect(run('x'.repeat(30_000))).rejects.toThrow('above the limit');
    await expect(run('blocked')).rejects.toThrow('queue full is full');
    await expect(run('no data', false)).rejects.toThrow('check keepResult');
    expect(await receiveAll(new Queue(client, 'queues', 'next'))).toEqual(['a', 'b', 'no data']);
    const seen = [];
    for await (const change of changes) if (seen.push(change) === 3) break;
    expect(seen).toMatchObject([{ progress: 1 }, { progress: 2 }, { state: 'completed', result: 'A' }]);

    const { id } = await queue.enqueue('late', { delayMs: 60_000 });
    setTimeout(() => end.abort(new Error('enough')), 500);
    await expect(queue.result(id, { signal: end.signal })).rejects.toThrow('enough');
    await consuming;
  }));

it.each([
  ['without keepResult', false, 1_000],
  ['with maxResults 0', true, 0],
])('%s, an early and a late caller of result receive the same error', (_, keepResult, maxResults) =>
  runScenario(async ({ client }) => {
    const queue = new Queue(client, 'queues', 'q');
    await queue.configure({ maxResults });
    const { id } = await queue.enqueue('a', { keepResult });
    const early = queue.result(id).catch(String);
    await sleep(500);
    await (await queue.receive())[0]!.acknowledge({ result: 'A' });
    expect(await early).toMatch(/NotFound.*check keepResult/);
    expect(await queue.result(id).catch(String)).toBe(await early);
  }),
);

it('waiting items are listed, promoted and drained, and delivered ones stay', () =>
  runScenario(async ({ client }) => {
    const queue = new Queue(client, 'queues', 'q');
    const retried = await queue.enqueue('retried', { maxAttempts: 1 });
    await queue.enqueue('held');
    const [first, held] = await queue.receive({ max: 2 });
    await first?.reject();
    await queue.retryFailed([retried.id]);
    const { id } = await queue.enqueue('promoted', { delayMs: 60_000, priority: 3 });
    const late = await queue.enqueue('late', { delayMs: 60_000 });
    const result = queue.result(late.id).catch(String);
    expect([await queue.promote(id), await queue.promote(id)]).toEqual([true, false]);
    expect(await listItems(queue)).toEqual(['retried', 'held', 'promoted', 'late']);
    expect(await listItems(queue, 'ready')).toEqual(['retried', 'promoted']);
    expect([await queue.drain(), await listItems(queue, 'delayed')]).toEqual([2, ['late']]);
    expect([await queue.drain({ includeDelayed: true }), await listItems(queue)]).toEqual([1, ['held']]);
    expect(await result).toContain('was removed');
    await held?.acknowledge();
  }));

it('listing and draining continue beyond 1,000 items', () => {
  return runScenario(async ({ client }) => {
    const queue = new Queue(client, 'queues', 'q');
    const items = Array.from({ length: 1_100 }, (_, at) => at);
    await Promise.all(items.map((item) => queue.enqueue(item)));
    expect(await listItems(queue)).toEqual(items);
    const [count] = await Promise.all([queue.drain(), queue.enqueue('later')]);
    expect([count, await listItems(queue)]).toEqual([1_100, ['later']]);
  });
});

it('an UnrecoverableError fails an item at its first attempt', () =>
  runScenario(async ({ client }) => {
    const queue = new Queue(client, 'queues', 'q');
    const end = new AbortController();
    const consuming = queue.consume(
      ({ attempts }) => Promise.reject(new UnrecoverableError(`${attempts} try`)),
      {
        signal: end.signal,
        onFailed: () => undefined,
        retryDelayMs: 0,
      },
    );
    const { id } = await queue.enqueue('a');
    await expect(queue.result(id)).rejects.toThrow('UnrecoverableError: 1 try');
    end.abort();
    await consuming;
    expect(await queue.retryFailed([id])).toBe(1);
  }));
