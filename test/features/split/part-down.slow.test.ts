/** One part of `main` has lost its majority. */
import { cmd, StateMachine } from 'decoraft';
import type { Cluster } from 'decoraft/client';
import { defineOperations } from 'decoraft/internal/state-machine';
import { ClusterAdmin } from 'decoraft/server';
import { afterEach, describe, expect, it } from 'vitest';
import { call } from '../../rigs/swarm/feature.js';
import { FaultyLinks } from '../../support/faulty-links.js';
import { Room } from '../../toolkit/state-machine/entities/generated/operations.js';
import { createRequest, readReply } from '../http/support.js';
import { createMachines, findKeys, getRooms, SplitCluster } from './support.js';

/** Stays in the root. */
class Herald extends StateMachine {
  @cmd announce(key: string, text: string): void {
    this.send(Room, 'rooms', key).post(text);
  }
}
defineOperations(Herald, 'machine Herald\ncmd announce(key: string, text: string): void\n');

/** The release of Decoraft's own machines in 1.0.0-rc.5, which makes `main--3` a child of `main--2`. */
const CHAINING_RELEASE = 6;
/** One key in each quarter of the slots. */
const KEYS = [0, 1, 2, 3].map((quarter) => findKeys(1, quarter, 4)[0]!);
const [FIRST, , THIRD, FOURTH] = KEYS as [string, string, string, string];

let cluster: SplitCluster;

afterEach(() => cluster.close());

async function startNodes(ids: Iterable<string>): Promise<void> {
  for (const id of ids) {
    const machines = { ...createMachines(), herald: new Herald() };
    await cluster.startAll(id, { machines, groups: {} });
  }
}

async function start(ids: string): Promise<void> {
  cluster = new SplitCluster();
  await startNodes(ids);
}

const listAddresses = () => Array.from(cluster.nodes.keys(), (id) => cluster.address(id));
const connect = (options = {}) => cluster.connect(options, listAddresses());
const list = (client: Cluster, key: string) => cluster.during(getRooms(client).get(key).list());
const post = (client: Cluster, key: string, text: string) =>
  cluster.during(getRooms(client).get(key).post(text));
const tell = (client: Cluster, from: string, to: string, text: string) =>
  cluster.during(getRooms(client).get(from).tell('rooms', to, text));

async function readParents(): Promise<Record<string, string | undefined>> {
  const [node] = cluster.nodes.values();
  const { groups } = await cluster.during(node!.getPlacement());
  return Object.fromEntries(groups.map(({ name, split }) => [name, split?.parent]));
}

/** Stops two nodes of a part, such that all other groups keep their majorities. Returns their IDs. */
async function stopMajority(part: string): Promise<readonly string[]> {
  const listHosts = (group: string) => cluster.replicas(group).map(({ id }) => id);
  const others = Object.keys(await readParents()).filter((group) => group !== part);
  const hosts = listHosts(part);
  const pairs = hosts.map((spared) => hosts.filter((id) => id !== spared));
  const stopped = pairs.find((pair) =>
    others.every((group) => !pair.every((id) => listHosts(group).includes(id))),
  )!;
  for (const id of stopped) await cluster.stopNode(id);
  await cluster.pass(3_000, 25);
  expect(cluster.replicas(part).map(({ isLeader }) => isLeader)).toEqual([false]);
  return stopped;
}

