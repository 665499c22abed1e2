import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createReader } from '../reader.mjs';

const reader = await createReader('docs/jobs/cron.md', {
  ports: [2181, 2182, 2183, 3001, 3002, 3003],
});

void test('three copies of an Express application run the nightly job', async () => {
  await reader.createProject('invoices');
  const { servers } = await reader.follow('Run a job once');
  await Promise.any(servers.map((server) => server.waitFor(/sends the invoices/)));
  await servers[0].waitFor(/localhost/);
  assert.equal((await fetch(`http://localhost:${reader.port(3001)}`)).status, 200);
});
