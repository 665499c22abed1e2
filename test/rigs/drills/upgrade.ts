/**
 * `npm run drill -- upgrade`: three processes of 1.0.0-rc.2 run that version's shop under load, with checkouts that
 * wait for their payments. They roll to this build with the commands of `docs/operations/upgrades.md`. No call of
 * the old clients may fail, the books must balance, and the backup must restore moments of both versions.
 *
 * The first run builds rc.2 in the temporary folder, which takes some minutes.
 * `--calls` is the number of calls after each step. `--timeout` is the time limit of a call, in seconds: raise it on a
 * computer that has other work.
 */
import { deepStrictEqual, doesNotMatch, equal, match } from 'node:assert';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { createSecret, createToken } from 'decoraft/server';
import { SHOWS } from '../../../examples/shop/src/catalog.js';
import { FakeProvider } from '../../../examples/shop/src/payment-server.js';
import { PAGES } from '../../support/documentation.js';
import { freePeers, NodeProcess, until } from '../../support/node-process.js';
import { createNewProject, createOldProject, report, shell } from './upgrade-builds.js';
import type { Requests } from './upgrade-client.js';

type Books = Awaited<ReturnType<Requests['readBooks']>>;

const WAITING_RUNS_PER_SHOW = 4;
/** Log time may differ by a second from the wall clock. */
const CLOCK_MARGIN_MS = 1_200;

const { values } = parseArgs({
  options: { calls: { type: 'string', default: '300' }, timeout: { type: 'string', default: '10' } },
});
const callsPerStep = Number(values.calls);
const root = mkdtempSync(join(tmpdir(), 'decoraft-upgrade-'));
const oldProject = join(root, 'old');
const newProject = join(root, 'new');
const backup = pathToFileURL(join(root, 'backup')).href;
const peers = await freePeers();
const addresses = Object.values(peers);
const paymentUrl = new URL(`http://${(await freePeers(['payments']))['payments']}`);
const secret = createSecret();
const monitorToken = createSecret();
const nodes = new Map<string, NodeProcess>();
const provider = new FakeProvider();
let approvePayments: () => void;
const approval = new Promise<void>((resolve) => (approvePayments = resolve));

/** Responds to a charge of the card `tok_waiting` only after the upgrade. */
async function pay(request: IncomingMessage): Promise<number> {
  const charge = (await json(request)) as FakeProvider['charges'][number];
  if (request.url === '/refunds') return provider.refund(charge.order);
  const key = String(request.headers['idempotency-key']);
  if (charge.card !== 'tok_waiting') return provider.charge(key, charge);
  await approval;
  return provider.charge(key, { ...charge, card: 'tok_visa' });
}

/** Runs a block of commands from the page's section on a new release of Decoraft. */
async function followBlock(at: number): Promise<void> {
  const [, section = ''] = PAGES.get('docs/operations/upgrades.md')!.split('## A new release of Decoraft');
  const [, block = ''] = [...section.matchAll(/^```sh\n([^]*?)\n```/gm)][at]!;
  for (const line of block.split('\n')) await shell(newProject, line);
}

async function start(id: string, project: string, members = peers): Promise<void> {
  const node = new NodeProcess(id, join(root, id), members, { program: [join(project, 'dist/node.js')] });
  nodes.set(id, node);
  Object.assign(process.env, {
    DECORAFT_ID: id,
    DECORAFT_DATA: node.dataDir,
    DECORAFT_PEERS: Object.entries(members)
      .map((member) => member.join('='))
      .join(),
  });
  node.start();
  await node.whenReady();
}

/** Returns the output of the node. */
async function stop(id: string, signal: NodeJS.Signals): Promise<string> {
  const node = nodes.get(id)!;
  await node.kill(signal);
  nodes.delete(id);
  appendFileSync(join(root, `${id}.log`), node.output);
  return node.output;
}

async function stopCleanly(id: string): Promise<void> {
  nodes.get(id)!.assertRunning();
  doesNotMatch(await stop(id, 'SIGTERM'), /^\S+ error /m);
}

async function restart(id: string, project: string): Promise<void> {
  await stopCleanly(id);
  await start(id, project);
  await callClient('awaitCalls', callsPerStep);
  report(`${id} runs ${project === oldProject ? 'rc.2' : 'this build'}.`);
}

