/** One node of the shop, with the arguments of `NodeProcess`. */
import { startNode } from 'decoraft/server';
import nodes from '../../examples/shop/dist/dev-nodes.js';

const [id, dataDir, peers, more] = process.argv.slice(2);
await startNode({ ...nodes[0], id, dataDir, peers: JSON.parse(peers), ...JSON.parse(more) });
