/**
 * Node process with the machine `Leases`: `tsx lease-node.mjs ID DATA_DIR PEERS_AS_JSON
 * [{"settings":…}]`. Prints a line `EXPIRED {…}` with the log index for each expired lease. After a restart,
 * prints again what it applies again.
 */
import { addMonitor } from 'decoraft/features/monitoring';
import { durableStorage, RaftService, RpcServer } from 'decoraft/parts';
import { createFunctionService, stderrLogger } from 'decoraft/server';
import { Leases } from './generated/operations.ts';

const [id, dataDir, peersAsJson, moreAsJson = '{}'] = process.argv.slice(2);
const peers = JSON.parse(peersAsJson);
const { settings = {} } = JSON.parse(moreAsJson);

const logger = stderrLogger('warn');
const leases = new Leases();
const server = new RpcServer({ address: peers[id], logger });
const raft = new RaftService({ id, server, storage: durableStorage(dataDir, { logger }), settings, logger });
raft.on('failed', (error) => console.log(`FAILED ${error?.stack ?? error}`));
raft.on('diverged', (found) => console.log(`DIVERGED ${JSON.stringify(found)}`));
raft.register('leases', leases);
for (let number = 0; number < 40; number++) {
  const name = `lease-${number}`;
  raft.observe(leases, 'onExpired', [name], (observed) => {
    if (observed.kind !== 'event') return;
    const { position, value } = observed;
    console.log(`EXPIRED ${JSON.stringify({ name, fence: value.fence, ...position })}`);
  });
}
server.register(
  'probe',
  createFunctionService({
    probe: () => ({
      // First, because hashing completes a paused batch and so advances the index.
      hash: raft.stateHash,
      applied: raft.appliedIndex,
      snapshot: raft.log?.snapshot()?.index ?? 0,
    }),
  }),
);
addMonitor({ server, groups: () => [raft] });
await server.listen();
await raft.bootstrap(peers);
