import { authMachines } from '@decoraft/better-auth/server';
import { CronJobs, Locks, Queues } from '@decoraft/collections';
import { Cron, Lock, Queue } from '@decoraft/collections/client';
import { noopLogger } from 'decoraft/internal/base';
import { connect, listNamedSubscriptions, NamedSubscription } from 'decoraft/client';
import { createSecret, createToken, entities, type NodeOptions, startNode } from 'decoraft/server';
import { writeFileSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { afterEach, describe, expect, it, type TestContext } from 'vitest';
import { createAuth, getCredentials, signUp } from '../login/support.js';
import { BoardClient } from './generated/board.client.js';
import { Board } from './generated/operations.js';
import { KeyValueClient } from '../../examples/key-value/src/generated/key-value.client.js';
import { KeyValue } from '../../examples/key-value/src/generated/operations.js';
import { freePeers, until } from '../support/node-process.js';
import { LeasesClient } from '../toolkit/state-machine/timers/generated/leases.client.js';
import { Leases } from '../toolkit/state-machine/timers/generated/operations.js';
import { ConsoleServiceClient } from '../../packages/decoraft/src/features/console/generated/console-service.client.js';
import { CONSOLE_SERVICE } from '../../packages/decoraft/src/features/console/records.js';
import { isLocalRequest } from '../../packages/decoraft/src/toolkit/rpc/server/http-routes.js';
import { Ledger as OldLedger } from '../toolkit/state-machine/upgrades/rolling-upgrade/v1/generated/operations.js';
import { Ledger } from '../toolkit/state-machine/upgrades/rolling-upgrade/v2/generated/operations.js';
import { BadTill, Till } from '../toolkit/state-machine/upgrades/tills.js';
import { BoxClient } from '../toolkit/state-machine/messages/generated/box.client.js';
import { Box } from '../toolkit/state-machine/messages/generated/operations.js';
import { addCustomers, describeCustomer } from '../toolkit/state-machine/operator/customers.js';
import { Customer, Tab } from '../toolkit/state-machine/operator/generated/operations.js';
import { TabClient } from '../toolkit/state-machine/operator/generated/tab.client.js';
import { SecureCluster } from '../toolkit/rpc/security/secure-cluster.js';
import { MOVES } from '../features/split/support.js';
import { Family } from '../toolkit/dashboard/family.js';
import { Hall, Script } from '../features/workflows/generated/operations.js';
import { ScriptClient } from '../features/workflows/generated/script.client.js';
import { chromiumFor, Page } from './chromium.js';
import { closeAll, later } from '../support/later.js';

const secret = createSecret();
const PATIENT = { timeoutMs: 60_000 };
const WEBSOCKET = {
  connection: 'Upgrade',
  upgrade: 'websocket',
  'sec-websocket-version': '13',
  'sec-websocket-key': btoa('sixteen letters!'),
};

afterEach(closeAll);

async function start(options: Partial<NodeOptions> = {}) {
  const machines = { users: new KeyValue(), leases: new Leases(), boards: entities(Board) };
  const peers = await freePeers(['a']);
  return later(
    await startNode({ id: 'a', dataDir: ':memory:', peers, machines, logger: noopLogger, ...options }),
  );
}

/** Unlike `fetch`, can set `Host` and `Origin`. */
function request(url: string, headers: Record<string, string> = {}): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    get(`http://${url}`, { headers }, resolve)
      .on('error', reject)
      .on('upgrade', (response, socket) => {
        socket.destroy();
        resolve(response);
      });
  });
}

const getStatus = async (url: string, headers?: Record<string, string>) =>
  (await request(url, headers)).resume().statusCode;

