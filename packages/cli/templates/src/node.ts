/** One node. Its ID, peers and data directory come from DECORAFT_ID, DECORAFT_PEERS and DECORAFT_DATA. */
import { entities, startNode } from 'decoraft/server';
import { KeyValue } from './generated/operations.js';

const { address, raft } = await startNode({ machines: { store: entities(KeyValue) } });

raft.on('roleChanged', ({ role }) => console.log(`${raft.id} is now ${role}`));
console.log(`${raft.id} listening on ${address}, process ${process.pid}`);
