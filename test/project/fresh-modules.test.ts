/** Each call of a release must give what the first call gives in plain JavaScript. */
import { findRealm, runPure } from 'decoraft/internal/state-machine';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createLibrary } from './deployment.js';
import { type Files, Project } from './project.js';
import { compile, releaseExport } from './released-function.js';

const FILES: Files = {
  ...createLibrary(
    'tool',
    `Reflect.toolLoaded?.();
let unit = 'm';
export let count = 0;
export const next = () => ++count;
export const tool = { setUnit(name) { unit = name; return tool; }, format: (value) => value + unit };
export class Schema { constructor(parts) { this.parts = parts; this.unit = unit; } get '~standard'() { return { validate() {} }; } }
export const countGlobally = () => [(globalThis.n = (globalThis.n ?? 0) + 1), (process.env.N += '.')].join();
export const seed = () => { Math.random = () => 2; };`,
    '',
  ),
  ...createLibrary('feet', "import { tool } from 'tool'; tool.setUnit('ft');", ''),
  ...createLibrary('shim', 'globalThis.shimmed = { count: 1 };', ''),
  ...createLibrary(
    'base',
    `import { StateMachine } from 'decoraft';
let count = 0;
export class Base extends StateMachine { next() { return ++count; } }`,
    '',
  ),
  'src/legacy.cjs': 'let count = 0; module.exports = () => ++count;',
  'src/data.json': '{ "list": [1] }',
  'src/plans.ts': `export const plans: string[] = [];
export const define = (name: string) => ({ number: plans.push(name) });
export interface Plan {}
export default function () { return 'anonymous'; }`,
  'src/barrel.ts': `export * from './plans.js';
export * from 'base';
export * from 'tool';
export * from 'feet';
export * as inner from './plans.js';
export { default as unnamed, Plan as Type } from './plans.js';`,
  'src/cycle.ts': "import { hoisted } from './main.js'; export const early = [hoisted()];",
};

const TOOL = "import { count, countGlobally, next, Schema, seed, tool } from 'tool';";
const COUNTER = 'const createCounter = () => { let n = 0; return () => ++n; };';
const LARGE = 'Array.from({ length: 3_000 }, (_, at) => at)';

/** Returns a function that evaluates an expression in a call of its own. */
function release(top: string, expression: string, experimentalDecorators = true): () => unknown {
  const main = `import { cmd, StateMachine, table } from 'decoraft';
${top}
export class Main extends StateMachine { static run() { return ${expression}; } }`;
  const tsconfig = JSON.stringify({ compilerOptions: { target: 'es2022', experimentalDecorators } });
  const files = { ...FILES, 'src/main.ts': main, 'tsconfig.json': tsconfig };
  const type = releaseExport(files, 'src/main.ts', 'Main') as { run(): unknown };
  return () => runPure(findRealm(type), () => type.run());
}

type Row = readonly [title: string, top: string, expression: string, expected: unknown];

function checkRow(...[, top, expression, expected]: Row): void {
  const call = release(top, expression);
  expect([call(), call()]).toEqual([expected, expected]);
}

