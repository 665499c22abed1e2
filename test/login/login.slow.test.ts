/** Better Auth, a node and the connections of pages together. */
import { authMachines, createLoginToken, Logouts } from '@decoraft/better-auth/server';
import { createAuthMiddleware } from 'better-auth/api';
import { connect } from 'decoraft/client';
import { Eraser } from 'decoraft/features/erasure';
import {
  ClusterAdmin,
  createSecret,
  createToken,
  entities,
  type NodeOptions,
  startNode,
} from 'decoraft/server';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { createAppClient } from '../../packages/better-auth/src/generated/client.js';
import { freePeers } from '../support/node-process.js';
import { HandbookClient } from './generated/handbook.client.js';
import { Handbook } from './generated/operations.js';
import { Rooms } from '../node/plain-servers/generated/operations.js';
import { RoomsClient } from '../node/plain-servers/generated/rooms.client.js';
import { createRequest, STREAM } from '../features/http/support.js';
import { createAuth, getCredentials, signUp, toRequestHeaders } from './support.js';

const secret = createSecret();
const node = await startNode({
  id: 'a',
  peers: await freePeers(['a']),
  secret,
  dataDir: ':memory:',
  machines: { handbooks: entities(Handbook), ...authMachines },
  logger: { log: () => undefined },
});
const cluster = await connect([node.address], {
  token: await createToken({ secret, id: 'web', roles: ['decoraft:backend'] }),
});
const auth = createAuth(cluster);
afterAll(() => cluster.close().then(() => node.close()));

/** Connects like a page that keeps its first token, and watches a handbook. */
async function openPage(headers: Headers, organization: string) {
  const token = (await createLoginToken(auth, { headers, secret }))!;
  const connection = await connect([node.address], { token });
  onTestFinished(() => connection.close());
  const handbook = HandbookClient.entities(connection, 'handbooks').get(organization);
  const query = handbook.live.read();
  query.subscribe(() => undefined);
  await expect.poll(() => query.getSnapshot().status).toBe('live');
  return { connection, handbook, query, token };
}

async function createOwner(name: string) {
  const user = await signUp(auth, name);
  const { id } = await auth.api.createOrganization({ headers: user.headers, body: { name, slug: name } });
  return { ...user, organizationId: id, page: await openPage(user.headers, id) };
}

async function expectLockedOut({ handbook, query, token }: Awaited<ReturnType<typeof openPage>>) {
  await expect.poll(() => query.getSnapshot().status, { timeout: 10_000 }).not.toBe('live');
  await expect(handbook.read()).rejects.toThrow('Unauthenticated');
  await expect(connect([node.address], { token })).rejects.toThrow('is revoked');
}

/** Counts the runs of the handbooks' queries and of their access rule. */
async function countLiveRuns(): Promise<number> {
  const metrics = await node.monitor.collectMetrics();
  const lines = [...metrics.matchAll(/^decoraft_method_runs_total\{.*handbooks.*\} (\d+)/gm)];
  return lines.reduce((sum, [, runs]) => sum + Number(runs), 0);
}

it('updates a live query for a new name and for a removal, but not for other logins', async () => {
  const { headers, organizationId, page } = await createOwner('ada');
  const bob = await signUp(auth, 'bob');
  const member = await auth.api.addMember({ body: { userId: bob.id, organizationId, role: 'member' } });
  await page.handbook.write('Be kind');
  const { handbook, query } = await openPage(bob.headers, organizationId);
  await auth.api.updateUser({ headers, body: { name: 'Ada L.' } });
  await expect.poll(() => [query.current?.author, page.query.current?.author]).toEqual(['Ada L.', 'Ada L.']);

  const runs = await countLiveRuns();
  expect(runs).toBeGreaterThan(0);
  const stranger = await signUp(auth, 'stranger');
  await auth.api.createOrganization({ headers: stranger.headers, body: { name: 'other', slug: 'other' } });
  await auth.api.signInEmail({ body: getCredentials('bob') });
  await auth.api.signOut({ headers: stranger.headers });
  expect(await countLiveRuns()).toBe(runs);

  await auth.api.removeMember({ headers, body: { memberIdOrEmail: member.id, organizationId } });
  await expect(handbook.read()).rejects.toThrow('PermissionDenied');
  await expect.poll(() => query.getSnapshot().error?.code).toBe('PermissionDenied');
});

