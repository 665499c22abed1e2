/** The two builds of `upgrade.ts`: the shop of rc.2 with the packages of rc.2, and with those of this clone. */
import { exec } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const RC2_COMMIT = '40d2c8aa';
const ROOT = fileURLToPath(new URL('../../..', import.meta.url));

const COMPILER_OPTIONS = {
  target: 'es2023',
  module: 'nodenext',
  strict: true,
  experimentalDecorators: true,
  skipLibCheck: true,
  noEmit: true,
  types: ['node'],
};

/** Lets `upgrade-client.ts` import the packages and the generated clients of one build. */
const CLIENT_MODULES = [
  'decoraft/client',
  ...['cart', 'checkout', 'lobby', 'order', 'show'].map((name) => `./dist/generated/${name}.client.js`),
];

export const report = (text: string): void =>
  console.log(`${`${Math.round(performance.now() / 1_000)} s`.padStart(7)}  ${text}`);

/** Returns the output of a command line. Rejects if it fails. */
export async function shell(cwd: string, line: string): Promise<string> {
  const command = line
    .replace('npx decoraft', 'node node_modules/@decoraft/cli/dist/main.js')
    .replace('npx tsc', 'node node_modules/typescript-7/bin/tsc');
  const { stdout } = await promisify(exec)(command, { cwd, maxBuffer: 2 ** 28 });
  report(`$ ${line}\n         ${stdout.trim().split('\n').at(-1)}`.trim());
  return stdout;
}

/** Returns the folder of a built rc.2, which later drills use again. The clone must have that commit. */
async function buildRc2(): Promise<string> {
  const folder = join(tmpdir(), `decoraft-${RC2_COMMIT}`);
  const doneFile = join(folder, '.built');
  if (existsSync(doneFile)) return folder;
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder);
  await shell(ROOT, `git archive ${RC2_COMMIT} | tar -x -C "${folder}"`);
  await shell(folder, 'npm ci --include=dev --ignore-scripts --no-audit --no-fund --prefer-offline');
  await shell(folder, 'npm run build');
  writeFileSync(doneFile, '');
  return folder;
}

/** Creates a project with the packages and the shop of rc.2, without its web page. */
export async function createOldProject(folder: string): Promise<void> {
  const rc2 = await buildRc2();
  cpSync(join(rc2, 'examples/shop'), folder, { recursive: true, filter: isSource });
  symlinkSync(join(rc2, 'node_modules'), join(folder, 'node_modules'));
  // Each customer of the drill stands for a crowd, so the default quota of one user would throttle it.
  const program = join(folder, 'src/node.ts');
  writeFileSync(
    program,
    readFileSync(program, 'utf8').replace('startNode({', '$& quotas: { workMs: 1_000 },'),
  );
  const tsconfig = { compilerOptions: COMPILER_OPTIONS, include: ['src'] };
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(tsconfig));
  writeFileSync(
    join(folder, 'clients.js'),
    CLIENT_MODULES.map((name) => `export * from '${name}';`).join(''),
  );
}

/** Copies the files that a user commits, and installs the packages of this clone. */
export function createNewProject(folder: string, oldProject: string): void {
  cpSync(oldProject, folder, { recursive: true, filter: isSource });
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
}

function isSource(path: string): boolean {
  return !['.decoraft', 'dist', 'node_modules', 'page'].includes(basename(path));
}
