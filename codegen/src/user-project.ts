/** Keeps the compiler's view of the user's files up to date, from one run of the generator to the next. */
import { compareText } from 'decoraft/internal/base';
import { FileSystemRefreshResult, Project, type SourceFile, ts } from 'ts-morph';
import { APPLICATION_FILE } from './emit/imports.js';
import { addNewestLibrary, completeNewestLibrary } from './newest-library.js';
import { readChangeTime, shareDeclarations } from './shared-declarations.js';

/**
 * Required for every project: without `strictNullChecks` types lose `undefined`, and only declarations are
 * read.
 */
const REQUIRED_OPTIONS: ts.CompilerOptions = { strictNullChecks: true, skipLibCheck: true, noEmit: true };

/** Options for sources without a `tsconfig.json`. */
export const DEFAULT_OPTIONS: ts.CompilerOptions = {
  target: ts.ScriptTarget.ESNext,
  module: ts.ModuleKind.NodeNext,
  moduleResolution: ts.ModuleResolutionKind.NodeNext,
  strict: true,
  experimentalDecorators: true,
  types: [],
};

/** The internal method through which ts-morph passes the arguments for the next program of the compiler. */
interface ResettableProgram {
  _reset(rootNames: readonly string[], host: ts.CompilerHost): void;
}

/** A compiler project for user files with the same options. Files are parsed on demand. */
export class UserProject {
  readonly project: Project;
  #roots: readonly string[] = [];
  #resetProgram: (() => void) | undefined;
  /** Lasts for one run. Without it, the compiler parses the `package.json` of a library again for each file. */
  #resolutions = createResolutionCache();
  /** The file that each import leads to, by the path of the importing source and the specifier. */
  readonly #imports = new Map<string, Map<string, string | undefined>>();
  /** The sources whose imports lead to other files than in the last program. */
  readonly #misresolved = new Set<string>();
  /** The user's files that have been parsed, including those that no file imports any longer. */
  readonly #parsed = new Set<string>();
  /** The time of the last change of each library file, by its path. */
  readonly #libraries = new Map<string, number | undefined>();

  /** @param tsconfig Absolute path; throws if it does not exist. */
  constructor(tsconfig: string | undefined) {
    this.project = new Project({
      skipAddingFilesFromTsConfig: true,
      ...(tsconfig === undefined
        ? { compilerOptions: { ...DEFAULT_OPTIONS, ...REQUIRED_OPTIONS } }
        : { tsConfigFilePath: tsconfig, compilerOptions: REQUIRED_OPTIONS }),
    });
    addNewestLibrary(this.project);
    // ts-morph has no option for a cache of resolutions. It would also make each file that it has ever parsed a
    // root of the program, so a removed import would keep its effect.
    const program = this.project.getProgram() as unknown as ResettableProgram;
    const reset = program['_reset'].bind(program);
    program['_reset'] = (_, host) => {
      this.#resetProgram = () => reset(this.#roots, this.#extendHost(host));
      this.#resetProgram();
    };
  }

  /** Compiles exactly these files and their imports from now on. Returns the files in the same order. */
  open(paths: readonly string[]): readonly SourceFile[] {
    if (paths.join() !== this.#roots.join()) {
      this.#roots = paths;
      this.#resetProgram?.();
    }
    return paths.map((path) => this.project.addSourceFileAtPath(path));
  }

