import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { machine, Workspace } from './command.js';

describe('decoraft generate', () => {
  test('writes missing files, then nothing', async () => {
    const workspace = new Workspace({ 'src/key-value.machine.ts': machine('KeyValue') });
    expect(await workspace.run('generate')).toEqual({
      code: 0,
      output:
        'wrote decoraft.lock.json\n' +
        'wrote src/generated/application.release.ts\n' +
        'wrote src/generated/key-value.client.ts\n' +
        'wrote src/generated/key-value.operations.ts\n' +
        'wrote src/generated/key-value.table.ts\n' +
        'wrote src/generated/operations.ts\n' +
        '1 machine: 6 files written, 0 up to date.\n',
      errors: '',
    });
    expect(workspace.read('src/generated/key-value.client.ts')).toContain('get(): Promise<string> {');
    expect((await workspace.run('generate')).output).toBe('1 machine: 0 files written, 6 up to date.\n');
  });

  test('--openapi writes only the document, under the served names', async () => {
    const workspace = new Workspace({ 'src/room.machine.ts': machine('Room') });
    const args = ['generate', '--openapi', '--serve', 'lobby=Room', '--serve', 'rooms=entities(Room)'];
    expect((await workspace.run(...args, '--check')).code).toBe(1);
    expect(await workspace.run(...args)).toMatchObject({ code: 0, output: 'Wrote openapi.json.\n' });
    expect(Object.keys(JSON.parse(workspace.read('openapi.json')).paths)).toEqual(
      expect.arrayContaining(['/api/lobby/get', '/api/rooms', '/api/rooms/{entity}/get']),
    );
    expect(workspace.has('src/generated')).toBe(false);
    expect((await workspace.run('generate', '--openapi', 'src/room.machine.ts')).code).toBe(2);
    expect((await workspace.run('generate', '--openapi', '--serve', 'a=Hall')).errors).toContain(
      'one of Room',
    );
  });

  test('--openapi replaces its own document after a formatter, and no other file', async () => {
    const workspace = new Workspace({
      'room.machine.ts': machine('Room'),
      'own.json': '{ "openapi": "3.1.0" }',
    });
    const refused = await workspace.run('generate', '--openapi', 'own.json');
    expect(refused).toMatchObject({
      code: 1,
      errors: expect.stringMatching(/^own.json:1:1 +file-not-generated/),
    });
    expect(workspace.read('own.json')).toBe('{ "openapi": "3.1.0" }');
    await workspace.run('generate', '--openapi');
    workspace.write('openapi.json', `\uFEFF${JSON.stringify(JSON.parse(workspace.read('openapi.json')))}`);
    expect(await workspace.run('generate', '--openapi')).toMatchObject({ output: 'Wrote openapi.json.\n' });
  });

  test.each(['generate', 'release'])(
    '%s --out writes nothing if it would replace a file of the user',
    async (command) => {
      const workspace = new Workspace({ 'a.machine.ts': machine('A'), 'api/operations.ts': 'export {};' });
      const before = workspace.list();
      const { code, errors } = await workspace.run(command, '--out', 'api');
      expect([code, errors]).toEqual([
        1,
        expect.stringMatching(/^api\/operations.ts:1:1 +file-not-generated/),
      ]);
      expect(workspace.list().filter((name) => name !== '.decoraft')).toEqual(before);
      expect([workspace.list('api'), workspace.read('api/operations.ts')]).toEqual([
        ['operations.ts'],
        'export {};',
      ]);
    },
  );

  test('--openapi leaves out a command that reads the session', async () => {
    const workspace = new Workspace({
      'src/seat.machine.ts': `import { cmd, StateMachine } from 'decoraft';
        export class Seat extends StateMachine {
          private owner = 0;
          @cmd take(): void { this.owner = this.context.session ?? 0; }
          @cmd reset(): void { this.owner = 0; }
        }`,
    }).install();
    expect(await workspace.run('generate', '--openapi')).toMatchObject({ code: 0 });
    expect(Object.keys(JSON.parse(workspace.read('openapi.json')).paths)).toEqual(['/api/seat/reset']);
  });

  test('--openapi describes a workflow as entities, with the type of its result', async () => {
    const workspace = new Workspace({
      'src/nap.machine.ts': `import { type Steps, Workflow, workflow } from 'decoraft/workflows';
        export class Nap extends Workflow {
          @workflow *run(): Steps<void> { yield* this.sleep(1); }
        }`,
    }).install();
    expect(await workspace.run('generate', '--openapi')).toMatchObject({ code: 0 });
    const { post } = JSON.parse(workspace.read('openapi.json')).paths['/api/nap/{entity}/run'];
    expect(post.responses[200].content).toEqual({ 'application/json': { schema: { type: 'null' } } });
  });

  test('reads the given globs and writes to --out', async () => {
    const workspace = new Workspace({ 'a.ts': machine('A'), 'b.ts': machine('B'), 'c.ts': machine('C') });
    expect((await workspace.run('generate', 'a.ts', 'b.ts', '--out', 'out')).code).toBe(0);
    expect(workspace.list('out')).toEqual([
      'a.client.ts',
      'a.operations.ts',
      'a.table.ts',
      'application.release.ts',
      'b.client.ts',
      'b.operations.ts',
      'b.table.ts',
      'operations.ts',
    ]);
  });

  test('omits links to classes with --no-links', async () => {
    const workspace = new Workspace({ 'a.machine.ts': machine('A') });
    await workspace.run('generate');
    expect(workspace.read('generated/a.client.ts')).toContain('{@link A.get}');
    await workspace.run('generate', '--no-links');
    expect(workspace.read('generated/a.client.ts')).not.toContain('a.machine.js');
  });

  test('reports all problems with positions and remedies, and writes nothing', async () => {
    const workspace = new Workspace({
      'a.machine.ts': machine('A', 'any'),
      'b.machine.ts': machine('B', 'RegExp'),
      'c.machine.ts': machine('C'),
    });
    const { code, output, errors } = await workspace.run('generate');
    expect({ code, output }).toEqual({ code: 1, output: '' });
    expect(errors.split('\n')).toEqual([
      'a.machine.ts:4:15  type-any  A.get: the result is `any`, which cannot be validated',
      expect.stringMatching(/^ {4}Write the type of the data/),
      'b.machine.ts:4:15  type-library  B.get: the result is of type RegExp, which cannot be sent',
      expect.stringMatching(/^ {4}Use primitives/),
      'Run `npx decoraft explain type-any` for details.',
      '2 problems; nothing was written.',
      '',
    ]);
    expect(workspace.list()).toEqual(['a.machine.ts', 'b.machine.ts', 'c.machine.ts', 'tsconfig.json']);
  });

  test('reports warnings without failing, also with --check', async () => {
    const text = machine('A')
      .replace('get()', 'get(key: Unchecked)')
      .replace('{ qry', '{ type Unchecked, qry');
    const workspace = new Workspace({ 'a.machine.ts': text });
    const expectedErrors = [
      expect.stringMatching(
        /^a\.machine\.ts:4:12 {2}warning type-unchecked {2}A\.get: parameter key is marked/,
      ),
      expect.stringMatching(/^ {4}Add an `input` schema for it/),
      'Run `npx decoraft explain type-unchecked` for details.',
      '1 warning.',
      '',
    ];
    const first = await workspace.run('generate');
    expect(first).toMatchObject({ code: 0, output: expect.stringContaining('6 files written') });
    expect(first.errors.split('\n')).toEqual(expectedErrors);
    const check = await workspace.run('generate', '--check');
    expect(check).toMatchObject({ code: 0, output: '6 files up to date.\n' });
    expect(check.errors.split('\n')).toEqual(expectedErrors);
  });

  test('fails if the globs match no machine', async () => {
    const { code, errors } = await new Workspace().run('generate', 'src/*.ts');
    expect(code).toBe(1);
    expect(errors).toContain('no-machine  no machine or service found in src/*.ts');
  });

  test('removes files of deleted machines', async () => {
    const workspace = new Workspace({ 'a.machine.ts': machine('A'), 'b.machine.ts': machine('B') });
    await workspace.run('generate');
    workspace.remove('b.machine.ts');
    expect((await workspace.run('generate')).output).toBe(
      'wrote decoraft.lock.json\n' +
        'wrote generated/application.release.ts\n' +
        'wrote generated/operations.ts\n' +
        'removed generated/b.client.ts\n' +
        'removed generated/b.operations.ts\n' +
        'removed generated/b.table.ts\n' +
        '1 machine: 3 files written, 3 up to date.\n',
    );
  });

  test('reports an invalid tsconfig.json without a stack trace', async () => {
    const workspace = new Workspace({
      'a.machine.ts': machine('A'),
      'tsconfig.json': '{ "compilerOptions": ',
    });
    const { code, errors } = await workspace.run('generate');
    expect(code).toBe(1);
    expect(errors).toMatch(/^decoraft: /);
    expect(errors).not.toContain('    at ');
  });
});

