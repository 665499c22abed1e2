/** The only file that calls esbuild. Its output never enters a fingerprint. */
import { compareText } from 'decoraft/internal/base';
import type { BuildFailure, BuildOptions, buildSync, Metafile, transformSync } from 'esbuild';
import { createRequire, SourceMap, type SourceMapPayload } from 'node:module';
import { dirname, resolve } from 'pathe';

/** On demand: most runs of the generator bundle nothing. */
const loadEsbuild = () =>
  createRequire(import.meta.url)('esbuild') as {
    version: string;
    buildSync: typeof buildSync;
    transformSync: typeof transformSync;
  };

export const getBundlerVersion = (): string => loadEsbuild().version;

/** The import of a layer in Decoraft's own machines. */
export const LAYER = /^(?:\.\.\/)+(?:toolkit\/)?([\w-]+\/index\.js)$/;
/** A machine may import generated files, but its release must not contain the earlier ones. */
export const RELEASE = /\.release(?:\.[cm]?[jt]s)?$/;
const RELEASES = ['', '.js', '.mjs', '.cjs', '.ts', '.mts', '.cts'].map(
  (extension) => `*.release${extension}`,
);

/** Replaces `import.meta`, which is a syntax error in the script of a release. */
const IMPORT_META = '$$meta';
const SCRIPT_OPTIONS = {
  define: { 'import.meta': IMPORT_META },
  keepNames: true,
  logLevel: 'silent',
  sourcemap: 'inline',
  sourcesContent: false,
  target: 'es2022',
} as const;
const CODE_EXTENSIONS = ['.js', '.mjs', '.cjs', '.jsx', '.ts', '.mts', '.cts', '.tsx', '.json'];
const INLINE_MAP = /^\/\/# sourceMappingURL=data:application\/json;base64,(.*)\n(?![^])/m;

/** `@scope/name/file.js` → `@scope/name`. */
export const getPackageName = (specifier: string): string => /^(?:@[^/]*\/)?[^/]*/.exec(specifier)![0];

/**
 * Returns the path under which a project imports an installed file. `@decoraft/collections` and the like are links
 * into the package `decoraft`. Releases and fingerprints must not depend on that layout.
 */
export const toLinkedPath = (path: string): string =>
  path.replace(/node_modules\/decoraft\/packages\/(?!decoraft\/)/, 'node_modules/@decoraft/');

/** Whether an import leads to Decoraft, whose own rules have a version of their own. */
export function isDecoraft(specifier: string, isBuiltIn: boolean): boolean {
  return getPackageName(specifier) === 'decoraft' || (isBuiltIn && LAYER.test(specifier));
}

/** The settings of a project that decide which file an import names. */
export interface Resolution {
  /** The file with the aliases of `paths`. Without it, each file has those of its nearest `tsconfig.json`. */
  readonly tsconfig?: string | undefined;
  /** The `customConditions` of the compiler, which Node.js takes as `--conditions`. */
  readonly conditions: readonly string[];
  /** Whether the importing code is a library. Node.js runs that without any `tsconfig.json`. */
  readonly isLibrary?: boolean;
}

const toBuildOptions = ({ conditions, isLibrary, tsconfig }: Resolution): BuildOptions => ({
  conditions: [...conditions],
  ...(isLibrary ? { tsconfigRaw: {} } : tsconfig && { tsconfig }),
});