async function readSemantics(): Promise<string> {
  const headers = { authorization: `Bearer ${monitorToken}` };
  const versions = addresses.map(async (address) => {
    const metrics = await (await fetch(`http://${address}/metrics`, { headers })).text();
    return /^decoraft_machine_version\{.*"decoraft\.semantics".* (\d+)$/m.exec(metrics)?.[1];
  });
  return (await Promise.all(versions)).join();
}

async function callClient<Name extends keyof Requests>(name: Name, ...args: Parameters<Requests[Name]>) {
  if (client.connected) client.send([name, ...args]);
  const response = once(client, 'message', { signal: AbortSignal.timeout(120_000) });
  const [message] = await Promise.race([response, clientExit]);
  if (!client.connected) throw new Error('the client of rc.2 has failed; its error is above');
  return (message as { result: Awaited<ReturnType<Requests[Name]>> }).result;
}

/** Returns a moment without load, and its books. */
async function runOldVersion(): Promise<{ time: string; books: Books }> {
  await Promise.all(Object.keys(peers).map((id) => start(id, oldProject)));
  const tokens: Record<string, string> = {};
  for (const id of SHOWS.keys()) tokens[id] = await createToken({ secret, id });
  await callClient('enter', addresses, tokens, WAITING_RUNS_PER_SHOW);
  await callClient('start');
  await callClient('awaitCalls', callsPerStep);
  await callClient('stop');
  await pause(CLOCK_MARGIN_MS);
  const moment = { time: new Date().toISOString(), books: await callClient('readBooks', addresses) };
  await pause(CLOCK_MARGIN_MS);
  equal(selectOrders(moment.books, 'pending').length, SHOWS.size * WAITING_RUNS_PER_SHOW);
  return moment;
}

async function upgrade(): Promise<void> {
  await followBlock(1);
  for (const id of Object.keys(peers)) await restart(id, newProject);
  // The page promises this way back during the hold.
  await restart('a', oldProject);
  await restart('a', newProject);
  equal(await readSemantics(), '6,6,6');
  await followBlock(2);
  await until('all nodes follow semantics 7', async () => (await readSemantics()) === '7,7,7');
  await callClient('awaitCalls', callsPerStep);
  const status = await shell(newProject, 'npx decoraft status');
  for (const name of ['carts', 'checkouts', 'lobbies', 'orders', 'shows'])
    match(status, new RegExp(`${name} \\(release 2`));
  report('All nodes follow semantics 7, and run the new releases.');
}

const selectOrders = ({ orders }: Books, status: string) =>
  orders.filter(({ value }) => value.status === status);

function assertSameItems(actual: readonly string[], expected: readonly string[]): void {
  deepStrictEqual(actual.toSorted(), expected.toSorted());
}

async function checkBooks(): Promise<Books> {
  const { calls, declined, liveResults, paid, slowestMs } = await callClient('finish');
  const books = await callClient('readBooks', addresses);
  const orders = selectOrders(books, 'paid');
  assertSameItems(
    orders.map(({ entity }) => entity),
    paid,
  );
  assertSameItems(
    orders.map(({ entity, value }) => `${entity} ${value.cents}`),
    provider.charges.map(({ cents, order }) => `${order} ${cents}`),
  );
  equal(selectOrders(books, 'declined').length, declined);
  deepStrictEqual(selectOrders(books, 'pending'), []);
  for (const { cart, id, seats } of books.shows) {
    assertSameItems(
      seats.sold,
      orders.flatMap(({ value }) => (value.show === id ? value.seats : [])),
    );
    deepStrictEqual([...seats.held, ...cart], []);
  }
  report(
    `The waiting runs have ended. The books balance: ${paid.length} paid and ${declined} declined orders.`,
  );
  report(
    `None of ${calls} calls has failed; the slowest took ${slowestMs} ms. Live results: ${liveResults}.`,
  );
  return books;
}

async function checkRestore(id: string, expected: Books, options = ''): Promise<void> {
  const members = await freePeers([id]);
  const address = members[id]!;
  await shell(
    newProject,
    `npx decoraft restore ${backup} --to ../${id} --id ${id} --address ${address} ${options}`,
  );
  await start(id, newProject, members);
  deepStrictEqual(await callClient('readBooks', [address]), expected);
  await stopCleanly(id);
  report(`The restored state equals the state ${id} the upgrade.`);
}

async function drill(): Promise<void> {
  const before = await runOldVersion();
  await callClient('start');
  await upgrade();
  approvePayments();
  await callClient('awaitCalls', callsPerStep);
  await callClient('stop');
  const books = await checkBooks();
  await callClient('leave');
  for (const id of Object.keys(peers)) await stopCleanly(id);
  // The restored clusters must not add their histories to the backup.
  delete process.env['DECORAFT_BACKUP'];
  await shell(newProject, `npx decoraft backups ${backup} --verify`);
  await checkRestore('before', before.books, `--at ${before.time} --paused`);
  await checkRestore('after', books);
}

console.log(`After a failure, the projects and the logs stay in ${root}.`);
// The path is relative, and so would not work for the commands in the projects.
delete process.env['TSX_TSCONFIG_PATH'];
await createOldProject(oldProject);
await shell(oldProject, 'npx decoraft release');
await shell(oldProject, 'npx tsc --noEmit false --rootDir src --outDir dist');
createNewProject(newProject, oldProject);
await followBlock(0);

Object.assign(process.env, {
  NODE_ENV: 'production',
  DECORAFT_ADDRESSES: addresses.join(),
  DECORAFT_BACKUP: backup,
  DECORAFT_MONITOR_TOKEN: monitorToken,
  DECORAFT_SECRET: secret,
  PAYMENT_URL: paymentUrl.origin,
});
const payments = createServer((request, response) => {
  pay(request).then(
    (status) => response.writeHead(status).end(),
    () => response.destroy(),
  );
}).listen(Number(paymentUrl.port), paymentUrl.hostname);
const client = fork(new URL('upgrade-client.ts', import.meta.url), [values.timeout], { cwd: oldProject });
const clientExit = once(client, 'close');
try {
  await drill();
} finally {
  client.kill();
  await Promise.all([...nodes.keys()].map((id) => stop(id, 'SIGKILL')));
  payments.close();
}
rmSync(root, { recursive: true });
