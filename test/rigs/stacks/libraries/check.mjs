/**
 * Real libraries in commands, queries, indexes and workflows, on three processes that differ in time zone, locale and
 * version of Node.js. After each kind of trouble, every replica must have exactly the acknowledged results.
 */
import { connect } from 'decoraft/client';
import { operationId } from 'decoraft/internal/protocol';
import { createSecret } from 'decoraft/server';
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { quote, ROOT } from '../../../../scripts/workspace.mjs';
import { freePeers, until } from '../../../support/node-process.js';
import { createReader } from '../reader.mjs';

const LIMIT_MS = 120_000;
const LIBRARIES =
  '@paralleldrive/cuid2 big.js bson date-fns dayjs decimal.js lodash lodash-es luxon marked nanoid ulid uuid valibot zod';
const AMOUNT = '99.90';
const DUE = new Date(Date.UTC(2030, 2, 10, 1));
const COMPUTERS = [
  { version: '26.1', env: { TZ: 'America/New_York', LC_ALL: 'de_DE.UTF-8' } },
  { version: '26.10', env: { TZ: 'Asia/Kathmandu', LC_ALL: 'ar_EG.UTF-8' } },
  { version: process.versions.node, env: { TZ: 'Pacific/Chatham', LC_ALL: 'tr_TR.UTF-8' } },
];
const KNOWN = {
  share: '24.98',
  square: '1425.7157142857142858',
  day: '2030-03-10T00:00:00+00:00',
  week: '2030-03-10 +00:00',
  reminder: '2030-03-11T23:30:00.000Z',
  month: 'March 10, 2030',
  tokyo: '2030-03-10T11:30:00.000+09:00',
  ordered: '2030-03-10T02:30:00.000Z',
  quarter: 1,
  amount: 99.9,
  html: '<em>due-soon</em>',
  merged: 1,
};
const PROGRAM = `import { entities, startNode } from 'decoraft/server';
import { Invoices, Reminder } from './generated/operations.js';
await startNode({ machines: { invoices: entities(Invoices), reminders: entities(Reminder) } });`;

const reader = await createReader();
const peers = await freePeers(['a', 'b', 'c']);
const secret = createSecret();
const nodes = Object.entries(peers).map(([id, address], at) => ({ id, address, computer: COMPUTERS[at] }));
const acknowledged = [];
/** The lines of queries and runs. */
const otherLines = [];
/** Each waits from one comparison to the next, and so through the trouble between them. */
const runs = [];
const programs = [];
const clients = [];
after(() => Promise.all(clients.map((client) => client.close())));

void test('the generator releases a machine with the libraries', async () => {
  await reader.createProject('../invoices');
  await reader.run(`npm install ${LIBRARIES} @types/big.js @types/luxon @types/lodash @types/lodash-es`);
  await reader.run('rm -rf src decoraft.lock.json .env');
  for (const name of ['samples.ts', 'invoices.machine.ts', 'reminder.machine.ts'])
    reader.save(`src/${name}`, readFileSync(join(import.meta.dirname, `${name}.txt`)));
  reader.save('src/node.ts', PROGRAM);
  const output = await reader.run('npx decoraft release');
  // On a fast computer, bson loads within the limit.
  for (const slow of ['lodash', 'zod']) assert.match(output, new RegExp(`loads ${slow} in each call`));
  assert.doesNotMatch(output, /loads (dayjs|date-fns|nanoid|valibot) /);
});

void test('three different computers store the same results', async () => {
  await Promise.all(nodes.map((node) => start(node)));
  await addAndCompare(nodes);
});

for (const library of ['big.js', 'decimal.js']) {
  void test(`a query that is stopped within ${library} leaves no trace`, async () => {
    for (const node of nodes) {
      const stopped = query(await open([node]), 'ponder', `${library} on ${node.id}`, library);
      await assert.rejects(stopped, { code: 'ResourceExhausted' });
      await addAndCompare(nodes);
    }
  });

  void test(`a command that is stopped within ${library} leaves no trace`, async () => {
    await assert.rejects(command(await open(nodes), 'hang', library, library), { code: 'ResourceExhausted' });
    await addAndCompare(nodes);
  });
}

for (const signal of ['SIGKILL', 'SIGTERM']) {
  void test(`after ${signal}, each node continues on another computer`, async () => {
    for (const node of nodes) {
      const others = nodes.filter((other) => other !== node);
      await Promise.all([node.program.kill(signal), addAndCompare(others)]);
      node.computer = COMPUTERS[(COMPUTERS.indexOf(node.computer) + 1) % COMPUTERS.length];
      await start(node);
      await addAndCompare(nodes);
    }
  });
}

void test('a restore in a fourth zone has all results', async () => {
  // The leader uploads the rest of its log when it stops.
  const { leader } = await (await open(nodes)).info();
  await nodes.find(({ id }) => id === leader).program.kill('SIGTERM');
  await Promise.all(nodes.map(({ program }) => program.kill('SIGTERM')));
  const [node] = nodes;
  const target = `--replace --to restored --id ${node.id} --address ${node.address}`;
  await reader.run(`npx decoraft backup restore backup --app src/node.ts ${target}`, {
    TZ: 'America/St_Johns',
    LC_ALL: 'th_TH.UTF-8',
  });
  await start(node, {
    DECORAFT_DATA: 'restored',
    DECORAFT_PEERS: `${node.id}=${node.address}`,
    DECORAFT_BACKUP: undefined,
  });
  await addAndCompare([node]);
});

