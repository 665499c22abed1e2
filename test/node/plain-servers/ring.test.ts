/** `ring.node(key)` leads to the server of a key. */
import { Member } from 'decoraft/membership';
import { ShardRing } from 'decoraft/sharding';
import { expect, it, onTestFinished } from 'vitest';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { createAppClient } from './generated/client.js';
import { auth, getCode, serveRooms } from './support.js';

async function start(members: 'joined' | 'online') {
  const world = new VirtualCluster();
  onTestFinished(() => world.close());
  const address = world.address('a');
  await world.startNode('a', { peers: { a: address }, membership: true, auth });
  const cluster = await world.connect({ token: 'backend' }, [address]);
  const ring = await world.during(ShardRing.open(cluster, { group: 'shards', members }));
  const join = async (id: string, at = `${id}:1`) => {
    const served = await serveRooms(world, at);
    const member = await world.during(Member.join(cluster, { id, address: at, groups: ['shards'] }));
    await world.pass(100);
    return { ...served, member };
  };
  return { world, cluster, ring, join };
}

it('calls and subscriptions follow the owner of their key, and others stay', async () => {
  const { join, ring, world } = await start('online');
  const keys = Array.from({ length: 12 }, (_, at) => `room-${at}`);
  const getRooms = (key: string) => createAppClient(ring.node(key)).rooms;
  await expect(getRooms('a').move('a', 1)).rejects.toThrow('the ring of group shards has no member');
  expect(await getCode(getRooms('a').onMoved('a').ready)).toBe('Unavailable');
  const first = await join('first');
  const seen = new Map(keys.map((key) => [key, [] as unknown[]]));
  for (const key of keys) {
    const stop = await world.during(getRooms(key).onMoved(key, ({ x }) => seen.get(key)!.push(x)));
    stop.onGap(() => seen.get(key)!.push('gap'));
  }
  const second = await join('second');
  const moved = keys.filter((key) => ring.node(key).address === 'second:1');
  expect([first.countStreams(), second.countStreams()]).toEqual([12 - moved.length, moved.length]);
  for (const key of keys) await world.during(getRooms(key).move(key, 1));
  await world.pass(20);
  expect(moved.length).toBeGreaterThan(0);
  expect([...seen.values()]).toEqual(keys.map((key) => (moved.includes(key) ? ['gap', 1] : [1])));

  await world.during(Promise.all([first.member.close(), second.member.close()]));
  await world.pass(3_000);
  const third = await join('third');
  await world.until('all have subscribed again', () => third.countStreams() === 12);
});

it('the backup of a key becomes its owner', async () => {
  const { join, ring, world } = await start('online');
  const servers = new Map([['one:1', await join('one')]]);
  expect(() => ring.node('a', 1).address).toThrow('no member for copy 1');
  expect(() => ring.node('a', -1)).toThrow('rank must be an integer from 0, got -1');
  for (const id of ['two', 'three']) servers.set(`${id}:1`, await join(id));
  const [owner, backup] = [0, 1].map((rank) => ring.node('a', rank).address);
  await world.during(servers.get(owner!)!.member.close());
  await world.pass(100);
  expect([ring.node('a').address, backup === owner]).toEqual([backup, false]);
});

it('a subscription follows a member that returns at another address', async () => {
  const { join, ring, world } = await start('joined');
  const before = await join('only', 'old:1');
  const stop = await world.during(createAppClient(ring.node('a')).rooms.onMoved('a', () => undefined));
  stop.onGap(() => undefined);
  await world.during(before.member.close());
  const after = await join('only', 'new:1');
  expect([before.countStreams(), after.countStreams()]).toEqual([0, 1]);
});

it('a callback on a server subscribes again while no node is connected', async () => {
  const { cluster, world } = await start('online');
  const { rooms } = await serveRooms(world, 'rooms:1');
  const seen: unknown[] = [];
  const client = createAppClient(cluster.node('rooms:1')).rooms;
  const stop = await world.during(client.onMoved('a', ({ x }) => seen.push(x)));
  stop.onGap(() => seen.push('gap'));
  await world.stopNode('a');
  await world.until('no node is connected', () => cluster.status === 'reconnecting');
  world.network.sever('rooms:1');
  await world.until('the gap is reported', () => seen.length > 0);
  rooms.onMoved('a').notify({ user: 'ada', x: 1 });
  await world.pass(20);
  expect(seen).toEqual(['gap', 1]);
});
