import type { Dialer } from 'decoraft/client';
import { describe, expect, it, onTestFinished } from 'vitest';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { FaultyLinks } from '../../../support/faulty-links.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

const PAGE_COUNT = 90;
/** Longer than the warm-up of a node and some rounds of moves. */
const BALANCED_MS = 24_000;

type Path = 'the same addresses' | 'a load balancer' | 'a proxy of one node';

async function startCrowd(path: Path) {
  const cluster = await VirtualCluster.start();
  onTestFinished(() => cluster.close());
  await cluster.leadBy('c');
  const { clock, network } = cluster;
  const counts = { dials: 0, stale: 0 };
  /** The times at which pages have received a value. */
  const arrivalsMs: number[] = [];
  const dial: Dialer['dial'] = (_, ...others) => {
    const ready = path === 'a load balancer' ? [...cluster.nodes.keys()] : ['a'];
    return network.dial(cluster.address(ready[counts.dials++ % ready.length]!), ...others);
  };
  const open = async () => {
    const connection = await (path === 'the same addresses'
      ? cluster.connect()
      : cluster.connect({ transport: { dial } }, ['ws://proxy']));
    const counter = new CounterClient(connection, 'counter');
    const query = counter.live.current();
    query.subscribe(({ status }) => (status === 'live' ? arrivalsMs.push(clock.now()) : counts.stale++));
    return { counter, query };
  };
  const pages: Awaited<ReturnType<typeof open>>[] = [];
  while (pages.length < PAGE_COUNT) pages.push(await open());
  const listStale = () => pages.filter(({ query }) => query.getSnapshot().status !== 'live');
  const untilLive = () => cluster.until('all pages are live', () => listStale().length === 0);
  await untilLive();
  arrivalsMs.length = 0;
  return { arrivalsMs, cluster, counts, listStale, untilLive };
}

async function expectSpread(cluster: VirtualCluster): Promise<void> {
  await cluster.pass(300);
  for (const { monitor } of cluster.nodes.values()) {
    const [, viewers] = /^decoraft_live_streams\S* (\d+)/m.exec(
      await cluster.during(monitor.collectMetrics()),
    )!;
    expect(Number(viewers)).toBeGreaterThan(PAGE_COUNT / 6);
  }
}

describe.each<Path>(['the same addresses', 'a load balancer'])('pages with %s', (path) => {
  it('spread over all nodes, leave a stopping node gradually, and stay live during a deployment', async () => {
    const { arrivalsMs, cluster, counts } = await startCrowd(path);
    await expectSpread(cluster);
    await cluster.closeNode('a');
    expect(arrivalsMs.at(-1)! - arrivalsMs[0]!).toBeGreaterThan(500);
    await cluster.startNode('a');
    for (const id of ['b', 'c']) {
      await cluster.pass(1_000);
      await cluster.closeNode(id);
      await cluster.startNode(id);
    }
    await cluster.pass(BALANCED_MS, 50);
    await expectSpread(cluster);
    expect(counts.stale).toBe(0);
  });

  it('return gradually after a crash, but at once for a call', async () => {
    const { cluster, counts, listStale, untilLive } = await startCrowd(path);
    await cluster.stopNode('a');
    await cluster.pass(50);
    const waiting = listStale();
    expect(waiting.length).toBeGreaterThan(counts.stale / 3);
    expect(counts.dials - PAGE_COUNT).toBeLessThan(counts.stale);
    const startMs = cluster.clock.now();
    for (const { counter, query } of waiting) query.optimistic(counter.add(1), (value) => value + 1);
    await untilLive();
    expect(cluster.clock.now() - startMs).toBeLessThan(100);
  });
});

it('pages that can only reach one node stop moving', async () => {
  const { cluster, counts } = await startCrowd('a proxy of one node');
  await cluster.pass(BALANCED_MS, 50);
  expect(counts.dials).toBe(2 * PAGE_COUNT);
});

it('a page is stale if its next node does not respond', async () => {
  const cluster = await VirtualCluster.start();
  onTestFinished(() => cluster.close());
  const links = new FaultyLinks(cluster.network, cluster.clock);
  const other = cluster.address('b');
  links.silence(other);
  const page = await cluster.connect({ transport: links }, [cluster.address('a'), other]);
  const query = new CounterClient(page, 'counter').live.current();
  query.subscribe(() => undefined);
  await cluster.until('the first value', () => query.current === 0);
  links.heal();
  await cluster.pass(100);
  links.silence(other);
  await cluster.closeNode('a');
  await cluster.pass(1_100);
  expect(query.getSnapshot().status).toBe('stale');
});
