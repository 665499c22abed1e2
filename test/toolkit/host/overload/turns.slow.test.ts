import { cmd, event, qry, rpc, RpcService, StateMachine, sub } from 'decoraft';
import type { Cluster } from 'decoraft/client';
import { defineService } from 'decoraft/generated/server';
import { sleep } from 'decoraft/internal/base';
import { operationId } from 'decoraft/internal/protocol';
import { methodId } from 'decoraft/internal/rpc';
import { defineOperations } from 'decoraft/internal/state-machine';
import { setImmediate } from 'node:timers/promises';
import type { HostSettings } from 'decoraft/internal/host';
import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { call } from '../../../rigs/swarm/feature.js';

const WORK_MS = 25;
const LONG = { timeoutMs: 600_000 };

/** The arguments of {@link work} so far. Each call makes the clock of the node advance. */
let runs: number[] = [];
let onWork: (() => void) | undefined;
/** The method for which `authorize` is slow. */
let guarded: string | undefined;
/** Takes 100 ms of the node's clock. */
let waitForIo: () => Promise<unknown>;

function work(id: number): number {
  runs.push(id);
  onWork?.();
  return id;
}

class Reports extends StateMachine {
  private visits = 0;
  private notes: string[] = [];

  @sub onPublished = event<(id: number) => number>();

  @cmd visit(): number {
    return ++this.visits;
  }

  @cmd publish(length: number): void {
    for (const id of count(length)) this.onPublished(id).notify(id);
  }

  @cmd store(id: number): number {
    return work(id);
  }

  @cmd note(text: string): void {
    this.notes.push(text);
  }

  @cmd storeAll(length: number): void {
    for (const id of count(length)) work(id);
  }

  @cmd({ input: z.number().refine((id) => work(id) >= 0) }) check(id: number): number {
    return id;
  }

  @qry compute(id: number): number {
    return work(id);
  }

  @qry echo(id: number): number {
    return id;
  }
}

defineOperations(
  Reports,
  `
machine Reports
sub onPublished(id: number): number
cmd visit(): number
cmd publish(length: number): void
cmd store(id: number): number
cmd note(text: string): void
cmd storeAll(length: number): void
cmd check(id: number): number
qry compute(id: number): number
qry echo(id: number): number
`,
);

class Printer extends RpcService {
  @rpc print(id: number): number {
    return work(id);
  }

  @rpc async printLater(id: number): Promise<number> {
    return work(await Promise.resolve(id));
  }

  @rpc async printAfterIo(id: number): Promise<number> {
    return work(await setImmediate(id));
  }

  @rpc async fetch(id: number): Promise<number> {
    await waitForIo();
    return id;
  }

  @rpc echo(id: number): number {
    return id;
  }

  @rpc async *list(length: number): AsyncGenerator<number> {
    for (const id of count(length)) yield work(id);
  }

  @rpc async printAll(ids: AsyncIterable<number>): Promise<number[]> {
    return collect(ids, work);
  }
}

defineService(
  Printer,
  `
service Printer
rpc print(id: number): number
rpc printLater(id: number): number
rpc printAfterIo(id: number): number
rpc fetch(id: number): number
rpc echo(id: number): number
rpc list(length: number): AsyncIterable<number>
rpc printAll(ids: AsyncIterable<number>): number[]
`,
);

type Burst = (client: Cluster, ids: readonly number[]) => Promise<readonly unknown[]>;

const each =
  (make: (client: Cluster, id: number) => Promise<unknown>): Burst =>
  (client, ids) =>
    Promise.all(ids.map((id) => make(client, id)));
const getReports = (client: Cluster, options = {}) => call(client, 'reports').with({ ...LONG, ...options });
/** Different timeouts keep the queries from sharing a request. */
const computeAlone = (client: Cluster, id: number) =>
  getReports(client, { timeoutMs: 60_000 + id }).read('compute', id);
const print = (client: Cluster, id: number, options = {}) =>
  client.service('printer').call('print', [id], options);

