import { existsSync, readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { Workspace } from './command.js';

const EXPECTED_FILES = [
  '.gitignore',
  'README.md',
  'decoraft.lock.json',
  'package.json',
  'src',
  'tsconfig.json',
];

describe('decoraft init', () => {
  test('creates a project with a generated client, and prints the next steps', async () => {
    const workspace = new Workspace();
    const { code, output, errors } = await workspace.run('init', 'My Cluster');
    expect({ code, errors }).toEqual({ code: 0, errors: '' });
    expect(workspace.list('My Cluster')).toEqual(EXPECTED_FILES);
    expect(workspace.list('My Cluster/src/generated')).toEqual([
      'key-value.client.ts',
      'key-value.operations.ts',
      'key-value.table.ts',
      'operations.ts',
    ]);
    expect(workspace.read('My Cluster/README.md')).toMatch(/^# my-cluster\n/);
    expect(output).toContain('wrote My Cluster/src/key-value.machine.ts\n');
    expect(output).toMatch(/\n {2}cd "My Cluster"\n {2}npm install\n {2}npm test .*\n {2}npm start /);
    expect(await new Workspace().run('init')).toMatchObject({
      code: 0,
      output: expect.not.stringMatching(/ cd /),
    });
  });

  test('depends on its own version of Decoraft', async () => {
    const workspace = new Workspace();
    await workspace.run('init', '--name', '@acme/store');
    const { version } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8')) as {
      version: string;
    };
    expect(JSON.parse(workspace.read('package.json'))).toMatchObject({
      name: '@acme/store',
      dependencies: { decoraft: `^${version}` },
      devDependencies: { '@decoraft/cli': `^${version}` },
    });
    expect(workspace.read('package.json')).not.toContain('{{');
  });

  test('creates scripts that refer to existing files', async () => {
    const workspace = new Workspace();
    await workspace.run('init');
    const { scripts } = JSON.parse(workspace.read('package.json')) as { scripts: Record<string, string> };
    const named = Object.values(scripts).flatMap((script) => script.match(/src\/[a-z-]+\.ts/g) ?? []);
    expect(named).toEqual(['src/cluster.ts', 'src/client.ts']);
    expect(named.filter((path) => !existsSync(workspace.path(path)))).toEqual([]);
  });

  test('writes nothing if one of the files exists', async () => {
    const workspace = new Workspace({ 'package.json': '{}\n', 'src/node.ts': '', 'notes.txt': '' });
    const { code, output, errors } = await workspace.run('init');
    expect({ code, output }).toEqual({ code: 1, output: '' });
    expect(errors).toContain('package.json: already exists\nsrc/node.ts: already exists\n');
    expect(workspace.list()).toEqual(['notes.txt', 'package.json', 'src']);
    expect(workspace.read('package.json')).toBe('{}\n');
  });

  test('ignores other files in the directory', async () => {
    const workspace = new Workspace({ 'notes.txt': '' });
    expect((await workspace.run('init')).code).toBe(0);
  });

  test.each([['Upper'], ['with space'], ['.hidden'], ['@acme/'], ['']])(
    'rejects the package name %j',
    async (name) => {
      const workspace = new Workspace();
      expect((await workspace.run('init', '--name', name)).code).toBe(2);
      expect(workspace.list()).toEqual([]);
    },
  );
});
