import { createSecret, createToken } from 'decoraft/server';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, symlinkSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { createServer, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { PAGES, savedFiles } from '../support/documentation.js';
import { closeAll, later } from '../support/later.js';
import { freePeers } from '../support/node-process.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { bundle } from '../web/bundle.js';
import { chromiumFor, Page } from '../web/chromium.js';
import { PageServer } from '../web/page-server.js';

const TUTORIAL = 'examples/shop/README.md';
const inRepository = (path: string): string => fileURLToPath(new URL(`../../${path}`, import.meta.url));

afterEach(closeAll);

it(
  'the shop of the tutorial sells a seat to one of two buyers, and charges once through a reload',
  { tags: 'long' },
  async (context) => {
    const chromium = chromiumFor(context);
    const { proxy, url } = await startTutorial();
    const [ada, grace] = await Promise.all([visit(chromium, url, 'ada'), visit(chromium, url, 'grace')]);

    await Promise.all([ada.click('[name=C5]'), grace.click('[name=C5]')]);
    const readCarts = () => Promise.all([ada.read('.cart b'), grace.read('.cart b')]);
    await expect.poll(async () => (await readCarts()).flat()).toEqual(['Seat C5']);
    const [winner, loser] = (await ada.read('.cart b')).length > 0 ? [ada, grace] : [grace, ada];
    await loser.see('.held[name=C5], [role=alert]', '5', 'C5 is taken.');

    await winner.pay('tok_declined');
    await winner.see('[role=alert]', 'Your card was declined.');

    proxy.isHolding = true;
    await winner.pay('tok_visa');
    await expect.poll(() => proxy.held).not.toHaveLength(0);
    await winner.page.evaluate('document.body.replaceChildren(); location.reload()');
    await winner.see('output', 'Confirming your payment…');
    // The card is charged, but the response is lost.
    proxy.isHolding = false;
    for (const response of proxy.held) response.destroy();
    await winner.see('output, .cart b', expect.stringContaining('is paid'));
    await loser.see('.sold[name=C5]', '5');
    expect(await (await fetch(`${proxy.url}/charges`)).json()).toMatchObject([{ cents: 4900 }]);

    for (const buyer of [winner, loser]) await buyer.click('nav [href="#orders"]');
    await winner.see('article .badge', 'paid', 'declined');
    await loser.see('.orders p', 'No orders yet.');
    await loser.click('header button');
    await loser.click('[name=sam]');
    await loser.click('[href="#staff"]');
    await loser.see('article b, article .name', '€49.00', winner.user, 'paid');
  },
);

it(
  "two pages of the shop show each other's changes while nodes are killed",
  { tags: 'long' },
  async (context) => {
    const chromium = chromiumFor(context);
    const { cluster, url } = await startProcesses();
    const leader = await cluster.leader();
    const [ada, grace] = await Promise.all([visit(chromium, url, 'ada'), visit(chromium, url, 'grace')]);
    const seeBoth = (selector: string, ...texts: string[]) =>
      Promise.all([ada.see(selector, ...texts), grace.see(selector, ...texts)]);
    await seeBoth('.chat small', '2 online');

    for (const text of '1234')
      await Promise.all([ada.say(text), grace.say(text), text === '2' && leader.kill()]);
    await expect.poll(() => ada.read('li')).toHaveLength(8);
    const lines = await ada.read('li');
    await grace.see('li', ...lines);
    for (const { user } of [ada, grace])
      expect(lines.filter((line) => line.startsWith(user))).toEqual(
        [4, 3, 2, 1].map((text) => `${user} ${text}`),
      );

    await cluster.killAll();
    await seeBoth('[role=status]', 'Offline');
    await ada.say('5');
    await ada.see('li', 'ada 5', ...lines);
    cluster.startAll();
    await seeBoth('li', 'ada 5', ...lines);
    await seeBoth('[role]', 'Live');

    await grace.page.evaluate("dispatchEvent(new Event('pagehide'))");
    await ada.see('.chat small', '1 online');
  },
);

/** Signs in, in a browser of its own. */
async function visit(chromium: string, url: string, user: string) {
  const page = later(await Page.open(chromium, url));
  const read = (selector: string) =>
    page.evaluate(`[...document.querySelectorAll('${selector}')].map((each) => each.textContent)`) as Promise<
      string[]
    >;
  const see = async (selector: string, ...texts: unknown[]) =>
    await expect.poll(() => read(selector)).toEqual(texts);
  const use = async (selector: string, action: string) => {
    await see(selector, expect.anything());
    await page.evaluate(`{ const it = document.querySelector('${selector}'); ${action} }`);
  };
  const click = (selector: string) => use(selector, 'it.click()');
  const say = (text: string) => use('input', `it.value = '${text}'; it.form.requestSubmit()`);
  const pay = async (card: string) => {
    await use(
      'select:enabled',
      `it.value = '${card}'; it.dispatchEvent(new Event('change', { bubbles: true }))`,
    );
    await click('.primary');
  };
  await click(`[name=${user}]`);
  await see('[aria-busy=false] h1', 'The Quorum Quartet');
  return { click, page, pay, read, say, see, user };
}

/** Follows the tutorial, with free ports and the packages of the repository. */
async function startTutorial() {
  const parent = mkdtempSync(join(tmpdir(), 'decoraft-shop-'));
  later({ close: () => rm(parent, { recursive: true, force: true, maxRetries: 10 }) });
  const [clone, project] = [join(parent, 'clone'), join(parent, 'my-shop')];
  mkdirSync(clone);
  symlinkSync(inRepository('examples'), join(clone, 'examples'));
  symlinkSync(inRepository('node_modules'), join(parent, 'node_modules'));
  const [create, copy, start] = PAGES.get(TUTORIAL)!.match(/(?<=```sh\n)[^`]+(?=\n```)/g)!;
  // `install.process.test.ts` covers the installation.
  const init = create
    .replace(' && npm init -y', '')
    .replace(
      /npm install .* npx decoraft (.*) && npm install/,
      'node ../node_modules/@decoraft/cli/dist/main.js $1',
    );
  execFileSync('bash', ['-ec', `${init}\n${copy}`], { cwd: clone });
  for (const [path, text] of savedFiles(TUTORIAL)) writeFileSync(join(project, path), text);

  const { page, payments, ...peers } = await freePeers(['dev', 'page', 'payments']);
  const addresses = `export const PEERS = ${JSON.stringify(peers)}, PAYMENT_PORT = ${payments!.split(':')[1]};`;
  writeFileSync(join(project, 'src/addresses.ts'), addresses);
  const proxy = later(await startProxy(`http://${payments}`));
  const vite = spawn(`${start} -- --host ${page!.replace(':', ' --port ')}`, {
    cwd: project,
    env: { ...process.env, PAYMENT_URL: proxy.url },
    shell: true,
    detached: true,
  });
  later({ close: async () => void (vite.exitCode ?? process.kill(-vite.pid!, 'SIGKILL')) });
  let output = '';
  for (const stream of [vite.stdout, vite.stderr]) stream.on('data', (text) => (output += text));
  await expect.poll(() => output).toContain('Console:');
  return { proxy, url: `http://${page}` };
}

/** Forwards all requests, but keeps back their responses while `isHolding`. */
async function startProxy(target: string) {
  const server = createServer((incoming, response) => {
    const { headers, method, url } = incoming;
    const forwarded = request(`${target}${url}`, { headers, method }, (reply) => {
      if (proxy.isHolding) proxy.held.push(response);
      else reply.pipe(response.writeHead(reply.statusCode!));
    });
    incoming.pipe(forwarded).on('error', () => response.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const proxy = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    isHolding: false,
    held: [] as ServerResponse[],
    close: async () => void server.close(),
  };
  return proxy;
}

/** Runs each node in a process, and serves the bundled page with a fake login. */
async function startProcesses() {
  const secret = createSecret();
  vi.stubEnv('DECORAFT_SECRET', secret);
  onTestFinished(() => void vi.unstubAllEnvs());
  const sign = (id: string) => createToken({ secret, id });
  const tokens = JSON.stringify({ ada: await sign('ada'), grace: await sign('grace') });
  const login = `globalThis.fetch = async (path) => new Response(${tokens}[path.split('/').pop()]);`;
  let { code } = await bundle('examples/shop/src/page/main.tsx');
  const server = later(
    await PageServer.start(() => `document.body.innerHTML = '<div id="root"></div>';${login}${code}`),
  );
  const program = [inRepository('test/examples/shop-node.mjs')];
  const cluster = later(await ProcessCluster.start({ program, more: { origins: [server.origin] } }));
  // The page lists only the node of development.
  const peers = cluster.addresses.map((address, at) => `node${at}: "${address}"`);
  code = code.replace(/dev: ?["'`]127\.0\.0\.1:2140["'`]/, peers.join());
  return { cluster, url: server.origin };
}
