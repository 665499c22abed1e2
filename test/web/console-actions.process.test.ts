/** An operator uses the console with a real pointer: on its node's port, and through a reverse proxy with TLS. */
import { authMachines } from '@decoraft/better-auth/server';
import { CronJobs } from '@decoraft/collections';
import { Cron } from '@decoraft/collections/client';
import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { createSecret, createToken, type DecoraftNode, entities, startNode } from 'decoraft/server';
import { spawn } from 'node:child_process';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { ConsoleServiceClient } from '../../packages/decoraft/src/features/console/generated/console-service.client.js';
import { CONSOLE_SERVICE } from '../../packages/decoraft/src/features/console/records.js';
import { createAuth, signUp } from '../login/support.js';
import { closeAll, later } from '../support/later.js';
import { freePeers, until } from '../support/node-process.js';
import { Tab } from '../toolkit/state-machine/operator/generated/operations.js';
import { TabClient } from '../toolkit/state-machine/operator/generated/tab.client.js';
import { startCaddy } from './caddy.js';
import { chromiumFor, findChromium } from './chromium.js';
import { Gate } from './starter/gate.js';
import { User } from './starter/user.js';

const WORKER = `
  import { connect } from 'decoraft/client';
  import { Member } from 'decoraft/membership';
  const cluster = await connect([process.argv[1]], { secret: process.env.DECORAFT_SECRET });
  await Member.join(cluster, { id: 'ada', address: '10.0.0.7:80', groups: ['workers'], timeoutMs: 2_000 });
`;

const secret = createSecret();
const getPort = (address: string) => Number(address.split(':')[1]);

describe('the actions of the console', () => defineTests({ hasProxy: false }));

describe('the actions of the console through Caddy with TLS', { tags: 'long' }, () =>
  defineTests({ hasProxy: true }),
);

