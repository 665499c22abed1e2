/** The login of a product that is open to the public: each caller pays for its own requests. */
import { authMachines } from '@decoraft/better-auth/server';
import type { NodeOptions } from 'decoraft/server';
import { expect, it, onTestFinished } from 'vitest';
import { Vault } from '../toolkit/rpc/security/generated/operations.js';
import { SecureCluster } from '../toolkit/rpc/security/secure-cluster.js';
import { createAuth, getCredentials, signUp } from './support.js';

const TOO_MANY = { statusCode: 429 };

async function start(options: Pick<NodeOptions, 'groupLimits' | 'isRevoked' | 'quotas'>) {
  const cluster = new SecureCluster();
  onTestFinished(() => cluster.close());
  await cluster.startAll({ machines: { ...authMachines, vault: new Vault() }, ...options }, ['a']);
  const token = await cluster.createToken('web', 'decoraft:backend');
  const { client } = await cluster.connect({ token, logger: { log: () => undefined } });
  return { auth: createAuth(client), cluster };
}

it('charges a user for her invitations, and still lets her log in and out', async () => {
  const { auth } = await start({
    quotas: ({ id }) => (id.startsWith('better-auth:') ? undefined : { entities: 4 }),
  });
  async function createOwner(name: string) {
    const { headers } = await signUp(auth, name);
    const { id } = await auth.api.createOrganization({ headers, body: { name, slug: name } });
    const invite = (guest: string) =>
      auth.api.createInvitation({
        headers,
        body: { organizationId: id, email: `${guest}@example.org`, role: 'member' },
      });
    return { headers, invite };
  }
  const [ada, eve] = [await createOwner('ada'), await createOwner('eve')];

  // Her organisation and her membership are the other two records.
  for (const guest of ['first', 'second']) await eve.invite(guest);
  await expect(eve.invite('third')).rejects.toMatchObject(TOO_MANY);
  await ada.invite('third');
  await auth.api.signInEmail({ body: getCredentials('eve') });
  await auth.api.signOut({ headers: eve.headers });
  expect(await auth.api.getSession({ headers: eve.headers, query: { disableCookieCache: true } })).toBeNull();
});

it('stops all sign-ups at the quota of one user, but no login or reset of a password', async () => {
  // A sign-up stores a user, an account and a session.
  const { auth } = await start({ quotas: { entities: 6 } });
  for (const name of ['ada', 'bob']) await signUp(auth, name);
  await expect(signUp(auth, 'cleo')).rejects.toMatchObject({ ...TOO_MANY, message: /new users/ });

  await auth.api.signInEmail({ body: getCredentials('ada') });
  const requestReset = () => auth.api.requestPasswordReset({ body: getCredentials('ada') });
  for (let count = 0; count < 6; count++) await requestReset();
  await expect(requestReset()).rejects.toMatchObject(TOO_MANY);
  await auth.api.signInEmail({ body: getCredentials('ada') });
});

it('signs up while other users hold all leases', async () => {
  const { auth, cluster } = await start({ groupLimits: { sessions: 10 } });
  await signUp(auth, 'ada');
  const connectUser = async (id: string) => cluster.connect({ token: await cluster.createToken(id, 'user') });
  const pages = await Promise.all(Array.from({ length: 12 }, (_, at) => connectUser(String(at))));
  // The leader only proposes its limits after its start.
  await expect
    .poll(async () => (await pages[0]!.client.info()).sessions?.limit, { timeout: 10_000 })
    .toBe(10);
  const leases = await Promise.allSettled(
    pages.map(({ client }) => client.confirmSession({ timeoutMs: 500 })),
  );
  expect(leases.map(({ status }) => status)).toContain('rejected');
  await signUp(auth, 'bob');
});