describe('access to the console', () => {
  it('serves one compressed page with a strict policy', async () => {
    const response = await fetch(`http://${(await start()).address}/console`);
    expect(response.headers.get('content-encoding')).toBe('gzip');
    expect(await response.text()).toContain('<title>Decoraft console</title>');
    const policy = response.headers.get('content-security-policy');
    expect(policy).toMatch(/^default-src 'none'.*connect-src 'self';.*frame-ancestors 'none'/);
    expect(policy).not.toMatch(/unsafe-|\*|https?:/);
  });

  it.each([{}, { secret, console: 'open' as const }])(
    'refuses other origins, DNS rebinding and proxies (%#)',
    async (options) => {
      const { address } = await start(options);
      const own = { origin: `http://${address}` };
      expect(await getStatus(address, { ...WEBSOCKET, ...own })).toBe(101);
      expect(await getStatus(address, { ...WEBSOCKET, origin: 'http://127.0.0.1:1' })).toBe(403);
      expect(await text(await request(`${address}/console/token`))).toBe('');
      const rebound = { host: '127.0.0.1.example.org', origin: 'http://127.0.0.1.example.org' };
      for (const headers of [rebound, { ...own, 'x-forwarded-for': '10.0.0.1' }]) {
        expect(await getStatus(address, { ...WEBSOCKET, ...headers })).toBe(403);
        expect(await getStatus(`${address}/console`, headers)).toBe(403);
        expect(
          await text(await request(`${address}/console/token`, { ...headers, 'decoraft-console': '1' })),
        ).toBe('');
      }
    },
  );

  it('does not trust the Host header of another machine', () => {
    const local = { method: 'GET', path: '/', isEncrypted: false, headers: { host: 'localhost:2100' } };
    const addresses = ['10.0.0.1:5', '[::ffff:10.0.0.1]:5', '[::ffff:127.0.0.1]:5', '[::1]:5'];
    expect(addresses.map((remoteAddress) => isLocalRequest({ ...local, remoteAddress }))).toEqual([
      false,
      false,
      true,
      true,
    ]);
  });

  it('is never open beyond loopback, and can be turned off', async () => {
    await expect(start({ secret, console: 'open', listen: '0.0.0.0:0' })).rejects.toThrow('other machines');
    const { address } = await start({ console: false });
    expect(await getStatus(`${address}/console`)).toBe(404);
    expect(await getStatus(address, { ...WEBSOCKET, origin: `http://${address}` })).toBe(403);
  });
});

describe('the service of the console', () => {
  it('keeps the last 500 commands, including those of timers, and lists the next timers', async () => {
    const cluster = later(await connect([(await start()).address]));
    const service = new ConsoleServiceClient(cluster, CONSOLE_SERVICE, PATIENT);
    const leases = new LeasesClient(cluster, 'leases', PATIENT);
    const hours = Array.from({ length: 501 }, (_, at) => 1 + ((at * 7) % 501));
    await Promise.all(hours.map((hour) => leases.acquire(String(hour), 'ada', hour * 3_600_000)));
    expect(await service.commands('main', 'acquire("1",', false)).toEqual([]);
    expect(await service.commands('main', 'acquire("8",', false)).toMatchObject([
      { result: '{"holder":"ada","fence":2}' },
    ]);
    const { next } = await service.timers('main');
    expect(next.map(({ args }) => args)).toEqual(Array.from({ length: 100 }, (_, at) => `"${at + 1}"`));
    await leases.acquire('short', 'x'.repeat(3_000), 1);
    const size: unknown = expect.stringMatching(/^<30\d\d bytes>$/);
    await expect
      .poll(async () => (await service.commands('main', '', false)).slice(0, 2))
      .toMatchObject([
        { name: 'leases.expire', args: '"short"', session: undefined },
        { name: 'leases.acquire', args: size, result: size },
      ]);
    await leases.holderOf('1');
    expect(
      (await service.sample('main')).methods.filter(({ kind, count }) => kind === 'qry' && count > 0),
    ).toMatchObject([{ name: 'leases.holderOf', failures: 0 }]);
  });

  it('names the members for which a version waits', async () => {
    const old = await start({ machines: { ledger: new OldLedger() } });
    await expect.poll(() => old.raft.versions).toEqual({ ledger: 1 });
    const { address } = await start({
      id: 'b',
      peers: await freePeers(['b']),
      join: [old.address],
      machines: { ledger: new Ledger() },
    });
    const service = new ConsoleServiceClient(later(await connect([address])).node(address), CONSOLE_SERVICE);
    await expect
      .poll(() => service.versions('main'))
      .toMatchObject({ applications: [{ running: 1, waiting: 2, blockedBy: ['a'] }] });
  });
});

