import { ValueClient } from '@decoraft/collections/client';
import { expect, test } from 'vitest';
import { startRig } from './rig.js';

const MEGABYTE = 'x'.repeat(1_000_000);

/** @param reachable The only nodes that the client can reach, as behind a load balancer. */
async function startSlowLink(bytesPerSecond: number, reachable = 'a', sessionTimeoutMs = 30_000) {
  const { cluster, connect } = await startRig();
  const fast = new ValueClient<string>((await connect()).client, 'value');
  const addresses = reachable.split('').map((id) => cluster.address(id));
  const { client, links } = await connect({ sessionTimeoutMs }, addresses);
  for (const id of 'abc') if (!reachable.includes(id)) links.refuse(cluster.address(id));
  const slow = new ValueClient<string>(client, 'value', { timeoutMs: 60_000 });
  await cluster.during(slow.set(''));
  links.bytesPerSecond = bytesPerSecond;
  return { cluster, fast, links, slow };
}

// 25 s is longer than an attempt, and than the keep-alive of the connection.
test.each(['a', 'b'])('a write that takes 25 s to reach %s succeeds, and is sent once', async (node) => {
  const { cluster, fast, links, slow } = await startSlowLink(40_000, node);
  await cluster.during(slow.set(MEGABYTE));
  expect(await cluster.during(fast.get())).toBe(MEGABYTE);
  expect(links.sentBytes).toBeLessThan(1_100_000);
});

test('a read that takes 25 s succeeds, and so does a small call that waits behind it', async () => {
  const { cluster, fast, links, slow } = await startSlowLink(40_000);
  await cluster.during(fast.set(MEGABYTE));
  const reading = slow.get();
  await cluster.pass(100);
  await cluster.during(slow.compareAndSet('other', ''));
  expect(await reading).toBe(MEGABYTE);
  expect(links.sentBytes).toBeLessThan(1_100_000);
});

test('many reads that are slow only together succeed, and are sent once', async () => {
  const { cluster, fast, links, slow } = await startSlowLink(100_000);
  await cluster.during(fast.set('x'.repeat(20_000)));
  const reads = Array.from({ length: 50 }, (_, at) => slow.with({ timeoutMs: 60_000 + at }).get());
  await cluster.during(Promise.all(reads));
  expect(links.sentBytes).toBeLessThan(1_100_000);
});

test('an event that takes 10 s arrives', async () => {
  const { cluster, fast, slow } = await startSlowLink(100_000);
  let changes = 0;
  await cluster.during(slow.onChanged(() => void changes++));
  await cluster.during(fast.set(MEGABYTE));
  await cluster.until('the event has arrived', () => changes === 1);
});

test('a session outlives a write that takes longer than its timeout, through another node', async () => {
  const { cluster, slow } = await startSlowLink(100_000, 'abc', 5_000);
  await cluster.during(slow.set(MEGABYTE));
});

test('moving bytes do not extend the timeout of the call itself', async () => {
  const { cluster, fast, slow } = await startSlowLink(100_000);
  await cluster.during(fast.set(MEGABYTE));
  const reading = slow.with({ timeoutMs: 5_000 }).get();
  await expect(cluster.during(reading)).rejects.toMatchObject({ code: 'DeadlineExceeded' });
});
