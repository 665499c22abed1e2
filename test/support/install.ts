/** Installs Decoraft as a user does, for the tests and rigs that work outside of the repository. */
import { exec } from 'node:child_process';
import { copyFileSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));

/** The documentation names the tarball by this path. */
export const DOCUMENTED_TARBALL = '/path/to/decoraft.tgz';

/** Has no variable of `npm run` or of a test runner, and none of the programs of this repository. */
export const USER_ENV: NodeJS.ProcessEnv = {
  ...Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/^(?:npm_|node_test|node_env$|path$)/i.test(name)),
  ),
  PATH: process.env['PATH']!.split(delimiter)
    .filter((folder) => !folder.includes('node_modules'))
    .join(delimiter),
  npm_config_audit: 'false',
  npm_config_fund: 'false',
  npm_config_prefer_offline: 'true',
};

/** Runs a line of the shell as a user, and returns its standard output. Rejects if it fails. */
export async function runAsUser(line: string, cwd: string, env?: NodeJS.ProcessEnv): Promise<string> {
  const options = { cwd, env: { ...USER_ENV, ...env }, maxBuffer: Infinity, timeout: 600_000 };
  const { stdout } = await promisify(exec)(line, options);
  return stdout;
}

/** Packs the built repository into `folder`, and returns the path of the tarball. */
export async function pack(folder: string): Promise<string> {
  const output = await runAsUser(`npm pack --silent --ignore-scripts --pack-destination "${folder}"`, ROOT);
  return join(folder, output.trim());
}

/** Creates and installs a starter, which has its own copy of the tarball. Returns the output. */
export function createProject(
  directory: string,
  { env, flags = '', tarball }: { tarball: string; flags?: string; env?: NodeJS.ProcessEnv },
): Promise<string> {
  mkdirSync(directory, { recursive: true });
  copyFileSync(tarball, join(directory, 'decoraft.tgz'));
  const line = `npm init -y && npm install ./decoraft.tgz && npx decoraft init ${flags} && npm install`;
  return runAsUser(line, directory, env);
}

/** Finds the requests to registries in the logs of npm, also those that its cache has served. */
export class RegistryLog {
  /** The variables for each run of npm that the log should cover. */
  readonly env: NodeJS.ProcessEnv;
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
    this.env = { npm_config_logs_dir: folder, npm_config_logs_max: '1000' };
  }

  /** Returns the requested URLs that contain `name`. */
  listRequests(name: string): readonly string[] {
    const logs = readdirSync(this.#folder).map((file) => readFileSync(join(this.#folder, file), 'utf8'));
    const urls = Array.from(logs.join('').matchAll(/ http \w+ .*(https?:\S+)/g), ([, url = '']) => url);
    return urls.filter((url) => url.includes(name));
  }
}
