import type { Dialer } from 'decoraft/client';
import { expect, it, onTestFinished } from 'vitest';
import { KeyValueClient } from '../../../examples/key-value/src/generated/key-value.client.js';
import { KeyValue } from '../../../examples/key-value/src/generated/operations.js';
import { FaultyLinks } from '../../support/faulty-links.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { IDS, startMonitored } from './monitored-cluster.js';

const describeGroup = () => ({ machines: { users: new KeyValue() } });

it.each(['main', 'shop'])(
  'a replica of %s is no spare while it is behind',
  { tags: 'slow' },
  async (group) => {
    const toSlowNode: Dialer = {
      dial: (address, ...rest) =>
        (address === cluster.address('c') ? links : cluster.network).dial(address, ...rest),
    };
    // The slow link must not cost the node its leader, which would show anyway.
    const cluster: VirtualCluster = new VirtualCluster({ electionTicks: 100 }, { dialer: () => toSlowNode });
    const links: FaultyLinks = new FaultyLinks(cluster.network, cluster.clock);
    onTestFinished(() => cluster.close());
    for (const id of IDS)
      await cluster.startNode(id, { ...describeGroup(), groups: { shop: describeGroup } });
    await cluster.until('shop has a leader', () =>
      IDS.every((id) => cluster.assembled(id).groups.get('shop')?.leader),
    );
    await cluster.leadBy('a', ['main', 'shop']);
    // A new leader appends entries of its own, which would make the other group lag on the slow link too.
    await cluster.pass(10_000, 50);
    // The check runs on c, whose own calls do not share the slow link with the entries.
    const check = () => cluster.during(cluster.assembled('c').monitor.checkCluster());
    expect(await check()).toEqual({ problems: [], failureTolerance: 1 });

    const client = await cluster.connect({}, [cluster.address('a')]);
    const users = new KeyValueClient(client.group(group), 'users');
    links.bytesPerSecond = 30_000;
    for (let count = 0; count < 20; count++) await cluster.during(users.set('key', 'x'.repeat(10_000)));
    expect(await check()).toMatchObject({
      problems: [
        {
          code: 'replica-lags',
          level: 'redundancy',
          group,
          node: 'c',
          message: expect.stringContaining('entries behind'),
        },
      ],
      failureTolerance: 0,
    });

    links.bytesPerSecond = Infinity;
    await cluster.pass(10_000, 50);
    expect(await check()).toEqual({ problems: [], failureTolerance: 1 });
  },
);

it('a follower whose disk hangs is no spare', async () => {
  const { cluster, counter, disk, follower, leader, monitor } = await startMonitored();
  disk(follower).stall();
  await cluster.during(counter.add(1));
  await cluster.pass(6_000, 50);
  const { failureTolerance, problems } = await cluster.during(monitor(leader).checkCluster());
  expect(problems).toContainEqual(expect.objectContaining({ code: 'disk-stalled', node: follower }));
  expect(failureTolerance).toBe(0);
});
