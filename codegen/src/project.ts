import { compareText } from 'decoraft/internal/base';
import { existsSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, normalize, relative, resolve } from 'pathe';
import { escapePath, globSync } from 'tinyglobby';
import { ts } from 'ts-morph';
import { RELEASE } from './bundler.js';
import { APPLICATION_FILE, type ImportExtension, INDEX_FILE_NAMES } from './emit/imports.js';
import { hasHeader } from './emit/source-text.js';
import type { Problem } from './problem.js';
import type { Application, Build } from './releases/plan.js';
import { DEFAULT_OPTIONS } from './user-project.js';

/** Options of `generate` and `createGenerator`. */
export interface GenerateOptions {
  /** Absolute path. Patterns and problem positions are relative to it. */
  readonly cwd: string;
  /** Globs of files that declare machines and services. Default: {@link DEFAULT_PATTERNS}. */
  readonly patterns?: readonly string[];
  /** Output directory for all files. Default: `generated/` next to each source. */
  readonly outDirectory?: string;
  /**
   * A `tsconfig.json` for all files, relative to `cwd`. By default each source uses the nearest one above it
   * that includes it, directly or through a reference; if none includes it, the nearest one below `cwd`;
   * otherwise strict NodeNext.
   */
  readonly tsconfig?: string;
  /**
   * Whether comments in clients link to the classes, which requires type imports of them. Default: true. Set
   * it to false if clients are compiled by a project that must not see the classes.
   */
  readonly hasLinks?: boolean;
  /**
   * Absolute path of `decoraft.lock.json`; see `findLockPath`. The lock is checked and included in the
   * generated files. Default: no lock.
   */
  readonly lockPath?: string;
  /**
   * Whether to ignore data that unreleased code may have stored, instead of reporting problems such as
   * `field-changed`. Nodes still refuse such data. Default: false.
   */
  readonly resetsLock?: boolean;
  /** Whether `migrate()` replaces the released method with its types, for data that still needs it. Default: false. */
  readonly repairsMigration?: boolean;
  /** Whether unchanged code moves to the newest rules too, and so needs a release. Default: false. */
  readonly takesNewRules?: boolean;
}

/**
 * Spells the paths as the compilers do: with slashes, with a drive letter in upper case, and without symbolic links,
 * such as `/tmp` on macOS. Hashes would otherwise depend on the way to the project.
 */
export function normalizePaths<Options extends GenerateOptions>(options: Options): Options {
  const { cwd, lockPath, outDirectory, patterns, tsconfig } = options;
  if (/^[/\\]{2}/.test(cwd))
    throw new Error(`the generator cannot run in the network path ${cwd}; map it to a drive letter`);
  return {
    ...options,
    cwd: toRealPath(resolve(cwd)),
    ...(lockPath && { lockPath: toRealPath(lockPath) }),
    ...(outDirectory && { outDirectory: toRealPath(outDirectory) }),
    ...(patterns && { patterns: patterns.map(toRealPath) }),
    ...(tsconfig && { tsconfig: toRealPath(tsconfig) }),
  };
}

/** Resolves the links among the existing directories of an absolute path. */
function toRealPath(path: string): string {
  if (!isAbsolute(path) || dirname(path) === path) return path;
  if (existsSync(path) && statSync(path).isDirectory()) return normalize(realpathSync(path));
  return join(toRealPath(dirname(path)), basename(path));
}

export interface GeneratedFile {
  /** Absolute path. */
  readonly path: string;
  readonly text: string;
}

/** A class that files were generated from. */
export interface GeneratedClass {
  readonly kind: 'machine' | 'service';
  readonly name: string;
  /** Absolute path of the source file. */
  readonly sourcePath: string;
}

export interface GenerateResult {
  /** All files that should exist, sorted by path; empty if there are problems. */
  readonly files: readonly GeneratedFile[];
  /** Generated files on disk whose class no longer exists, sorted. */
  readonly orphans: readonly string[];
  /** Errors, which prevent generation; sorted by file, line and column. */
  readonly problems: readonly Problem[];
  /** Warnings, sorted the same way. */
  readonly warnings: readonly Problem[];
  /** Sorted by source path. */
  readonly classes: readonly GeneratedClass[];
  /** Absolute paths of the user's files that were read, and of the code of their libraries: the files to watch. */
  readonly inputs: readonly string[];
  /** Each machine with its releases; empty if the classes themselves have problems. */
  readonly builds: readonly Build[];
  /** All machines as one unit; `undefined` without {@link builds}. */
  readonly application: Application | undefined;
}

