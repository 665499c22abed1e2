/** The project of `decoraft init --react`, with the packages of this repository. The stack `react-page` adds a browser. */
import { readFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { Running, Workspace } from '../../packages/cli/test/command.js';
import { freePeers } from '../support/node-process.js';

const ORIGIN = 'http://app.example.org';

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

  const url = await startServer(project);
  const ada = await signUp(url, 'ada');
  const grace = await signUp(url, 'grace');
  const eve = await signUp(url, 'eve');
  const organizationId = await readId(ada('organization/create', { name: 'Red', slug: 'red' }));
  const invitee = { organizationId, email: 'grace@example.org', role: 'member' };
  const withdrawnId = await readId(ada('organization/invite-member', invitee));
  const invitationId = await readId(ada('organization/invite-member', invitee));

  // Any user could have signed up with Grace's address, so no route may show the ID of her invitation.
  expect((await grace('organization/list-user-invitations')).status).toBe(403);
  for (const route of ['list-invitations', 'get-full-organization'])
    expect((await ada(`organization/${route}?organizationId=${organizationId}`)).status).toBe(403);
  expect((await eve('organization/accept-invitation', { invitationId })).status).toBe(403);
  expect((await grace('organization/accept-invitation', { invitationId: withdrawnId })).status).toBe(400);
  expect((await grace('organization/accept-invitation', { invitationId })).status).toBe(200);
  expect((await grace('organization/accept-invitation', { invitationId })).status).toBe(400);

  expect((await eve('update-user', { name: 'x'.repeat(5_000) })).status).toBe(413);
  expect((await fetch(`${url}/api/token`, { method: 'POST' })).status).toBe(401);
  expect(await sendMalformedUpgrade(url, '/metrics')).toContain('This port serves');
}, 300_000);

it.each(['templates', 'templates-react'])('the notes in %s name only pages that exist', (folder) => {
  const notes = read(`packages/cli/${folder}/_AGENTS.md`) + read(`packages/cli/${folder}/README.md`);
  for (const page of notes.match(/\w+\/[a-z-]+\.md/g)!) expect(read(`docs/${page}`)).toMatch(/^# /);
});

function read(path: string): string {
  return readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');
}

async function startServer(project: Workspace): Promise<string> {
  const { node, web } = await freePeers(['node', 'web']);
  const variables = `PAGE_ORIGIN=${ORIGIN}\nPORT=${web!.split(':')[1]}\nDECORAFT_LISTEN=${node}\n`;
  project.write('.env', project.read('.env') + variables);
  const server = new Running(project.root, ['--env-file=.env', '--import', 'tsx', 'src/node.ts']);
  await server.until('the web server', () => server.output.includes('Page:'));
  return `http://${web}`;
}

/** Returns a function that calls a route of Better Auth with the cookie of a new user. */
async function signUp(url: string, name: string) {
  const headers = { 'content-type': 'application/json', origin: ORIGIN, cookie: '' };
  const call = (route: string, body?: object) =>
    fetch(`${url}/api/auth/${route}`, {
      headers,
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

/** The proxy turns an upgrade with a body into a plain request. Returns the response. */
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
