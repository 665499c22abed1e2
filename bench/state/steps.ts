/** Shows how the processor time of a run grows with its steps: `npm run bench -- steps`. */
import { connect } from 'decoraft/client';
import { entities, startNode } from 'decoraft/server';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Shape } from './checkout.machine.js';
import { BulkClient } from './generated/bulk.client.js';
import { Bulk, Venue } from './generated/operations.js';

/** Each figure is the mean of runs that have this many steps together. */
const TOTAL_STEPS = 4_000;
const RUNS_AT_ONCE = 4;

process.env['NODE_ENV'] ??= 'production';
const dataDir = mkdtempSync(join(tmpdir(), 'decoraft-steps-'));
const node = await startNode({
  id: 'a',
  peers: { a: '127.0.0.1:2199' },
  dataDir,
  machines: { bulks: entities(Bulk), venues: entities(Venue) },
  insecure: true,
});
const cluster = await connect([node.address]);
const bulks = BulkClient.entities(cluster, 'bulks');

async function measureMsPerRun(shape: Shape, steps: number): Promise<number> {
  const runs = TOTAL_STEPS / steps;
  const before = process.cpuUsage();
  for (let done = 0; done < runs; done += RUNS_AT_ONCE)
    await Promise.all(
      Array.from({ length: RUNS_AT_ONCE }, () => bulks.get(crypto.randomUUID()).run(shape, steps)),
    );
  const { system, user } = process.cpuUsage(before);
  return Math.round((system + user) / runs / 100) / 10;
}

// Warms the compiler up.
await measureMsPerRun('all', 100);
for (const shape of ['all', 'in turn', 'children'] as const)
  for (const steps of [10, 100, 1_000])
    console.log(`${shape}, ${steps} steps: ${await measureMsPerRun(shape, steps)} ms`);

await cluster.close();
await node.close();
rmSync(dataDir, { recursive: true });
