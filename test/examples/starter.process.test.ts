/** The project of `decoraft init --react`, with the packages of this repository. `test/web/` tests its page. */
import { readFileSync } from 'node:fs';
import { request as createRequest, type IncomingMessage } from 'node:http';
import { createConnection } from 'node:net';
import { text } from 'node:stream/consumers';
import { connect, webSocketDialer } from 'decoraft/client';
import { stableHash } from 'decoraft/internal/base';
import { expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { Running, Workspace } from '../../packages/cli/test/command.js';
import { createMailer } from '../../packages/cli/templates-react/src/server/mail.js';
import { freePeers } from '../support/node-process.js';

const ORIGIN = 'http://app.example.org';
const PROXY = '127.0.0.2';

it.each([undefined, 'development', 'production'])(
  'a server with NODE_ENV=%s prints no mail',
  async (mode) => {
    const warn = vi.spyOn(console, 'warn').mockReturnValue();
    onTestFinished(() => {
      warn.mockRestore();
      vi.unstubAllEnvs();
    });
    vi.stubEnv('NODE_ENV', mode).stubEnv('SMTP_URL', undefined);
    expect(await createMailer()).toBeUndefined();
    expect(warn).toHaveBeenCalledWith(expect.stringContaining('set SMTP_URL'));
  },
);

it('the React starter compiles, passes its tests, and admits only the holder of an invitation', async () => {
  const project = new Workspace();
  expect(await project.run('init', '--react')).toMatchObject({ code: 0, errors: '' });
  expect(await project.install().run('generate')).toMatchObject({ code: 0, errors: '' });
  // This repository lacks the React plugin of vite.config.ts, which the tests do not need.
  project.write(
    'vitest.config.ts',
    'export default { ssr: { external: true }, test: { testTimeout: 90_000, server: { deps: { external: [/packages/] } } } };',
  );
  for (const args of [['node_modules/typescript-7/bin/tsc'], ['node_modules/vitest/vitest.mjs', 'run']]) {
    const { code, errors, output } = await new Running(project.root, args).finished;
    expect(code, output + errors).toBe(0);
  }

  const { server, url } = await startServer(project);
  const ada = await signUp(url, 'ada');
  const grace = await signUp(url, 'grace');
  const eve = await signUp(url, 'eve');
  const organizationId = await readId(ada('organization/create', { name: 'Red', slug: 'red' }));
  const invitee = { organizationId, email: 'grace@example.org', role: 'member' };
  const withdrawnId = await readId(ada('organization/invite-member', invitee));
  const invitationId = await readId(ada('organization/invite-member', invitee));

  // Any user could have signed up with Grace's address, so no route may show the ID of her invitation.
  expect((await grace('organization/list-user-invitations')).status).toBe(404);
  for (const route of ['list-invitations', 'get-full-organization'])
    expect((await ada(`organization/${route}?organizationId=${organizationId}`)).status).toBe(404);
  expect((await eve('organization/accept-invitation', { invitationId })).status).toBe(403);
  expect((await grace('organization/accept-invitation', { invitationId: withdrawnId })).status).toBe(400);
  const accepted = await grace('organization/accept-invitation', { invitationId });
  expect(accepted.status).toBe(200);
  const { member } = (await accepted.json()) as { member: { id: string } };
  expect((await grace('organization/accept-invitation', { invitationId })).status).toBe(400);

  const promotion = { organizationId, memberId: member.id, role: 'owner' };
  expect((await grace('organization/update-member-role', promotion)).status).toBe(403);
  expect((await ada('organization/update-member-role', promotion)).status).toBe(200);
  const alansId = await readId(
    grace('organization/invite-member', { ...invitee, email: 'alan@example.org' }),
  );

  // Her invitation of Alan ends with her membership.
  const alan = await signUp(url, 'alan');
  const readLink = async () => (await alan('links/invitation', { id: alansId })).json();
  expect(await readLink()).toEqual({ id: alansId, email: 'alan@example.org', teamName: 'Red' });
  await ada('organization/remove-member', { organizationId, memberIdOrEmail: member.id });
  expect(await readLink()).toBeNull();
  const unprintable = { toString: 1 };
  expect(await (await alan('links/invitation', { id: unprintable })).json()).toBeNull();
  expect(await (await alan('links/reset', { token: unprintable })).json()).toEqual({ isValid: false });
  expect((await alan('organization/accept-invitation', { invitationId: alansId })).status).toBe(400);

  for (const findAddress of [findLoginAddress, findVisitorAddress]) {
    expect(await findAddress(url, '127.0.0.3', '')).toBe('127.0.0.3');
    expect(await findAddress(url, '127.0.0.3', '192.0.2.1')).toBe('127.0.0.3');
    expect(await findAddress(url, PROXY, '192.0.2.1, 192.0.2.2')).toBe('192.0.2.2');
  }

  // `Team.tasks` spreads its page into the options of an index of all teams.
  const blueId = await readId(eve('organization/create', { name: 'Blue', slug: 'blue' }));
  const [callAsAda, callAsEve] = [await connectAs(url, ada), await connectAs(url, eve)];
  for (const key of [1, 2]) await callAsAda('tasks', 'create', `${organizationId}/${key}`, 'Secret');
  await callAsEve('tasks', 'create', `${blueId}/1`, 'Own');
  const { next } = (await callAsAda('teams', 'tasks', organizationId, 'all', { limit: 1 })) as {
    next: string;
  };
  const listAsEve = (page: object) => callAsEve('teams', 'tasks', blueId, 'all', { limit: 9, ...page });
  const red = [organizationId];
  for (const page of [{ prefix: red }, { intersect: [red] }, { min: red, max: red }])
    expect(await listAsEve(page)).toMatchObject({ items: [{ title: 'Own' }] });
  for (const page of [{ after: next }, { through: next }])
    expect(JSON.stringify(await listAsEve(page))).not.toContain('Secret');

  // A visitor reads a list only while its owner shares it.
  const readAsVisitor = async () => {
    const visitor = await connect([`${url.replace('http', 'ws')}/db`]);
    const query = { machine: 'teams', name: 'publicTasks', operation: stableHash('publicTasks') };
    onTestFinished(() => visitor.close());
    return visitor.query({ ...query, args: [blueId, { limit: 9 }] });
  };
  await expect(readAsVisitor()).rejects.toThrow('This list is private.');
  await expect(callAsAda('teams', 'share', blueId, true)).rejects.toThrow('PermissionDenied');
  await callAsEve('teams', 'share', blueId, true);
  expect(await readAsVisitor()).toMatchObject({ items: [{ title: 'Own' }] });

  expect((await eve('organization/create', { name: 'x'.repeat(5_000), slug: 'x' })).status).toBe(413);
  expect((await eve('get-session', undefined, { 'user-agent': 'x'.repeat(17_000) })).status).toBe(431);
  const longName = { name: 'x'.repeat(1_000), email: 'long@example.org', password: 'long enough' };
  expect((await eve('sign-up/email', longName)).status).toBe(400);
  const admin = { ...longName, name: 'Admin', role: 'admin' };
  expect(await (await eve('sign-up/email', admin)).text()).not.toContain('"role":"admin"');
  expect(await (await eve('get-session')).json()).toMatchObject({ user: { role: 'user' } });
  expect((await grace('sign-out', {})).status).toBe(200);
  expect((await grace('../token', {})).status).toBe(401);
  expect((await eve('list-sessions')).status).toBe(404);
  const detour = { 'x-forwarded-proto': 'http://host/api/auth/list-sessions?' };
  expect(await (await eve('get-session', undefined, detour)).json()).toHaveProperty('user');

  // Each user has at most three links. A development server prints its mails.
  for (const name of ['eve', 'eve', 'eve', 'eve', 'unknown', 'alan'])
    expect((await alan('request-password-reset', { email: `${name}@example.org` })).status).toBe(200);
  await expect.poll(() => server.output).toContain('Mail to alan');
  const tokens = server.output.match(/(?<=app\.example\.org\/reset#)\S+/g)!;
  expect(tokens).toHaveLength(4);
  expect((await alan('reset-password', { token: tokens[0], newPassword: 'a new password' })).status).toBe(
    200,
  );
  expect((await eve('../token', {})).status).toBe(401);
  expect((await alan('reset-password', { token: tokens[1], newPassword: 'the old link' })).status).toBe(400);
  expect((await alan('sign-in/email', { email: 'eve@example.org', password: 'a new password' })).status).toBe(
    200,
  );

  expect((await fetch(`${url}/api/token`, { method: 'POST' })).status).toBe(401);
  expect(await sendMalformedUpgrade(url, '/metrics')).toMatch(/^HTTP\/1.1 400 .*Sec-WebSocket-Key header$/s);
  expect((await fetch(`${url}/readyz`)).status).toBe(200);
}, 300_000);

it.each(['templates', 'templates-react'])('the notes in %s name only pages that exist', (folder) => {
  const notes = read(`packages/cli/${folder}/_AGENTS.md`) + read(`packages/cli/${folder}/README.md`);
  for (const page of notes.match(/\w+\/[a-z-]+\.md/g)!) expect(read(`docs/${page}`)).toMatch(/^# /);
});

function read(path: string): string {
  return readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');
}

async function startServer(project: Workspace): Promise<{ server: Running; url: string }> {
  const { node, web } = await freePeers(['node', 'web']);
  const variables = `PAGE_ORIGIN=${ORIGIN}\nPORT=${web!.split(':')[1]}\nDECORAFT_LISTEN=${node}\nTRUSTED_PROXIES=${PROXY}\n`;
  project.write('.env', `${project.read('.env')}${variables}DECORAFT_DEV_SERVER=true\n`);
  const server = new Running(project.root, ['--env-file=.env', '--import', 'tsx', 'src/node.ts']);
  // As soon as the probe succeeds, a proxy sends requests.
  const probe = () =>
    fetch(`http://${node}/readyz`).then(
      ({ status }) => status,
      () => server.errors,
    );
  await expect.poll(probe, { interval: 1, timeout: 90_000 }).toBe(200);
  expect(await (await fetch(`http://${web}/readyz`)).text()).toBe('OK');
  expect((await fetch(`http://${web}/api/auth/get-session`)).status).toBe(401);
  return { server, url: `http://${web}` };
}

/** Returns a function that calls a route of Better Auth with the cookie of a new user. */
async function signUp(url: string, name: string) {
  const headers = { 'content-type': 'application/json', origin: ORIGIN, cookie: '' };
  const call = (route: string, body?: object, otherHeaders = {}) =>
    fetch(`${url}/api/auth/${route}`, {
      headers: { ...headers, ...otherHeaders },
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    });
  const response = await call('sign-up/email', {
    name,
    email: `${name}@example.org`,
    password: 'long enough',
  });
  headers.cookie = response.headers.getSetCookie()[0]!.split(';')[0]!;
  return call;
}

/** Logs in, and returns the address whose attempts Better Auth counts. */
async function findLoginAddress(url: string, localAddress: string, forwardedFor: string): Promise<string> {
  const headers = {
    'content-type': 'application/json',
    origin: ORIGIN,
    ...(forwardedFor && { 'x-forwarded-for': forwardedFor }),
  };
  const login = await new Promise<IncomingMessage>((resolve, reject) => {
    createRequest(`${url}/api/auth/sign-in/email`, { method: 'POST', headers, localAddress }, resolve)
      .on('error', reject)
      .end(JSON.stringify({ email: 'ada@example.org', password: 'long enough' }));
  });
  const cookie = login.resume().headers['set-cookie']![0]!.split(';')[0]!;
  const response = await fetch(`${url}/api/auth/get-session`, { headers: { cookie } });
  return ((await response.json()) as { session: { ipAddress: string } }).session.ipAddress;
}

/** Opens a WebSocket without a token, and returns the address that the node names in its refusal of a query. */
async function findVisitorAddress(url: string, localAddress: string, forwardedFor: string): Promise<string> {
  const headers = forwardedFor ? { 'x-forwarded-for': forwardedFor } : {};
  class BoundWebSocket extends WebSocket {
    constructor(address: string, protocols: string[]) {
      super(address, protocols, { headers, localAddress });
    }
  }
  const transport = webSocketDialer({ WebSocket: BoundWebSocket });
  const visitor = await connect([`${url.replace('http', 'ws')}/db`], { transport });
  const query = { machine: 'teams', name: 'members', operation: stableHash('members'), args: ['any'] };
  const refusal = await visitor.query(query).catch(String);
  await visitor.close();
  return /decoraft:visitor:([\d.]+)/.exec(String(refusal))![1]!;
}

/** Requests an upgrade with a body, which a proxy would turn into a plain request. Returns the response. */
function sendMalformedUpgrade(url: string, path: string): Promise<string> {
  const { hostname, port } = new URL(url);
  const socket = createConnection(Number(port), hostname);
  const headers = [
    'Host: localhost',
    'Connection: upgrade',
    'Upgrade: websocket',
    'Transfer-Encoding: chunked',
  ];
  socket.write(`GET ${path} HTTP/1.1\r\n${headers.join('\r\n')}\r\n\r\n`);
  return text(socket);
}

async function readId(request: Promise<Response>): Promise<string> {
  const body = await (await request).json();
  expect(body).toHaveProperty('id');
  return (body as { id: string }).id;
}

/** Returns a function that sends any arguments to a method, which a generated client would check first. */
async function connectAs(url: string, user: Awaited<ReturnType<typeof signUp>>) {
  const token = await (await user('../token', {})).text();
  const cluster = await connect([`${url.replace('http', 'ws')}/db`], { token });
  onTestFinished(() => cluster.close());
  return (machine: string, name: string, ...args: unknown[]) =>
    cluster[['create', 'share'].includes(name) ? 'command' : 'query']({
      machine,
      name,
      operation: stableHash(name),
      args,
    });
}
