/**
 * Measures one port that serves two groups, membership and three services: latency of unary calls while another
 * service streams 100,000 items to a slow reader over the same connection, and without load.
 */
import { fileURLToPath } from 'node:url';
import type { OnePortRow } from './one-port-client.js';
import { runClient, withNodes } from './processes.js';
import { rounded } from './rounded.js';

export function benchOnePort(): Promise<readonly OnePortRow[]> {
  return withNodes({ node: 'one-port-node' }, async ([address = '']) => {
    return (await runClient('one-port-client', [address])) as readonly OnePortRow[];
  });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) console.table((await benchOnePort()).map(rounded));
