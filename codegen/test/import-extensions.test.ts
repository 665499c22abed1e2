import { describe, expect, test } from 'vitest';
import { type GenerateResult, writeFiles } from '../src/index.js';
import { getText, machine, run, Workspace } from './workspace.js';

const tsconfig = (options: object, more: object = {}): string =>
  JSON.stringify({ compilerOptions: { lib: ['es5'], types: [], ...options }, ...more });

const ESM = '{ "type": "module" }';
const BUNDLER = { module: 'esnext', moduleResolution: 'bundler' };

/** Returns the distinct endings of the relative imports in all generated files. */
function getEndings({ files, problems }: GenerateResult): readonly string[] {
  expect(problems).toEqual([]);
  const imports = files.flatMap(({ text }) => [
    ...text.matchAll(/from '\..*\.(?:machine|table|operations)(.*)'/g),
  ]);
  return [...new Set(imports.map(([, ending = '']) => ending))];
}

describe('relative imports follow the project', () => {
  test('in a generator that keeps running while the project changes', () => {
    const workspace = new Workspace({ 'a.machine.ts': machine('A') });
    const endingFor = (manifest: string, options: object): string => {
      workspace.write('package.json', manifest);
      workspace.write('tsconfig.json', tsconfig(options));
      return getEndings(run(workspace)).join();
    };
    expect(endingFor(ESM, { module: 'nodenext' })).toBe('.js');
    expect(endingFor('{}', { module: 'nodenext' })).toBe('');
    expect(endingFor('{}', { module: 'commonjs', outDir: 'dist' })).toBe('');
    expect(endingFor(ESM, { ...BUNDLER, noEmit: true, outDir: 'dist' })).toBe('');
    expect(endingFor(ESM, { ...BUNDLER, outDir: 'dist' })).toBe('.js');
    expect(endingFor(ESM, { ...BUNDLER, allowImportingTsExtensions: true })).toBe('.ts');
    expect(endingFor(ESM, { module: 'nodenext', rewriteRelativeImportExtensions: true })).toBe('.ts');
  });

  test('of the output directory, before and after the files exist', () => {
    const workspace = new Workspace({
      'package.json': ESM,
      'server/tsconfig.json': tsconfig({ module: 'nodenext' }),
      'server/a.machine.ts': machine('A'),
      'web/tsconfig.json': JSON.stringify({
        files: [],
        references: [{ path: 'tools.json' }, { path: 'app.json' }],
      }),
      'web/tools.json': tsconfig({ module: 'nodenext' }, { include: ['vite.config.ts'] }),
      'web/app.json': tsconfig({ ...BUNDLER, allowImportingTsExtensions: true }, { include: ['src'] }),
    });
    const options = { outDirectory: 'web/src/generated' };
    const first = run(workspace, options);
    expect(getEndings(first)).toEqual(['.ts']);
    writeFiles(first);
    expect(run(workspace, options).files).toEqual(first.files);
  });

  test('of Deno', () => {
    const workspace = new Workspace({ 'app/deno.json': '{}', 'app/a.machine.ts': machine('A') });
    expect(getEndings(run(workspace))).toEqual(['.ts']);
  });

  test('but .mts keeps its extension', () => {
    const workspace = new Workspace({ 'tsconfig.json': tsconfig(BUNDLER), 'a.machine.mts': machine('A') });
    expect(getEndings(run(workspace))).toEqual(['.mjs']);
  });
});

test('a client imports only types from the source of its machine, so that no bundler loads it', () => {
  const source = `${machine('A', '{ color: Color; red: Color.Red }')}\nexport enum Color { Red, Green }\n`;
  const client = getText(run(new Workspace({ 'a.machine.ts': source })), 'a.client.ts');
  expect(client?.match(/^import .*a\.machine.*/gm)).toEqual([
    expect.stringMatching(/^import type \{ A, Color \}/),
  ]);
});
