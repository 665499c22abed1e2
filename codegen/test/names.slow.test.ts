import { symlinkSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { generateOpenApi, type GenerateResult, writeFiles } from '../src/index.js';
import { getText, run, Workspace } from './workspace.js';

const IMPORTS =
  "import { cmd, ref, rpc, RpcService, StateMachine } from 'decoraft'; import { type Steps, Workflow, workflow } from 'decoraft/workflows';\n";

const machine = (name: string, members: string): string =>
  `export class ${name} extends StateMachine { ${members}; @cmd touch(): void {} }\n`;
const named = (name: string): string => `static readonly entities = '${name}'`;

function createWorkspace(files: Readonly<Record<string, string>>): Workspace {
  const workspace = new Workspace({ 'package.json': '{ "type": "module" }', ...files });
  symlinkSync(fileURLToPath(new URL('../../node_modules', import.meta.url)), workspace.path('node_modules'));
  return workspace;
}

function generate(workspace: Workspace, patterns: readonly string[] = []): GenerateResult {
  const result = run(workspace, { patterns, lockPath: workspace.path('decoraft.lock.json') });
  writeFiles(result);
  return result;
}

const listProblems = ({ problems }: GenerateResult) =>
  problems.map(({ code, subject }) => `${code} ${subject}`);

test('one pair of files lists the classes of all folders, and goes with the last name', () => {
  const workspace = createWorkspace({ 'src/a/note.machine.ts': IMPORTS + machine('Note', named('notes')) });
  expect(getText(generate(workspace), 'src/generated/server.ts')).toContain('notes: (): Entities<Note>');
  workspace.write('b/note.machine.ts', IMPORTS + machine('Note', "static readonly singleton = 'top-note'"));
  const partial = getText(generate(workspace, ['b/note.machine.ts']), 'src/generated/client.ts');
  expect(partial).toContain("notes: (options) => NoteClient.entities(cluster, 'notes', options),");
  expect(partial).toContain("'top-note': (options) => new NoteClient2(cluster, 'top-note', options),");
  expect(getText(generate(workspace), 'src/generated/client.ts')).toBe(partial);
  const { text } = generateOpenApi({ cwd: workspace.root });
  expect(text).toMatch(/\/notes\/\{\w+\}\/touch/);
  expect(text).toContain('/top-note/touch');

  for (const folder of ['src/a', 'b'])
    workspace.write(`${folder}/note.machine.ts`, IMPORTS + machine('Note', ''));
  const orphans = generate(workspace).orphans.map((path) => workspace.short(path));
  expect(orphans).toEqual(['src/generated/client.ts', 'src/generated/server.ts']);
});

test('refuses names that cannot work, and calls that would mean something else', () => {
  const flow = (name: string, step: string, members = ''): string =>
    `export class ${name} extends Workflow { ${members}; @workflow *run(): Steps<void> { yield* ${step}; } }\n`;
  const source = [
    IMPORTS,
    machine('Note', `${named('notes')}; static readonly formerNames = ['memos']`),
    flow('Part', 'this.sleep(1)', named('parts')),
    "export class Bank extends RpcService { static readonly service = 'bank'; @rpc pay(): void {} }",
    machine('Typed', "static readonly entities: string = 'typed'"),
    machine('Computed', "static get entities() { return 'computed'; }"),
    machine('Both', `${named('both')}; static readonly singleton = 'both'`),
    machine('Nameless', "static readonly formerNames = ['old']"),
    machine('Reserved', named('with')),
    machine('Built', `${named('built')}; constructor(_size: number) { super(); }`),
    flow('Single', 'this.sleep(1)', "static readonly singleton = 'single'"),
    flow('Parent', "this.child(Part, 'parts').run()"),
    flow('Payer', "this.service<Bank>('banks').pay()"),
    machine('Sender', "@cmd go(): void { this.send(Note, 'memos').touch(); }"),
    machine('Explicit', "@cmd go(): void { this.send(Note, 'notes', 'notes').touch(); }"),
  ];
  expect(listProblems(generate(createWorkspace({ 'a.machine.ts': source.join('\n') })))).toEqual([
    'name-form Typed.entities',
    'name-form Computed.entities',
    'name-form Both.singleton',
    'name-form Nameless.formerNames',
    'name-form Reserved',
    'name-form Built',
    'name-form Single',
    'name-as-key Parent',
    'name-mismatch Payer',
    'name-as-key Sender',
  ]);
});

test('refuses each edit that would leave the data behind, or give it to another class', () => {
  const statics = `${named('notes')}; static readonly formerNames = ['memos']`;
  const note = machine('Note', statics);
  const workspace = createWorkspace({ 'a.machine.ts': IMPORTS + note });
  const edit = (source: string): readonly string[] => {
    workspace.write('a.machine.ts', IMPORTS + source);
    return listProblems(generate(workspace));
  };
  expect(edit(note)).toEqual([]);
  expect(edit(`${note}export class Draft extends Note {}`)).toEqual(['name-taken Draft', 'name-taken Draft']);
  expect(edit(note + machine('Memo', named('memos')))).toEqual(['name-taken Memo']);
  expect(edit(machine('Note', named('notes')))).toEqual(['name-changed Note']);
  expect(edit(note.replace('notes', 'pages'))).toEqual(['name-changed Note']);
  expect(edit(note.replace("['memos']", "['slips', 'memos']"))).toEqual(['name-changed Note']);
  expect(edit(note.replace('entities', 'singleton'))).toEqual(['name-changed Note']);
  expect(edit(machine('Note', `${statics}; private text = ''`))).toEqual([]);
  // Only the stated name connects this class with the stored field.
  expect(edit(machine('Page', statics).replace('touch', 'open'))).toEqual(['field-dropped Page.text']);
});

test('the fingerprint of a caller has the name of its receiver, also of one that it chooses', () => {
  const receivers = (name: string): string => IMPORTS + machine('A', named(name)) + machine('B', named('b'));
  const calls = `
    @cmd link(): void { ref(A, 'key').touch(); }
    @cmd mail(): void { this.send(A, 'key').touch(); }
    @cmd choose(isA: boolean): void { this.send(isA ? A : B, 'key').touch(); }
    @cmd other(): void { ref(B, 'key').touch(); }`;
  const workspace = createWorkspace({
    'caller.machine.ts': `${IMPORTS}import { A, B } from './receivers.machine.js';\n${machine('Caller', calls)}`,
  });
  const readFingerprint = (name: string) => {
    workspace.write('receivers.machine.ts', receivers(name));
    return run(workspace).builds.find((build) => build.name === 'Caller')!.model.code.fingerprint;
  };
  const before = readFingerprint('first');
  const after = readFingerprint('second');
  const changed = Object.keys(before).filter((part) => before[part] !== after[part]);
  expect(changed).toEqual(['command choose', 'command link', 'command mail']);
});
