/** A dump moves all of a cluster to a new one, whose positions and tokens continue above the old ones. */
import { Counter, Locks, Queues, ReplicatedMap } from '@decoraft/collections';
import { CounterClient, Lock, Queue, ReplicatedMapClient } from '@decoraft/collections/client';
import { type Cluster, connect, listNamedSubscriptions, NamedSubscription } from 'decoraft/client';
import { Eraser } from 'decoraft/features/erasure';
import { ClusterAdmin, createToken, entities, restoreBackup, takeBackup } from 'decoraft/server';
import { describe, expect, it, onTestFinished } from 'vitest';
import { beginImport, importWhole } from '../../support/imports.js';
import { InboxClient } from './generated/inbox.client.js';
import { Inbox } from './generated/operations.js';
import { decoraft, secret, startCluster, useWorkspace, workspace } from './support.js';

const HOUR_MS = 3_600_000;
const ADMIN = 'decoraft:admin:secret';

useWorkspace();

const createCode = () => ({
  placement: {},
  machines: {
    inboxes: entities(Inbox),
    counter: new Counter(),
    locks: new Locks(),
    map: new ReplicatedMap(),
    queues: new Queues(),
  },
});

async function start(dataDir?: string) {
  const started = await startCluster(createCode, dataDir);
  const inboxes = InboxClient.entities(started.client, 'inboxes');
  const feed = new NamedSubscription(inboxes, { name: 'feed', events: ['onReceived'], whenFull: 'refuse' });
  return { ...started, inboxes, feed };
}

type Started = Awaited<ReturnType<typeof start>>;

/** Runs a command that takes no `--app`. */
async function operate(line: string): Promise<string> {
  const { code, errors, output } = await workspace.run(...line.split(' '));
  expect(code, errors).toBe(0);
  return output;
}

async function consume({ feed }: Started, count: number) {
  const stop = new AbortController();
  const seen: { position: string; key: string; value: unknown; fencingToken: number }[] = [];
  await feed.consume(
    (events, { fencingToken }) => {
      seen.push(...events.map(({ key, position, value }) => ({ position, key, value, fencingToken })));
      if (seen.length >= count) stop.abort();
    },
    { signal: stop.signal },
  );
  return seen;
}

const takeLockToken = (client: Cluster) => new Lock(client, 'locks', 'printer').using(({ token }) => token);

describe('numbers that other systems store', () => {
  /** Returns each kind of number, after a longer log than the next cluster will have. */
  async function takeNumbers(cluster: Started, commands: number) {
    const { client, feed, inboxes, node } = cluster;
    for (let done = 0; done < commands; done++) await inboxes.get('ada').setOpen(true);
    await feed.create();
    let observed = 0;
    node.raft.observe('inboxes', 'onReceived', ['ada'], (event) => {
      if (event.kind === 'event') observed = event.position.index;
    });
    await inboxes.get('ada').receive('news');
    const { fencingToken, position } = (await consume(cluster, 1))[0]!;
    await expect.poll(() => observed).toBe(Number.parseInt(position));
    expect(await listNamedSubscriptions(client)).toMatchObject([{ acknowledged: position }]);
    return [observed, fencingToken, await takeLockToken(client), await inboxes.get('ada').takeToken()];
  }

  const expectAbove = (later: number[], earlier: number[]) =>
    expect(Math.min(...later)).toBeGreaterThan(Math.max(...earlier));

  it('rise in a new cluster, in its restored copy, and in a further new cluster', async () => {
    const first = await takeNumbers(await start(), 60);
    const source = await start();
    const second = await takeNumbers(source, 30);
    expectAbove(second, first);

    const [from, directory] = [workspace.path('backup'), workspace.path('restored')];
    await takeBackup({ from: [source.node.address], to: from, secret });
    await restoreBackup({
      ...createCode(),
      from,
      directory,
      id: 'a',
      address: source.node.address,
      erasures: 'none',
      replacesSource: true,
    });
    await source.client.close();
    await source.node.close();
    const restored = await takeNumbers(await start(directory), 0);
    expectAbove(restored, second);
    expectAbove(await takeNumbers(await start(), 0), restored);
  });

  it('rise through a split, and through the import of its parts', async () => {
    const takeTokens = ({ inboxes }: Started) =>
      Promise.all(Array.from({ length: 10 }, (_, key) => inboxes.get(String(key)).takeToken()));
    const old = await start();
    const whole = await takeTokens(old);
    await old.node.splitGroup('inboxes');
    const split = await takeTokens(old);
    expectAbove(split, whole);
    await decoraft('dump --to moved');
    const next = await start();
    await decoraft('import moved');
    expectAbove(await takeTokens(next), split);

    await (await start()).node.splitGroup('inboxes');
    expect(await decoraft('import moved')).toMatch(/^1: _positions: .*import before you split it/);
  });
});

