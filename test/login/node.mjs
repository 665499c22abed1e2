/** A node for `ProcessCluster`. */
import { authMachines } from '@decoraft/better-auth/server';
import { startNode } from 'decoraft/server';

const [id, dataDir, peers] = process.argv.slice(2);
await startNode({ id, dataDir, peers: JSON.parse(peers), machines: authMachines });
