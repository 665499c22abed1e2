import { expect, it } from 'vitest';
import { Queue } from '../src/client.js';
import { runScenario } from './support/scenario.js';

it.each<[string, unknown, object]>([
  ['handler must be a function, got string', 'print', {}],
  ['concurrency must be an integer from 1 to 1000, got 0', () => 0, { concurrency: 0 }],
  ['concurrency must be an integer from 1 to 1000, got 1000000000', () => 0, { concurrency: 1e9 }],
  ['visibilityMs must be above 0 and at most 2147483647, got 0', () => 0, { visibilityMs: 0 }],
  [
    'visibilityMs must be above 0 and at most 2147483647, got 1000000000000000000',
    () => 0,
    { visibilityMs: 1e18 },
  ],
  ['visibilityMs must be above 0 and at most 2147483647, got NaN', () => 0, { visibilityMs: Number.NaN }],
  ['timeoutMs must be above 0 and at most 2147483647, got Infinity', () => 0, { timeoutMs: Infinity }],
  ['consume: unknown option concurency; use concurrency, signal', () => 0, { concurency: 4 }],
  ['retryDelayMs must be a number of at least 0, got -1', () => 0, { retryDelayMs: -1 }],
  ['retryDelayMs must be a number of at least 0, got NaN', () => 0, { retryDelayMs: Number.NaN }],
])('invalid options are rejected before items are received: %s', (message, handler, options) =>
  runScenario(async ({ client }) => {
    const queue = new Queue(client, 'queues', 'q');
    await queue.enqueue(1);
    await expect(queue.consume(handler as () => void, options)).rejects.toThrow(
      `InvalidArgument: ${message}`,
    );
    expect(await queue.receive()).toMatchObject([{ attempts: 1 }]);
  }),
);
