import type { Queue } from '@decoraft/collections/client';
import type { StateMachine } from 'decoraft';
import {
  DASHBOARD_SERVICE,
  DashboardsClient,
  type PageSelection,
  runAction,
} from 'decoraft/internal/dashboard';
import { onTestFinished } from 'vitest';
import type { CronJobsClient } from '../../../packages/collections/src/cron/generated/cron-jobs.client.js';
import { parseMetrics } from '../../features/monitoring/promtool.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';

/** Starts three nodes in virtual time, and reads the dashboards of node a. */
export async function startDashboards(machines: () => Readonly<Record<string, StateMachine>>) {
  const world = await VirtualCluster.start({ tickMs: 1_000 }, { machines });
  onTestFinished(() => world.close());
  await world.leadBy('a');
  const cluster = await world.connect({ sessionTimeoutMs: 3_600_000 });
  const service = new DashboardsClient(cluster.node(world.address('a')), DASHBOARD_SERVICE);
  const page = (machine: string, path: readonly string[] = [], more: Omit<PageSelection, 'path'> = {}) =>
    world.during(service.page('main', machine, { ...more, path }));
  /** A node reuses a survey for four times its duration, which is virtual here. */
  const afresh = async <Result>(read: () => Promise<Result>): Promise<Result> => {
    const startedMs = world.clock.now();
    const result = await world.during(read());
    await world.pass(5 * (world.clock.now() - startedMs));
    return result;
  };
  const list = () => afresh(() => service.list());
  const scrape = () => afresh(() => world.assembled('a').monitor.collectMetrics());
  return {
    world,
    cluster,
    page,
    list,
    scrape,
    metrics: async () => Object.fromEntries(parseMetrics(await scrape())),
    problems: async () =>
      (await list()).flatMap(({ problems }) =>
        problems.map(({ message, subject, tone }) => `${tone} ${subject}: ${message}`),
      ),
    /** Returns the values of the rows of all pages. */
    async allRows(machine: string, path: readonly string[] = []) {
      const rows = [];
      let after: string | undefined;
      do {
        const { table } = await page(machine, path, { after });
        rows.push(...(table?.rows ?? []).map(({ values }) => values));
        after = table?.next;
      } while (after !== undefined);
      return rows;
    },
    async act(machine: string, path: readonly string[], name: string, ...texts: string[]) {
      const action = (await page(machine, path)).actions.find((each) => each.name === name);
      if (!action) throw new Error(`${path.join('/')} has no action ${name}`);
      return world.during(runAction(cluster, action, 60_000, texts));
    },
  };
}

export const SCHEDULE = { pattern: '0 3 * * *', timeZone: 'UTC' };

/** Enqueues an item in an empty queue, and fails it for good. Returns its ID. */
export async function failItem(queue: Queue<string>, item: string, reason: string): Promise<number> {
  const { id } = await queue.enqueue(item);
  const [delivery] = await queue.receive();
  await queue.reject(delivery!.receipt, { isFinal: true, reason });
  return id;
}

/** Runs a job once, outside of its schedule. */
export async function runJob(cron: CronJobsClient, name: string, error?: string): Promise<void> {
  await cron.trigger(name);
  const step = await cron.advance(name);
  if (step.kind !== 'run') throw new Error(`the step of ${name} is ${step.kind}`);
  await cron.finish(name, step.attempt.token, error);
}
