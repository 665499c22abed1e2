import { createRefusal, DecoraftError } from 'decoraft/internal/base';
import type { PlacementOverview } from 'decoraft/internal/features/placement';
import { forceNewCluster, type NodeDescription, planForcedCluster } from 'decoraft/internal/node';
import {
  encodeCommandNames,
  GROUP_METHOD,
  groupServiceName,
  machineId,
  operationId,
} from 'decoraft/internal/protocol';
import { decodeValue, type Dialer, methodId, openChannel, serviceId } from 'decoraft/internal/rpc';
import { Member, Observer } from 'decoraft/membership';
import { entities, type PlacementOptions } from 'decoraft/server';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { Counter } from '../../../examples/counter/src/counter.machine.js';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';

const describeGroup = () => ({ machines: { counter: new Counter() } });
const declare = (...names: string[]) => Object.fromEntries(names.map((name) => [name, describeGroup]));
const GROUPS = declare('orders');
const SEEDS = ['host-a:1', 'host-b:1', 'host-c:1'];

type Options = PlacementOptions & Pick<NodeDescription, 'groups'>;

let cluster: VirtualCluster;

afterEach(() => cluster.close());

async function start(
  ids: string,
  { groups = GROUPS, ...placement }: Options = {},
  more: Partial<NodeDescription> = {},
) {
  for (const id of ids) {
    const join = 'abc'.includes(id) ? {} : { join: SEEDS };
    await cluster.startNode(id, { ...join, ...more, groups, placement });
  }
}

async function createCluster(ids: string, placement: Options = {}): Promise<void> {
  cluster = new VirtualCluster();
  await start(ids, placement);
}

/** Awaits a state without moves in which `isMet` holds. */
async function settle(
  isMet: (overview: PlacementOverview) => boolean = () => true,
): Promise<PlacementOverview> {
  let overview: PlacementOverview | undefined;
  for (let round = 0; round < 100; round++) {
    await cluster.pass(500, 50);
    overview = await cluster.during([...cluster.nodes.values()][0]!.getPlacement());
    const { groups } = overview;
    const isStill = groups.every(
      ({ joining, leader, leaving, nodes }) => leader === nodes[0] && joining.length + leaving.length === 0,
    );
    if (groups.length > 0 && isStill && isMet(overview)) return overview;
  }
  throw new Error(`not settled: ${JSON.stringify(overview)}`);
}

const describeNodes = ({ nodes }: PlacementOverview): string =>
  nodes.map(({ id, replicas, votesInMain }) => `${votesInMain ? id.toUpperCase() : id}${replicas}`).join(' ');
const settleAt = (nodes: string) => settle((overview) => describeNodes(overview) === nodes);
const listStored = (id: string) => cluster.replicaStores.get(id)!.list();
const checkReadiness = (id: string) => cluster.during(cluster.assembled(id).monitor.checkReadiness());

/** Like a client behind a load balancer, which cannot reach the addresses that replies name. */
function connectOnlyTo(id: string) {
  const transport: Dialer = {
    dial: (address, ...rest) =>
      address === cluster.address(id)
        ? cluster.network.dial(address, ...rest)
        : Promise.reject(createRefusal('Unavailable', 'no route')),
  };
  return cluster.connect({ transport }, [cluster.address(id)]);
}

async function addThrough(id: string): Promise<number> {
  const client = await connectOnlyTo(id);
  const sum = await cluster.during(
    new CounterClient(client.group('orders'), 'counter', { timeoutMs: 20_000 }).add(1),
  );
  await cluster.during(client.close());
  return sum;
}

