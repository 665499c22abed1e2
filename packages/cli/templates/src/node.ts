import { startNode } from 'decoraft/server';
import { KeyValue } from './generated/operations.js';
import { peers } from './peers.js';

const [id = 'a'] = process.argv.slice(2);
const node = await startNode({ id, peers, dataDir: `./data/${id}`, machines: { store: new KeyValue() } });

node.raft.on('roleChanged', ({ role }) => console.log(`${id} is now ${role}`));
console.log(`${id} listening on ${node.address}, process ${process.pid}`);

for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => void node.close());
