/** Starts three servers, and restarts each one that is killed: `npm start --workspace examples/chat`. */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { createSecret, createToken } from 'decoraft/server';

const SERVER = fileURLToPath(new URL('server.js', import.meta.url));
const PEERS = { a: '127.0.0.1:2130', b: '127.0.0.1:2131', c: '127.0.0.1:2132' };
const PAGE_PORTS = { a: 8080, b: 8081, c: 8082 };
const RESTART_MS = 3_000;
const LOGIN_MS = 24 * 3_600_000;

const directory = await mkdtemp(join(tmpdir(), 'decoraft-chat-'));
const secret = createSecret();
const env = { ...process.env, DECORAFT_SECRET: secret };
const more = JSON.stringify({ pagePorts: PAGE_PORTS });
const servers = new Set<ChildProcess>();

/** Restarts a killed server. A server that exits on its own has printed an error, and ends the program. */
function start(id: string): void {
  const parts = [SERVER, id, join(directory, id), JSON.stringify(PEERS), more];
  const server = spawn(process.execPath, parts, { env, stdio: ['ignore', 'inherit', 'inherit'] });
  servers.add(server);
  console.log(`${id} is process ${server.pid}`);
  server.once('exit', (code) => {
    servers.delete(server);
    if (code !== null) return end(code);
    console.log(`${id} was killed; restarting in ${RESTART_MS / 1_000} s`);
    setTimeout(() => start(id), RESTART_MS);
    return undefined;
  });
}

function end(code: number): void {
  for (const server of servers) server.kill();
  process.exit(code);
}

process.once('SIGINT', () => end(0));
process.once('SIGTERM', () => end(0));
console.log(`the logs are in ${directory}`);
// Each link signs one user in. An application would create the token after its own login.
for (const [id, port] of Object.entries({ Ada: PAGE_PORTS.a, Bob: PAGE_PORTS.b, Grace: PAGE_PORTS.c })) {
  const token = await createToken({ secret, id, ttlMs: LOGIN_MS });
  console.log(`${id}: http://127.0.0.1:${port}/?room=lobby#${token}\n`);
}
console.log('Open some of them, talk, and kill -9 any of the processes meanwhile.');
for (const id of Object.keys(PEERS)) start(id);
