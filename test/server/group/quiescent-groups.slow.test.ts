import { DEFAULT_SETTINGS, type HostSettings } from 'decoraft/internal/server';
import { afterEach, describe, expect, it } from 'vitest';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { SourceCounter } from '../../support/source-counter.js';
import { VirtualCluster, type VirtualOptions } from '../../support/virtual-cluster.js';
import { CountingNetwork, type Sent } from './counting-network.js';

const IDS = ['a', 'b', 'c'] as const;
const { electionTicks, heartbeatTicks, tickMs } = DEFAULT_SETTINGS;
const ELECTION_MS = electionTicks * tickMs;
const INTERVALS = 50;
const WINDOW_MS = INTERVALS * heartbeatTicks * tickMs;
/** A leader sends a heartbeat to two followers, and each responds. */
const PER_INTERVAL = 4;
const RESTING: Partial<HostSettings> = { quiesceIdleGroups: true };

const names = (count: number): readonly string[] => Array.from({ length: count }, (_, at) => `group-${at}`);

let cluster: VirtualCluster;
let network: CountingNetwork;

afterEach(() => cluster.close());

/** Starts groups that node a leads. */
async function start(settings: Partial<HostSettings>, options: VirtualOptions): Promise<void> {
  network = new CountingNetwork();
  cluster = await VirtualCluster.start(settings, { ...options, dialer: network.dialer });
  await cluster.leadBy('a');
}

async function whenAllRest(): Promise<void> {
  const all = cluster.listReplicas();
  await cluster.until('all are quiescent', () => all.every((raft) => raft.isQuiescent));
  // Let messages in flight arrive.
  await cluster.pass(200);
}

async function sentByGroups(settings: Partial<HostSettings>, count: number): Promise<Sent> {
  await start(settings, { handMadeGroups: names(count - 1) });
  if (settings.quiesceIdleGroups) await whenAllRest();
  // By then, the leaders have registered the disks of all members.
  else await cluster.pass(2_000);
  network.sent = { messages: 0, quiet: 0 };
  await cluster.pass(WINDOW_MS);
  return network.sent;
}

describe(
  'the number of messages between two nodes does not depend on the number of idle groups',
  { tags: 'slow' },
  () => {
    it.each([1, 2, 50])('with %d groups that share heartbeats', async (count) => {
      const { messages, quiet } = await sentByGroups({ quiesceIdleGroups: false }, count);
      expect(quiet).toBe(0);
      expect(Math.abs(messages - INTERVALS * PER_INTERVAL)).toBeLessThanOrEqual(PER_INTERVAL);
    });

    it.each([1, 2, 50])('with %d quiescent groups', async (count) => {
      const { messages, quiet } = await sentByGroups(RESTING, count);
      expect(messages).toBe(quiet);
      expect(Math.abs(messages - INTERVALS * PER_INTERVAL)).toBeLessThanOrEqual(PER_INTERVAL);
    });
  },
);

