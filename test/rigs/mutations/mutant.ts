import { execFile, execFileSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import ts from 'typescript';
import type { Edit, Mutation } from './mutation.js';

export const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
/** The folders that `scripts/bundle.mjs` writes. */
const CHUNK_FOLDERS = ['packages/decoraft/dist/bundled', 'packages/decoraft/dist/unexported'];

/**
 * Number of occurrences of `find` in the mutation's source file. If it is not 1, the mutation is outdated.
 */
export function countOccurrences({ file, find }: Edit): number {
  return readFileSync(join(ROOT, file), 'utf8').split(find).length - 1;
}

/**
 * A temporary copy of the built repository, in which one mutation at a time is applied. Only built files and
 * templates change, so a test cannot detect a mutation by reading the sources.
 */
export class Mutant {
  readonly directory = realpathSync(mkdtempSync(join(tmpdir(), 'decoraft-mutant-')));
  readonly #chunkFolders = CHUNK_FOLDERS.map((folder) => join(this.directory, folder));

  constructor() {
    copyRepository(this.directory);
    for (const folder of this.#chunkFolders) cpSync(folder, `${folder}.spare`, { recursive: true });
  }

  /** Applies the mutation while `work` runs. At all other times, the copy has the unmodified code. */
  async during<Result>(mutation: Mutation, work: () => Promise<Result>): Promise<Result> {
    const originals = new Map<string, Buffer>();
    try {
      for (const edit of mutation.also ? [mutation, mutation.also] : [mutation]) {
        const { path, text } = breakLine(this.directory, edit);
        originals.set(path, readFileSync(path));
        writeFileSync(path, text);
      }
      await this.#bundle();
      return await work();
    } finally {
      for (const [path, original] of originals) writeFileSync(path, original);
      await this.#bundle();
    }
  }

  /**
   * Node.js runs the chunks, not the compiler's files. Bundling takes seconds, and the copy alternates between
   * the unmodified code and one mutation. So the chunks of the previous state are kept as a spare. The script
   * only builds them again if they do not match the files.
   */
  async #bundle(): Promise<void> {
    for (const folder of this.#chunkFolders) exchange(folder, `${folder}.spare`);
    await promisify(execFile)(process.execPath, [join(this.directory, 'scripts/bundle.mjs')]);
  }

  remove(): void {
    rmSync(this.directory, { recursive: true, force: true });
  }
}

function exchange(one: string, other: string): void {
  renameSync(one, `${one}.moving`);
  renameSync(other, one);
  renameSync(`${one}.moving`, other);
}

/** Copies the sources and the built files, and links the libraries. */
export function copyRepository(directory: string): void {
  const paths = listFiles('--cached', '--others');
  // Git ignores the compiled classes of the tests.
  const compiled = listFiles('--others', '--ignored', 'test/**/generated/*', 'test/**/release*/*');
  const built = paths.filter((path) => path.endsWith('/package.json')).map((path) => `${dirname(path)}/dist`);
  // The links to the workspaces are relative, so their copies point into the copy.
  for (const path of [...paths, ...compiled, ...built, 'node_modules/decoraft', 'node_modules/@decoraft']) {
    if (path !== '' && existsSync(join(ROOT, path)))
      cpSync(join(ROOT, path), join(directory, path), { recursive: true, verbatimSymlinks: true });
  }
  for (const name of readdirSync(join(ROOT, 'node_modules'))) {
    if (!/^(?:\.|@?decoraft)/.test(name))
      symlinkSync(join(ROOT, 'node_modules', name), join(directory, 'node_modules', name));
  }
}

function listFiles(...options: readonly string[]): readonly string[] {
  const args = ['ls-files', '-z', '--exclude-standard', ...options];
  return execFileSync('git', args, { cwd: ROOT, encoding: 'utf8' }).split('\0');
}

/** Returns the file that runs the edited line, and its new text. */
function breakLine(directory: string, { file, find, replace }: Edit): { path: string; text: string } {
  const pieces = readFileSync(join(directory, file), 'utf8').split(find);
  if (pieces.length !== 2)
    throw new Error(
      `${JSON.stringify(find)} occurs ${pieces.length - 1} times in ${file}; update the mutation`,
    );
  const source = pieces.join(replace);
  // A template has no built file: each new project compiles its own copy.
  if (file.startsWith('packages/cli/templates')) return { path: join(directory, file), text: source };
  const built = file.replace('/src/', '/dist/').replace(/\.ts$/, '.js');
  return { path: join(directory, built), text: transpile(source, file) };
}

function transpile(source: string, fileName: string): string {
  return ts.transpileModule(source, { compilerOptions: compilerOptions(), fileName }).outputText;
}

let options: ts.CompilerOptions | undefined;

/** The options of `tsconfig.base.json`, except those for whole projects. */
function compilerOptions(): ts.CompilerOptions {
  if (options) return options;
  const path = join(ROOT, 'tsconfig.base.json');
  const { config } = ts.readConfigFile(path, (file) => ts.sys.readFile(file)) as { config: object };
  const { options: read } = ts.parseJsonConfigFileContent({ ...config, files: [] }, ts.sys, dirname(path));
  // Transpiling a single file does not read the module type from package.json. All our packages use ES
  // modules.
  options = {
    ...read,
    composite: false,
    declaration: false,
    sourceMap: false,
    module: ts.ModuleKind.ESNext,
  };
  return options;
}
