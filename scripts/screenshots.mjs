/**
 * `npm run screenshots`: retakes the pictures of the console in docs/operations/. Runs the shop on three
 * nodes, with a queue and a schedule in addition. Takes two minutes, because a checkout must get stuck.
 */
import { CronJobs, Queues } from '@decoraft/collections';
import { Cron, Queue } from '@decoraft/collections/client';
import { connect, Secret } from 'decoraft/client';
import { createSecret, createToken, startNode } from 'decoraft/server';
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PAYMENT_PORT } from '../examples/shop/dist/addresses.js';
import { CheckoutClient } from '../examples/shop/dist/generated/checkout.client.js';
import { Payments } from '../examples/shop/dist/generated/operations.js';
import { machines as shopMachines } from '../examples/shop/dist/generated/server.js';
import { ShowClient } from '../examples/shop/dist/generated/show.client.js';
import { createPaymentServer } from '../examples/shop/dist/payment-server.js';
import { until } from '../test/support/node-process.js';
import { findChromium, Page } from '../test/web/chromium.js';
import { ROOT } from './workspace.mjs';

const PEERS = { a: '127.0.0.1:2140', b: '127.0.0.1:2141', c: '127.0.0.1:2142' };
const WAIT_LIMIT_MS = 180_000;
const MIN_HEIGHT = 640;

const chromium =
  findChromium() ?? assert.fail('Chromium is missing: install it, or set CHROMIUM to its path');
const secret = createSecret();
const directory = mkdtempSync(join(tmpdir(), 'decoraft-screenshots-'));
const provider = createPaymentServer().listen(PAYMENT_PORT, '127.0.0.1');
const nodes = await Promise.all(Object.keys(PEERS).map(startShopNode));
const backend = await connect(Object.values(PEERS), { secret });
const page = await Page.open(chromium, `http://${PEERS.a}/console`);
try {
  await sellTickets();
  await runJobs();
  await capture('console-run', 'dashboard/main/checkouts/runs/ada-1042', /stuck/);
  await capture('console', 'overview/main', /Needs attention/);
} finally {
  await page.close();
  await backend.drain();
  await Promise.all(nodes.map((node) => node.close()));
  provider.close();
  rmSync(directory, { recursive: true });
}

function startShopNode(id) {
  const services = { payments: new Payments(`http://127.0.0.1:${PAYMENT_PORT}`) };
  const machines = { ...shopMachines, queues: new Queues(), cron: new CronJobs() };
  return startNode({
    id,
    peers: PEERS,
    console: 'open',
    machines,
    services,
    secret,
    dataDir: join(directory, id),
  });
}

/** Two checkouts succeed. Then the payment provider has an outage. */
async function sellTickets() {
  await checkOut('grace', 'grace-1040', ['A3', 'A4', 'A5'], 'run');
  await checkOut('sam', 'sam-1041', ['B6', 'B7'], 'run');
  provider.removeAllListeners('request').on('request', (_, response) => response.writeHead(503).end());
  await checkOut('ada', 'ada-1042', ['C4', 'C5'], 'start');
}

/** @param method `run` waits for the end of the checkout, and `start` does not. */
async function checkOut(user, id, seats, method) {
  const cluster = await connect(Object.values(PEERS), { token: await createToken({ secret, id: user }) });
  try {
    for (const seat of seats) await ShowClient.entities(cluster, 'shows').get('quorum').hold(seat);
    const checkout = CheckoutClient.entities(cluster, 'checkouts').get(id);
    await checkout[method]('quorum', seats, new Secret('tok_visa'));
  } finally {
    await cluster.close();
  }
}

/** Leaves failed items in a queue, and a schedule that fails. */
async function runJobs() {
  const mails = new Queue(backend, 'queues', 'ticket-mails');
  void mails.consume(({ item }) => {
    if (item.to.endsWith('.net')) throw new Error('550 mailbox unavailable');
  });
  for (let number = 1; number <= 40; number++) {
    const to = `fan${number}@example.${number % 13 === 0 ? 'net' : 'org'}`;
    await mails.enqueue({ to, show: 'quorum' }, { maxAttempts: 3, delayMs: number * 1_500 });
  }
  await new Cron(backend, 'cron').schedule('reconcile-payments', '* * * * *', () => {
    throw new Error('the provider has responded with 503');
  }).ready;
}

async function capture(name, link, expected) {
  await resize(MIN_HEIGHT);
  await page.evaluate(`location.hash = '${link}'`);
  const isShown = async () => expected.test(await page.evaluate(`document.querySelector('main')?.innerText`));
  await until(`#${link} shows ${expected}`, isShown, WAIT_LIMIT_MS);
  await until('the header counts all problems', () =>
    page.evaluate(`/3 problems/.test(document.body.innerText)`),
  );
  await resize(await page.evaluate('document.documentElement.scrollHeight'));
  writeFileSync(join(ROOT, `docs/operations/${name}.png`), await page.takeScreenshot());
  console.log(`wrote docs/operations/${name}.png`);
}

async function resize(height) {
  await page.send('Emulation.setScrollbarsHidden', { hidden: true });
  await page.send('Emulation.setDeviceMetricsOverride', {
    width: 1_280,
    height,
    deviceScaleFactor: 1,
    mobile: false,
  });
}
