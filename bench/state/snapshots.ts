/**
 * Measures how long commands wait during an automatic snapshot of a large state, on three nodes:
 * `npm run bench -- snapshots [RECORDS] [KIND…]`. A million records need 1 GB of memory per node.
 *
 * Writers keep the processors busy until a snapshot is due; that time is the control. They continue for the
 * whole of the first snapshot (`saturated`), and for the first 15,000 commands of the second (`burst`).
 */
import {
  Cache,
  Queue,
  RateLimiter,
  ReplicatedMapClient,
  ReplicatedSetClient,
} from '@decoraft/collections/client';
import type { Cluster } from 'decoraft/client';
import { setTimeout as pause } from 'node:timers/promises';
import { rounded } from '../support/rounded.js';
import { CustomersClient } from './generated/customers.client.js';
import { callEach, createCustomer, probe, Rig, type Sample, summarize } from './rig.js';

const IN_FLIGHT = 256;
const BURST_COMMANDS = 15_000;
const POLL_MS = 250;
const PATIENT = { timeoutMs: 120_000 };

/** Writes the record with a number. Unless it is new, the state does not grow. */
type Write = (at: number, isNew?: boolean) => Promise<unknown>;

const KINDS: Readonly<Record<string, (cluster: Cluster) => Write>> = {
  machine(cluster) {
    const customers = new CustomersClient(cluster, 'customers', PATIENT);
    return (at) => customers.put([createCustomer(at)]);
  },
  map(cluster) {
    const map = new ReplicatedMapClient<unknown>(cluster, 'map', PATIENT);
    return (at) => map.set(`customer-${at}`, createCustomer(at));
  },
  set(cluster) {
    const set = new ReplicatedSetClient(cluster, 'set', PATIENT);
    return (at) => set.add(`customer-${at}`);
  },
  queues(cluster) {
    const queues = Array.from(
      { length: 100 },
      (_, at) => new Queue<unknown>(cluster, 'queues', `${at}`, PATIENT),
    );
    return async (at, isNew) => {
      const queue = queues[at % queues.length]!;
      const { id } = await queue.enqueue(createCustomer(at));
      if (!isNew) await queue.remove(id);
    };
  },
  store(cluster) {
    const cache = new Cache<unknown>(cluster, 'store', {
      ttlMs: 3_600_000,
      maxEntries: 2_000_000,
      maxBytes: 2 ** 32,
    });
    return (at) => cache.set(`customer-${at}`, createCustomer(at));
  },
  limits(cluster) {
    const limiter = new RateLimiter(cluster, 'limits', 'api', {
      ...PATIENT,
      limit: 1_000,
      windowMs: 3_600_000,
    });
    return (at) => limiter.consume(`customer-${at}`);
  },
};

async function assertReady(address: string): Promise<void> {
  const response = await fetch(`http://${address}/readyz`);
  await response.body?.cancel();
  if (!response.ok) throw new Error(`${address} is not ready`);
}

async function isTakingSnapshot(address: string): Promise<boolean> {
  const response = await fetch(`http://${address}/metrics`);
  return /^decoraft_snapshot_in_progress\S* 1$/m.test(await response.text());
}

/** Resolves with the last time at which no node was taking a snapshot, when one does. */
async function awaitSnapshotStart({ nodes }: Rig): Promise<number> {
  for (let idleMs = performance.now(); ; await pause(POLL_MS)) {
    const askedMs = performance.now();
    const answers = await Promise.all(nodes.map(({ address }) => isTakingSnapshot(address)));
    if (answers.includes(true)) return idleMs;
    idleMs = askedMs;
  }
}

/** Each writes a random record, through a connection of its own. */
interface Writers {
  readonly load: () => Promise<unknown>;
  readonly measured: () => Promise<unknown>;
}

/** Writes until every node has taken a snapshot, but at most `commands` times after the first has begun. */
async function measureSnapshot(rig: Rig, { load, measured }: Writers, commands: number) {
  await rig.takeSnapshots();
  const before = await rig.getStatuses();
  const done = new AbortController();
  let [left, turn] = [Infinity, 0];
  const running = Promise.all([
    probe(measured, done.signal),
    probe(() => assertReady(rig.nodes[turn++ % rig.nodes.length]!.address), done.signal),
    ...Array.from({ length: IN_FLIGHT }, async () => {
      while (left-- > 0 && !done.signal.aborted) await load();
    }),
  ]);
  const startMs = await awaitSnapshotStart(rig);
  left = commands;
  await rig.waitFor(async () =>
    (await rig.getStatuses()).every(({ snapshotIndex }, at) => snapshotIndex > before[at]!.snapshotIndex),
  );
  done.abort();
  const [written, readiness] = await running;
  const select = (isWanted: (sample: Sample) => boolean) =>
    rounded({
      ...summarize(written.filter(isWanted)),
      notReady: summarize(readiness.filter(isWanted)).failed,
    });
  return {
    control: select(({ endMs }) => endMs < startMs),
    snapshot: select(({ endMs }) => endMs >= startMs),
    elections: (await rig.getStatuses())[0]!.term - before[0]!.term,
  };
}

async function measure(kind: string, records: number) {
  await using rig = await Rig.start();
  await using other = await rig.connect();
  const [write, writeAlone] = [KINDS[kind]!(rig.cluster), KINDS[kind]!(other)];
  await callEach(0, records, 2_048, (at) => write(at, true));
  const pick = (): number => Math.floor(Math.random() * records);
  const writers = { load: () => write(pick()), measured: () => writeAlone(pick()) };
  const saturated = await measureSnapshot(rig, writers, Infinity);
  const burst = await measureSnapshot(rig, writers, BURST_COMMANDS);
  return { kind, saturated, burst };
}

const [records = '1000000', ...kinds] = process.argv.slice(2);
for (const kind of kinds.length > 0 ? kinds : Object.keys(KINDS))
  console.log(await measure(kind, Number(records)));
