import { spawnSync } from 'node:child_process';
import { chmodSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { assertCountsUp, createBank } from '../bank.mjs';

const TOTAL = 100_000;
const DEBIAN = '/usr/lib/postgresql';

const bank = await createBank([5432]);
const { reader } = bank;
const folder = mkdtempSync(join(tmpdir(), 'decoraft-postgres-'));
/** PostgreSQL refuses to run as root. */
const asUser = process.getuid?.() === 0 ? 'setpriv --reuid=65534 --regid=65534 --clear-groups' : '';
let server;
let pid;

/** Its processes are not in one process group. */
function killServer() {
  if (!pid) return;
  process.kill(pid, 'SIGSTOP');
  const { stdout } = spawnSync('pgrep', ['-P', String(pid)], { encoding: 'utf8' });
  for (const each of [...(stdout.match(/\d+/g) ?? []), pid]) process.kill(Number(each), 'SIGKILL');
  pid = undefined;
}

async function startServer() {
  const settings = '-c listen_addresses=127.0.0.1 -c unix_socket_directories=';
  server = reader.start(`cd ${folder}; echo $$; exec ${asUser} postgres -D data ${settings}`);
  pid = Number((await server.waitFor(/^(\d+)\n[^]*ready to accept connections/))[1]);
}

reader.beforeClose = () => {
  killServer();
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
};

async function install() {
  const [version] = existsSync(DEBIAN) ? readdirSync(DEBIAN) : [];
  reader.env.PATH += `:${DEBIAN}/${version}/bin:${folder}/env/bin`;
  if ((await reader.attempt('command -v initdb')).code !== 0)
    await reader.run(`micromamba create -q -y -p ${folder}/env -c conda-forge postgresql`);
  Object.assign(reader.env, { PGHOST: '127.0.0.1', PGPORT: String(reader.port(5432)), PGUSER: 'postgres' });
  chmodSync(folder, 0o777);
  await reader.run(`(cd ${folder}; ${asUser} initdb -D data -U postgres -A trust --locale=C --no-sync)`);
}

const receiver = {
  async getLast() {
    const { code, output } = await reader.attempt(`psql -XAtc 'SELECT max(cents) FROM bookings'`);
    return code === 0 ? Number(output) : 0;
  },
  async restart() {
    killServer();
    await server.exited;
    await startServer();
  },
};

void test('100,000 events reach PostgreSQL exactly once and in order, through kill -9 of all parts', async (context) => {
  await install();
  await startServer();
  await bank.start('A table in PostgreSQL');
  await bank.run(TOTAL, receiver, context);
  await bank.stopConsumers();
  const rows = await reader.run(`psql -XAtc 'SELECT cents FROM bookings ORDER BY id'`);
  assertCountsUp(rows.trim().split('\n').map(Number), TOTAL);
});

void test('the recipe compiles', () => reader.run('npx tsc --noEmit'));
