import { cmd, qry, StateMachine } from 'decoraft';
import { defineOperations } from 'decoraft/internal/state-machine';
import { expect, it, onTestFinished } from 'vitest';
import { VirtualCluster } from '../support/virtual-cluster.js';
import { call } from '../swarm/feature.js';

const QUERY_MS = 25;

/** The number of reports that have run. Each makes the clock of the node advance. */
let reportCount = 0;
let onReport: (() => void) | undefined;

class Reports extends StateMachine {
  private visits = 0;

  @cmd visit(): void {
    this.visits += 1;
  }

  @qry compute(id: number): number {
    reportCount += 1;
    onReport?.();
    return id;
  }
}

defineOperations(Reports, '\nmachine Reports\ncmd visit(): void\nqry compute(id: number): number\n');

const count = (length: number): number[] => Array.from({ length }, (_, at) => at);

it.each([
  ['one request', 0],
  ['many requests', 1],
])('another connection passes a burst in %s, whose queries each run once', async (_, stepMs) => {
  const { busy, cluster, other } = await start();
  // Different timeouts keep the queries from sharing a request.
  const burst = Promise.all(
    count(100).map((id) => busy.with({ timeoutMs: 60_000 + id * stepMs }).read('compute', id)),
  );
  const passing = new Promise<void>((resolve) => (onReport = resolve))
    .then(() => Promise.all([other.run('visit'), other.read('compute', 0)]))
    .then(() => reportCount);
  expect(await cluster.during(passing)).toBeLessThan(20);
  expect(await cluster.during(burst)).toEqual(count(100));
  expect(reportCount).toBe(101);
});

it('queries that have waited for a second are refused without a run, and retried later', async () => {
  const { busy, cluster } = await start();
  const calls = count(100).map((id) => busy.with({ timeoutMs: 60_000 + id }).read('compute', id));
  await cluster.during(calls[30]!);
  await cluster.pass(100);
  expect(reportCount).toBeLessThan(50);
  expect(await cluster.during(Promise.all(calls))).toEqual(count(100));
  expect(reportCount).toBe(100);
});

it('the queries of a caller that has gone do not run', async () => {
  const { busy, cluster } = await start();
  const gone = new AbortController();
  const reports = busy.with({ signal: gone.signal });
  onReport = () => gone.abort();
  await cluster.during(Promise.allSettled(count(100).map((id) => reports.read('compute', id))));
  await cluster.pass(200);
  expect(reportCount).toBeLessThan(10);
});

async function start() {
  reportCount = 0;
  onReport = undefined;
  const cluster = new VirtualCluster(
    {},
    {
      machines: () => ({ reports: new Reports() }),
      clock: (_id, clock) => ({
        now: () => clock.now(),
        monotonicMs: () => clock.monotonicMs() + QUERY_MS * reportCount,
        after: (delayMs, callback) => clock.after(delayMs, callback),
      }),
    },
  );
  onTestFinished(() => cluster.close());
  await cluster.startNode('a', { peers: { a: cluster.address('a') } });
  const open = async () => call(await cluster.connect({}, [cluster.address('a')]), 'reports');
  const busy = await open();
  const other = await open();
  await cluster.during(other.run('visit'));
  return { busy, cluster, other };
}
