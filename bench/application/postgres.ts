/** Installs and starts PostgreSQL: alone, or as a primary that waits for one of its standbys. */
import { spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { chownSync, existsSync, readdirSync, realpathSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { freePeers } from '../../test/support/node-process.js';
import type { Command, Rig } from '../durable/rig.js';
import { installFromNpm, run } from '../durable/systems.js';

const DEBIAN = '/usr/lib/postgresql';
const CONDA = join(import.meta.dirname, '../durable/.tools/postgres');
const NOBODY = 65_534;
const SETTINGS = [
  '--listen_addresses=127.0.0.1',
  '--unix_socket_directories=',
  '--fsync=on',
  '--synchronous_commit=on',
  // The defaults suit a small computer with a spinning disk.
  '--shared_buffers=512MB',
  '--random_page_cost=1.1',
  // Otherwise, PostgreSQL may plan a prepared statement again for each call.
  '--plan_cache_mode=force_generic_plan',
];

/** Also installs the client `pg`, for the package in `folder`. Returns the version of the server. */
export function installPostgres(folder = import.meta.dirname): string {
  if (!findFolder()) {
    if (spawnSync('micromamba', ['--version']).error)
      throw new Error('`initdb` is not on the PATH; install micromamba, or `apt-get install postgresql`');
    run('micromamba', 'create', '-qy', '-p', CONDA, '--override-channels', '-c', 'conda-forge', 'postgresql');
  }
  return installFromNpm(() => join(findFolder()!, 'postgres'), folder);
}

/** Starts `count` servers, and returns the URL of the primary. */
export async function startPostgres(rig: Rig, count: number): Promise<string> {
  const standbys = ['b', 'c'].slice(0, count - 1);
  const addresses = await freePeers(['a', ...standbys]);
  const password = randomUUID();
  const passwordFile = join(rig.directory, 'password');
  const url = `postgres://postgres@${addresses['a']}/postgres`;
  const toCommand = prepareUser(rig.directory);
  const startServer = (id: string, ...settings: string[]): void => {
    const own = [`--port=${addresses[id]!.split(':')[1]}`, `--cluster_name=${id}`, ...settings];
    // After SIGKILL, the shared memory of the server would stay.
    rig.start(toCommand('postgres', '-D', join(rig.directory, id), ...SETTINGS, ...own), {}, 'SIGQUIT');
  };
  const awaitStandbys = (expected: number) =>
    rig.until(`PostgreSQL has ${expected} synchronous standbys`, async () => {
      const query = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'";
      return (await rig.run(toCommand('psql', '-XAtc', query, url)).catch(() => '')) === `${expected}\n`;
    });

  // The tools, the standbys and the backend inherit the password. Other users could read it in their arguments.
  process.env['PGPASSWORD'] = password;
  writeFileSync(passwordFile, password);
  const login = ['--username=postgres', '--auth=scram-sha-256', `--pwfile=${passwordFile}`];
  await rig.run(toCommand('initdb', '--locale=C', ...login, join(rig.directory, 'a')));
  startServer('a', `--synchronous_standby_names=${count > 1 ? `ANY 1 (${standbys.join()})` : ''}`);
  await awaitStandbys(0);
  for (const id of standbys) {
    const flags = ['--write-recovery-conf', '--checkpoint=fast', '--create-slot', `--slot=${id}`];
    await rig.run(toCommand('pg_basebackup', ...flags, '-d', url, '-D', join(rig.directory, id)));
    startServer(id);
  }
  await awaitStandbys(standbys.length);
  return url;
}

function findFolder(): string | undefined {
  const versions = existsSync(DEBIAN) ? readdirSync(DEBIAN) : [];
  const newestFirst = versions.toSorted((left, right) => Number(right) - Number(left));
  const folders = [
    ...(process.env['PATH'] ?? '').split(delimiter),
    ...newestFirst.map((version) => join(DEBIAN, version, 'bin')),
    join(CONDA, 'bin'),
  ];
  const initdb = folders.map((folder) => join(folder, 'initdb')).find((path) => existsSync(path));
  return initdb && dirname(realpathSync(initdb));
}

/**
 * PostgreSQL refuses to run as root, and every user is root in the isolated network of the benchmark. Returns a
 * function that makes its programs run as another user, who may write to `directory`.
 */
function prepareUser(directory: string): (name: string, ...args: string[]) => Command {
  const folder = findFolder()!;
  if (process.getuid?.() !== 0) return (name, ...args) => [join(folder, name), ...args];
  const mapping = [`--map-user=${NOBODY}`, `--map-group=${NOBODY}`];
  if (spawnSync('unshare', [...mapping, 'true']).status === 0)
    return (name, ...args) => ['unshare', ...mapping, join(folder, name), ...args];
  // Containers often forbid user namespaces.
  chownSync(directory, NOBODY, NOBODY);
  const user = [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups'];
  return (name, ...args) => ['setpriv', ...user, join(folder, name), ...args];
}