describe('a quiescent group', () => {
  it('wakes for a command, a query or a transfer, and becomes quiescent again; other groups stay quiescent', async () => {
    await restingGroups();
    const client = (await cluster.connect()).group('orders');
    const counter = new CounterClient(client, 'counter').with({ timeoutMs: 60_000 });
    expect(await cluster.during(counter.add(3))).toBe(3);
    expect(cluster.node('a', 'orders').isQuiescent).toBe(false);
    expect(IDS.every((id) => cluster.node(id, 'users').isQuiescent)).toBe(true);
    await whenAllRest();
    const linearizable = counter.with({ consistency: 'linearizable', timeoutMs: 60_000 });
    expect(await cluster.during(linearizable.current())).toBe(3);
    await whenAllRest();
    await cluster.leadBy('b', ['orders']);
    expect(await cluster.during(counter.add(1))).toBe(4);
    await whenAllRest();
  });

  it('fires its timers on time', async () => {
    const fired: number[] = [];
    await start(RESTING, { handMadeGroups: ['orders'], machine: () => lateCounter(fired) });
    const counter = new CounterClient((await cluster.connect()).group('orders'), 'counter');
    const dueMs = cluster.clock.now() + 20_000;
    await cluster.during(counter.add(20_000));
    await whenAllRest();
    await cluster.until('it has fired everywhere', () => fired.length === IDS.length);
    for (const atMs of fired) expect(atMs).toBeGreaterThanOrEqual(dueMs);
    for (const atMs of fired) expect(atMs).toBeLessThan(dueMs + 4 * tickMs);
    await whenAllRest();
  });

  it('expires its sessions on time', async () => {
    await restingGroups();
    let isGone = false;
    const dial: typeof cluster.network.dial = (address, events, options) =>
      isGone ? Promise.reject(new Error('gone')) : cluster.network.dial(address, events, options);
    const client = await cluster.connect({ sessionTimeoutMs: 5_000, group: 'orders', transport: { dial } });
    const counter = new CounterClient(client, 'counter').with({ timeoutMs: 60_000 });
    await cluster.during(counter.add(1));
    await whenAllRest();
    const leader = cluster.node('a', 'orders');
    const before = leader.lastIndex;
    // The client sends a heartbeat every second. The group registers it and stays quiescent.
    await cluster.pass(8_000);
    expect(leader.isQuiescent).toBe(true);
    expect(leader.lastIndex).toBe(before);
    isGone = true;
    for (const id of IDS) cluster.network.sever(cluster.address(id));
    const silentMs = cluster.clock.now();
    await cluster.until('the session has ended', () => leader.lastIndex > before);
    expect(cluster.clock.now() - silentMs).toBeLessThan(9_000);
  });

  it("elects a new leader when the leader's node dies, or when only its group stops there", async () => {
    await restingGroups();
    await cluster.during(cluster.node('a', 'orders').close());
    const stoppedMs = cluster.clock.now();
    await cluster.until('b or c leads', () => ['b', 'c'].some((id) => cluster.node(id, 'orders').isLeader));
    expect(cluster.clock.now() - stoppedMs).toBeLessThan(6 * ELECTION_MS);
    expect(cluster.node('a', 'users').isLeader).toBe(true);

    network.cutOff.add('a');
    const cutMs = cluster.clock.now();
    await cluster.until('all groups are led by others', () =>
      ['main', 'users'].every((name) => ['b', 'c'].some((id) => cluster.node(id, name).isLeader)),
    );
    expect(cluster.clock.now() - cutMs).toBeLessThan(8 * ELECTION_MS);
    // It leads no group, and reports so.
    await cluster.until('the old leader has stepped down', () => !cluster.node('a', 'users').isLeader);
    network.cutOff.clear();
    await cluster.until('it follows', () => cluster.node('a', 'users').leader !== undefined);
  });

  it("is not affected by the death of another group's leader while it is under load", async () => {
    await restingGroups();
    await cluster.leadBy('b', ['users']);
    const orders = cluster.node('a', 'orders');
    const { term } = orders;
    const client = (await cluster.connect()).group('orders');
    const counter = new CounterClient(client, 'counter').with({ timeoutMs: 60_000 });
    const over = new AbortController();
    let [added, latestMs] = [0, 0];
    const load = (async () => {
      while (!over.signal.aborted) {
        const beganMs = cluster.clock.now();
        added = await counter.add(1);
        latestMs = Math.max(latestMs, cluster.clock.now() - beganMs);
      }
    })();
    await cluster.pass(500);
    const before = added;
    network.cutOff.add('b');
    await cluster.until('another leads', () => ['a', 'c'].some((id) => cluster.node(id, 'users').isLeader));
    await cluster.pass(500);
    over.abort();
    await cluster.during(load);
    expect(added).toBeGreaterThan(before);
    expect(latestMs).toBeLessThan(ELECTION_MS);
    expect(orders.isLeader && orders.term).toBe(term);
    network.cutOff.clear();
  });

  it('wakes when a member stops responding, and becomes quiescent when it is back', async () => {
    await restingGroups();
    network.cutOff.add('c');
    await cluster.until('its leader looks after it', () => !cluster.node('a', 'orders').isQuiescent);
    await cluster.pass(4 * ELECTION_MS);
    expect(cluster.node('a', 'orders').isLeader).toBe(true);
    expect(cluster.node('a', 'orders').isQuiescent).toBe(false);
    network.cutOff.clear();
    await whenAllRest();
  });
});

interface Machine {
  readonly context: { readonly session: number | undefined; readonly time: number };
  schedule(delayMs: number, method: string, ...args: readonly unknown[]): number;
}

/** A counter whose `add` schedules itself again after the given milliseconds, and then records the time. */
function lateCounter(fired: number[]): SourceCounter {
  const counter = new SourceCounter();
  // Not enumerable, so not part of the state.
  Object.defineProperty(counter, 'add', {
    value: function add(this: Machine, delayMs: number): number {
      if (this.context.session !== undefined) return this.schedule(delayMs, 'add', delayMs);
      return fired.push(this.context.time);
    },
  });
  return counter;
}

async function restingGroups(): Promise<void> {
  await start(RESTING, { handMadeGroups: ['orders', 'users'] });
  await whenAllRest();
}