describe('another connection passes a burst, whose calls each run once', () => {
  it.each<[string, number, Burst]>([
    ['queries in one request', 100, each((client, id) => getReports(client).read('compute', id))],
    ['queries in many requests', 100, each(computeAlone)],
    ['live queries', 100, each((client, id) => watch(client, 'compute', id))],
    ['commands', 300, each((client, id) => getReports(client).run('store', id))],
    ['schemas of commands', 300, each((client, id) => getReports(client).run('check', id))],
    ['methods of a service', 20, each(print)],
    ['async methods', 20, each((client, id) => client.service('printer').call('printLater', [id]))],
    [
      'items of a service',
      100,
      (client, ids) => collect(client.service('printer').stream('list', [ids.length])),
    ],
    ['items of a caller', 100, printAll],
  ])('%s', async (_, length, burst) => {
    const { busy, cluster, countUntilPassed } = await start();
    const passing = countUntilPassed();
    const results = burst(busy, count(length));
    expect(await passing).toBeLessThan(Math.max(15, length / 5));
    expect(await cluster.during(results)).toEqual(count(length));
    expect(runs).toHaveLength(length);
  });
});

describe('another connection passes a slow `authorize`', () => {
  it('of events', async () => {
    const { busy, cluster, countUntilPassed } = await start();
    const received: unknown[] = [];
    const listen = (id: number) =>
      getReports(busy).listen('onPublished', (value) => received.push(value), id);
    await cluster.during(Promise.all(count(100).map(listen)));
    await cluster.pass(100);
    guarded = 'onPublished';
    const publishing = getReports(busy).run('publish', 100);
    expect(await countUntilPassed()).toBeLessThan(20);
    await cluster.during(publishing);
    await cluster.until('all events have arrived', () => received.length >= 100);
    expect(received).toEqual(count(100));
  });

  it('of live queries that are open', async () => {
    const { busy, cluster, countUntilPassed } = await start();
    await cluster.during(Promise.all(count(100).map((id) => watch(busy, 'compute', id))));
    guarded = 'compute';
    expect(await countUntilPassed()).toBeLessThan(20);
    await cluster.until('all are checked', () => runs.length >= 200);
  });
});

it('another connection passes methods that compute after I/O', async () => {
  const { busy, cluster, countUntilPassed } = await start();
  const results = settle(count(200).map((id) => busy.service('printer').call('printAfterIo', [id])));
  expect(await countUntilPassed()).toBeLessThan(80);
  expect(new Set(await cluster.during(results))).toEqual(new Set([...runs, 'Overloaded']));
});

describe('a service that only waits for I/O refuses no call', () => {
  it('of a burst', async () => {
    const { busy, cluster } = await start();
    const calls = count(1_000).map((id) => busy.service('printer').call('fetch', [id]));
    expect(await cluster.during(settle(calls))).toEqual(count(1_000));
  });

  it.each<[string, readonly number[], (client: Cluster) => unknown]>([
    ['after one pause of the process', [30], () => count(24).map(work)],
    ['during slow commands', [30, 60, 90], (client) => getReports(client).run('storeAll', 8)],
  ])('%s', async (_, steps, block) => {
    const { busy, cluster, other } = await start();
    const results: Promise<unknown[]>[] = [];
    for (const step of count(100)) {
      results.push(settle(count(15).map(() => busy.service('printer').call('fetch', [0]))));
      if (steps.includes(step)) block(other);
      await cluster.pass(10);
    }
    expect(new Set((await cluster.during(Promise.all(results))).flat())).toEqual(new Set([0]));
  });
});

it('a command passes the queries of many connections', async () => {
  const { cluster, connect, other } = await start();
  const clients = await Promise.all(count(30).map(connect));
  const passing = whenWorking()
    .then(() => getReports(other).run('visit'))
    .then(() => runs.length);
  await cluster.during(Promise.all(clients.map(computeAlone)));
  expect(await cluster.during(passing)).toBeLessThan(10);
});

