/** Runs the short samples that the pages on clients, sessions, consistency and events print as excerpts. */
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { Counter } from '../../examples/counter/src/generated/operations.js';
import { createAppClient } from '../support/counter-app.js';
import { freePeers } from '../support/node-process.js';

let addresses: string[];

beforeEach(async () => {
  const peers = await freePeers(['a']);
  addresses = Object.values(peers);
  const node = await startNode({ id: 'a', peers, dataDir: ':memory:', machines: { counter: new Counter() } });
  // These callbacks run in reverse order, so the clients close before the node.
  onTestFinished(() => node.close());
});

it('a client connects, calls and drains', async () => {
  const { signal } = new AbortController();
  const cluster = await connect(addresses);
  const { counter } = createAppClient(cluster);
  const count = await counter.add(1);
  await counter.with({ timeoutMs: 2_000, signal }).add(1);
  await cluster.drain();
  expect([count, cluster.status]).toEqual([1, 'closed']);
});

it('a batch runs in the order of the calls', async () => {
  const { counter } = await openClient();
  const counts = await Promise.all([counter.add(1), counter.add(1), counter.add(1)]); // [1, 2, 3]
  expect(counts).toEqual([1, 2, 3]);
});

it('the signal of a session aborts when the session ends', async () => {
  const { cluster, counter } = await openClient();
  await counter.add(1);
  const stopWork = vi.fn<() => void>();
  const signal = await cluster.confirmSession();
  signal.addEventListener('abort', stopWork);
  expect(signal.aborted).toBe(false);
  await cluster.close();
  expect(stopWork).toHaveBeenCalledOnce();
});

it('a query follows earlier commands, and takes a level of consistency or a read token', async () => {
  const { cluster, counter } = await openClient();
  const { counter: otherCounter } = await openClient();
  const [, total] = await Promise.all([counter.add(5), counter.current()]); // 5
  const recent = await counter.with({ consistency: 'session' }).current();
  const shown = await otherCounter.with({ consistency: 'session', readToken: cluster.readToken() }).current();
  expect([total, recent, shown]).toEqual([5, 5, 5]);
});

it('a callback receives events until it unsubscribes', async () => {
  const { counter } = await openClient();
  const show = vi.fn<(count: number) => void>();
  const stop = await counter.onChanged((count) => show(count));
  await counter.add(1);
  await expect.poll(() => show.mock.calls).toEqual([[1]]);
  stop.onGap(async () => show(await counter.current()));
  await stop();
  const reason = await stop.ended; // an error, or undefined if you have unsubscribed
  expect(reason).toBeUndefined();
});

it('a loop receives each event', async () => {
  const { counter } = await openClient();
  const save = vi.fn<(count: number) => Promise<void>>();
  const changes = counter.onChanged();
  await changes.ready; // from here on, no event is missed
  await counter.add(3);
  for await (const count of changes) {
    await save(count);
    if (count >= 3) break; // unsubscribes
  }
  expect(save.mock.calls).toEqual([[3]]);
});

it('a live query reports its status and value', async () => {
  const { counter } = await openClient();
  const render = vi.fn<(...args: unknown[]) => void>();
  const query = counter.live.current();
  const unsubscribe = query.subscribe(({ status, value, error }) => render(status, value, error));
  await expect.poll(() => render.mock.lastCall).toEqual(['live', 0, undefined]);
  unsubscribe();
});

async function openClient() {
  const cluster = await connect(addresses);
  onTestFinished(() => cluster.close());
  return { cluster, ...createAppClient(cluster) };
}
