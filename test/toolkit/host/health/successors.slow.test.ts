/** The node that can serve first leads. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  IDS,
  type MonitoredCluster,
  startMonitored,
} from '../../../features/monitoring/monitored-cluster.js';

/** Lets followers store entries without running them, for two seconds of commands. Returns the end of that. */
async function holdBack({ cluster, counter }: MonitoredCluster, ...ids: string[]): Promise<() => void> {
  const spies = ids.map((id) =>
    vi.spyOn(cluster.node(id).groupStatus.node!.containment, 'mayApply').mockReturnValue(false),
  );
  const release = () => spies.forEach((spy) => spy.mockRestore());
  onTestFinished(release);
  for (let count = 0; count < 10; count++) {
    await cluster.during(counter.add(1));
    await cluster.pass(200);
  }
  return release;
}

async function measureCommandMs({ cluster, counter }: MonitoredCluster): Promise<number> {
  const startMs = cluster.clock.now();
  await cluster.during(counter.add(1));
  return cluster.clock.now() - startMs;
}

describe.each(['follower', 'other'] as const)('if the %s is catching up', (role) => {
  async function start() {
    const world = await startMonitored();
    const behind = world[role];
    const ready = IDS.find((id) => id !== behind && id !== world.leader)!;
    return { ...world, behind, ready };
  }

  it.each(['closeNode', 'stopNode'] as const)('the ready node takes over after %s', async (stop) => {
    const world = await start();
    const { behind, cluster, leader, ready } = world;
    await holdBack(world, behind);
    const { term } = cluster.node(leader);
    await cluster[stop](leader);
    expect(await measureCommandMs(world)).toBeLessThan(1_000);
    expect([await cluster.leader(), cluster.node(ready).term]).toEqual([ready, term + 1]);
  });

  it('its priority does not count', async () => {
    const world = await start();
    const { behind, cluster, leader, ready } = world;
    await cluster.closeNode(behind);
    await cluster.startNode(behind, { priority: 9 });
    await holdBack(world, behind);
    const { term } = cluster.node(leader);
    await cluster.stopNode(leader);
    expect(await measureCommandMs(world)).toBeLessThan(1_000);
    expect([await cluster.leader(), cluster.node(ready).term]).toEqual([ready, term + 1]);
  });

  it('an operator who names it learns that, until it has caught up', async () => {
    const world = await start();
    const { behind, cluster, counter, leader, ready } = world;
    const release = await holdBack(world, behind);
    for (const id of [leader, ready])
      await expect(cluster.during(cluster.node(id).transferLeadership(behind))).rejects.toThrow(
        /InvalidArgument: . cannot be made leader, because it is catching up/,
      );
    release();
    await cluster.during(counter.add(1));
    await cluster.during(cluster.node(leader).transferLeadership(behind));
    expect(await cluster.leader()).toBe(behind);
  });

  it('it is elected if only its log can win, and then hands over', async () => {
    const world = await start();
    const { behind, cluster, counter, leader, ready } = world;
    await holdBack(world, behind);
    await cluster.closeNode(ready);
    await cluster.during(counter.add(1));
    await cluster.stopNode(leader);
    await cluster.startNode(ready);
    expect(await measureCommandMs(world)).toBeLessThan(3_000);
    expect([await cluster.leader(), await cluster.during(counter.current())]).toEqual([ready, 13]);
  });

  it('it keeps its leadership if it catches up at once', async () => {
    const world = await start();
    const { behind, cluster, counter, leader, ready } = world;
    const release = await holdBack(world, behind);
    await cluster.closeNode(ready);
    await cluster.during(counter.add(1));
    await cluster.stopNode(leader);
    await cluster.startNode(ready);
    await cluster.until('it is elected', () => cluster.node(behind).groupStatus.node!.isElected);
    await cluster.pass(300);
    release();
    await cluster.pass(2_000);
    expect(await cluster.leader()).toBe(behind);
  });

  it('it leads if the other follower has a longer backlog', async () => {
    const world = await start();
    const { behind, cluster, leader, ready } = world;
    await holdBack(world, ready);
    const release = await holdBack(world, behind);
    const transfer = cluster.node(leader).transferLeadership();
    await cluster.during(transfer);
    await cluster.until('it is elected', () => cluster.node(behind).isLeader);
    release();
    expect(await measureCommandMs(world)).toBeLessThan(1_000);
  });
});
