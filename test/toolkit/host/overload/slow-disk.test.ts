import { type Clock, sleep } from 'decoraft/internal/base';
import { memoryStorage, type Storage } from 'decoraft/parts';
import { expect, it, onTestFinished } from 'vitest';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

/** The commands that a client has in flight. */
const WINDOW = 2_048;

it('queued commands whose replies would come too late are rejected without a run', async () => {
  const { add, cluster } = await start(() => 200);
  const outcomes = await add(6 * WINDOW, 900);
  await cluster.pass(1_000);
  expect(new Set(outcomes)).toEqual(new Set(['done', 'Overloaded']));
  expect(cluster.machine('a').current()).toBe(outcomes.filter((outcome) => outcome === 'done').length);
});

it('one slow write fails no queued command that still has time', async () => {
  const delaysMs = [600];
  const { add } = await start(() => delaysMs.pop() ?? 0);
  expect(new Set(await add(2 * WINDOW, 1_000))).toEqual(new Set(['done']));
});

it('one slow write refuses no HTTP request', async () => {
  const delaysMs = [700];
  const { cluster } = await start(() => delaysMs.pop() ?? 0);
  const statuses = await cluster.during(Promise.all(Array.from({ length: 100 }, () => post(cluster))));
  expect(new Set(statuses)).toEqual(new Set([200]));
});

it('an overloaded node refuses HTTP requests without a wait, and takes a burst afterwards', async () => {
  let delayMs = 300;
  const { cluster } = await start(() => delayMs);
  const sendBurst = () => Array.from({ length: 200 }, () => post(cluster));
  const first = sendBurst();
  expect(await cluster.during(first.at(-1)!)).toBe(429);
  const startMs = cluster.clock.monotonicMs();
  const later = sendBurst();
  expect(await cluster.during(later.at(-1)!)).toBe(429);
  expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(250);

  await cluster.during(Promise.all([...first, ...later]));
  delayMs = 20;
  expect(new Set(await cluster.during(Promise.all(sendBurst())))).toEqual(new Set([200]));
});

it('an overloaded node lets HTTP requests wait for the end of an election', async () => {
  let delayMs = 0;
  const cluster = await VirtualCluster.start(
    {},
    { getStorage: (_id, clock) => createSlowStorage(clock, () => delayMs) },
  );
  onTestFinished(() => cluster.close());
  const sendBurst = () => Array.from({ length: 200 }, () => post(cluster));
  await cluster.during(post(cluster));
  delayMs = 300;
  expect(await cluster.during(sendBurst().at(-1)!)).toBe(429);

  await cluster.stopNode('b');
  await cluster.stopNode('c');
  await cluster.until('a has no leader', () => cluster.node('a').leader === undefined);
  delayMs = 0;
  const burst = Promise.all(sendBurst());
  await cluster.pass(600);
  await cluster.startNode('b');
  expect(new Set(await cluster.during(burst))).toEqual(new Set([200]));
});

/** Starts one node. After the session has opened, each write to the log takes `getDelayMs()`. */
async function start(getDelayMs: () => number) {
  let isSlow = false;
  const cluster = new VirtualCluster(
    {},
    { getStorage: (_id, clock) => createSlowStorage(clock, () => (isSlow ? getDelayMs() : 0)) },
  );
  onTestFinished(() => cluster.close());
  await cluster.startNode('a', { peers: { a: cluster.address('a') } });
  const counter = new CounterClient(await cluster.connect({}, [cluster.address('a')]), 'counter');
  await cluster.during(counter.add(0));
  isSlow = true;
  const add = (length: number, timeoutMs: number): Promise<string[]> => {
    const limited = counter.with({ timeoutMs });
    const addOne = () =>
      limited.add(1).then(
        () => 'done',
        ({ code }: { readonly code: string }) => code,
      );
    return cluster.during(Promise.all(Array.from({ length }, addOne)));
  };
  return { add, cluster };
}

/** Adds 1 over HTTP at the node a, and returns the status. */
async function post(cluster: VirtualCluster): Promise<number> {
  const options = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"amount":1}' };
  const request = new Request('http://localhost/api/counter/add', options);
  return (await cluster.assembled('a').http.fetch(request)).status;
}

function createSlowStorage(clock: Clock, getDelayMs: () => number): Storage {
  const storage = memoryStorage();
  return {
    async open(options) {
      const log = await storage.open(options);
      const append = log.append.bind(log);
      let flushed = Promise.resolve();
      log.append = async (batch) => {
        const delay = sleep(clock, getDelayMs());
        flushed = flushed.then(() => delay);
        await Promise.all([append(batch), flushed]);
      };
      return log;
    },
  };
}
