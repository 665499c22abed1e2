/** Decoraft's own machines in the recordings. Every later build must keep the releases that these calls have run. */
import * as machines from '@decoraft/collections';
import * as clients from '@decoraft/collections/client';
import type { Cluster } from 'decoraft/client';
import { Member } from 'decoraft/membership';
import { ShardWeights } from 'decoraft/server';

const CENTURY_MS = 100 * 365 * 86_400_000;

export const createBuiltInMachines = () => ({
  barriers: new machines.Barriers(),
  channels: new machines.Channels(),
  counter: new machines.Counter(),
  cron: new machines.CronJobs(),
  elections: new machines.Elections(),
  locks: new machines.Locks(),
  map: new machines.ReplicatedMap(),
  queues: new machines.Queues(),
  rates: new machines.RateLimits(),
  results: new machines.ResultStore(),
  semaphores: new machines.Semaphores(),
  set: new machines.ReplicatedSet(),
  value: new machines.Value(),
  weights: new ShardWeights(),
});

/** The session of `cluster` keeps a lock, a permit and a leadership, so that snapshots contain them. */
export async function useBuiltInMachines(cluster: Cluster): Promise<void> {
  const map = new clients.ReplicatedMapClient(cluster, 'map');
  await map.set('kept', { name: 'Ada' });
  await map.set('expires', 1, { ttlMs: 10 });
  await new clients.ReplicatedSetClient(cluster, 'set').add('kept');
  await new clients.ValueClient(cluster, 'value').set('kept');
  await new clients.CounterClient(cluster, 'counter').increment(7);
  await new clients.Cache(cluster, 'results').set('cached', 1);
  await new clients.RateLimiter(cluster, 'rates', 'api', { limit: 5, windowMs: 60_000 }).consume('ada');
  await new clients.Queue(cluster, 'queues', 'mail').enqueue('now');
  await new clients.Queue(cluster, 'queues', 'mail').enqueue('later', { delayMs: CENTURY_MS });
  await new clients.Barrier(cluster, 'barriers', 'start', { parties: 1 }).wait();
  await new clients.Lock(cluster, 'locks', 'printer').acquire();
  await new clients.Semaphore(cluster, 'semaphores', 'pool', { permits: 2 }).acquire();
  await new clients.LeaderElection(cluster, 'elections', 'chair').campaign();

  const cron = new clients.Cron(cluster, 'cron');
  await new Promise((resolve) => cron.schedule('tick', '* * * * * *', resolve));
  await cron.stop();
  const member = await Member.join(cluster, { id: 'ada', address: '10.0.0.7:80', groups: ['storage'] });
  await member.leave();
}

/** Reads only state that does not expire. */
export async function queryBuiltInMachines(cluster: Cluster) {
  const tick = await new clients.Cron(cluster, 'cron').status('tick');
  return {
    map: await new clients.ReplicatedMapClient(cluster, 'map').get('kept'),
    set: await new clients.ReplicatedSetClient(cluster, 'set').has('kept'),
    value: await new clients.ValueClient(cluster, 'value').get(),
    counter: await new clients.CounterClient(cluster, 'counter').get(),
    queue: await new clients.Queue(cluster, 'queues', 'mail').count(),
    cron: tick?.history[0]?.outcome,
  };
}
