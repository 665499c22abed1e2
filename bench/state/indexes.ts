/**
 * Measures a change under a watched page of an index, on one node, with 1,000 entities and with more:
 * `npm run bench -- indexes [ENTITIES]`. Each change moves a random entity to the top of the page, and ends
 * when the client has received that page. Fails if it costs more than twice as much at the larger size.
 */
import { rounded } from '../support/rounded.js';
import { PurchaseClient } from './generated/purchase.client.js';
import { callEach, Rig } from './rig.js';

const [SMALL, LARGE] = [1_000, Number(process.argv[2] ?? 1_000_000)];
const CHANGES = 2_000;
const IN_FLIGHT = 512;

await using rig = await Rig.start(['--max-old-space-size=256'], ['a']);
const purchases = PurchaseClient.entities(rig.cluster, 'purchases', { timeoutMs: 120_000 });
const getCpuMs = async (): Promise<number> => (await rig.getStatuses())[0]!.cpuMs;
let number = 0;

async function change(size: number): Promise<void> {
  const last = number + CHANGES;
  for await (const { items } of purchases.live.byStatus({ prefix: ['paid'], reverse: true, limit: 50 })) {
    if (items[0]!.key[1] !== number) throw new Error(`the page lacks the change ${number}`);
    if (number === last) return;
    await purchases.get(`purchase-${Math.floor(Math.random() * size)}`).set('paid', ++number);
  }
}

/** Returns the processor time of the node for one change. */
async function measure(filled: number, size: number): Promise<number> {
  await callEach(filled, size, IN_FLIGHT, (at) => purchases.get(`purchase-${at}`).set('paid', ++number));
  // The compiler needs both rounds.
  await change(size);
  await change(size);
  await rig.takeSnapshots();
  const [cpuMs, startMs] = [await getCpuMs(), performance.now()];
  await change(size);
  const latencyMs = (performance.now() - startMs) / CHANGES;
  const cpuMicroseconds = (1_000 * ((await getCpuMs()) - cpuMs)) / CHANGES;
  console.log(JSON.stringify(rounded({ size, cpuMicroseconds, latencyMs })));
  return cpuMicroseconds;
}

const [small, large] = [await measure(0, SMALL), await measure(SMALL, LARGE)];
console.log(`ratio ${(large / small).toFixed(2)}`);
if (large > 2 * small) process.exitCode = 1;