export interface OpenApiResult {
  readonly problems: readonly Problem[];
  readonly warnings: readonly Problem[];
  /** JSON; empty if there are problems. */
  readonly text: string;
}

/** Default globs of files that declare machines and services. */
export const DEFAULT_PATTERNS: readonly string[] = ['**/*.machine.{ts,mts,cts}', '**/*.service.{ts,mts,cts}'];

/** Sources that share compiler options. */
export interface SourceGroup {
  /** Absolute path of a `tsconfig.json` with these options; `undefined` for the default options. */
  readonly tsconfig: string | undefined;
  /** Equal for equal options. */
  readonly key: string;
  /** Absolute paths, in the order given. */
  readonly sources: readonly string[];
  /** The `.d.ts` files of their configurations that may declare global types, which no source imports. */
  readonly ambient: readonly string[];
}

/**
 * Groups sources by compiler options. Each source uses the nearest `tsconfig.json` above it that includes it,
 * directly or through a reference; if none does, the nearest one below `cwd`. `options.tsconfig` overrides
 * this for all.
 */
export function groupByConfiguration(
  sources: readonly string[],
  options: GenerateOptions,
): readonly SourceGroup[] {
  const configurations = new Configurations(options.cwd);
  const named = options.tsconfig === undefined ? undefined : resolve(options.cwd, options.tsconfig);
  const groups = new Map<string, SourceGroup>();
  for (const source of sources) {
    const tsconfig = named ?? configurations.find(source);
    const { ambient = [], key = '' } = tsconfig === undefined ? {} : configurations.read(tsconfig);
    const known = groups.get(key) ?? { tsconfig, key, sources: [], ambient };
    groups.set(key, {
      ...known,
      sources: [...known.sources, source],
      ambient: [...new Set([...known.ambient, ...ambient])],
    });
  }
  return [...groups.values()];
}

/**
 * Returns a function that chooses the ending of relative imports for an output directory, by the
 * `tsconfig.json` of that directory, which may differ from that of the sources.
 */
export function readImportExtensions({
  cwd,
  tsconfig,
}: GenerateOptions): (directory: string) => ImportExtension {
  const configurations = new Configurations(cwd);
  return (directory) => {
    const file = `${directory}/operations.ts`;
    // The files may not exist yet, and the next run must choose the same.
    const isInside = ({ directories }: Configuration): boolean =>
      directories.some((included) => file.startsWith(`${included}/`));
    const path = tsconfig === undefined ? configurations.find(file, isInside) : resolve(cwd, tsconfig);
    const deno = findNearest(file, 'deno.json') ?? findNearest(file, 'deno.jsonc');
    if (deno !== undefined && (path === undefined || dirname(deno).length > dirname(path).length))
      return 'ts';
    return path === undefined ? 'js' : chooseImportExtension(configurations.read(path).options, file);
  };
}

function chooseImportExtension(options: ts.CompilerOptions, file: string): ImportExtension {
  if (options.allowImportingTsExtensions || options.rewriteRelativeImportExtensions) return 'ts';
  const { emitDeclarationOnly, module = ts.ModuleKind.ESNext, noEmit, outDir } = options;
  const isForNode = module >= ts.ModuleKind.Node16 && module <= ts.ModuleKind.NodeNext;
  const isEmitted =
    outDir !== undefined && !noEmit && !emitDeclarationOnly && module !== ts.ModuleKind.CommonJS;
  // Only the ES modules of Node.js need `.js`. Turbopack, webpack and Jest do not find `a.ts` for `a.js`.
  const isCommonJs =
    findNearest(file, 'package.json') !== undefined &&
    ts.getImpliedNodeFormatForFile(file, undefined, ts.sys, DEFAULT_OPTIONS) === ts.ModuleKind.CommonJS;
  return !isCommonJs && (isForNode || isEmitted) ? 'js' : 'none';
}

