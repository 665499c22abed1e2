import { Queues } from '@decoraft/collections';
import { Queue } from '@decoraft/collections/client';
import { hasCode } from 'decoraft/internal/base';
import { choose } from 'decoraft/internal/testing';
import { check, type Feature } from '../feature.js';

/** All clients fill one queue, and work on it. Every accepted item is handled. */
export const queues: Feature = {
  name: 'queues',
  create({ fail, note }) {
    const handled = new Set<string>();
    return {
      machines: { queues: () => new Queues() },
      use({ client, name, random }) {
        const queue = new Queue<string>(client, 'queues', 'jobs');
        const accepted: string[] = [];
        let count = 0;
        queue
          .consume(({ item }) => void handled.add(item), { visibilityMs: 3_000, onFailed: () => undefined })
          .catch((thrown: unknown) => hasCode(thrown, 'Cancelled') || fail(thrown));
        return {
          async round() {
            const item = `${name}/${++count}`;
            await queue.enqueue(item, { delayMs: choose(random, [0, 500]), maxAttempts: 100 });
            accepted.push(item);
            note();
          },
          verify() {
            const lost = accepted.filter((item) => !handled.has(item));
            check(lost.length === 0, 'jobs-run', `no worker has received ${lost.join()}`);
          },
        };
      },
    };
  },
};
