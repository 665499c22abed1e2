/**
 * Measures the Socket.IO adapter and the Keyv store. Three nodes with disks share this process with their
 * clients. Usage: `NODE_ENV=production npm run bench -- adapters [KEYS]`
 */
import { Channels, ReplicatedMap } from '@decoraft/collections';
import { KeyvStore } from '@decoraft/collections/keyv';
import { createAdapter } from '@decoraft/collections/socket.io';
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { Keyv } from 'keyv';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Server } from 'socket.io';
import { io as connectSocket } from 'socket.io-client';
import { freePeers, until } from '../../test/support/node-process.js';

const KEYS = Number(process.argv[2] ?? 100_000);
const NAMESPACES = 1_000;
const VALUE = 'x'.repeat(100);

const directory = mkdtempSync(join(tmpdir(), 'decoraft-adapters-'));
const peers = await freePeers();
const nodes = await Promise.all(
  Object.keys(peers).map((id) => {
    const machines = { sockets: new Channels(), cache: new ReplicatedMap() };
    return startNode({ id, peers, machines, dataDir: join(directory, id), insecure: true });
  }),
);
const clusters = await Promise.all(nodes.map(() => connect(Object.values(peers))));

/** Prints the mean time of `rounds` runs of `work`, each of which does `count` operations. */
async function measure(what: string, rounds: number, count: number, work: () => Promise<unknown>) {
  const startMs = performance.now();
  for (let round = 0; round < rounds; round++) await work();
  const meanMs = (performance.now() - startMs) / rounds;
  console.log(`${what}: ${meanMs.toFixed(2)} ms, ${Math.round((1_000 * count) / meanMs)} per second`);
}

const addresses = Object.values(await freePeers());
const servers = clusters.map(
  (cluster, index) =>
    new Server(Number(addresses[index]!.split(':')[1]), { adapter: createAdapter(cluster, 'sockets') }),
);
const sender = servers[0]!;
const untilKnown = (name: string) =>
  until(name, async () => (await sender.of(name).adapter.serverCount()) === 3);
const client = connectSocket(`ws://${addresses[1]}`, { transports: ['websocket'] });
await Promise.all([once(servers[1]!.sockets, 'connection'), untilKnown('/')]);
const broadcast = (count: number) => () =>
  new Promise((resolve) => {
    client.once('last', resolve);
    for (let left = count; left > 0; left--) sender.emit(left > 1 ? 'more' : 'last', VALUE);
  });
await measure('1,000 broadcasts to a client of another server', 50, 1_000, broadcast(1_000));
await measure('one broadcast', 500, 1, broadcast(1));
await measure(`${NAMESPACES} new namespaces on three servers`, 1, NAMESPACES, async () => {
  const names = Array.from({ length: NAMESPACES }, (_, index) => `/${index}`);
  for (const server of servers) for (const name of names) server.of(name);
  for (const name of names) await untilKnown(name);
});
client.close();
await Promise.all(servers.map((server) => server.close()));

const keyv = new Keyv({ store: new KeyvStore(clusters[0]!, 'cache') });
await measure('one set', 500, 1, () => keyv.set('0', VALUE));
await measure('one get', 500, 1, () => keyv.get('0'));
const keys = Array.from({ length: KEYS }, (_, index) => String(index));
await measure(`setMany of ${KEYS}`, 1, KEYS, () => keyv.setMany(keys.map((key) => ({ key, value: VALUE }))));
await measure(`getMany of ${KEYS}`, 1, KEYS, () => keyv.getMany(keys));
await measure(`clear of ${KEYS}`, 1, KEYS, () => keyv.clear());

await Promise.all(clusters.map((cluster) => cluster.close()));
await Promise.all(nodes.map((node) => node.close()));
rmSync(directory, { recursive: true });
