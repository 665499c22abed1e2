import { entities } from 'decoraft/server';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Workspace } from '../../../../packages/cli/test/command.js';
import { call } from '../../../rigs/swarm/feature.js';
import { type Contents, Hoard, Pile } from './hoard.js';
import { PATIENT, POLL, SecureCluster } from './secure-cluster.js';

test('timers that repeat themselves use up the time of their user, while the work of others continues', async () => {
  const cluster = new SecureCluster();
  onTestFinished(() => cluster.close());
  const machines = { hoards: entities(Hoard) };
  await cluster.startAll({ machines, quotas: ({ id }) => ({ workMs: id === 'eve' ? 20 : 300 }) }, ['a']);
  const open = async (id: string) => {
    const { client } = await cluster.connect({ token: await cluster.createToken(id) });
    // Eve waits 50 ms for each that is measured for her. On a busy computer, one pause exceeds the default timeout.
    return call(client, 'hoards', id).with(PATIENT);
  };
  const { server } = await cluster.findLeader();
  const getDelayMs = (id: string): number => server.getAccount({ id, roles: [] })!.getDelayMs();
  const [ada, eve] = [await open('ada'), await open('eve')];
  await eve.run('spin', 1_000_000, 2, 0);
  await expect.poll(() => getDelayMs('eve'), POLL).toBeGreaterThan(500);
  for (let round = 0; round < 5; round++) await ada.run('post', 'ada', 40);
  await expect.poll(async () => (await ada.read<Contents>('read')).received.length, POLL).toBe(200);
  expect(cluster.log).not.toMatch(/a user waits.*"ada"/);
});

test('the messages of a user run although it is always above its quota of time', async () => {
  const cluster = new SecureCluster();
  onTestFinished(() => cluster.close());
  await cluster.startAll({ machines: { hoards: entities(Hoard) } }, ['a']);
  const open = async (id: string) =>
    call((await cluster.connect({ token: await cluster.createToken(id) })).client, 'hoards', 'room');
  const [ada, bob] = [await open('ada'), await open('bob')];
  const account = (await cluster.findLeader()).server.getAccount({ id: 'bob', roles: [] })!;
  // As if a waiting request took each moment without a delay.
  Object.assign(account, { getDelayMs: () => 5, whenReady: () => undefined });
  await bob.run('post', 'room', 100);
  await expect.poll(async () => (await ada.read<Contents>('read')).received.length, POLL).toBe(100);
});

test('a user cannot take the last space of single machines from the others', async () => {
  const cluster = new SecureCluster();
  onTestFinished(() => cluster.close());
  await cluster.startAll({ machines: { pile: new Pile() }, settings: { maxSnapshotBytes: 100_000 } }, ['a']);
  const open = async (id: string) =>
    call((await cluster.connect({ token: await cluster.createToken(id) })).client, 'pile');
  const [ada, eve] = [await open('ada'), await open('eve')];
  await eve.run('add', 'x'.repeat(19_500), 1);
  await expect
    .poll(() => eve.run('add', 'x', 50).catch(String), POLL)
    .toMatch(/Overloaded.*"eve" has used its share/);
  await ada.run('add', 'x', 50);
  vi.stubEnv('DECORAFT_SECRET', cluster.secret);
  onTestFinished(() => void vi.unstubAllEnvs());
  const { output } = await new Workspace().run(
    'user',
    'usage',
    '--addresses',
    (await cluster.findLeader()).address,
  );
  expect(output).toMatch(/^PRINCIPAL .*\neve +main +0 +0 +19,9\d\d .*\nada +main +0 +0 +66 /);
  await eve.run('clear');
  await expect.poll(() => eve.run('add', 'x', 5_000).catch(String), POLL).toBeUndefined();
});
