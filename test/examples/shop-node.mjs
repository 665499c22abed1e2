/** One node of the shop, with the arguments of `NodeProcess`. */
import { startNode } from 'decoraft/server';
import { PAYMENT_PORT } from '../../examples/shop/dist/addresses.js';
import { Payments } from '../../examples/shop/dist/generated/operations.js';
import { machines } from '../../examples/shop/dist/generated/server.js';

const [id, dataDir, peers, more] = process.argv.slice(2);
const services = { payments: new Payments(`http://127.0.0.1:${PAYMENT_PORT}`) };
await startNode({ machines, services, id, dataDir, peers: JSON.parse(peers), ...JSON.parse(more) });
