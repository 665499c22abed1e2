import { symlinkSync } from 'node:fs';
import { expect, test } from 'vitest';
import { generate, type GenerateResult, writeFiles } from '../src/index.js';
import { codes, run, Workspace } from './workspace.js';

const compilerOptions = { target: 'es2022', lib: ['es5'], module: 'preserve', strict: true, types: [] };

/** A and B call each other. C only shares a library and a table with A. */
const FILES = {
  'tsconfig.json': JSON.stringify({ compilerOptions }),
  'node_modules/decoraft/index.d.ts': `export class StateMachine { key: string } export const cmd: any, qry: any, index: any;
    export function ref<T>(type: new () => T, name: string, key: string): T;`,
  'node_modules/money/package.json': '{ "version": "1.0.0" }',
  'node_modules/money/index.d.ts':
    'export function round(n: number): number; export function digits(n: number): void; export type Code = "EUR";',
  'node_modules/money/index.js': 'exports.round = (n) => n + 1;',
  'linked/index.ts': 'export interface Tag { name: string }',
  'a.machine.ts': `import { cmd, index, qry, ref, StateMachine } from 'decoraft';
    import { round } from 'money';
    import { B } from './b.machine.js';
    import { getFee, RATES } from './helpers.js';
    export class A extends StateMachine {
      private cents = 0;
      @index byCents() { return { key: round(this.cents) }; }
      @cmd pay(): void { this.cents += getFee() * RATES[0]!; ref(B, 'b', this.key).add(); }
      @qry peek() { return ref(B, 'b', this.key).read(); }
    }`,
  'b.machine.ts': `import { cmd, qry, ref, StateMachine } from 'decoraft';
    import { A } from './a.machine.js';
    import { Base } from './base.js';
    import { RATES } from './helpers.js';
    export class B extends Base {
      @cmd add(): void { this.count += 1; }
      @cmd reset() { this.count = 0; ref(A, 'a', this.key).pay(); }
      @qry rate(): number { return RATES.length; }
      @qry read() { return this.count; }
    }`,
  'c.machine.ts': `import { qry, StateMachine } from 'decoraft';
    import type { Tag } from 'linked';
    import { type Code, digits } from 'money';
    import type { Item } from './item';
    import { scale } from './script.js';
    export class C extends StateMachine {
      @qry find(item: Item, tag: Tag, code: Code, extra: Extra): number { return scale(1); }
    }`,
  'base.ts': `import { cmd, StateMachine } from 'decoraft';
    export abstract class Base extends StateMachine { protected count = 0; @cmd double(): void { this.count *= 2; } }`,
  'helpers.ts': 'export const RATES = [1]; export function getFee(): number { return 10; }',
  'item/index.ts': 'export interface Item { id: string }',
  'script.js': 'export const scale = (n) => n * 2;',
  'globals.d.ts': 'interface Extra { one: string }',
  'more-globals.ts': 'export {}; declare global { interface Extra { two: string } }',
  'rates.ts': "import { RATES } from './helpers.js'; function fill(): void { RATES.push(2); } fill();",
};

type Edit = (workspace: Workspace) => void;

const replace =
  (path: string, before: string, after: string): Edit =>
  (workspace) =>
    workspace.write(path, workspace.read(path).replace(before, after));

