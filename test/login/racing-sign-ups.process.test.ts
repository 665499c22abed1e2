import { connect } from 'decoraft/client';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { ProcessCluster } from '../support/process-cluster.js';
import { createAuth, getCredentials } from './support.js';

const RACERS = 30;

let cluster: ProcessCluster;
beforeAll(async () => {
  cluster = await ProcessCluster.start({ program: [fileURLToPath(new URL('node.mjs', import.meta.url))] });
});
afterAll(() => cluster.close());

it.each([
  { name: 'calm', kills: 'no node' },
  { name: 'early', kills: 'the leader while their commits are in flight' },
  { name: 'late', kills: 'the leader when the first has its response' },
])('one of 30 racing sign-ups wins, with kill -9 of $kills', async ({ name }) => {
  cluster.startAll();
  await Promise.all(cluster.nodes.map((node) => node.whenReady()));
  const leader = await cluster.leader();
  // No sign-up commits before all have found the address free.
  const waiting: (() => void)[] = [];
  const waitForAll = () =>
    new Promise<void>((resolve) => {
      if (waiting.push(resolve) < RACERS) return;
      for (const resume of waiting) resume();
      if (name === 'early') setImmediate(() => setImmediate(() => void leader.kill()));
    });
  const connections = await Promise.all(cluster.nodes.map(() => connect(cluster.addresses)));
  for (const connection of connections) onTestFinished(() => connection.close());
  const servers = connections.map((connection) => createAuth(connection, { beforeHash: waitForAll }));
  const getBody = (racer: number) => ({ ...getCredentials(name), password: `password ${racer}` });

  const requests = Array.from({ length: RACERS }, (_, racer) =>
    servers[racer % servers.length]!.api.signUpEmail({ body: getBody(racer), asResponse: true }),
  );
  if (name === 'late') await Promise.race(requests).then(() => leader.kill());
  const statuses = (await Promise.all(requests)).map(({ status }) => status);

  expect(leader.wasKilled).toBe(name !== 'calm');
  expect(statuses.filter((status) => status !== 422)).toEqual([200]);
  const { adapter } = await servers[0]!.$context;
  const counts = await Promise.all(['user', 'account', 'session'].map((model) => adapter.count({ model })));
  expect(counts).toEqual([1, 1, 1]);
  await servers[0]!.api.signInEmail({ body: getBody(statuses.indexOf(200)) });
  for (const model of ['session', 'account', 'user']) await adapter.deleteMany({ model, where: [] });
});
