import { expect, it, onTestFinished } from 'vitest';
import { defineRelease } from '../../../support/releases.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { createBuild } from './typed-builds.js';

it('a query with a new property is refused until the last member has it, and then works at once', async () => {
  const older = createBuild('notes', { parameters: ['{ text: string }'] });
  const newer = createBuild('notes', { parameters: ['{ text: string; owner?: string }'] });
  defineRelease(older.Machine);
  defineRelease(newer.Machine, older.Machine);
  let build = older;
  const cluster = await VirtualCluster.start({}, { machines: () => ({ notes: new build.Machine() }) });
  onTestFinished(() => cluster.close());
  const connection = await cluster.connect();
  await cluster.during(older.call(connection, older, 'command', [{ text: 'a' }]));
  const restart = async (id: string, pauseMs: number): Promise<void> => {
    await cluster.closeNode(id);
    await cluster.startNode(id);
    await cluster.pass(pauseMs, 50);
  };
  const filter = { text: 'a', owner: 'ada' };
  const read = () => cluster.during(newer.call(connection, newer, 'query', [filter]));

  build = newer;
  for (const id of ['a', 'b']) await restart(id, 2_000);
  await cluster.leadBy('a');
  await expect(read()).rejects.toThrow(
    'argument 1 (value0.owner): present in the client, not accepted on the node',
  );
  // By now, the leader only queries the members every few seconds.
  await cluster.pass(9_000, 50);
  await restart('c', 500);
  await read();
  expect(newer.takeRuns().received).toEqual([[filter]]);
});
