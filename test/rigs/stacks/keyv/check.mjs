import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { freePeers } from '../../../support/node-process.js';
import { createReader } from '../reader.mjs';

const reader = await createReader('docs/jobs/cache.md', { ports: [2194] });

void test('cache-manager loads a value once, and finds it after a restart', async () => {
  await reader.createProject('shop');
  await reader.follow('Keyv and cache-manager');
  const { output } = await reader.follow('Run it twice');
  assert.equal(output, 'loading\ntea costs 3\ntea costs 3\n');
});

void test('the example compiles', async () => {
  reader.save('src/shop.ts', `import '../prices.js';\n`);
  await reader.run('npx tsc --noEmit');
});

void test('the store passes @keyv/test-suite', async (context) => {
  // The suite depends on Keyv 5, and on sqlite3, which it never loads.
  await reader.run('npm install --ignore-scripts @keyv/test-suite@2 keyv@5 cache-manager@7 vitest@4');
  reader.save('keyv.test.mjs', readFileSync(new URL('suite.mjs', import.meta.url), 'utf8'));
  const output = await reader.run('npx vitest run keyv.test', { PEERS: JSON.stringify(await freePeers()) });
  context.diagnostic(/Tests +\d+ passed.*/.exec(output)[0]);
});
