import { describe, expect, test } from 'vitest';
import { Workspace } from './command.js';

const store = (body: string): string => `import { cmd, qry, StateMachine } from 'decoraft';

export class Store extends StateMachine {
  ${body}
}
`;

const RELEASED = store(`@cmd put(key: string): void {}
  @cmd drop(key: string): boolean { return key === ''; }
  @qry get(key: string): string { return key; }`);

const SAFE = RELEASED.replace('put(key: string)', 'put(key: string | number)');

const BREAKING = store(`@cmd put(key: string, ttl: number): void {}
  @qry get(key: string): string | undefined { return key; }
  @qry all(): readonly string[] { return []; }`);

/** Creates a git repository with a tag `released`, and a tag `empty` before the lock file existed. */
async function createRepository(): Promise<Workspace> {
  const workspace = new Workspace({ 'package.json': '{}', 'src/store.machine.ts': RELEASED });
  await workspace.run('generate');
  workspace.git('init', '--quiet');
  workspace.git('commit', '--quiet', '--allow-empty', '--message', 'before');
  workspace.git('tag', 'empty');
  workspace.git('add', '.');
  workspace.git('commit', '--quiet', '--message', 'release');
  workspace.git('tag', 'released');
  return workspace;
}

describe('decoraft check', () => {
  test('succeeds if nothing changed or all changes are safe', async () => {
    const workspace = await createRepository();
    expect(await workspace.run('check', '--against', 'released')).toEqual({
      code: 0,
      output: '1 class against released: nothing changed.\n',
      errors: '',
    });
    workspace.write('src/store.machine.ts', SAFE);
    expect(await workspace.run('check', '--against', 'HEAD')).toEqual({
      code: 0,
      output: [
        'safe',
        '  Store.put  arguments-widened',
        '    - @cmd put(key: string): void',
        '    + @cmd put(key: string | number): void',
        '',
        '1 class against HEAD: 1 safe.',
        '',
      ].join('\n'),
      errors: '',
    });
  });

  test('reports breaking changes with reasons and remedies, worst first', async () => {
    const workspace = await createRepository();
    workspace.write('src/store.machine.ts', BREAKING);
    const { code, output } = await workspace.run('check', '--against', 'released');
    expect(code).toBe(1);
    expect(output.split('\n')).toEqual([
      'breaks the log',
      '  Store  code-not-kept: no release has the code that has accepted the old entries.',
      '      command drop',
      '      command put',
      expect.stringMatching(/^ {4}→ Run `npx decoraft release --from \w{12}`/),
      '',
      'breaks clients',
      '  Store.drop  command-removed: clients call it.',
      '    - @cmd drop(key: string): boolean',
      '    → Keep it until no client calls it.',
      '  Store.get  result-changed: existing clients do not understand the new result.',
      '    - @qry get(key: string): string',
      '    + @qry get(key: string): string | undefined',
      expect.stringMatching(/^ {6}result: /),
      '    → Keep the old result, and return the new one from another operation.',
      '  Store.put  parameter-required: existing clients do not send it.',
      '    - @cmd put(key: string): void',
      '    + @cmd put(key: string, ttl: number): void',
      expect.stringMatching(/^ {6}argument 2 \(ttl\): /),
      expect.stringMatching(/^ {4}→ Make it optional/),
      '',
      'safe',
      '  Store.all  operation-added',
      '    + @qry all(): string[]',
      '',
      '1 class against released: 1 breaks the log, 3 break clients, 1 safe.',
      '',
    ]);
  });

  test('accepts changes that break clients only with --allow clients, and never those that break the log', async () => {
    const workspace = await createRepository();
    const check = async (): Promise<number | null> =>
      (await workspace.run('check', '--against', 'released', '--allow', 'clients')).code;
    workspace.write('src/store.machine.ts', BREAKING);
    expect(await check()).toBe(1);
    workspace.write('src/store.machine.ts', RELEASED.replace('): string {', '): string | undefined {'));
    expect(await check()).toBe(0);
    expect((await workspace.run('check', '--against', 'released')).code).toBe(1);
  });

  test('compares with a lock file and prints JSON', async () => {
    const workspace = await createRepository();
    workspace.write('released.json', workspace.read('decoraft.lock.json'));
    workspace.write('src/store.machine.ts', SAFE);
    const { code, output } = await workspace.run('check', '--against', 'released.json', '--json');
    expect(code).toBe(0);
    expect(JSON.parse(output)).toMatchObject({
      against: 'released.json',
      changes: [{ rule: 'arguments-widened', verdict: 'safe', subject: 'Store.put' }],
    });
  });

  test('checks machines that only the lock names', async () => {
    const workspace = await createRepository();
    workspace.write('odd/shelf.ts', RELEASED.replace('Store', 'Shelf'));
    await workspace.run('generate', 'odd/*.ts', 'src/*.ts');
    workspace.write('both.json', workspace.read('decoraft.lock.json'));
    workspace.write('odd/shelf.ts', BREAKING.replace('Store', 'Shelf'));
    const { code, output } = await workspace.run('check', '--against', 'both.json');
    expect(code).toBe(1);
    expect(output).toContain('Shelf.drop  command-removed');
  });

  test('reports problems in the classes first', async () => {
    const workspace = await createRepository();
    workspace.write('src/store.machine.ts', RELEASED.replace('boolean {', 'any {'));
    const { code, errors } = await workspace.run('check', '--against', 'released');
    expect(code).toBe(1);
    expect(errors).toContain('type-any  Store.drop');
  });

  test('rejects invalid arguments and releases without a lock', async () => {
    const workspace = await createRepository();
    for (const [args, message] of [
      [[], "required option '--against <ref>'"],
      [['--against', 'nowhere'], '--against nowhere: neither a file nor a git revision'],
      [['--against', 'empty'], '--against empty: has no decoraft.lock.json'],
      [['--against=-p'], '--against -p: must be a file, or a branch, tag or commit of git'],
      [['--against', 'package.json'], '--against package.json: invalid lock: '],
      [['--against', 'released', '--allow', 'log'], "'log' is invalid. Allowed choices are clients, drops."],
    ] as const) {
      const { code, errors } = await workspace.run('check', ...args);
      expect(code).toBe(2);
      expect(errors).toContain(message);
    }
  });
});

describe('decoraft generate', () => {
  test('does not write the lock file with --no-lock', async () => {
    const workspace = new Workspace({ 'package.json': '{}', 'a.machine.ts': RELEASED });
    await workspace.run('generate', '--no-lock');
    expect(workspace.list()).toEqual([
      '.decoraft',
      'a.machine.ts',
      'generated',
      'package.json',
      'tsconfig.json',
    ]);
  });

  test('keeps one lock file at the root of the package', async () => {
    const workspace = new Workspace({ 'package.json': '{}', 'src/deep/a.machine.ts': RELEASED });
    await workspace.run('generate');
    expect(workspace.read('decoraft.lock.json')).toContain('"source": "src/deep/a.machine.ts"');
    expect(workspace.list('src/deep')).toEqual(['a.machine.ts', 'generated']);
  });
});
