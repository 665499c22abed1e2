import { spawnSync } from 'node:child_process';
import { cpSync, renameSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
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

  /** Makes the class import another file. */
  useFees(factor: number): this {
    this.write('fees.ts', `export const FEE = ${factor};`);
    return this.edit('+= 10', '+= FEE').edit(
      "'decoraft';\n",
      "'decoraft'; import { FEE } from './fees.js';\n",
    );
  }

  addClass(name: string): this {
    this.write(`${name.toLowerCase()}.machine.ts`, TILL.replace('Till', name));
    return this;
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
    return /id: '(\w+)'/.exec(this.read('generated/application.release.ts'))!.at(1)!;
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
    return [own, other];
  }

  get modules(): readonly string[] {
    return this.list('releases/parts').filter((name) => name.startsWith('fees'));
  }

  get ids(): readonly string[] {
    return this.list('releases')
      .filter((name) => name.endsWith('.ts'))
      .map((name) => name.split(/[-.]/).at(1)!);
  }
}

describe('decoraft release', () => {
  test('--check refuses stale files, unreleased changes and additions, and edited releases', async () => {
    const project = new Repository();
    await project.commit('generate');
    expect(await project.refuse('release', '--check')).toContain('The application has no release');
    const first = await project.commit('release');
    project.edit('@cmd sell', '@cmd tip(): void { this.sales += 30; } @cmd sell');
    expect(await project.refuse('release', '--check')).toContain('till.operations.ts');
    await project.commit('generate');
    expect(await project.refuse('release', '--check')).toContain('Till has additions');
    await project.edit('10', '11').commit('generate');
    expect(await project.refuse('release', '--check')).toContain('Till changes command sell');
    project.edit('Till', 'Shop', `releases/0001-${first}.release.ts`);
    expect(await project.refuse('release', '--check')).toContain('release-edited');
  });

  test('never changes a file: queries and roles get a new release, and moved lines get none', async () => {
    const project = new Repository();
    project.write('unit.js', "export const UNIT = 'cent';");
    project.edit('import { cmd,', "import { UNIT } from './unit.js'; import { qry, cmd,");
    project.edit('@cmd sell', "@qry({ roles: ['clerk'] }) unit(): string { return UNIT; } @cmd sell");
    const first = await project.commit('release');
    const path = `releases/0001-${first}.release.ts`;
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
      // Both have run as release 1, so the current code gets a number that follows them.
      expect(project.ids).toEqual([...[deployed, next].toSorted(), next]);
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
      /Release 2 was deleted.*`npx decoraft release`/,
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
    expect(project.has(`releases/0003-${first}.release.ts`)).toBe(true);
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
    expect(await project.refuse('release', '--check')).toContain('Release 2 was deleted');
  });

  test('--discard deletes a reverted migration for good, and its number stays taken', async () => {
    const project = new Repository();
    const first = await project.commit('release');
    await project.renameField('sales').commit('release');
    const refused = await project.run('release', '--discard', `releases/0001-${first}.release.ts`);
    expect(refused.errors).toContain('release 2 needs release 1 for a migration of Till');
    project.git('revert', '--no-edit', 'HEAD');
    const remedy = /migration-undone[^]*?`npx decoraft (.*?)`/.exec(await project.refuse('release'))!.at(1);
    await project.commit(...remedy!.split(' '));
    expect(project.ids).toEqual([first]);
    expect((await project.edit('10', '11').run('release')).output).toMatch(/^Release 3: /);
  });

  test('names a deleted class, and protects its data if it returns', async () => {
    const project = new Repository().addClass('Safe');
    await project.commit('release');
    project.remove(SOURCE);
    expect((await project.run('release')).output).toMatch(/^Release 2: .*\n +Till is removed\nCommit/);
    expect(project.read('decoraft.lock.json') + project.list('generated').join()).not.toMatch(/till/i);

    project.write(SOURCE, TILL.replaceAll('sales', 'coins'));
    expect(await project.refuse('release')).toContain('field-dropped');
    expect((await project.run('release', '--discard', 'releases')).output).toContain('Release 3: ');
  });

  test('releases the whole application, also if the globs match only a part', async () => {
    const project = new Repository().addClass('Safe');
    await project.commit('release');
    const { output } = await project.edit('10', '11').run('release', 'safe.machine.ts');
    expect(output).toMatch(/^Release 2: .*\n +Till changes command sell\nCommit/);
    expect(await project.run('release', '--check')).toMatchObject({ code: 0, errors: '' });
  });

  test('keeps its folder when a class is added above it, and finds it after a move without a lock', async () => {
    const project = new Workspace({ [`shop/${SOURCE}`]: TILL });
    await project.run('release');
    project.write('safe.machine.ts', TILL.replace('Till', 'Safe'));
    expect((await project.run('release')).output).toContain('Release 2: shop/releases/');
    renameSync(`${project.root}/shop/releases`, `${project.root}/releases`);
    project.remove('decoraft.lock.json');
    expect((await project.run('release')).output).toContain('Release 2 is up to date');
    expect(project.has('shop/generated/application.release.ts')).toBe(false);
  });

  test('keeps a module while a release of any branch needs it', { tags: 'long' }, async () => {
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
    expect(await project.refuse('release', '--check')).toContain('is missing, but a release needs it');
    await project.commit('release');
    expect(project.ids).not.toContain(first);
    await project.commit('release', '--from', first);
    expect([project.ids[0], project.modules]).toEqual([first, both]);
  });

  test.each(['merge', 'diff3'])(
    'resolves the conflicts of two branches that add classes, in the style %s',
    async (style) => {
      const project = new Repository();
      project.git('config', 'merge.conflictStyle', style);
      await project.merge(
        () => project.addClass('Safe'),
        () => project.addClass('Scale').edit('Till', 'Shop'),
      );
      expect(project.read('decoraft.lock.json')).toContain('<<<<<<<');
      await project.commit('release');
      expect(project.read('generated/operations.ts').match(/\w+(?=\.operations)/g)).toEqual([
        'safe',
        'scale',
        'shop',
      ]);
      expect(project.read('generated/shop.operations.ts')).toContain("getFacts('Till'");
      expect(() => project.git('grep', '<<<<<<<')).toThrow('git');
    },
  );

  test('merges a migration of one class with an edit of another, without a conflict in the lock', async () => {
    const project = new Repository().addClass('Safe');
    await project.merge(
      () => project.renameField('sales'),
      () => project.edit('10', '11', 'safe.machine.ts'),
    );
    expect(project.read('decoraft.lock.json')).not.toContain('<<<<<<<');
    await project.commit('release');
    expect(project.read('generated/till.table.ts')).toContain('version 2');
    expect(project.read('generated/safe.table.ts')).not.toContain('version');
  });

  test('keeps the code of two branches', async () => {
    const project = new Repository();
    const both = await project.merge(
      () => project.edit('10', '11'),
      () => project.edit('20', '21'),
    );
    const merged = await project.commit('release');
    expect(project.ids.slice(1)).toEqual([...both.toSorted(), merged]);
  });

  test('keeps one release if two branches have released the same code', async () => {
    const project = new Repository();
    const [own] = await project.merge(
      () => project.edit('10', '11'),
      () => project.edit('10', '11').edit('import', '// Moves all lines.\nimport'),
    );
    await project.commit('release');
    expect(project.ids.slice(1)).toEqual([own]);
    expect(() => project.git('grep', '<<<<<<<')).toThrow('git');
  });

  test('refuses the migrations of two branches, until one follows the other', async () => {
    const project = new Repository();
    const [, theirs] = await project.merge(
      () => project.renameField('sales'),
      () => project.renameField('refunds'),
    );
    expect(await project.refuse('release')).toMatch(/release-conflict[^]*--discard/);
    await project.commit('release', '--discard', `releases/0002-${theirs}.release.ts`);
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

  test('follows the stated name when classes take the names of earlier ones', { tags: 'long' }, async () => {
    const project = new Repository();
    /** Returns the keys of the classes in the releases. */
    const release = async (classes: Record<string, string>) => {
      const sources = Object.entries(classes).map(
        ([name, stated]) => `export class ${name} extends StateMachine {
          static readonly entities = '${stated}';
          private ${stated} = 0;
          @cmd add(): void { this.${stated} += 1; }
        }`,
      );
      project.write(SOURCE, ["import { cmd, StateMachine } from 'decoraft';", ...sources].join('\n'));
      await project.commit('release');
      return Object.keys(classes).map(
        (name) => /getFacts\('(.+)'/.exec(project.read(`generated/${name.toLowerCase()}.operations.ts`))![1],
      );
    };
    const [tills] = await release({ Till: 'tills' });
    const [desks, renamed] = await release({ Till: 'desks', Old: 'tills' });
    expect(renamed).toBe(tills);
    await release({ Till: 'desks' });
    const [, safes] = await release({ Till: 'desks', Old: 'safes' });
    expect([tills, desks]).not.toContain(safes);
    project.remove('decoraft.lock.json');
    expect(await release({ Till: 'desks', Old: 'safes' })).toEqual([desks, safes]);
  });

  test('finds the history of a class without a lock, if a deleted class has had its name', async () => {
    const project = new Repository().addClass('Wallet');
    await project.commit('release');
    project.remove(SOURCE);
    await project.commit('release');
    project.remove('wallet.machine.ts');
    await project.addClass('Till').commit('release');
    project.remove('decoraft.lock.json');
    expect((await project.run('release')).output).toContain('Release 3 is up to date');
  });

  test('follows a class that is renamed, and then moved', async () => {
    const project = new Repository();
    await project.commit('release');
    await project.edit('Till', 'Shop').commit('release');
    project.write(`shop/${SOURCE}`, project.read(SOURCE));
    project.remove(SOURCE);
    expect((await project.run('release')).output).toContain('Release 2 is up to date');
    expect(project.read('shop/generated/shop.operations.ts')).toContain("getFacts('Till'");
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
        'src/node_modules/fee/index.js': "exports.fee = () => require('node:util').format('%d', 1);",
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
        output: expect.stringContaining('Till changes command sell'),
      });
      const node = (...args: readonly string[]): string =>
        spawnSync(process.execPath, args, { cwd: project.root, encoding: 'utf8' }).output.join('');
      expect(node('node_modules/typescript-7/bin/tsc')).toBe('');
      const script = `const { Till } = require('./src/generated/operations.${js}');
        const { loadRelease, testMachine } = require('decoraft/testing');
        for (const number of [1, 2]) console.log(testMachine(new (loadRelease(Till, number))()).sell('tea'));`;
      expect(node('--no-warnings', '--eval', script)).toBe('Sale,tea,1\nSale,tea,2\n');
    },
  );
});

test('names the run of a workflow that was edited', { tags: 'long' }, async () => {
  const source = `import { type Steps, Workflow, workflow } from 'decoraft/workflows';
  export class Nap extends Workflow { @workflow *run(): Steps<void> { yield* this.sleep(1); } }`;
  const project = new Workspace({ 'nap.machine.ts': source }).install();
  await project.run('release');
  project.write('nap.machine.ts', source.replace('(1)', '(2)'));
  expect((await project.run('release')).output).toContain('Nap changes workflow run');
});
