import { DecoraftError } from 'decoraft/internal/base';
import { describe, expect, it, onTestFinished } from 'vitest';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { IDS, startMonitored } from './monitored-cluster.js';

const PROBE_INTERVAL_MS = 3_000;

/** Probes like Kubernetes, and returns the nodes that the last probe finds ready. */
async function probe(cluster: VirtualCluster, count: number): Promise<string> {
  let ready: readonly string[] = [];
  for (let round = 0; round < count; round++) {
    await cluster.pass(PROBE_INTERVAL_MS, 100);
    const checks = Array.from(cluster.nodes, async ([id, { monitor }]) =>
      (await monitor.checkReadiness()).length === 0 ? id : '',
    );
    ready = await cluster.during(Promise.all(checks));
  }
  return ready.toSorted().join('');
}

async function startPlacing() {
  const cluster = await VirtualCluster.start({}, { groups: ['orders'] });
  onTestFinished(() => cluster.close());
  const stores = new Map(cluster.replicaStores);
  expect(await probe(cluster, 1)).toBe('abc');
  /** Restarts a node, whose placed replica opens its log after `prepare`. */
  async function restart(id: string, prepare: () => Promise<void>): Promise<void> {
    await cluster.closeNode(id);
    const store = stores.get(id)!;
    cluster.replicaStores.set(id, {
      ...store,
      get: (...place) => ({ open: (...args) => prepare().then(() => store.get(...place).open(...args)) }),
    });
    await cluster.startNode(id);
  }
  return { cluster, restart };
}

const fail = (): Promise<void> => Promise.reject(new DecoraftError('Corrupted', 'wrong checksum'));
const succeed = (): Promise<void> => Promise.resolve();

describe('a problem that all nodes share', { tags: 'slow' }, () => {
  it('takes no node out of service for a second probe: a placed group without a leader', async () => {
    const { cluster } = await startPlacing();
    for (const id of 'bc') await cluster.during(cluster.node(id, 'orders').close({ handOver: false }));
    expect(await probe(cluster, 2)).toBe('abc');
  });

  it('takes no node out of service for long: disks that hang', async () => {
    const { cluster, counter, disk } = await startMonitored();
    expect(await probe(cluster, 1)).toBe('abc');
    for (const id of IDS) disk(id).stall();
    counter.add(1).catch(() => undefined);
    expect(await probe(cluster, 3)).toBe('abc');
  });

  it('does not block the deployment that cures it, which still waits for each vote', async () => {
    const { cluster, restart } = await startPlacing();
    for (const id of IDS) await restart(id, fail);
    expect(await probe(cluster, 7)).toBe('abc');

    await restart('a', succeed);
    expect(await probe(cluster, 4), 'the group may be about to elect a leader').toBe('bc');
    expect(await probe(cluster, 3)).toBe('abc');
    await restart('b', succeed);
    expect(await probe(cluster, 3), 'now the other nodes serve better').toBe('ab');
    await restart('c', succeed);
    expect(await probe(cluster, 1)).toBe('abc');
  });
});

describe('a node stays unready', { tags: 'slow' }, () => {
  it('while it loads a replica, although the group has no leader without that replica', async () => {
    const { cluster, restart } = await startPlacing();
    await restart('b', fail);
    const loaded = Promise.withResolvers<void>();
    onTestFinished(() => loaded.resolve());
    // The start of the node would wait for a first attempt that is only slow.
    const attempts = [() => Promise.reject(new DecoraftError('Unavailable', 'try again'))];
    await restart('a', () => attempts.pop()?.() ?? loaded.promise);
    expect(await probe(cluster, 9)).not.toContain('a');
    loaded.resolve();
    expect(await probe(cluster, 3)).toBe('ac');
  });

  it('after its program has drained it, although a group has no leader', async () => {
    const { cluster } = await startPlacing();
    for (const id of 'bc') await cluster.during(cluster.node(id, 'orders').close({ handOver: false }));
    cluster.assembled('a').health!.drain();
    expect(await probe(cluster, 2)).toBe('bc');
  });

  it('while it reaches no majority', async () => {
    const { cluster } = await startPlacing();
    for (const id of 'bc') await cluster.stopNode(id);
    expect(await probe(cluster, 8)).toBe('');
  });
});
