/**
 * Clients and other systems keep IDs, tokens and positions, also those from after the last backup or dump. This test
 * lists each kind, and checks what it means in a restored cluster, and in a new cluster that has imported the dump.
 */
import { authMachines } from '@decoraft/better-auth/server';
import * as collections from '@decoraft/collections';
import * as clients from '@decoraft/collections/client';
import { type Cluster, NamedSubscription } from 'decoraft/client';
import { Member, Observer } from 'decoraft/membership';
import { entities, restoreBackup, ShardWeights, takeBackup } from 'decoraft/server';
import { ShardWeightsClient } from 'decoraft/sharding';
import { expect, it } from 'vitest';
import { createAppClient } from '../../../packages/better-auth/src/generated/client.js';
import { NotesClient } from '../../toolkit/client/generated/notes.client.js';
import { Notes } from '../../toolkit/client/generated/operations.js';
import { Gateway, Hall, Script } from '../workflows/generated/operations.js';
import { ScriptClient } from '../workflows/generated/script.client.js';
import { InboxClient } from './generated/inbox.client.js';
import { Inbox } from './generated/operations.js';
import { decoraft, secret, startCluster, useWorkspace, workspace } from './support.js';

useWorkspace();

const gateway = new Gateway();

const createCode = () => ({
  membership: true,
  services: { gateway },
  machines: {
    ...Object.fromEntries(Object.entries(authMachines).map(([name, create]) => [name, create()])),
    barriers: new collections.Barriers(),
    cron: new collections.CronJobs(),
    elections: new collections.Elections(),
    halls: entities(Hall),
    inboxes: entities(Inbox),
    keys: new collections.ResultStore(),
    locks: new collections.Locks(),
    map: new collections.ReplicatedMap(),
    notes: new Notes(),
    queues: new collections.Queues(),
    scripts: entities(Script),
    semaphores: new collections.Semaphores(),
    value: new collections.Value(),
    weights: new ShardWeights(),
  },
});

const getQueue = (cluster: Cluster, name = 'refunds') => new clients.Queue(cluster, 'queues', name);
const getMap = (cluster: Cluster) => new clients.ReplicatedMapClient(cluster, 'map');
const getValue = (cluster: Cluster) => new clients.ValueClient(cluster, 'value');
const getInboxes = (cluster: Cluster) => InboxClient.entities(cluster, 'inboxes');

async function consumeEvent(cluster: Cluster): Promise<{ position: string; fencingToken: number }> {
  const feed = new NamedSubscription(getInboxes(cluster), {
    name: 'feed',
    events: ['onReceived'],
    whenFull: 'refuse',
  });
  await feed.create();
  await getInboxes(cluster).get('ada').receive('news');
  const stop = new AbortController();
  const { promise, resolve } = Promise.withResolvers<{ position: string; fencingToken: number }>();
  await feed.consume(
    (events, { fencingToken }) => {
      resolve({ position: events.at(-1)!.position, fencingToken });
      stop.abort();
    },
    { signal: stop.signal },
  );
  return promise;
}

async function runCronJob(cluster: Cluster): Promise<number> {
  const cron = new clients.Cron(cluster, 'cron');
  const { promise, resolve } = Promise.withResolvers<number>();
  await cron.schedule('report', '0 0 29 2 *', { missed: 'skip' }, ({ token }) => resolve(token)).ready;
  await cron.trigger('report');
  return promise.finally(() => cron.stop());
}

async function joinOnce(cluster: Cluster): Promise<Member> {
  await using member = await Member.join(cluster, { address: 'worker:80' });
  return member;
}

/** Each function has a new value handed out. `round` differs in each call. */
type Kinds<Value> = Record<string, (cluster: Cluster, round: string) => Promise<Value>>;

/** A new value is above all earlier ones. */
const RISING: Kinds<number> = {
  'context.index': (cluster) => getInboxes(cluster).get('ada').takeToken(),
  'ID of a session': (cluster) => getInboxes(cluster).get('ada').getSession(),
  'position of an event': async (cluster) => Number.parseInt((await consumeEvent(cluster)).position),
  'token of a consumer': async (cluster) => (await consumeEvent(cluster)).fencingToken,
  'token of a lock': (cluster) => new clients.Lock(cluster, 'locks', 'a').using(({ token }) => token),
  'token of a permit': (cluster) =>
    new clients.Semaphore(cluster, 'semaphores', 'a', { permits: 1 }).using(({ token }) => token),
  'term of a leader': (cluster) =>
    new clients.LeaderElection(cluster, 'elections', 'a').using(({ term }) => term),
  'generation of a barrier': (cluster) =>
    new clients.Barrier(cluster, 'barriers', 'a', { parties: 1 }).wait(),
  'token of a cron run': runCronJob,
  'token of an idempotency key': (cluster, round) =>
    new clients.IdempotencyKeys(cluster, 'keys').run(round, ({ token }) => token),
  'ID of a timer': (cluster) => getInboxes(cluster).get('ada').postLater(3_600_000, 'bob', 'later'),
  'ID of an item': async (cluster, round) => (await getQueue(cluster).enqueue(round)).id,
  async 'receipt of a delivery'(cluster, round) {
    await getQueue(cluster, round).enqueue(round);
    return (await getQueue(cluster, round).receive())[0]!.receipt;
  },
  async 'version of an entry'(cluster, round) {
    await getMap(cluster).set('a', round);
    return (await getMap(cluster).getEntry('a'))!.version;
  },
  'version of an ephemeral entry': async (cluster, round) =>
    (await getMap(cluster).setIfVersion(round, 0, round, { ephemeral: true }))!,
  async 'version of a value'(cluster, round) {
    await getValue(cluster).set(round);
    return (await getValue(cluster).getVersioned()).version;
  },
  'incarnation of a member': async (cluster) => (await joinOnce(cluster)).incarnation,
  'serial ID of a user': (cluster) => createAppClient(cluster).authStore.nextSerial(),
};

