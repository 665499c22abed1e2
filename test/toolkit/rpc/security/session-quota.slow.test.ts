import { expect, onTestFinished, test } from 'vitest';
import { POLL, SecureCluster } from './secure-cluster.js';

test('a session falls into doubt by the timeout of its quota, not by the one that it has requested', async () => {
  const cluster = new SecureCluster();
  onTestFinished(() => cluster.close());
  await cluster.startAll({ quotas: { sessionTimeoutMs: 5_000 } }, ['a']);
  const token = await cluster.createToken('ann', 'user');
  const { client, vault } = await cluster.connect({ token, sessionTimeoutMs: 600_000 });
  await vault.write('key', 'text');
  const signal = await client.confirmSession();
  await cluster.nodes.get('a')!.close();
  await expect.poll(() => signal.reason as unknown, POLL).toMatchObject({ code: 'Unavailable' });
});
