/**
 * Node process of the key-value example with a service that reports its state: `node probed-node.mjs ID
 * DATA_DIR PEERS_AS_JSON [{"settings":…,"storage":…}]`. Plain JavaScript on the built packages for a fast
 * start, because tests kill and restart it hundreds of times. Prints a line with `FAILED` or `DIVERGED` if
 * the node fails or diverges.
 */
import { addMonitor } from 'decoraft/features/monitoring';
import { getStatistics } from 'decoraft/internal/storage';
import { durableStorage, RaftService, RpcServer } from 'decoraft/parts';
import { createFunctionService, stderrLogger } from 'decoraft/server';
import { KeyValue } from '../../../../examples/key-value/dist/key-value.machine.js';
import '../../../../examples/key-value/dist/generated/operations.js';

const [id, dataDir, peersAsJson, moreAsJson = '{}'] = process.argv.slice(2);
const peers = JSON.parse(peersAsJson);
const { settings = {}, storage = {} } = JSON.parse(moreAsJson);

// Logs when a snapshot replaces the log. Tests count these messages.
const logger = stderrLogger('info');
const users = new KeyValue();
const server = new RpcServer({ address: peers[id], logger });
const raft = new RaftService({
  id,
  server,
  storage: durableStorage(dataDir, { ...storage, logger }),
  settings,
  logger,
});
raft.on('failed', fail);
raft.on('diverged', (found) => console.log(`DIVERGED ${JSON.stringify(found)}`));
raft.register('users', users);

/** @returns Which of these keys do not have themselves as the value in the state of this process. */
const missing = (keys) => keys.filter((key) => users.get(key) !== key);

const probe = () => ({
  // First, because hashing completes a paused batch and so advances the index.
  hash: raft.stateHash,
  applied: raft.appliedIndex,
  last: raft.lastIndex,
  size: users.size(),
  isLeader: raft.isLeader,
  snapshot: raft.log?.snapshot()?.index ?? 0,
  cachedBytes: (raft.log && getStatistics(raft.log)?.cachedBytes) ?? 0,
});

/** Like {@link probe}, but cheap. */
const applied = () => raft.appliedIndex;

server.register('probe', createFunctionService({ applied, missing, probe }));
addMonitor({ server, groups: () => [raft] });
try {
  await server.listen();
  await raft.bootstrap(peers);
} catch (error) {
  fail(error);
}

function fail(error) {
  console.log(`FAILED ${error?.stack ?? error}`);
  process.exit(1);
}
