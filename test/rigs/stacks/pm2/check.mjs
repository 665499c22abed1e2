import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { until } from '../../../support/node-process.js';
import { createReader } from '../reader.mjs';

const reader = await createReader('examples/pm2/README.md', { ports: [2100, 3000] });
// A daemon of its own, which outlives the commands that start it.
reader.env.PM2_HOME = join(reader.cwd, 'pm2');
reader.env.PM2_DISABLE_VERSION_CHECK = 'true';
reader.beforeClose = () => spawnSync('node_modules/.bin/pm2', ['kill'], { cwd: reader.cwd, env: reader.env });

void test('four workers and one node start', async () => {
  await reader.follow('Install', 'Write the application');
  assert.match((await reader.follow('Start')).output, /\n1$/);
  assert.equal((await listWorkers()).length, 4);
});

void test('pm2 reload replaces all workers, and fails no request', async (context) => {
  const before = await listWorkers();
  context.diagnostic(`${await sendRequestsDuring('Deploy')} requests`);
  const after = await listWorkers();
  assert.equal(new Set([...before, ...after]).size, 8);
});

void test('a restart of the node fails no request', async (context) => {
  context.diagnostic(`${await sendRequestsDuring('Restart the node')} requests`);
});

void test('each run of the cron job has started once, in one of the workers', async (context) => {
  const nowMs = Date.now();
  await until('the job runs after the restart', () => readRuns().some((dueMs) => dueMs > nowMs));
  await reader.run('npx pm2 kill');
  const runs = readRuns();
  assert.equal(new Set(runs).size, runs.length);
  context.diagnostic(`${runs.length} runs`);
});

void test('node:cluster runs the node in the primary', async () => {
  const [primary] = (await reader.follow('Without pm2')).servers;
  await primary.waitFor(/report \d+/);
  assert.ok((await until('a worker responds', () => visit().catch(() => undefined))) > 1);
  await primary.kill();
});

void test('workers of pm2 that all start the node are told what to do', async () => {
  await reader.attempt('npx pm2 start node.js --name wrong --instances 2 --no-autorestart');
  await until('a worker fails', () => readLogs('wrong').includes('call startNode in a process of its own'));
});

async function listWorkers() {
  return (await reader.run('npx pm2 pid web')).match(/^\d+$/gm);
}

/** Keeps eight requests in flight, and checks that each has counted once. Returns their number. */
async function sendRequestsDuring(heading) {
  const first = await visit();
  const counts = [];
  const following = reader.follow(heading);
  const state = { isDone: false };
  const send = async () => {
    while (!state.isDone) counts.push(await visit());
  };
  await Promise.all([following.finally(() => (state.isDone = true)), ...Array.from({ length: 8 }, send)]);
  assert.deepEqual(
    counts.toSorted((left, right) => left - right),
    counts.map((_, at) => first + at + 1),
  );
  return counts.length;
}

/** Uses a new connection: any HTTP server may close an idle one just as its client sends on it. */
function visit() {
  return new Promise((resolve, reject) => {
    const url = `http://localhost:${reader.port(3000)}/visits`;
    request(url, { method: 'POST', agent: new Agent(), signal: AbortSignal.timeout(60_000) }, resolve)
      .on('error', reject)
      .end();
  }).then(async (response) => {
    const body = await text(response);
    assert.equal(response.statusCode, 200, body);
    return Number(body);
  });
}

function readLogs(application) {
  const folder = join(reader.env.PM2_HOME, 'logs');
  const names = readdirSync(folder).filter((name) => name.startsWith(application));
  return names.map((name) => reader.read(join(folder, name))).join('');
}

function readRuns() {
  return Array.from(readLogs('web').matchAll(/^report (\d+)/gm), ([, dueMs]) => Number(dueMs));
}
