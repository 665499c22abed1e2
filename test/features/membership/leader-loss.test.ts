/** The real cluster of `npm test`. `failover.process.test.ts` has the harder cases. */
import { expect, it, onTestFinished } from 'vitest';
import { ProcessCluster } from '../../support/process-cluster.js';

it('three processes continue after the leader is killed', async () => {
  const cluster = await ProcessCluster.start();
  onTestFinished(() => cluster.close());
  const users = await cluster.users();
  await users.set('before', '1');
  await (await cluster.leader()).kill();
  await users.set('after', '2');
  expect(await users.get('before')).toBe('1');
});