describe('decoraft generate --check', () => {
  test('succeeds if all files are up to date', async () => {
    const workspace = new Workspace({ 'a.machine.ts': machine('A') });
    await workspace.run('generate');
    expect(await workspace.run('generate', '--check')).toEqual({
      code: 0,
      output: '6 files up to date.\n',
      errors: '',
    });
  });

  test('reports missing, different and orphaned files, and writes nothing', async () => {
    const workspace = new Workspace({ 'a.machine.ts': machine('A'), 'b.machine.ts': machine('B') });
    await workspace.run('generate');
    workspace.write('a.machine.ts', machine('A', 'number'));
    workspace.remove('b.machine.ts');
    workspace.remove('generated/operations.ts');
    const before = workspace.list('generated');
    const expectChanges = (lines: Record<number, string>) =>
      Object.entries(lines).flatMap(([line, text]) => [
        `    line ${line}:`,
        ...Array(2).fill(expect.stringContaining(text)),
      ]);
    const { code, output, errors } = await workspace.run('generate', '--check');
    expect({ code, output }).toEqual({ code: 1, output: '' });
    expect(errors.split('\n')).toEqual([
      'decoraft.lock.json: differs',
      '    line 11:',
      expect.stringContaining('"signature": "get(): string"'),
      expect.stringContaining('"signature": "get(): number"'),
      ...expectChanges({ 15: '"id"', 18: '"bundle"' }),
      '    line 20:',
      ...Array.from({ length: 5 }, () => expect.stringMatching(/^ {4}- /)),
      '    - … 14 more',
      expect.stringMatching(/^ {4}\+ +"queries"/),
      'generated/a.client.ts: differs',
      '    line 12:',
      '    -   get(): Promise<string> {',
      '    +   get(): Promise<number> {',
      'generated/a.operations.ts: differs',
      ...expectChanges({ 10: 'id:', 13: 'bundle:', 17: '../a.machine.ts' }),
      'generated/a.table.ts: differs',
      expect.stringMatching(/^ {4}line \d+:$/),
      '    - qry get(): string',
      '    + qry get(): number',
      'generated/application.release.ts: differs',
      ...expectChanges({ 9: 'id:' }),
      'generated/b.client.ts: its class no longer exists',
      'generated/b.operations.ts: its class no longer exists',
      'generated/b.table.ts: its class no longer exists',
      'generated/operations.ts: missing',
      '9 files stale: run `decoraft generate`.',
      '',
    ]);
    expect(workspace.list('generated')).toEqual(before);
  });

  test('reports problems first', async () => {
    const { code, errors } = await new Workspace({ 'a.machine.ts': machine('A', 'any') }).run(
      'generate',
      '--check',
    );
    expect(code).toBe(1);
    expect(errors).toContain('type-any');
  });
});

