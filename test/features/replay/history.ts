import { entities } from 'decoraft/server';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { Bucket } from '../backup/bucket.js';
import { CentAccount } from '../../toolkit/state-machine/entities/cent-account.js';
import { AccountClient } from '../../toolkit/state-machine/entities/generated/account.client.js';
import { Account, Room } from '../../toolkit/state-machine/entities/generated/operations.js';
import { RoomClient } from '../../toolkit/state-machine/entities/generated/room.client.js';
import { SourceCounter, WITH_SOURCE_COUNTER } from '../../support/source-counter.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';

/** The code of the recorded cluster, after its upgrade of `accounts`. */
export function createMachines(
  counter = new SourceCounter(),
  account: typeof Account | typeof CentAccount = CentAccount,
) {
  const machines = {
    counter,
    rooms: entities(Room),
    accounts: entities<Account | CentAccount>(account),
  };
  return { machines, groups: { orders: () => ({ machines: { counter: new SourceCounter() } }) } };
}

/** A counter of another build, which changes each amount before it adds it. */
export function createCounter(change: (amount: number, value: number) => number): SourceCounter {
  function add(this: SourceCounter, amount: number): number {
    return SourceCounter.prototype.add.call(this, change(amount, this.current()));
  }
  return Object.defineProperty(new SourceCounter(), 'add', { value: add });
}

/** The state of a live node after one entry. */
interface LiveState {
  readonly timeMs: number;
  readonly snapshot: Uint8Array;
}

/** Writes the objects of a bucket as a continuous backup in a directory. */
export function saveBucket({ objects }: Bucket, directory: string): void {
  for (const [key, data] of objects) {
    mkdirSync(dirname(join(directory, key)), { recursive: true });
    writeFileSync(join(directory, key), data);
  }
}

/**
 * Runs three nodes with two groups through batches, failed commands, entities, timers, ended sessions, lost
 * leaders, snapshots and a new version of a machine.
 *
 * @returns The backup, and the states that nodes had in the main group, by index.
 */
async function recordHistory() {
  const bucket = new Bucket();
  // A placed group may change its first leader at once. If both leaders begin the backup, it has two ranges.
  bucket.isDown = true;
  let account: typeof Account | typeof CentAccount = Account;
  const cluster = await VirtualCluster.start(
    { cacheBytes: 0, snapshotEntries: 40, stateCheckEntries: 20 },
    {
      ...WITH_SOURCE_COUNTER,
      machines: () => createMachines(undefined, account).machines,
      groups: ['orders'],
      backup: () => ({ to: bucket, intervalMs: 200, snapshotIntervalMs: 700 }),
    },
  );
  await cluster.pass(500);
  bucket.isDown = false;
  for (const first of [/^main.*snapshot$/, /^orders.*snapshot$/])
    await cluster.until('the backup has begun', () => bucket.keys(first).length > 0);
  const states = new Map<number, LiveState>();
  const terms = new Set<number>();
  function observe(): void {
    for (const { raft } of cluster.nodes.values()) {
      const { replica } = raft;
      const { appliedIndex, time, visibleIndex } = replica;
      if (visibleIndex === appliedIndex && !states.has(appliedIndex))
        states.set(appliedIndex, { timeMs: time, snapshot: replica.snapshot() });
      if (raft.isLeader) terms.add(raft.term);
    }
  }
  async function run(work: Promise<unknown>): Promise<void> {
    let isSettled = false;
    void work.catch(() => undefined).then(() => (isSettled = true));
    await cluster.until('the work has settled', () => (observe(), isSettled));
  }
  const client = await cluster.connect();
  const [counter, orders] = [client, client.group('orders')].map(
    (group) => new CounterClient(group, 'counter'),
  );
  const [rooms, accounts] = [
    RoomClient.entities(client, 'rooms'),
    AccountClient.entities(client, 'accounts'),
  ];
  const pick = (count: number): number => Math.floor(cluster.random() * count);
  const room = () => rooms.get(`room-${pick(5)}`);
  const steps = [
    () => counter!.add(1),
    () => Promise.all([counter!.add(1), room().post('hello'), room().post('forbidden')]),
    () => room().remind(pick(500), 'reminder'),
    () => room().tell('rooms', `room-${pick(5)}`, 'news'),
    () => accounts.get(`account-${pick(3)}`).transfer(`account-${pick(3)}`, 2 * pick(30)),
    () => room().close(),
  ];
  for (let round = 1; round <= 120; round++) {
    await run(steps[pick(steps.length)]!());
    if (round % 4 === 0) await run(orders!.add(1));
    if (round % 25 === 0) {
      const visitor = await cluster.connect();
      await run(RoomClient.entities(visitor, 'rooms').get('room-0').enter());
      await run(visitor.close());
    }
    if (round === 60) account = CentAccount;
    if (round % 30 !== 0) continue;
    for (const id of round === 60 ? ['a', 'b', 'c'] : [await cluster.leader()]) {
      await cluster.stopNode(id);
      await run(counter!.add(1));
      await cluster.startNode(id);
    }
  }
  await cluster.pass(3_000, 50);
  const lastIndex = cluster.node(await cluster.leader()).appliedIndex;
  await cluster.close();
  return { bucket, states, terms, lastIndex };
}

let recording: ReturnType<typeof recordHistory> | undefined;

/** Test files in one process share the history, and must not change it. */
export function getHistory(): ReturnType<typeof recordHistory> {
  return (recording ??= recordHistory());
}