function defineTests({ hasProxy }: { hasProxy: boolean }): void {
  let origin: string;
  let gate: Gate;
  let own: DecoraftNode;
  let others: DecoraftNode[];
  let backend: Awaited<ReturnType<typeof connect>>;
  let user: User;

  const getTab = (key: string) => TabClient.entities(backend, 'tabs').get(key);
  const readText = () => user.page.evaluate('document.body.innerText');
  const open = (link: string) => user.page.evaluate(`location.hash = ${JSON.stringify(link)}`);
  const listCommands = (text: string) =>
    new ConsoleServiceClient(backend.node(own.address), CONSOLE_SERVICE).commands('main', text, false);

  async function fill(selector: string, text: string): Promise<void> {
    await user.waitFor(
      `document.querySelector('${selector}').focus(), document.activeElement.select(), true`,
    );
    await user.typeOn(text);
  }

  async function choose(method: string): Promise<void> {
    await open('call/main');
    await user.waitFor(`{
      const select = document.querySelector('main select');
      select.value = '${method}';
      select.dispatchEvent(new Event('change'));
      select.value === '${method}';
    }`);
  }

  beforeAll(async () => {
    const chromium = findChromium();
    if (!chromium) return;
    const { entry, proxy, ...peers } = await freePeers(['a', 'b', 'c', 'entry', 'proxy']);
    origin = hasProxy ? `https://localhost:${getPort(proxy!)}` : `http://${entry}`;
    const start = async (id: string) => {
      const machines = { ...authMachines, tabs: entities(Tab), cron: new CronJobs() };
      const options = { peers, machines, secret, origins: [origin], membership: true, logger: noopLogger };
      return later(await startNode({ ...options, id, dataDir: ':memory:' }));
    };
    const nodes = await Promise.all(Object.keys(peers).map(start));
    backend = later(await connect(Object.values(peers), { secret }));
    const leader = await until('a node leads', async () => (await backend.info()).leader);
    // The console is on a follower, which may lag behind the reply to an edit.
    own = nodes.find(({ raft }) => raft.id !== leader)!;
    others = nodes.filter((node) => node !== own);
    gate = later(new Gate({ port: getPort(entry!), targetPort: getPort(own.address) }));
    await gate.open();
    if (hasProxy) later(await startCaddy(origin, getPort(entry!)));
    user = await User.open(chromium, `${origin}/console`, ['--ignore-certificate-errors']);
    later(user.page);
    await fill('input', await createToken({ secret, id: 'ada', roles: ['decoraft:admin'] }));
    await user.press('Enter');
    await user.see('as seen by node');
  });

  afterAll(closeAll);

  beforeEach(async (context) => {
    chromiumFor(context);
    await user.visit('about:blank');
    await user.visit(`${origin}/console`);
    await user.see('as seen by node');
  });

  it('a double-click runs a command once, and a command without a result is done', async () => {
    await choose('tabs.add');
    await fill('[name=field-2]', '3');
    await fill('[name=field-0]', 'double');
    await fill('[name=field-1]', 'tea');
    const button = await user.click('Run command');
    await user.see('Done.');
    await user.saveScreenshot('console-done');
    await user.clickAt(button, 2);
    // This command follows any second one on the same connection.
    await fill('[name=field-2]', '4');
    await user.press('Enter');
    await expect.poll(() => listCommands('"double", "tea", 4')).toHaveLength(1);
    expect(await listCommands('"double", "tea", 3')).toHaveLength(1);
  });

  it('a double-click runs a schedule once', async () => {
    const cron = new Cron(backend, 'cron');
    onTestFinished(() => cron.stop());
    await cron.schedule('report', '0 0 29 2 *', () => undefined).ready;
    await open('dashboard/main/cron');
    const button = await user.click('Run now: report');
    await user.see('Run now: done');
    await user.clickAt(button, 2);
    await user.waitFor(`!document.querySelector('[aria-disabled=true]')`);
    await user.click('Pause: report');
    await expect.poll(() => listCommands('cron.setPaused')).toHaveLength(1);
    expect(await listCommands('cron.trigger')).toHaveLength(1);
  });

  it('finds a worker by its address, and shows it as offline after kill -9', async () => {
    const env = { DECORAFT_SECRET: secret };
    const worker = spawn(process.execPath, ['--input-type=module', '-e', WORKER, own.address], { env });
    onTestFinished(() => void worker.kill('SIGKILL'));
    await user.click('Membership');
    await user.see('A member that has joined without an ID is removed when it goes offline.');
    await user.see('10.0.0.7:80');
    await fill('[type=search]', '10.0.0.8');
    await user.see('Nothing matches. This list is searched by member, address or group.');
    await fill('[type=search]', 'WORKERS');
    await user.see('10.0.0.7:80');
    await fill('[type=search]', '10.0.0.7');
    await user.see('10.0.0.7:80');
    worker.kill('SIGKILL');
    await user.waitFor(`/ada\\s+offline/.test(document.querySelector('tbody').innerText)`);
    await user.saveScreenshot('console-offline-member');
    await open('overview/main');
    await user.see('Needs attention');
  });

  it('a search finds a title, or says what it compares', async () => {
    await Promise.all([getTab('other').add('Assam', 3), getTab('search').add('Oolong', 3)]);
    await open('dashboard/main/decoraft.data/tabs');
    await user.see('Assam');
    await fill('[type=search]', 'oolong');
    await user.waitFor(`document.querySelectorAll('tbody tr').length === 1`);
    await user.click('search');
    await user.waitFor(`document.querySelector('[type=search]').placeholder.startsWith('Search by name')`);
    await fill('[type=search]', 'Oolong');
    await user.see('Nothing matches. This list is searched by name.');
  });

  it.each([
    { field: 'emailVerified', json: '"yes"', expected: 'user.emailVerified must be a boolean, got "yes"' },
    { field: 'email', json: '""', expected: 'user.email must be an address' },
  ])('refuses $json as the $field of a user', async ({ expected, field, json }) => {
    const { id } = await signUp(createAuth(backend), field.toLowerCase());
    await open(`dashboard/main/decoraft.data/authRecords/user%2F${id}/fields/${field}`);
    await user.click('Edit…');
    await fill('textarea', json);
    await user.click('Save');
    await user.see(expected);
  });

  it('an edit shows a conflict, keeps the text, and opens again with the saved value', async () => {
    const tab = getTab('edit');
    await tab.add('tea', 3);
    await open('dashboard/main/decoraft.data/tabs/edit/items/tea/cents');
    await user.click('Edit…');
    await user.see('The checks in the commands of this class do not run.');
    await fill('textarea', '5');
    await tab.add('tea', 4);
    await user.click('Save');
    await user.waitFor(`document.querySelector('[aria-label="Current value"]').innerText === '4'`);
    await user.saveScreenshot('console-conflict', { height: 640 });
    expect(await tab.getTotal()).toBe(4);
    await user.click('Save');
    await user.waitFor(`!document.querySelector('dialog')`);
    await user.click('Edit…');
    expect(await user.waitFor(`document.querySelector('textarea').value`)).toBe('5');
  });

  it('an edit cannot be closed before its outcome is known', async () => {
    await getTab('pending').add('tea', 3);
    await open('dashboard/main/decoraft.data/tabs/pending/items/tea/cents');
    await user.click('Edit…');
    await fill('textarea', '"five"');
    gate.losesReplies = true;
    onTestFinished(() => gate.cut());
    await user.click('Save');
    await user.see('Waiting for the leader');
    for (let count = 0; count < 3; count++) await user.press('Escape');
    await user.page.evaluate(`document.querySelector('dialog footer button').click()`);
    gate.cut();
    await user.see('must be a number');
  });

  it('opens at /console/ too', async () => {
    await user.visit(`${origin}/console/#log/main`);
    await user.see('The latest commands');
  });

  it('names its node if that hangs, without fractions of milliseconds', async () => {
    gate.losesReplies = true;
    onTestFinished(() => gate.cut());
    await open('overview/main');
    await user.page.evaluate(`{
      window.shown = '';
      new MutationObserver(() => (shown += document.body.innerText)).observe(document.body, { subtree: true, childList: true, characterData: true });
    }`);
    // That lasts until the page has replaced its silent connection, and several dials have timed out.
    for (let second = 0; second < 40; second++) await user.page.evaluate('skipTime(1_000)');
    await user.waitFor(`skipTime(1_000), shown.includes('does not respond')`);
    await user.see(`Node ${own.raft.id}, which serves this console, does not respond`);
    const shown = await user.page.evaluate('shown');
    expect(shown).not.toMatch(/\.\d{3,} ms/);
  });

  // Last, because it stops a node.
  it('names its node if that dies, and links to the others', async () => {
    await own.close();
    await user.see(`Node ${own.raft.id}, which serves this console, does not respond`);
    await user.see('the node of this console does not respond');
    expect(await readText()).not.toMatch(/no node is reachable|tried/);
    await user.saveScreenshot('console-node-died', { height: 720 });
    const links = await user.page.evaluate(
      `[...document.querySelectorAll('.toast a')].map(({ href }) => href)`,
    );
    expect(links).toEqual(others.map(({ address }) => `http://${address}/console`));
    await user.click(`${others[0]!.raft.id} (${others[0]!.address})`);
    await user.see('Sign in');
  });
}