it.each<Row>([
  ['an object', 'const seen = { count: 0 };', '[++seen.count, ++seen.count]', [1, 2]],
  ['a regular expression', 'const patterns = [/a/g];', "patterns[0].test('a')", true],
  [
    'a Map in a frozen object',
    'const all = Object.freeze({ map: new Map() });',
    'all.map.set({}, 1).size',
    1,
  ],
  ['a variable', 'let count: number = 1, cache;', '[count++, (cache ??= []).push(1)]', [1, 1]],
  ['a closure', `${COUNTER} const next = createCounter();`, 'next()', 1],
  ['a property of a function', 'function f() { return ++f.count; } f.count = 0;', 'f()', 1],
  ['a prototype', 'class A {}', '(A.prototype.n = (A.prototype.n ?? 0) + 1)', 1],
  ['a static field', 'class A { static list = []; }', 'A.list.push(1)', 1],
  [
    'an inherited static field',
    'class A { static list = []; } class B extends A {}',
    '[B.list.push(1), A.list.length]',
    [1, 1],
  ],
  [
    'a static field of a machine',
    'class A extends StateMachine { static list = []; } A.list.push(0);',
    'A.list.push(1)',
    2,
  ],
  [
    'a private one',
    'class A extends StateMachine { static #list = []; static f() { return A.#list.push(1); } }',
    'A.f()',
    1,
  ],
  [
    'a namespace',
    'namespace N { export let n = 0; } namespace N { export const f = () => ++N.n; }',
    'N.f()',
    1,
  ],
  [
    'JSON',
    "import data, { list } from './data.json' with { type: 'json' };",
    '[data.list.push(1), list.length]',
    [2, 2],
  ],
  ['a library', TOOL, '[next(), next(), count]', [1, 2, 2]],
  ['a setting', TOOL, "[tool.format(1), tool.setUnit('km').format(1)]", ['1m', '1km']],
  [
    'CommonJS',
    "import next from './legacy.cjs'; import same = require('./legacy.cjs');",
    '[next(), same()]',
    [1, 2],
  ],
  [
    'the package of a base class',
    "import { Base } from 'base'; class A extends Base {}",
    'new A().next()',
    1,
  ],
  ['globals', TOOL, 'countGlobally()', '1,undefined.'],
  ['a global from loading', "import 'shim';", 'globalThis.shimmed.count++', 1],
  ['Math.random', TOOL, '[Math.random() < 1, (seed(), Math.random())]', [true, 2]],
])('a call does not see what an earlier one has done to %s', checkRow);

it.each<Row>([
  ['a statement', `${TOOL} tool.setUnit('km');`, 'tool.format(1)', '1km'],
  ['an alias', `${TOOL} const same = tool; same.setUnit('km');`, 'tool.format(1)', '1km'],
  ['a chain', `${TOOL} const same = tool.setUnit('km');`, 'tool.format(1)', '1km'],
  [
    'a function',
    `${TOOL} const app = start(); function start() { tool.setUnit('km'); return {}; }`,
    'tool.format(1)',
    '1km',
  ],
  ['a plugin', `${TOOL} import 'feet';`, 'tool.format(1)', '1ft'],
  [
    'its order',
    `${TOOL} const early = { unit: tool.format('') }; tool.setUnit('km');`,
    '[tool.format(1), early.unit]',
    ['1km', 'm'],
  ],
  [
    'declarations',
    "import { define, plans } from './plans.js'; const a = define('a'), b = define('b');",
    '[b, plans]',
    [{ number: 2 }, ['a', 'b']],
  ],
  [
    'hidden state',
    `${COUNTER} const next = createCounter(); const a = [next()]; const b = [next()];`,
    '[b, next(), a]',
    [[2], 3, [1]],
  ],
  ['a part', 'const all = { list: [] }; const { list } = all; list.push(1);', 'all', { list: [1] }],
  [
    'a loop',
    `const list = [], map = new Map(); for (var n of ${LARGE}) map.set(n, list.push(n));`,
    '[map.size, list.length, n]',
    [3_000, 3_000, 2_999],
  ],
  [
    'a static block',
    'const all = []; class A extends StateMachine { static { all.push(this.name); } }',
    'all',
    ['A'],
  ],
  ['a declaration with a library', `${TOOL} const first = [next()];`, 'next()', 2],
  [
    'a statement that reads a machine',
    `${TOOL} class A extends StateMachine { static unit = 'km'; } tool.setUnit(A.unit);`,
    'tool.format(1)',
    '1km',
  ],
  ['a later part', `${COUNTER} const all = {}; all.next = createCounter(); all.next();`, 'all.next()', 2],
  [
    'a decorator',
    'const all = []; const note = (_, name) => void all.push(name); class A { @note f() {} }',
    '[A.name, all]',
    ['A', ['f']],
  ],
  [
    'a plugin of a kept library',
    `// decoraft-keep-loaded: slow\n${TOOL} ${COUNTER} const plugin = createCounter(); next(plugin);`,
    '[typeof plugin, count]',
    ['function', 1],
  ],
])('a call finds the set-up that is done by %s', checkRow);

