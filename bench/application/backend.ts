/**
 * The client process: `backend.ts ADDRESS…`, with the addresses of Decoraft's nodes or the URL of a
 * PostgreSQL server. Imports the data, runs each operation, and prints a {@link Report}. A failed call ends it.
 */
import { connect } from 'decoraft/client';
import { median } from '../support/quantiles.js';
import { type Market, openMarket } from './market.js';
import { importRows, listOperations, measureRate, PRODUCTS_PER_OUTLET } from './workload.js';

export interface Report {
  readonly importedPerSecond: number;
  /** By operation. */
  readonly perSecond: Record<string, number>;
  /** By operation: the results of its first calls, and the data that those calls have left. */
  readonly results: Record<string, unknown[]>;
}

const OUTLETS = 5;
const CHECKED_CALLS = 20;
/** The operations take turns, so that a slow moment spoils only one sample. The first pass is the warm-up. */
const PASSES_MS = [900, 600, 600, 600];
/** Before each sample, followers still apply the previous operation, and the cache still holds its data. */
const LEAD_IN_MS = 400;

const scale = Number(process.env['BENCH_SCALE']);
const size = PRODUCTS_PER_OUTLET * Math.ceil(OUTLETS * scale);
const market = await open(process.argv.slice(2));
const operations = Object.entries(listOperations(market, size));
const report: Report = { importedPerSecond: await importRows(market, size), perSecond: {}, results: {} };
await market.analyze();
let ordinal = 0;

for (const [label, operation] of operations) {
  report.results[label] = [];
  for (let left = CHECKED_CALLS; left > 0; left--, ordinal++)
    report.results[label].push(await operation.run(ordinal), await operation.readBack?.(ordinal));
}

const rates = new Map(operations.map(([label]) => [label, [] as number[]]));
for (const durationMs of PASSES_MS) {
  for (const [label, operation] of operations) {
    const call = () => operation.run(ordinal++);
    await measureRate(call, LEAD_IN_MS * scale);
    rates.get(label)!.push(await measureRate(call, durationMs * scale));
  }
}
for (const [label, samples] of rates) report.perSecond[label] = median(samples.slice(1));
console.log(JSON.stringify(report));
await market.close();

async function open(addresses: string[]): Promise<Market> {
  if (!addresses[0]!.startsWith('postgres:')) return openMarket(await connect(addresses));
  // Decoraft must also run if `pg` could not be installed.
  const { openSqlMarket } = await import('./sql-market.mjs');
  return openSqlMarket(addresses[0]!);
}
