/**
 * Edits of a machine, written as `«before¦after»`. A line `--- path` starts another file. Most sources would
 * not pass the compiler or the check of determinism, on which a fingerprint must not rely.
 */
export const machine = (members: string, base = 'StateMachine'): string =>
  `export class M extends ${base} { n = 0; ${members} }\n`;
const go = (body: string, members = '', base?: string): string =>
  machine(`@cmd go(a: number, b: number): void { ${body} } ${members}`, base);
const uses = (rest: string): string => go('this.n = f(a);') + rest;
const imports = (specifier: string, files: string): string =>
  uses(`import { f } from '${specifier}';\n${files}`);
const script = (text: string): string => imports('./f.js', `--- f.js\nexport const f = ${text}`);
const base = (members: string): string => `abstract class B extends StateMachine { ${members} }\n`;
const library = (text: string, folder = 'node_modules/lib'): string =>
  `--- ${folder}/index.d.ts\nexport function f(): number;\n--- ${folder}/index.js\n${text}`;
const LIBRARY = library('exports.f = () => «1¦2»;');
const TABLE = 'export const table = new Map(); export const f = (a) => table.get(a);';
const F = '--- f.ts\nexport const f = () => «1¦2»;';
const statements = (lines: string): Record<string, string> =>
  Object.fromEntries(
    lines
      .trim()
      .split(/\n\s*/)
      .map((line) => [line, go(line)]),
  );

export const CHANGES: Readonly<Record<string, string>> = {
  ...statements(`
    a «<¦<=» b
    a «||=¦??=» b
    «-¦~»a
    «a++¦++a»
    «!¦»a
    «typeof¦void» a
    «a - b¦b - a»
    «(a + b)¦a + b» * 2
    «(a?.b)¦a?.b».c
    a?.b«?¦».c
    f(«1¦1n»)
    f(«1¦'1'»)
    f(«true¦false»)
    f(«null, 1¦1, null»)
    return« null¦»;
    f(/a/«¦g»)
    f(\`\${a}« ¦»\`)
    String.raw\`«\\x41¦A»\`
    f(«...¦»a)
    «new ¦»F()
    f({ «a, b¦b, a» })
    f({ «a¦[a]»: 1 })
    f({ «get ¦»x() {} })
    const «x¦y» = 1; f({ «x¦y» })
    const { «x¦y» } = a; f(«x¦y»)
    const { «...¦»x } = a
    const [«,¦»x] = a
    const { x = «1¦2» } = a
    ({ a = «1¦2» } = b)
    { const «a¦c» = 1; f(a) }
    for («let¦var» i = 0; ; ) f(() => i)
    for («a;;¦;a;») {}
    for (const x «of¦in» a) {}
    x: for (;;) for (;;) break« x¦»;
    if (a) «{ if (b) f(); }¦if (b) f();» else g();
    try { f() } «catch¦finally» {}
    f(() => «a¦{ a }»)
    function* f() { yield«*¦» a }
    Math.«floor¦ceil»(a)
    this.schedule(«1¦2», 'go')
    this.send(M, '«a¦b»').go(1)`),
  'a default': machine('@cmd go(a = «1¦2»): void {}'),
  'an initial value': go('', 'x = «1¦2»;'),
  'a constructor': go('', 'constructor() { super(); this.n = «1¦2»; }'),
  'a new hook': go('', '«¦sessionEnded() { this.n++; }»'),
  'a derived field': go('this.n = this.x', '@derived x = «1¦2»;'),
  'a field that becomes derived': go('', '«¦@derived» x = 1;'),
  'a getter': go('this.x', 'get x() { return «1¦2» }'),
  'a setter': go('this.x = 1', 'get x() { return 1 } set x(a) { this.n = «1¦2» }'),
  'a private method': go('this.#f()', '#f() { return «1¦2» }'),
  'a query that a command calls': go('this.f()', '@qry f(): number { return «1¦2» }'),
  'a static': go('M.X', 'static X = «1¦2»;'),
  'a static of this.constructor': go('this.constructor.X', 'static X = «1¦2»;'),
  'a namespace of the class': `${go('M.X')} export namespace M { export const X = «1¦2» }`,
  'a new override': base('f() {}') + go('this.f()', '«¦f() { this.n++ }»', 'B'),
  super: base('f() { «1¦2» }') + go('super.f()', 'f() {}', 'B'),
  'super with brackets': base('f() { «1¦2» }') + go("super['f']()", '', 'B'),
  'an override that moves into reach of super': `${base('f() {}')} abstract class C extends B { «¦f() { 1 }» } ${go('super.f()', '«f() { 1 }¦»', 'C')}`,
  'a mixin': `const mix = (B: typeof StateMachine) => class extends B { f() { «1¦2» } }; ${go('this.f()', '', 'mix(StateMachine)')}`,
  'helper(this)': `${go('f(this)', 'g() { «1¦2» }')} const f = (m) => m.g();`,
  'a query that a helper selects': `${go('f(this, a)', '@qry g(): void { «1¦2» }')} const f = (m, a) => m[a]();`,
  'a query that an alias selects': go('const m = this; m[a].call(m)', '@qry g(): void { «1¦2» }'),
  'a destructured this': go('const { x } = this', 'get x() { return «1¦2» }'),
  'a function with this': `${go('this.f()', '@derived f = f; g() { «1¦2» }')} function f(this: M) { this.g() }`,
  'a decorator': `const d = () => «1¦2»; ${machine('@cmd @d go(): void {}')}`,
  'a method that a decorator calls': `const d = (m) => m.g(); ${machine('@cmd @d go(): void {} g() { «1¦2» }')}`,
  'a name that a decorator receives': go('this.«f¦g»()', '@d «f¦g»() {}'),
  'a name that is read': uses('class «A¦B» { x = this.constructor.name } const f = () => new «A¦B»();'),
  'the order of an enum': uses('enum E { «A, B¦B, A» } const f = () => E.A;'),
  'a namespace': uses('namespace N { export const g = () => «1¦2» } import f = N.g;'),
  'a destructured constant': uses('const [«f, g¦g, f»] = [Math.floor, Math.ceil];'),
  'a statement that fills a table': uses(`${TABLE} table.set(1, «1¦2»);`),
  'a constant that fills a table': uses(`${TABLE} const add = (a) => table.set(1, a); const x = add(«1¦2»);`),
  'a static block that fills a table': uses(`${TABLE} class A { static { table.set(1, «1¦2») } }`),
  'a class that registers itself': uses(
    `${TABLE} const d = (c) => table.set(1, c); @d class A { x = «1¦2» }`,
  ),
  'another file that fills a table': imports(
    './f.js',
    `export { x } from './x.js';\n--- f.ts\n${TABLE}\n--- x.ts\nimport { table } from './f.js'; table.set(1, «1¦2»); export const x = 1;`,
  ),
  'an import for effects': uses("import './x.js';\n--- x.ts\nglobalThis.f = () => «1¦2»;"),
  'the order of counted constants': uses(
    'let i = 0; const «A = i++, B¦B = i++, A» = i++; const f = () => A;',
  ),
  'the order of a copy and a write': uses(
    'let i = 0; «const A = i; i++¦i++; const A = i»; const f = () => A;',
  ),
  'a barrel': imports('./x.js', `--- x.ts\nexport * from './f.js';\n${F}`),
  'a re-export': imports('./x.js', '--- x.ts\nconst a = 1, b = 2; export { «a¦b» as f };'),
  'a default export': uses("import f from './f.js';\n--- f.ts\nexport default () => «1¦2»;"),
  'a whole module': uses(`import * as x from './f.js'; const f = (a) => x[a];\n${F}`),
  JSON: uses(`import f from './f.json';\n--- f.json\n{ "a": «1¦2» }`),
  JavaScript: script('() => «1¦2»'),
  'a space in a pattern of JavaScript': script('/a« ¦»b/'),
  'a nested template of JavaScript': script('`${`http://«a¦b»`}`'),
  'swapped files of JavaScript': script(
    "require('./a.json') - require('./b.json')\n--- a.json\n«1¦2»\n--- b.json\n«2¦1»",
  ),
  'a package': imports('lib', LIBRARY),
  'a package of a package': imports(
    'lib',
    library("exports.f = require('x');\n--- node_modules/x/index.js\n«1¦2»"),
  ),
  'a package in a barrel': imports('./x.js', `--- x.ts\nexport * from 'lib';\n${LIBRARY}`),
  'a package in a namespace import': uses(
    `import * as x from './x.js'; const f = x.f;\n--- x.ts\nexport * from 'lib';\n${LIBRARY}`,
  ),
  'a package in a whole module': uses(
    `import * as f from './x.js';\n--- x.ts\nexport * from 'lib';\n${LIBRARY}`,
  ),
  'a linked package': imports('linked', '--- linked/index.ts\nexport const f = () => «1¦2»;'),
  'a compiled linked package': imports('linked', library('exports.f = () => «1¦2»;', 'linked')),
};