/** Returns the files that a `tsconfig.json` includes, without declarations and generated files. */
export function listCompiledFiles(tsconfig: string): readonly string[] {
  const { files } = new Configurations(dirname(tsconfig)).read(tsconfig);
  return [...files].filter((path) => !/\.d\.[cm]?ts$|\/generated\//.test(path));
}

interface Configuration {
  readonly key: string;
  readonly options: ts.CompilerOptions;
  /** The directories that `include` searches. */
  readonly directories: readonly string[];
  readonly files: ReadonlySet<string>;
  readonly ambient: readonly string[];
  /** Paths of referenced configurations. */
  readonly references: readonly string[];
}

/** False for a file that only refers to the types of a tool, which may take seconds to load. */
function isAmbient(path: string): boolean {
  if (!/\.d\.[cm]?ts$/.test(path) || path.includes('/generated/')) return false;
  return /^\s*(?:declare|interface|type) /m.test(ts.sys.readFile(path) ?? '');
}

/** Finds and parses `tsconfig.json` files; caches them for one run. */
class Configurations {
  readonly #cwd: string;
  readonly #known = new Map<string, Configuration>();

  constructor(cwd: string) {
    this.#cwd = cwd;
  }

  find(source: string, includes = ({ files }: Configuration) => files.has(source)): string | undefined {
    const above = directoriesAbove(source)
      .map((directory) => join(directory, 'tsconfig.json'))
      .filter((path) => existsSync(path));
    for (const path of above) {
      const including = [path, ...this.read(path).references].find((one) => includes(this.read(one)));
      if (including !== undefined) return including;
    }
    return above.find((path) => path.startsWith(`${this.#cwd}/`));
  }

  /** An unreadable configuration includes no files; opening the project reports the error. */
  read(path: string): Configuration {
    const known = this.#known.get(path);
    if (known) return known;
    const text = ts.readJsonConfigFile(path, (name) => ts.sys.readFile(name));
    const parsed = ts.parseJsonSourceFileConfigFileContent(text, ts.sys, dirname(path), undefined, path);
    const read = {
      key: getKey(path, parsed),
      options: parsed.options,
      directories: Object.keys(parsed.wildcardDirectories ?? {}),
      files: new Set(parsed.fileNames),
      ambient: parsed.fileNames.filter(isAmbient),
      references: (parsed.projectReferences ?? []).map((reference) =>
        ts.resolveProjectReferencePath(reference),
      ),
    };
    this.#known.set(path, read);
    return read;
  }
}

/**
 * Whether import aliases of a source, such as `~/money` or `#money`, resolve to the same files from another
 * directory. Aliases are defined by the nearest `tsconfig.json` and `package.json`. True if the source has
 * none.
 */
export function sharesAliases(source: string, directory: string): boolean {
  const own = getAliases(source);
  return own === '' || own === getAliases(`${directory}/index.ts`);
}

function getAliases(file: string): string {
  const tsconfig = findNearest(file, 'tsconfig.json');
  const manifest = findNearest(file, 'package.json');
  const paths = tsconfig === undefined ? [] : getPaths(tsconfig);
  const hasImports = manifest !== undefined && readFileSync(manifest, 'utf8').includes('"imports"');
  return [...paths, ...(hasImports ? [manifest] : [])].join('\n');
}

/** Returns the aliases of a configuration and of those that it references. */
function getPaths(tsconfig: string): readonly string[] {
  // Only options are needed: skip the file search.
  const host = { ...ts.sys, readDirectory: () => [] };
  const read = (path: string): ts.ParsedCommandLine =>
    ts.parseJsonSourceFileConfigFileContent(
      ts.readJsonConfigFile(path, (name) => ts.sys.readFile(name)),
      host,
      dirname(path),
      undefined,
      path,
    );
  const parsed = read(tsconfig);
  const others = (parsed.projectReferences ?? []).map((one) => read(ts.resolveProjectReferencePath(one)));
  return [parsed, ...others].flatMap(({ options: { baseUrl, paths, pathsBasePath } }) =>
    (baseUrl ?? paths) ? [JSON.stringify([baseUrl, paths, pathsBasePath])] : [],
  );
}

/** Options that do not affect how sources are read. Packages of a monorepo often differ only in these. */
const OUTPUT_OPTIONS: ReadonlySet<string> = new Set([
  'composite',
  'configFilePath',
  'declarationDir',
  'outDir',
  'rootDir',
  'tsBuildInfoFile',
]);

function getKey(path: string, { options, errors }: ts.ParsedCommandLine): string {
  const read = Object.entries(options).filter(([name]) => !OUTPUT_OPTIONS.has(name));
  // Without `types`, the compiler includes `@types` of the directories above, so the location matters.
  const location = options.types === undefined || errors.length > 0 ? path : '';
  return JSON.stringify([location, errors.map(({ messageText }) => messageText), read]);
}

export function findNearest(file: string, name: string): string | undefined {
  return directoriesAbove(file)
    .map((directory) => join(directory, name))
    .find((path) => existsSync(path));
}

export function isSamePackage(file: string, other: string): boolean {
  return findNearest(file, 'package.json') === findNearest(other, 'package.json');
}

export function directoriesAbove(path: string): readonly string[] {
  const parent = dirname(path);
  return parent === path ? [] : [parent, ...directoriesAbove(parent)];
}

/**
 * Returns the files that match the patterns, sorted. Excludes libraries, declarations and generated files.
 */
export function findSources({ patterns: given = [], cwd }: GenerateOptions): readonly string[] {
  const patterns = given.length === 0 ? DEFAULT_PATTERNS : given;
  const excluded = given.length === 0 ? ['node_modules', 'dist', 'generated'] : ['node_modules'];
  const globs = patterns.map((pattern) => toRelativePattern(cwd, pattern));
  return glob(cwd, globs, excluded).filter(
    (path) => !/\.d\.[cm]?ts$/.test(path) && !RELEASE.test(path) && !isGenerated(path),
  );
}

/**
 * Returns files named like generated ones, sorted: in the output directories, and in other default ones of the
 * same packages, whose last class may be gone. Files anywhere else are copies, and must never be deleted.
 */
export function findGeneratedPaths(
  { cwd, outDirectory }: GenerateOptions,
  directories: ReadonlySet<string>,
): readonly string[] {
  const names = [
    '*.{client,operations,state,table}.{ts,mts,cts}',
    `${APPLICATION_FILE}.{ts,mts,cts}`,
    ...INDEX_FILE_NAMES,
  ];
  const elsewhere = [...directories].filter((directory) => !`${directory}/`.startsWith(`${cwd}/`));
  const globs = names.map((name) => `**/${name}`);
  const found = new Set([cwd, ...elsewhere].flatMap((root) => glob(root, globs, ['node_modules'])));
  const outputs = new Set([
    ...directories,
    ...(outDirectory === undefined ? [] : [resolve(cwd, outDirectory)]),
  ]);
  const packages = new Set(
    [cwd, ...outputs].map((directory) => findNearest(`${directory}/file`, 'package.json')),
  );
  return [...found]
    .toSorted(compareText)
    .filter(
      (path) =>
        outputs.has(dirname(path)) ||
        (dirname(path).endsWith('/generated') && packages.has(findNearest(path, 'package.json'))),
    );
}

/** Returns the directory of the generated files for the sources in a directory. */
export function getOutputDirectory(directory: string, { cwd, outDirectory }: GenerateOptions): string {
  return outDirectory === undefined ? `${directory}/generated` : resolve(cwd, outDirectory);
}

/** A file may be deleted during the search; it is skipped. */
function isGenerated(path: string): boolean {
  try {
    return hasHeader(readFileSync(path, 'utf8'));
  } catch {
    return true;
  }
}

/** The patterns are relative, because the path of a project may have characters of globs: `Program Files (x86)`. */
function glob(cwd: string, patterns: readonly string[], excluded: readonly string[]): readonly string[] {
  const ignore = excluded.map((name) => `**/${name}/**`);
  const paths = globSync(patterns, { cwd, ignore, expandDirectories: false });
  return paths.map((path) => resolve(cwd, path)).toSorted(compareText);
}

function toRelativePattern(cwd: string, pattern: string): string {
  if (pattern.startsWith('!')) return `!${toRelativePattern(cwd, pattern.slice(1))}`;
  const absolute = resolve(cwd, pattern);
  return existsSync(absolute) ? escapePath(relative(cwd, absolute)) : relative(cwd, absolute);
}
