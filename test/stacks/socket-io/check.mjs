import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createReader } from '../reader.mjs';

const reader = await createReader('docs/machines/socket-io.md', {
  ports: [2191, 2192, 2193, 3011, 3012, 3013],
});

void test('clients of two servers talk, also after kill -9 of the third server', async () => {
  const { servers } = await reader.follow('Install', 'Three servers');
  for (const server of servers) await server.waitFor(/listening/);
  assert.match((await reader.follow('Two clients')).output, /Bob receives hello/);
  await servers[2].kill('SIGKILL');
  assert.match((await reader.follow('Two clients')).output, /Bob receives hello/);
  // The second one closes without a majority.
  for (const server of servers.slice(0, 2)) {
    await server.kill('SIGTERM');
    assert.match(server.output, /^closed$/m);
  }
});

void test('the examples compile', async () => {
  reader.save('src/chat.ts', `import '../chat-server.js';\nimport '../chat-clients.js';\n`);
  await reader.run('npx tsc --noEmit');
});
