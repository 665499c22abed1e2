import { VirtualClock } from 'decoraft/internal/base';
import { ClusterAdmin } from 'decoraft/server';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import {
  IDS,
  type MonitoredCluster,
  startMonitored,
} from '../../../features/monitoring/monitored-cluster.js';
import { FaultyLinks } from '../../../support/faulty-links.js';
import type { VirtualCluster } from '../../../support/virtual-cluster.js';

const isSick = (cluster: VirtualCluster, id: string, group?: string): boolean =>
  cluster.node(id, group).groupStatus.node!.health.isSick;

async function measureMs(cluster: VirtualCluster, work: Promise<unknown>): Promise<number> {
  const startMs = cluster.clock.now();
  await cluster.during(work);
  return cluster.clock.now() - startMs;
}

async function addFor({ cluster, counter }: MonitoredCluster, durationMs: number): Promise<void> {
  const endMs = cluster.clock.now() + durationMs;
  while (cluster.clock.now() < endMs) await cluster.during(counter.add(1));
}

/** Returns a client that reaches only one node, like the HTTP API of that node. */
async function connectOnlyTo(cluster: VirtualCluster, id: string): Promise<CounterClient> {
  const transport = new FaultyLinks(cluster.network, cluster.clock);
  for (const other of IDS) if (other !== id) transport.refuse(cluster.address(other));
  return new CounterClient(await cluster.connect({ transport }, [cluster.address(id)]), 'counter');
}

/** Starts a live query, and returns a function that returns its latest value. */
async function watch(cluster: VirtualCluster, counter: CounterClient): Promise<() => number | undefined> {
  let latest: number | undefined;
  counter.live.current().subscribe(({ value }) => void (latest = value));
  await cluster.until('the live query has a value', () => latest);
  return () => latest;
}

describe('a leader', () => {
  it.each([{}, { leaseReads: true }])(
    'whose disk hangs hands over within a second, and may lead when it has recovered: %o',
    async (settings) => {
      const { cluster, counter, disk, leader, monitor } = await startMonitored(settings);
      await cluster.pass(1_000);
      disk(leader).stall();
      expect(await measureMs(cluster, counter.add(1))).toBeLessThan(1_000);
      await cluster.pass(3_000);
      const successor = cluster.node(await cluster.leader());
      await expect(cluster.during(successor.transferLeadership(leader))).rejects.toThrow(
        'disk is full or slow',
      );
      expect(await cluster.during(monitor(leader).checkReadiness())).toEqual([
        expect.stringMatching(/^node .: .*disk.*\[disk-stalled]$/),
      ]);
      disk(leader).resume();
      await cluster.pass(3_000);
      await cluster.during(successor.transferLeadership(leader));
      expect(await cluster.during(counter.add(1))).toBe(3);
      expect(await cluster.leader()).toBe(leader);
    },
  );

  it('whose disk hangs is refused at once as the target of a transfer', async () => {
    const { cluster, counter, disk, leader } = await startMonitored();
    disk(leader).stall();
    await cluster.during(counter.add(1));
    const addresses = IDS.map((id) => cluster.address(id));
    const admin = new ClusterAdmin({ addresses, clock: cluster.clock, transport: cluster.network });
    onTestFinished(() => admin.close());
    const refused = expect(admin.transferLeadership(leader)).rejects.toThrow('is full or slow');
    expect(await measureMs(cluster, refused)).toBeLessThan(1_000);
  });

  it('whose disk hangs hands over although a follower waits for its snapshot', async () => {
    const world = await startMonitored({ snapshotEntries: 10, snapshotTailEntries: 1 });
    const { cluster, counter, disk, follower, leader } = world;
    await cluster.stopNode(follower);
    for (let count = 0; count < 40; count++) await cluster.during(counter.add(1));
    await cluster.pass(2_000);
    disk(leader).stall();
    const starting = cluster.startNode(follower);
    expect(await measureMs(cluster, counter.add(1))).toBeLessThan(1_500);
    await starting;
  });

  it('whose disk hangs hands over with the vote of a follower that is still recovering', async () => {
    const { cluster, counter, disk, follower, leader, other } = await startMonitored();
    // Each relapse doubles the time for which the follower stays sick.
    for (let count = 0; count < 3; count++) {
      await cluster.until('the follower is well', () => !isSick(cluster, follower));
      disk(follower).stall();
      await cluster.during(counter.add(1));
      await cluster.until('the follower is sick', () => isSick(cluster, follower));
      disk(follower).resume();
    }
    await cluster.pass(5_000, 50);
    disk(leader).stall();
    expect(await measureMs(cluster, counter.add(1))).toBeLessThan(1_000);
    expect([cluster.node(other).isLeader, isSick(cluster, follower)]).toEqual([true, true]);
  });

  it('whose disk is only slow hands over, and stays sick in an idle group', async () => {
    const world = await startMonitored();
    const { cluster, counter, disk, leader } = world;
    disk(leader).flushMs = 400;
    for (let count = 0; count < 10; count++) await cluster.during(counter.add(1));
    expect(await cluster.leader()).not.toBe(leader);
    await cluster.pass(10_000);
    expect(isSick(cluster, leader)).toBe(true);
  });

  it('whose rows cannot be written hands over', async () => {
    const { cluster, counter, leader } = await startMonitored();
    const { rows } = cluster.node(leader).groupStatus.replica;
    const drained = Promise.withResolvers<void>();
    const isFull = vi.spyOn(rows, 'isFull', 'get').mockReturnValue(true);
    vi.spyOn(rows, 'drain').mockReturnValue(drained.promise);
    onTestFinished(() => {
      isFull.mockRestore();
      drained.resolve();
    });
    expect(await measureMs(cluster, counter.add(1))).toBeLessThan(2_500);
  });

  it('stays if its disk is not much slower than the others', async () => {
    const world = await startMonitored();
    const { cluster, disk, leader } = world;
    const { term } = cluster.node(leader);
    for (const id of IDS) disk(id).flushMs = id === leader ? 800 : 400;
    await addFor(world, 10_000);
    expect(cluster.node(leader).term).toBe(term);
  });

  it('stays if all disks hang, or if the others are not a majority', async () => {
    const { cluster, counter, disk, follower, leader } = await startMonitored();
    const { term } = cluster.node(leader);
    for (const hung of [IDS, [leader, follower]]) {
      for (const id of hung) disk(id).stall();
      const adding = counter.add(1);
      await cluster.pass(2_500);
      for (const id of hung) disk(id).resume();
      await cluster.during(adding);
    }
    expect(cluster.node(leader).term).toBe(term);
  });

  it('of a placed group gets it back only when it is well, and later after a relapse', async () => {
    const { cluster } = await startMonitored({}, { groups: ['placed'] });
    await cluster.pass(3_000);
    const preferred = IDS.find((id) => cluster.node(id, 'placed').isLeader)!;
    const replica = cluster.node(preferred, 'placed');
    const counter = new CounterClient(await cluster.connect({ group: 'placed' }), 'counter');
    const log = replica.groupStatus.log!;
    const append = log.append.bind(log);
    for (const probationMs of [2_000, 4_000]) {
      const { term } = replica;
      const resumed = Promise.withResolvers<void>();
      vi.spyOn(log, 'append').mockImplementation((batch) => append(batch).then(() => resumed.promise));
      expect(await measureMs(cluster, counter.add(1))).toBeLessThan(1_000);
      resumed.resolve();
      await cluster.pass(probationMs - 200);
      expect(replica.term).toBe(term + 1);
      await cluster.until('it leads again', () => replica.isLeader);
      await cluster.pass(500);
    }
  });
});

