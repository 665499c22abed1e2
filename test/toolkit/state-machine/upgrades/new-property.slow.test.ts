import { expect, it, onTestFinished } from 'vitest';
import { createRequest, readReply } from '../../../features/http/support.js';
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

it('over HTTP, a node with a new property refuses only the calls that have it, whatever its type of result', async () => {
  const older = createBuild('notes', { parameters: ['{ text: string }'], result: '{ a: number }' }, { a: 1 });
  const newer = createBuild('notes', {
    parameters: ['{ text: string; owner?: string }'],
    result: '{ a: number; b: number }',
  });
  defineRelease(older.Machine);
  defineRelease(newer.Machine, older.Machine);
  let build = older;
  const cluster = await VirtualCluster.start({}, { machines: () => ({ notes: new build.Machine() }) });
  onTestFinished(() => cluster.close());
  await cluster.during(older.call(await cluster.connect(), older, 'command', [{ text: 'a' }]));
  older.takeRuns();
  build = newer;
  await cluster.closeNode('c');
  await cluster.startNode('c');
  await cluster.leadBy('a');
  const post = async (method: string, value0: object): Promise<unknown> => {
    const request = createRequest(`http://localhost/api/notes/${method}`, { value0 });
    return (await cluster.during(readReply(cluster.assembled('c').http.fetch(request)))).body;
  };

  for (const method of ['write', 'read'])
    expect(await post(method, { text: 'a', owner: 'ada' })).toMatchObject({ code: 'SchemaMismatch' });
  expect(older.takeRuns().hasStarted).toBe(false);
  for (const method of ['write', 'read']) expect(await post(method, { text: 'a' })).toEqual({ a: 1 });
});
