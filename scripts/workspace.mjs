/** Helpers of the scripts. Has no dependencies, because `run.mjs` needs it before the first install. */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const ROOT = fileURLToPath(new URL('..', import.meta.url));

/** The folders of the parts of Decoraft, by the name under which users import them. */
export const PACKAGES = {
  decoraft: 'packages/decoraft',
  '@decoraft/codegen': 'codegen',
  '@decoraft/cli': 'packages/cli',
  '@decoraft/collections': 'packages/collections',
  '@decoraft/better-auth': 'packages/better-auth',
  '@decoraft/react': 'packages/react',
};

/** Packs the built repository into `folder`, and returns the path of the tarball. */
export function pack(folder) {
  return join(folder, read(['npm', 'pack', '--silent', '--ignore-scripts', '--pack-destination', folder]));
}

/** Runs a program, by default in the root of the repository. Returns the result of `spawnSync`. */
export function attempt(words, options) {
  // npm is a `.cmd` file on Windows, which only a shell can run.
  const line = words.map(quote).join(' ');
  return spawnSync(line, { cwd: ROOT, shell: true, encoding: 'utf8', maxBuffer: 1 << 26, ...options });
}

/** Runs a program and shows its output. Throws if it fails. */
export function run(words, options) {
  read(words, { stdio: 'inherit', ...options });
}

/** Returns the output of a program. Throws if it fails. */
export function read(words, options) {
  const { status, stderr, stdout } = attempt(words, options);
  if (status === 0) return stdout?.trim();
  throw new Error(`\`${words.join(' ')}\` failed\n${stdout ?? ''}${stderr ?? ''}`.trim());
}

/** Quotes an argument for the shell of this system. */
export function quote(word) {
  if (/^[\w@:=./-]+$/.test(word)) return word;
  return process.platform === 'win32'
    ? `"${word.replaceAll('"', '""')}"`
    : `'${word.replaceAll("'", "'\\''")}'`;
}

export function readJson(path) {
  return JSON.parse(readFileSync(path, 'utf8'));
}

/** Lets `edit` change the contents of a JSON file, and keeps its indentation. */
export function editJson(path, edit) {
  const text = readFileSync(path, 'utf8');
  const contents = JSON.parse(text);
  edit(contents);
  writeFileSync(path, `${JSON.stringify(contents, undefined, /^[ \t]+/m.exec(text)?.[0] ?? 2)}\n`);
}