it.each<Row>([
  [
    're-exports',
    "import { inner, next, plans, unnamed } from './barrel.js';",
    '[inner.plans === plans, next(), unnamed()]',
    [true, 1, 'anonymous'],
  ],
  [
    'a whole namespace',
    "import * as all from './plans.js';",
    'Object.keys(all)',
    ['default', 'define', 'plans'],
  ],
  ['the namespace of a library', "import * as all from 'tool';", "[all.next(), 'seed' in all]", [1, true]],
  ['a cycle', "import { early } from './cycle.js'; export function hoisted() { return 1; }", 'early', [1]],
  [
    'shadows',
    'const a = [1]; const f = (a) => ({ a }); const g = () => ({ a });',
    '[f(2), g()]',
    [{ a: 2 }, { a: [1] }],
  ],
  [
    'missing semicolons',
    'const list = []\nconst add = (n) => list.push(n)\nadd(1)\nadd(2) // two',
    'list',
    [1, 2],
  ],
  ['patterns', 'let { a, b: [c = 2], ...rest } = { a: 1, b: [], d: 3 };', '[a, c, rest]', [1, 2, { d: 3 }]],
  [
    'enums',
    'const enum A { X = 1, Y = X + 1 } enum B { X = A.Y } enum B { Y = 3 }',
    '[A.Y, B.X, B[3]]',
    [2, 2, 'Y'],
  ],
  [
    'types with the names of values',
    'export const A = [1]; export type A = typeof A; namespace A { export type B = 1; }',
    'A as A',
    [1],
  ],
  ['overloads', 'export function f(): 1; export function f() { return this; }', 'f()', undefined],
  [
    'bound methods',
    'class B { f() { return 1; } } class A extends B { constructor() { super(); this.f = this.f.bind(this); } }',
    'new A().f()',
    1,
  ],
  ['a part of a table', `const first = {}; const all = [first, ...${LARGE}];`, 'all.includes(first)', true],
  [
    'Node.js',
    "import { basename } from 'path'; import path from 'node:path';",
    "[basename('a/b'), path.extname('a.b')]",
    ['b', '.b'],
  ],
  [
    'enums that refer to others',
    "enum A { S = 's', N = 1 } enum B { S = A.S, N = A.N, M }",
    'B',
    { S: 's', N: 1, M: 2, 1: 'N', 2: 'M' },
  ],
  ['an alias of a type', 'namespace Types { export type Id = 1; } import Id = Types.Id;', '1 as Id', 1],
  [
    'a shared part of a table',
    `const zones = { eu: {} }; const all = [zones.eu, ...${LARGE}];`,
    'all[0] === zones.eu',
    true,
  ],
  [
    'sorting a sorted table',
    `const all = ${LARGE}; const top = all.sort((a, b) => a - b).slice(0, 2);`,
    'top',
    [0, 1],
  ],
  [
    'a decorator that marks its class',
    'const mark = (target, name, { value }) => void (target.marked ??= []).push(name); class A extends StateMachine { @mark f() { return 1; } }',
    '[new A().f(), new A().marked]',
    [1, ['f']],
  ],
  [
    'a singleton',
    'class A { static only?: A; static get() { return (A.only ??= new A()); } }',
    'A.get() === A.get()',
    true,
  ],
  ['the namespace of JSON', "import * as data from './data.json';", '({ ...data }).list', [1]],
  ['symbols', 'const keys = { a: Symbol() }; const { a } = keys;', 'a === keys.a', true],
  ['names', 'var A = class {}, f = () => {};', '[A.name, f.name]', ['A', 'f']],
])('a release keeps the meaning of %s', checkRow);

