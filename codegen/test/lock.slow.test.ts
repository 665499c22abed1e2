import { parseSchema, parseSignature, type Schema } from 'decoraft/internal/protocol';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { findLockPath, keepDraft, LockSyntaxError, writeFiles } from '../src/index.js';
import { lockText, readLock, signatureText, typeText } from '../src/lock/lock-text.js';
import type { Lock, LockedOperation } from '../src/lock/lock.js';
import { run as generate, Workspace } from './workspace.js';

const name = fc.oneof(
  fc.constantFrom('key', 'Map', 'a b', "it's", 'Box<string>', '', '`', '\\', '"'),
  fc.string(),
);
const literal = fc.oneof(
  fc.string(),
  // TypeScript has no type -0.
  fc.double({ noNaN: true, noDefaultInfinity: true }).map((value) => value + 0),
  fc.integer(),
  fc.bigInt(),
  fc.boolean(),
);

const { schema } = fc.letrec<{ schema: Schema; element: Schema }>((tie) => ({
  schema: fc.oneof(
    { maxDepth: 4, withCrossShrink: true },
    tie('element'),
    fc
      .array(tie('element'), { maxLength: 3 })
      .filter(({ length }) => length !== 1)
      .map((options): Schema => ({ kind: 'union', options })),
  ),
  element: fc.oneof(
    { maxDepth: 4, withCrossShrink: true },
    fc
      .constantFrom('void', 'null', 'boolean', 'number', 'bigint', 'string', 'date', 'bytes', 'unknown')
      .map((kind) => ({ kind })),
    literal.map((value): Schema => ({ kind: 'literal', value })),
    name.map((reference): Schema => ({ kind: 'reference', name: reference })),
    tie('schema').map((element): Schema => ({ kind: 'array', element })),
    tie('schema').map((element): Schema => ({ kind: 'set', element })),
    tie('schema').map((value): Schema => ({ kind: 'record', value })),
    fc.tuple(tie('schema'), tie('schema')).map(([key, value]): Schema => ({ kind: 'map', key, value })),
    fc
      .record(
        {
          elements: fc.array(fc.record({ schema: tie('schema'), optional: fc.boolean() }), { maxLength: 3 }),
          rest: tie('schema'),
        },
        { requiredKeys: ['elements'] },
      )
      .map((tuple): Schema => ({ kind: 'tuple', ...tuple })),
    fc
      .array(fc.record({ name, schema: tie('schema'), optional: fc.boolean() }), { maxLength: 3 })
      .map((properties): Schema => ({ kind: 'object', properties })),
  ),
}));
const parameter = fc.record({ name, schema, optional: fc.boolean() });

const SERVICE = { service: 'Api', source: 'api.ts', operations: [] };

describe('the text of a type', () => {
  test('is parsed to the original type', async () => {
    await fc.assert(
      fc.property(schema, (given) => {
        expect(parseSchema(typeText(given))).toEqual(given);
      }),
    );
  });

  test('and of a signature is parsed to the original', async () => {
    const signature = fc.record(
      { name, parameters: fc.array(parameter, { maxLength: 3 }), rest: parameter, result: schema },
      { requiredKeys: ['name', 'parameters', 'result'] },
    );
    await fc.assert(
      fc.property(signature, (given) => {
        expect(parseSignature(signatureText(given))).toEqual(given);
      }),
    );
  });

  test.each([
    ['key: string', 4],
    ['Map<string', 11],
    ['[string, ...number]', 19],
    ['string §', 8],
    ['', 1],
  ])('%j is invalid', (text, column) => {
    const read = () => readLock(JSON.stringify({ format: 2, classes: [{ ...SERVICE, types: { T: text } }] }));
    expect(read).toThrow(`has an invalid type for T: unexpected text at column ${column} of ${text}`);
    expect(read).toThrow(LockSyntaxError);
  });

  test('is parsed as earlier versions wrote it', () => {
    const text = "f(...rest: [(-0 | 1e+21), (NaN | -Infinity)?][]): `Box<'a'>`";
    const { rest, result } = parseSignature(text);
    expect(rest?.schema).toMatchObject({
      element: {
        elements: [
          { schema: { options: [{ value: -0 }, { value: 1e21 }] }, optional: false },
          { schema: { options: [{ value: NaN }, { value: -Infinity }] }, optional: true },
        ],
      },
    });
    expect(result).toEqual({ kind: 'reference', name: "Box<'a'>" });
  });

  test('contains the position of a stream parameter', () => {
    const text = 'send(room: string, items: AsyncIterable<number>, more?: string): void';
    const signature = parseSignature(text);
    expect(signature.source).toEqual({ name: 'items', at: 1, item: { kind: 'number' } });
    expect(signatureText(signature)).toBe(text);
  });
});

const operation: LockedOperation = {
  id: 1,
  name: 'put',
  kind: 'cmd',
  parameters: [],
  result: { kind: 'void' },
  isInternal: false,
  names: [],
};

