/**
 * Measures how long commands wait during an automatic snapshot of a large state, on three nodes:
 * `npx tsx bench/state/snapshots.ts [RECORDS] [KIND…]`. A million records need 1 GB of memory per node.
 */
import {
  Cache,
  Queue,
  RateLimiter,
  ReplicatedMapClient,
  ReplicatedSetClient,
} from '@decoraft/collections/client';
import type { Cluster } from 'decoraft/client';
import { rounded } from '../support/rounded.js';
import { CustomersClient } from './generated/customers.client.js';
import { callEach, createCustomer, probeDuring, Rig, waitFor } from './rig.js';

const IN_FLIGHT = 256;
const CONTROL_COMMANDS = 30_000;
const PATIENT = { timeoutMs: 120_000 };

/** Returns a function that writes the record with a number. */
const KINDS: Readonly<Record<string, (cluster: Cluster) => (at: number) => Promise<unknown>>> = {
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
    return (at) => queues[at % queues.length]!.enqueue(createCustomer(at));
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

async function measure(kind: string, records: number) {
  await using rig = await Rig.start();
  await using other = await rig.connect();
  const [write, writeProbe] = [KINDS[kind]!(rig.cluster), KINDS[kind]!(other)];
  const pick = (): number => Math.floor(Math.random() * records);
  await callEach(0, records, 2_048, write);
  // The control starts from a finished snapshot on every node.
  for (let round = 0; round < 2; round++)
    await Promise.all(rig.nodes.map((node) => rig.call(node, 'takeSnapshot')));
  const before = await rig.getStatuses();

  let notReady = 0;
  const probe = async (): Promise<void> => {
    const [response] = await Promise.all([
      fetch(`http://${rig.nodes[pick() % 3]!.address}/readyz`),
      writeProbe(pick()),
    ]);
    await response.body?.cancel();
    if (!response.ok) notReady += 1;
  };
  const control = await probeDuring(probe, () =>
    callEach(0, CONTROL_COMMANDS, IN_FLIGHT, () => write(pick())),
  );
  const hasSnapshots = async () =>
    (await rig.getStatuses()).every(({ snapshotIndex }, at) => snapshotIndex > before[at]!.snapshotIndex);
  const during = await probeDuring(probe, async () => {
    let isDone = false;
    void waitFor(hasSnapshots).then(() => (isDone = true));
    const isWriting = (): boolean => !isDone;
    await Promise.all(
      Array.from({ length: IN_FLIGHT }, async () => {
        while (isWriting()) await write(pick());
      }),
    );
  });
  const [after] = await rig.getStatuses();
  return {
    kind,
    controlSlowestMs: control.slowestMs,
    snapshotSlowestMs: during.slowestMs,
    seconds: during.seconds,
    failed: control.failed + during.failed,
    notReady,
    elections: after!.term - before[0]!.term,
  };
}

const [records = '1000000', ...kinds] = process.argv.slice(2);
for (const kind of kinds.length > 0 ? kinds : Object.keys(KINDS))
  console.log(rounded(await measure(kind, Number(records))));
