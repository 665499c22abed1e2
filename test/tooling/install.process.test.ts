/** Installs Decoraft with the latest package managers. `packed.process.test.ts` uses the npm of Node.js. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { DOCUMENTED_TARBALL, pack, RegistryLog, runAsUser, USER_ENV } from '../support/install.js';
import { PAGES } from '../support/documentation.js';
import { freePeers } from '../support/node-process.js';

const REPOSITORY = new URL('../..', import.meta.url);

const MACHINE = `
import { cmd, StateMachine } from 'decoraft';

export class Shelf extends StateMachine {
  static readonly entities = 'shelves';
  private books = 0;
  @cmd add(books: number): number {
    return (this.books += books);
  }
}`;

/** The entities need RocksDB. A node refuses the counter if it comes from a second copy of Decoraft. */
const PROGRAM = `
import { Counter } from '@decoraft/collections';
import { CounterClient } from '@decoraft/collections/client';
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { createAppClient } from './generated/client.js';
import { machines } from './generated/server.js';

const peers = { a: process.argv[2]! };
await startNode({ id: 'a', peers, dataDir: 'data', machines: { ...machines, loans: new Counter() } });
const cluster = await connect([peers.a]);
const books = await createAppClient(cluster).shelves.get('poetry').add(3);
console.log(\`\${books} books, \${await new CounterClient(cluster, 'loans').increment()} loan\`);
process.exit();`;

/** Returns an empty folder, and the variables that put a package manager from the registry first in the path. */
async function prepare(manager: string): Promise<{ folder: string; env: NodeJS.ProcessEnv }> {
  const parent = mkdtempSync(join(tmpdir(), 'decoraft-install-'));
  onTestFinished(() => rmSync(parent, { recursive: true, force: true }));
  const tools = join(parent, 'tools');
  const folder = join(parent, 'projects');
  for (const path of [tools, folder]) mkdirSync(path);
  await runAsUser(`npm install --prefix . ${manager}`, tools);
  const path = [join(tools, 'node_modules/.bin'), USER_ENV['PATH']].join(delimiter);
  // With `CI`, pnpm and Yarn refuse to change their lock files.
  return { folder, env: { PATH: path, CI: undefined, GITHUB_ACTIONS: undefined } };
}

/** Returns the block of commands in the page on installation that contains `text`. */
function findCommands(text: string): string {
  const blocks = PAGES.get('docs/start/install.md')!.match(/(?<=```sh\n)[^`]+(?=\n```)/g)!;
  return blocks.find((block) => block.includes(text))!.replaceAll('\n', ' && ');
}

/** Saves the machine and the program in `folder`, and returns the output of the program. */
async function runProgram(folder: string, exec: string, env: NodeJS.ProcessEnv): Promise<string> {
  writeFileSync(join(folder, 'shelf.machine.ts'), MACHINE);
  writeFileSync(join(folder, 'main.ts'), PROGRAM);
  await runAsUser(`${exec} decoraft generate`, folder, env);
  const { a } = await freePeers(['a']);
  const tsx = new URL('node_modules/tsx/dist/loader.mjs', REPOSITORY).href;
  return runAsUser(`node --import "${tsx}" main.ts ${a}`, folder, env);
}

it(
  'one install of the last commit with npm 12 gives the library, the collections, the generator and RocksDB',
  { tags: 'long', timeout: 600_000 },
  async () => {
    const { folder, env: tools } = await prepare('npm@12');
    const registry = new RegistryLog(join(folder, '.logs'));
    const env = { ...tools, ...registry.env };
    writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');

    const url = `git+${REPOSITORY.href.replace(/\/$/, '')}`;
    await runAsUser(findCommands('git+file').replace(/git\+file[^"]+/, url), folder, env);
    const { dependencies } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
    expect(Object.keys(dependencies)).toEqual(['decoraft']);
    await runAsUser('npm ci --allow-git=root --dry-run', folder, env);
    expect(await runProgram(folder, 'npx', env)).toBe('3 books, 1 loan\n');
    expect(registry.listRequests('ts-morph')).not.toEqual([]);
    expect(registry.listRequests('decoraft')).toEqual([]);
  },
);

it.each([
  { manager: 'pnpm@12', command: 'pnpm init', exec: 'pnpm exec' },
  { manager: '@yarnpkg/cli-dist@4', command: 'yarn add', exec: 'yarn' },
])(
  'the documented commands for $manager give the same',
  { tags: 'long', timeout: 600_000 },
  async ({ command, exec, manager }) => {
    const { folder, env } = await prepare(manager);
    await runAsUser(findCommands(command).replace(DOCUMENTED_TARBALL, await pack(folder)), folder, env);
    const sources = join(folder, 'my-app/src');
    expect(await runProgram(sources, `cd .. && ${exec}`, env)).toBe('3 books, 1 loan\n');
  },
);

it(
  'the React starter installs, passes its tests and builds with pnpm',
  { tags: 'long', timeout: 600_000 },
  async () => {
    const { folder, env } = await prepare('pnpm@12');
    const commands = findCommands('pnpm init').replace('decoraft init', 'decoraft init --react');
    await runAsUser(commands.replace(DOCUMENTED_TARBALL, await pack(folder)), folder, env);
    const output = await runAsUser(
      'pnpm test && pnpm run release && pnpm run build',
      join(folder, 'my-app'),
      env,
    );
    expect(output).toContain('dist/public/index.html');
  },
);