describe('the text of a lock', () => {
  const lock: Lock = {
    classes: [
      {
        kind: 'machine',
        name: 'Store',
        source: 'src/store.machine.ts',
        version: 2,
        operations: [
          operation,
          { ...operation, id: 2, name: 'set', isInternal: true, names: ['add', 'let'] },
        ],
        fields: [{ name: 'b', schema: { kind: 'reference', name: 'B' } }],
        types: { B: { kind: 'string' }, prototype: { kind: 'null' } },
        code: {
          key: 'Shop',
          id: 'b2',
          fingerprint: { hooks: 'c3' },
          migrations: [{ from: 'a1', renamed: { a: 'b' }, dropped: ['c'], by: 'self' }],
          queries: 'd4',
          defers: ['Store.put'],
        },
      },
      {
        kind: 'service',
        name: 'Api',
        source: 'src/api.service.ts',
        version: 1,
        operations: [{ ...operation, kind: 'unary' }],
        fields: [],
        types: {},
      },
    ],
  };

  test('is parsed to the original, and is sorted', () => {
    const [store, api] = lock.classes;
    expect(readLock(lockText(lock))).toEqual({ classes: [api, store] });
    expect(lockText({ classes: lock.classes.toReversed() })).toBe(lockText(lock));
  });

  test('has a line for each operation', () => {
    expect(lockText(lock)).toContain(
      '        { "id": 2, "kind": "cmd", "signature": "set(): void", "was": ["add", "let"], "internal": true }\n',
    );
  });

  test.each([
    ['<<<<<<< ours\n{}', 'contains merge conflict markers'],
    ['{', 'is not valid JSON'],
    ['{ "format": 3 }', 'has format 3, but this version of Decoraft reads format 2'],
    ['{ "format": 2 }', 'is invalid at classes: '],
    ['{ "format": 2, "classes": [{ "machine": "A" }] }', 'is invalid at classes.0.source: '],
  ])('%j is invalid', (text, message) => {
    expect(() => readLock(text)).toThrow(message);
  });
});

const store = (body: string): string =>
  `import { cmd, qry, StateMachine } from 'decoraft';\n` +
  `export class Store extends StateMachine { ${body} }\n`;
const PUT = '@cmd put(key: string): void {}';

