import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { createAppClient } from './generated/client.js';
import { machines } from './generated/server.js';

const address = '127.0.0.1:2107';
const node = await startNode({
  id: 'a',
  dataDir: './data/leases',
  peers: { a: address },
  machines,
});
const cluster = await connect([address]);
const { leases } = createAppClient(cluster);

const expired = leases.onExpired('printer');
await expired.ready;
const lease = await leases.acquire('printer', 'Ada', 30_000);
console.log('Grace gets it:', (await leases.acquire('printer', 'Grace', 300)) !== undefined);
console.log('Ada renews it:', lease !== undefined && (await leases.renew('printer', lease.fence, 200)));
for await (const { holder } of expired) {
  console.log(`${holder}'s lease has expired`);
  break;
}
console.log('Grace gets it:', (await leases.acquire('printer', 'Grace', 300)) !== undefined);

await cluster.close();
await node.close();
