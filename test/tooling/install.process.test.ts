/** Installs the last commit from its git URL. `packed.process.test.ts` installs the working tree from a tarball. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { RegistryLog, runAsUser } from '../support/install.js';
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

it(
  'one install from the git URL gives the library, the collections, the generator and RocksDB',
  { tags: 'long', timeout: 600_000 },
  async () => {
    const project = mkdtempSync(join(tmpdir(), 'decoraft-git-'));
    onTestFinished(() => rmSync(project, { recursive: true, force: true }));
    const files = { 'package.json': '{ "type": "module" }', 'shelf.machine.ts': MACHINE, 'main.ts': PROGRAM };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(project, name), text);
    const registry = new RegistryLog(join(project, '.logs'));
    const run = (line: string): Promise<string> => runAsUser(line, project, registry.env);

    await run(`npm install "git+${REPOSITORY.href.replace(/\/$/, '')}"`);
    const { dependencies } = JSON.parse(readFileSync(join(project, 'package.json'), 'utf8'));
    expect(Object.keys(dependencies)).toEqual(['decoraft']);
    await run('npm ci --dry-run && npx decoraft generate');
    const { a } = await freePeers(['a']);
    const tsx = new URL('node_modules/tsx/dist/loader.mjs', REPOSITORY).href;
    expect(await run(`node --import "${tsx}" main.ts ${a}`)).toBe('3 books, 1 loan\n');
    expect(registry.listRequests('ts-morph')).not.toEqual([]);
    expect(registry.listRequests('decoraft')).toEqual([]);
  },
);
