import { CronJobs, Locks, Queues } from '@decoraft/collections';
import { Lock, Queue } from '@decoraft/collections/client';
import { runAction } from 'decoraft/internal/dashboard';
import { describe, expect, it } from 'vitest';
import { CronJobsClient } from '../../../packages/collections/src/cron/generated/cron-jobs.client.js';
import { runPromtool } from '../../features/monitoring/promtool.js';
import { failItem, runJob, SCHEDULE, startDashboards } from './support.js';

const MINUTE_MS = 60_000;
const range = (length: number): readonly number[] => Array.from({ length }, (_, at) => at);

async function start() {
  const started = await startDashboards(() => ({
    queues: new Queues(),
    cron: new CronJobs(),
    locks: new Locks(),
  }));
  const { cluster, page, world } = started;
  return {
    ...started,
    run: <Result>(work: Promise<Result>) => world.during(work),
    wait: (durationMs: number) => world.pass(durationMs, 500),
    queue: (name: string) => new Queue<string>(cluster, 'queues', name),
    cron: new CronJobsClient(cluster, 'cron'),
    facts: async (machine: string, path: readonly string[]) =>
      Object.fromEntries((await page(machine, path)).facts.map(({ title, value }) => [title, value])),
  };
}

describe('the dashboard of queues', () => {
  it('shows items by state, and changes them', async () => {
    const { act, allRows, facts, page, queue, run } = await start();
    const mail = queue('mail');
    const failed = await run(failItem(mail, 'dead', 'no such user'));
    await run(Promise.all(['retried', 'held', 'ready'].map((item) => mail.enqueue(item))));
    const [retried] = await run(mail.receive({ max: 2 }));
    await run(mail.reject(retried!.receipt, { delayMs: 600_000, reason: 'busy' }));

    expect(await allRows('queues')).toMatchObject([
      { name: 'mail', ready: 1, delivered: 1, delayed: 1, failed: 1 },
    ]);
    expect(await allRows('queues', ['mail'])).toMatchObject([
      { body: '"dead"', error: 'no such user', attempts: 1 },
    ]);
    expect(await allRows('queues', ['mail', 'delayed'])).toMatchObject([
      { body: '"retried"', error: 'busy' },
    ]);
    expect(await allRows('queues', ['mail', 'delivered'])).toMatchObject([{ body: '"held"', attempts: 1 }]);
    expect(await facts('queues', ['mail', String(failed)])).toMatchObject({
      State: 'failed',
      Error: 'no such user',
    });
    expect((await page('queues', ['mail'])).chart?.series[1]?.values.filter(Boolean)).toEqual([1]);

    await act('queues', ['mail', String(retried!.id)], 'promote');
    await act('queues', ['mail', String(failed)], 'retry');
    await act('queues', ['mail', String(retried!.id)], 'remove');
    expect(await allRows('queues', ['mail', 'ready'])).toMatchObject([
      { body: '"dead"' },
      { body: '"ready"' },
    ]);
    await expect(page('queues', ['mail', String(retried!.id)])).rejects.toThrow('has no item');
    await expect(page('queues', ['male'])).rejects.toThrow('NotFound: queue male');
  });

  it('reports an item without a worker, a paused queue, a growing backlog and a full queue', async () => {
    const { act, problems, queue, run, wait } = await start();
    const mail = queue('mail');
    await run(
      Promise.all([
        mail.enqueue('a'),
        mail.enqueue('b'),
        queue('later').enqueue('c', { delayMs: 20 * MINUTE_MS }),
      ]),
    );
    expect(await problems()).toEqual([]);
    await wait(3 * MINUTE_MS);
    expect(await problems()).toEqual(['bad mail: No worker: 2 items ready, the oldest for 3 min']);
    await act('queues', ['mail'], 'pause');
    expect(await problems()).toEqual(['warn mail: Paused: 2 items ready, the oldest for 3 min']);
    await act('queues', ['mail'], 'resume');
    await run(mail.receive({ visibilityMs: 60 * MINUTE_MS }));
    expect(await problems()).toEqual(['warn mail: Growing backlog: 1 item ready, the oldest for 3 min']);
    await wait(9 * MINUTE_MS);
    expect(await problems()).toEqual([]);
    await wait(4 * MINUTE_MS);
    expect(await problems()).toEqual(['warn mail: Backlog: 1 item ready, the oldest for 16 min']);
    await run(mail.configure({ maxItems: 2 }));
    expect(await problems()).toEqual(['bad mail: Full at 2 items: new items are refused']);
  });

  it('counts dead letters once, as the failed items of their source', async () => {
    const { allRows, metrics, problems, queue, run, wait } = await start();
    await run(failItem(queue('mail'), 'dead', 'no such user'));
    await wait(MINUTE_MS);
    expect(await problems()).toEqual(['bad mail: 1 failed item']);
    expect(await allRows('queues')).toMatchObject([{ name: 'mail', ready: 0 }]);
    expect(Object.keys(await metrics()).filter((name) => name.includes('mail.dead'))).toEqual([]);
  });

  it(
    'retries and removes thousands of failed items, but not those that fail afterwards',
    { tags: 'long' },
    async () => {
      const { act, allRows, cluster, page, queue, run, world } = await start();
      const mail = queue('mail');
      const failAll = async (count: number): Promise<void> => {
        for (let left = count; left > 0;) {
          const deliveries = await mail.receive({ max: 1_000 });
          await Promise.all(deliveries.map(({ receipt }) => mail.reject(receipt, { isFinal: true })));
          left -= deliveries.length;
        }
      };
      await run(Promise.all(range(2_500).map((at) => mail.enqueue(String(at)))));
      await run(failAll(2_500));
      expect(new Set((await allRows('queues', ['mail', 'failed'])).map(({ id }) => id)).size).toBe(2_500);
      expect(await act('queues', ['mail', 'failed'], 'retry')).toBe(2_500);

      await run(failAll(2_500));
      const removeAll = (await page('queues', ['mail', 'failed'])).actions.find(
        ({ name }) => name === 'remove',
      )!;
      await world.pass(100);
      await run(failItem(mail, 'unseen', 'later'));
      expect(await run(runAction(cluster, removeAll, MINUTE_MS))).toBe(2_500);
      expect(await allRows('queues', ['mail', 'failed'])).toMatchObject([{ body: '"unseen"' }]);
    },
  );

  it(
    'finds the one problem among thousands of queues, and pages large items',
    { tags: 'long' },
    async (context) => {
      const { allRows, page, problems, queue, run, scrape } = await start();
      const names = range(3_000).map((at) => `tenant-${(at * 7_919) % 3_000}`);
      await run(Promise.all(names.map((name) => queue(name).configure({ maxAttempts: 3 }))));
      const name = 'z'.repeat(50_000);
      for (const at of range(3))
        await run(failItem(queue(name), `${at}${'x'.repeat(400_000)}`, 'e'.repeat(100_000)));

      expect(await problems()).toEqual([`bad ${'z'.repeat(100)}…: 3 failed items`]);
      expect((await allRows('queues')).slice(0, -1).map((row) => row['name'])).toEqual(names.toSorted());
      expect((await page('queues', [], { search: 'ANT-299' })).table?.rows).toHaveLength(11);
      expect((await allRows('queues', [name])).map(({ body }) => String(body).slice(0, 3))).toEqual([
        '"0x',
        '"1x',
        '"2x',
      ]);
      const text = await scrape();
      expect(text.match(/^decoraft_queue_failed_items/gm)).toHaveLength(200);
      expect(text).toMatch(/^decoraft_queue_failed_items{.*queue="z{100}…\w+"} 3$/m);
      expect(text).toContain('decoraft_dashboard_omitted_subjects{group="main",machine="queues"} 2801');
      runPromtool(context, ['check', 'metrics'], text);
    },
  );
});

