import { GroupBackup } from 'decoraft/internal/features/backup';
import { expect, it, onTestFinished, vi } from 'vitest';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { Bucket } from './bucket.js';

it('a backup is a problem until its first snapshot has arrived, also if no upload has failed', async () => {
  const to = new Bucket();
  const put = to.put.bind(to);
  const { promise: arrival, resolve: arrive } = Promise.withResolvers<void>();
  vi.spyOn(to, 'put').mockImplementation((...args) => arrival.then(() => put(...args)));
  const cluster = await VirtualCluster.start({}, { backup: () => ({ to }) });
  onTestFinished(() => cluster.close());
  await cluster.leadBy('a');
  const listProblems = () => cluster.node('a').groupStatus.findPart(GroupBackup)!.findProblems();

  await cluster.pass(2_000);
  expect(listProblems()).toMatchObject([{ code: 'backup-behind' }]);
  arrive();
  await cluster.pass(5_000);
  expect(listProblems()).toEqual([]);
});
