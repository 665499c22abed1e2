import { expect, test } from 'vitest';
import { UserProject } from '../src/user-project.js';
import { Workspace } from './workspace.js';

test('projects share a declaration file until it changes', () => {
  const workspace = new Workspace({
    'tsconfig.json': JSON.stringify({ compilerOptions: { noLib: true, types: [] } }),
    'order.ts': "export type { Price } from './price.js';",
    'price.d.ts': 'export type Price = number;',
  });
  const open = (): UserProject => {
    const project = new UserProject(workspace.path('tsconfig.json'));
    project.open([workspace.path('order.ts')]);
    return project;
  };
  const readPrice = (project: UserProject) => project.inputs().find((file) => file.isDeclarationFile)!;

  const original = readPrice(open());
  const second = open();
  expect(readPrice(second) === original).toBe(true);

  workspace.write('price.d.ts', 'export type Price = string;');
  expect(readPrice(open()).text).toContain('string');
  second.refresh();
  expect(readPrice(second).text).toContain('string');
  expect(original.text).toContain('number');
});
