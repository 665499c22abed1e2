/** The React starter in Chromium, as "Getting started" and "Deploy" describe it. */
import { connect } from 'decoraft/client';
import { stableHash } from 'decoraft/internal/base';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../../support/node-process.js';
import { findChromium } from '../../../web/chromium.js';
import { User } from '../../../web/starter/user.js';
import { createReader } from '../reader.mjs';

const PASSWORD = 'correct horse battery';
const TITLES = ['Book the room', 'Write the announcement', 'Order the cake', 'Rehearse the demo'];
const RELEASE = `document.querySelector('meta[name=decoraft-release]').content`;
const [ROOM, ANNOUNCEMENT, CAKE, DEMO] = TITLES;

const guide = await createReader('docs/web/starter.md', { ports: [2100, 3000] });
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
  const ada = await openBrowser(context, url);
  await ada.signUp('Ada', 'ada@example.org', PASSWORD);
  await ada.createTeam('Launch');
  await ada.submit({ title: ' ' });
  await ada.see('Enter a title first.');

  // The development server prints the mail with the link.
  const owner = await openBrowser(context, `${url}reset`);
  await owner.submit({ email: 'ada@example.org' });
  await owner.see('we are sending it a link');
  await owner.page.send('Page.navigate', { url: (await vite.waitFor(/http:\S+\/reset#\w+/))[0] });
  await owner.submit({ password: 'another password' });
  await owner.click('Log in');
  await owner.see('Welcome back');
  await owner.saveScreenshot('login');
  await ada.see('Welcome back');
  await ada.submit({ email: 'ada@example.org', password: 'another password' });
  await ada.see('Log out');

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
  const ada = await openBrowser(context, getUrl(3001));
  const grace = await openBrowser(context, 'about:blank');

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
    await grace.see('Removing…');
    void single.kill('SIGCONT');
    await ada.seeTasks(DEMO, ANNOUNCEMENT, ROOM);
  });

  await context.test('a visitor sees a public list change, and can call nothing else', async () => {
    await ada.click('Make the tasks public');
    const url = await ada.waitFor(`document.querySelector('.share a').href`);
    const visitor = await openBrowser(context, url);
    await visitor.see(DEMO);
    await ada.submit({ title: CAKE });
    await visitor.see(CAKE);
    await visitor.saveScreenshot('public');
    await ada.click(`Remove ${CAKE}`);

    const cluster = await connect([`${getUrl(3001).replace('http', 'ws')}/db`]);
    const teamId = url.split('/').at(-1);
    const toCall = (machine, name, ...args) => ({ machine, name, operation: stableHash(name), args });
    const refusal = { code: 'Unauthenticated' };
    await assert.rejects(cluster.query(toCall('teams', 'members', teamId)), refusal);
    await assert.rejects(cluster.command(toCall('tasks', 'create', `${teamId}/1`, 'Spam')), refusal);
    await cluster.close();
    await ada.click('Make private');
    await visitor.see('This list is private.');
    await visitor.page.close();
  });

  let servers;
  const [start, status] = deploy.blocks('3. Grow to three');
  const startServer = (at) =>
    deploy.start(start.code.replace(/ID=a PORT=\d+/, `ID=${'abc'[at]} PORT=${deploy.port(3001 + at)}`));
  const waitForVoters = () =>
    until('three voters', async () => /failure of 1 more/.test((await deploy.attempt(status.code)).output));

  await context.test('the server grows to three, which survive the loss of the first', async () => {
    await single.kill();
    servers = [0, 1, 2].map(startServer);
    for (const server of servers) await server.waitFor(/Page:/);
    await waitForVoters();
    const search = await grace.page.evaluate('location.search');
    await ada.page.send('Page.navigate', { url: getUrl(3002) });
    await grace.page.send('Page.navigate', { url: getUrl(3003) + search });
    for (const user of [ada, grace]) await user.seeTasks(DEMO, ANNOUNCEMENT, ROOM);
    await servers[0].kill('SIGKILL');
    await ada.click(`Remove ${ROOM}`);
    await grace.seeTasks(DEMO, ANNOUNCEMENT);
  });

  await context.test(
    'open and reloaded tabs work through a deployment, a rollback and the next deployment',
    async () => {
      const runOnCluster = (command) => deploy.run(status.code.trim().replace('status', command));
      async function replaceServer(at) {
        await servers[at].kill();
        servers[at] = startServer(at);
        await servers[at].waitFor(/Page:/);
      }
      /** Each server polls the active release by itself, so one may switch its page half a second after another. */
      const reloadUntil = (user, release) =>
        until(`the page of release ${release}`, async () => {
          await user.reload();
          return (await user.waitFor(RELEASE)) === String(release);
        });
      /** Ada keeps her tab, and Grace reloads hers until it has this release. */
      async function expectRelease(release) {
        await reloadUntil(grace, release);
        await ada.submit({ title: `Release ${release}` });
        await grace.click(`Remove Release ${release}`);
        for (const user of [ada, grace]) await user.seeTasks(DEMO, ANNOUNCEMENT);
        if (release > 1) await grace.see('2 open');
      }

      addCounter(deploy);
      await deploy.follow('1. Release and build');
      await replaceServer(0);
      await waitForVoters();
      await replaceServer(2);
      // One node still has the old build, so Grace's server must not serve its own page yet.
      await expectRelease(1);
      await replaceServer(1);
      await expectRelease(2);
      await grace.saveScreenshot('deployed');

      await reloadUntil(ada, 2);
      await ada.see('2 open');
      await runOnCluster('rollback --force');
      await ada.waitFor(`${RELEASE} === '1'`);
      await expectRelease(1);
      await ada.saveScreenshot('rolled-back');

      deploy.save(
        'src/task.machine.ts',
        deploy.read('src/task.machine.ts').replace('a title first', 'a title'),
      );
      await deploy.follow('1. Release and build');
      for (const at of [0, 1, 2]) await replaceServer(at).then(waitForVoters);
      await expectRelease(3);
    },
  );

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
    await ada.see('Welcome back');
    await until('the copy of the token is refused', () => copy.status === 'unauthenticated');
  });

  await context.test('a logout in another tab closes the page', async () => {
    await ada.submit({ email: 'ada@example.org', password: 'not the password' });
    await ada.see('Invalid email or password');
    await ada.submit({ password: PASSWORD });
    await ada.seeTasks(DEMO, ANNOUNCEMENT);
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{}' };
    await ada.page.evaluate(`void fetch('/api/auth/sign-out', ${JSON.stringify(request)})`);
    await ada.see('Welcome back');
  });
});