it('a batch that is appended in parts keeps its order, and only its invalid commands fail', async () => {
  const { busy, cluster } = await start();
  const reports = getReports(busy);
  const ids = [1, 2, -3, 4, -5, 6];
  const calls = ids.flatMap((id) => [reports.run('check', id), reports.run('visit')]);
  expect(await cluster.during(settle(calls))).toEqual(
    ids.flatMap((id, at) => [id < 0 ? 'InvalidArgument' : id, at + 2]),
  );
});

it('another connection passes the trials of a full group, and no command skips its trial', async () => {
  const { busy, cluster, countUntilPassed } = await start({ maxSnapshotBytes: 150_000 });
  const reports = getReports(busy);
  await cluster.during(reports.run('note', 'x'.repeat(130_000)));
  await cluster.pass(2_000);
  const passing = countUntilPassed();
  const results = settle([...count(40).map(() => reports.run('storeAll', 1)), reports.run('note', 'more')]);
  expect(await passing).toBeLessThan(25);
  expect(await cluster.during(results)).toEqual([...count(40).map(() => undefined), 'NoSpace']);
});

it('a refused request for a live query is repeated, and the open ones do not run again', async () => {
  const { busy, cluster } = await start();
  await cluster.during(watch(busy, 'compute', -1));
  // Schemas run when their request starts, so later requests wait. Different metadata prevents a batch.
  const check = (id: number) => getReports(busy, { metadata: { id: String(id) } }).run('check', id);
  const burst = Promise.all(count(60).map(check));
  const added = whenWorking().then(() => watch(busy, 'echo', 7));
  expect(await cluster.during(added)).toBe(7);
  await cluster.during(burst);
  expect(runs.filter((id) => id === -1)).toHaveLength(1);
});

it('queries that have waited for a second are refused, and few are repeated at a time', async () => {
  const { busy, cluster, readMetric } = await start();
  expect(await cluster.during(each(computeAlone)(busy, count(300)))).toEqual(count(300));
  const refusals = await readMetric('request_errors_total{code="Overloaded"}');
  expect(refusals).toBeGreaterThan(200);
  expect(refusals).toBeLessThan(300);
});

it('calls of a service that have waited for a second are refused without a run', async () => {
  const { busy, cluster, readMetric } = await start();
  const results = settle(count(100).map((id) => print(busy, id)));
  await cluster.during(whenWorking());
  expect(await readMetric('work_waiting')).toBeGreaterThan(50);
  expect(await cluster.during(results)).toEqual(count(100).map((id) => runs[id] ?? 'Overloaded'));
  expect(runs.length).toBeLessThan(50);
  expect(await readMetric('work_waiting')).toBe(0);
  expect(await readMetric('work_seconds_total')).toBe((runs.length * WORK_MS) / 1_000);
});

it('the first burst of a slow command waits before the log, where an operator sees it', async () => {
  const { busy, cluster, readMetric } = await start();
  const results = settle(count(400).map(() => getReports(busy).run('storeAll', 1)));
  await cluster.during(whenWorking());
  expect(await readMetric('commands_waiting{group="main"}')).toBe(400);
  await cluster.during(results);
  expect(runs).toHaveLength(400);
  expect(await readMetric('commands_waiting{group="main"}')).toBe(0);
  expect(await readMetric('commands_refused_total{group="main"}')).toBeGreaterThanOrEqual(200);
});

it('HTTP requests that have waited for too long are refused without a run', async () => {
  const { cluster } = await start();
  const { http } = cluster.assembled('a');
  const headers = { authorization: 'Bearer backend' };
  const get = (id: number) =>
    http.fetch(new Request(`http://node/api/reports/compute?id=${id}`, { headers }));
  const statuses = (await cluster.during(Promise.all(count(400).map(get)))).map(({ status }) => status);
  expect(new Set(statuses)).toEqual(new Set([200, 429]));
  expect(statuses.filter((status) => status === 200)).toHaveLength(runs.length);
});

it('a new live query passes those that have waited for a second', async () => {
  const { busy, cluster } = await start();
  const burst = Promise.all(count(100).map((id) => watch(busy, 'compute', id)));
  await cluster.until('a second has passed', () => runs.length > 45);
  await cluster.during(Promise.all([burst, watch(busy, 'compute', 100)]));
  expect(runs.indexOf(100)).toBeLessThan(60);
});

