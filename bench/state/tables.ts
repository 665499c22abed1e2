/**
 * Compares the cost of appending to a table of 1,000 rows and to a large one, on one node:
 * `npx tsx bench/state/tables.ts [ROWS]`. Fails if the ratio is above 2. Then clears the large one.
 */
import { rounded } from '../support/rounded.js';
import { JournalClient } from './generated/journal.client.js';
import { callEach, Rig } from './rig.js';

const SMALL = 1_000;
const ROUNDS = 40;
/** The appends of one round. Each is a command. */
const COMMANDS = 500;
const IN_FLIGHT = 100;
const TEXT = 'x'.repeat(160);

const total = Number(process.argv[2] ?? 1_000_000);
await using rig = await Rig.start(['--max-old-space-size=256'], ['a']);
const journals = JournalClient.entities(rig.cluster, 'journals', { timeoutMs: 120_000 });
const getCpuMs = async (): Promise<number> => (await rig.getStatuses())[0]!.cpuMs;

/** Returns the processor time of the node for one append, in microseconds, with all its threads. */
async function measure(getKey: (round: number) => string): Promise<number> {
  await rig.takeSnapshots();
  const cpuMs = await getCpuMs();
  for (let round = 0; round < ROUNDS; round++)
    await callEach(0, COMMANDS, IN_FLIGHT, () => journals.get(getKey(round)).append(TEXT, 1));
  return (1_000 * ((await getCpuMs()) - cpuMs)) / (ROUNDS * COMMANDS);
}

await measure(() => 'warm-up');
// A table for each round, so that it stays small.
await callEach(0, ROUNDS, 1, (round) => journals.get(`small-${round}`).append(TEXT, SMALL));
const small = await measure((round) => `small-${round}`);
await callEach(0, total / SMALL, 1, () => journals.get('large').append(TEXT, SMALL));
const large = await measure(() => 'large');
const { heapMB, residentMB } = (await rig.getStatuses())[0]!;
const [rows, startMs] = [await journals.get('large').count(), performance.now()];
await journals.get('large').clear();
const clearMs = performance.now() - startMs;
console.log(rounded({ rows, small, large, ratio: large / small, clearMs, heapMB, residentMB }));
if (large > 2 * small) process.exitCode = 1;