it('ends the access of a page at its logout, but not that of another device', async () => {
  const { headers, organizationId, page } = await createOwner('cleo');
  const second = await auth.api.signInEmail({ body: getCredentials('cleo'), returnHeaders: true });
  const phone = await openPage(toRequestHeaders(second.headers), organizationId);

  await auth.api.signOut({ headers });
  expect(await createLoginToken(auth, { headers, secret })).toBeUndefined();
  await expectLockedOut(page);
  await phone.handbook.write('Still here');
});

it('ends the oldest login of a user who has too many, and stores only the start of her header', async () => {
  const { id, page } = await createOwner('gil');
  const headers = { 'user-agent': 'x'.repeat(15_000) };
  const logIn = () => auth.api.signInEmail({ body: getCredentials('gil'), headers });
  await Promise.all(Array.from({ length: 20 }, logIn));
  const sessions = await (await auth.$context).internalAdapter.listSessions(id);
  expect(sessions.map(({ userAgent }) => userAgent!.length)).toEqual(Array(20).fill(256));
  await expectLockedOut(page);
});

it('refuses a sign-in whose password has changed while it was verified', async () => {
  const { headers } = await signUp(auth, 'ida');
  const { password } = getCredentials('ida');
  const body = { currentPassword: password, newPassword: 'battery staple', revokeOtherSessions: true };
  const thief = createAuth(cluster, { beforeVerify: () => auth.api.changePassword({ headers, body }) });
  await expect(thief.api.signInEmail({ body: getCredentials('ida') })).rejects.toThrow(
    'password has changed',
  );
  await auth.api.signInEmail({ body: { ...getCredentials('ida'), password: body.newPassword } });
});

it('leaves a new member no second invitation, and no second membership', async () => {
  const { headers, id: inviterId, organizationId } = await createOwner('jo');
  const guest = await signUp(auth, 'kim');
  const body = { organizationId, email: getCredentials('kim').email, role: 'member' } as const;
  const { expiresAt, id } = await auth.api.createInvitation({ headers, body });
  // Two requests at the same moment can both create one.
  const { adapter } = await auth.$context;
  const data = { ...body, expiresAt, inviterId, status: 'pending' };
  await adapter.create({ model: 'invitation', data });

  await auth.api.acceptInvitation({ headers: guest.headers, body: { invitationId: id } });
  expect(await auth.api.listInvitations({ headers, query: { organizationId } })).toMatchObject([
    { id, status: 'accepted' },
  ]);
  const member = { organizationId, userId: guest.id, role: 'owner', createdAt: new Date() };
  await expect(adapter.create({ model: 'member', data: member })).rejects.toThrow('unique constraint');
});

it('gives no token to a session that a plug-in has made up, as the one for API keys does', async () => {
  const { headers } = await signUp(auth, 'hal');
  const login = (await auth.api.getSession({ headers }))!;
  const madeUp = { ...login, session: { ...login.session, id: 'the ID of a key' } };
  const hook = { matcher: () => true, handler: createAuthMiddleware(async () => madeUp) };
  const withKeys = createAuth(cluster, { plugin: { id: 'keys', hooks: { before: [hook] } } });
  expect(await withKeys.api.getSession({ headers })).toEqual(madeUp);
  expect(await createLoginToken(withKeys, { headers, secret })).toBeUndefined();
});