describe('a sick follower', () => {
  it('whose disk hangs loses its placed replicas, like a node that is down', async () => {
    const { cluster } = await startMonitored(
      {},
      { groups: ['placed'], placement: { replaceAfterMs: 1_000 } },
    );
    const counter = new CounterClient(await cluster.connect({ group: 'placed' }), 'counter');
    await cluster.during(counter.add(1));
    await cluster.joinNode('d');
    await cluster.pass(1_000);
    const id = IDS.find((other) => !cluster.node(other, 'placed').isLeader)!;
    const log = cluster.node(id, 'placed').groupStatus.log!;
    const append = log.append.bind(log);
    const resumed = Promise.withResolvers<void>();
    onTestFinished(() => resumed.resolve());
    vi.spyOn(log, 'append').mockImplementation((batch) => append(batch).then(() => resumed.promise));
    await cluster.during(counter.add(1));
    await cluster.pass(12_000, 50);
    const members = cluster.node('d', 'placed').members.map((member) => member.id);
    expect(members.toSorted()).toEqual([...IDS.filter((other) => other !== id), 'd']);
  });

  it('lets the others campaign first, but leads if only its log can win', async () => {
    const { cluster, counter, disk, follower, leader, other } = await startMonitored();
    disk(follower).flushMs = 400;
    while (!isSick(cluster, follower)) await cluster.during(counter.add(1));
    await cluster.stopNode(other);
    await cluster.during(counter.add(1));
    await cluster.during(cluster.node(leader).close({ handOver: false }));
    await cluster.stopNode(leader);
    await cluster.startNode(other);
    const { term } = cluster.node(follower);
    await cluster.pass(1_500);
    expect(cluster.node(follower).term).toBe(term);
    expect(await cluster.leader()).toBe(follower);
  });
});

describe('readers', () => {
  it.each(['leader', 'follower'] as const)('of a %s whose disk hangs continue within 1.5 s', async (role) => {
    const { cluster, counter, disk, [role]: id } = await startMonitored();
    const getLive = await watch(cluster, await connectOnlyTo(cluster, id));
    const reader = await connectOnlyTo(cluster, id);
    const strict = await connectOnlyTo(cluster, id);
    const startMs = cluster.clock.now();
    disk(id).stall();
    const adding = counter.add(1);
    await cluster.pass(100);
    expect(await cluster.during(strict.current())).toBe(2);
    await cluster.during(adding);
    expect(await cluster.during(reader.current())).toBe(2);
    await cluster.until('the live query continues', () => getLive() === 2);
    expect(cluster.clock.now() - startMs).toBeLessThan(1_500);
    expect(await cluster.during(reader.with({ consistency: 'local' }).current())).toBe(1);
  });

  it('of a node that is cut off move their live queries', async () => {
    const links = new Map<string, FaultyLinks>();
    const clock = new VirtualClock();
    const { cluster, counter, follower } = await startMonitored(
      {},
      { dialer: (id, network) => links.set(id, new FaultyLinks(network, clock)).get(id)! },
    );
    const addresses = IDS.map((id) => cluster.address(id));
    const getters: (() => number | undefined)[] = [];
    // One of these clients has its stream on each node.
    for (const at of addresses.keys()) {
      const client = await cluster.connect({}, [...addresses.slice(at), ...addresses.slice(0, at)]);
      await cluster.pass(100);
      getters.push(await watch(cluster, new CounterClient(client, 'counter')));
    }
    for (const [id, link] of links)
      link.silence(...(id === follower ? addresses : [cluster.address(follower)]));
    await cluster.during(counter.add(1));
    await cluster.pass(200);
    expect(getters.map((get) => get())).toContain(1);
    await cluster.pass(2_300);
    expect(getters.map((get) => get())).toEqual([2, 2, 2]);
  });
});
