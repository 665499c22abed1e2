/**
 * Runs `journey.mjs` on this system, and with Node.js for Windows under Wine. Installs Wine with apt if it is missing,
 * which needs root, and Node.js with micromamba. `WINDOWS_TOOLS` names a folder that keeps the tools for the next run.
 */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readlinkSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { before, test } from 'node:test';
import { quote } from '../../../../scripts/workspace.mjs';
import { createReader } from '../reader.mjs';

/** Contains a space, characters of globs, and a letter outside of ASCII. */
const HOME = 'José (home)';
const JOURNEY = join(import.meta.dirname, 'journey.mjs');

const reader = await createReader('docs/operations/runtimes.md', { ports: [2101] });
const tools = resolve(process.env.WINDOWS_TOOLS ?? join(reader.cwd, 'tools'));
/** The drive letter is in lower case, as VS Code passes it. */
const toWindows = (path) => `z:${resolve(reader.cwd, path).replaceAll('/', '\\')}`;
const wine = {
  WINEPREFIX: join(tools, 'wine'),
  WINEPATH: toWindows(join(tools, 'node')),
  WINEDEBUG: '-all',
  LC_ALL: 'C.UTF-8',
};

let native;

before(async () => {
  await installTools();
  const projects = quote(join(import.meta.dirname, 'projects.mjs'));
  await reader.run(`node --import ${import.meta.resolve('tsx')} ${projects} native`);
  await reader.run(
    `mkdir ${quote(HOME)} && tar -cC native --exclude node_modules . | tar -xC ${quote(HOME)}`,
  );
  for (const project of ['app', 'page']) await installForWindows(join(HOME, project));
  native = reader.start(`node --test-reporter=spec ${quote(JOURNEY)} native`);
});

void test('a node refuses a path with letters that would crash RocksDB', async () => {
  const program = `import { mkdirSync } from 'node:fs';
    mkdirSync('山田');
    process.chdir('山田');
    Object.assign(process.env, { DECORAFT_ID: 'a', DECORAFT_PEERS: 'a=127.0.0.1:${reader.port(2101)}' });
    await import('./src/node.ts');
    process.exit();`;
  reader.save(`${HOME}/app/foreign.mjs`, program);
  await runUnderWine('node_modules/@decoraft/cli/dist/main.js', 'generate');
  const { output } = await runUnderWine('--import', 'tsx', 'foreign.mjs');
  assert.match(output, /RocksDB cannot use .* the characters é山田/);
});

void test('the journey passes under Wine', async () => {
  const { code, output } = await runUnderWine('--test-reporter=tap', toWindows(JOURNEY), toWindows(HOME));
  assert.equal(code, 0, output);
  assert.match(output, /pass [1-9]/);
});

void test('the journey passes on this system', async () => {
  assert.equal(await native.exited, 0, native.output);
});

void test('both have written the same bytes', async () => {
  await reader.run(`diff -r native/files ${quote(HOME)}/files`);
});

/** Runs Node.js in the starter. Under Wine, it cannot write to a pipe of Linux. */
async function runUnderWine(...args) {
  const line = ['node', ...args, '<NUL', '>wine.txt', '2>&1'].map(quote).join(' ');
  const code = await reader.start(`cd ${quote(HOME)}/app && wine cmd /c ${line} >/dev/null 2>&1`, wine)
    .exited;
  return { code, output: reader.read(`${HOME}/app/wine.txt`) };
}

async function installTools() {
  const install = 'apt-get update && apt-get install -y --no-install-recommends wine wine64 binutils';
  await reader.run(`command -v wine && command -v ld || (${install})`);
  const node = join(tools, 'node');
  if (!existsSync(join(node, 'node.exe')))
    await reader.run(`micromamba create -y -p ${quote(node)} --platform win-64 -c conda-forge nodejs=26`);
  if (!existsSync(wine.WINEPREFIX)) await reader.run('wineboot -i && wine winecfg -v win10', wine);
  // Programs in Go and Rust need one function that Wine 8 has only under its older name.
  const library = join(wine.WINEPREFIX, 'drive_c/windows/system32/bcryptprimitives.dll');
  reader.save(
    'random.def',
    'LIBRARY bcryptprimitives.dll\nEXPORTS\nProcessPrng = advapi32.SystemFunction036\n',
  );
  if (!existsSync(library)) await reader.run(`ld -m i386pep --shared -e 0 random.def -o ${quote(library)}`);
}

/** Writes plain `.cmd` files for the programs of packages. In Wine 8, those of npm succeed and run nothing. */
async function installForWindows(project) {
  await reader.run(`cd ${quote(project)} && npm ci --os=win32 --cpu=x64 --ignore-scripts`);
  const programs = join(reader.cwd, project, 'node_modules/.bin');
  for (const name of readdirSync(programs)) {
    const path = join(programs, name);
    reader.save(`${path}.cmd`, `@node "%~dp0${readlinkSync(path)}" %*\r\n`);
    rmSync(path);
  }
}