describe('placed groups', () => {
  it(
    'spread over new nodes and leave drained ones, while a client behind one address notices nothing',
    { tags: 'slow' },
    async () => {
      const groups = declare('orders', 'tenant-1', 'tenant-2', 'tenant-3');
      await createCluster('abc', { groups });
      const counter = new CounterClient((await connectOnlyTo('a')).group('orders'), 'counter');
      const [events, values]: [number[], number[]] = [[], []];
      await cluster.during(counter.onChanged((value) => events.push(value)));
      const live = counter.live.current();
      live.subscribe(({ value = 0 }) => values.push(value));
      const stop = new AbortController();
      const write = async (): Promise<number> => {
        let count = 0;
        for (; !stop.signal.aborted; await new Promise<void>((resolve) => cluster.clock.after(100, resolve)))
          expect(await counter.add(1)).toBe(++count);
        return count;
      };
      const writing = write();

      await start('def', { groups });
      const grown = await settle(
        (overview) =>
          /^(?:\w2 ?){6}$/.test(describeNodes(overview)) &&
          overview.nodes.every(({ leaders }) => leaders <= 1),
      );
      expect(grown.nodes.filter(({ votesInMain }) => votesInMain)).toHaveLength(5);
      for (const id of 'abc') await cluster.during(cluster.assembled('d').setDraining(id, true));
      await settleAt('a0 b0 c0 D4 E4 F4');
      await cluster.pass(1_500, 50);
      expect(await listStored('a')).toEqual([]);
      expect([...cluster.assembled('a').groups.keys()]).toEqual(['main']);
      await expect(cluster.during(cluster.assembled('a').setDraining('d', true))).rejects.toThrow(
        '2 nodes would remain',
      );

      await cluster.during(cluster.assembled('d').setDraining('a', false));
      await cluster.during(cluster.assembled('d').setDraining('d', true));
      await settleAt('A4 b0 c0 d0 E4 F4');
      stop.abort();
      const count = await cluster.during(writing);
      await cluster.until('all events have arrived', () => events.length >= count && values.at(-1) === count);
      expect(events).toEqual(Array.from({ length: count }, (_, at) => at + 1));
    },
  );

  it(
    'keep a member online through a node that has no replica, receives one, and loses it again',
    { tags: 'slow' },
    async () => {
      await createCluster('abcd', { groups: { orders: () => ({ machines: {}, membership: true }) } });
      const { leader, nodes } = (await settle()).groups[0]!;
      const spare = [...cluster.nodes.keys()].find((id) => !nodes.includes(id))!;
      const client = (await connectOnlyTo(spare)).group('orders');
      const options = { id: 'ada', address: 'ada:1', clock: cluster.clock, timeoutMs: 2_000 };
      const member = await cluster.during(Member.join(client, options));
      const observer = await cluster.during(Observer.open(client));
      const losses: string[] = [];
      member.on('leaseExpired', () => losses.push('lease'));
      observer.onAnyMemberOffline(() => losses.push('offline'));
      await cluster.pass(3_000, 50);
      const node = cluster.assembled(spare);
      for (const id of [leader, spare]) {
        await cluster.during(node.setDraining(id, true));
        await settle(() => node.groups.has('orders') === (id === leader));
        await cluster.pass(3_000, 50);
        await cluster.during(node.setDraining(id, false));
      }
      expect(losses).toEqual([]);
      await member.close();
      await cluster.until('the silent member is offline', () => losses.includes('offline'));
      await cluster.during(observer.close());
    },
  );

  it('resume after a restart, and serve while main has no leader', { tags: 'slow' }, async () => {
    const options = { groups: declare('orders', 'tenant-1') };
    await createCluster('abcde', options);
    const { groups } = await settle(({ nodes }) => nodes.every(({ replicas }) => replicas > 0));
    const add = async (through: string) =>
      cluster.during(new CounterClient((await connectOnlyTo(through)).group('tenant-1'), 'counter').add(1));
    await add('a');
    await cluster.closeNode(...'abcde'.split(''));
    const [first = '', second = ''] = groups.find(({ name }) => name === 'tenant-1')!.nodes;
    await start(first + second, options);
    expect(await add(first)).toBe(2);
    expect(cluster.node(first).leader).toBeUndefined();
    await start('abcde'.replace(first, '').replace(second, ''), options);
  });

  it('are deleted after a restart, if the node stopped between their departure and their deletion', async () => {
    await createCluster('abcd');
    const [drained = ''] = (await settle()).groups[0]!.nodes;
    const store = cluster.replicaStores.get(drained)!;
    const remove = vi.spyOn(store, 'remove').mockResolvedValue();
    await cluster.during(cluster.assembled('a').setDraining(drained, true));
    await cluster.until('the deletion is due', () => remove.mock.calls.length > 0);
    // The restart must not pass through an earlier table, which lists the replica.
    await cluster.during(cluster.node(drained).takeSnapshot());
    await cluster.stopNode(drained);
    remove.mockRestore();
    expect(await store.list()).toEqual(['orders']);

    await start(drained);
    await cluster.pass(5_000, 50);
    expect(await store.list()).toEqual([]);
  });

  it('replace the replicas of a node that stays dead, and of one that lost its disk', async () => {
    const placement = { replaceAfterMs: 3_000 };
    await createCluster('abcd', placement);
    const [dead = '', wiped = ''] = (await settle()).groups[0]!.nodes;
    const spare = [...cluster.nodes].find(([, node]) => !node.groups.has('orders'))![0];
    const counter = new CounterClient((await connectOnlyTo(spare)).group('orders'), 'counter');
    await cluster.during(counter.add(3));
    await cluster.stopNode(dead);
    await cluster.during(counter.add(4));
    expect(cluster.assembled(spare).groups.has('orders')).toBe(false);
    await settle(
      ({ groups: all, nodes }) =>
        !all[0]!.nodes.includes(dead) && !nodes.some(({ id, votesInMain }) => id === dead && votesInMain),
    );
    await cluster.stopNode(wiped);
    cluster.loseDisk(wiped);
    await start(wiped + dead, placement);
    const { groups } = cluster.assembled(wiped);
    await cluster.until('it has joined', () => groups.get('orders')?.leader);
    while ((await checkReadiness(wiped)).length > 0) await cluster.pass(10);
    const getVoters = (): readonly string[] => groups.get('orders')?.status?.configuration.voters ?? [];
    expect(getVoters()).toContain(`${wiped}#2`);
    await cluster.until('the old replica has stopped', () => !cluster.assembled(dead).groups.has('orders'));
    expect(await cluster.during(counter.add(1))).toBe(8);
    expect(await listStored(dead)).toEqual([]);
  });

  it('are relayed to another member when one responds, but has closed its replica', async () => {
    await createCluster('abcd');
    const { leader } = (await settle()).groups[0]!;
    const spare = [...cluster.nodes].find(([, node]) => !node.groups.has('orders'))![0];
    const counter = new CounterClient((await connectOnlyTo(spare)).group('orders'), 'counter');
    await cluster.during(counter.add(3));
    await cluster.during(cluster.node(leader, 'orders').close({ handOver: false }));
    expect(await cluster.during(counter.add(4))).toBe(7);
  });

  it('tell a thawed client through a relay that its commands have held nothing', async () => {
    await createCluster('abcd');
    await settle();
    const spare = [...cluster.nodes].find(([, node]) => !node.groups.has('orders'))![0];
    const options = { clock: cluster.clock, transport: cluster.network };
    const channel = await cluster.during(openChannel(cluster.address(spare), options));
    const request = encodeCommandNames([[machineId('counter'), operationId('add')]]);
    const service = serviceId(groupServiceName('orders'));
    const response = await cluster.during(channel.call(service, methodId(GROUP_METHOD.mayHold), request));
    channel.close();
    expect(decodeValue(response)).toBe(false);
  });

  it('leave a leader that was removed from main without a drain, and still runs', async () => {
    await createCluster('abcd');
    const { leader, nodes } = (await settle()).groups[0]!;
    const other = nodes[1]!;
    await cluster.during(cluster.node(other).remove(leader));
    await cluster.pass(8_000, 50);
    const { members } = cluster.node(other, 'orders');
    expect(members.map(({ id, role }) => `${id} ${role}`).toSorted()).toEqual(
      ['a', 'b', 'c', 'd'].filter((id) => id !== leader).map((id) => `${id} voter`),
    );
  });

  it('start while one of three nodes has never taken part', async () => {
    await createCluster('cab');
    expect(cluster.node('c').status).toBeUndefined();
    await cluster.stopNode('c');
    expect(await addThrough('a')).toBe(1);
  });

  it('find their members after all addresses have changed at once', async () => {
    await createCluster('abc');
    await addThrough('a');
    await settle();
    await cluster.closeNode('a', 'b', 'c');
    const peers = { a: 'host-x:1', b: 'host-y:1', c: 'host-z:1' };
    for (const [id, listen] of Object.entries(peers)) await start(id, {}, { peers, listen });
    expect(await addThrough('x')).toBe(2);
  });

  it('continue from a survivor on which each group was forced, and spread again', async () => {
    await createCluster('abc');
    await addThrough('a');
    await settle();
    await cluster.closeNode('a', 'b', 'c');
    for (const id of 'bc') cluster.loseDisk(id);
    for (const storage of [
      cluster.survivor('a').storage,
      cluster.replicaStores.get('a')!.get('orders', {}),
    ]) {
      const { token } = await planForcedCluster({ id: 'a', storage });
      await forceNewCluster({ id: 'a', storage }, { address: cluster.address('a'), token });
    }
    await start('a');
    expect(await addThrough('a')).toBe(2);
    await start('bc');
    await cluster.until(
      'all vote',
      () => cluster.node('a', 'orders').status?.configuration.voters.length === 3,
    );
    await settleAt('A1 B1 C1');
    await cluster.stopNode('a');
    expect(await addThrough('b')).toBe(3);
  });

  it('can be added to a running cluster, but the option cannot be removed again', async () => {
    cluster = await VirtualCluster.start();
    await cluster.during(new CounterClient(await cluster.connect(), 'counter').add(5));
    for (const id of 'abc') {
      await cluster.closeNode(id);
      await start(id);
      await cluster.pass(1_000, 50);
    }
    await start('d');
    await cluster.during(cluster.assembled('a').setDraining('a', true));
    await settleAt('a0 B1 C1 D1');
    await cluster.closeNode('b');
    await expect(cluster.startNode('b')).rejects.toThrow('has a replica of the group orders');
  });
});

