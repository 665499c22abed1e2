/** Turns the code blocks in the docs of a released commit into projects, and compiles them with today's packages. */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { globSync } from 'tinyglobby';
import { runCommand } from './command.js';
import { extract, git, ROOT } from './released.js';

/** All blocks with the mark `file` form one project. Blocks with the mark `save` form one per page. */
const FILE_BLOCK = /<!-- (file|save): (\S+\.tsx?) -->\n+```\w+\n([^]*?)^```/gm;
/** The successive versions of one class, in the guide to migrations. */
const RELEASE_BLOCK = /<!-- release \d+ -->\n+```ts\n([^]*?)^```/gm;
/** The sources that the reader of a page starts with. */
const BASES = {
  install: 'packages/cli/templates/src',
  'getting-started': 'packages/cli/templates-react/src',
  shop: 'examples/shop/src',
};
/** This repository lacks some libraries of the docs, such as Next.js. Their names then have the type `any`. */
const MISSING_LIBRARY = /Cannot find module.* '(?!\.|@\/|@?decoraft)/;

const COMPILER_OPTIONS = {
  target: 'es2022',
  module: 'preserve',
  jsx: 'react-jsx',
  types: ['node', 'vite/client', 'vitest/globals'],
  paths: { '@/*': ['./nextjs/*'] },
  strict: true,
  noImplicitAny: false,
  experimentalDecorators: true,
  skipLibCheck: true,
  noEmit: true,
};

/** Returns the problems of the generator and of the compiler, by `PROJECT` or `PROJECT/FILE`. */
export async function compileDocumentedPrograms(
  commit: string,
  scratch: string,
): Promise<Map<string, string>> {
  const folder = join(scratch, 'projects');
  extract(commit, scratch, 'README.md', 'docs', ...Object.values(BASES));
  saveFiles(scratch, folder);
  const projects = readdirSync(folder);
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
  const compilerOptions = { ...COMPILER_OPTIONS, lib: [...readStarterLib(commit), 'dom'] };
  write(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
  for (const name of projects)
    write(join(folder, name, 'package.json'), JSON.stringify({ name, type: 'module' }));

  const problems = new Map<string, string>();
  async function run(project: string, command: string): Promise<void> {
    const { exitCode, output } = await runCommand(join(folder, project), command);
    if (exitCode !== 0) problems.set(project, output);
  }
  const [guide] = globSync('docs/{guide,changes}/migrations.md', { cwd: scratch, absolute: true });
  const migrations = readFileSync(guide!, 'utf8');
  for (const [, text = ''] of migrations.matchAll(RELEASE_BLOCK)) {
    write(join(folder, 'migrations/src/show.machine.ts'), text);
    await run('migrations', 'release');
  }
  for (const project of projects) {
    const classes = globSync('**/*.{machine,service}.ts', { cwd: join(folder, project) });
    if (classes.length > 0) await run(project, 'generate');
  }
  return new Map([...problems, ...checkTypes(folder)]);
}

/** The docs of a version may use all built-ins that the `lib` of its starter declares. */
function readStarterLib(commit: string): readonly string[] {
  const config = git('show', `${commit}:packages/cli/templates/_tsconfig.json`).toString();
  return (JSON.parse(config) as { compilerOptions: { lib: string[] } }).compilerOptions.lib;
}

function saveFiles(from: string, to: string): void {
  for (const [project, base] of Object.entries(BASES))
    cpSync(join(from, base), join(to, project, 'src'), { recursive: true });
  for (const page of globSync(['README.md', 'docs/**/*.md'], { cwd: from })) {
    for (const [, mark, path = '', text = ''] of readFileSync(join(from, page), 'utf8').matchAll(FILE_BLOCK))
      write(join(to, mark === 'file' ? 'files' : basename(page, '.md'), path), text);
  }
}

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

function checkTypes(folder: string): [file: string, error: string][] {
  const args = [join(ROOT, 'node_modules/typescript-7/bin/tsc'), '--pretty', 'false'];
  const { status, stderr, stdout } = spawnSync(process.execPath, args, { cwd: folder, encoding: 'utf8' });
  const errors = [...stdout.matchAll(/^(\S+)\(\d+,\d+\): (.*)/gm)];
  if (status !== 0 && errors.length === 0) throw new Error(`tsc has failed: ${stdout}${stderr}`);
  return errors.flatMap(([, file = '', error = '']) => (MISSING_LIBRARY.test(error) ? [] : [[file, error]]));
}