export const HARMLESS: Readonly<Record<string, string>> = {
  ...statements(`
    f(«a¦ /* why */ (a),»)«¦;»
    f(«'a', 1000¦"a", 1_000»)
    f({ «a, x¦a: a, 'x'»: 1 })
    f«(a)¦<null>(a! as number satisfies number)»
    «let x¦const y: number | null» = 1; f(«x¦y»)
    if (a) «f();¦{ f(); }»
    f(«x¦(x: number): number» => x)`),
  CRLF: go('f(`«¦\r»\n`);«¦\r»\nString.raw`«¦\r»\n`'),
  'a query': go('', '@qry f(): number { return «1¦2» }'),
  'a new command and field': go('', '«¦x = 1; @cmd more(): void { this.x++ }»'),
  'a new command next to helper(this)': go('f(this, a[b])', '«¦@cmd more(): void {}»'),
  'a renamed command': machine("@cmd« go¦({ was: 'go' }) run»(): void { this.schedule(1, '«go¦run»') }"),
  'a renamed method': go('this.«f¦g»()', '«f¦private g»() {}'),
  'a renamed class': go('M.X', 'static X = 1;').replaceAll(/\bM\b/g, '«M¦N»'),
  'a method that moves to a base': base('«¦f() {}»') + go('this.f()', '«f() {}¦»', 'B'),
  'a helper that moves to another folder': uses(
    "«const f = () => 1¦import { g as f } from './x/g.js'»;\n--- x/g.ts\nexport const g = () => 1;",
  ),
  'an unused helper': uses(`${TABLE} const g = () => table.get(«1¦2»);`),
  'a computed constant that shares a number': uses(
    'const MAX = 2 * 3; const f = () => MAX; const x = g(f(), «1¦2»);',
  ),
  'a comment in JavaScript': script('«¦/** Why. */\r\n»() => 1'),
  'a package that only a query uses': `${go('', '@qry g(): number { return f() }')} import { f } from 'lib';\n${LIBRARY}`,
};
