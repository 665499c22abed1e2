/** Two releases of an application whose three classes call each other, and use one library. */
import { spawnSync } from 'node:child_process';
import { cpSync, readFileSync } from 'node:fs';
import { globSync } from 'tinyglobby';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Project } from './project.js';

/** Contains the characters that a template literal or a linter would change. */
const ODD_TEXT = '\\d ~41; é\u00A0🦉 \n';

const LIBRARY = {
  'src/node_modules/rules/package.json': '{ "name": "rules", "version": "1.0.0", "type": "module" }',
  'src/node_modules/rules/index.d.ts': 'export function label(cents: number): string;',
  'src/node_modules/rules/index.js': `export const label = (cents) => String.raw\`library ${ODD_TEXT}\${cents}\`;`,
};

const createPart = (
  at: number,
  next: number,
): string => `import { cmd, qry, ref, StateMachine } from 'decoraft';
import { label } from 'rules';
import { Part${next} } from './generated/part${next}.operations.js';
export class Part${at} extends StateMachine {
  private cents = 0;
  /** Adds the fee. */
  @cmd charge(): string { return label((this.cents += 1)); }
  @qry read(): number { return this.cents; }
  @qry readNext(): number { return ref(Part${next}, 'part${next}', this.key).read(); }
}`;

const IMPORTS = `import { getDefinition } from 'decoraft/internal/state-machine';
import { loadRelease, testMachine } from 'decoraft/testing';
import { Part0, Part1 } from './generated/operations.js';`;

const project = new Project({
  ...LIBRARY,
  ...Object.fromEntries([0, 1, 2].map((at) => [`src/part${at}.machine.ts`, createPart(at, (at + 1) % 3)])),
});
let first: ReadonlyMap<string, string>;
let second: ReadonlyMap<string, string>;

beforeAll(async () => {
  await project.decoraft('release');
  first = readOutput(project);
  project.replace('src/part0.machine.ts', '+= 1', '+= 2');
  await project.decoraft('release');
  second = readOutput(project);
}, 120_000);

afterAll(() => project.remove());

it('stores the library once, and for an edit only the class, in releases and in drafts', () => {
  const changed = [...second.keys()].filter((path) => first.get(path) !== second.get(path));
  expect(changed.map(hideHash).toSorted()).toEqual([
    '.decoraft/drafts/#.txt',
    '.decoraft/drafts/parts/#.txt',
    '.decoraft/drafts/parts/#.txt',
    'decoraft.lock.json',
    'src/generated/application.release.ts',
    'src/generated/part0.operations.ts',
    'src/releases/0002-#.release.ts',
    'src/releases/parts/part0-class.#.release.ts',
    'src/releases/parts/part0-machine-ts.#.release.ts',
  ]);
  const copies = [...second.keys()].filter((path) => second.get(path)!.includes('String.raw'));
  expect(copies.map(hideHash).toSorted()).toEqual([
    '.decoraft/drafts/parts/#.txt',
    'src/releases/parts/rules.#.release.ts',
  ]);
});

it('gives all classes one number, and keeps a release in memory only while one of its classes is', () => {
  const output = runProgram(
    project,
    `${IMPORTS}
    // A WeakRef keeps its target until the current task ends.
    const collect = () => new Promise((resolve) => setImmediate(resolve)).then(() => gc());
    globalThis.held = loadRelease(Part0, 1);
    const sibling = new WeakRef(loadRelease(Part1, 1));
    await collect();
    const isShared = sibling.deref() === loadRelease(Part1, 1);
    delete globalThis.held;
    // The realm refers to the release that has run last.
    loadRelease(Part0, 2);
    await collect();
    console.log(getDefinition(Part1).table.code.release, isShared, sibling.deref());`,
  );
  expect(output).toBe('2 true undefined\n');
});

it('refuses generated files of two branches, as a merge may leave them', () => {
  const copy = copyProject();
  const path = 'src/generated/application.release.ts';
  copy.write({ [path]: first.get(path)! });
  expect(runProgram(copy, `${IMPORTS} testMachine(new Part0());`)).toContain('as after a merge');
});