describe('pending work', () => {
  it('keeps its pause, its caller and its order, and runs once', async () => {
    const old = await start();
    await old.inboxes.get('eve').setOpen(false);
    await old.inboxes.get('ada').post('eve', 'dead');
    await operate('machine pause inboxes');
    await old.inboxes.get('ada').post('bob', 'first');
    await old.inboxes.get('ada').postLater(1, 'bob', 'second');
    await decoraft('dump --to moved');

    const { inboxes, node } = await start();
    expect(await decoraft('import moved --dry-run')).toMatch(/_pauses: 1 created.*_messages: 2 created/s);
    expect(await decoraft('import moved')).toMatch(/_pauses: 1 created.*_messages: 2 created/s);
    expect(await inboxes.get('bob').read()).toEqual([]);
    await operate('machine resume inboxes');
    const letters = [`first from ${ADMIN}`, `second from ${ADMIN}`];
    await expect.poll(() => inboxes.get('bob').read()).toEqual(letters);
    expect(await decoraft('import moved --skip-existing')).toMatch(
      /_pauses: 1 unchanged.*_messages: 2 unchanged/s,
    );
    expect(await inboxes.get('bob').read()).toEqual(letters);
    expect(node.raft.replica.messages.status).toMatchObject({ pending: 0, failed: 1 });
    expect(await operate('work messages')).toMatch(/eve.*closed/s);
  });

  it.each([false, true])('runs before the overdue timers (split: %s)', async (isSplit) => {
    const old = await start();
    await operate('machine pause inboxes');
    await old.inboxes.get('ada').postLater(1, 'bob', 'cancelled');
    await old.inboxes.get('bob').post('ada', 'cancel');
    await old.inboxes.get('eve').post('bob', 'first');
    await old.inboxes.get('eve').postLater(1, 'bob', 'second');
    await decoraft('dump inboxes _messages --to moved');

    const { inboxes, node } = await start();
    if (isSplit) await node.splitGroup('inboxes');
    await decoraft('import moved --run-pending');
    await expect
      .poll(() => inboxes.get('bob').read())
      .toEqual([`first from ${ADMIN}`, `second from ${ADMIN}`]);
  });

  it('runs once although a timer destroys its entity, and again after --overwrite', async () => {
    const old = await start();
    await operate('machine pause inboxes');
    await old.inboxes.get('ada').leaveLater('bob');
    await old.inboxes.get('bob').post('bob', 'note');
    await decoraft('dump inboxes _messages --to moved');

    const { client, inboxes } = await start();
    const letters = [`note from ${ADMIN}`, `farewell from ${ADMIN}`];
    for (const flags of ['', ' --skip-existing --leave-out', ' --overwrite']) {
      expect(await decoraft(`import moved --run-pending${flags}`)).toMatch(/^inboxes: /);
      await expect
        .poll(() => client.waitForMessages().then(() => inboxes.get('bob').read()))
        .toEqual(letters);
      expect(await decoraft('dump _timers --to timers' + flags.length)).toMatch(/_timers +0/);
    }
  });

  it('reaches a machine that was missing at first, and refuses an edited dump', async () => {
    const old = await start();
    await operate('machine pause --all');
    await old.inboxes.get('ada').post('bob', 'first');
    await decoraft('dump _pauses _messages --to moved');
    const all = workspace.read('moved/_messages.jsonl');
    const line = JSON.stringify({
      ...JSON.parse(all),
      machine: 'counter',
      key: null,
      command: 'increment',
      args: [],
    });
    const manifest = JSON.parse(workspace.read('moved/manifest.json'));
    manifest.tables.find(({ name }: { name: string }) => name === '_messages').rowCount = 2;
    workspace.write('moved/manifest.json', `\uFEFF${JSON.stringify(manifest)}`);

    const { node } = await start();
    workspace.write('moved/_messages.jsonl', all + line.replace('counter', 'missing'));
    expect(await decoraft('import moved --leave-out')).toMatch(/_messages: 1 created.*no machine missing/s);
    workspace.write('moved/_messages.jsonl', all + line);
    expect(await decoraft('import moved')).toContain('_messages: 1 created, 1 unchanged');
    workspace.write('moved/_messages.jsonl', all.replace('first', 'edited') + line);
    expect(await decoraft('import moved')).toMatch(/^1: .*had other messages/);
    expect(node.raft.replica.messages.status.pending).toBe(2);
  });

  it('stops the import before its first write if it cannot be carried over', async () => {
    const old = await start();
    await operate('machine pause inboxes');
    await old.inboxes.get('ada').postToAll('news');
    await old.inboxes.get('ada').post('bob', 'first');
    await new CounterClient(old.client, 'counter').increment();
    await decoraft('dump --to moved');

    const { client, node } = await start();
    expect(await decoraft('import moved')).toMatch(
      /^1: _messages: 1 row .*sendEach.*--leave-out.*Nothing was/s,
    );
    expect(await new CounterClient(client, 'counter').get()).toBe(0);
    expect(node.raft.replica.features.pausedMachines.size).toBe(0);
    expect(await decoraft('import moved --leave-out')).toMatch(
      /_messages: 1 created\n_messages: 1 row left out/,
    );
  });

  it('is not repeated in the cluster that it comes from', async () => {
    const { inboxes, node } = await start();
    await inboxes.get('bob').setOpen(true);
    await operate('machine pause inboxes');
    await inboxes.get('ada').post('bob', 'once');
    await decoraft('dump inboxes _messages --to first');
    expect(await decoraft('import first')).toContain('_messages: 1 unchanged');
    await inboxes.get('ada').setOpen(true);
    await decoraft('dump inboxes _messages --to second');
    await operate('machine resume inboxes');
    await expect.poll(() => inboxes.get('bob').read()).toHaveLength(1);
    expect(await decoraft('import second --skip-existing --run-pending')).toMatch(
      /^1: .*may have run its messages/s,
    );

    const admin = new ClusterAdmin({ addresses: [node.address], secret });
    onTestFinished(() => admin.close());
    await new Eraser(admin, { principal: 'somebody' }).erase();
    expect(await decoraft('import second/_messages.jsonl')).toMatch(/^1: .*has erased data since the dump/);
    expect(await inboxes.get('bob').read()).toHaveLength(1);
  });
});

