/** The node of `hoarders.ts`, with default quotas. It reports its memory for each message of its parent. */
import { createFunctionService } from 'decoraft/internal/rpc';
import { startNode } from 'decoraft/server';
import { setTimeout as pause } from 'node:timers/promises';
import { Profiles } from './generated/operations.js';
import type { Memory } from './hoarders.js';

const [dataDir = '', address = ''] = process.argv.slice(2);
const waiting: unknown[] = [];

const { server } = await startNode({
  id: 'a',
  dataDir,
  peers: { a: address },
  machines: { profiles: new Profiles() },
  services: {
    slow: createFunctionService({
      /** Never ends, even after its caller has gone. */
      wait: (text: string) => new Promise((resolve) => waiting.push([resolve, text])),
      print: (bytes: number) => new Uint8Array(bytes).fill(1),
    }),
  },
  roles: { slow: ['*'] },
  http: true,
});
process.on('message', () => void measure().then((memory) => process.send!(memory)));
process.on('disconnect', () => process.exit());
process.send!('started');

async function measure(): Promise<Memory> {
  // Buffers are freed in the background.
  gc!();
  await pause(20);
  gc!();
  const { arrayBuffers, heapUsed } = process.memoryUsage();
  return {
    countedMiB: server.userBytes / 2 ** 20,
    heldMiB: (arrayBuffers + heapUsed) / 2 ** 20,
    peakRssMiB: process.resourceUsage().maxRSS / 1_024,
  };
}
