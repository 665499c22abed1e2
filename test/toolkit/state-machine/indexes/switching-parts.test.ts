import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { entities } from 'decoraft/server';
import { expect, it, onTestFinished, vi } from 'vitest';
import { MOVES, SplitCluster, STAYS } from '../../../features/split/support.js';
import { Ranked, ScoreClient } from './scores.js';
import { listEntities } from './support.js';

it('a call of an index waits within its deadline until all parts have switched', async () => {
  const cluster = await SplitCluster.create('abc', {
    groups: { chat: () => ({ machines: { rooms: entities(Ranked) } }) },
  });
  onTestFinished(() => cluster.close());
  const { chat } = await cluster.connectToRooms();
  const scores = ScoreClient.entities(chat, 'rooms', { timeoutMs: 5_000 });
  await cluster.during(Promise.all([scores.get(STAYS).add(1), scores.get(MOVES).add(2)]));
  await cluster.split();
  // A real switch is too short for a test, so the pages of one part get another ID.
  const spies = cluster.replicas('chat--2').map(({ groupStatus }) => {
    const { queries } = groupStatus.node!.replica;
    const run = queries.run.bind(queries);
    return vi
      .spyOn(queries, 'run')
      .mockImplementation((...args) =>
        encodeValue({ ...(decodeValue(run(...args)) as object), id: 'older' }),
      );
  });
  await expect(cluster.during(scores.ranking({ limit: 9 }))).rejects.toThrow('has not reached all parts');

  const listed = scores.ranking({ limit: 9 }).then(listEntities, String);
  await cluster.pass(2_000);
  for (const spy of spies) spy.mockRestore();
  expect(await cluster.during(listed)).toEqual([STAYS, MOVES]);
});
