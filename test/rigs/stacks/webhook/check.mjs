import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { assertCountsUp, checkMessages, createBank } from '../bank.mjs';

const TOTAL = 10_000;

const bank = await createBank([3171]);
const { reader } = bank;
reader.env.WEBHOOK_SECRET = randomBytes(32).toString('base64');
/** All processes of the receiver, the running one last. */
let servers = [];

const parse = (output) =>
  Array.from(output.matchAll(/^(\d+-\d+) (\{.*\})\n/gm), ([, id, body]) => ({
    id,
    ...JSON.parse(body).data,
  }));

const receiver = {
  getLast: () => parse(servers.at(-1).output.slice(-1_000)).at(-1)?.cents ?? 0,
  async restart() {
    await servers.at(-1).kill('SIGKILL');
    servers.push(reader.start('npx tsx src/receiver.ts'));
  },
};

void test('a webhook misses no event through kill -9 of all parts, and repetitions have the same ID', async (context) => {
  servers = await bank.start('A signed webhook');
  await bank.run(TOTAL, receiver, context);
  await bank.stopConsumers();
  assertCountsUp(
    checkMessages(
      servers.flatMap(({ output }) => parse(output)),
      TOTAL,
      context,
    ),
    TOTAL,
  );
});

void test('the receiver refuses a forged signature', async () => {
  const headers = {
    'webhook-id': '1-1',
    'webhook-timestamp': String(Math.floor(Date.now() / 1_000)),
    'webhook-signature': `v1,${randomBytes(32).toString('base64')}`,
  };
  const response = await fetch(`http://127.0.0.1:${reader.port(3171)}/bookings`, {
    method: 'POST',
    headers,
    body: '{}',
  });
  assert.equal(response.status, 401);
});

void test("the receiver does not keep a stranger's large or endless body", async () => {
  for (const body of ['x'.repeat(65_537), new Blob(['without a length']).stream()]) {
    const response = await fetch(`http://127.0.0.1:${reader.port(3171)}//`, {
      method: 'POST',
      body,
      duplex: 'half',
    });
    assert.equal(response.status, 413);
  }
});

void test('the recipe compiles', () => reader.run('npx tsc --noEmit'));
