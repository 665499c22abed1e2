import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { parseEnv } from 'node:util';
import { connect, MachineClient } from 'decoraft/internal/client';
import { until } from '../../../support/node-process.js';
import { findChromium, Page } from '../../../web/chromium.js';
import { createReader } from '../reader.mjs';

const reader = await createReader('examples/nextjs/README.md', { ports: [2100, 3000] });
// `create-next-app --yes` would repeat the choices of its last run on this computer.
Object.assign(reader.env, { NEXT_TELEMETRY_DISABLED: '1', XDG_CONFIG_HOME: reader.cwd });
const url = `http://localhost:${reader.port(3000)}`;
let node;
let next;

void test('the node starts', async () => {
  await reader.follow('Install');
  await startNode();
  await reader.follow('Users', 'One connection for the server', 'A live client component');
});

void test('next dev: a server component, a route handler and hot reloads share one connection', async () => {
  await startNext('Develop');
  assert.equal(await readCount(), 0);
  assert.equal((await reader.follow('Try it')).output, '1');
  for (const edit of [1, 2]) {
    reader.save('lib/server.ts', `${reader.read('lib/server.ts')}console.log('edit ${edit}');\n`);
    await until(
      'the module is reloaded',
      async () => (await readCount(), next.output.includes(`edit ${edit}`)),
    );
    await reader.follow('Try it');
  }
  assert.equal(await countConnections(), 1);
});

void test('next dev: a client component is live in Chromium', checkBrowser);

void test('next build needs no node, and bundles no code of the machine', async () => {
  await Promise.all([next.kill(), node.kill()]);
  await reader.follow('Build');
  const scripts = ['.next/server', '.next/static'].flatMap((folder) =>
    readdirSync(join(reader.cwd, folder), { recursive: true })
      .filter((name) => name.endsWith('.js'))
      .map((name) => reader.read(join(folder, name))),
  );
  assert.ok(scripts.some((text) => text.includes('machine Visits')));
  assert.ok(!scripts.some((text) => text.includes('the amount must be')));
});

void test('next start: connects once a node is there, and reports a rejected command', async () => {
  await startNext('Start');
  assert.equal((await add(1)).status, 503);
  await startNode();
  const rejected = await add(0);
  assert.deepEqual([rejected.status, await rejected.json()], [409, { code: 'CommandRejected' }]);
  assert.equal(await readCount(), 4);
  assert.equal(await countConnections(), 1);
});

void test('next start: a client component is live in Chromium', checkBrowser);

class VisitsClient extends MachineClient {
  add = (user) => this.command('add', [user, 1]);
  current = (user) => this.query('current', [user]);
}

void test("two users and a stranger cannot read, change or break each other's counters", async (context) => {
  for (const headers of [{}, { cookie: 'key=' }, { cookie: 'key=ada' }]) {
    for (const path of ['token', 'visits?amount=1']) assert.equal((await post(path, headers)).status, 401);
    assert.doesNotMatch(await (await fetch(url, { headers })).text(), /<output>/);
  }
  const addresses = [`ws://127.0.0.1:${reader.port(2100)}`];
  await assert.rejects(connect(addresses), { code: 'Unauthenticated' });
  for (const amount of ['1e999', '1e308', 'x']) assert.equal((await add(amount, 'GRACE')).ok, false);
  // Each new token has the same ID.
  for (const count of [1, 2]) {
    await add(1, 'GRACE');
    const cluster = await connect(addresses, { token: await (await post('token', as('GRACE'))).text() });
    context.after(() => cluster.close());
    const visits = new VisitsClient(cluster, 'visits');
    assert.equal(await visits.current('grace'), count);
    await assert.rejects(visits.current('ada'), { code: 'PermissionDenied' });
    for (const user of ['ada', 'grace']) await assert.rejects(visits.add(user), { code: 'PermissionDenied' });
  }
  assert.equal(await readCount(), 5);
});

async function startNode() {
  [node] = (await reader.follow('The machine and its node')).servers;
  await node.waitFor(/the node listens/);
}

async function startNext(heading) {
  [next] = (await reader.follow(heading)).servers;
  await next.waitFor(/Ready in/);
}

const getKey = (user) => parseEnv(reader.read('.env'))[`${user}_KEY`];
const as = (user) => ({ cookie: `key=${getKey(user)}` });
const post = (path, headers) => fetch(`${url}/api/${path}`, { method: 'POST', headers });
const add = (amount, user = 'ADA') => post(`visits?amount=${amount}`, as(user));

/** Returns the number in the HTML of the server. */
async function readCount() {
  const [, count] = /<output>(\d+)/.exec(await (await fetch(url, { headers: as('ADA') })).text()) ?? [];
  assert.ok(count, next.output);
  return Number(count);
}

async function countConnections() {
  const metrics = await (await fetch(`http://127.0.0.1:${reader.port(2100)}/metrics`)).text();
  return Number(/^decoraft_connections\S* (\d+)/m.exec(metrics)[1]);
}

async function checkBrowser() {
  const before = await readCount();
  const page = await Page.open(findChromium() ?? assert.fail('install Chromium, or set CHROMIUM'), url);
  const shows = (count) => async () =>
    (await page.evaluate('document.querySelector("output")?.textContent')) === String(count);
  try {
    await until('the page shows the login', () => page.evaluate('document.forms[0]?.checkVisibility()'));
    await page.evaluate(
      `document.forms[0].key.value = '${getKey('ADA')}'; document.forms[0].requestSubmit()`,
    );
    await until('the page shows the count', shows(before));
    await page.evaluate('window.isSamePage = true');
    await reader.follow('Try it');
    await until('the page shows the change', shows(before + 1));
    assert.equal(await page.evaluate('window.isSamePage'), true);
    const errors = page.console.filter((line) => /"(?:type|level)":"error"|exceptionDetails/.test(line));
    assert.deepEqual(
      errors.filter((line) => !line.includes('favicon')),
      [],
    );
  } finally {
    await page.close();
  }
}