describe('decoraft generate --watch', () => {
  test('generates after every change, survives errors, and stops on SIGINT', { tags: 'slow' }, async () => {
    const workspace = new Workspace({ 'src/a.machine.ts': machine('A') });
    const running = workspace.start('generate', '--watch');
    const client = 'src/generated/a.client.ts';
    await running.until('the first run', () => running.output.includes('Watching'));
    expect(workspace.read(client)).toContain('get(): Promise<string>');

    workspace.write('src/a.machine.ts', machine('A', 'number'));
    await running.until('the edit is generated', () =>
      workspace.read(client).includes('get(): Promise<number>'),
    );

    workspace.write('src/a.machine.ts', machine('A').replace('get(): string {', 'get(: {'));
    await running.until('a syntax error is reported', () => running.errors.includes('syntax-error'));
    workspace.write('src/a.machine.ts', machine('A', 'any'));
    await running.until('a problem is reported', () => running.errors.includes('type-any'));
    expect(workspace.read(client)).toContain('get(): Promise<number>');

    workspace.write('src/a.machine.ts', machine('A', 'bigint'));
    await running.until('the fixed file is generated', () =>
      workspace.read(client).includes('Promise<bigint>'),
    );

    workspace.write('src/new/deep/b.machine.ts', machine('B'));
    await running.until('the new directory is generated', () =>
      workspace.has('src/new/deep/generated/b.client.ts'),
    );

    workspace.remove('src/a.machine.ts');
    await running.until('the client is removed', () => !workspace.has(client));

    running.interrupt();
    expect((await running.finished).code).toBe(0);
  });

  test('watches imported files outside the tree', { tags: 'slow' }, async () => {
    const outside = new Workspace({ 'item.ts': 'export interface Item { id: string }\n' });
    const source = machine('A', 'Item').replace(
      '\n',
      `\nimport type { Item } from '${outside.path('item.js')}';\n`,
    );
    const workspace = new Workspace({ 'a.machine.ts': source });
    const running = workspace.start('generate', '--watch');
    const table = 'generated/a.table.ts';
    await running.until('the first run', () => running.output.includes('Watching'));
    expect(workspace.read(table)).toContain('id: string');
    outside.write('item.ts', 'export interface Item { id: Date }\n');
    await running.until('the edit is generated', () => workspace.read(table).includes('id: Date'));
    running.interrupt();
    expect((await running.finished).code).toBe(0);
  });

  test(
    'watches scripts, installed packages, and a directory that is written again',
    { tags: 'slow' },
    async () => {
      const build = 'node_modules/fees/dist';
      const workspace = new Workspace({
        'tip.js': 'export const tip = 1;',
        'tip.d.ts': 'export const tip: number;',
        'node_modules/fees/package.json': '{ "type": "module", "main": "dist/fee.js", "types": "fee.d.ts" }',
        'node_modules/fees/fee.d.ts': 'export const fee: number;',
        [`${build}/fee.js`]: 'export const fee = 1;',
        'a.machine.ts': `import { cmd, StateMachine } from 'decoraft';
import { fee } from 'fees';
import { tip } from './tip.js';
export class A extends StateMachine { @cmd charge(): number { return fee + tip; } }`,
      });
      const running = workspace.start('generate', '--watch');
      const save = async (path: string, text: string): Promise<void> => {
        const lock = workspace.read('decoraft.lock.json');
        workspace.write(path, text);
        await running.until(`${text} is generated`, () => workspace.read('decoraft.lock.json') !== lock);
      };
      await running.until('the first run', () => running.output.includes('Watching'));

      await save('tip.js', 'export const tip = 2;');
      await save(`${build}/fee.js`, 'export const fee = 20;');
      workspace.remove(build);
      await running.until('the missing build is reported', () =>
        running.errors.includes('Could not resolve'),
      );
      await save(`${build}/fee.js`, 'export const fee = 300;');
      running.interrupt();
      expect((await running.finished).code).toBe(0);
    },
  );
});

