import { connect } from 'decoraft/client';
import { entities, startNode } from 'decoraft/server';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { freePeers } from '../support/node-process.js';
import { HallClient } from '../workflows/generated/hall.client.js';
import { Hall } from '../workflows/generated/operations.js';

it('a node in development offers a reset first if a machine is no longer registered', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'decoraft-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  const peers = await freePeers(['a']);
  const start = (name: string) =>
    startNode({ id: 'a', dataDir, peers, machines: { [name]: entities(Hall) } });
  const node = await start('sample');
  const cluster = await connect([node.address]);
  await HallClient.entities(cluster, 'sample').keys()[Symbol.asyncIterator]().next();
  await cluster.close();
  await node.raft.takeSnapshot();
  await node.close();
  await expect(start('halls')).rejects.toMatchObject({
    stack: expect.stringMatching(
      /^.*machine sample.*start over.*\n +If you need the data: .*remove-machine.*$/,
    ),
  });
});
