import type { StateMachine } from 'decoraft';
import { durableStorage } from 'decoraft/internal/storage';
import { RaftService, RpcServer } from 'decoraft/parts';
import { createFunctionService, type NodeSettings, stderrLogger } from 'decoraft/server';
import type { NodeProbe, Routes } from './names.js';
import { endWithParent } from './parent.js';
import { rewired } from './rewired-dialer.js';

interface More {
  readonly settings: Partial<NodeSettings>;
  readonly storage: { readonly segmentBytes?: number; readonly cacheBytes?: number };
  readonly routes: Readonly<Record<string, Routes>>;
}

/**
 * Runs a node with the arguments `ID DATA_DIR PEERS_AS_JSON MORE_AS_JSON`. Connects to other nodes through
 * the proxies in `more.routes`. Prints a line with `FAILED` or `DIVERGED` if the node fails or diverges,
 * `LEADS` for each term in which it leads, and `STARTED` with the milliseconds that its start took.
 */
export async function runNode(machines: Readonly<Record<string, StateMachine>>): Promise<void> {
  const [id = '', dataDir = '', peersAsJson = '{}', moreAsJson = '{}'] = process.argv.slice(2);
  const peers = JSON.parse(peersAsJson) as Readonly<Record<string, string>>;
  const { settings, storage, routes } = JSON.parse(moreAsJson) as More;

  endWithParent();
  const logger = stderrLogger(process.env['DECORAFT_TEST_BLACKBOX_LOG'] === 'debug' ? 'debug' : 'warn');
  const server = new RpcServer({ address: peers[id] ?? '', logger });
  const raft = new RaftService({
    id,
    server,
    storage: durableStorage(dataDir, { ...storage, logger }),
    settings,
    logger,
    transport: rewired(routes[id] ?? {}),
  });
  raft.on('failed', fail);
  raft.on('roleChanged', ({ role }) => role === 'leader' && console.log(`LEADS ${raft.term}`));
  raft.on('diverged', (found) => console.log(`DIVERGED ${JSON.stringify(found)}`));
  for (const [name, machine] of Object.entries(machines)) raft.register(name, machine);

  const probe = (): NodeProbe => ({
    // First, because hashing completes a paused batch and so advances the index.
    hash: raft.stateHash,
    applied: raft.appliedIndex,
    term: raft.term,
    snapshot: raft.log?.snapshot()?.index ?? 0,
    residentBytes: process.memoryUsage.rss(),
  });

  server.register('probe', createFunctionService({ probe }));
  try {
    await server.listen();
    await raft.bootstrap(peers);
    console.log(`STARTED ${Math.round(performance.now())}`);
  } catch (error) {
    fail(error);
  }
}

function fail(error: unknown): void {
  console.log(`FAILED ${error instanceof Error ? error.stack : String(error)}`);
  process.exit(1);
}
