import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createReader } from '../reader.mjs';

const reader = await createReader('examples/nestjs/README.md', { ports: [2100, 2199, 3000] });
reader.env.DECORAFT_LISTEN = `127.0.0.1:${reader.port(2100)}`;
let application;

void test('the application builds and starts, with fewer than 30 lines of glue', async () => {
  await reader.follow('Install', 'The machine', 'The glue', 'The application');
  assert.ok(reader.read('src/decoraft.ts').trim().split('\n').length < 30);
  await start();
});

void test('the cron job reads the machine', () => application.waitFor(/2 in stock/));

void test('SIGTERM waits for the running job of the queue', async () => {
  assert.equal((await reader.follow('Try it')).output, '{"left":1}');
  await application.waitFor(/writing to the warehouse: 1 left/);
  await application.kill('SIGTERM');
  assert.match(application.output, /wrote to the warehouse: 1 left/);
  assert.doesNotMatch(application.output, /without waiting|ERROR/);
});

void test('a restart keeps the stock, and does not repeat the job', async () => {
  await start();
  assert.deepEqual(await (await order()).json(), { left: 0 });
  await application.waitFor(/wrote to the warehouse: 0 left/);
  assert.doesNotMatch(application.output, /1 left/);
});

void test('a rejected command has status 409', async () => {
  const response = await order();
  assert.equal(response.status, 409);
  assert.match((await response.json()).message, /sold out/);
  await application.kill('SIGINT');
});

void test('Jest runs the machine and the whole application, and exits', async () => {
  const { output } = await reader.follow('Test');
  // The third test is that of Nest's template.
  assert.match(output, /Tests: +3 passed/);
  assert.doesNotMatch(output, /did not exit|failed to exit/);
});

async function start() {
  [application] = (await reader.follow('Start')).servers;
  await application.waitFor(/successfully started/);
}

function order() {
  return fetch(`http://localhost:${reader.port(3000)}/orders`, { method: 'POST' });
}
