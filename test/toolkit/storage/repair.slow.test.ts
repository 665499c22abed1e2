import { DecoraftError } from 'decoraft/internal/base';
import type { NodeDescription } from 'decoraft/internal/node';
import { durableReplicaStore, durableStorage, type OpenOptions } from 'decoraft/internal/storage';
import { SimulatedDisk } from 'decoraft/internal/storage/simulated';
import { entities } from 'decoraft/server';
import { afterEach, expect, it } from 'vitest';
import { Room } from '../state-machine/entities/generated/operations.js';
import { RoomClient } from '../state-machine/entities/generated/room.client.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';

const machines = () => ({ rooms: entities(Room) });
const PLACED = { groups: { chat: () => ({ machines: machines() }) } };
const ALONE = { peers: { a: 'host-a:1' } };

let cluster: VirtualCluster;
let disks: Record<string, SimulatedDisk>;
/** The options of the placed replica on each node. */
let openOptions: Record<string, OpenOptions>;
let room: RoomClient;

afterEach(() => cluster.close());

/** Starts nodes with two snapshots, of which only the newer one reaches the log, and one later post. */
async function start(ids = 'abc', options: Partial<NodeDescription> = {}, group = 'main'): Promise<void> {
  cluster = new VirtualCluster({ snapshotTailEntries: 2 }, { machines });
  [disks, openOptions] = [{}, {}];
  for (const id of ids) {
    const { clock, random } = cluster;
    const location = {
      clock,
      random,
      disk: (disks[id] = new SimulatedDisk(1)).forProcess(),
      segmentBytes: 65_536,
    };
    const store = durableReplicaStore('/placed', location);
    cluster.disks.set(id, new Map([['main', durableStorage('/main', location)]]));
    cluster.replicaStores.set(id, {
      ...store,
      get: (...args) => ({ open: (given) => store.get(...args).open((openOptions[id] = given)) }),
    });
    await cluster.startNode(id, options);
  }
  for (const { groups } of cluster.nodes.values())
    await cluster.until('it has a leader', () => groups.get(group)?.leader);
  room = RoomClient.entities(await cluster.connect({ group }), 'rooms').get('lobby');
  for (const texts of ['1', '234']) {
    await post(texts);
    for (const id of ids) await cluster.during(cluster.node(id, group).takeSnapshot());
  }
  await post('5');
}

async function post(texts: string): Promise<void> {
  for (const text of texts) await cluster.during(room.post(text));
  await cluster.pass(200);
}

const findFiles = (id: string, ending: string) =>
  disks[id]!.paths.filter((path) => path.endsWith(ending)).toSorted();

const DAMAGES = {
  'damaged rows': (id) => findFiles(id, '.rows').forEach((path) => disks[id]!.flipBit(path, 9, 0)),
  'missing rows': (id) => findFiles(id, '.rows').forEach((path) => disks[id]!.delete(path)),
  'a damaged snapshot': (id) => disks[id]!.flipBit(findFiles(id, '.snapshot').at(-1)!, 20, 0),
  'a missing snapshot': (id) => disks[id]!.delete(findFiles(id, '.snapshot').at(-1)!),
} satisfies Record<string, (id: string) => void>;

async function expectRepaired(id: string, texts: string, group = 'main'): Promise<void> {
  await cluster.until('it runs', () => cluster.assembled(id).groups.get(group)?.leader);
  await cluster.leadBy(id, [group]);
  expect(cluster.node(id, group).status?.id).toBe(id);
  expect((await cluster.during(room.list())).join('')).toBe(texts);
}

it.each(Object.entries(DAMAGES))('a node with %s copies the state from a peer', async (_, damage) => {
  await start();
  await cluster.stopNode('c');
  damage('c');
  await post('6');
  await cluster.during(cluster.node(await cluster.leader()).takeSnapshot());
  await cluster.startNode('c');
  await expectRepaired('c', '123456');
  expect([findFiles('c', '.snapshot').length, findFiles('c', '.rows').length]).toEqual([1, 1]);
});

it('two damaged nodes wait for the third, and keep their votes and the entries that it lacks', async () => {
  await start();
  await cluster.stopNode('c');
  await post('67');
  const { log } = cluster.node('a');
  for (const id of 'ab') await cluster.stopNode(id);
  for (const id of 'ab') DAMAGES['damaged rows'](id);
  await cluster.startNode('a');
  await cluster.pass(3_000);
  expect(JSON.stringify(cluster.node('a').waiting)).toMatch(/to replace \S+all\.rows.*host-c:1/);
  expect(await cluster.during(cluster.assembled('a').monitor.checkReadiness())).not.toEqual([]);
  await cluster.startNode('b');
  await cluster.startNode('c');
  expect(await cluster.until('a runs', () => cluster.node('a').status)).toMatchObject(log!.hardState());
  for (const id of 'ab') await expectRepaired(id, '1234567');
});

it('a node does not copy a state from before the beginning of its log', async () => {
  await start();
  await cluster.stopNode('c');
  await post('6789');
  await cluster.during(cluster.node('a').takeSnapshot());
  await cluster.closeNode('a', 'b');
  DAMAGES['missing rows']('a');
  for (const id of 'ac') await cluster.startNode(id);
  await cluster.until('a says why', () => JSON.stringify(cluster.node('a').waiting).includes('does not fit'));
  await cluster.startNode('b');
  await expectRepaired('a', '123456789');
});

it('a damaged node that was removed stops waiting', async () => {
  await start();
  await cluster.stopNode('c');
  DAMAGES['missing rows']('c');
  await cluster.during(cluster.node('a').remove('c'));
  await cluster.startNode('c');
  await cluster.until('it has stopped', () => cluster.node('c').groupStatus.phase === 'stopped');
});

it.each(Object.entries(DAMAGES))(
  'a single node with %s names the file, and changes nothing',
  async (_, damage) => {
    await start('a', ALONE);
    await cluster.closeNode('a');
    damage('a');
    const read = () =>
      findFiles('a', '').map((path) => [path, Buffer.from(disks['a']!.content(path)).toString('hex')]);
    const before = read();
    await expect(cluster.startNode('a', ALONE)).rejects.toThrow(
      /^Corrupted: \/main\/.* no other node .* restore a backup/,
    );
    expect(read()).toEqual(before);
  },
);

it('a placed replica that finds damage repairs itself while its node runs', async () => {
  await start('abc', PLACED, 'chat');
  const damaged = cluster.node('c', 'chat');
  DAMAGES['damaged rows']('c');
  openOptions['c']!.onDamage!(
    new DecoraftError('Corrupted', 'found', { data: { file: findFiles('c', '.rows')[0] } }),
  );
  await cluster.until('it has ended', () => cluster.assembled('c').groups.get('chat') !== damaged);
  await expectRepaired('c', '12345', 'chat');
});

it.each(Object.entries(DAMAGES))(
  'an idle leader with %s takes a new one for a follower',
  async (_, damage) => {
    await start();
    await cluster.stopNode('c');
    await post('6789');
    const leader = await cluster.leader();
    await cluster.during(cluster.node(leader).takeSnapshot());
    damage(leader);
    const index = cluster.node(leader).log!.lastIndex();
    await cluster.startNode('c');
    await cluster.until('it has caught up', () => cluster.node('c').log!.lastIndex() >= index);
    await expectRepaired('c', '123456789');
  },
);