describe('a node with placed groups', () => {
  it('is only ready when it votes again after the loss of its disk', async () => {
    await createCluster('abc');
    await settle();
    await cluster.stopNode('c');
    cluster.loseDisk('c');
    await start('c');
    while ((await checkReadiness('c')).length > 0) await cluster.pass(10);
    expect(cluster.node('c', 'orders').status?.configuration.voters).toContain('c#2');
  });

  it('is not ready if a replica cannot start', async () => {
    await createCluster('abc');
    await settle();
    await cluster.closeNode('c');
    const open = () => Promise.reject(new DecoraftError('Corrupted', 'wrong checksum'));
    cluster.replicaStores.set('c', { ...cluster.replicaStores.get('c')!, get: () => ({ open }) });
    await start('c');
    await cluster.pass(2_000, 50);
    expect(await checkReadiness('c')).toEqual([expect.stringContaining('group orders')]);
  });

  it('stays ready while a split creates a group', async () => {
    await createCluster('abc', { groups: { orders: () => ({ machines: { sold: entities(Counter) } }) } });
    await settle();
    await cluster.pass(1_000, 50);
    const splitting = cluster.assembled('a').splitGroup('orders');
    while (!cluster.assembled('c').groups.get('orders--2')?.leader) {
      expect(await checkReadiness('c')).toEqual([]);
      await cluster.pass(10);
    }
    await cluster.during(splitting);
  });

  // Seed 978000034: the parent had no index offset yet, so `context.index` went back for the keys that moved.
  it('starts the log of a child above the indexes of a parent that has just been founded', async () => {
    cluster = new VirtualCluster();
    cluster.clock.advance(Date.UTC(2027, 0));
    await start('abc', { groups: { orders: () => ({ machines: { sold: entities(Counter) } }) } });
    const node = cluster.assembled('a');
    while (!node.groups.has('orders')) await cluster.pass(1);
    await cluster.during(node.splitGroup('orders'));

    const parent = cluster.node('a', 'orders');
    const offset = parent.groupStatus.replica.indexOffset.value;
    expect(offset).toBeGreaterThan(0);
    expect(cluster.node('a', 'orders--2').lastIndex).toBeGreaterThan(parent.lastIndex + offset);
  });

  it('stays ready while a group hands over its leadership', async () => {
    await createCluster('abc');
    const { leader, nodes } = (await settle()).groups[0]!;
    await cluster.pass(1_000, 50);
    const transfer = cluster.node(leader, 'orders').transferLeadership(nodes[1]);
    const state = { isDone: false };
    void transfer.finally(() => (state.isDone = true));
    const probe = async (id: string): Promise<readonly string[]> => {
      const problems: string[] = [];
      while (!state.isDone) problems.push(...(await cluster.assembled(id).monitor.checkReadiness()));
      return problems;
    };
    expect((await cluster.during(Promise.all(nodes.map(probe)))).flat()).toEqual([]);
  });

  it('is not ready if a group has no majority', async () => {
    await createCluster('abc');
    await settle();
    await cluster.stopNode('b');
    await cluster.stopNode('c');
    await cluster.pass(3_000, 50);
    const startMs = cluster.clock.monotonicMs();
    const answer = cluster.assembled('a').monitor.checkReadiness();
    const tookMs = answer.then(() => cluster.clock.monotonicMs() - startMs);
    expect(await cluster.during(answer)).toContainEqual(expect.stringContaining('group orders'));
    expect(await tookMs).toBeLessThanOrEqual(750);
  });

  it('cannot be drained if too few of the others are up', async () => {
    await createCluster('abcd');
    await settle();
    await cluster.stopNode('d');
    await expect(cluster.during(cluster.assembled('a').setDraining('b', true))).rejects.toThrow(
      'without b, 2 nodes would remain for 3 replicas',
    );
  });
});

