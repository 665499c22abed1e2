/**
 * Measures `/metrics` and the pages of a node with many queues, items, schedules and locks, and the longest time
 * for which each blocks the event loop. Usage: `NODE_ENV=production npx tsx bench/dashboards/main.ts [COUNT]`
 */
import { CronJobs, Locks, Queues } from '@decoraft/collections';
import { Lock, Queue } from '@decoraft/collections/client';
import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { DASHBOARD_SERVICE, DashboardsClient } from 'decoraft/internal/dashboard';
import { startNode } from 'decoraft/server';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { CronJobsClient } from '../../packages/collections/src/cron/generated/cron-jobs.client.js';
import { freePeers } from '../../test/support/node-process.js';

const COUNT = Number(process.argv[2] ?? 10_000);
const MAX_SCHEDULES = 10_000;
const BATCH = 1_000;
const PATIENT = { timeoutMs: 120_000 };

const node = await startNode({
  id: 'a',
  peers: await freePeers(['a']),
  dataDir: ':memory:',
  insecure: true,
  logger: noopLogger,
  machines: { queues: new Queues(), cron: new CronJobs(), locks: new Locks() },
});
const cluster = await connect([node.address], { sessionTimeoutMs: 600_000 });
const cron = new CronJobsClient(cluster, 'cron', PATIENT);
const large = new Queue<number>(cluster, 'queues', 'large', PATIENT);

async function repeat(count: number, call: (at: number) => Promise<unknown>): Promise<void> {
  for (let start = 0; start < count; start += BATCH)
    await Promise.all(Array.from({ length: Math.min(BATCH, count - start) }, (_, at) => call(start + at)));
}

async function measure(name: string, read: () => Promise<unknown>) {
  const delay = monitorEventLoopDelay({ resolution: 1 });
  delay.enable();
  // The monitor needs a tick before the work, and one after it.
  await sleep(10);
  const [startedMs, cpu] = [performance.now(), process.cpuUsage()];
  const bytes = JSON.stringify(await read()).length;
  const [ms, { system, user }] = [Math.round(performance.now() - startedMs), process.cpuUsage(cpu)];
  await sleep(10);
  delay.disable();
  return {
    name,
    ms,
    cpuMs: Math.round((system + user) / 1e3),
    longestBlockMs: Math.round(delay.max / 1e6),
    bytes,
  };
}

await large.configure({ maxItems: COUNT });
await repeat(COUNT, (at) => large.enqueue(at, { delayMs: 3_600_000 }));
await repeat(COUNT, (at) => new Queue(cluster, 'queues', `queue-${at}`, PATIENT).enqueue(at));
await repeat(COUNT, (at) => new Lock(cluster, 'locks', `lock-${at}`, PATIENT).acquire());
await repeat(Math.min(COUNT, MAX_SCHEDULES), (at) =>
  cron.define(`job-${at}`, { pattern: '@daily', timeZone: 'UTC' }, 0),
);

const service = new DashboardsClient(cluster, DASHBOARD_SERVICE);
const scrape = () => node.monitor.collectMetrics();
const results = [await measure('/metrics', scrape)];
results.push(
  await measure('/metrics until complete', async () => {
    while (/^decoraft_dashboard_up.* 0$/m.test(await scrape())) await sleep(100);
    return '';
  }),
);
for (const [machine = '', ...path] of [['queues'], ['queues', 'large', 'ready'], ['cron'], ['locks']])
  results.push(await measure([machine, ...path].join('/'), () => service.page('main', machine, { path })));
console.table(results);
await cluster.close();
await node.close();
