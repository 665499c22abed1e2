/**
 * `npm run bench -- cold [ROWS]` shows how a node of the marketplace warms up. For each operation, it stops the node as
 * a deployment does, starts it again, and compares its first seconds with its rate when it is warm.
 */
import { once } from 'node:events';
import { join } from 'node:path';
import { connect } from 'decoraft/client';
import { freePeers } from '../../test/support/node-process.js';
import { Rig } from '../durable/rig.js';
import { NODE_FLAGS } from '../support/processes.js';
import { type Market, openMarket } from './market.js';
import { Release } from './release.js';
import { importRows, listOperations, measureRate } from './workload.js';

/** In seconds since the first call. */
const PERIODS = [
  [0, 1],
  [1, 4],
] as const;
/** The duration of the sample that measures the warm rate, after the last period. */
const WARM_MS = 6_000;

const size = Number(process.argv[2] ?? 100_000);
const { program } = await new Release().build();
const peers = await freePeers(['a']);
await using rig = new Rig();
let ordinal = 0;

const labels = await withNode(async (market) => {
  await importRows(market, size);
  return Object.keys(listOperations(market, size));
});
const table: Record<string, object> = {};
for (const label of labels) table[label] = await withNode((market) => measurePeriods(market, label));
console.table(table);

async function measurePeriods(market: Market, label: string): Promise<Record<string, string>> {
  const operation = listOperations(market, size)[label]!;
  const call = (): Promise<unknown> => operation.run(ordinal++);
  const rates = new Map<string, number>();
  for (const [from, to] of PERIODS)
    rates.set(`${from} to ${to} s`, await measureRate(call, 1_000 * (to - from)));
  const warmRate = await measureRate(call, WARM_MS);
  return Object.fromEntries(
    Array.from(rates, ([period, rate]) => [period, `${Math.round((100 * rate) / warmRate)} %`]),
  );
}

async function withNode<Result>(work: (market: Market) => Promise<Result>): Promise<Result> {
  const options = { id: 'a', peers, dataDir: join(rig.directory, 'a') };
  const node = rig.start([process.execPath, ...NODE_FLAGS, program], {
    BENCH_OPTIONS: JSON.stringify(options),
  });
  await rig.request(`http://${peers['a']}/readyz`);
  const market = openMarket(await connect(Object.values(peers)));
  const result = await work(market);
  await market.close();
  node.kill('SIGTERM');
  await once(node, 'exit');
  return result;
}