  /** Returns the user's files that take part in compilation, sorted. Includes the sources of linked packages. */
  inputs(): readonly ts.SourceFile[] {
    const program = this.project.getProgram().compilerObject;
    const files = program.getSourceFiles().filter((file) => !program.isSourceFileDefaultLibrary(file));
    // The compiler no longer recognises a library when it continues from an earlier program.
    for (const file of files) {
      const path = file.fileName;
      if (this.#libraries.has(path) || this.#parsed.has(path)) continue;
      const isLinkedSource = !file.isDeclarationFile && !path.includes('/node_modules/');
      if (isLinkedSource || !program.isSourceFileFromExternalLibrary(file)) this.#parsed.add(path);
      else this.#libraries.set(path, readChangeTime(path));
    }
    return files
      .filter(({ fileName }) => this.#parsed.has(fileName))
      .toSorted((one, other) => compareText(one.fileName, other.fileName));
  }

  /** Returns the paths of the files that a file imports, including libraries and imports of types. */
  listImports({ fileName }: ts.SourceFile): readonly string[] {
    return [...(this.#imports.get(fileName)?.values() ?? [])].filter((path) => path !== undefined);
  }

  /** Returns a file and those {@link inputs} that it imports, directly or not. */
  listReached(source: ts.SourceFile): readonly ts.SourceFile[] {
    const program = this.project.getProgram().compilerObject;
    const found = new Map([[source.fileName, source]]);
    for (const file of found.values())
      for (const path of this.listImports(file)) {
        const next = !found.has(path) && !this.#libraries.has(path) && program.getSourceFile(path);
        if (next) found.set(path, next);
      }
    return [...found.values()];
  }

  /** Whether a library has changed or has been installed, so that only a new project reads the right types. */
  hasStaleLibraries(): boolean {
    if ([...this.#libraries].some(([path, time]) => readChangeTime(path) !== time)) return true;
    const options = this.project.getCompilerOptions();
    const program = this.project.getProgram().compilerObject;
    return (options.types ?? []).some((name) => {
      const found = ts.resolveTypeReferenceDirective(name, undefined, options, ts.sys);
      const path = found.resolvedTypeReferenceDirective?.resolvedFileName;
      return path !== undefined && !program.getSourceFile(path);
    });
  }

  /** Reloads the user's files from disk. Only changed files are parsed again. */
  refresh(): void {
    for (const path of this.#parsed) {
      const result = this.project.getSourceFile(path)?.refreshFromFileSystemSync();
      if (result !== FileSystemRefreshResult.NoChange) this.#imports.delete(path);
    }
    this.#checkImports();
  }

  /** Replaces the text of a file until the next {@link refresh}. Writes nothing to disk. */
  overwrite(path: string, text: string): void {
    if (this.project.getSourceFile(path)?.getFullText() === text) return;
    this.project.createSourceFile(path, text, { overwrite: true });
    this.#parsed.add(path);
    this.#checkImports();
  }

  /** A file that has been added or deleted also changes the imports of files whose text is the same. */
  #checkImports(): void {
    this.#resolutions = createResolutionCache();
    for (const importer of this.#parsed) {
      const imports = [...(this.#imports.get(importer) ?? [])];
      if (imports.every(([name, path]) => this.#resolve(name, importer)?.resolvedFileName === path)) continue;
      this.#misresolved.add(importer);
      this.#resetProgram?.();
    }
  }

  #extendHost(host: ts.CompilerHost): ts.CompilerHost {
    return {
      ...host,
      getSourceFile: completeNewestLibrary(shareDeclarations(this.project, host)),
      getModuleResolutionCache: () => this.#resolutions,
      hasInvalidatedResolutions: (path) => this.#misresolved.has(path),
      // The compiler omits the names whose results it takes from the last program.
      resolveModuleNames: (names, importer) => {
        const modules = names.map((name) => this.#resolve(name, importer));
        const paths = names.map((name, at) => [name, modules[at]?.resolvedFileName] as const);
        this.#imports.set(importer, new Map([...(this.#imports.get(importer) ?? []), ...paths]));
        this.#misresolved.delete(importer);
        return modules;
      },
    };
  }

  /**
   * Under NodeNext, ts-morph resolves every import like `require`, which finds other types of a package, or none.
   * That stays the second attempt, because tsx allows imports without extensions.
   */
  #resolve(name: string, importer: string): ts.ResolvedModuleFull | undefined {
    // Releases are large, and the file that imports them changes with every edit. No class depends on their types.
    if (name.includes(`/${APPLICATION_FILE}`)) return undefined;
    const options = this.project.getCompilerOptions();
    const host = this.project.getModuleResolutionHost();
    const cache = this.#resolutions;
    const resolveAs = (mode?: ts.ResolutionMode) =>
      ts.resolveModuleName(name, importer, options, host, cache, undefined, mode).resolvedModule;
    const format = ts.getImpliedNodeFormatForFile(importer, cache.getPackageJsonInfoCache(), host, options);
    return (format === ts.ModuleKind.ESNext && resolveAs(format)) || resolveAs();
  }
}

const createResolutionCache = () => ts.createModuleResolutionCache('/', (path) => path);
