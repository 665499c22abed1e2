import { spawnSync } from 'node:child_process';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { FIXTURES, runAllFixtures, shortPath } from './fixtures.js';
import { machine, run, Workspace } from './workspace.js';

const { files } = runAllFixtures();

/** Compilers that users may have. TypeScript 7 has only a command line. */
const COMPILERS = ['typescript-5.9', 'typescript', 'typescript-7'];

const OPTIONS = {
  noUnusedLocals: true,
  noUnusedParameters: true,
  noUncheckedIndexedAccess: true,
  paths: {
    decoraft: ['./modules/decoraft.d.ts'],
    'decoraft/generated/client': ['./modules/decoraft-client.d.ts'],
    'decoraft/generated/server': ['./modules/decoraft.d.ts'],
    crm: ['./modules/crm.d.ts'],
  },
};

describe.each(COMPILERS)('with %s', { tags: 'long' }, (compiler) => {
  test('generated code compiles under strict options, without unused names', () => {
    const workspace = new Workspace({ 'package.json': '{ "type": "module" }' });
    cpSync(FIXTURES, workspace.root, { recursive: true });
    for (const { path, text } of files) workspace.write(shortPath(path), text);
    const names = files.map(({ path }) => shortPath(path));
    expect(names.length).toBeGreaterThan(200);
    // Errors in the fixtures themselves are ignored: some are intentional.
    const faults = compile(compiler, workspace, names).filter((line) => line.includes('/generated/'));
    expect(faults).toEqual([]);
  });

  test('code generated from ES modules and CommonJS compiles', () => {
    const workspace = new Workspace({
      'package.json': '{ "type": "commonjs" }',
      'one.machine.mts': machine('One', '{ a: string }'),
      'other.machine.cts': machine('Other', '`user-${string}`'),
      'tsconfig.json': JSON.stringify({ compilerOptions: { ...LOOSE, ...OPTIONS } }),
    });
    cpSync(join(FIXTURES, 'modules'), workspace.path('modules'), { recursive: true });
    const generated = run(workspace, { outDirectory: 'generated' }).files;
    for (const { path, text } of generated) workspace.write(workspace.short(path), text);
    expect(generated.length).toBe(8);
    const names = generated.map(({ path }) => workspace.short(path));
    expect(compile(compiler, workspace, names)).toEqual([]);
  });

  test('an error in generated code is detected', () => {
    const workspace = new Workspace({ 'package.json': '{ "type": "module" }' });
    cpSync(join(FIXTURES, 'modules'), workspace.path('modules'), { recursive: true });
    cpSync(join(FIXTURES, 'tsconfig.json'), workspace.path('tsconfig.json'));
    workspace.write('generated/a.client.ts', "import { MachineClient } from 'decoraft/generated/client';\n");
    const [fault, ...others] = compile(compiler, workspace, ['generated/a.client.ts']);
    expect(fault).toMatch(/generated\/a\.client\.ts.* error TS6133: 'MachineClient' is declared/);
    expect(others).toEqual([]);
  });
});

/** Options for CommonJS, where `verbatimModuleSyntax` forbids imports. */
const LOOSE = {
  target: 'es2022',
  lib: ['es2023'],
  module: 'nodenext',
  types: [],
  strict: true,
  experimentalDecorators: true,
  skipLibCheck: true,
  noEmit: true,
};

/** Runs a compiler as a child process. Returns the lines with errors. */
function compile(compiler: string, workspace: Workspace, names: readonly string[]): readonly string[] {
  workspace.write(
    'tsconfig.all.json',
    JSON.stringify({ extends: './tsconfig.json', compilerOptions: OPTIONS, files: names }),
  );
  const command = fileURLToPath(new URL(`../../node_modules/${compiler}/bin/tsc`, import.meta.url));
  const args = [command, '-p', workspace.path('tsconfig.all.json'), '--pretty', 'false'];
  const { stdout, stderr } = spawnSync(process.execPath, args, { cwd: workspace.root, encoding: 'utf8' });
  return `${stdout}${stderr}`.split('\n').filter((line) => line !== '' && !line.startsWith(' '));
}
