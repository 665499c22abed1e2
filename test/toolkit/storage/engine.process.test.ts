import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';

const ENGINE = '@harperfast/rocksdb-js';
const inRepository = (path: string): URL => new URL(`../../../${path}`, import.meta.url);
const read = (path: string): string => readFileSync(inRepository(path), 'utf8');
const version: string = JSON.parse(read('package.json')).dependencies[ENGINE];

it('the lock file has one version of RocksDB, for all platforms', () => {
  const locked = Object.entries<{ version: string }>(JSON.parse(read('package-lock.json')).packages);
  const found = locked.filter(([path]) => path.includes(ENGINE)).map(([, entry]) => entry.version);
  expect(found).toEqual(Array.from({ length: 9 }, () => version));
  expect(read('docs/start/install.md')).toContain(`${ENGINE}-linux-x64-glibc@${version}`);
});

/** Prints whether RocksDB is loaded: after a start and a restart without entities, and then with them. */
const PROGRAM = `
import * as collections from '@decoraft/collections';
import { StateMachine } from 'decoraft';
import { entities, startNode } from 'decoraft/server';
import { createRequire } from 'node:module';
import { setImmediate } from 'node:timers/promises';
import { Counter } from './examples/counter/dist/generated/operations.js';

const { Pages, ...withoutTables } = collections;
const types = [Counter, ...Object.values(withoutTables)].filter((type) => StateMachine.isPrototypeOf(type));
if (types.length < 5) throw new Error('the collections are missing');
for (const more of [{}, {}, { many: entities(Counter) }]) {
  const machines = { ...Object.fromEntries(types.map((type) => [type.name, new type()])), ...more };
  const node = await startNode({ id: 'a', dataDir: process.argv[1], peers: { a: '127.0.0.1:0' }, machines });
  while ((await node.raft.takeSnapshot()) < 3) await setImmediate();
  await node.close();
  console.log(Object.keys(createRequire(import.meta.url).cache).some((path) => path.includes('rocksdb')));
}`;

function runProgram(...flags: string[]) {
  const dataDir = mkdtempSync(join(tmpdir(), 'decoraft-engine-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  const options = { cwd: inRepository(''), encoding: 'utf8', timeout: 120_000 } as const;
  return spawnSync(process.execPath, [...flags, '--input-type=module', '--eval', PROGRAM, dataDir], options);
}

it('plain machines and collections never load RocksDB', () => {
  const { stderr, stdout } = runProgram();
  expect(stdout, stderr).toBe('false\nfalse\ntrue\n');
});

// Without addons, only Linux can lock the directory.
it.runIf(process.platform === 'linux')(
  'a node that lacks RocksDB names the command for this platform',
  () => {
    const command = new RegExp(`Unimplemented: .*npm install --no-save (\\S+)@${version}`);
    const binary = command.exec(runProgram('--no-addons').stderr)?.[1];
    expect(createRequire(inRepository(`node_modules/${ENGINE}/dist/`)).resolve(binary!)).toMatch(/\.node$/);
  },
);
