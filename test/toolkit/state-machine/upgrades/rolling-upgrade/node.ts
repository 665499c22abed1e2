/**
 * Node process of the rolling upgrade test. Prints `STARTED`. For each input line `hold`, `version`,
 * `snapshot` or `state`, prints the result.
 */
import { createInterface } from 'node:readline';
import type { RpcService, StateMachine } from 'decoraft';
import { startNode } from 'decoraft/server';
import { endWithParent } from '../../../../rigs/blackbox/processes/parent.js';

/** Starts a node with these machines: `node BUNDLE ID DATA_DIR PEERS_AS_JSON`. */
export async function runNode(
  machines: Readonly<Record<string, StateMachine>>,
  services: Readonly<Record<string, RpcService>> = {},
): Promise<void> {
  const [id = '', dataDir = '', peersAsJson = '{}'] = process.argv.slice(2);
  endWithParent();
  const node = await startNode({
    id,
    dataDir,
    peers: JSON.parse(peersAsJson) as Readonly<Record<string, string>>,
    machines,
    services,
    // Small, so that nodes restart from snapshots as well as from logs.
    settings: { snapshotEntries: 400, snapshotBytes: 32_768, stateCheckEntries: 20 },
  });
  console.log('STARTED');
  process.once('SIGTERM', () => void node.close().then(() => process.exit(0)));
  for await (const line of createInterface(process.stdin)) {
    if (line === 'hold') await node.raft.holdUpgrades().then(() => console.log('HOLD'));
    if (line === 'version') console.log(`VERSION ${node.raft.versions['ledger']}`);
    if (line === 'snapshot') console.log(`SNAPSHOT ${await node.raft.takeSnapshot()}`);
    if (line === 'state') console.log(`STATE ${node.raft.appliedIndex} ${node.raft.stateHash}`);
  }
}
