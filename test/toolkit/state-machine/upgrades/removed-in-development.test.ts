import { connect } from 'decoraft/client';
import { entities, startNode } from 'decoraft/server';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { Counter } from '../../../../examples/counter/src/generated/operations.js';
import { freePeers } from '../../../support/node-process.js';

it('a node in development offers a reset first if a machine is no longer registered', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'decoraft-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  const peers = await freePeers(['a']);
  const start = (name: string) =>
    startNode({ id: 'a', dataDir, peers, machines: { [name]: entities(Counter) } });
  const node = await start('sample');
  const cluster = await connect([node.address]);
  // A read can return before the log names the machine, and the snapshot would then lack it.
  await CounterClient.entities(cluster, 'sample').get('visits').add(1);
  await cluster.close();
  await node.raft.takeSnapshot();
  await node.close();
  await expect(start('counters')).rejects.toMatchObject({
    stack: expect.stringMatching(
      /^.*machine sample.*start over.*\n +If you need the data: .*machine remove.*$/,
    ),
  });
});