/** Operates a page like a user. Each step waits until it is possible. */
function operate(page: Page) {
  const read = () => page.evaluate(String.raw`document.body.innerText.replace(/\s+/g, ' ')`);
  const act = (selector: string, action: string) =>
    expect
      .poll(() =>
        page.evaluate(
          `{ const element = document.querySelector(${JSON.stringify(selector)}); ${action}; true }`,
        ),
      )
      .toBe(true);
  const press = async (...keys: string[]): Promise<void> => {
    for (const key of keys) {
      await page.send('Input.dispatchKeyEvent', { type: 'keyDown', key, text: key === 'Enter' ? '\r' : '' });
      await page.send('Input.dispatchKeyEvent', { type: 'keyUp', key });
    }
  };
  return {
    press,
    see: (expected: string | RegExp) => expect.poll(read).toMatch(expected),
    click: (selector: string) => act(`${selector}:enabled`, 'element.click()'),
    /** Clicks the first link whose text contains `label`. */
    follow: (label: string) =>
      act(
        'body',
        `[...element.querySelectorAll('a')].find((link) => link.textContent.includes(${JSON.stringify(label)})).click()`,
      ),
    read,
    fill: (selector: string, value: string) =>
      act(
        selector,
        `element.focus(); element.value = ${JSON.stringify(value)}; for (const type of ['input', 'change']) element.dispatchEvent(new Event(type))`,
      ),
  };
}

/** With `SCREENSHOTS=FOLDER`, saves a picture of each step. */
async function correctInvoice(context: TestContext, userCount: number): Promise<void> {
  const chromium = chromiumFor(context);
  const { address } = await start({ machines: { users: entities(Customer) } });
  const user = await addCustomers(later(await connect([address])), userCount);
  const { email, key, name } = describeCustomer(userCount);
  const page = later(await Page.open(chromium, `http://${address}/console`, ['--window-size=1440,780']));
  const { click, fill, follow, read, see } = operate(page);
  const capture = async (step: string): Promise<void> => {
    const folder = process.env['SCREENSHOTS'];
    if (folder) writeFileSync(`${folder}/console-${step}.png`, await page.takeScreenshot());
  };
  for (const label of ['Data', 'users']) await follow(label);
  await see(/Key name email plan joined password .* u000001 Alan Costa .* \[secret\] .* u000050 /);
  await click('section > .toolbar:last-child button:last-child');
  await see(/Size u000051 .* u000100 /);

  await fill('[aria-label="Searched field"]', 'email');
  await fill('[type=search]', email);
  await expect
    .poll(read, { timeout: 180_000 })
    .toContain(`Searched ${userCount.toLocaleString('en')}, to the end.`);
  await see(`Size ${key} ${name} ${email}`);
  await capture('search');

  await fill('[type=search]', '');
  await fill('[aria-label=Order]', 'byEmail');
  await fill('[aria-label=Filter]', 'grace.');
  await see(/Size u\d+ Grace Baker/);
  await capture('table');
  await fill('[aria-label=Filter]', email);
  await see(`Size ${key} ${name} ${email}`);

  for (const label of [key, 'invoices']) await follow(label);
  await see(/Key number cents lines 1 R-1 1900 .* 2 R-2 19000 /);
  await capture('rows');
  await page.evaluate(`document.querySelectorAll('a.row')[1].click()`);
  await see('cents number');
  await click('.heading button');
  await fill('textarea', '{ "number": "R-2", "cents": 1900, "lines": [{ "text": "June" }] }');
  await capture('edit');
  await click('dialog .primary');
  await expect.poll(() => user.getCents('June')).toBe(1_900);
  await follow('invoices');
  await see('2 R-2 1900 ');
  expect(page.console).toEqual([]);
}