describe('the dashboard of schedules', () => {
  it('reports failed runs until at most one of the last ten has failed', async () => {
    const { act, allRows, cron, metrics, problems, run } = await start();
    await run(cron.define('report', SCHEDULE, undefined));
    await run(runJob(cron, 'report', 'no paper'));
    expect(await problems()).toEqual(['bad report: The last run failed: no paper']);
    await run(runJob(cron, 'report'));
    expect(await problems()).toEqual([]);
    await run(runJob(cron, 'report', 'no ink'));
    expect(await problems()).toEqual(['bad report: 2 of the last 3 runs failed: no ink']);
    await run(runJob(cron, 'report'));
    expect(await problems()).toEqual(['warn report: 2 of the last 4 runs failed']);
    expect((await allRows('cron', ['report'])).map(({ error }) => error)).toEqual([
      undefined,
      'no ink',
      undefined,
      'no paper',
    ]);
    expect(await metrics()).toMatchObject({
      'decoraft_cron_failed_runs_total{group="main",machine="cron",schedule="report"}': 2,
    });
    await act('cron', ['report'], 'pause');
    expect(await problems()).toEqual([]);
    await act('cron', ['report'], 'run');
    expect(await allRows('cron')).toMatchObject([{ state: 'requested' }]);
    await act('cron', ['report'], 'remove');
    expect(await allRows('cron')).toEqual([]);
  });

  it(
    'tells a missing process from a run that does not end, among thousands of schedules',
    { tags: 'long' },
    async () => {
      const { allRows, cron, problems, run, wait, world } = await start();
      const nowMs = world.clock.now();
      await run(
        Promise.all(range(3_000).map((at) => cron.define(`job-${at}`, SCHEDULE, nowMs + 60 * MINUTE_MS))),
      );
      await run(
        Promise.all([
          cron.define('orphan', SCHEDULE, nowMs),
          cron.define('stuck', SCHEDULE, nowMs),
          cron.trigger('stuck'),
          cron.advance('stuck'),
        ]),
      );
      await wait(3 * MINUTE_MS);
      expect(await problems()).toEqual([
        'bad orphan: 3 min late: no process runs this schedule',
        'warn stuck: 3 min late: the previous run started 3 min ago, and has not ended',
      ]);
      expect(await allRows('cron')).toHaveLength(3_002);
      await run(
        cron.advance('orphan', {
          schedule: SCHEDULE,
          dueMs: nowMs,
          runMs: undefined,
          nextDueMs: nowMs + 60 * MINUTE_MS,
        }),
      );
      expect(await problems()).toContainEqual(expect.stringContaining('warn orphan: Skipped missed runs'));
    },
  );
});