it.each([
  { change: 'nothing', role: 'owner', isValid: true },
  { change: 'removal', role: 'member', isValid: false },
  { change: 'ban', role: 'member', isValid: false },
  { change: 'member', role: 'member', isValid: false },
  { change: 'admin', role: 'owner', isValid: false },
  { change: 'admin', role: 'member', isValid: true },
] as const)(
  "an owner's invitation of a new $role after $change: $isValid",
  async ({ change, isValid, role }) => {
    const [owner, sender, guest] = ['owner', 'sender', 'guest'].map((name) => `${name}-${change}-${role}`);
    const { headers, organizationId } = await createOwner(owner!);
    const [inviter, invitee] = [await signUp(auth, sender!), await signUp(auth, guest!)];
    const member = await auth.api.addMember({ body: { userId: inviter.id, organizationId, role: 'owner' } });
    const body = { organizationId, email: getCredentials(guest!).email, role };
    const { id } = await auth.api.createInvitation({ headers: inviter.headers, body });

    if (change === 'removal')
      await auth.api.removeMember({ headers, body: { memberIdOrEmail: member.id, organizationId } });
    if (change === 'ban')
      await (await auth.$context).internalAdapter.updateUser(inviter.id, { banned: true });
    if (change === 'member' || change === 'admin')
      await auth.api.updateMemberRole({
        headers,
        body: { memberId: member.id, organizationId, role: change },
      });

    expect(await auth.api.listInvitations({ headers, query: { organizationId } })).toHaveLength(
      Number(isValid),
    );
    // A promotion does not bring it back.
    if (change === 'member' || change === 'admin')
      await auth.api.updateMemberRole({
        headers,
        body: { memberId: member.id, organizationId, role: 'owner' },
      });
    const accepting = auth.api.acceptInvitation({ headers: invitee.headers, body: { invitationId: id } });
    expect(await accepting.then(() => 'joined', String)).toMatch(isValid ? 'joined' : 'Invitation not found');
  },
);

it('follows the logouts in a placed group too, and keeps a rule of the application', async () => {
  await using other = await startNode({
    id: 'a',
    peers: await freePeers(['a']),
    secret,
    dataDir: ':memory:',
    machines: {},
    groups: { login: () => ({ machines: authMachines }) },
    isRevoked: ({ id }) => id === 'eve',
    logger: { log: () => undefined },
  });
  await using backend = await connect([other.address], { secret });
  const own = createAuth(backend.group('login'));
  const { headers } = await signUp(own, 'ada');
  const token = (await createLoginToken(own, { headers, secret }))!;
  const open = (given: string) =>
    connect([other.address], { token: given }).then((page) => page.close(), String);
  expect(await open(token)).toBeUndefined();
  expect(await open(await createToken({ secret, id: 'eve' }))).toMatch('revoked');
  await own.api.signOut({ headers });
  await expect.poll(() => open(token), { timeout: 20_000 }).toMatch('revoked');
});

it('refuses the tokens of logins until it has loaded the logouts', () => {
  const principal = { id: 'ada', roles: [] };
  const { isRevoked } = new Logouts();
  expect(() => isRevoked(principal, { id: 'better-auth:s', issuedAtMs: 0 })).toThrow('logouts.follow');
  expect(isRevoked(principal, { id: 'another', issuedAtMs: 0 })).toBe(false);
});

describe.each([
  ['a plain server', { machines: false }],
  ['a node without authMachines', { id: 'b', dataDir: ':memory:', machines: {} }],
] as const)('%s', (_, host) => {
  async function serve(isRevoked?: Logouts['isRevoked']) {
    const common = { listen: '127.0.0.1:0', secret, logger: { log: () => undefined }, isRevoked };
    const server = await startNode({ ...host, ...common, services: { rooms: new Rooms() } } as NodeOptions);
    onTestFinished(() => server.close());
    const open = async (token: string) => {
      const connection = await connect([server.address], { token });
      onTestFinished(() => connection.close());
      return new RoomsClient(connection, 'rooms');
    };
    const send = (token: string, path: string, body?: object) => {
      const headers = { authorization: `Bearer ${token}`, ...STREAM };
      return server.http.fetch(createRequest(`http://localhost/api/rooms/${path}`, body, headers));
    };
    return { open, send };
  }

  async function logIn() {
    const { headers } = await signUp(auth, `user-${crypto.randomUUID()}`);
    return { headers, token: (await createLoginToken(auth, { headers, secret }))! };
  }

  it('refuses the token of a login unless it follows the logouts, and takes other tokens', async () => {
    const { open, send } = await serve();
    const { token } = await logIn();
    await expect(open(token)).rejects.toThrow(
      /^Unauthenticated: .*neither authMachines nor isRevoked.*Logouts/,
    );
    const refused = await send(token, 'move', { room: 'a', x: 1 });
    expect([refused.status, await refused.text()]).toEqual([401, expect.stringContaining('Logouts')]);
    const other = await createToken({ secret, id: 'job' });
    expect(await (await open(other)).move('a', 1)).toBe('job');
    expect((await send(other, 'move', { room: 'a', x: 1 })).status).toBe(200);
  });

  it('ends the calls and subscriptions of an ended login with Logouts', async () => {
    const logouts = new Logouts();
    const { open, send } = await serve(logouts.isRevoked);
    await logouts.follow(cluster);
    const { headers, token } = await logIn();
    const moves = (await open(token)).onMoved('a');
    await moves.ready;
    const ending = Array.fromAsync(moves).catch(() => 'failed');
    const reading = (await send(token, 'onMoved?room=a')).text();
    await auth.api.signOut({ headers });
    expect([await ending, await reading]).toEqual(['failed', expect.stringContaining('event: problem')]);
    await expect(open(token)).rejects.toThrow('revoked');
    expect((await send(token, 'move', { room: 'a', x: 1 })).status).toBe(401);
  });
});