describe('the console in Chromium', () => {
  it('finds one of 600 users by email, and corrects one of her rows', (context) =>
    correctInvoice(context, 600));

  it(
    'finds one of 100,000 users by email, and corrects one of her rows',
    { tags: 'long', timeout: 600_000 },
    (context) => correctInvoice(context, 100_000),
  );

  it('refuses to give a user the address of another', async (context) => {
    const chromium = chromiumFor(context);
    const { address } = await start({ machines: authMachines });
    const auth = createAuth(later(await connect([address])));
    await signUp(auth, 'ada');
    const { id } = await signUp(auth, 'bob');
    const { click, fill, follow, see } = operate(
      later(await Page.open(chromium, `http://${address}/console`)),
    );
    for (const label of ['Data', 'authRecords', `user/${id}`, 'fields', 'email']) await follow(label);
    await see('bob@example.org');
    await click('.heading button');
    await fill('textarea', '"ada@example.org"');
    await click('dialog .primary');
    await see('another user has the same email; choose another value');
    for (const name of ['ada', 'bob']) await auth.api.signInEmail({ body: getCredentials(name) });
  });

  it('leads from its first page to dead letters, and retries and discards them', async (context) => {
    const chromium = chromiumFor(context);
    const { address } = await start({ machines: { boxes: entities(Box) } });
    const box = BoxClient.entities(later(await connect([address])), 'boxes', PATIENT).get('ada');
    await Promise.all([box.setClosed(true), box.tell('ada', 'first', 'second')]);
    await box.setClosed(false);
    const { click, follow, see } = operate(later(await Page.open(chromium, `http://${address}/console`)));
    await see(/Needs attention.*2 dead letter\(s\)/);
    await follow('2 dead letter(s)');
    await see(/boxes\/ada ada boxes.note\("first"\) boxes.note: closed/);
    await click('tbody button:last-of-type');
    await click('dialog footer button:last-child');
    await see(/^(?!.*(first|Discard 1)).*1 dead letter/);
    await click('tbody button');
    await click('dialog footer button:last-child');
    await see('There is no dead letter');
    expect(await box.read()).toEqual(['second']);
  });

  it('pauses a machine, edits a value, and calls an internal command', { tags: 'long' }, async (context) => {
    const chromium = chromiumFor(context);
    const { address } = await start({ machines: { tabs: entities(Tab) }, secret, console: 'open' });
    const tab = TabClient.entities(later(await connect([address], { secret })), 'tabs', PATIENT).get('ada');
    await tab.add('tea', 3);
    const page = later(await Page.open(chromium, `http://${address}/console`));
    const { click, fill, follow, see } = operate(page);
    await follow('Timers');
    await click('[aria-label="Pause tabs"]');
    await click('dialog .primary');
    await see(/^(?!.*Pause tabs).*1 problem.*tabs paused/);
    await click('[aria-label="Resume tabs"]');
    await click('dialog .primary');
    await see(/Healthy.*tabs running/);

    for (const label of ['Data', 'tabs', 'ada', 'items', 'tea', 'cents']) await follow(label);
    await see('Value 3');
    await click('.heading button');
    await fill('textarea', '"5"');
    await click('dialog .primary');
    await see('InvalidArgument');
    await tab.add('tea', 4);
    await fill('textarea', '5');
    await click('dialog .primary');
    await see('has changed to 4');
    await click('dialog .primary');
    await expect.poll(() => tab.getTotal()).toBe(5);

    await follow('Call');
    await fill('main select', 'tabs.divide');
    await see('This command is internal');
    await fill('[name=field-0]', 'ada');
    await fill('[name=field-1]', '2');
    await click('form button');
    await see('done 2');
    await follow('Log');
    await see(/console tabs.divide\("ada", 2\).*console decoraft.operator.edit/);
    expect(page.console).toEqual([]);
  });

  it(
    'leads from a paused child to its parent, sends a signal, and aborts all paused runs',
    { tags: 'long' },
    async (context) => {
      const chromium = chromiumFor(context);
      const { address } = await start({ machines: { scripts: entities(Family), halls: entities(Hall) } });
      const scripts = ScriptClient.entities(later(await connect([address])), 'scripts', PATIENT);
      await scripts.get('order').start(['loop', 2], ['crash']);
      const page = later(await Page.open(chromium, `http://${address}/console`));
      const { click, fill, follow, see } = operate(page);
      await follow('order.1');
      await see(/State paused .* Source TypeError/);
      await follow('scripts order');
      await follow('Children');
      await see(/order.0 .* paused .* order.1 .* paused/);
      await click('.heading button:last-child');
      await fill('dialog input', 'hello');
      await click('dialog footer button:last-child');
      await see(/^(?!.*in your name)/);
      await follow('Script');
      await see('Change runs');
      await click('.heading button');
      await fill('dialog select', 'abort');
      await fill('dialog label:last-of-type input', 'TypeError');
      await click('dialog .toolbar button');
      await see('abort: possible for 2 runs');
      await click('dialog .toolbar .primary');
      await expect(scripts.get('order').result()).rejects.toThrow('abort');
      expect(page.console).toEqual([]);
    },
  );

  it('draws the parallel steps of a run, and cancels it', async (context) => {
    const chromium = chromiumFor(context);
    const { address } = await start({ machines: { scripts: entities(Script) } });
    const run = ScriptClient.entities(later(await connect([address])), 'scripts', PATIENT).get('order-1');
    await run.start(
      ['receive', 1e9],
      [
        'all',
        [
          ['sleep', 1e9],
          ['sleep', 1e9],
        ],
      ],
    );
    const page = later(await Page.open(chromium, `http://${address}/console`));
    const { click, follow, press, see } = operate(page);
    await follow('Script');
    await follow('order-1');
    await run.note('go');
    await see(/Timeline 0. note .* 2. sleep/);
    const [first, second, third] = (await page.evaluate(
      `[...document.querySelectorAll('.timeline div div')].map((bar) => bar.offsetLeft)`,
    )) as number[];
    expect([second! > first!, third]).toEqual([true, second]);
    await click('.heading button.bad');
    await click('dialog footer button:last-child');
    await see('State cancelled');
    await press('4');
    await see(/^(?!.*\$(resume|calls|running)).*scripts.byState/);
    expect(page.console).toEqual([]);
  });

  it('shows and changes a part that its node does not host', { tags: 'long' }, async (context) => {
    const chromium = chromiumFor(context);
    const cluster = later(new SecureCluster());
    await cluster.startAll(
      { groups: { post: () => ({ machines: { boxes: entities(Box) } }) }, console: 'open' },
      ['a', 'b', 'c', 'd'],
    );
    await cluster.nodes.get('a')!.splitGroup('post');
    const { client } = await cluster.connect({ secret: cluster.secret });
    const box = BoxClient.entities(client.group('post'), 'boxes', PATIENT).get(MOVES);
    await Promise.all([box.setClosed(true), box.tell(MOVES, 'first')]);
    await box.setClosed(false);
    const { address } = await until('a node lacks the part', () =>
      [...cluster.nodes.values()].find(({ groups }) => !groups.has('post--2')),
    );
    const page = later(await Page.open(chromium, `http://${address}/console`));
    const { click, follow, press, see } = operate(page);
    await see(/Needs attention.*post--2 1 dead letter/);
    await follow('1 dead letter');
    await see('boxes.note("first")');
    await click('tbody button');
    await click('dialog footer button:last-child');
    await see('There is no dead letter');
    const views = {
      2: 'boxes.tell',
      3: 'boxes.setClosed(',
      4: 'setClosed',
      5: 'Backlog',
      6: 'No command is',
      7: 'up to date',
      8: 'follower',
    };
    for (const [key, shown] of Object.entries(views)) await press(key).then(() => see(shown));
    await follow('Data');
    await follow('boxes');
    await see(MOVES);
    expect(page.console).toEqual([]);
  });

  it('shows and changes a cluster through a node that does not lead', { tags: 'long' }, async (context) => {
    const chromium = chromiumFor(context);
    // Long timeouts, so that a busy machine cannot cause an election.
    const options = { secret, settings: { electionTicks: 600 } };
    const a = await start(options);
    const join = { seeds: [a.address], learner: true };
    const b = await start({ ...options, id: 'b', peers: await freePeers(['b']), join, console: 'open' });
    const page = later(await Page.open(chromium, `http://${b.address}/console`));
    const { click, fill, follow, press, see } = operate(page);
    await see(/Healthy.*2 of 2.*a leader \S+ \d+ 0 b · this node learner \S+ \d+ 0/);
    await press('3');
    await see('No commands');
    expect(
      await page.evaluate(`{
      const observer = new PerformanceObserver(() => {});
      observer.observe({ type: 'layout-shift', buffered: true });
      observer.takeRecords().reduce((sum, { value }) => sum + value, 0);
    }`),
    ).toBeLessThan(0.01);

    const token = await createToken({ secret, id: 'ada', roles: ['decoraft:backend'] });
    const cluster = later(await connect([a.address], { token }));
    const users = new KeyValueClient(cluster, 'users', PATIENT);
    const leases = new LeasesClient(cluster, 'leases', PATIENT);
    await users.set('name', '<img src=x>');
    await leases.acquire('printer', 'ada', 36_000_000);
    await expect(leases.renew('printer', 1, Infinity)).rejects.toThrow('got Infinity');
    await see(
      /ada leases.renew\("printer", 1, .*Infinity.*\) ✕ .*got Infinity.*"fence":1.*users.set\("name", "<img src=x>"\) ✓/,
    );
    await press('e');
    await see(/got Infinity\s*$/);
    await press('2');
    // Both nodes have run the command, but only the other node runs this query.
    await leases.holderOf('printer');
    await see(/cmd leases.renew \S+ % \S+ ms 1 \S+ \S+ ms . \S+ ms \S+ ms 1/);
    await see('qry leases.holderOf');
    await fill('[aria-label=Node]', 'b');
    await see(/^(?!.*holderOf).*leases.renew/);
    await press('Escape');

    await press('4');
    await fill('main select', 'boards.add');
    await see('column');
    await fill('[name=field-0]', 'sprint');
    await fill('[name=field-1-0]', '7');
    await fill('[name=field-1-1]', 'Ship it');
    await press('Enter');
    await see(/failed .*column/);
    await fill('[name=field-1-2]', '"Done"');
    await click('form button');
    await expect
      .poll(() => BoardClient.entities(cluster, 'boards').get('sprint').list())
      .toEqual([{ id: '7', title: 'Ship it', column: 'Done' }]);
    await fill('main select', 'users.get');
    await see('Follow query');
    await fill('[name=field-0]', 'name');
    await press('Enter');
    await see('live "<img src=x>"');
    await users.set('name', 'Ada');
    await see('live "Ada"');

    await press('Escape');
    await follow('Data');
    await see(/boards Board 1 /);
    await follow('boards');
    await see(/sprint \S*Ship it\S* \d+ B/);
    await follow('sprint');
    await see(/Array of 1 .*Ship it/);
    await BoardClient.entities(cluster, 'boards')
      .get('sprint')
      .add({ id: '8', title: 'Next', column: 'Done' });
    await see('Array of 2');

    await press('Escape', '5');
    // Ada only has a brief session until she subscribes.
    await see(/Sessions 1 .*console 30 s 0 0.*No subscriptions/);
    const stop = await leases.onExpired('printer', () => undefined);
    const gap = new Promise((resolve) => stop.onGap(resolve));
    await see(/ada 30 s 1 0.*leases.onExpired 1/);
    await fill('[aria-label=Principal]', 'ada');
    await press('Enter');
    await see('End its sessions');
    await click('.toolbar .bad');
    await click('dialog .primary');
    expect(await gap).toMatchObject({ code: 'SessionExpired' });
    await stop();
    await see('No subscriptions');
    await press('Escape');
    await press('6');
    await see(/in 10 h .* ada leases.expire\("printer"\)/);
    await press('7');
    await see(/key-value up to date release \d/);
    await click('main button');
    await click('dialog .primary');
    await see(/Release upgrades… Roll back…\s*$/);
    expect(a.raft.areUpgradesHeld).toBe(true);

    await press('8');
    for (const change of ['Add as voter: b', 'Make leader: b', 'Remove: a']) {
      await click(`[aria-label="${change}"]`);
      await click('dialog .primary');
      await expect.poll(() => page.evaluate('document.querySelector("dialog")?.innerText')).toBeUndefined();
    }
    await see(/leader .*DECORAFT_PEERS=b=[\d.:]+,ID=/);
    expect(page.console).toEqual([]);
    await cluster.close();
    await b.close();
    await see(/Offline.*Reconnecting/);
    await start({ secret, id: 'c', peers: { c: b.address }, console: 'open' });
    await see(/Healthy.*c · this node leader/);
  });

  it(
    'finds a failed job from the first page, retries it and sees it complete',
    { tags: 'long' },
    async (context) => {
      const chromium = chromiumFor(context);
      const { address } = await start({ machines: { queues: new Queues() }, secret, console: 'open' });
      const cluster = later(await connect([address], { secret }));
      const page = later(await Page.open(chromium, `http://${address}/console`));
      const { click, fill, follow, press, read, see } = operate(page);
      await see(/Healthy.*Nothing needs attention/);

      // The queue with the problem comes after thousands of others, and its name needs escaping in a URL.
      const name = 'zz/mail #1 100%';
      const idle = Array.from(
        { length: 2_000 },
        (_, at) => new Queue(cluster, 'queues', `idle-${at}`, PATIENT),
      );
      await Promise.all(idle.map((queue) => queue.configure({ maxAttempts: 3 })));
      const mail = new Queue<{ to: string }>(cluster, 'queues', name, PATIENT);
      const sent: string[] = [];
      let isServerDown = true;
      const end = new AbortController();
      const working = mail.consume(
        ({ item }) => {
          if (isServerDown) throw new Error('SMTP said <b>550</b>');
          sent.push(item.to);
        },
        { signal: end.signal },
      );
      working.catch(() => undefined);
      const { id } = await mail.enqueue({ to: 'ada@example.org' }, { maxAttempts: 1 });
      await see(/1 problem.*Needs attention ! group main queues zz\/mail #1 100%: 1 failed item/);
      expect(await read()).not.toContain('Healthy');

      await follow('1 failed item');
      await see(/Completed 0.*Failed 1.*{"to":"ada@example.org"} Error: SMTP said <b>550<\/b> 1 /);
      isServerDown = false;
      await click(`[aria-label="Retry: ${id}"]`);
      await see(/Healthy.*Completed 1.*1 completed.*No failed items/);
      expect(sent).toEqual(['ada@example.org']);

      await follow('Queues');
      await see(/idle-0 .*Next/);
      await click('section > .toolbar :last-child');
      await see(/activity. idle-1042 /);
      await fill('[type=search]', 'MAIL');
      await click(`[aria-label="Pause: ${name}"]`);
      await see('100% paused');
      await mail.enqueue({ to: 'bob@example.org' });
      await follow(name);
      await click('[aria-label^=Remove]');
      await click('dialog .primary');
      await see('No ready items');

      await press('Escape', '3');
      await see(/console queues.retryFailed/);
      await click('button.row');
      await see(/Entry (\d+) .*restore DATA_DIR --before \1 --to restored --id a --address 127/);
      end.abort();
      await working;
      expect(page.console).toEqual([]);
    },
  );

  it(
    'runs a failing schedule, shows the waiters of a lock, and hides housekeeping',
    { tags: 'long' },
    async (context) => {
      const chromium = chromiumFor(context);
      const machines = { cron: new CronJobs(), locks: new Locks() };
      const { address } = await start({ machines, secret, console: 'open' });
      const signIn = async (id: string) =>
        later(
          await connect([address], { token: await createToken({ secret, id, roles: ['decoraft:admin'] }) }),
        );
      const [ada, bob] = [await signIn('ada'), await signIn('bob')];
      let runs = 0;
      const cron = new Cron(ada, 'cron');
      await cron.schedule('report', '0 0 29 2 *', () => {
        if (++runs === 1) throw new Error('no paper');
      }).ready;
      await new Lock(ada, 'locks', 'printer').acquire();
      new Lock(bob, 'locks', 'printer').acquire().catch(() => undefined);
      const page = later(await Page.open(chromium, `http://${address}/console`));
      const { click, follow, press, read, see } = operate(page);

      await follow('Schedules');
      await click('[aria-label="Run now: report"]');
      await see(/1 problem.*The last run failed: Error: no paper/);
      await follow('no paper');
      await see(/Error of the last run Error: no paper/);
      await click('.heading button');
      await see(/Healthy.*succeeded.*failed .* no paper/);
      await follow('Locks');
      await follow('printer');
      await see(/Holder ada \(session \d+\).* bob \(session \d+\)/);

      await press('3');
      await see(/cron.finish.*cron.define\("report", .*, \d{4}-02-2\d \d\d:\d\d:00\)/);
      expect(await read()).not.toContain('cron.advance');
      await press('h');
      await see('cron.advance');
      await cron.stop();
      expect(page.console).toEqual([]);
    },
  );

  it('rolls a release back, and undoes that', { tags: 'long' }, async (context) => {
    const chromium = chromiumFor(context);
    const old = await start({ machines: { till: new Till() } });
    await expect.poll(() => old.raft.releases).toEqual({ till: 1 });
    const machines = { till: new BadTill() };
    const { address, raft } = await start({
      id: 'b',
      peers: await freePeers(['b']),
      join: [old.address],
      machines,
    });
    await expect.poll(() => old.raft.members.map(({ role }) => role)).toEqual(['voter', 'voter']);
    await old.raft.leave();
    await expect.poll(() => raft.releases).toEqual({ till: 2 });
    const { click, press, see } = operate(later(await Page.open(chromium, `http://${address}/console`)));

    await see('this node');
    await press('7');
    await click('main .toolbar button:nth-of-type(2)');
    await see(/till switches from release 2 to release 1.*tips/);
    await click('dialog .primary');
    await see(/rolled back from release 2.*Undo rollback…\s*$/);
    await click('main .toolbar button:nth-of-type(3)');
    await click('dialog .primary');
    await expect.poll(() => raft.releases).toEqual({ till: 2 });
  });

  it(
    'reports a named subscription that fills up, shows its lag, and deletes it',
    { tags: 'long' },
    async (context) => {
      const chromium = chromiumFor(context);
      const { address } = await start({ groupLimits: { pendingEvents: 3 } });
      const cluster = later(await connect([address]));
      const users = new KeyValueClient(cluster, 'users', PATIENT);
      await new NamedSubscription(users, {
        name: 'search',
        events: ['onInserted'],
        whenFull: 'refuse',
      }).create();
      await Promise.all([users.set('ada', '1'), users.set('bob', '2')]);
      const page = later(await Page.open(chromium, `http://${address}/console`));
      const { click, press, see } = operate(page);

      await see('subscription search lags by 2 events');
      await press('5');
      await see(/search users.onInserted no consumer, 67 % full 2 \d+ \d/);
      await click('td button');
      await see(/Skip the oldest event.*onInserted.*ada/);
      await click('dialog .primary');
      await see(/^(?!.*Skip the oldest).*no consumer 1 /);
      await click('td:last-child button');
      await click('dialog .primary');
      await expect.poll(() => listNamedSubscriptions(cluster)).toEqual([]);
      expect(page.console).toEqual([]);
    },
  );

  it('needs the role decoraft:admin, and hides the data when the token ends', async (context) => {
    const chromium = chromiumFor(context);
    let isRevoked = false;
    const { address } = await start({ secret, isRevoked: () => isRevoked });
    // Chromium resolves this name to loopback, but the node treats it like any other name.
    const url = `https://${address.replace('127.0.0.1', 'db.localhost')}/console`;
    const page = later(await Page.open(chromium, url, ['--ignore-certificate-errors']));
    const { fill, press, see } = operate(page);
    expect(await text(await request(`${address}/console/token`, { 'decoraft-console': '1' }))).toBe('');
    for (const role of ['editor', 'decoraft:admin']) {
      await fill('input', await createToken({ secret, id: 'ada', roles: [role] }));
      await press('Enter');
      await see(role === 'decoraft:admin' ? 'Healthy' : /Sign in.*"ada" may not/);
    }
    expect(await page.evaluate('location.href')).toBe(url);
    isRevoked = true;
    await see(/^\s*Decoraft Sign in.*revoked/);
  });
});
