import { Lock } from '@decoraft/collections/client';
import type { Clock } from 'decoraft/internal/base';
import { methodId, readFrames } from 'decoraft/internal/rpc';
import { expect, test } from 'vitest';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { startRig } from './rig.js';

/** Five seconds to notice the silence, and a moment to continue on another node. */
const IDLE_TARGET_MS = 5_200;

/** Connects a client that has a session, a live query and a subscription, and lets it become idle. */
async function start({ ids = 'abc', token = 'ada', wrapClock = (clock: Clock) => clock } = {}) {
  const rig = await startRig({}, { hasTokens: true });
  const { cluster } = rig;
  const addresses = Array.from(ids, (id) => cluster.address(id));
  const { client, links } = await rig.connect({ token, clock: wrapClock(cluster.clock) }, addresses);
  const counter = new CounterClient(client, 'counter');
  const seen = { statuses: [] as string[], events: 0 };
  const live = counter.live.current();
  live.subscribe(({ status }) => seen.statuses.push(status));
  await cluster.during(counter.onChanged(() => seen.events++));
  await cluster.pass(10_000, 50);
  seen.statuses = [];

  /** Lets time pass, and returns the number of requests that the client has sent meanwhile. */
  async function countRequests(durationMs: number) {
    const counts = { heartbeats: 0, others: 0 };
    const heartbeats = [methodId('keep-alive'), methodId('relay-keep-alive')];
    links.onSend = (message) =>
      readFrames(message, (frame) => {
        if ('method' in frame && heartbeats.includes(frame.method)) counts.heartbeats++;
        else if (frame.kind !== 'pong') counts.others++;
        return true;
      });
    await cluster.pass(durationMs, 50);
    return { ...counts };
  }
  return { ...rig, client, counter, countRequests, links, live, seen };
}

test.each(['the leader', 'a follower'])('an idle page only sends a heartbeat every 8 s to %s', async (to) => {
  const { addresses, cluster, counter, countRequests, links, seen } = await start({ ids: 'b' });
  if (to === 'a follower') links.refuse(addresses.a);
  await cluster.pass(10_000, 50);
  seen.statuses = [];
  const { heartbeats, others } = await countRequests(40_000);
  expect(heartbeats).toBeLessThanOrEqual(6);
  expect([others, seen.statuses]).toEqual([0, []]);
  expect(await cluster.during(counter.add(1))).toBe(1);
});

test('a backend sends a heartbeat every second', async () => {
  const { countRequests } = await start({ token: 'web decoraft:backend' });
  expect((await countRequests(5_500)).heartbeats).toBeGreaterThanOrEqual(5);
});

test.each(['holds', 'awaits'])('a page that %s a lock sends a heartbeat every second', async (verb) => {
  const { client, cluster, connect, countRequests } = await start();
  if (verb === 'awaits')
    await cluster.during(new Lock((await connect({ token: 'bob' })).client, 'locks', 'a').acquire());
  new Lock(client, 'locks', 'a').acquire({ waitMs: 60_000 }).catch(() => undefined);
  await cluster.pass(1_000);
  expect((await countRequests(5_500)).heartbeats).toBeGreaterThanOrEqual(5);
});

test('a page acknowledges each event within a second', async () => {
  const { cluster, counter, countRequests } = await start();
  for (let round = 0; round < 3; round++) {
    await cluster.during(counter.add(1));
    expect((await countRequests(1_100)).heartbeats).toBeGreaterThan(0);
  }
});

test.each([0, 1_300, 2_600])('an idle page leaves a host that only it has lost; after %i ms', async (ms) => {
  const { addresses, cluster, connect, links, live, seen } = await start({ ids: 'a' });
  const other = new CounterClient((await connect({ token: 'bob' })).client, 'counter');
  await cluster.pass(ms, 50);
  links.silence(addresses.a);
  const startMs = cluster.clock.monotonicMs();
  await cluster.during(other.add(1));
  await cluster.until('the page is current', () => live.current === 1 && seen.events === 1);
  expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(IDLE_TARGET_MS);
});

test('a page whose only node is silent shows that, and continues when the node responds', async () => {
  const { addresses, cluster, links, seen } = await start({ ids: 'a' });
  links.refuse(addresses.b);
  links.refuse(addresses.c);
  links.silence(addresses.a);
  await cluster.pass(5_000, 50);
  expect(seen.statuses).toEqual(['stale']);
  links.heal();
  await cluster.pass(1_000);
  expect(seen.statuses).toEqual(['stale', 'live']);
});

test('a call of an idle page continues soon after its host has vanished', async () => {
  const { counter, measure, vanish } = await start({ ids: 'a' });
  vanish('a');
  expect(await measure(Promise.all([counter.add(1), counter.current()]))).toBeLessThan(1_500);
});

test('a call of an idle page waits for one attempt if only that page has lost the host', async () => {
  const { addresses, counter, links, measure } = await start({ ids: 'a' });
  links.silence(addresses.a);
  expect(await measure(Promise.all([counter.add(1), counter.current()]))).toBeLessThan(3_300);
});

test('a background tab keeps its session and its lock, although its timers are a minute late', async () => {
  let minDelayMs = 0;
  const wrapClock = (clock: Clock): Clock => ({
    now: () => clock.now(),
    monotonicMs: () => clock.monotonicMs(),
    after: (delayMs, callback) => clock.after(Math.max(delayMs, minDelayMs), callback),
  });
  const { client, cluster, seen } = await start({ wrapClock });
  minDelayMs = 60_000;
  await cluster.leadBy('b');
  seen.statuses = [];
  await cluster.pass(40_000, 50);
  const held = await cluster.during(new Lock(client, 'locks', 'a').acquire());
  await cluster.pass(40_000, 50);
  expect([held.signal.aborted, seen.statuses]).toEqual([false, []]);
  minDelayMs = 0;
});

test('an idle page fetches the members when they have changed', async () => {
  const { cluster, countRequests } = await start({ ids: 'a' });
  await cluster.during(cluster.node('a').remove('c'));
  expect((await countRequests(12_000)).others).toBeGreaterThan(0);
});