describe('invalid arguments', () => {
  const workspaceWithMachine = () => new Workspace({ 'a.machine.ts': machine('A') });

  test.each([
    [['generate', '--colour'], "unknown option '--colour'"],
    [['generate', '--out'], "'--out <dir>' argument missing"],
    [['generate', '--check=yes'], "unknown option '--check=yes'"],
    [['generate', '--check', '--watch'], "'--watch' cannot be used with option '--check'"],
    [['generate', '--tsconfig', 'nowhere.json'], "'nowhere.json' is invalid. The file does not exist"],
    [['start'], "unknown command 'start'"],
    [['--verbose'], "unknown option '--verbose'"],
    [[], 'no command given'],
  ])('%j prints an error and exits with 2', async (args, message) => {
    const workspace = workspaceWithMachine();
    const { code, output, errors } = await workspace.run(...args);
    expect({ code, output }).toEqual({ code: 2, output: '' });
    expect(errors).toContain(message);
    expect(errors).toMatch(/^Try `decoraft (generate )?--help`\.$/m);
    expect(workspace.list()).toEqual(['a.machine.ts', 'tsconfig.json']);
  });

  test.each([[['--help']], [['-h']], [['generate', '--help']], [['generate', '-h', '--nonsense']]])(
    '%j prints help and exits with 0',
    async (args) => {
      const { code, output, errors } = await new Workspace().run(...args);
      expect({ code, errors }).toEqual({ code: 0, errors: '' });
      expect(output).toMatch(/^Usage: decoraft /);
    },
  );

  test('--version prints the version of the package', async () => {
    const { code, output } = await new Workspace().run('--version');
    expect(code).toBe(0);
    const manifest = readFileSync(new URL('../package.json', import.meta.url), 'utf8');
    expect(output).toBe(`${(JSON.parse(manifest) as { version: string }).version}\n`);
  });
});