/** Edits that build on each other, with the classes that each reads again, or else the code of its problem. */
const EDITS: readonly (readonly [name: string, expected: string, edit: Edit])[] = [
  ['a command', 'B', replace('b.machine.ts', '+= 1', '\n+= 2')],
  ['a command without a result type', 'B', replace('b.machine.ts', '= 0', '= 1')],
  ['an inferred result', 'AB', replace('b.machine.ts', 'return this.count', 'return [this.count]')],
  ['a helper', 'AB', replace('helpers.ts', '10', '20')],
  ['a base class', 'B', replace('base.ts', '*= 2', '*= 3')],
  [
    'a write to a constant of another class',
    'impure-global',
    replace('b.machine.ts', '= 1;', '= RATES.push(1);'),
  ],
  ['its removal', 'AB', replace('b.machine.ts', 'RATES.push(1)', '1')],
  ['an imported type', 'C', replace('item/index.ts', 'string', 'number')],
  [
    'a file that hides a folder',
    'C',
    (workspace) => workspace.write('item.ts', 'export type Item = boolean;'),
  ],
  ['its deletion', 'C', (workspace) => workspace.remove('item.ts')],
  ['a missing import', 'type-unresolved', replace('c.machine.ts', './item', './later')],
  ['its file', 'C', (workspace) => workspace.write('later.ts', 'export type Item = string;')],
  ['a type of a linked package', 'C', replace('linked/index.ts', 'string', 'number')],
  ['a global type', 'ABC', replace('globals.d.ts', 'string', 'number')],
  ['an import of global types', 'ABC', replace('base.ts', '', "import './more-globals.js';")],
  ['the removal of that import', 'ABC', replace('base.ts', "import './more-globals.js';", '')],
  ['a script', 'ABC', replace('script.js', '2', '3')],
  ['the code of a package', 'ABC', replace('node_modules/money/index.js', '1', '2')],
  ['the types of a package', 'ABC', replace('node_modules/money/index.d.ts', 'EUR', 'USD')],
  ['the set-up of a package', 'ABC', replace('c.machine.ts', 'export class', 'digits(2); export class')],
  ['an import that fills a table', 'ABC', replace('c.machine.ts', '', "import './rates.js';")],
  ['the function that fills it', 'ABC', replace('rates.ts', '2', '3')],
  ['a kept constant', 'ABC', replace('helpers.ts', '', '// decoraft-keep-loaded: it is large\n')],
  ['a syntax error', 'syntax-error', replace('b.machine.ts', '+= 2', '+= ;')],
  ['its repair', 'ABC', replace('b.machine.ts', '+= ;', '+= 3')],
  ['a deleted class', 'AB', (workspace) => workspace.remove('c.machine.ts')],
];

function createWorkspace(): Workspace {
  const workspace = new Workspace(FILES);
  symlinkSync(workspace.path('linked'), workspace.path('node_modules/linked'), 'junction');
  return workspace;
}

const getOutput = ({ files, inputs, problems, warnings }: GenerateResult) => ({
  files,
  inputs,
  problems,
  warnings,
});

function listNewModels(before: GenerateResult, after: GenerateResult): string {
  const known = new Set(before.builds.map(({ model }) => model));
  return after.builds.flatMap(({ model }) => (known.has(model) ? [] : model.name)).join('');
}

test('after each edit, a generator reads only the affected classes, and agrees with a new generator', () => {
  const workspace = createWorkspace();
  let last = run(workspace);
  let lastValid = last;
  expect(codes(last)).toEqual([]);
  for (const [name, expected, edit] of EDITS) {
    edit(workspace);
    const result = run(workspace);
    expect.soft(getOutput(result), name).toEqual(getOutput(generate({ cwd: workspace.root })));
    expect.soft(getOutput(result), name).not.toEqual(getOutput(last));
    expect.soft(result.problems[0]?.code ?? listNewModels(lastValid, result), name).toBe(expected);
    last = result;
    if (result.problems.length === 0) lastValid = result;
  }
});

test('new hashes in a generated file do not make its importers stale', () => {
  const workspace = createWorkspace();
  writeFiles(run(workspace));
  replace('a.machine.ts', './b.machine.js', './generated/operations.js')(workspace);
  writeFiles(run(workspace));
  replace('b.machine.ts', '+= 1', '+= 2')(workspace);
  const before = run(workspace);
  expect(writeFiles(before).written).toContain(workspace.path('generated/b.operations.ts'));
  expect(listNewModels(before, run(workspace))).toBe('');
});

test('the set-up of a package also reaches a class with other compiler options', () => {
  const workspace = createWorkspace();
  workspace.write(
    'other/tsconfig.json',
    JSON.stringify({ compilerOptions: { ...compilerOptions, strict: false } }),
  );
  const hashes = [2, 3].map((count) => {
    workspace.write(
      'other/d.machine.ts',
      `import { cmd, StateMachine } from 'decoraft'; import { digits } from 'money';
      digits(${count}); export class D extends StateMachine { @cmd go(): void {} }`,
    );
    return run(workspace).builds.at(0)!.code.fingerprint['index byCents'];
  });
  expect(hashes[1]).not.toBe(hashes[0]);
});