it('a named subscription keeps its events at their positions, and receives later ones', async () => {
  const old = await start();
  await old.feed.create();
  await old.inboxes.get('ada').receive('unread');
  await decoraft('dump --to moved');
  const [before] = await consume(old, 1);

  const next = await start();
  expect(await decoraft('import moved')).toContain('_subscriptions: 1 created');
  await next.inboxes.get('bob').receive('new');
  const [unread, later] = await consume(next, 2);
  expect(unread).toMatchObject({
    position: before!.position,
    key: 'ada',
    value: { letter: 'unread', at: new Date(0) },
  });
  expect(later!.position > unread!.position).toBe(true);

  // A consumer that is already waiting receives the imported events.
  const early = await start();
  const waiting = consume(early, 1);
  await expect.poll(() => listNamedSubscriptions(early.client)).toMatchObject([{ consumers: 1 }]);
  await decoraft('import moved');
  expect(await waiting).toMatchObject([{ position: before!.position }]);

  const used = await start();
  await used.feed.create();
  await used.inboxes.get('eve').receive('newer');
  expect(await decoraft('import moved')).toMatch(
    /^1: .*_subscriptions already exist with other data.*Nothing was imported/s,
  );
});

it('an idempotency key of HTTP still returns its first result', async () => {
  const create = () => ({ ...createCode(), http: true });
  const authorization = `Bearer ${await createToken({ secret, id: 'shop', roles: ['decoraft:admin'] })}`;
  const headers = { authorization, 'content-type': 'application/json', 'idempotency-key': 'order-1' };
  const post = async (address: string) => {
    const url = `http://${address}/api/inboxes/ada/receive`;
    return (await fetch(url, { method: 'POST', headers, body: '{ "letter": "paid" }' })).json();
  };
  expect(await post((await startCluster(create)).node.address)).toBe(1);
  await decoraft('dump --to moved');
  const { node } = await startCluster(create);
  expect(await decoraft('import moved')).toContain('_keys: 1 created');
  expect(await post(node.address)).toBe(1);
});

