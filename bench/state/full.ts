/**
 * Fills three nodes with small heaps until they refuse, kills and restarts them, deletes, and writes
 * again: `npm run bench -- full [HEAP_MB] [EMAIL_LENGTH]`.
 */
import { DecoraftError } from 'decoraft';
import { setTimeout as pause } from 'node:timers/promises';
import { rounded } from '../support/rounded.js';
import { CustomersClient } from './generated/customers.client.js';
import { callEach, createCustomer, Rig } from './rig.js';

const IN_FLIGHT = 64;
const [heapMB = 128, emailLength = 0] = process.argv.slice(2).map(Number);
const perCommand = Math.ceil(20_000 / (200 + emailLength));

await using rig = await Rig.start([`--max-old-space-size=${heapMB}`]);
const customers = new CustomersClient(rig.cluster, 'customers', { timeoutMs: 60_000 });
const createBatch = (at: number) =>
  Array.from({ length: perCommand }, (_, offset) => {
    const customer = createCustomer(at * perCommand + offset);
    return { ...customer, email: customer.email.padEnd(emailLength) };
  });

async function show(step: string, work: () => Promise<unknown>): Promise<void> {
  const startMs = performance.now();
  await work().catch(async (thrown: unknown) => {
    // The end of a process is noticed after that of its connections.
    await pause(2_000);
    rig.assertRunning();
    throw thrown;
  });
  rig.assertRunning();
  const seconds = (performance.now() - startMs) / 1_000;
  const heaps = (await rig.getStatuses()).map(({ heapMB: used }) => Math.round(used)).join(' ');
  console.log(step, JSON.stringify(rounded({ seconds, records: await customers.count(), heaps })));
}

let [batches, refusals] = [0, 0];
async function insist(): Promise<void> {
  // Refusals must last, also if clients ignore them.
  for (let inRow = 0; inRow < 100; inRow++) {
    try {
      await customers.put(createBatch(batches++));
      inRow = 0;
    } catch (thrown) {
      if (!(thrown instanceof DecoraftError && thrown.code === 'NoSpace')) throw thrown;
      if (refusals++ === 0) console.log(thrown.message);
    }
  }
}

await show('filled', () => Promise.all(Array.from({ length: IN_FLIGHT }, insist)));
await show('snapshot', () => Promise.all(rig.nodes.map((node) => rig.call(node, 'takeSnapshot'))));
await show('restarted', async () => {
  for (const node of rig.nodes) await node.kill();
  for (const node of rig.nodes) node.start();
  for (const node of rig.nodes) await node.whenReady();
});
await show('deleted', () =>
  callEach(0, batches, IN_FLIGHT, (at) => customers.remove(createBatch(at).map(({ id }) => id))),
);
await show('writable', () => rig.waitFor(() => customers.put(createBatch(0)).then(() => true)));
