/** The work that a node passes to the parts of a group: the live queries of its clients, and their sessions. */
import { createRefusal } from 'decoraft/internal/base';
import type { Dialer } from 'decoraft/internal/rpc';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { CHILD, StagedCluster } from './staged-cluster.js';
import { count, MOVES, SplitCluster, STAYS } from './support.js';

let cluster: SplitCluster;

afterEach(() => cluster.close());

/** Returns the roles of five nodes in the group `chat`, once its preferred leader leads. */
async function findRoles() {
  for (;;) {
    await cluster.pass(1_000, 50);
    const { groups, nodes } = await cluster.during(cluster.assembled('a').getPlacement());
    const [leader = '', ...followers] = groups[0]?.nodes ?? [];
    const relays = nodes.filter(({ replicas }) => replicas === 0).map(({ id }) => id);
    if (groups[0]?.leader === leader && relays.length === 2) return { leader, followers, relays };
  }
}

/** Like a browser behind a proxy, which reaches only one node. */
async function openPage(id: string, key = STAYS) {
  const transport: Dialer = {
    dial: (address, ...rest) =>
      address === cluster.address(id)
        ? cluster.network.dial(address, ...rest)
        : Promise.reject(createRefusal('Unavailable', 'no route')),
  };
  const { rooms } = await cluster.connectToRooms({ transport }, [cluster.address(id)]);
  const room = rooms.get(key);
  const list = room.live.list();
  const lengths: number[] = [];
  list.subscribe(({ status, value }) => void (status === 'live' && lengths.push(value.length)));
  await cluster.until('the list is live', () => lengths.length > 0);
  return { lengths, room };
}

function countViewers(id: string, group = 'chat'): number {
  const methods = cluster.node(id, group).replica.live.listMethods();
  return methods.reduce((sum, { viewers }) => sum + viewers, 0);
}

describe('the live queries of a node without a replica', () => {
  it('run on the followers in equal shares, and once for all viewers of a follower', async () => {
    cluster = await SplitCluster.create('abcde');
    const { followers, leader, relays } = await findRoles();
    const pages = [];
    for (const relay of [...relays, ...relays, ...relays]) pages.push(await openPage(relay));
    await cluster.during(pages[0]!.room.post('hello'));
    await cluster.pass(100);
    expect(pages.map(({ lengths }) => lengths)).toEqual(pages.map(() => [0, 1]));
    expect(countViewers(leader)).toBe(0);
    for (const id of followers)
      expect(cluster.node(id, 'chat').replica.live.listMethods()).toMatchObject([{ viewers: 3, results: 1 }]);
  });

  it('outlive their follower, which serves new viewers after its restart', async () => {
    cluster = await SplitCluster.create('abcde');
    const { followers, relays } = await findRoles();
    const { lengths, room } = await openPage(relays[0]!);
    const [first = '', second = ''] = followers.toSorted((a, b) => countViewers(b) - countViewers(a));
    await cluster.stopNode(first);
    await cluster.during(room.post('hello'));
    await cluster.until('the list is current', () => lengths.at(-1) === 1);
    expect(countViewers(second)).toBe(1);

    await cluster.startAll(first);
    await cluster.pass(6_000, 50);
    for (const _ of count(2)) await openPage(relays[0]!).then(() => cluster.pass(1_000, 50));
    expect(countViewers(first)).toBeGreaterThan(0);
  });

  it('show no older value than their client has seen, and end on the leader if no follower has it', async () => {
    const staged = new StagedCluster();
    cluster = staged;
    await cluster.startAll('abcde');
    const { followers, leader, relays } = await findRoles();
    const { room } = await openPage(relays[0]!);
    const [first = '', second = ''] = followers.toSorted((a, b) => countViewers(b) - countViewers(a));
    // The relay still reaches that follower, but the other members do not.
    for (const id of [leader, second]) {
      staged.links.get(id)!.silence(cluster.address(first));
      staged.links.get(first)!.silence(cluster.address(id));
    }
    await cluster.during(room.post('hello'));
    const values: (string | undefined)[] = [];
    room.live.describe().subscribe(({ status, value }) => void (status === 'live' && values.push(value)));
    await cluster.until('the other follower serves', () => countViewers(second) === 2 && values.length > 0);
    expect(values).toEqual([`${STAYS} has 5 letters`]);

    vi.spyOn(cluster.node(second, 'chat').groupStatus.node!.health, 'isLagging', 'get').mockReturnValue(true);
    await cluster.until('the leader serves', () => countViewers(leader) === 2);
  });

  it('move to a follower of a new part, although all its members refuse them during the hand-over', async () => {
    const staged = new StagedCluster();
    cluster = staged;
    await cluster.startAll('abcde');
    const { followers, leader } = await findRoles();
    const members = [leader, ...followers];
    for (const id of members) await openPage(id, MOVES);
    await staged.splitUntil('hand-over');
    await cluster.pass(2_000, 50);
    await staged.continueUntil('done');
    const hosts = cluster.replicas(CHILD).map(({ id }) => id);
    const countAll = (): number => hosts.reduce((sum, id) => sum + countViewers(id, CHILD), 0);
    await cluster.until('all viewers have moved', () => countAll() === members.length);
    const { id } = await staged.findLeader(CHILD);
    expect(countViewers(id, CHILD)).toBe(members.includes(id) ? 1 : 0);
  });
});

it('sessions that open in quick succession enter a part in few entries', async () => {
  cluster = await SplitCluster.create();
  await cluster.split();
  const clients = [];
  for (const _ of count(40)) clients.push(await cluster.connectToRooms());
  await cluster.pass(2_000, 50);
  const part = cluster.getReplica('chat--2');
  const { appliedIndex, sessions } = part;
  const sessionCount = sessions.size;
  for (const { rooms } of clients) await cluster.during(rooms.get(STAYS).enter());
  await cluster.until('all have arrived', () => sessions.size === sessionCount + clients.length);
  expect(part.appliedIndex - appliedIndex).toBeLessThan(clients.length / 2);
  expect(await cluster.during(clients.at(-1)!.rooms.get(MOVES).post('hello'))).toBe(1);
});
