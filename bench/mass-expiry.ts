/**
 * Measures how long other clients wait while many entries of a map expire together, on three nodes: `npx tsx
 * bench/mass-expiry.ts [ENTRIES]` (default: 100,000).
 *
 * Prints the longest call before and during the expiry, and the number of leader changes during the expiry.
 */
import { fork } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { ReplicatedMap } from '@decoraft/collections';
import { ReplicatedMapClient } from '@decoraft/collections/client';
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { freePeers } from '../examples/key-value/src/node-process.js';
import { TYPESCRIPT_FLAGS } from './processes.js';

const BATCH = 1_000;

process.env['NODE_ENV'] ??= 'production';
process.env['DECORAFT_INSECURE'] ??= 'true';
const [first = '100000', dataDir, peersJson] = process.argv.slice(2);
if (dataDir !== undefined && peersJson !== undefined) await serve(first, dataDir, peersJson);
else await measure(Number(first));

async function serve(id: string, directory: string, peers: string): Promise<void> {
  const machines = { map: new ReplicatedMap() };
  const node = await startNode({
    id,
    dataDir: directory,
    peers: JSON.parse(peers) as Record<string, string>,
    machines,
  });
  node.raft.on('roleChanged', ({ role }) => {
    if (role === 'leader') process.send?.('leads');
  });
}

async function measure(entries: number): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'decoraft-bench-'));
  const peers = await freePeers();
  let elections = 0;
  const nodes = Object.keys(peers).map((id) => {
    const node = fork(fileURLToPath(import.meta.url), [id, join(directory, id), JSON.stringify(peers)], {
      execArgv: [...TYPESCRIPT_FLAGS],
    });
    return node.on('message', () => (elections += 1));
  });
  const cluster = await connect(Object.values(peers), { connectTimeoutMs: 60_000 });
  const map = new ReplicatedMapClient<number>(cluster, 'map', { timeoutMs: 60_000 });

  /** Makes sequential calls until `endMs` and returns the duration of the longest. */
  const measureLongestCall = async (endMs: number): Promise<number> => {
    let longestMs = 0;
    while (Date.now() < endMs) {
      const startMs = performance.now();
      await map.set('probe', 1);
      longestMs = Math.max(longestMs, performance.now() - startMs);
      await delay(10);
    }
    return Math.round(longestMs);
  };

  try {
    const fill = async (ttlMs: () => number): Promise<void> => {
      for (let from = 0; from < entries; from += BATCH) {
        const keys = Array.from({ length: Math.min(BATCH, entries - from) }, (_, at) => `cache/${from + at}`);
        await Promise.all(keys.map((key) => map.set(key, 1, { ttlMs: ttlMs() })));
      }
    };
    const startMs = Date.now();
    await fill(() => 3_600_000);
    // Leave 1.5 times the duration of the first fill to set the common expiry time.
    const endMs = Date.now() + 1.5 * (Date.now() - startMs) + 8_000;
    await fill(() => Math.max(1, endMs - Date.now()));
    const baselineMs = await measureLongestCall(endMs - 500);
    const before = elections;
    const expiringMs = await measureLongestCall(endMs + 10_000);
    const left = await map.size();
    console.log({ entries, left, baselineMs, expiringMs, leaderChanges: elections - before });
  } finally {
    await cluster.close();
    for (const node of nodes) node.kill('SIGKILL');
    await rm(directory, { recursive: true, force: true });
  }
}
