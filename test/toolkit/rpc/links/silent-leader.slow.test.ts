import { Lock, ValueClient } from '@decoraft/collections/client';
import type { Clock } from 'decoraft/internal/base';
import { expect, onTestFinished, test, vi } from 'vitest';
import { startRig } from './rig.js';

const SHORT = { sessionTimeoutMs: 5_000 };

test('a client that only reaches the followers keeps its lock, and only one command is slow', async () => {
  const { addresses, cluster, connect, measure } = await startRig();
  const [holder, writer] = [await connect(SHORT), await connect(SHORT)];
  const held = await cluster.during(new Lock(holder.client, 'locks', 'a').acquire());
  const value = new ValueClient<number>(writer.client, 'value');
  await cluster.during(value.set(0));
  for (const { links } of [holder, writer]) links.silence(addresses.a);
  const durationsMs: number[] = [];
  for (let round = 0; round < 60; round++) {
    durationsMs.push(await measure(value.set(round)));
    await cluster.pass(500);
  }
  expect(durationsMs.filter((durationMs) => durationMs > 1_000)).toHaveLength(1);
  expect(held.signal.aborted).toBe(false);
  expect(await cluster.during(held.release())).toBe(true);
});

test('a waiter that only reaches the followers gets its lock', async () => {
  const { addresses, cluster, connect, measure } = await startRig();
  const [holder, waiter] = [await connect(), await connect()];
  const held = await cluster.during(new Lock(holder.client, 'locks', 'a').acquire());
  const waiting = new Lock(waiter.client, 'locks', 'a').acquire();
  await cluster.pass(1_000);
  waiter.links.silence(addresses.a);
  await cluster.during(held.release());
  expect(await measure(waiting)).toBeLessThan(5_000);
});

test.each(['no node', 'only a deposed leader'])(
  'a holder that reaches %s is in doubt before the next one gets the lock',
  async (reached) => {
    // The leader needs up to two election timeouts to step down, and the followers need one to replace it.
    const { addresses, cluster, connect, isolateLeader } = await startRig({ tickMs: 200 });
    const [holder, next] = [await connect(SHORT), await connect()];
    next.links.refuse(addresses.a);
    const held = await cluster.during(new Lock(holder.client, 'locks', 'a').acquire());
    const waiting = new Lock(next.client, 'locks', 'a').acquire().then(() => held.signal.reason as unknown);
    await cluster.pass(1_000);
    holder.links.silence(addresses.b, addresses.c);
    if (reached === 'no node') holder.links.silence(addresses.a);
    else isolateLeader();
    // Nothing is confirmed from now on.
    await cluster.pass(4_510);
    expect(held.signal.aborted).toBe(true);
    expect(await cluster.during(waiting)).toMatchObject({ code: 'Unavailable' });
  },
);

test('a grant that a paused client reads after its session has expired is not handed to the caller', async () => {
  const { addresses, cluster, connect } = await startRig();
  let isPaused = false;
  const overdue: (() => void)[] = [];
  const clock: Clock = {
    now: () => cluster.clock.now(),
    monotonicMs: () => cluster.clock.monotonicMs(),
    after: (delayMs, run) => cluster.clock.after(delayMs, () => (isPaused ? overdue.push(run) : run())),
  };
  const [holder, late] = [await connect(), await connect({ ...SHORT, clock })];
  const held = await cluster.during(new Lock(holder.client, 'locks', 'a').acquire());
  const waiting = new Lock(late.client, 'locks', 'a').acquire().catch((thrown: unknown) => thrown);
  await cluster.pass(1_000);
  isPaused = true;
  late.links.silence(...Object.values(addresses));
  await cluster.during(held.release());
  await cluster.during(new Lock(holder.client, 'locks', 'a').acquire());
  late.links.heal();
  await cluster.pass(10);
  isPaused = false;
  for (const run of overdue) run();
  expect(await cluster.during(waiting)).toMatchObject({ code: 'SessionExpired' });
});

test('a session that was in doubt can be confirmed again', async () => {
  const { addresses, cluster, connect, from } = await startRig();
  const { client } = await connect(SHORT);
  await expect(client.confirmSession()).rejects.toMatchObject({ code: 'SessionExpired' });
  await cluster.during(new ValueClient<number>(client, 'value').set(1));
  const first = await cluster.during(client.confirmSession());
  for (const id of 'abc') from(id).silence(...Object.values(addresses));
  await cluster.until('the session is in doubt', () => first.aborted);
  const refused = cluster.during(client.confirmSession({ timeoutMs: 1_000 }));
  await expect(refused).rejects.toThrow('no leader has confirmed the session within 1000 ms');
  for (const id of 'abc') from(id).heal();
  const second = await cluster.during(client.confirmSession());
  expect(second.aborted).toBe(false);
  await cluster.during(client.close());
  expect(second.reason).toMatchObject({ code: 'Cancelled' });
});

test('a lock in doubt is released for its holder if the session survives an outage', async () => {
  const { addresses, cluster, connect, from } = await startRig();
  const lock = new Lock((await connect(SHORT)).client, 'locks', 'a');
  const held = await cluster.during(lock.acquire());
  // The collections use the global timers.
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  for (const id of 'abc') from(id).silence(...Object.values(addresses));
  await cluster.until('the lock is in doubt', () => held.signal.aborted);
  for (const id of 'abc') from(id).heal();
  expect(await cluster.during(lock.holder())).toMatchObject({ token: held.token });
  vi.advanceTimersByTime(10_000);
  await cluster.during(new Lock((await connect(SHORT)).client, 'locks', 'a').acquire());
  expect(await held.release()).toBe(false);
});