it('gives a token the chosen roles, and no longer life than its session', async () => {
  const { headers, sessionToken } = await signUp(auth, 'dora');
  const expiresAt = new Date(Date.now() + 60_000);
  await (await auth.$context).internalAdapter.updateSession(sessionToken, { expiresAt });
  const token = await createLoginToken(auth, {
    headers,
    secret,
    getRoles: ({ user }) => user.role?.split(',') ?? [],
  });
  const claims = JSON.parse(Buffer.from(token!.split('.')[1]!, 'base64url').toString());
  expect(claims.roles).toEqual(['user']);
  expect(claims.exp * 1_000).toBeLessThan(expiresAt.getTime() + 10_000);
});

it('gives machines a name as a string, whatever its user has sent', async () => {
  const { headers, page } = await createOwner('mallory');
  const rename = (name: unknown) => auth.api.updateUser({ headers, body: { name: name as string } });
  await rename(5);
  await expect(rename(null)).rejects.toThrow('user.name is required');
  await page.handbook.write('Hello');
  expect((await page.handbook.read()).author).toBe('5');
});

it('lets no user read or change the store', async () => {
  const { id, page } = await createOwner('eve');
  const { authLogouts, authRecords, authStore } = createAppClient(page.connection);
  const calls = [
    () => authRecords.get(`user/${id}`).read(),
    () => authRecords.byValue({ limit: 1 }),
    () => authStore.find({ model: 'user', where: [] }, undefined),
    () => authLogouts.listLogouts(0),
    () => authStore.write([]),
  ];
  for (const call of calls) await expect(call()).rejects.toThrow('PermissionDenied');
});

it('erases the records of a user, ends her access, and frees her address', async () => {
  const { id, page } = await createOwner('fay');
  const admin = new ClusterAdmin({ addresses: [node.address], secret });
  onTestFinished(() => admin.close());
  const listModels = async () => {
    const keys: string[] = [];
    for await (const item of new Eraser(admin, { principal: id }).export())
      if (item.kind === 'entity') keys.push(item.key);
    // The key of her copy begins with the ID of the team.
    return keys.map((key) =>
      key.endsWith(`/${id}`) && !key.startsWith('user/') ? 'copy' : key.split('/')[0],
    );
  };
  expect(await listModels()).toEqual(['account', 'member', 'session', 'user', 'copy']);
  let exported = '';
  for await (const item of new Eraser(admin, { principal: id }).export()) exported += JSON.stringify(item);
  for (const field of ['password', 'token']) expect(exported).toContain(`"${field}":"[secret]"`);

  expect((await new Eraser(admin, { principal: id }).erase()).failedCleanups).toEqual([]);
  expect(await listModels()).toEqual([]);
  await expect.poll(() => page.connection.status, { timeout: 10_000 }).not.toBe('connected');
  await expectLockedOut(page);
  await signUp(auth, 'fay');
});
