/**
 * `npm run bench -- editor [--rounds 3]`: `examples/editor` on three nodes and two servers, against two servers of
 * Hocuspocus with Redis and one PostgreSQL. Each editor has a connection, and types single characters at a fixed rate.
 * The rounds of the systems alternate, and each figure is a median. Needs `redis-server`.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import * as Y from 'yjs';
import { installPostgres } from '../application/postgres.js';
import { Rig } from '../durable/rig.js';
import { readCpuMs } from '../support/cpu.js';
import { median, quantile } from '../support/quantiles.js';
import { rounded } from '../support/rounded.js';
import { startDecoraft, startHocuspocus } from './systems.mjs';

const { rounds = 3 } = parseArgs({ options: { rounds: { type: 'string' } } }).values;
/** One process runs all editors, and must keep up. */
const LOADS = [
  { documents: 100, editors: 5, editsPerSecond: 300 },
  { documents: 1, editors: 200, editsPerSecond: 20 },
];
const WARM_UP_MS = 3_000;
const ROUND_MS = 7_000;

/** Types until `durationMs` has passed, and returns the number of edits. */
async function type(ydocs, sentMs, editsPerSecond, durationMs) {
  const startMs = performance.now();
  let count = 0;
  for (let passedMs = 0; passedMs < durationMs; passedMs = performance.now() - startMs) {
    for (; count < (passedMs * editsPerSecond) / 1_000; count++) {
      const ydoc = ydocs[Math.floor(Math.random() * ydocs.length)];
      sentMs.set(`${ydoc.clientID} ${Y.getState(ydoc.store, ydoc.clientID)}`, performance.now());
      ydoc.getText().insert(ydoc.getText().length, 'x');
    }
    await sleep(1);
  }
  return count;
}

async function measure({ open, pids }, { documents, editors, editsPerSecond }, round) {
  const ydocs = Array.from({ length: documents * editors }, () => new Y.Doc());
  const sentMs = new Map();
  const delaysMs = [];
  const closers = [];
  for (const [at, ydoc] of ydocs.entries()) {
    closers.push(await open(`ada/${editors}-${round}-${Math.floor(at / editors)}`, `user-${at}`, ydoc));
    // Every fifth editor measures, to spare the process of the editors.
    if (at % 5 > 0) continue;
    ydoc.on('afterTransaction', ({ afterState, beforeState, local }) => {
      for (const [client, end] of local ? [] : afterState)
        for (let clock = beforeState.get(client) ?? 0; clock < end; clock++)
          delaysMs.push(performance.now() - sentMs.get(`${client} ${clock}`));
    });
  }
  await type(ydocs, sentMs, editsPerSecond, WARM_UP_MS);
  delaysMs.length = 0;
  const [serversMs, editorsUsage] = [readCpuMs(pids), process.cpuUsage()];
  const count = await type(ydocs, sentMs, editsPerSecond, ROUND_MS);
  const { system, user } = process.cpuUsage(editorsUsage);
  const cpu = {
    'servers, ms per edit': (readCpuMs(pids) - serversMs) / count,
    'editors, ms per edit': (system + user) / 1_000 / count,
  };
  await rig.until(
    'all editors have all edits',
    async () => ydocs.reduce((sum, ydoc) => sum + ydoc.getText().length, 0) === sentMs.size * editors,
  );
  await sleep(1_000);
  await Promise.all(closers.map((close) => close()));
  delaysMs.sort((left, right) => left - right);
  return { ...cpu, 'median delay, ms': quantile(delaysMs, 0.5), 'p99 delay, ms': quantile(delaysMs, 0.99) };
}

const toMedians = (rows) =>
  Object.fromEntries(Object.keys(rows[0]).map((key) => [key, median(rows.map((row) => row[key]))]));

installPostgres(import.meta.dirname);
const rig = new Rig();
const systems = [await startDecoraft(rig), await startHocuspocus(rig)];
for (const load of LOADS) {
  const results = systems.map(() => []);
  for (let round = 0; round < Number(rounds); round++)
    for (const [at, system] of systems.entries()) results[at].push(await measure(system, load, round));
  console.log(
    `${load.documents} documents with ${load.editors} editors each, ${load.editsPerSecond} edits a second`,
  );
  console.table(Object.fromEntries(systems.map(({ name }, at) => [name, rounded(toMedians(results[at]))])));
}
await rig[Symbol.asyncDispose]();
process.exit();
