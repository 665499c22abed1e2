import { describe, expect, test } from 'vitest';
import { createGenerator } from '../src/index.js';
import { codes, machine, outputs, run, getText, Workspace } from './workspace.js';

/** A machine whose result type is imported through an alias of a `tsconfig.json`. */
const aliased = (name: string): string =>
  machine(name, 'Item').replace('\n', "\nimport type { Item } from '@model';\n");

const item = (type: string): string => `export interface Item { value: ${type} }\n`;

const tsconfig = (more: object, options: object = {}): string =>
  JSON.stringify({
    compilerOptions: { module: 'nodenext', strict: true, paths: { '@model': ['./model.ts'] }, ...options },
    ...more,
  });

const getValue = (result: ReturnType<typeof run>, name: string): string | undefined =>
  /\bvalue: (\w+)/.exec(getText(result, name) ?? '')?.[1];

test('a source without a tsconfig.json is read with default options', { tags: 'long' }, () => {
  const workspace = new Workspace({ 'a.machine.ts': machine('A', '{ value: number }') });
  workspace.remove('tsconfig.json');
  expect(getValue(run(workspace), 'a.table.ts')).toBe('number');
});

test.each([{ lib: ['es2026'] }, { lib: ['es2022', 'es2026.collection', 'dom'] }, { target: 'es2026' }, {}])(
  'the options %j of a newer compiler have the newest built-ins',
  (options) => {
    const workspace = new Workspace({
      'tsconfig.json': tsconfig({}, options),
      'model.ts':
        "const value = new Map<string, bigint>().getOrInsert('a', 1n);\nexport interface Item { value: typeof value }",
      'a.machine.ts': aliased('A'),
    });
    expect(getValue(run(workspace), 'a.table.ts')).toBe('bigint');
  },
);

test('the global types of the project are known', { tags: 'long' }, () => {
  const workspace = new Workspace({
    'tsconfig.json': tsconfig({}),
    'globals.d.ts': 'interface Item { value: bigint }',
    'a.machine.ts': machine('A', 'Item'),
  });
  expect(getValue(run(workspace), 'a.table.ts')).toBe('bigint');
});

describe('each source is read with its own tsconfig.json', { tags: 'long' }, () => {
  test('in a single run for several packages', () => {
    const workspace = new Workspace({
      'tsconfig.json': JSON.stringify({
        files: [],
        references: [{ path: 'packages/a' }, { path: 'packages/b' }],
      }),
      'packages/a/tsconfig.json': tsconfig({}),
      'packages/a/model.ts': item('string'),
      'packages/a/src/a.machine.ts': aliased('A'),
      'packages/b/tsconfig.json': tsconfig({}),
      'packages/b/model.ts': item('number'),
      'packages/b/src/b.machine.ts': aliased('B'),
    });
    const result = run(workspace);
    expect(codes(result)).toEqual([]);
    expect([getValue(result, 'a.table.ts'), getValue(result, 'b.table.ts')]).toEqual(['string', 'number']);
    expect(outputs(workspace, result)).toEqual([
      'packages/a/src/generated/a.client.ts',
      'packages/a/src/generated/a.operations.ts',
      'packages/a/src/generated/a.table.ts',
      'packages/a/src/generated/operations.ts',
      'packages/b/src/generated/b.client.ts',
      'packages/b/src/generated/b.operations.ts',
      'packages/b/src/generated/b.table.ts',
      'packages/b/src/generated/operations.ts',
      'packages/generated/application.release.ts',
    ]);
    expect(result.inputs.map((path) => workspace.short(path))).toEqual([
      'packages/a/model.ts',
      'packages/a/src/a.machine.ts',
      'packages/b/model.ts',
      'packages/b/src/b.machine.ts',
    ]);
  });

  test('the nearest one that includes the source', () => {
    const workspace = new Workspace({
      'tsconfig.json': tsconfig({}),
      'model.ts': item('string'),
      'src/tsconfig.json': tsconfig({ include: ['other'] }),
      'src/a.machine.ts': aliased('A'),
    });
    expect(getValue(run(workspace), 'a.table.ts')).toBe('string');
  });

  test('one that is referenced by another', () => {
    const workspace = new Workspace({
      'tsconfig.json': JSON.stringify({ files: [], references: [{ path: './tsconfig.app.json' }] }),
      'tsconfig.app.json': tsconfig({ include: ['src'] }),
      'model.ts': item('string'),
      'src/a.machine.ts': aliased('A'),
    });
    expect(getValue(run(workspace), 'a.table.ts')).toBe('string');
  });

  test('one above cwd', () => {
    const workspace = new Workspace({
      'tsconfig.json': tsconfig({}),
      'model.ts': item('string'),
      'src/a.machine.ts': aliased('A'),
    });
    const result = createGenerator({ cwd: workspace.path('src') }).generate();
    expect(getValue(result, 'a.table.ts')).toBe('string');
  });

  test('the nearest one below cwd, if none includes the source', () => {
    const workspace = new Workspace({
      'tsconfig.json': tsconfig({ include: ['nothing'] }),
      'model.ts': item('string'),
      'a.machine.ts': aliased('A'),
    });
    expect(getValue(run(workspace), 'a.table.ts')).toBe('string');
    expect(codes(createGenerator({ cwd: workspace.root, tsconfig: 'tsconfig.json' }).generate())).toEqual([]);
    workspace.write('sub/b.machine.ts', aliased('B'));
    expect(codes(createGenerator({ cwd: workspace.path('sub') }).generate())).toEqual([
      'b.machine.ts type-unresolved',
    ]);
  });

  test('the one in the options, if given', () => {
    const workspace = new Workspace({
      'a/tsconfig.json': tsconfig({}),
      'a/model.ts': item('string'),
      'a/a.machine.ts': aliased('A'),
      'named.json': tsconfig({}),
      'model.ts': item('number'),
    });
    expect(getValue(run(workspace), 'a.table.ts')).toBe('string');
    expect(getValue(run(workspace, { tsconfig: 'named.json' }), 'a.table.ts')).toBe('number');
  });

  test('in its current version, including the configurations that it extends', () => {
    const workspace = new Workspace({
      'base.json': tsconfig({}),
      'tsconfig.json': JSON.stringify({ extends: './base.json' }),
      'model.ts': item('string'),
      'other.ts': item('number'),
      'a.machine.ts': aliased('A'),
    });
    expect(getValue(run(workspace), 'a.table.ts')).toBe('string');
    workspace.write('base.json', tsconfig({}, { paths: { '@model': ['./other.ts'] } }));
    expect(getValue(run(workspace), 'a.table.ts')).toBe('number');
  });

  test('two packages with the same output directory share an index', () => {
    const workspace = new Workspace({
      'a/tsconfig.json': tsconfig({}),
      'a/a.machine.ts': machine('A'),
      'b/tsconfig.json': tsconfig({}, { strict: false }),
      'b/b.machine.ts': machine('B'),
    });
    const result = run(workspace, { outDirectory: 'out' });
    expect(getText(result, 'out/operations.ts')).toContain(
      "export * from './a.operations.js';\nexport * from './b.operations.js';\n",
    );
  });
});