describe('groups that a new node cannot run', () => {
  const placement = { replaceAfterMs: 2_000 };
  const old = declare('old-1', 'old-2', 'old-3', 'old-4', 'old-5', 'old-6');
  const withOld = { ...placement, groups: { ...GROUPS, ...old } };
  const findOrders = async () =>
    (await cluster.during(cluster.assembled('a').getPlacement())).groups.find(
      ({ name }) => name === 'orders',
    );

  async function createOldGroups(): Promise<void> {
    await createCluster('abc', { ...placement, groups: old });
    await settle();
  }

  async function restart(options: Options): Promise<void> {
    await cluster.closeNode('a', 'b', 'c');
    await start('abc', options);
    await cluster.until('orders runs', () => cluster.assembled('a').groups.get('orders')?.leader);
  }

  it('stay where they are if no node declares them', async () => {
    await createOldGroups();
    await restart(placement);
    await start('d', placement);
    await cluster.pass(2_000, 50);
    const { groups } = await cluster.during(cluster.assembled('a').getPlacement());
    expect(groups.flatMap(({ joining }) => joining)).toEqual([]);
    expect(await checkReadiness('a')).toEqual([]);
  });

  it('do not block the repair of others with their moves', { tags: 'slow' }, async () => {
    await createOldGroups();
    await restart(withOld);
    await start('d', placement);
    await cluster.pass(2_000, 50);
    expect((await findOrders())?.nodes).not.toContain('d');
    await cluster.stopNode('c');
    await cluster.pass(12_000, 50);
    expect((await findOrders())?.nodes.toSorted()).toEqual(['a', 'b', 'd']);
  });

  it.each([
    ['leaves', 'c'],
    ['stays', 'b'],
  ])('are repaired during their stalled move if a node dies that %s', async (_, dead) => {
    await createCluster('abc', placement);
    await settle();
    await start('d', { ...placement, groups: {} });
    await cluster.pass(2_000, 50);
    await cluster.during(cluster.assembled('a').setDraining('c', true));
    await cluster.pass(1_000, 50);
    expect(await findOrders()).toMatchObject({ joining: ['d'], leaving: ['c'] });
    await start('e', placement);
    await cluster.during(cluster.assembled('a').setDraining('c', false));
    await cluster.pass(1_000, 50);
    await cluster.stopNode(dead);
    await cluster.pass(8_000, 50);
    expect(cluster.node('a', 'orders').status?.configuration.voters.toSorted()).toEqual(
      ['a', 'b', 'c', 'e'].filter((id) => id !== dead),
    );
  });

  it('keep the receiver of a stalled move that replaces a dead node, because it may only be slow', async () => {
    await createCluster('abc', placement);
    await settle();
    await start('d', { ...placement, groups: {} });
    await cluster.pass(2_000, 50);
    await cluster.stopNode('c');
    await cluster.pass(6_000, 50);
    await start('e', placement);
    await cluster.pass(4_000, 50);
    expect(await findOrders()).toMatchObject({ joining: ['d'], leaving: ['c'] });
  });
});
