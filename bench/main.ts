/**
 * Runs the benchmarks, prints their tables, and writes the results as JSON to `bench/results/`. `--long`
 * includes benchmarks that take more than a minute each.
 */
import { mkdir, writeFile } from 'node:fs/promises';
import { loadavg } from 'node:os';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { benchCatchUp } from './catch-up/main.js';
import { benchCodegen } from './codegen/main.js';
import { benchDurable } from './durable/main.js';
import { benchFanOut } from './fan-out/main.js';
import { benchGroups } from './groups/main.js';
import { benchLog } from './log/main.js';
import { benchOverload } from './overload/main.js';
import { benchPositional } from './positional/main.js';
import { benchReads } from './reads/main.js';
import { benchRestart } from './restart/main.js';
import { rounded } from './support/rounded.js';
import { benchRpc } from './rpc/main.js';
import { benchSizes } from './sizes/main.js';

const RESULTS = fileURLToPath(new URL('results/', import.meta.url));
const HELP = `npm run bench [-- --long]

Measures remote calls, the log, durable commands, queries, argument encoding, the code generator and the
sizes of browser bundles. Writes JSON to bench/results/.

  --long  Also run benchmarks that take a minute or two each. You can run them separately with npx tsx:
            bench/restart/main.ts   start of a node with 1,000,000 log entries; needs 500 MB of disk
            bench/catch-up/main.ts  a follower that lags by 500,000 entries; needs 500 MB of disk
            bench/fan-out/main.ts   events to 1,000 subscribers of one key
            bench/overload/main.ts  commands at up to ten times the capacity
            bench/groups/main.ts    the cost of idle groups
  --help  Show this help.

npx tsx bench/code-path/main.ts counts the functions and files that one command runs.
npx tsx bench/releases/main.ts measures the switch to a release, with few and with many entities.
npx tsx bench/security/main.ts measures the cost of TLS.
npx tsx bench/hostile/main.ts measures what honest clients lose while one token attacks.
npx tsx bench/state/snapshots.ts and bench/state/entities.ts measure a million records or entities.
npx tsx bench/http/main.ts compares commands over HTTP with a bare JSON echo.
npx tsx bench/messages/main.ts compares a chain of four messages with one command.
npx tsx bench/live/main.ts measures live queries in a browser.
npx tsx bench/transactions/main.ts measures the cost of rolling back commands.
node --expose-gc --import tsx bench/sessions/main.ts measures memory and stalls with 10,000 sessions.`;

const { long: isLong } = parseOptionsOrExit();
const [loadBefore] = loadavg();

console.log('RPC calls per second, compared with plain ws and msgpackr with the same batching:');
const rpc = await benchRpc({ inFlight: [1, 64, 512] });
console.table(rpc.map(rounded));

console.log(
  'Durable appends of 256 bytes per second: the log alone, compared with a plain loop of write and fdatasync:',
);
const log = await benchLog();
console.table(log.map(rounded));

console.log(
  'Durable commands per second, compared with a bare skeleton: 256-byte values, three node processes, one client process:',
);
const durable = await benchDurable();
console.table(durable.rows.map(rounded));
console.log(`disk alone: ${Math.round(durable.diskSyncsPerSecond)} fdatasyncs per second`);

console.log('Queries per second by consistency level, three node processes, one client process:');
const reads = await benchReads();
console.table(reads.map(rounded));

console.log('Positional encoding of arguments compared with MessagePack, in µs:');
const positional = benchPositional();
console.table(positional.map(rounded));

console.log(
  'Code generation for 100 machines with 20 operations each, compared with type-checking the same files, in ms:',
);
const codegen = await benchCodegen();
console.table(codegen.map(rounded));

console.log('Sizes of the code that browsers load:');
const sizes = await benchSizes();
console.table(sizes);

const long = isLong ? await benchLong() : undefined;

await mkdir(RESULTS, { recursive: true });
const path = `${RESULTS}${new Date().toISOString().replaceAll(':', '-')}.json`;
const load = [loadBefore, loadavg()[0]];
const results = {
  node: process.version,
  load,
  rpc,
  log,
  durable,
  reads,
  positional,
  codegen,
  sizes,
  ...long,
};
await writeFile(path, `${JSON.stringify(results, null, 2)}\n`);
console.log(`load average: ${load.map((value) => value?.toFixed(1)).join(' before, ')} after`);
console.log(`results written to ${path}`);

async function benchLong() {
  console.log(
    'Start of a node with 1,000,000 entries and a snapshot at 900,000, compared with reading the same files:',
  );
  const restart = await benchRestart();
  console.table(restart.map(rounded));

  console.log('500 commands per second while a follower receives a snapshot of 500,000 entries:');
  const catchUp = await benchCatchUp();
  console.table(catchUp.rows.map(rounded));
  console.log(`the follower caught up ${catchUp.catchUpSeconds.toFixed(1)} s after its start`);

  console.log('One event per command to 1,000 subscribers with a connection each, compared with plain ws:');
  const fanOut = await benchFanOut();
  console.table(fanOut.deliveries.map(rounded));
  console.log(
    'Latency of sequential commands with these subscribers, and with another one whose process is stopped:',
  );
  console.table(fanOut.commands.map(rounded));

  console.log('Commands of 1 KiB to 64 KiB at 1, 2 and 10 times the capacity of three nodes:');
  const overload = await benchOverload();
  console.table(overload.map(rounded));

  console.log('1, 50 and 200 idle groups on three nodes: messages between two nodes, and cost per node:');
  const groups = await benchGroups();
  console.table(groups.map(rounded));
  return { restart, catchUp, fanOut, overload, groups };
}

function parseOptionsOrExit() {
  try {
    const { values } = parseArgs({ options: { long: { type: 'boolean' }, help: { type: 'boolean' } } });
    if (!values.help) return values;
    console.log(HELP);
    return process.exit(0);
  } catch (error) {
    console.error(`${error instanceof Error ? error.message : String(error)}\n\n${HELP}`);
    return process.exit(2);
  }
}
