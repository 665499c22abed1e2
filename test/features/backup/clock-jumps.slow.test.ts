import { expect, it, onTestFinished } from 'vitest';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { Bucket } from './bucket.js';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** With the default options, deleted data leaves the backup after 9 days and 2 hours. */
const PROMISED_DAYS = 9;

it('a clock that is 30 days ahead expires nothing, through restarts and its correction', async () => {
  const { ahead, countKept, listWarnings, passDays, restart, write } = await startWithHistory();
  for (const days of [30, 30, 60, 0]) {
    ahead.wallMs = days * DAY_MS;
    await restart();
    await write();
    expect(countKept()).toBe(5);
  }
  expect(listWarnings()).toHaveLength(2);
  await passDays(2);
  expect(countKept()).toBe(5);
  await passDays(PROMISED_DAYS - 2);
  expect(countKept()).toBe(0);
});

it.for(['wallMs', 'monotonicMs'] as const)(
  'a jump of %s on a running node expires nothing',
  async (clock) => {
    const { ahead, countKept, passDays, restart } = await startWithHistory();
    ahead[clock] += 30 * DAY_MS;
    await passDays(1);
    await restart();
    expect(countKept()).toBe(5);
  },
);

it('idle days before a restart count towards the age of the backup', async () => {
  const { bucket, countKept, listWarnings, passDays, restart } = await startWithHistory();
  await passDays(5);
  await restart();
  await passDays(PROMISED_DAYS - 5);
  expect(countKept()).toBe(0);
  expect(listWarnings()).toEqual([]);
  expect(bucket.keys(/\.mark$/)).toHaveLength(1);
});

/** Runs a single node until its backup has five snapshots. */
async function startWithHistory() {
  const bucket = new Bucket();
  const logged: string[] = [];
  const ahead = { wallMs: 0, monotonicMs: 0 };
  let skippedMs = 0;
  const cluster = new VirtualCluster(
    {},
    {
      backup: () => ({ to: bucket, intervalMs: 100 }),
      logger: { log: (_level, message) => logged.push(message) },
      clock: (_id, clock) => ({
        now: () => clock.now() + skippedMs + ahead.wallMs,
        monotonicMs: () => clock.monotonicMs() + skippedMs + ahead.monotonicMs,
        after: (delayMs, callback) => clock.after(delayMs, callback),
      }),
    },
  );
  onTestFinished(() => cluster.close());

  async function restart(): Promise<void> {
    await cluster.closeNode('a');
    await cluster.startNode('a', { peers: { a: 'host-a:1' } });
    await cluster.pass(2_000, 50);
  }

  async function write(): Promise<void> {
    const client = await cluster.connect({}, ['host-a:1']);
    await cluster.during(new CounterClient(client, 'counter').add(1));
    await cluster.during(client.close());
    await cluster.pass(500, 50);
  }

  async function passDays(days: number): Promise<void> {
    for (let hours = 0; hours < 24 * days; hours += 6) {
      skippedMs += 6 * HOUR_MS;
      await cluster.pass(500, 50);
    }
  }

  await restart();
  while (bucket.keys(/\.snapshot$/).length < 5) await passDays(0.25).then(write);
  await write();
  const snapshots = bucket.keys(/\.snapshot$/);
  const countKept = () => snapshots.filter((key) => bucket.objects.has(key)).length;
  const listWarnings = () => logged.filter((message) => message.includes('the backup last ran'));
  return { ahead, bucket, countKept, listWarnings, passDays, restart, write };
}