void test('no ID has repeated, and no replica had to be healed', (context) => {
  const ids = [...acknowledged, ...otherLines].flatMap((line) => JSON.parse(line).ids);
  assert.ok(ids.length > 0);
  assert.equal(new Set(ids).size, ids.length);
  for (const { output } of programs) assert.doesNotMatch(output, /diverge/i);
  context.diagnostic(
    `${acknowledged.length} acknowledged results, ${runs.length} runs, ${ids.length} IDs, ${programs.length} processes`,
  );
});

/** Adds invoices, with rejected commands and changed settings in between. Then reads the copy of each node. */
async function addAndCompare(running) {
  const cluster = await open(running);
  for (let count = 0; count < 4; count++) {
    await assert.rejects(command(cluster, 'reject', 'ada'), { code: 'CommandRejected' });
    assert.deepEqual(await command(cluster, 'estimate', 'ada', AMOUNT), ['25', '10']);
    const line = await command(cluster, 'add', 'ada', AMOUNT, new Date(Date.UTC(2030, 2, 10, 6 * count)));
    acknowledged.push(line);
    assert.deepEqual(JSON.parse(line).known, KNOWN);
    assert.deepEqual(JSON.parse(line).lags, [0, 0, 0]);
  }
  if (runs.length > 0) await finishRun(cluster, runs.at(-1));
  runs.push(await startRun(cluster, `run ${runs.length}`));
  await cluster.close();
  for (const node of running) {
    const client = await open([node]);
    const readAll = async () => {
      const copy = await query(client, 'read', 'ada');
      return copy.lines.length >= acknowledged.length && copy;
    };
    const { engine, lines } = await until(`node ${node.id} has all results`, readAll, LIMIT_MS);
    const isOwnEngine = `${engine}.`.startsWith(`v${node.computer.version}.`);
    assert.ok(isOwnEngine, `${engine} has answered for node ${node.id}`);
    assert.deepEqual(lines, acknowledged);
    await checkQueriesAndIndexes(client);
    await client.close();
  }
}

async function checkQueriesAndIndexes(client) {
  const line = await query(client, 'preview', 'ada', AMOUNT, DUE);
  otherLines.push(line);
  assert.deepEqual(JSON.parse(line).known, KNOWN);
  assert.equal(JSON.parse(line).hasCents, true);
  const key = JSON.stringify(JSON.parse(line).known);
  assert.deepEqual(
    await query(client, 'indexKeys', 'ada'),
    acknowledged.map(() => key),
  );
  const { items } = await query(client, 'byKnown', { limit: 100 });
  assert.equal(items.filter(([_cursor, _entity, indexKey]) => indexKey === key).length, 1);
}

async function startRun(cluster, key) {
  await command(cluster, 'start', key, key, AMOUNT, DUE);
  const readNote = async () => (await query(cluster, 'read', key)).lines[0];
  return { key, first: await until(`${key} has stored its line`, readNote, LIMIT_MS) };
}

async function finishRun(cluster, { first, key }) {
  await command(cluster, 'pay', key);
  const lines = await until(
    `${key} has ended`,
    async () => (await query(cluster, 'status', key))?.result,
    LIMIT_MS,
  );
  assert.equal(lines[0], first);
  assert.deepEqual(JSON.parse(first).known, KNOWN);
  otherLines.push(...lines);
}

async function start(node, env) {
  const { address, computer, id } = node;
  node.program = reader.start(`exec ${quote(findNode(computer.version))} --import=tsx src/node.ts`, {
    ...computer.env,
    NODE_ENV: 'production',
    DECORAFT_SECRET: secret,
    DECORAFT_ID: id,
    DECORAFT_PEERS: nodes.map((each) => `${each.id}=${each.address}`).join(),
    DECORAFT_DATA: `data/${id}`,
    DECORAFT_BACKUP: `file://${reader.cwd}/backup`,
    ...env,
  });
  programs.push(node.program);
  const isReady = async () => (await fetch(`http://${address}/readyz`).catch(() => undefined))?.ok;
  await until(`node ${id} is ready`, isReady, LIMIT_MS).catch(() => assert.fail(node.program.output));
}

/** Installs a version of Node.js from conda-forge, unless an earlier run has. */
function findNode(version) {
  if (version === process.versions.node) return process.execPath;
  const prefix = join(ROOT, `node_modules/.cache/node-${version}`);
  const flags = ['--yes', '--quiet', '--prefix', prefix, '--override-channels', '--channel', 'conda-forge'];
  if (!existsSync(join(prefix, 'bin/node')))
    execFileSync('micromamba', ['create', ...flags, `nodejs=${version}`], { stdio: 'inherit' });
  return join(prefix, 'bin/node');
}

async function open(running) {
  const addresses = running.map(({ address }) => address);
  const client = await connect(addresses, { secret, connectTimeoutMs: LIMIT_MS, sessionTimeoutMs: LIMIT_MS });
  clients.push(client);
  return client;
}

function command(client, name, ...args) {
  return client.command(toCall(name, args), { timeoutMs: LIMIT_MS });
}

function query(client, name, ...args) {
  return client.query(toCall(name, args), { timeoutMs: LIMIT_MS, consistency: 'local' });
}

function toCall(name, args) {
  const machine = ['start', 'pay', 'status'].includes(name) ? 'reminders' : 'invoices';
  return { machine, operation: operationId(name), name, args };
}
