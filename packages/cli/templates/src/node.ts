/** One node. Its ID, peers and data directory come from DECORAFT_ID, DECORAFT_PEERS and DECORAFT_DATA. */
import { startNode } from 'decoraft/server';
import { machines, services } from './generated/server.js';

const { address, raft } = await startNode({ machines, services });

raft.on('roleChanged', ({ role }) => console.log(`${raft.id} is now ${role}`));
console.log(`${raft.id} listening on ${address}, process ${process.pid}`);
