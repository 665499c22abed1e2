import { mkdtemp, readdir, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { startNode } from 'decoraft/server';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Counter } from '../../../../examples/counter/src/counter.machine.js';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

const GROUPS = Array.from({ length: 60 }, (_, at) => `group-${at}`);

async function listSegmentSizes(directory: string): Promise<readonly number[]> {
  const names = (await readdir(directory)).filter((name) => name.endsWith('.segment')).toSorted();
  return Promise.all(names.map(async (name) => (await stat(join(directory, name))).size / 1024));
}

describe('an additional group', () => {
  it('starts with small files, which grow, also across a restart', async () => {
    const dataDir = await mkdtemp(join(tmpdir(), 'decoraft-groups-'));
    onTestFinished(() => rm(dataDir, { recursive: true }));
    const run = async (commands: number): Promise<number> => {
      const groups = { small: () => ({ machines: { counter: new Counter() }, segmentBytes: 2 ** 19 }) };
      const options = {
        id: 'a',
        peers: { a: '127.0.0.1:0' },
        dataDir,
        segmentBytes: 4_096,
        logger: noopLogger,
      };
      await using node = await startNode({ ...options, machines: {}, groups });
      await using cluster = await connect([node.address], { group: 'small' });
      const counter = new CounterClient(cluster, 'counter');
      await Promise.all(Array.from({ length: commands }, () => counter.add(1)));
      return await counter.current();
    };
    await run(1);
    expect(await listSegmentSizes(join(dataDir, 'placed/small'))).toEqual([64, 256]);
    expect(await run(6_000)).toBe(6_001);
    expect(await listSegmentSizes(join(dataDir, 'placed/small'))).toEqual([64, 256, 512]);
    expect(await run(1)).toBe(6_002);
  });
});

describe('many groups', () => {
  it('take turns to campaign', { tags: 'long' }, async () => {
    const cluster = await VirtualCluster.start({}, { groups: GROUPS });
    onTestFinished(() => cluster.close());
    const getGroups = () => GROUPS.map((group) => cluster.node('a', group));
    await cluster.closeNode('a', 'b', 'c');
    await cluster.startNode('a');
    const countCampaigning = () => getGroups().filter(({ role }) => role === 'pre-candidate').length;
    await cluster.pass(1_500, 50);
    expect(countCampaigning()).toBe(32);
    await cluster.pass(2_000, 50);
    expect(countCampaigning()).toBe(60);
    await cluster.startNode('b');
    await cluster.until('all have a leader', () => getGroups().every(({ leader }) => leader));
  });
});