/** Takes the key of a file in a result of the bundler. */
const toAbsolute = (key: string, directory: string): string =>
  resolve(directory, key.replace(/ with \{.*/, ''));

/** Returns the absolute paths of all files that an import loads, and the names of their packages. */
export function listModuleFiles(specifier: string, directory: string, resolution: Resolution) {
  const entry = `export * as all from ${JSON.stringify(specifier)};`;
  const { inputs } = build(entry, directory, toBuildOptions(resolution)).metafile;
  const imports = Object.values(inputs).flatMap((input) => input.imports);
  // The order depends only on the code, so that a hash notices two files that have changed places.
  const paths = new Set(['<stdin>']);
  for (const path of paths)
    for (const next of inputs[path]!.imports.toSorted((one, other) =>
      compareText(one.original ?? '', other.original ?? ''),
    ))
      if (!next.external) paths.add(next.path);
  const keys = [...paths].slice(1);
  return {
    paths: keys.map((key) => toAbsolute(key, directory)),
    isEsModule: inputs[keys[0]!]?.format === 'esm',
    packages: imports.map(({ path, original = path }) => getPackageName(original)),
  };
}

/**
 * Returns the files that each file of some programs imports at run time, without packages. Paths are absolute.
 * Returns `undefined` if the bundler cannot follow an import. The program may still work, for example if only
 * production runs that import.
 *
 * @throws Error With the first other problem, such as a syntax error.
 */
export function readImports(
  programs: readonly string[],
  directory: string,
): ReadonlyMap<string, readonly string[]> | undefined {
  const entry = programs.map((path) => `import ${JSON.stringify(path)};`).join('');
  const options: BuildOptions = {
    packages: 'external',
    external: ['*.node'],
    supported: {},
    ignoreAnnotations: true,
  };
  try {
    return new Map(
      Object.entries(build(entry, directory, options).metafile.inputs).map(([file, { imports }]) => [
        toAbsolute(file, directory),
        imports.filter(({ external }) => !external).map(({ path }) => toAbsolute(path, directory)),
      ]),
    );
  } catch (thrown) {
    if (/Could not resolve|No loader is configured/.test(String(thrown))) return undefined;
    throw thrown;
  }
}

export interface SourceLine {
  /** From the directory of the lock. */
  readonly path: string;
  /** Counts from 1. */
  readonly line: number;
}

/** JavaScript with its source map. */
export interface Output {
  readonly text: string;
  /** Takes a position in the text that counts from 0. Returns `undefined` for code that the bundler has added. */
  readonly findSource: (line: number, column: number) => SourceLine | undefined;
}

/** Returns the absolute paths of the files that some imports name. Leaves out those that it cannot find. */
export function resolveImports(
  specifiers: readonly string[],
  directory: string,
  resolution: Resolution,
): ReadonlyMap<string, string> {
  const loader = Object.fromEntries(CODE_EXTENSIONS.map((extension) => [extension, 'empty' as const]));
  const found = resolveWith(specifiers, directory, { ...toBuildOptions(resolution), loader });
  // In packages, as for `lodash/sum`, the bundler only tries extensions if one of them has a loader for JavaScript.
  const inPackages = resolveWith(
    specifiers.filter((specifier) => !found.has(specifier)),
    directory,
    {
      ...toBuildOptions(resolution),
      loader: { ...loader, '.jsx': 'jsx' },
      resolveExtensions: ['.js', '.jsx', '.ts', '.tsx', '.json'],
    },
  );
  return new Map([...found, ...inPackages]);
}

function resolveWith(
  specifiers: readonly string[],
  directory: string,
  options: BuildOptions,
): ReadonlyMap<string, string> {
  if (specifiers.length === 0) return new Map();
  // The bundler reports no error for an import with a `catch`.
  const entry = specifiers.map((specifier) => `import(${JSON.stringify(specifier)}).catch();`).join('');
  const { imports } = build(entry, directory, options).metafile.inputs['<stdin>']!;
  return new Map(
    imports.flatMap(({ external, original, path }) =>
      external ? [] : [[original ?? path, resolve(directory, path)]],
    ),
  );
}

/** Returns none for CommonJS code. */
export function listExports(path: string, conditions: readonly string[]): readonly string[] {
  const options = toBuildOptions({ conditions, isLibrary: true });
  const { outputs } = build(`export * from ${JSON.stringify(path)};`, dirname(path), options).metafile;
  return Object.values(outputs).flatMap(({ exports }) => exports);
}

interface FileOptions {
  readonly name: string;
  readonly compilerOptions: object;
  /** The expression that replaces each of some global names. */
  readonly define: Readonly<Record<string, string>>;
}

/** Compiles TypeScript without imports and exports. @throws Error With the first problem. */
export function compileFile(text: string, { compilerOptions, define, name }: FileOptions): Output {
  const { code } = withFirstProblem(() =>
    // The last such comment counts. The compiler would otherwise follow an earlier source map of the file.
    loadEsbuild().transformSync(`${text}\n//# sourceMappingURL=none`, {
      ...SCRIPT_OPTIONS,
      define: { ...SCRIPT_OPTIONS.define, ...define },
      loader: name.endsWith('x') ? 'tsx' : 'ts',
      sourcefile: name,
      tsconfigRaw: { compilerOptions },
    }),
  );
  return splitSourceMap(code, () => name);
}

interface LibraryOptions extends Pick<Resolution, 'conditions'> {
  readonly directory: string;
  /** Whether the default import of CommonJS code ignores `__esModule`, as in Node.js. */
  readonly isEsm: boolean;
  /** Whether to keep the code that a package marks as needless, by `sideEffects: false` or by comments. */
  readonly keepsAllFiles?: boolean;
  /** Converts an absolute path for the source map. */
  readonly toName: (path: string) => string;
}

export interface BundledFile {
  /** Absolute. */
  readonly path: string;
  /** See {@link LibraryOptions.toName}. */
  readonly name: string;
  /** Whether it is JavaScript that Node.js runs in strict mode only if it has the directive. */
  readonly mayBeSloppy: boolean;
}

export interface Bundle extends Output {
  /** By the keys under which the text names them. */
  readonly files: ReadonlyMap<string, BundledFile>;
  /** The specifiers that it still requires. */
  readonly required: readonly string[];
}

/**
 * Bundles a module without exports. The bundle requires Decoraft and the modules of Node.js.
 *
 * @throws Error With the first problem.
 */
export function bundleLibrary(
  entry: string,
  { conditions, directory, isEsm, keepsAllFiles = false, toName }: LibraryOptions,
): Bundle {
  const stdin = { contents: entry, resolveDir: directory, sourcefile: isEsm ? 'exports.mjs' : 'exports.js' };
  const { metafile, text } = build(entry, directory, {
    ...SCRIPT_OPTIONS,
    format: 'cjs',
    ignoreAnnotations: keepsAllFiles,
    stdin,
    ...toBuildOptions({ conditions, isLibrary: true }),
  });
  const files = Object.entries(metafile.inputs).map(([key, { format }]): [string, BundledFile] => {
    const path = toAbsolute(key, directory);
    return [key, { path, name: toName(path), mayBeSloppy: format !== 'esm' && /\.c?js$/.test(path) }];
  });
  return {
    files: new Map(files),
    ...splitSourceMap(text, (path) => toName(resolve(directory, path))),
    required: listImports(metafile).map(({ path }) => path),
  };
}

function splitSourceMap(output: string, toName: (path: string) => string): Output {
  const [text = '', encoded = ''] = output.split(INLINE_MAP);
  const payload = JSON.parse(Buffer.from(encoded, 'base64').toString()) as SourceMapPayload;
  // A source is a URL, in which some characters are escaped.
  const sources = payload.sources.map((url) =>
    toName((url ?? '').replaceAll(/(?:%[\dA-F]{2})+/g, decodeURIComponent)),
  );
  const map = new SourceMap({ ...payload, sources });
  return {
    text,
    findSource(line, column) {
      const entry = map.findEntry(line, column);
      if (!('generatedLine' in entry) || entry.generatedLine !== line) return undefined;
      // The bundler maps some of its own tokens to the start of the file.
      if (entry.originalLine === 0 && entry.originalColumn === 0) return undefined;
      return { path: entry.originalSource, line: entry.originalLine + 1 };
    },
  };
}

const listImports = ({ outputs }: Metafile) => Object.values(outputs).flatMap(({ imports }) => imports);

function build(contents: string, directory: string, options: BuildOptions) {
  const { metafile, outputFiles } = withFirstProblem(() =>
    loadEsbuild().buildSync({
      stdin: { contents, resolveDir: directory },
      format: 'esm',
      ...options,
      absWorkingDir: directory,
      external: ['decoraft', ...RELEASES, ...(options.external ?? [])],
      bundle: true,
      platform: 'node',
      // Node.js supports neither the condition `module` nor the field of that name.
      conditions: options.conditions ?? [],
      mainFields: ['main'],
      keepNames: true,
      target: 'es2022',
      // A replica cannot wait for a release.
      supported: options.supported ?? { 'top-level-await': false },
      metafile: true,
      write: false,
      logLevel: 'silent',
    }),
  );
  return { metafile, text: outputFiles[0]!.text };
}

/** Returns the absolute paths of the files in which the bundler has found the problems of an error. */
export function listFaultyFiles({ cause }: Error, directory: string): readonly string[] {
  const { errors = [] } = (cause ?? {}) as Partial<BuildFailure>;
  const keys = errors.flatMap(({ location }) => location?.file ?? []);
  return keys.filter((key) => key !== '<stdin>').map((key) => toAbsolute(key, directory));
}

function withFirstProblem<Result>(run: () => Result): Result {
  try {
    return run();
  } catch (cause) {
    const [first] = (cause as Partial<BuildFailure>).errors ?? [];
    if (!first) throw cause;
    const { file = '<stdin>', line } = first.location ?? {};
    throw new Error(file === '<stdin>' ? first.text : `${file}:${line}: ${first.text}`, { cause });
  }
}
