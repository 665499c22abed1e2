import type { Cluster } from 'decoraft/client';
import { expect, it } from 'vitest';
import { Cron, IdempotencyKeys, Lock, Queue, Semaphore } from '../src/client.js';
import { runScenario } from './support/scenario.js';

const COUNT = 30;

const TAKE_TOKEN: Record<string, (client: Cluster, name: string) => Promise<number>> = {
  Lock: (client, name) => new Lock(client, 'locks', name).using(({ token }) => token),
  Semaphore: async (client, name) =>
    (await new Semaphore(client, 'semaphores', name, { permits: 1 }).acquire()).token,
  IdempotencyKeys: (client, name) => new IdempotencyKeys(client, 'store').run(name, ({ token }) => token),
  async Queue(client, name) {
    const queue = new Queue(client, 'queues', name);
    await queue.enqueue('item');
    return (await queue.receive())[0]?.receipt ?? NaN;
  },
  Cron: (client, name) =>
    new Promise((resolve, reject) => {
      const cron = new Cron(client, 'cron');
      const task = cron.schedule(name, '@yearly', ({ token }) => resolve(token));
      task.ready.then(() => cron.trigger(name)).catch(reject);
    }),
};

it.each(Object.entries(TAKE_TOKEN))(
  'tokens of %s are unique within a batch, and grow after it',
  (_name, take) =>
    runScenario(async ({ client }) => {
      const tokens = await Promise.all(Array.from({ length: COUNT }, (_, at) => take(client, `${at}`)));
      expect((await client.info()).commitIndex, 'commands share log entries').toBeLessThan(COUNT);
      expect(new Set(tokens).size).toBe(COUNT);
      expect(await take(client, 'later')).toBeGreaterThan(Math.max(...tokens));
      await new Cron(client, 'cron').stop();
    }),
);
