import { test } from 'node:test';
import { assertCountsUp, createBank } from '../bank.mjs';
import { startPostgres } from '../postgres-server.mjs';

const TOTAL = 100_000;

const bank = await createBank([5432]);
const { reader } = bank;

async function getLast() {
  const { code, output } = await reader.attempt(`psql -XAtc 'SELECT max(cents) FROM bookings'`);
  return code === 0 ? Number(output) : 0;
}

void test('100,000 events reach PostgreSQL exactly once and in order, through kill -9 of all parts', async (context) => {
  const postgres = await startPostgres(reader);
  const receiver = { getLast, restart: () => postgres.restart() };
  await bank.start('A table in PostgreSQL');
  await bank.run(TOTAL, receiver, context);
  await bank.stopConsumers();
  const rows = await reader.run(`psql -XAtc 'SELECT cents FROM bookings ORDER BY id'`);
  assertCountsUp(rows.trim().split('\n').map(Number), TOTAL);
});

void test('the recipe compiles', () => reader.run('npx tsc --noEmit'));
