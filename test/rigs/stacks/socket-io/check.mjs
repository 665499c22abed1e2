import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { io } from 'socket.io-client';
import { createReader } from '../reader.mjs';

const reader = await createReader('docs/jobs/socket-io.md', {
  ports: [2191, 2192, 2193, 3011, 3012, 3013],
});

let servers;

void test('a stranger can neither end a server nor broadcast more than a short text', async (context) => {
  await reader.createProject('chat');
  ({ servers } = await reader.follow('Three servers'));
  for (const server of servers) await server.waitFor(/listening/);
  const stranger = io(`http://localhost:${reader.port(3011)}`);
  context.after(() => stranger.close());
  await once(stranger, 'connect');
  // Encoding this value again would overflow the stack.
  stranger.io.engine.write(`2["say",${'['.repeat(50_000)}${']'.repeat(50_000)}]`);
  stranger.emit('say', 'x'.repeat(501)).emit('say', 'short');
  assert.deepEqual(await Promise.race([once(stranger, 'said'), servers[0].exited]), ['short']);
});

void test('clients of two servers talk, also after kill -9 of the third server', async () => {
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