async function openBrowser(context, url) {
  const user = await User.open(findChromium(), url);
  context.after(() => user.page.close());
  return user;
}

/** Adds an index, a query that reads it, and a part of the page that calls that query. */
function addCounter(project) {
  const insert = (path, before, text) =>
    project.save(path, project.read(path).replace(before, `${text}\n$&`));
  const index = 'byState() { return { key: [getTeamId(this.key), this.isDone] as const }; }';
  insert('src/task.machine.ts', '  @cmd setDone', `@index({ countPrefix: 2 }) ${index}`);
  const query = 'countOpen(): number { return ref.asSystem(Task).byState.count([this.key, false]); }';
  insert('src/team.machine.ts', '  @cmd share', `@qry ${query}`);
  insert('src/team.machine.ts', "'members'", "'countOpen',");
  insert('src/page/members.tsx', '  const remove', 'const open = useLive(app.teams.get(teamId).countOpen);');
  insert('src/page/members.tsx', '<h2>', '<p>{open.error?.plainMessage ?? open.value} open</p>');
}

/** Connects to the third node with a token of the user's page. */
async function connectAs(context, { page }) {
  const token = await page.evaluate(`fetch('/api/token', { method: 'POST' }).then((it) => it.text())`);
  const cluster = await connect([`127.0.0.1:${deploy.port(2103)}`], { token });
  context.after(() => cluster.close());
  return cluster;
}
