/** One of the three nodes. Its options come from the `DECORAFT_…` variables. */
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { ShardRing } from 'decoraft/sharding';
import { setTimeout as sleep } from 'node:timers/promises';
import { Directory } from './generated/operations.js';
import { machines } from './generated/server.js';

const { DECORAFT_SECRET: secret, PAGE_ORIGIN = '' } = process.env;
const directory = new Directory();
const { address } = await startNode({
  machines,
  membership: true,
  services: { directory },
  origins: [PAGE_ORIGIN],
});
const cluster = await connect([address], { secret });
// The ring only opens once most of the nodes run, which may take longer than one attempt.
while (!directory.ring) {
  try {
    directory.ring = await ShardRing.open(cluster, { group: 'rooms', members: 'online' });
  } catch (error) {
    console.warn(`the directory has no ring yet: ${String(error)}`);
    await sleep(1_000);
  }
}
