import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { freePeers, until } from '../examples/key-value/src/node-process.js';
import { packAll } from './support/packages.js';

const execute = promisify(execFile);
const LIMIT_MS = 120_000;

let scratch: string;
let tarballs: readonly string[];
/** Empty until `decoraft init` runs. */
let folder: string;
let cluster: ChildProcess | undefined;

/** Runs a command in the new project and returns its output. */
async function run(command: string, ...args: readonly string[]): Promise<string> {
  const { stdout } = await execute(command, [...args], { cwd: folder, timeout: LIMIT_MS });
  return stdout;
}

const install = ['--prefer-offline', '--no-audit', '--no-fund', '--loglevel=error'];

beforeAll(async () => {
  scratch = mkdtempSync(join(tmpdir(), 'decoraft-newcomer-'));
  tarballs = await packAll(scratch);
  folder = join(scratch, 'my-first');
  mkdirSync(folder);
}, LIMIT_MS);

afterAll(() => {
  if (cluster?.pid !== undefined) process.kill(-cluster.pid, 'SIGKILL');
  rmSync(scratch, { recursive: true, force: true });
});

it('npx decoraft init creates a project in an empty directory, and npm install completes it', async () => {
  const packages = tarballs.flatMap((tarball) => ['--package', tarball]);
  const printed = await run(
    'npx',
    '--yes',
    '--prefer-offline',
    '--no-audit',
    ...packages,
    '--',
    'decoraft',
    'init',
  );
  const commands = printed.slice(printed.indexOf('Next:')).match(/npm [a-z]+(?: [a-z]+)?(?= )|npm install/g);
  expect(commands).toEqual(['npm install', 'npm test', 'npm start', 'npm run client']);
  // The packages are not published, so install the packed ones instead of those from npm.
  await run('npm', 'install', ...install, ...tarballs);
});

it('npm test passes with simulated faults', async () => {
  const printed = await run('npm', 'test');
  expect(printed).toMatch(/# pass 3\n# fail 0|pass 3\nℹ fail 0/);
});

it('npm run check finds no problems', async () => {
  expect(await run('npm', 'run', 'check')).toContain('5 files up to date.');
});

it('npm start runs three nodes, npm run client calls them, and Ctrl+C stops them', async () => {
  await chooseFreePorts();
  // Use a separate process group, like a terminal: Ctrl+C signals all its processes.
  const started = spawn('npm', ['start'], { cwd: folder, detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
  cluster = started;
  let printed = '';
  started.stdout.on('data', (chunk: Buffer) => void (printed += chunk.toString()));
  started.stderr.on('data', (chunk: Buffer) => void (printed += chunk.toString()));
  const exited = new Promise<void>((resolve) => started.once('exit', () => resolve()));
  await until('a leader is elected', () => / is now leader/.test(printed), LIMIT_MS);
  expect(await run('npm', 'run', '--silent', 'client')).toMatch(/^previous: null$/m);
  const again = await run('npm', 'run', '--silent', 'client');
  expect(again).toMatch(/^previous: hello at .+$/m);
  expect(again).toMatch(/^event: hello at .+$/m);
  expect(again).toMatch(/^current: hello at .+$/m);

  const processes = [...printed.matchAll(/process (\d+)/g)].map(([, id]) => Number(id));
  expect(processes).toHaveLength(3);
  process.kill(-started.pid!, 'SIGINT');
  await exited;
  cluster = undefined;
  await until('all nodes are gone', () => processes.every((id) => !isRunning(id)), LIMIT_MS);
});

/** New users have no other cluster on their computer. This test may, so it needs free ports. */
async function chooseFreePorts(): Promise<void> {
  const path = join(folder, 'src/peers.ts');
  let text = readFileSync(path, 'utf8');
  for (const [id, address] of Object.entries(await freePeers())) {
    text = text.replace(new RegExp(`${id}: '[^']+'`), `${id}: '${address}'`);
  }
  writeFileSync(path, text);
}

function isRunning(id: number): boolean {
  try {
    process.kill(id, 0);
    return true;
  } catch {
    return false;
  }
}
