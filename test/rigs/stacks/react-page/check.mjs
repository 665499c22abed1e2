/** The React starter in Chromium, as "Getting started" and "Deploy" describe it. */
import { connect } from 'decoraft/client';
import { stableHash } from 'decoraft/internal/base';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../../support/node-process.js';
import { createReader } from '../reader.mjs';
import { User } from './user.mjs';

const PASSWORD = 'correct horse battery';
const TITLES = ['Book the room', 'Write the announcement', 'Order the cake', 'Rehearse the demo'];
const [ROOM, ANNOUNCEMENT, CAKE, DEMO] = TITLES;

const guide = await createReader('docs/guide/getting-started.md', { ports: [2100, 3000] });
const deploy = await createReader('docs/operations/deploy.md', {
  ports: [2101, 2102, 2103, 3001, 3002, 3003],
});
const getUrl = (port) => `http://localhost:${deploy.port(port)}`;

void test('one command runs the starter with its login, and a saved machine reaches the page', async (context) => {
  Object.assign(guide.env, { PORT: guide.port(3000), DECORAFT_LISTEN: `127.0.0.1:${guide.port(2100)}` });
  const [vite] = (await guide.follow('Start a project')).servers;
  context.after(() => vite.kill());
  deploy.cwd = guide.cwd;
  // The page opens before the node runs.
  const [url] = await vite.waitFor(/http:\/\/localhost:\d+\/$/m);
  const ada = await User.open(context, url);
  await ada.signUp('Ada', 'ada@example.org', PASSWORD);
  await ada.createTeam('Launch');
  await ada.submit({ title: ' ' });
  await ada.see('Enter a title first.');

  await guide.follow('Write a machine', 'Call it from the page');
  await vite.waitFor(/Restarting[^]*Console:/);
  const [, imported, element] = guide.blocks('Call it from the page');
  const app = guide.read('src/page/app.tsx');
  guide.save('src/page/app.tsx', imported.code + app.replace('</main>', `${element.code}</main>`));
  context.after(() => guide.save('src/page/app.tsx', app));
  await ada.see('No goal yet');
  await ada.submit({ goal: 'Ship it' });
  await ada.see('Ship it');
  await guide.follow('Check your work');
});

void test('its build needs a release, and contains no secret', async () => {
  const { code, output } = await deploy.attempt('npm run build');
  assert.notEqual(code, 0, output);
  await deploy.follow('1. Release and build');
  await deploy.run('. ./.env && ! grep -rqE "$DECORAFT_SECRET|$BETTER_AUTH_SECRET" dist');
});

void test('two users share a team in the production build', async (context) => {
  const [single] = (await deploy.follow('2. Start one server')).servers;
  await single.waitFor(/Page:/);
  const ada = await User.open(context, getUrl(3001));
  const grace = await User.open(context, 'about:blank');

  await context.test('one invites the other', async () => {
    await ada.see('Create your account');
    await ada.saveScreenshot('sign-up');
    await ada.signUp('Ada Lovelace', 'ada@example.org', PASSWORD);
    await ada.createTeam('Spring launch');
    await ada.submit({ email: 'grace@example.org' });
    const url = await ada.waitFor(`document.querySelector('[readonly]').value`);
    await grace.page.send('Page.navigate', { url });
    await grace.signUp('Grace Hopper', 'grace@example.org', PASSWORD);
    await grace.click('Join the team');
    await ada.see('Grace Hopper');
  });

  await context.test("both see each other's edits, also through a filter", async () => {
    for (const [at, title] of TITLES.entries()) {
      const [author, viewer] = at % 2 === 0 ? [ada, grace] : [grace, ada];
      await author.submit({ title });
      await viewer.see(title);
    }
    await grace.click('open');
    await ada.click(ROOM);
    await grace.seeTasks(DEMO, CAKE, ANNOUNCEMENT);
    await ada.saveScreenshot('starter');
    await grace.saveScreenshot('phone', { width: 390, height: 760, scheme: 'dark' });
  });

  await context.test('an edit shows before the server has responded', async () => {
    void single.kill('SIGSTOP');
    await grace.click(`Remove ${CAKE}`);
    await grace.seeTasks(DEMO, ANNOUNCEMENT);
    void single.kill('SIGCONT');
    await ada.seeTasks(DEMO, ANNOUNCEMENT, ROOM);
  });

  await context.test('the server grows to three, which survive the loss of the first', async () => {
    await single.kill();
    const [start, status] = deploy.blocks('3. Grow to three');
    const servers = ['a', 'b', 'c'].map((id, at) =>
      deploy.start(start.code.replace(/ID=a PORT=\d+/, `ID=${id} PORT=${deploy.port(3001 + at)}`)),
    );
    for (const server of servers) await server.waitFor(/Page:/);
    await until('three voters', async () =>
      /failure of 1 more/.test((await deploy.attempt(status.code)).output),
    );
    const search = await grace.page.evaluate('location.search');
    await ada.page.send('Page.navigate', { url: getUrl(3002) });
    await grace.page.send('Page.navigate', { url: getUrl(3003) + search });
    for (const user of [ada, grace]) await user.seeTasks(DEMO, ANNOUNCEMENT, ROOM);
    await servers[0].kill('SIGKILL');
    await ada.click(`Remove ${ROOM}`);
    await grace.seeTasks(DEMO, ANNOUNCEMENT);
  });

  await context.test('a removal ends the list at once', async () => {
    // The page hides the list by itself, so also follow it with a client that does not.
    const teamId = await grace.page.evaluate(`new URLSearchParams(location.search).get('team')`);
    const query = { machine: 'teams', name: 'tasks', operation: stableHash('tasks') };
    const list = (await connectAs(context, grace)).live({ ...query, args: [teamId, 'all', { limit: 50 }] });
    list.subscribe(() => undefined);
    await until('the list is live', () => list.current?.items.length === 2);
    const startMs = performance.now();
    await ada.click('Remove Grace Hopper');
    await grace.see('You are not a member of this team.');
    await grace.seeTasks();
    await until('the node ends the list', () => list.getSnapshot().error?.code === 'PermissionDenied');
    context.diagnostic(`the list ended after ${Math.round(performance.now() - startMs)} ms`);
    await grace.saveScreenshot('removed');
  });

  await context.test('logging out ends the token, also on another server', async () => {
    const copy = await connectAs(context, ada);
    await ada.click('Log out');
    await ada.see('Create your account');
    await until('the copy of the token is refused', () => copy.status === 'unauthenticated');
  });

  await context.test('a logout in another tab closes the page', async () => {
    await ada.click('I have an account');
    await ada.submit({ email: 'ada@example.org', password: 'not the password' });
    await ada.see('Invalid email or password');
    await ada.submit({ password: PASSWORD });
    await ada.seeTasks(DEMO, ANNOUNCEMENT);
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{}' };
    await ada.page.evaluate(`void fetch('/api/auth/sign-out', ${JSON.stringify(request)})`);
    await ada.see('Create your account');
  });
});

/** Connects to the third node with a token of the user's page. */
async function connectAs(context, { page }) {
  const token = await page.evaluate(`fetch('/api/token', { method: 'POST' }).then((it) => it.text())`);
  const cluster = await connect([`127.0.0.1:${deploy.port(2103)}`], { token });
  context.after(() => cluster.close());
  return cluster;
}
