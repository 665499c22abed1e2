import { describe, expect, test } from 'vitest';
import { createGenerator, writeFiles } from '../src/index.js';
import { machine, outputs, run, getText, Workspace } from './workspace.js';

describe('generated files have the module kind of their source', () => {
  test('for .mts', () => {
    const workspace = new Workspace({
      'a.machine.mts': machine('A', 'Item').replace('\n', "\nimport type { Item } from './item.mjs';\n"),
      'item.mts': 'export interface Item { id: string }\n',
    });
    const result = run(workspace);
    expect(outputs(workspace, result)).toEqual([
      'generated/a.client.mts',
      'generated/a.operations.mts',
      'generated/a.table.mts',
      'generated/application.release.mts',
      'generated/operations.mts',
    ]);
    expect(getText(result, 'a.client.mts')).toContain("from '../item.mjs';");
    expect(getText(result, 'a.operations.mts')).toContain("import { A as Source } from '../a.machine.mjs';");
    expect(getText(result, 'operations.mts')).toContain("export * from './a.operations.mjs';");
  });

  test('for .cts', () => {
    const workspace = new Workspace({ 'a.service.cts': machine('A') });
    const result = run(workspace);
    expect(outputs(workspace, result)).toEqual([
      'generated/a.client.cts',
      'generated/a.operations.cts',
      'generated/a.table.cts',
      'generated/application.release.cts',
      'generated/operations.cts',
    ]);
    expect(getText(result, 'a.operations.cts')).toContain("import { A as Source } from '../a.service.cjs';");
    expect(getText(result, 'operations.cts')).toContain("export * from './a.operations.cjs';");
  });

  test('and one .ts index lists tables of several kinds', () => {
    const workspace = new Workspace({ 'a.machine.mts': machine('A'), 'b.machine.ts': machine('B') });
    const result = run(workspace);
    expect(outputs(workspace, result)).toContain('generated/operations.ts');
    expect(getText(result, 'operations.ts')).toContain(
      "export * from './a.operations.mjs';\nexport * from './b.operations.js';\n",
    );
  });

  test('and are replaced when the kind changes', () => {
    const workspace = new Workspace({ 'a.machine.ts': machine('A') });
    const generator = createGenerator({ cwd: workspace.root });
    writeFiles(generator.generate());
    workspace.remove('a.machine.ts');
    workspace.write('a.machine.mts', machine('A'));
    writeFiles(generator.generate());
    expect(workspace.files()).toEqual([
      'a.machine.mts',
      'generated/a.client.mts',
      'generated/a.operations.mts',
      'generated/a.table.mts',
      'generated/application.release.mts',
      'generated/operations.mts',
      'tsconfig.json',
    ]);
  });
});

test('an ES module has the types that a package exports for `import`', () => {
  const workspace = new Workspace({
    'package.json': '{ "type": "module" }',
    'node_modules/ids/package.json': '{ "exports": { "import": "./new.d.mts", "require": "./old.d.cts" } }',
    'node_modules/ids/new.d.mts': 'export type Id = bigint;',
    'node_modules/ids/old.d.cts': 'export type Id = number;',
    'one.machine.ts': `import type { Id } from 'ids';\n${machine('One', 'Id')}`,
  });
  expect(getText(run(workspace), 'one.table.ts')).toContain('get(): bigint');
});