/** A new value differs from all earlier ones. */
const UNIQUE: Kinds<string> = {
  'generated ID of a member': async (cluster) => (await joinOnce(cluster)).id,
  async 'idempotency key of a step'(cluster, round) {
    // A lost run may start again under its ID, for another customer.
    const id = round === 'saved' ? round : 'order';
    await ScriptClient.entities(cluster, 'scripts').get(id).run(['charge', 'visa']);
    return gateway.attempts.at(-1)!.key!;
  },
};

/** These are part of the state and go back with it, as the manual says. */
const GOING_BACK: Kinds<number> = {
  'version of the weights': (cluster, round) =>
    new ShardWeightsClient(cluster, 'weights').setWeight(round, 2),
  async 'version of the membership'(cluster) {
    await using observer = await Observer.open(cluster);
    return observer.version;
  },
};

async function take<Value>(
  kinds: Kinds<Value>,
  cluster: Cluster,
  round: string,
): Promise<Map<string, Value>> {
  const values = new Map<string, Value>();
  for (const [kind, create] of Object.entries(kinds)) values.set(kind, await create(cluster, round));
  return values;
}

async function takeAll(cluster: Cluster, round: string) {
  const notes = new NotesClient(cluster, 'notes');
  await Promise.all([notes.add(round), notes.add(round)]);
  return {
    rising: await take(RISING, cluster, round),
    unique: await take(UNIQUE, cluster, round),
    goingBack: await take(GOING_BACK, cluster, round),
    cursor: (await notes.page({ limit: 1 })).next!,
    readToken: cluster.readToken(),
  };
}

type Kept = Awaited<ReturnType<typeof takeAll>>;

/** Hands out each kind again, and uses the values that a client has kept from the lost time. */
async function expectNoConfusion(cluster: Cluster, round: string, lost: Kept): Promise<Kept> {
  const taken = await takeAll(cluster, round);
  const repeated = [
    ...lost.rising.entries().filter(([kind, value]) => !(taken.rising.get(kind)! > value)),
    ...lost.unique.entries().filter(([kind, value]) => taken.unique.get(kind) === value),
  ];
  expect(repeated).toEqual([]);

  const getLost = (kind: string): number => lost.rising.get(kind)!;
  expect(await getQueue(cluster).status(getLost('ID of an item'))).toBeUndefined();
  await expect(getQueue(cluster, round).acknowledge(getLost('receipt of a delivery'))).rejects.toThrow(
    'receipt',
  );
  expect(await getMap(cluster).setIfVersion('a', getLost('version of an entry'), 'stale')).toBeUndefined();
  expect(await getValue(cluster).setIfVersion(getLost('version of a value'), 'stale')).toBeUndefined();
  const reading = new NotesClient(cluster, 'notes', { readToken: lost.readToken }).mine();
  await expect(reading).rejects.toThrow('another cluster');
  return taken;
}

it('no number but those that go back means something else after a restore, or the import of a dump', async () => {
  const old = await startCluster(createCode);
  const { address } = old.node;
  await takeAll(old.client, 'saved');
  const [from, directory] = [workspace.path('backup'), workspace.path('restored')];
  await takeBackup({ from: [address], to: from, secret });
  expect(await decoraft('dump --to moved --reveal-secrets')).not.toMatch(/^\d+: /);
  // A restore ends the sessions, and so adds changes of its own. The lost time must have more.
  await take(RISING, old.client, 'also lost');
  const lost = await takeAll(old.client, 'lost');
  await old.client.close();
  await old.node.close();
  const readNextPage = (cluster: Cluster) =>
    new NotesClient(cluster, 'notes').page({ limit: 1, after: lost.cursor });

  await restoreBackup({
    ...createCode(),
    from,
    directory,
    id: 'a',
    address,
    erasures: 'none',
    replacesSource: true,
  });
  const restored = await startCluster(createCode, directory);
  const afterRestore = await expectNoConfusion(restored.client, 'restored', lost);
  const risen = [...afterRestore.goingBack].filter(([kind, value]) => value > lost.goingBack.get(kind)!);
  expect(risen).toEqual([]);
  expect(await readNextPage(restored.client)).toMatchObject({ items: [{ key: 1 }] });

  const created = await startCluster(createCode);
  expect(await decoraft('import moved --leave-out --run-pending')).not.toMatch(/^\d+: /);
  await expectNoConfusion(created.client, 'imported', lost);
  await expect(readNextPage(created.client)).rejects.toThrow('start at the first page');
}, 120_000);
