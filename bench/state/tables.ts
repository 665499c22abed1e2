/**
 * Compares the cost of appending to a table of 1,000 rows and to a large one, on one node:
 * `npm run bench -- tables [ROWS]`. Fails if the ratio is above 2. Then a split moves the large table
 * while it is written, and a command clears it.
 */
import { rounded } from '../support/rounded.js';
import { JournalClient } from './generated/journal.client.js';
import { callEach, probe, Rig, summarize } from './rig.js';

const SMALL = 1_000;
const ROUNDS = 40;
/** The appends of one round. Each is a command. */
const COMMANDS = 500;
const IN_FLIGHT = 100;
const TEXT = 'x'.repeat(160);

const total = Number(process.argv[2] ?? 1_000_000);
await using rig = await Rig.start(['--max-old-space-size=256'], ['a'], { placement: {} });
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

/** Takes another table in each round, so that it stays small. */
async function measureSmall(name: string): Promise<number> {
  await callEach(0, ROUNDS, 1, (round) => journals.get(`${name}-${round}`).append(TEXT, SMALL));
  return measure((round) => `${name}-${round}`);
}

const first = await measureSmall('first');
await callEach(0, total / SMALL, 1, () => journals.get('large').append(TEXT, SMALL));
const large = await measure(() => 'large');
// The first has an empty database, and the second has optimised code.
const small = Math.min(first, await measureSmall('second'));
const { heapMB, residentMB } = (await rig.getStatuses())[0]!;
console.log('append', rounded({ small, large, ratio: large / small, heapMB, residentMB }));

const [journal, done] = [journals.get('large'), new AbortController()];
const before = await journal.count();
const writing = probe(() => journal.append(TEXT, 10), done.signal);
await rig.call(rig.nodes[0]!, 'split').finally(() => done.abort());
const [samples, rows] = [await writing, await journal.count()];
const missing = before + 10 * samples.length - rows;
console.log('split', rounded({ ...summarize(samples), rows, missing }));

const startMs = performance.now();
await journal.clear();
console.log('clear', rounded({ ms: performance.now() - startMs }));
if (large > 2 * small || missing !== 0) process.exitCode = 1;