it.each([
  { part: 'main--2', lostKey: FOURTH, key: FIRST },
  { part: 'main--3', lostKey: FIRST, key: FOURTH },
])('without $part, the other part of the first split works', async ({ key, lostKey, part }) => {
  await start('abcdef');
  await cluster.split('main');
  const [old, uninformed] = [await connect(), await connect()];
  await post(old, key, 'before');
  await post(old, lostKey, 'before');
  const stopped = await stopMajority(part);

  const fresh = await connect();
  const room = getRooms(fresh).get(key);
  const events: string[] = [];
  let shown: readonly string[] | undefined;
  await cluster.during(room.onPosted((text) => events.push(text)));
  room.live.list().subscribe(({ value }) => (shown = value));

  // These wait in the root, and must not delay anything that follows them.
  await tell(fresh, key, lostKey, 'late');
  await cluster.during(call(fresh, 'herald').run('announce', lostKey, 'late'));

  await post(old, key, 'old client');
  await post(uninformed, key, 'uninformed client');
  await post(fresh, key, 'new client');
  for (const node of cluster.nodes.values()) {
    const request = createRequest(`http://localhost/api/rooms/${key}/post`, { text: 'HTTP' });
    expect((await readReply(cluster.during(node.http.fetch(request)))).status).toBe(200);
  }
  await cluster.during(call(fresh, 'herald').run('announce', key, 'root'));

  const links = new FaultyLinks(cluster.network, cluster.clock);
  const guest = await connect({ sessionTimeoutMs: 5_000, transport: links });
  await cluster.during(getRooms(guest).get(key).enter());
  for (const address of listAddresses()) links.refuse(address);

  const texts = ['old client', 'uninformed client', 'new client', ...Array(4).fill('HTTP'), 'root', 'left'];
  await cluster.pass(5_000, 50);
  await cluster.until('the session has expired', () => shown?.includes('left') && events.includes('left'));
  expect({ events, shown }).toEqual({ events: texts, shown: ['before', ...texts] });

  await startNodes(stopped);
  await cluster.during(fresh.waitForMessages({ timeoutMs: 30_000 }));
  expect((await list(fresh, lostKey)).toSorted()).toEqual(['before', `${key}: late`, 'late']);
});

describe('after a second split', () => {
  async function splitTwice(): Promise<void> {
    await start('abcdefg');
    await cluster.split('main');
    await cluster.split('main');
    expect(await readParents()).toEqual({ 'main--2': 'main', 'main--3': 'main', 'main--4': 'main--2' });
  }

  it('two parts exchange messages without the third', async () => {
    await splitTwice();
    await stopMajority('main--3');
    const client = await connect();
    await tell(client, THIRD, FOURTH, 'down');
    await tell(client, FOURTH, THIRD, 'up');
    await cluster.pass(500);
    expect([await list(client, THIRD), await list(client, FOURTH)]).toEqual([
      [`${FOURTH}: up`],
      [`${THIRD}: down`],
    ]);
  });

  it('a part without its parent only serves the clients that have used it, and its messages wait', async () => {
    await splitTwice();
    const old = await connect();
    await post(old, FOURTH, 'before');
    const stopped = await stopMajority('main--2');
    const fresh = await connect();
    await tell(old, FOURTH, FIRST, 'late');
    await post(fresh, FIRST, 'new client');
    const posting = getRooms(fresh).get(FOURTH).with({ timeoutMs: 1_000 }).post('unconfirmed');
    await expect(cluster.during(posting)).rejects.toThrow(/^(Unavailable|Indeterminate): /);
    expect(await list(old, FIRST)).toEqual(['new client']);

    await startNodes(stopped);
    await cluster.during(old.waitForMessages({ timeoutMs: 30_000 }));
    expect(await list(fresh, FIRST)).toEqual(['new client', `${FOURTH}: late`]);
  });
});

it('a split that an earlier release has planned as a chain finishes, and splits further', async () => {
  await start('abc');
  const client = await connect();
  for (const key of KEYS) await post(client, key, 'before');
  const admin = new ClusterAdmin({
    addresses: listAddresses(),
    clock: cluster.clock,
    transport: cluster.network,
  });
  const [step] = await cluster.during(admin.rollBack({ application: 'decoraft', to: CHAINING_RELEASE }));
  await cluster.split('main');
  await cluster.during(admin.rollBack({ application: 'decoraft', to: step!.from }));
  admin.close();
  await cluster.split('main');
  await cluster.split('main');
  expect(await readParents()).toEqual({
    'main--2': 'main',
    'main--3': 'main--2',
    'main--4': 'main--2',
    'main--5': 'main--3',
  });
  for (const key of KEYS) await tell(client, FOURTH, key, 'after');
  await cluster.during(client.waitForMessages());
  for (const key of KEYS) expect(await list(client, key)).toEqual(['before', `${FOURTH}: after`]);
  await cluster.pass(1_000);
  expect(Object.keys(await readParents()).map((part) => cluster.countStored(part))).toEqual([1, 1, 1, 1]);
});
