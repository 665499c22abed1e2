/**
 * A single start in a separate process. `node.mjs node DIRECTORY ENTRIES PEERS_AS_JSON` starts a node on the
 * directory and waits until it has applied all entries; `node.mjs bare DIRECTORY` only reads the same files.
 * Prints one line of JSON. Plain JavaScript, so that the measured memory does not include a compiler.
 */
import { open, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { durableStorage, RaftService, RpcServer } from 'decoraft/parts';
import { KeyValue } from '../../examples/key-value/dist/generated/operations.js';

const BUFFER_BYTES = 1 << 20;
const MEBIBYTE = 1 << 20;
const KIBIBYTES_PER_MEBIBYTE = 1_024;

// Development mode would repeat the commands, to check their determinism.
process.env.NODE_ENV ??= 'production';
const [kind, directory, entries, peersAsJson] = process.argv.slice(2);
const beforeMiB = process.memoryUsage().rss / MEBIBYTE;
const startMs = performance.now();
const seconds = () => (performance.now() - startMs) / 1_000;
const cpuBefore = process.cpuUsage();
const result = kind === 'bare' ? await readBare() : await startNode();
const { system, user } = process.cpuUsage(cpuBefore);
const cpuSeconds = (system + user) / 1e6;
const peakMiB = process.resourceUsage().maxRSS / KIBIBYTES_PER_MEBIBYTE;
console.log(JSON.stringify({ ...result, cpuSeconds, beforeMiB, peakMiB }));
process.exit(0);

async function readBare() {
  const buffer = new Uint8Array(BUFFER_BYTES);
  let bytes = 0;
  for (const name of await readdir(directory)) {
    const path = join(directory, name);
    const found = await stat(path);
    if (!found.isFile()) continue;
    const file = await open(path, 'r');
    for (let left = found.size; left > 0; left -= buffer.length) {
      bytes += (await file.read(buffer, 0, buffer.length)).bytesRead;
    }
    await file.close();
  }
  return { megabytes: bytes / 1e6, seconds: seconds() };
}

async function startNode() {
  const peers = JSON.parse(peersAsJson);
  const server = new RpcServer({ address: peers.a, insecure: true });
  // Disable snapshots and state checks, so that the next start finds the same files.
  const settings = { snapshotEntries: Number(entries), stateCheckEntries: 0 };
  const raft = new RaftService({ id: 'a', server, storage: durableStorage(directory), settings });
  raft.on('failed', (error) => {
    throw error;
  });
  raft.register('users', new KeyValue());
  await server.listen();
  await raft.start();
  const openSeconds = seconds();
  while (raft.appliedIndex < Number(entries)) await pause(1);
  return { openSeconds, seconds: seconds() };
}