/** Generates, and returns the lines of the lock that begin with `{` or contain a version; or the problems. */
function generateLockLines(workspace: Workspace): readonly string[] {
  const result = generate(workspace, { lockPath: workspace.path('decoraft.lock.json') });
  writeFiles(result);
  if (result.problems.length > 0) {
    return result.problems.map(({ code, message, subject }) => `${code} ${subject} ${message}`);
  }
  keepDraft(result.application);
  const lines = workspace.read('decoraft.lock.json').split('\n');
  return lines.map((line) => line.trim().replace(/,$/, '')).filter((line) => /^\{ |"version"|"a"/.test(line));
}

describe('generating', () => {
  test('updates the lock at the same version, and keeps former names of operations', () => {
    const workspace = new Workspace({ 'a.machine.ts': store(`${PUT} @cmd drop(): void {}`) });
    generateLockLines(workspace);
    workspace.write('a.machine.ts', store(`@cmd({ was: 'put' }) set(key: number): void {}`));
    expect(generateLockLines(workspace)).toEqual([
      '"version": 1',
      '{ "id": 2071827952, "kind": "cmd", "signature": "set(key: number): void", "was": ["put"] }',
    ]);
    workspace.write('a.machine.ts', store(`@cmd({ was: 'put' }) write(key: number): void {}`));
    expect(generateLockLines(workspace)).toEqual([
      '"version": 1',
      '{ "id": 2071827952, "kind": "cmd", "signature": "write(key: number): void", "was": ["put", "set"] }',
    ]);
    workspace.write('a.machine.ts', store(`@cmd({ was: 'set' }) write(key: number): void {}`));
    expect(generateLockLines(workspace)).toEqual([
      "was-not-first Store.write has `was: 'set'`, but set is not its first name: logs identify it as put",
    ]);
    workspace.write('a.machine.ts', store(`@cmd({ was: 'putt' }) write(key: number): void {}`));
    expect(generateLockLines(workspace)).toEqual([
      "was-unknown Store.write has `was: 'putt'`, but no operation of Store in the lock ever had this name",
    ]);
  });

  test('keeps classes of other runs, and drops those of deleted files', () => {
    const workspace = new Workspace({
      'a.machine.ts': store(PUT),
      'b.machine.ts': store('@cmd other(): void {}').replace('Store', 'Other'),
    });
    const lockPath = workspace.path('decoraft.lock.json');
    const machines = (): unknown[] =>
      readLock(workspace.read('decoraft.lock.json')).classes.map(({ name: found }) => found);
    generateLockLines(workspace);
    writeFiles(generate(workspace, { lockPath, patterns: ['a.machine.ts'] }));
    expect(machines()).toEqual(['Other', 'Store']);
    workspace.remove('b.machine.ts');
    writeFiles(generate(workspace, { lockPath, patterns: ['a.machine.ts'] }));
    expect(machines()).toEqual(['Store']);
  });

  test('keeps the history of a class that was renamed or moved', () => {
    const workspace = new Workspace({ 'a.machine.ts': store(PUT) });
    generateLockLines(workspace);
    workspace.write('a.machine.ts', store(`@cmd({ was: 'put' }) set(key: string): void {}`));
    generateLockLines(workspace);
    workspace.write(
      'a.machine.ts',
      store(`@cmd({ was: 'put' }) write(key: string): void {}`).replace('Store', 'Shelf'),
    );
    expect(generateLockLines(workspace).at(-1)).toContain('"was": ["put", "set"]');
    workspace.remove('a.machine.ts');
    workspace.write(
      'c.machine.ts',
      store(`@cmd({ was: 'put' }) lay(key: string): void {}`).replace('Store', 'Shelf'),
    );
    expect(generateLockLines(workspace).at(-1)).toContain('"was": ["put", "set", "write"]');
  });

  test('does not overwrite an unreadable lock', () => {
    const workspace = new Workspace({ 'a.machine.ts': store(PUT), 'decoraft.lock.json': '{ "format": 3 }' });
    expect(generateLockLines(workspace)).toEqual([
      'lock-unreadable  decoraft.lock.json has format 3, but this version of Decoraft reads format 2',
    ]);
    expect(workspace.read('decoraft.lock.json')).toBe('{ "format": 3 }');
  });
});

describe('the path of the lock', () => {
  test.each([
    [
      'next to the package.json of the directory',
      'a',
      ['package.json', 'a/package.json'],
      'a/decoraft.lock.json',
    ],
    ['next to the nearest package.json above', 'a/b', ['package.json'], 'decoraft.lock.json'],
    ['next to a tsconfig.json', 'a/b', ['a/tsconfig.json'], 'a/decoraft.lock.json'],
    [
      'in the directory itself, if its repository has neither',
      'a/b',
      ['a/.git/HEAD'],
      'a/b/decoraft.lock.json',
    ],
  ])('is %s', (_claim, cwd, files, place) => {
    const workspace = new Workspace(Object.fromEntries(files.map((file) => [file, ''])));
    expect(workspace.short(findLockPath(workspace.path(cwd)))).toBe(place);
  });
});

describe('a field with another type', () => {
  const lockPath = (workspace: Workspace): string => workspace.path('decoraft.lock.json');

  test('is refused with its migration, until the lock is reset', () => {
    const workspace = new Workspace({ 'a.machine.ts': store(`a = 0; ${PUT}`) });
    generateLockLines(workspace);
    workspace.write('a.machine.ts', store(`a: number[] = []; ${PUT}`));
    const { files, problems } = generate(workspace, { lockPath: lockPath(workspace) });
    expect(files).toEqual([]);
    expect(problems).toMatchObject([{ code: 'field-changed', subject: 'Store.a' }]);
    expect(problems[0]?.remedy).toMatch(
      /migrate\(old: StoreState1\): Partial<StoreState2>[^]*convert\(old.a\)[^]*--reset-lock/,
    );
    writeFiles(generate(workspace, { lockPath: lockPath(workspace), resetsLock: true }));
    expect(generateLockLines(workspace)).toContain('"a": "number[]"');
  });

  test('is not one that only `readonly` has made a literal', () => {
    const workspace = new Workspace({ 'a.machine.ts': store(`readonly a = 100; ${PUT}`) });
    expect(generateLockLines(workspace)).toContain('"a": "number"');
  });

  test('is accepted if it is wider, or migrated by a new version', () => {
    const workspace = new Workspace({ 'a.machine.ts': store(`a: { n: number }[] = []; ${PUT}`) });
    const change = (text: string): string | undefined => {
      workspace.write('a.machine.ts', text);
      return generateLockLines(workspace)[0];
    };
    generateLockLines(workspace);
    const wider = `a: { n: number | null; note?: string }[] = []; b = new Float64Array(1); ${PUT}`;
    expect(change(store(wider))).toBe('"version": 1');
    const dated = wider.replace('note?', 'time: number; note?');
    expect(change(store(dated))).toMatch(/^field-changed Store.a .*a\[].time: absent before, required now$/);
    const migrate = (result: string): string =>
      "import type { StoreState1, StoreState2 } from './generated/store.state.js';" +
      store(`${dated} migrate(old: StoreState1): Partial<StoreState2> { return ${result}; }`);
    expect(change(migrate('{}'))).toMatch(/^field-changed Store.a/);
    expect(change(migrate('{ a: old.a }'))).toMatch(/^migration-types Store.migrate/);
    expect(change(migrate('{ a: old.a.map((row) => ({ ...row, time: 0 })) }'))).toBe('"version": 2');
    expect(workspace.read('generated/store.table.ts')).toContain('machine Store version 2');
    expect(change(store(wider))).toMatch(/^version-lowered Store/);
  });
});
