import { openPlacement } from 'decoraft/features/placement';
import { ClusterAdmin } from 'decoraft/server';
import { expect, it, onTestFinished, vi } from 'vitest';
import { CounterClient } from '../../examples/counter/src/generated/counter.client.js';
import { SourceCounter, WITH_SOURCE_COUNTER } from '../support/source-counter.js';
import { VirtualCluster } from '../support/virtual-cluster.js';
import { blockGroup, breakCounter, recurse } from './faulty-counter.js';

it('lists a failed command once, and a failed query with its node, through a node that relays', async () => {
  const { admin, cluster, counter } = await start('rooms', 'd');
  await cluster.joinNode('d', { learner: true });
  await cluster.pass(500);
  expect(cluster.assembled('d').groups.has('rooms')).toBe(false);
  breakCounter();
  const query = vi.spyOn(SourceCounter.prototype, 'current').mockImplementation(recurse);
  onTestFinished(() => query.mockRestore());
  await expect(cluster.during(counter.add(13))).rejects.toThrow('ResourceExhausted');
  await expect(cluster.during(counter.current())).rejects.toThrow('ResourceExhausted');

  const { failed, unreachable } = await cluster.during(admin.listFaults());
  expect(unreachable).toEqual([]);
  expect(failed).toMatchObject([{ method: 'counter.current' }, { method: 'counter.add', args: '13' }]);
  expect(failed[0]?.node).toMatch(/^[abc]$/);
  expect(failed[1]?.stack).toContain('at recurse');
  await expect(cluster.during(admin.decideCall('skip', 1))).rejects.toThrow('waits for no call of entry 1');
});

it.for([
  { group: 'main', flag: '' },
  { group: 'rooms', flag: ' --group rooms' },
])(
  'while $group waits, all nodes are ready and name the entry, until it is skipped',
  async ({ flag, group }) => {
    const { admin, cluster, counter, logged } = await start(group, 'b');
    const { index } = await blockGroup(cluster, counter, group);
    for (const id of ['b', 'c']) {
      await cluster.closeNode(id);
      await cluster.startNode(id);
      await cluster.until(`${id} has a leader`, () => cluster.node(id, group).leader);
    }
    await cluster.pass(6_000, 50);
    for (const id of ['b', 'c']) {
      const { monitor } = cluster.assembled(id);
      expect(monitor.checkLiveness()).toEqual([]);
      expect(await cluster.during(monitor.checkReadiness())).toEqual([]);
      expect(logged.filter((line) => line.startsWith(id)).join()).toContain(
        `start a again, or run \`decoraft group skip ${index}${flag}\``,
      );
    }
    expect(await cluster.during(admin.listFaults())).toMatchObject({
      undecided: { position: { index }, report: { args: '13' } },
      unreachable: ['a'],
    });
    expect((await cluster.during(openPlacement(admin).overview())).groups).toHaveLength(1);

    await cluster.during(admin.decideCall('skip', index));
    expect(await cluster.during(counter.add(1))).toBe(1);
  },
);

it('keeps an acknowledged call that the operator lets run', async () => {
  const { admin, cluster, counter } = await start('main', 'b');
  const { index, repair } = await blockGroup(cluster, counter);
  repair();
  await cluster.during(admin.decideCall('run', index));
  expect(await cluster.during(counter.add(1))).toBe(14);
});

/** @param adminNode The only node whose address the operator has. */
async function start(group: string, adminNode: string) {
  const logged: string[] = [];
  const cluster = await VirtualCluster.start(
    {},
    {
      ...WITH_SOURCE_COUNTER,
      groups: ['rooms'],
      logger: {
        log: (_level, message, fields) => void logged.push(`${String(fields?.['node'])}: ${message}`),
      },
    },
  );
  onTestFinished(() => cluster.close());
  const admin = new ClusterAdmin({
    addresses: [cluster.address(adminNode)],
    group,
    transport: cluster.network,
  });
  onTestFinished(() => admin.close());
  const client = await cluster.connect({ sessionTimeoutMs: 3_600_000 });
  return { admin, cluster, counter: new CounterClient(client.group(group), 'counter'), logged };
}
