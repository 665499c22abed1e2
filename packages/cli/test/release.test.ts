import { spawnSync } from 'node:child_process';
import { cpSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { reseal } from '../../../codegen/dist/releases/sealed-file.js';
import { Workspace } from './command.js';

const SOURCE = 'till.machine.ts';
const TILL = `import { cmd, field, StateMachine } from 'decoraft';
export class Till extends StateMachine {
  private sales = 0;
  @cmd sell(): void { this.sales += 10; }
  // Git merges edits only if a line lies between them.
  private refunds = 0;
  @cmd refund(): void { this.refunds += 20; }
}
`;

/** A project in git. Each commit deletes the drafts, as if a colleague continued. */
class Repository extends Workspace {
  constructor() {
    super({ [SOURCE]: TILL });
    this.git('init', '--initial-branch=main');
  }

  edit(from: string, to: string, path = SOURCE): this {
    this.write(path, this.read(path).replaceAll(from, to));
    return this;
  }

  /** Makes the class import a file that is large enough to become a shared module. */
  useFees(factor: number): this {
    const fees = Array.from({ length: 60 }, (_, at) => at * factor);
    this.write('fees.ts', `export const FEES = [\n${fees.join(',\n')}\n];`);
    return this.edit('+= 10', '+= FEES[10]!').edit(
      "'decoraft';\n",
      "'decoraft'; import { FEES } from './fees.js';\n",
    );
  }

  renameField(name: string): this {
    return this.edit(name, `${name}Sum`).edit(
      `private ${name}`,
      `@field({ was: '${name}' }) private ${name}`,
    );
  }

  /** Runs a command that must succeed, commits, and returns the ID of the code. */
  async commit(...args: readonly string[]): Promise<string> {
    expect(await this.run(...args)).toMatchObject({ code: 0, errors: '' });
    this.remove('.decoraft');
    this.git('add', '.');
    this.git('commit', '--allow-empty', '--message', args.join(' '));
    return /id: '(\w+)'/
      .exec(this.read(`generated/${this.list('generated').find((name) => name.endsWith('.operations.ts'))}`))!
      .at(1)!;
  }

  /** Runs a command that must fail, and returns its errors. */
  async refuse(...args: readonly string[]): Promise<string> {
    const { code, errors } = await this.run(...args);
    expect(code).toBe(1);
    return errors;
  }

  /** Releases an edit on each of two branches, and merges them. Returns the IDs of both. */
  async merge(ours: () => unknown, theirs: () => unknown): Promise<readonly string[]> {
    await this.commit('release');
    this.git('checkout', '-b', 'feature');
    theirs();
    const other = await this.commit('release');
    this.git('checkout', 'main');
    ours();
    const own = await this.commit('release');
    expect(() => this.git('merge', 'feature')).toThrow('git');
    this.git('checkout', '--ours', 'decoraft.lock.json');
    return [own, other];
  }

  get modules(): readonly string[] {
    return this.list('releases/_modules').filter((name) => name.endsWith('.ts'));
  }

  get ids(): readonly string[] {
    return this.list('releases/till')
      .filter((name) => name.endsWith('.ts'))
      .map((name) => name.split(/[-.]/).at(1)!);
  }
}

describe('decoraft release', () => {
  test('--check refuses stale files, unreleased changes and additions, and edited releases', async () => {
    const project = new Repository();
    await project.commit('generate');
    expect(await project.refuse('release', '--check')).toContain('Till has no release');
    const first = await project.commit('release');
    project.edit('@cmd sell', '@cmd tip(): void { this.sales += 30; } @cmd sell');
    expect(await project.refuse('release', '--check')).toContain('till.operations.ts');
    await project.commit('generate');
    expect(await project.refuse('release', '--check')).toContain('unreleased changes (additions');
    await project.edit('10', '11').commit('generate');
    expect(await project.refuse('release', '--check')).toContain('unreleased changes (command sell)');
    project.edit('+= 10', '+= 11', `releases/till/0001-${first}.release.ts`);
    expect(await project.refuse('release', '--check')).toContain('release-edited');
  });

  test('never changes a file: queries and roles get a new release, and moved lines get none', async () => {
    const project = new Repository();
    project.write('unit.js', "export const UNIT = 'cent';");
    project.edit('import { cmd,', "import { UNIT } from './unit.js'; import { qry, cmd,");
    project.edit('@cmd sell', "@qry({ roles: ['clerk'] }) unit(): string { return UNIT; } @cmd sell");
    const first = await project.commit('release');
    const path = `releases/till/0001-${first}.release.ts`;
    const text = project.read(path);
    expect((await project.edit('export', '\nexport').run('release')).output).toContain('1 is up to date');
    const second = await project.edit('clerk', 'owner').commit('release');
    const third = await project.edit('cent', 'euro', 'unit.js').commit('release');
    expect(project.ids).toEqual([first, second, third]);
    expect(project.read(path)).toBe(text);
  });

  test.each(['ID', 'revision', 'directory'] as const)(
    '--from finds forgotten code by its %s',
    async (kind) => {
      const [project, copy] = [new Repository(), new Workspace()];
      const deployed = await project.commit('generate');
      cpSync(project.root, copy.root, { recursive: true });
      const next = await project.edit('10', '11').commit('release');
      await project.commit(
        'release',
        '--from',
        { ID: deployed, revision: 'HEAD~', directory: copy.root }[kind],
      );
      expect(project.ids).toEqual([deployed, next]);
    },
  );

  test('supplies the release that a migration lacks', async () => {
    const project = new Repository();
    const first = await project.commit('generate');
    expect(await project.renameField('sales').refuse('generate')).toContain(`release --from ${first}`);
    const second = await project.commit('release', '--from', first);
    expect(project.ids).toEqual([first, second]);
  });

  test('brings back a release that `git revert` has deleted, with its modules', async () => {
    const project = new Repository();
    const first = await project.commit('release');
    const second = await project.useFees(1).commit('release');
    const { modules } = project;
    expect(modules).toHaveLength(1);
    project.git('revert', '--no-edit', 'HEAD');
    expect(await project.refuse('release', '--check')).toMatch(
      /release 2 was deleted.*`npx decoraft release`/,
    );

    const clone = new Workspace();
    clone.remove('.');
    project.git('clone', '--depth=1', `file://${project.root}`, clone.root);
    expect(await clone.run('release')).toMatchObject({
      code: 1,
      errors: expect.stringContaining('--unshallow'),
    });

    await project.commit('release');
    expect([project.ids, project.modules]).toEqual([[first, second, first], modules]);
    expect(project.has(`releases/till/0003-${first}.release.ts`)).toBe(true);
    expect(await project.run('release', '--check')).toMatchObject({ code: 0, errors: '' });
  });

  test('finds a release that a merged branch has added and reverted', { tags: 'long' }, async () => {
    const project = new Repository();
    await project.commit('release');
    project.git('checkout', '-b', 'feature');
    await project.edit('10', '11').commit('release');
    project.git('revert', '--no-edit', 'HEAD');
    project.git('checkout', 'main');
    expect(await project.run('release', '--check')).toMatchObject({ code: 0, errors: '' });
    project.git('merge', '--no-ff', '--no-edit', 'feature');
    expect(await project.refuse('release', '--check')).toContain('release 2 was deleted');
  });

  test('--discard deletes a reverted migration for good, and its number stays taken', async () => {
    const project = new Repository();
    const first = await project.commit('release');
    await project.renameField('sales').commit('release');
    const refused = await project.run('release', '--discard', `releases/till/0001-${first}.release.ts`);
    expect(refused.errors).toContain('release 2 of Till needs release 1');
    project.git('revert', '--no-edit', 'HEAD');
    const remedy = /migration-undone[^]*?`npx decoraft (.*?)`/.exec(await project.refuse('release'))!.at(1);
    await project.commit(...remedy!.split(' '));
    expect(project.ids).toEqual([first]);
    expect((await project.edit('10', '11').run('release')).output).toMatch(/^Till: release 3 changes/);
  });

  test('accepts a deleted class, with or without its releases', async () => {
    const project = new Repository();
    project.write('safe.machine.ts', TILL.replace('Till', 'Safe'));
    await project.useFees(1).commit('release');
    project.remove(SOURCE);
    await project.commit('release');
    expect(project.read('decoraft.lock.json') + project.list('generated').join()).not.toMatch(/till/i);
    expect(project.modules).toHaveLength(1);
    project.remove('releases/till');
    await project.commit('release');
    expect([project.has('releases/till'), project.modules]).toEqual([false, []]);

    project.write(SOURCE, TILL.replaceAll('sales', 'coins'));
    const { output } = await project.run('release', '--discard', 'releases/till');
    expect(output).toContain('Till: release 2 is the first');
  });

  test('keeps a shared module while a release of any branch imports it', { tags: 'long' }, async () => {
    const project = new Repository();
    const first = await project.useFees(1).commit('release');
    project.git('checkout', '-b', 'feature');
    await project.edit('20', '21').commit('release');
    expect(project.modules).toHaveLength(1);
    project.git('checkout', 'main');
    await project.useFees(2).commit('release');
    const both = project.modules;
    await project.commit('release', '--prune', 'HEAD');
    expect([both.length, project.modules.length]).toEqual([2, 1]);
    project.git('merge', '--no-edit', '--strategy-option=ours', '--strategy-option=no-renames', 'feature');
    expect(await project.refuse('release', '--check')).toContain('is missing, but a release imports it');
    await project.commit('release');
    expect(project.ids).not.toContain(first);
    await project.commit('release', '--from', first);
    expect([project.ids[0], project.modules]).toEqual([first, both]);
  });

  test(
    'adapts the imports of shared modules to the compiler, and refuses an edited module',
    { tags: 'long' },
    async () => {
      const project = new Repository();
      const first = await project.useFees(1).commit('release');
      project.edit('"compilerOptions":{', '$&"allowImportingTsExtensions":true,', 'tsconfig.json');
      await project.commit('release');
      expect(project.read(`releases/till/0001-${first}.release.ts`)).toContain(project.modules[0]);
      project.edit('59', '58', `releases/_modules/${project.modules[0]}`);
      expect(await project.refuse('release', '--check')).toMatch(/release-edited[^]*_modules/);
    },
  );

  test('keeps the code of two branches', async () => {
    const project = new Repository();
    const both = await project.merge(
      () => project.edit('10', '11'),
      () => project.edit('20', '21'),
    );
    const merged = await project.commit('release');
    expect(project.ids.slice(1)).toEqual([...both.toSorted(), merged]);
  });

  test('refuses the migrations of two branches, until one follows the other', async () => {
    const project = new Repository();
    const [, theirs] = await project.merge(
      () => project.renameField('sales'),
      () => project.renameField('refunds'),
    );
    expect(await project.refuse('release')).toMatch(/release-conflict[^]*--discard/);
    await project.commit('release', '--discard', `releases/till/0002-${theirs}.release.ts`);
    expect(project.read('generated/till.table.ts')).toContain('version 3');
    expect(project.ids).not.toContain(theirs);
  });

  test('--prune keeps the releases of migrations, and those since a revision', async () => {
    const project = new Repository();
    await project.commit('release');
    const kept = [
      await project.edit('10', '11').commit('release'),
      await project.renameField('sales').commit('release'),
      await project.edit('11', '12').commit('release'),
    ];
    await project.commit('release', '--prune', 'HEAD~');
    await project.commit('release');
    expect(project.ids).toEqual(kept);
  });

  test('follows a class that is renamed, and then moved', async () => {
    const project = new Repository();
    const first = await project.commit('release');
    await project.edit('Till', 'Shop').commit('release');
    project.write(`shop/${SOURCE}`, project.read(SOURCE));
    project.remove(SOURCE);
    await project.run('release');
    expect(project.read('shop/generated/shop.operations.ts')).toContain(`../../releases/till/0001-${first}`);
  });

  test.each([
    ['mts', false],
    ['cts', true],
  ])(
    'writes .%s files that compile, and run the old code',
    { tags: 'long' },
    async (extension, experimentalDecorators) => {
      const js = extension.replace('t', 'j');
      const compilerOptions = {
        target: 'es2022',
        lib: ['es2022'],
        module: 'nodenext',
        types: [],
        strict: true,
        declaration: true,
        noUnusedLocals: true,
        skipLibCheck: true,
        experimentalDecorators,
      };
      const project = new Workspace({
        'tsconfig.json': JSON.stringify({ compilerOptions }),
        'src/node_modules/fee/package.json': '{ "main": "index.js" }',
        'src/node_modules/fee/index.d.ts': 'export function fee(): string;',
        'src/node_modules/fee/index.js':
          "exports.fee = () => require('node:util').format('%d', 1);" + '\nexports.fee();'.repeat(60),
        [`src/till.machine.${extension}`]: `import { cmd, StateMachine } from 'decoraft';
        import { fee } from 'fee';
        import { z } from 'zod';
        import { Bank } from './generated/bank.operations.${js}';
        class Sale { static create() { return new Sale(); } }
        export class Till extends StateMachine {
          @cmd({ input: z.string() }) sell(item: string): string { return [Sale.create().constructor.name, item, fee()].join(); }
          @cmd close(): void { this.send(Bank, 'bank', 'a').open(); }
        }`,
        [`src/bank.machine.${extension}`]: `import { cmd, StateMachine } from 'decoraft';
        import { Till } from './till.machine.${js}';
        type Tree = { [name: string]: Tree } | number;
        export class Bank extends StateMachine { tree: Tree = 0; @cmd open(): void { this.send(Till, 'till', 'a').close(); } }`,
      }).install();
      expect(await project.run('release')).toMatchObject({ code: 0, errors: '' });
      project.write('src/node_modules/fee/index.js', "exports.fee = () => '2';");
      expect(await project.run('release')).toMatchObject({
        errors: '',
        output: expect.stringContaining('Till: release 2 changes command sell'),
      });
      const node = (...args: readonly string[]): string =>
        spawnSync(process.execPath, args, { cwd: project.root, encoding: 'utf8' }).output.join('');
      expect(node('node_modules/typescript-7/bin/tsc')).toBe('');
      const calls = ['till', 'bank'].flatMap((folder) =>
        project
          .list(`src/releases/${folder}`)
          .filter((name) => name.endsWith(js))
          .map(
            (name) =>
              `console.log(new (require('./src/releases/${folder}/${name}').default.load())().sell?.('tea'));`,
          ),
      );
      expect(node('--no-warnings', '--eval', calls.join(''))).toBe('Sale,tea,1\nSale,tea,2\nundefined\n');
    },
  );
});

test('names the run of a workflow that was edited', { tags: 'long' }, async () => {
  const source = `import { type Steps, Workflow, workflow } from 'decoraft';
  export class Nap extends Workflow { @workflow *run(): Steps<void> { yield* this.sleep(1); } }`;
  const project = new Workspace({ 'nap.machine.ts': source }).install();
  await project.run('release');
  project.write('nap.machine.ts', source.replace('(1)', '(2)'));
  expect((await project.run('release')).output).toContain('release 2 changes workflow run');
});

test.for([
  ['@derived', 'import { cmd,', 'import { cmd, derived,'],
  ['snapshot()', '"sales":', '"snapshot()":'],
  ['the globals of the process', '  realm: { version: 1 },', ''],
] as const)(
  'a release with %s is refused, and the printed command replaces it',
  { tags: 'slow' },
  async ([, now, old]) => {
    const repository = new Repository();
    const id = await repository.commit('release');
    const path = `releases/till/0001-${id}.release.ts`;
    repository.write(path, reseal(repository.read(path).replace(now, old)));
    const { errors } = await repository.run('release');
    expect(errors).toContain('release-outdated');
    const [command] = /npx decoraft release --discard [^`]+/.exec(errors)!;
    expect(await repository.runPrinted(command)).toMatchObject({ code: 0, errors: '' });
  },
);
