/**
 * `npm run drill -- jobs --minutes 30 [--seed N]`: workers use Queue, Cron and Lock, while they and the nodes
 * are killed, paused and cut off. After a violation, exits with 1 and keeps the evidence.
 */
import { randomInt } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { Queue } from '@decoraft/collections/client';
import { connect } from 'decoraft/client';
import { getErrorMessage, seededRandom } from 'decoraft/internal/base';
import { Nodes } from '../blackbox/cluster.js';
import { FaultyNetwork } from '../blackbox/network/faulty-network.js';
import { monotonicMs } from '../blackbox/processes/monotonic.js';
import { freePeers, NodeProcess, until } from '../../support/node-process.js';
import { type Evidence, findUnfinished, findViolations, formatTime, select, STUCK_MS } from './checks.js';
import { Faults } from './faults.js';
import { type Entry, openJournal, readJournal } from './journal.js';
import { JOBS, QUEUES, WORKERS } from './workload.js';

const SHOWN_VIOLATIONS = 30;

process.env['NODE_ENV'] ??= 'production';
process.env['DECORAFT_INSECURE'] ??= 'true';

const { minutes, seed } = parseOptions();
const directory = await mkdtemp(join(tmpdir(), 'decoraft-soak-jobs-'));
const journalPath = join(directory, 'journal.jsonl');
const peers = await freePeers();
const network = await FaultyNetwork.open({ nodes: peers, clients: WORKERS, random: seededRandom(seed) });
const nodes = new Nodes({ directory, peers, network, program: getProgram('node.ts') });
const workers = WORKERS.map((name) => {
  const more = { routes: network.getRoutes(name), seed };
  return new NodeProcess(name, journalPath, peers, { program: getProgram('worker.ts'), more });
});
const processes = [...nodes.processes, ...workers];
const faults = new Faults({ nodes, workers, network, record: openJournal(journalPath) });

// A paused process cannot notice that its parent is gone.
process.on('exit', () => processes.forEach((child) => void child.kill()));
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));

console.log(`drill jobs: ${minutes} minutes, seed ${seed}, in ${directory}`);
const violations = await soak().catch((error: unknown) => [getErrorMessage(error)]);
await Promise.all(processes.map((child) => child.kill()));
printSummary(readJournal(journalPath));
if (violations.length === 0) {
  console.log('no violations');
  await rm(directory, { recursive: true });
} else {
  await keepEvidence();
  console.log(`${violations.length} violations; the evidence is in ${directory}`);
  for (const violation of violations.slice(0, SHOWN_VIOLATIONS)) console.log(`- ${violation}`);
}
process.exit(violations.length === 0 ? 0 : 1);

async function soak(): Promise<readonly string[]> {
  for (const child of processes) child.start();
  const countStarted = () => select({ entries: readJournal(journalPath) }, 'started').length;
  await until('all workers have started', () => countStarted() === workers.length);
  const dueFromMs = Date.now();
  await faults.run(monotonicMs() + minutes * 60_000, seededRandom(seed + 1), seededRandom(seed + 2));

  const [dueToMs, calmMs] = [Date.now(), monotonicMs()];
  let evidence: Evidence;
  let unfinished: readonly string[];
  do {
    await sleep(5_000);
    const entries = readJournal(journalPath);
    evidence = { entries, jobs: JOBS, dueFromMs, dueToMs, calmMs, nowMs: monotonicMs() };
    unfinished = [
      ...findUnfinished(evidence),
      ...(await findLeftovers(dueToMs).catch((error) => [`${error}`])),
    ];
  } while (unfinished.length > 0 && evidence.nowMs < calmMs + STUCK_MS);

  const exited = processes
    .filter(({ isRunning }) => !isRunning)
    .map(({ id }) => `${id} has exited by itself`);
  return [...exited, ...nodes.problems, ...findViolations(evidence), ...unfinished];
}

/** Also finds items that the journal lacks, because their `enqueue` had an unknown outcome. */
async function findLeftovers(beforeMs: number): Promise<readonly string[]> {
  const cluster = await connect(Object.values(peers));
  const leftovers: string[] = [];
  try {
    for (const name of QUEUES) {
      const queue = new Queue<string>(cluster, 'queues', name);
      for await (const { item, reason } of queue.failed())
        leftovers.push(`item ${item} has failed: ${reason}`);
      for await (const { enqueuedAtMs, item, state } of queue.items()) {
        if (enqueuedAtMs < beforeMs) leftovers.push(`item ${item} is still ${state} in queue ${name}`);
      }
    }
  } finally {
    await cluster.close();
  }
  return leftovers;
}

function printSummary(entries: readonly Entry[]): void {
  const tally = (names: readonly string[]): string =>
    [...Map.groupBy(names.toSorted(), String)].map(([name, { length }]) => `${length} ${name}`).join('; ');
  const latestMs = select({ entries }, 'runEnded').reduce((most, { lateMs }) => Math.max(most, lateMs), 0);
  console.log(`faults: ${tally(faults.injected.map(({ name }) => name))}; ${nodes.elections} elections`);
  console.log(`journal: ${tally(entries.map(({ kind }) => kind))}`);
  console.log(`expected errors: ${tally(select({ entries }, 'error').map(({ code }) => code))}`);
  console.log(`the latest run ended ${formatTime(latestMs)} after its due time`);
}

async function keepEvidence(): Promise<void> {
  const lines = faults.injected.map(
    ({ atMs, durationMs, name, victim }) => `${formatTime(atMs)} ${victim}: ${name} for ${durationMs} ms`,
  );
  await writeFile(join(directory, 'faults.txt'), lines.join('\n'));
  await writeFile(join(directory, 'violations.txt'), violations.join('\n'));
  for (const { id, output } of processes) await writeFile(join(directory, `${id}.log`), output);
}

function getProgram(file: string): readonly string[] {
  return ['--import', 'tsx', fileURLToPath(new URL(file, import.meta.url))];
}

function parseOptions(): { minutes: number; seed: number } {
  try {
    const { values } = parseArgs({
      options: {
        minutes: { type: 'string', default: '30' },
        seed: { type: 'string', default: String(randomInt(2 ** 31)) },
      },
    });
    if (!(Number(values.minutes) > 0)) throw new Error(`--minutes must be above 0, got '${values.minutes}'`);
    if (!/^\d{1,10}$/.test(values.seed))
      throw new Error(`--seed must be 1 to 10 digits, got '${values.seed}'`);
    return { minutes: Number(values.minutes), seed: Number(values.seed) };
  } catch (error) {
    console.error(`drill jobs: ${getErrorMessage(error)}`);
    return process.exit(2);
  }
}