it.each<[string, (client: Cluster, id: number, signal: AbortSignal) => Promise<unknown>]>([
  ['queries', (client, id, signal) => getReports(client, { signal }).read('compute', id)],
  ['calls of a service', (client, id, signal) => print(client, id, { signal })],
])('the %s of a caller that has gone do not run', async (_, make) => {
  const { busy, cluster } = await start();
  const gone = new AbortController();
  onWork = () => gone.abort();
  await cluster.during(settle(count(100).map((id) => make(busy, id, gone.signal))));
  await cluster.pass(500);
  expect(runs.length).toBeLessThan(10);
});

/** Starts one node, and two backends. */
async function start(settings: Partial<HostSettings> = {}) {
  runs = [];
  onWork = undefined;
  guarded = undefined;
  let earlierRuns = 0;
  const cluster = new VirtualCluster(settings, {
    machines: () => ({ reports: new Reports() }),
    clock: (_id, clock) => ({
      now: () => clock.now(),
      monotonicMs: () => clock.monotonicMs() + WORK_MS * (earlierRuns + runs.length),
      after: (delayMs, callback) => clock.after(delayMs, callback),
    }),
  });
  onTestFinished(() => cluster.close());
  waitForIo = () => sleep(cluster.clock, 100);
  await cluster.startNode('a', {
    peers: { a: cluster.address('a') },
    services: { printer: new Printer() },
    defaultRoles: ['*'],
    auth: () => ({ id: 'backend', roles: ['decoraft:backend'] }),
    authorize: (_principal, { method }) => method !== guarded || work(0) === 0,
  });
  const connect = () =>
    cluster.connect({ token: 'backend', sessionTimeoutMs: 60_000 }, [cluster.address('a')]);
  const busy = await connect();
  const other = await connect();
  await cluster.during(getReports(other).run('visit'));
  // The leader has no estimate for an operation before its first run.
  await cluster.during(getReports(busy).run('store', 0));
  earlierRuns = runs.splice(0).length;

  /** Counts the slow calls until a command, a query and a call of a service, sent after the first, have ended. */
  const countUntilPassed = (): Promise<number> => {
    const before = runs.length;
    const reports = getReports(other);
    const pass = () =>
      Promise.all([
        reports.run('visit'),
        reports.read('echo', 0),
        other.service('printer').call('echo', [0]),
      ]);
    return cluster.during(
      whenWorking()
        .then(pass)
        .then(() => runs.length - before),
    );
  };
  const readMetric = async (name: string): Promise<number> => {
    const text = await cluster.assembled('a').monitor.collectMetrics();
    return parseFloat(text.split(`\ndecoraft_${name} `)[1]!);
  };
  return { busy, cluster, connect, countUntilPassed, other, readMetric };
}

function count(length: number): number[] {
  return Array.from({ length }, (_, at) => at);
}

function whenWorking(): Promise<void> {
  return new Promise((resolve) => (onWork = resolve));
}

/** Returns the result or the error code of each call. */
function settle(calls: readonly Promise<unknown>[]): Promise<unknown[]> {
  return Promise.all(calls.map((result) => result.catch(({ code }: { readonly code: unknown }) => code)));
}

/** Resolves with the first value of a live query, which stays open. */
function watch(client: Cluster, name: string, id: number): Promise<unknown> {
  const live = client.live({ machine: 'reports', operation: operationId(name), name, args: [id] });
  return new Promise((resolve) => live.subscribe(() => resolve(live.current)));
}

async function collect<Item>(items: AsyncIterable<Item>, map = (item: Item) => item): Promise<Item[]> {
  const all: Item[] = [];
  for await (const item of items) all.push(map(item));
  return all;
}

function printAll(client: Cluster, ids: readonly number[]): Promise<number[]> {
  const source = (async function* () {
    yield* ids;
  })();
  const request = { service: 'printer', method: methodId('printAll'), name: 'printAll', args: [], source };
  return client.services.call(request) as Promise<number[]>;
}
