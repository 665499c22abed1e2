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

/** Has a space, characters of globs, and letters that no single code page of Windows has. */
const HOME = 'José 山田 (home)';
const JOURNEY = join(import.meta.dirname, 'journey.mjs');

const reader = await createReader('docs/stacks/runtimes.md');
const tools = resolve(process.env.WINDOWS_TOOLS ?? join(reader.cwd, 'tools'));
const toWindows = (path) => `z:${resolve(reader.cwd, path).replaceAll('/', '\\')}`;
const wine = {
  WINEPREFIX: join(tools, 'wine'),
  WINEPATH: toWindows(join(tools, 'node')),
  WINEDEBUG: '-all',
  LC_ALL: 'C.UTF-8',
};

before(async () => {
  await installTools();
  await reader.run(`node ${quote(join(import.meta.dirname, 'projects.mjs'))} native`);
  await reader.run(
    `mkdir ${quote(HOME)} && tar -cC native --exclude node_modules . | tar -xC ${quote(HOME)}`,
  );
  for (const project of ['app', 'page']) await installForWindows(join(HOME, project));
});

void test('the journey passes on this system', async () => {
  // Each step of the journey has its own time limit.
  const journey = reader.start(`node --test-reporter=spec ${quote(JOURNEY)} native`);
  assert.equal(await journey.exited, 0, journey.output);
});

void test('the journey passes under Wine', async (context) => {
  // Under Wine, Node.js cannot write to a pipe of Linux. The drive letter is in lower case, as VS Code passes it.
  const words = [
    'node',
    '--test-reporter=tap',
    toWindows(JOURNEY),
    toWindows(HOME),
    '<NUL',
    '>wine.txt',
    '2>&1',
  ];
  const code = await reader.start(`wine cmd /c ${words.map(quote).join(' ')} >/dev/null 2>&1`, wine).exited;
  assert.equal(code, 0, reader.read('wine.txt'));
  assert.match(reader.read('wine.txt'), /pass [1-9]/);
  context.diagnostic(reader.read('wine.txt'));
});

void test('both have written the same bytes', async () => {
  await reader.run(`diff -r native/files ${quote(HOME)}/files`);
});

async function installTools() {
  const install = 'apt-get update && apt-get install -y --no-install-recommends wine wine64 binutils';
  await reader.run(`command -v wine && command -v ld || (${install})`);
  const node = join(tools, 'node');
  if (!existsSync(join(node, 'node.exe')))
    await reader.run(`micromamba create -y -p ${quote(node)} --platform win-64 -c conda-forge nodejs=22`);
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
