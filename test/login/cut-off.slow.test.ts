import { authMachines, createLoginToken, Logouts } from '@decoraft/better-auth/server';
import { connect } from 'decoraft/client';
import { afterAll, expect, it } from 'vitest';
import { SecureCluster } from '../toolkit/rpc/security/secure-cluster.js';
import { createAuth, signUp } from './support.js';

const POLL = { timeout: 60_000 };
const cluster = new SecureCluster();
afterAll(() => cluster.close());

it('a node without a majority answers users with Unavailable, and logs none of them out', async () => {
  const { secret } = cluster;
  const options = { machines: authMachines };
  await cluster.startAll(options);
  const leader = await cluster.findLeader();
  const [follower, other] = [...cluster.nodes.keys()].filter((id) => cluster.nodes.get(id) !== leader);
  const addresses = [cluster.peers[follower!]!];
  const { client: backend } = await cluster.connect({ secret }, addresses);
  const auth = createAuth(backend);
  const token = (await createLoginToken(auth, { headers: (await signUp(auth, 'ada')).headers, secret }))!;
  const { client: page } = await cluster.connect({ token: async () => token }, addresses);
  const resets: unknown[] = [];
  page.on('reset', (reset) => resets.push(reset));

  // After an election, the node still accepts her.
  await leader.close();
  await cluster.connect({ token }, addresses);
  expect(cluster.log).not.toContain('the logouts are outdated');

  await cluster.nodes.get(other!)!.close();
  await expect.poll(() => page.status, POLL).toBe('reconnecting');
  await expect(connect(addresses, { token, connectTimeoutMs: 1_000 })).rejects.toMatchObject({
    code: 'Unavailable',
  });
  expect(cluster.log).toContain('the logouts are outdated');

  // A node that starts now waits for the majority.
  const following = new Logouts().follow(backend);
  await cluster.start(other!, options);
  await following;
  await expect.poll(() => page.status, POLL).toBe('connected');
  expect(resets).toEqual([]);
}, 120_000);
