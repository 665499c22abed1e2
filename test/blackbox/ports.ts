import { createServer } from 'node:net';
import type { Random } from '@decoraft/base';

/**
 * Below the range of ephemeral ports. Otherwise another connection could take the port of a stopped node, or a
 * client that connects to the free port could connect to itself.
 */
const MIN_PORT = 10_000;
const MAX_PORT = 30_000;
const TRIES = 100;

/** Returns addresses for nodes that are killed and restarted. */
export async function steadyPeers(ids: readonly string[], random: Random): Promise<Record<string, string>> {
  const peers: Record<string, string> = {};
  for (const id of ids) peers[id] = `127.0.0.1:${await steadyPort(random, Object.values(peers))}`;
  return peers;
}

async function steadyPort(random: Random, taken: readonly string[]): Promise<number> {
  for (let tries = 0; tries < TRIES; tries++) {
    const port = MIN_PORT + Math.floor(random() * (MAX_PORT - MIN_PORT));
    if (!taken.some((address) => address.endsWith(`:${port}`)) && (await isFree(port))) return port;
  }
  throw new Error('no port is free');
}

async function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}
