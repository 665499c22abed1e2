/** A live query fails for the quota of its own user, but waits if other users have filled its node. */
import { expect, it } from 'vitest';
import { Arena } from '../../rpc/limits/arena.js';

/** A node serves 100,000 live queries, and each of these counts as 63. */
const LARGE_ARGUMENT = 'x'.repeat(16_000);

it('a live query above the quota of its user fails with a code that does not mean "try later"', async () => {
  const arena = await Arena.start({ quotas: { subscriptions: 1 } });
  const pool = (await arena.signIn('ada')).open();
  const queries = [pool.live.count('first'), pool.live.count('second')];
  for (const query of queries) query.subscribe(() => undefined);
  await arena.cluster.pass(500);
  expect(queries.map((query) => query.getSnapshot())).toMatchObject([
    { status: 'live' },
    { status: 'failed', error: { code: 'ResourceExhausted', data: { quota: 'liveQueries' } } },
  ]);
});

it('a live query waits while the queries of others fill its node', { tags: 'slow' }, async () => {
  const arena = await Arena.start({});
  const backend = (await arena.signIn('root,decoraft:admin')).open();
  const crowd = Array.from({ length: 1_450 }, (_, at) => backend.live.count(`${at}${LARGE_ARGUMENT}`));
  const stops = crowd.map((query) => query.subscribe(() => undefined));
  await arena.cluster.until('the node is full', () =>
    crowd.every((query) => query.getSnapshot().status === 'live'),
  );

  const query = (await arena.signIn('ada')).open().live.count('ada');
  const statuses: string[] = [];
  query.subscribe(({ status }) => statuses.push(status));
  await arena.cluster.pass(3_000);
  expect(statuses).toEqual([]);
  for (const stop of stops) stop();
  await arena.cluster.until('the query has a result', () => statuses.length > 0);
  expect(statuses).toEqual(['live']);
});