it('survives linters, formatters, headers and CRLF, but notices an edit', { tags: 'long' }, async () => {
  const copy = copyProject();
  const paths = [...readOutput(copy).keys()];
  const run = (line: string) => spawnSync(`npx ${line}`, { cwd: copy.root, shell: true, encoding: 'utf8' });
  expect(
    run(
      'oxlint -D correctness -D suspicious --report-unused-disable-directives --deny-warnings src/releases',
    ),
  ).toMatchObject({ status: 0 });
  run(`oxlint -D all --fix ${paths.join(' ')}`);
  copy.write({ '.oxfmtrc.json': '{ "semi": false, "useTabs": true, "printWidth": 50, "sortImports": {} }' });
  expect(run(`oxfmt ${paths.join(' ')}`)).toMatchObject({ status: 0 });
  for (const [path, text] of readOutput(copy)) {
    const licence = path.endsWith('.ts') ? '/**\n * Copyright. See `LICENSE`.\n */\n\n' : '';
    copy.write({ [path]: (licence + text).replaceAll(/ *\n/g, '\r\n') });
  }
  await copy.decoraft('release --check');
  const program = `${IMPORTS}
    for (const type of [loadRelease(Part0, 1), Part0]) console.log(testMachine(new type()).charge());`;
  expect(runProgram(copy, program)).toBe(`library ${ODD_TEXT}1\nlibrary ${ODD_TEXT}2\n`);

  copy.replace('src/generated/part0.client.ts', 'Adds the fee', 'Adds a fee');
  copy.replace('src/generated/part1.client.ts', '<number>', '<string>');
  expect(await copy.decoraft('generate --check', 1)).toContain('2 files stale');
  copy.replace(
    paths.find((path) => path.includes('/rules.'))!,
    'cents',
    'euros',
  );
  expect(await copy.decoraft('generate', 1)).toMatch(/release-edited.*parts\/rules/);
});

it('runs from its own releases when another application installs it as a package', async () => {
  const shop = new Project({
    ...LIBRARY,
    'package.json': '{ "name": "shop", "type": "module" }',
    // The user of a package chooses the versions of its dependencies.
    'src/node_modules/rules/package.json': '{ "name": "rules", "version": "1.1.0", "type": "module" }',
    'src/node_modules/parts/package.json': '{ "type": "module", "exports": "./generated/operations.js" }',
    'src/till.machine.ts': `import { cmd, StateMachine } from 'decoraft';
      import { Part0 } from 'parts';
      export class Till extends StateMachine { @cmd sell(): void { this.send(Part0, 'part0', 'a').charge(); } }`,
  });
  onTestFinished(() => shop.remove());
  const flags = '--ignoreConfig --noCheck --declaration --removeComments --module nodenext --target es2022';
  const output = ['--outDir', shop.path('src/node_modules/parts'), 'src/generated/operations.ts'];
  runNode(project, ['node_modules/typescript-7/bin/tsc', ...flags.split(' '), ...output]);
  await shop.decoraft('release');
  const program = `${IMPORTS.replace('./generated/operations.js', 'parts')}
    import { Till } from './generated/operations.js';
    testMachine(new Till());
    const codes = [Till, Part0].map((type) => getDefinition(type).table.code);
    console.log(...codes.flatMap((code) => [code.application, code.release]), testMachine(new Part0()).charge());`;
  expect(runProgram(shop, program)).toBe(`shop 1 application 2 library ${ODD_TEXT}2\n`);
});

const hideHash = (path: string): string => path.replace(/[\da-f]{12}/, '#');

function readOutput(owner: Project): ReadonlyMap<string, string> {
  const patterns = ['decoraft.lock.json', '.decoraft/drafts/**/*.txt', 'src/{generated,releases}/**/*.ts'];
  const paths = globSync(patterns, { cwd: owner.root });
  return new Map(paths.map((path) => [path, readFileSync(owner.path(path), 'utf8')]));
}

function copyProject(): Project {
  const copy = new Project({});
  onTestFinished(() => copy.remove());
  for (const path of ['src', 'decoraft.lock.json'])
    cpSync(project.path(path), copy.path(path), { recursive: true });
  return copy;
}

function runProgram(owner: Project, text: string): string {
  owner.write({ 'src/main.mjs': text });
  return runNode(owner, ['--no-deprecation', '--import=tsx', '--expose-gc', 'src/main.mjs']);
}

function runNode({ root }: Project, args: readonly string[]): string {
  const env = { ...process.env, FORCE_COLOR: undefined };
  return spawnSync(process.execPath, args, { cwd: root, encoding: 'utf8', env }).output.join('');
}