describe('a collection', () => {
  it('arrives in many pieces, without the sessions of the old cluster', async () => {
    const old = await start();
    const map = new ReplicatedMapClient<string>(old.client, 'map');
    const values = Array.from({ length: 20 }, (_, at) => String(at).padEnd(50_000, 'é'));
    for (const [at, value] of values.entries()) await map.set(`key ${at}`, value, { ttlMs: HOUR_MS });
    // The first session has the same ID as that of the import, whose end would release its lock anyway.
    const holder = await connect([old.node.address], { secret });
    await new ReplicatedMapClient<string>(holder, 'map').set('present', 'yes', { ephemeral: true });
    await new Lock(holder, 'locks', 'printer').acquire();
    const queue = new Queue<string>(holder, 'queues', 'mail');
    await queue.enqueue('in flight');
    await queue.receive({ visibilityMs: HOUR_MS });
    await decoraft('dump --to moved');
    await holder.close();

    const { client } = await start();
    await decoraft('import moved --run-pending');
    const moved = new ReplicatedMapClient<string>(client, 'map');
    for (const at of values.keys())
      expect(await moved.getEntry(`key ${at}`)).toEqual(await map.getEntry(`key ${at}`));
    expect(await moved.size()).toBe(values.length);
    expect(await takeLockToken(client)).toBeGreaterThan(0);
    expect(await new Queue(client, 'queues', 'mail').receive()).toMatchObject([{ item: 'in flight' }]);
  });

  it('is only replaced on request, as a whole, and while no client uses it', async () => {
    const old = await start();
    await new CounterClient(old.client, 'counter').increment(7);
    await takeLockToken(old.client);
    await decoraft('dump --to moved');

    const { client, node } = await start();
    const counter = new CounterClient(client, 'counter');
    await counter.increment();
    expect(await decoraft('import moved')).toMatch(/^1: .*counter already exists.*Nothing was imported/s);
    expect(await decoraft('import moved/locks.jsonl')).toContain('only takes all its data at once');
    const holder = await connect([node.address], { secret });
    await new Lock(holder, 'locks', 'printer').acquire();
    expect(await decoraft('import moved --overwrite')).toMatch(
      /^1: .*locks cannot be overwritten.*Nothing was/s,
    );
    expect(await counter.get()).toBe(1);
    await holder.close();
    expect(await decoraft('import moved --overwrite')).toContain('counter: 1 replaced');
    expect(await counter.increment()).toBe(8);
    expect(await decoraft('import moved')).toContain('counter: 1 unchanged');
    expect(await counter.get()).toBe(8);
  });

  it('keeps its first pieces through a snapshot, and refuses wrong types', async () => {
    const { client, node } = await start();
    await beginImport(client, 'counter');
    const withCount = (count: unknown) =>
      ({ kind: 'part', fields: { count }, tables: [], timers: [] }) as const;
    await expect(importWhole(client, 'counter', withCount('7'))).rejects.toThrow(/count.*number/);
    const { replica } = node.raft;
    await importWhole(client, 'counter', withCount(7), async () => replica.restore(replica.snapshot()));
    expect(await new CounterClient(client, 'counter').get()).toBe(7);
  });
});