it.each([
  ['legacy', 'const count = (_, __, method) => { method.value = createCounter(); };'],
  ['standard', 'const count = () => createCounter();'],
])('each call applies a %s decorator again', (kind, decorator) => {
  const top = `${COUNTER} ${decorator} class A extends StateMachine { @cmd @count next() {} }`;
  const call = release(top, '[new A().next(), new A().next()]', kind === 'legacy');
  expect([call(), call()].flat()).toEqual([1, 2, 1, 2]);
});

it.each([
  ['a table', `const value = ${LARGE};`],
  ['a function', 'const value = () => {};'],
  ['an enum', 'enum value { A }'],
  ['the class of a machine', 'class value extends StateMachine {}'],
])('no call can change %s, which all of them share', (_title, top) => {
  expect(release(top, '(value.extra = 1)')).toThrow('not extensible');
});

it('no call can change a large Set', () => {
  expect(release(`const numbers = new Set(${LARGE});`, 'numbers.add(-1)')).toThrow('is a constant');
});

it('the index of a table does not keep the library of its constructor', () => {
  const top = `${TOOL} class A extends StateMachine { rows = table({ indexes: { byNumber: { key: next } } }); }`;
  const machine = release(top, 'new A()')() as { rows: { indexes: { byNumber: { key: () => number } } } };
  const call = (): number => runPure(findRealm(machine), machine.rows.indexes.byNumber.key);
  expect([call(), call()]).toEqual([1, 1]);
});

it('lists no globals, whose names differ between versions of Node.js', () => {
  expect(release('', '[Object.keys(global), Reflect.ownKeys(globalThis), "Map" in self]')()).toEqual([
    [],
    [],
    true,
  ]);
});

it('refuses a constant that should be secret', () => {
  expect(() => release('const KEY = crypto.randomUUID();', 'KEY')).toThrow('KEY of src/main.ts');
});

describe('the cost of a call', () => {
  const SCHEMAS = `const ROLES = Object.freeze(['admin']);
const isRole = (name) => ROLES.includes(name);
const schema = new Schema([ROLES, isRole]);
const LIMIT = tool.format(1);
const LIMITS = [LIMIT];
class A extends StateMachine { static list = []; @cmd({ input: schema, roles: ROLES }) f() {} }`;

  function countLoads(top: string, expression: string): number {
    const call = release(top, expression);
    let count = 0;
    Object.assign(Reflect, { toolLoaded: () => count++ });
    onTestFinished(() => void Reflect.deleteProperty(Reflect, 'toolLoaded'));
    call();
    call();
    return count;
  }

  it('does not include a library that only its neighbours use', () => {
    expect(countLoads(TOOL + SCHEMAS, "[isRole('admin'), LIMITS, A.list, new A().f()]")).toBe(0);
  });

  it('includes a library once', () => {
    expect(countLoads(TOOL + SCHEMAS, '[schema, next(), next()]')).toBe(2);
  });

  it('does not include a library for which the user vouches', () => {
    expect(countLoads(`// decoraft-keep-loaded: it is slow\n${TOOL}${SCHEMAS}`, '[schema, next()]')).toBe(0);
  });
});

it('an edit only changes the module of its file', () => {
  const main = `${TOOL} import { plans } from './plans.js'; export const main = () => [plans, next()];`;
  const project = new Project({ ...FILES, 'src/main.ts': main });
  onTestFinished(() => project.remove());
  const listChanged = (file: string, before: string, after: string): readonly string[] => {
    const old = new Set(compile(project, 'src/main.ts', 'main').modules.map(({ code }) => code));
    project.replace(file, before, after);
    return compile(project, 'src/main.ts', 'main').modules.flatMap(({ code, name }) =>
      old.has(code) ? [] : name,
    );
  };
  expect(listChanged('src/plans.ts', 'anonymous', 'other')).toEqual(['src/plans.ts']);
  expect(listChanged('src/node_modules/tool/index.js', '++count', '(count += 2)')).toEqual(['tool']);
});
