/** A process of `count.ts`: a node with `PEERS ID DATA_DIR`, or the client with `PEERS`. */
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { KeyValueClient } from '../../examples/key-value/src/generated/key-value.client.js';
import { KeyValue } from '../../examples/key-value/src/generated/key-value.operations.js';

const VALUE = 'x'.repeat(256);
const [peersAsJson = '', id, dataDir = ''] = process.argv.slice(2);
const peers = JSON.parse(peersAsJson) as Record<string, string>;

if (id === undefined) {
  const cluster = await connect(Object.values(peers), { connectTimeoutMs: 60_000 });
  const users = new KeyValueClient(cluster, 'users');
  const run = async (commands: number): Promise<void> => {
    for (let left = commands; left > 0; left--) await users.set('key', VALUE);
    process.send!((await cluster.info()).leader!);
  };
  process.on('message', (message) => typeof message === 'number' && void run(message));
} else await startNode({ id, peers, dataDir, machines: { users: new KeyValue() }, insecure: true });
process.send!('ready');
