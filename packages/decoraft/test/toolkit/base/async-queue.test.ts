import { expect, it } from 'vitest';
import { AsyncQueue } from '../../../src/toolkit/base/index.js';

async function collect(queue: AsyncQueue<number>): Promise<readonly unknown[]> {
  const items: unknown[] = [];
  try {
    for await (const item of queue) items.push(item);
  } catch (thrown) {
    items.push(String(thrown));
  }
  return items;
}

it('a full queue drops its oldest item', async () => {
  const queue = new AsyncQueue<number>({ limit: 2 });
  for (const item of [0, 1, 2]) queue.push(item);
  queue.end();
  expect(await collect(queue)).toEqual([1, 2]);
});

it('a queue with an overflow error yields what it has, then throws once', async () => {
  const queue = new AsyncQueue<number>({ limit: 2, createOverflowError: () => new Error('full') });
  for (const item of [0, 1, 2, 3]) queue.push(item);
  expect(await collect(queue)).toEqual([0, 1, 'Error: full']);
  expect(await collect(queue)).toEqual([]);
});

it('a waiting loop receives later items', async () => {
  const queue = new AsyncQueue<number>({ limit: 2 });
  const collected = collect(queue);
  queue.push(0);
  queue.end();
  expect(await collected).toEqual([0]);
});
