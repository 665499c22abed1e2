import { Queues, ReplicatedMap, ReplicatedSet, ResultStore } from '@decoraft/collections';
import { Cache, Queue, ReplicatedMapClient, ReplicatedSetClient } from '@decoraft/collections/client';
import { expect, it, onTestFinished } from 'vitest';
import { VirtualCluster } from '../support/virtual-cluster.js';

const machines = () => ({
  cache: new ResultStore(),
  map: new ReplicatedMap(),
  queues: new Queues(),
  set: new ReplicatedSet(),
});

it('collections work although the group has no timer left', async () => {
  const cluster = await VirtualCluster.start({}, { machines, limits: () => ({ timers: 1 }) });
  onTestFinished(() => cluster.close());
  const client = await cluster.connect();
  const reminders = new Queue(client, 'queues', 'reminders');
  const mail = new Queue(client, 'queues', 'mail');
  const map = new ReplicatedMapClient(client, 'map');
  const set = new ReplicatedSetClient(client, 'set');

  const use = async (): Promise<void> => {
    for (const item of [1, 2, 3]) await reminders.enqueue(item, { delayMs: 86_400_000 });
    await mail.enqueue('hello');
    expect(await mail.receive()).toMatchObject([{ item: 'hello' }]);
    await map.set('session', 'Ada', { ttlMs: 60_000 });
    expect(await new Cache(client, 'cache').getOrLoad('page', () => 'loaded')).toBe('loaded');
    await Promise.all(Array.from({ length: 2_001 }, (_, value) => set.add(value)));
    expect(await set.clear()).toBe(2_001);
  };
  await cluster.during(use());
});
