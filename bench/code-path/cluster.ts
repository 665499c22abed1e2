/** Three nodes and a client in this process. They differ from production in their network, disk and watchdog. */
import { EventEmitter } from 'node:events';
import { mkdirSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import threads from 'node:worker_threads';
import { type Cluster, connect } from 'decoraft/client';
import {
  afterEventLoopTurn,
  noopLogger,
  seededRandom,
  sleep,
  systemClock,
  throwUncaught,
} from 'decoraft/internal/base';
import { assembleNode } from 'decoraft/internal/node';
import type { AcceptedConnection, ConnectionEvents, Dialer, Listener } from 'decoraft/internal/rpc';
import { type Disk, durableStorage } from 'decoraft/internal/storage';
import { SimulatedDisk } from 'decoraft/internal/storage/simulated';
import type { DecoraftNode } from 'decoraft/server';
import { KeyValue } from '../../examples/key-value/src/generated/key-value.operations.js';
import type { EventLoop } from './event-loop.js';
import { Echo } from './generated/operations.js';
import { machines } from './generated/server.js';

const PEERS = { a: 'host-a:1', b: 'host-b:1', c: 'host-c:1' } as const;
/** The duties of a new leader end within this time. */
const SETTLE_MS = 5_000;

/** Returns a client that is connected to the leader. `loop` must run meanwhile. */
export async function startCluster(loop: EventLoop, directory: string): Promise<Cluster> {
  disableThreads();
  const network = createNetwork(loop);
  const starting = Object.entries(PEERS).map(([id, listen], index): Promise<DecoraftNode> => {
    const random = seededRandom(index + 1);
    // The sandbox keeps its files in the real directory.
    const dataDir = join(directory, id);
    mkdirSync(dataDir);
    return assembleNode(
      {
        id,
        listen,
        peers: PEERS,
        machines: { users: new KeyValue(), accounts: machines.accounts() },
        services: { echo: new Echo() },
        insecure: true,
        onFatal: throwUncaught,
      },
      {
        clock: systemClock,
        random,
        logger: noopLogger,
        storage: (sizes) => durableStorage(dataDir, { ...sizes, disk: createDisk(loop), random }),
        soon: afterEventLoopTurn,
        dialer: network,
        listener: network,
        variables: { NODE_ENV: 'production' },
      },
    );
  });
  const nodes = await Promise.all(starting);
  await sleep(systemClock, SETTLE_MS);
  const leader = nodes.find(({ raft }) => raft.isLeader);
  if (!leader) throw new Error(`no node leads after ${SETTLE_MS} virtual milliseconds`);
  return connect([leader.address], { transport: network, random: seededRandom(0) });
}

/** If a busy computer delays a call, the watchdog's thread creates a record, which the call must then erase. */
function disableThreads(): void {
  class IdleWorker extends EventEmitter {
    unref(): void {}
  }
  Object.assign(threads, { Worker: IdleWorker });
  syncBuiltinESMExports();
}

/** Delivers each message in a turn of its own. `memoryNetwork` uses microtasks, which no socket does. */
function createNetwork(loop: EventLoop): Dialer & Listener {
  const listeners = new Map<string, (connection: AcceptedConnection) => ConnectionEvents>();
  const createEnd = (deliver: (message: Uint8Array) => void): AcceptedConnection => ({
    remoteAddress: '127.0.0.1:1',
    bufferedBytes: 0,
    send: (message) => loop.addInput(() => deliver(message)),
    close() {},
    pause() {},
    resume() {},
    abort() {},
  });
  return {
    async listen(address, accept) {
      listeners.set(address, accept);
      return { address, close: async () => void listeners.delete(address) };
    },
    async dial(address, clientEvents) {
      const accept = listeners.get(address);
      if (!accept) throw new Error(`no server listens on ${address}`);
      const serverEvents = accept(createEnd((message) => clientEvents.message(message)));
      return createEnd((message) => serverEvents.message(message));
    },
  };
}

/**
 * Drops the appends to the log, because storing them would count the allocations of the simulated disk. No node
 * reads them, since all entries fit into the log's cache.
 */
function createDisk(loop: EventLoop): Disk {
  const disk = new SimulatedDisk().forProcess();
  const writeDurably = (bytes: Uint8Array): Promise<number> =>
    new Promise((resolve) => loop.addInput(() => resolve(bytes.length)));
  return { ...disk, open: async (path, mode) => ({ ...(await disk.open(path, mode)), writeDurably }) };
}
