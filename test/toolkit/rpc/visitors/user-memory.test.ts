/** The memory of all users, and the calls of a backend's users, in virtual time. */
import { expect, it, vi } from 'vitest';
import { collect } from '../../../support/streams.js';
import { startSite } from './site.js';

const LIMITS = { maxUserHeapBytes: 1_000_000 };
const EVICTION = 'closing the user that holds the most memory';

it('many viewers share one live result that would not fit for each of them', async () => {
  const { cluster, log, logIn } = await startSite({ limits: LIMITS });
  const values = [];
  for (let user = 0; user < 10; user++) {
    const own = collect((await logIn(`viewer-${user}`)).blog.live.print(200_000));
    await cluster.until('the viewer has a result', () => own.length > 0);
    values.push(...own);
  }
  expect(values.map((value) => String(value).length)).toEqual(Array(10).fill(200_000));
  expect(log.join()).not.toContain(EVICTION);
});

it('a user of a backend, who has no connection of her own, loses her streams to a lighter user', async () => {
  const { ada, cluster, log, logIn } = await startSite({
    limits: LIMITS,
    auth: ({ token = '' }) => ({ id: token, roles: token === 'backend' ? ['decoraft:backend'] : [] }),
  });
  const greedy = (await logIn('backend')).blog.with({ actAs: { id: 'mallory' } });
  const hoard = Array.from({ length: 10 }, (_, at) => collect(greedy.live.print(100_000 + at)));
  await cluster.until('all have a result', () => hoard.every((values) => values.length > 0));
  const values = collect(ada.blog.live.print(200_000));
  await cluster.until('she has a result', () => values.length > 0);
  expect(String(values[0])).toHaveLength(200_000);
  expect(log.join()).toContain(EVICTION);
});

it('users whose clients reconnect stop evicting each other', async () => {
  const { cluster, log, logIn } = await startSite({ limits: LIMITS });
  for (let user = 0; user < 8; user++) {
    const { blog } = await logIn(`user-${user}`);
    for (let at = 0; at < 8; at++) blog.live.print(100_000 + 8 * user + at).subscribe(() => undefined);
    await cluster.pass(100);
  }
  await cluster.pass(12_000, 50);
  const countEvictions = () => log.filter((line) => line.includes(EVICTION)).length;
  const settledCount = countEvictions();
  const { blog } = await logIn('honest');
  for (let round = 0; round < 7; round++) {
    await cluster.pass(10_000, 100);
    expect(await cluster.during(blog.print(50_000))).toHaveLength(50_000);
  }
  expect(settledCount).toBeGreaterThan(0);
  expect(countEvictions()).toBe(settledCount);
});

it('a refused result is not computed again until it may fit, even for a new connection', async () => {
  const { cluster, logIn, node } = await startSite({ quotas: { keptBytes: 250_000 } });
  using watch = vi.spyOn(node.raft.groupStatus.replica, 'watch');
  const first = await logIn('eve');
  const stop = first.blog.live.print(200_000).subscribe(() => undefined);
  await cluster.pass(100);
  for (let count = 0; count < 3; count++) {
    const { blog, client } = await logIn('eve');
    blog.live.print(100_000).subscribe(() => undefined);
    await cluster.pass(2_000, 50);
    await cluster.during(client.close());
  }
  expect(watch).toHaveBeenCalledTimes(2);
  const query = first.blog.live.print(100_000);
  query.subscribe(() => undefined);
  await cluster.pass(100);
  expect(query.getSnapshot().error?.code).toBe('ResourceExhausted');
  stop();
  await cluster.pass(1_500, 50);
  expect(query.getSnapshot().value).toHaveLength(100_000);
});
