import { entities } from 'decoraft/server';
import { expect, onTestFinished, test } from 'vitest';
import { call } from '../swarm/feature.js';
import { type Contents, Hoard } from './hoard.js';
import { POLL, SecureCluster } from './secure-cluster.js';

test('timers that repeat themselves use up the time of their user, while the work of others continues', async () => {
  const cluster = new SecureCluster();
  onTestFinished(() => cluster.close());
  const machines = { hoards: entities(Hoard) };
  await cluster.startAll({ machines, quotas: ({ id }) => ({ workMs: id === 'eve' ? 20 : 200 }) }, ['a']);
  const open = async (id: string) => {
    const { client } = await cluster.connect({ token: await cluster.createToken(id) });
    return call(client, 'hoards', id);
  };
  const { server } = await cluster.findLeader();
  const getDelayMs = (id: string): number => server.getAccount({ id, roles: [] })!.getDelayMs();
  const [ada, eve] = [await open('ada'), await open('eve')];
  await eve.run('spin', 1_000_000, 2, 0);
  await expect.poll(() => getDelayMs('eve'), POLL).toBeGreaterThan(500);
  for (let round = 0; round < 20; round++) await ada.run('post', 'ada', 40);
  await expect.poll(async () => (await ada.read<Contents>('read')).received.length, POLL).toBe(800);
  expect(cluster.log).not.toMatch(/a user waits.*"ada"/);
  await cluster.nodes.get('a')!.close();
});
