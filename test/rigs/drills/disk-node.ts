/** A node of `disk.ts`. Takes a snapshot on SIGUSR2. */
import { createFunctionService, entities } from 'decoraft/server';
import { machineId, operationId } from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { Room } from '../../toolkit/state-machine/entities/generated/operations.js';
import { startTunedNode } from '../../support/tuned-node.js';

const [id = '', dataDir = '', peers = ''] = process.argv.slice(2);

/** A client would continue on another node. */
function listLocally(key: string): unknown {
  const call = { machine: machineId('rooms'), operation: operationId('list'), args: encodeValue([key]) };
  return decodeValue(node.raft.replica.queries.run(call));
}

process.on('SIGUSR2', () => void node.raft.takeSnapshot().then(() => console.log('SNAPSHOT')));
const node = await startTunedNode({
  id,
  dataDir,
  peers: JSON.parse(peers) as Record<string, string>,
  machines: { rooms: entities(Room) },
  services: { drill: createFunctionService({ list: (keys: string[]) => keys.map(listLocally) }) },
  settings: { cacheBytes: 50_000, snapshotTailEntries: 0, snapshotApplyMs: 1e9 },
});
