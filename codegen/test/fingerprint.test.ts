import { findChangedParts, type Fingerprint } from 'decoraft/internal/protocol';
import { existsSync, mkdirSync, symlinkSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { CodeModel } from '../src/model.js';
import { ClassReader } from '../src/read/class-reader.js';
import { OpaqueModules } from '../src/read/fingerprint/modules.js';
import { UserProject } from '../src/user-project.js';
import { CHANGES, HARMLESS, machine } from './fingerprint-rows.js';
import { NEUTRAL, PACKAGES, REBUILDS, RELEASES } from './setup-rows.js';
import { Workspace } from './workspace.js';

const HEAD = "m.ts\nimport { cmd, qry, StateMachine } from 'decoraft';\n";

/** Reads all sources in one program, each as an application in its own folder. */
function readApplications(sources: readonly string[], options = {}): readonly (readonly CodeModel[])[] {
  const compilerOptions = { target: 'es2022', lib: ['es2015'], module: 'preserve', types: [], ...options };
  const workspace = new Workspace({
    ...PACKAGES,
    'tsconfig.json': JSON.stringify({ compilerOptions }),
    'node_modules/decoraft/index.d.ts':
      'export class StateMachine {} export class Workflow {} export const cmd, index, qry, workflow;' +
      'export interface MachineSteps { call(type: unknown): void }',
  });
  for (const [at, source] of sources.entries()) {
    for (const [path, ...lines] of (HEAD + source).split('\n--- ').map((file) => file.split('\n')))
      workspace.write(`${at}/${path}`, lines.join('\n'));
    if (!source.includes('--- linked/')) continue;
    mkdirSync(workspace.path(`${at}/node_modules`));
    symlinkSync(workspace.path(`${at}/linked`), workspace.path(`${at}/node_modules/linked`), 'junction');
  }
  const user = new UserProject(workspace.path('tsconfig.json'));
  const paths = sources.map((_, at) =>
    ['m', 'n'].map((name) => workspace.path(`${at}/${name}.ts`)).filter(existsSync),
  );
  user.open(paths.flat());
  const modules = new OpaqueModules({ conditions: [] });
  return paths.map((own) => {
    const files = own.map((path) => user.project.getSourceFileOrThrow(path));
    const reader = new ClassReader(user, files, modules, workspace.root);
    return files.map((file) => {
      const { code } = reader.read(file, reader.setup.writers).find((model) => model.kind === 'machine')!;
      expect(code.faults).toEqual([]);
      return code;
    });
  });
}

function readFingerprints(sources: readonly string[], options = {}): readonly Fingerprint[] {
  return readApplications(sources, options).map((codes) => codes.at(0)!.fingerprint);
}

const listSides = (edit: string) => ['$1', '$2'].map((side) => edit.replaceAll(/«([^]*?)¦([^]*?)»/g, side));

test('a fingerprint changes with behaviour, and with nothing else', { tags: 'slow' }, () => {
  const rows = [CHANGES, HARMLESS].flatMap((table) => Object.entries(table));
  const found = readFingerprints(rows.flatMap(([, text]) => listSides(text)));
  const isChanged = (at: number): boolean => findChangedParts(found[2 * at], found[2 * at + 1]).length > 0;
  expect(rows.map(([name]) => name).filter((name, at) => isChanged(at) !== name in CHANGES)).toEqual([]);
});

test(
  'code that loads anywhere needs a release, and rebuilds the indexes that it may affect',
  { tags: 'slow' },
  () => {
    const rows = Object.entries({ REBUILDS, RELEASES, NEUTRAL }).flatMap(([effect, table]) =>
      Object.entries(table).map(([name, text]) => ({ effect, name, text })),
    );
    const found = readApplications(rows.flatMap(({ text }) => listSides(text)));
    const getEffect = (before: readonly CodeModel[], after: readonly CodeModel[]): string => {
      if (before.every(({ queries }, at) => queries === after.at(at)!.queries)) return 'NEUTRAL';
      return before.at(0)!.fingerprint['index byDay'] === after.at(0)!.fingerprint['index byDay']
        ? 'RELEASES'
        : 'REBUILDS';
    };
    const wrong = rows.filter(
      ({ effect }, at) => getEffect(found.at(2 * at)!, found.at(2 * at + 1)!) !== effect,
    );
    expect(wrong.map(({ name }) => name)).toEqual([]);
  },
);

test('a compiler option changes only the fingerprints of code that depends on it', () => {
  const sources = [
    machine('@cmd go(): void { this.n++ }'),
    machine('@cmd go(): void { Object.keys(new (class { x?: number })()) }'),
  ];
  const [defined, assigned] = [{}, { target: 'es2020' }].map((options) => readFingerprints(sources, options));
  expect(sources.map((_, at) => findChangedParts(defined?.[at], assigned?.[at]))).toEqual([
    [],
    ['command go'],
  ]);
});

test('the code of a run includes the constructor of its workflow', () => {
  const source = `import { Workflow, workflow } from 'decoraft/workflows';
    export class M extends Workflow { constructor(private fee = FEE) { super() } @workflow *run() { return this.fee } }`;
  const [before, after] = readFingerprints(['1', '2'].map((fee) => source.replace('FEE', fee)));
  expect(findChangedParts(before, after)).toContain('command start');
});

test('the code of a run includes all fields, but neither queries nor the receivers of its steps', () => {
  const source = `import { Workflow, workflow } from 'decoraft/workflows';
    import type { MachineSteps } from 'decoraft';
    class Other { read() { return 'theirs' } }
    export class M extends Workflow {
      declare asSystem: MachineSteps;
      unused = 'initial';
      @qry show() { return 'shown' }
      @workflow *run() { this.query(Other); this.child(Other); this.asSystem.call(Other) }
    }`;
  const edits = ['unused', 'initial', 'shown', 'theirs'].map((word) => source.replace(word, 'edited'));
  const [before, ...edited] = readFingerprints([source, ...edits]);
  const changes = edited.map((after) => findChangedParts(before, after).includes('command start'));
  expect(changes).toEqual([true, true, false, false]);
});

const SYNTAX = `
  enum E { A, B = 'b' }
  namespace N { export const x = 1; }
  @d class A extends Array implements I {
    static { debugger; }
    static #x = 0x10n; accessor y = /a/giu; [Symbol.iterator]?: number;
    constructor(private z = 1e21, ...rest) { super(...rest); new.target; #x in this; }
    get a() { return super.a; }
    set a(a) {}
    async *b() { for await (const x of y) yield* await import(import.meta.url); await using z = x; }
  }
  function f({ a, b: [c, , ...d] = [], ...e }) {
    x: for (var i = 0; i < 1; i++) for (const k in a) if (k) continue x; else break;
    do ; while (false);
    while (true) switch (a) { case null: throw new A(); default: }
    try { using r = a; } catch (e) { delete a?.[0]?.(); } finally { void typeof undefined; }
    a = +a + -a - ~a * !a / --a % a-- ** ++a << a >> a >>> a & a | a ^ a && a || (a ?? a), arguments;
    a += a -= a *= a /= a %= a **= a <<= a >>= a >>>= a &= a |= a ^= a &&= a ||= a ??= .5;
    a == a != a === a !== a <= a >= a > a instanceof a;
    return a ? { a, 1: \`a\${c}b\${d}c\`, [a]: f\`\\n\${e}\`, ...e, m() {} } : [function () {}, class {}, () => '\\u00e9'];
  }`;

test('the hashes never change, because logs contain them', () => {
  const members = "@cmd go(): void { f(E.A, N.x, this); this.schedule(1, 'go'); this.send(M, 'm').go(); }";
  const imported =
    "import x from './x.js'; import y from 'y';\n--- x.js\nexport default (a) => a + 1;\n--- node_modules/y/index.js\n1";
  expect(readFingerprints([SYNTAX + machine(`${members} sessionEnded() { x(y); }`) + imported]))
    .toMatchInlineSnapshot(`
      [
        {
          "command go": "904c551b33af",
          "field n": "731e8a229f21",
          "hooks": "fa7775febc70",
        },
      ]
    `);
});