describe('the dashboard of locks', () => {
  it('lists thousands of locks, those with waiters first, and the waiters in order', async () => {
    const { allRows, cluster, facts, list, run, world } = await start();
    const names = range(2_000).map((at) => `file-${at}`);
    const held = await run(Promise.all(names.map((name) => new Lock(cluster, 'locks', name).acquire())));
    const other = await world.connect();
    const awaited = names.slice(1_900, 1_960);
    const requests = [...awaited, ...range(70).map((at) => ['file-1900', `more-${at}`])];
    for (const request of requests) new Lock(other, 'locks', request).acquire().catch(() => undefined);
    await world.pass(1_000);

    const reserved = range(70).map((at) => `more-${at}`);
    expect((await allRows('locks')).map(({ name }) => name)).toEqual([
      ...[...awaited, ...reserved].toSorted(),
      ...names.filter((name) => !awaited.includes(name)).toSorted(),
    ]);
    expect(await facts('locks', ['file-1900'])).toMatchObject({
      State: 'held',
      'Fencing token': held[1_900]?.token,
      Waiting: 71,
    });
    expect((await allRows('locks', ['file-1900'])).map(({ others }) => others)).toEqual([
      undefined,
      ...reserved,
    ]);
    expect(await facts('locks', ['more-0'])).toEqual({ State: 'reserved', Waiting: 1 });
    expect((await list()).at(-1)?.figures).toMatchObject([{ value: 2_000 }, { value: 130 }]);
  });
});
