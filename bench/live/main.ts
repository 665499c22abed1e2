/**
 * 10,000 live queries on one node of three: `npm run bench -- live`. Each command changes one of them.
 * Measures the time from a command's acknowledgement to its value in Chromium at 1,000 commands/s, and the
 * throughput at that rate and at saturation, with and without the live queries.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { until } from '../../test/support/node-process.js';
import { bundle } from '../../test/web/bundle.js';
import { findChromium, Page } from '../../test/web/chromium.js';
import { closeAll, later } from '../../test/support/later.js';
import { PageServer } from '../../test/web/page-server.js';
import { ProcessCluster } from '../../test/support/process-cluster.js';
import { Pace } from '../support/pace.js';
import { quantile } from '../support/quantiles.js';

const QUERIES = 10_000;
const DURATION_MS = 5_000;
const IN_FLIGHT = 64;
const PAGE = `
import { connect } from 'decoraft/client';
import { KeyValueClient } from '../../examples/key-value/src/generated/key-value.client.js';
globalThis.arrivedMs = {};
globalThis.watch = async (address) => {
  const users = new KeyValueClient(await connect([address]), 'users');
  await Promise.all(Array.from({ length: ${QUERIES} }, (_, key) => new Promise((resolve) =>
    users.live.get(String(key)).subscribe(({ value }) => resolve((arrivedMs[value] ??= Date.now()))))));
};`;

try {
  const chromium = findChromium();
  if (!chromium) throw new Error('this benchmark needs Chromium: apt-get install chromium');
  const { code } = await bundle('bench/live/page.js', PAGE);
  const server = later(await PageServer.start(() => code));
  // Vite has set NODE_ENV to production, in which nodes without a secret need `insecure`.
  const cluster = later(await ProcessCluster.start({ more: { origins: [server.origin], insecure: true } }));
  const page = later(await Page.open(chromium, server.origin));
  const users = await cluster.users();
  const acknowledgedMs: number[] = [];
  let count = 0;
  const write = async (): Promise<void> => {
    const number = count++;
    await users.set(String(number % QUERIES), String(number));
    acknowledgedMs[number] = Date.now();
  };
  const measure = async (work: () => Promise<unknown>): Promise<number> => {
    const [first, startMs] = [count, performance.now()];
    await work();
    return Math.round(((count - first) * 1_000) / (performance.now() - startMs));
  };
  const pace = () => new Pace(1_000, write).whileRunning(() => pause(DURATION_MS));
  const writeInTurn = async (): Promise<void> => {
    for (const endMs = performance.now() + DURATION_MS; performance.now() < endMs;) await write();
  };
  const saturate = () => Promise.all(Array.from({ length: IN_FLIGHT }, writeInTurn));

  await saturate();
  const without = { paced: await measure(pace), saturated: await measure(saturate) };
  // The leader is the worst case for throughput.
  await page.evaluate(`watch('${(await cluster.leader()).address}')`);
  const first = count;
  const paced = await measure(pace);
  await until('the last value has arrived', () => page.evaluate(`arrivedMs[${count - 1}]`));
  const arrivedMs = (await page.evaluate('arrivedMs')) as Record<number, number>;
  const delaysMs = acknowledgedMs
    .slice(first)
    .map((atMs, at) => (arrivedMs[first + at] ?? Infinity) - atMs)
    .toSorted((left, right) => left - right);
  const saturated = await measure(saturate);
  console.log(
    `acknowledgement to browser: p50 ${quantile(delaysMs, 0.5)} ms, p99 ${quantile(delaysMs, 0.99)} ms`,
  );
  console.table({ 'commands/s without': without, 'with live queries': { paced, saturated } });
} finally {
  await closeAll();
}
