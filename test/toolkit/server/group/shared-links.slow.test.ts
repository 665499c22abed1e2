import { DEFAULT_SETTINGS } from 'decoraft/internal/host';
import { afterEach, describe, expect, it } from 'vitest';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { CountingNetwork } from './counting-network.js';

const { electionTicks, heartbeatTicks, tickMs } = DEFAULT_SETTINGS;
const ELECTION_MS = electionTicks * tickMs;
const INTERVALS = 50;
const WINDOW_MS = INTERVALS * heartbeatTicks * tickMs;
/** A leader sends a heartbeat to two followers, and each responds. */
const PER_INTERVAL = 4;

const names = (count: number): readonly string[] => Array.from({ length: count }, (_, at) => `group-${at}`);

let cluster: VirtualCluster;
let network: CountingNetwork;

afterEach(() => cluster.close());

/** Starts groups that node a leads. */
async function start(handMadeGroups: readonly string[]): Promise<void> {
  network = new CountingNetwork();
  cluster = await VirtualCluster.start({}, { handMadeGroups, dialer: network.dialer });
  await cluster.leadBy('a');
  // By then, the leaders have registered the disks of all members.
  await cluster.pass(2_000);
}

describe('groups that share the connections of their nodes', { tags: 'slow' }, () => {
  it.each([1, 2, 50])('send as many messages when %d of them are idle', async (count) => {
    await start(names(count - 1));
    network.messageCount = 0;
    await cluster.pass(WINDOW_MS);
    expect(Math.abs(network.messageCount - INTERVALS * PER_INTERVAL)).toBeLessThanOrEqual(PER_INTERVAL);
  });

  it("elect a new leader when the leader's node dies, or when only one of them stops there", async () => {
    await start(['orders', 'users']);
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

  it("are not affected by the death of another group's leader while they are under load", async () => {
    await start(['orders', 'users']);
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
});
