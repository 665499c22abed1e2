/** Compares a chain of four messages with one command, in an idle group of three nodes with disks. */
import { connect } from 'decoraft/client';
import { entities, startNode } from 'decoraft/server';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { BoxClient } from '../../test/messages/generated/box.client.js';
import { Box } from '../../test/messages/generated/operations.js';
import { rounded } from '../support/rounded.js';

const ROUNDS = 100;
const IDLE_MS = 30;

const directory = await mkdtemp(join(tmpdir(), 'decoraft-messages-'));
const peers = { a: '127.0.0.1:24301', b: '127.0.0.1:24302', c: '127.0.0.1:24303' };
const nodes = await Promise.all(
  Object.keys(peers).map((id) =>
    startNode({ id, peers, dataDir: join(directory, id), machines: { boxes: entities(Box) } }),
  ),
);
const cluster = await connect(Object.values(peers));
const boxes = BoxClient.entities(cluster, 'boxes');

/** Returns the time until the reply; for a chain, until a query has seen its end. */
async function measure(key: string, hops: number): Promise<number> {
  await sleep(IDLE_MS);
  const startMs = performance.now();
  await boxes.get(key).spread(hops, 1);
  if (hops > 0) while ((await boxes.get(key).countLeaves()) === 0);
  return performance.now() - startMs;
}

const [commands, chains]: [number[], number[]] = [[], []];
for (let round = 0; round < ROUNDS; round++) {
  commands.push(await measure(`command ${round}`, 0));
  chains.push(await measure(`chain ${round}`, 4));
}
const getMedian = (times: number[]): number => times.toSorted((left, right) => left - right)[ROUNDS / 2]!;
const [commandMs, chainMs] = [getMedian(commands), getMedian(chains)];
console.table([rounded({ commandMs, chainMs, ratio: chainMs / commandMs })]);

await cluster.close();
await Promise.all(nodes.map((node) => node.close()));
await rm(directory, { recursive: true });
