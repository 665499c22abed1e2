/** A PostgreSQL server in a temporary folder. Its programs come from `PATH`, Debian's folder or conda-forge. */
import { spawnSync } from 'node:child_process';
import { chmodSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const DEBIAN = '/usr/lib/postgresql';
/** PostgreSQL refuses to run as root. */
const AS_USER = process.getuid?.() === 0 ? 'setpriv --reuid=65534 --regid=65534 --clear-groups' : '';

/** The `ports` of the reader must include 5432. Its `psql` then connects to this server, until it closes. */
export async function startPostgres(reader) {
  const folder = mkdtempSync(join(tmpdir(), 'decoraft-postgres-'));
  let server;
  let pid;

  /** The processes of PostgreSQL are not in one process group. */
  function kill() {
    if (!pid) return;
    process.kill(pid, 'SIGSTOP');
    const { stdout } = spawnSync('pgrep', ['-P', String(pid)], { encoding: 'utf8' });
    for (const each of [...(stdout.match(/\d+/g) ?? []), pid]) process.kill(Number(each), 'SIGKILL');
    pid = undefined;
  }

  async function start() {
    const settings = '-c listen_addresses=127.0.0.1 -c unix_socket_directories=';
    server = reader.start(`cd ${folder}; echo $$; exec ${AS_USER} postgres -D data ${settings}`);
    pid = Number((await server.waitFor(/^(\d+)\n[^]*ready to accept connections/))[1]);
  }

  reader.beforeClose = () => {
    kill();
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  };
  await install(reader, folder);
  await start();
  return {
    /** Kills the server with SIGKILL, and starts it again. */
    async restart() {
      kill();
      await server.exited;
      await start();
    },
  };
}

async function install(reader, folder) {
  const [version] = existsSync(DEBIAN) ? readdirSync(DEBIAN) : [];
  reader.env.PATH += `:${DEBIAN}/${version}/bin:${folder}/env/bin`;
  if ((await reader.attempt('command -v initdb')).code !== 0)
    await reader.run(`micromamba create -q -y -p ${folder}/env -c conda-forge postgresql`);
  Object.assign(reader.env, { PGHOST: '127.0.0.1', PGPORT: String(reader.port(5432)), PGUSER: 'postgres' });
  chmodSync(folder, 0o777);
  const options = '-U postgres -A trust -E UTF8 --locale=C --no-sync';
  await reader.run(`(cd ${folder}; ${AS_USER} initdb -D data ${options})`);
}
