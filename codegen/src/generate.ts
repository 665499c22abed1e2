import { compareText } from 'decoraft/internal/base';
import { dirname } from 'pathe';
import { checkClasses } from './check/class-checks.js';
import { checkOutputs } from './check/output-checks.js';
import { stateFileName } from './emit/imports.js';
import { emitOpenApi, type ServedClass } from './emit/openapi.js';
import { hasHeader } from './emit/source-text.js';
import { type Evolution, planEvolution } from './evolution.js';
import { addLockedSources } from './lock/update.js';
import type { ClassModel, NamedClass } from './model.js';
import { ModuleCache } from './modules/cache.js';
import { type Finding, sortProblems } from './problem.js';
import {
  DEFAULT_PATTERNS,
  findGeneratedPaths,
  findSources,
  type GeneratedFile,
  type GenerateOptions,
  type GenerateResult,
  getOutputDirectory,
  groupByConfiguration,
  normalizePaths,
  type OpenApiResult,
  readImportExtensions,
  sharesAliases,
  type SourceGroup,
} from './project.js';
import { ClassCache } from './read/class-cache.js';
import { ClassReader } from './read/class-reader.js';
import { OpaqueModules } from './read/fingerprint/modules.js';
import { readSyntaxErrors } from './read/positions.js';
import { listEarlierServiceCalls } from './releases/services.js';
import { UserProject } from './user-project.js';
import { emitClass, forOtherPackage, planFiles, readGeneratedFiles } from './write-files.js';

/** Generates repeatedly; parses only files that changed since the last run. */
export interface Generator {
  /** Reads the files on disk. Writes nothing but its cache. */
  generate(): GenerateResult;
}

/** Runs the generator once. Writes nothing but its cache: pass the result to `writeFiles`. */
export function generate(options: GenerateOptions): GenerateResult {
  return createGenerator(options).generate();
}

/** Creates a generator for repeated runs, as in watch mode. */
export function createGenerator(given: GenerateOptions): Generator {
  const options = normalizePaths(given);
  let last: ReadonlyMap<string, OpenProject> = new Map();
  return {
    generate() {
      const before = last;
      // If this run throws, the next one starts from scratch.
      last = new Map();
      const opened = openProjects(options, before);
      const result = generateFrom([...opened.values()], options);
      last = opened;
      return result;
    },
  };
}

/** The sources that share compiler options. */
interface OpenProject extends SourceGroup {
  readonly project: UserProject;
  readonly modules: OpaqueModules;
  readonly cache: ClassCache;
}

/** Projects by compiler options. Reuses open projects whose options are unchanged. */
function openProjects(
  options: GenerateOptions,
  before: ReadonlyMap<string, OpenProject>,
): ReadonlyMap<string, OpenProject> {
  const configured = groupByConfiguration(addLockedSources(findSources(options), options), options);
  return new Map(configured.map((group) => [group.key, openProject(group, before.get(group.key))]));
}

function openProject(group: SourceGroup, known: OpenProject | undefined): OpenProject {
  if (!known || known.project.hasStaleLibraries()) {
    const project = new UserProject(group.tsconfig);
    const { customConditions: conditions = [] } = project.project.getCompilerOptions();
    const modules = new OpaqueModules({ tsconfig: group.tsconfig, conditions });
    return { ...group, project, modules, cache: new ClassCache(project) };
  }
  const { cache, modules, project } = known;
  project.refresh();
  const hasNewModules = modules.refresh();
  return { ...group, project, modules, cache: hasNewModules ? new ClassCache(project) : cache };
}

function generateFrom(opened: readonly OpenProject[], options: GenerateOptions): GenerateResult {
  const all = readAll(opened, options);
  const { classes, getDirectory, inputs, reads, sources } = all;
  const { application, builds, problems, warnings, ...evolution } = readEvolution(all, opened, options);
  const found = {
    problems,
    warnings,
    classes: classes.map(({ kind, name = '', sourcePath }) => ({ kind, name, sourcePath })),
    inputs,
    builds,
    application,
  };
  if (problems.length > 0) return { ...found, files: [], orphans: [] };
  const { hasLinks = true } = options;
  const getImportExtension = readImportExtensions(options);
  const files = reads.flatMap((read) =>
    read.classes.filter(isNamed).flatMap((model) => {
      const directory = getDirectory(model);
      const importExtension = getImportExtension(directory);
      const build = builds.find((each) => each.model === model);
      const calls = build && listEarlierServiceCalls(build);
      const key = JSON.stringify([importExtension, build?.code, calls, application?.path]);
      return emitOnce(model, key, () => {
        const hasSameAliases = sharesAliases(model.sourcePath, directory);
        return emitClass(hasSameAliases ? model : forOtherPackage(model), build, directory, {
          hasLinks,
          importExtension,
          applicationPath: application?.path,
        });
      });
    }),
  );
  const directories = new Set(classes.map(getDirectory));
  const existing = readGeneratedFiles(findGeneratedPaths(options, directories));
  const planned = planFiles(
    [...files, ...evolution.files],
    directories,
    { existing, sources },
    getImportExtension,
  );
  const outputs = [
    // The lock and the releases have no header, but checks of their own.
    ...planned.files.filter(({ text }) => hasHeader(text)).map(({ path }) => path),
    // These follow the first release, when it would be too late to refuse.
    ...builds.map(({ model }) => `${getDirectory(model)}/${stateFileName(model)}`),
  ];
  const foreign = sortProblems(checkOutputs(outputs, options.cwd));
  if (foreign.length > 0) return { ...found, problems: foreign, files: [], orphans: [] };
  return { ...found, ...planned, orphans: [...planned.orphans, ...evolution.orphans] };
}

/** The lock and the releases are only compared with classes that have no errors. */
function readEvolution(
  { classes, findings, getDirectory, sources }: ReadAll,
  opened: readonly OpenProject[],
  options: GenerateOptions,
): CurrentClasses {
  const own = splitBySeverity(findings);
  if (own.problems.length > 0) return { ...own, classes: [], builds: [], files: [], orphans: [], sources };
  const getGroup = ({ sourcePath }: ClassModel) => opened.find((each) => each.sources.includes(sourcePath))!;
  const evolution = planEvolution(classes.filter(isNamed), {
    ...options,
    sources,
    getDirectory,
    getGroup,
  });
  return { ...evolution, ...splitBySeverity([...findings, ...evolution.findings]), sources };
}

/**
 * Returns the OpenAPI document of a node that serves these classes; empty if there are problems.
 *
 * @param served By default every class, under the name that it states, or else its own with a lower-case first letter.
 * @param path The absolute path of the file for the document, so that another file in its place is reported.
 * @throws DecoraftError `InvalidArgument` if a served class is not found, or not unique.
 */
export function generateOpenApi(
  given: GenerateOptions,
  served?: readonly ServedClass[],
  path?: string,
): OpenApiResult {
  const options = normalizePaths(given);
  const { classes, findings } = readAll([...openProjects(options, new Map()).values()], options);
  const foreign = checkOutputs(path === undefined ? [] : [path], given.cwd);
  const { problems, warnings } = splitBySeverity([...findings, ...foreign]);
  return {
    problems,
    warnings,
    text: problems.length > 0 ? '' : emitOpenApi(classes.filter(isNamed), served),
  };
}

export interface CurrentClasses
  extends Pick<GenerateResult, 'problems' | 'warnings'>, Omit<Evolution, 'findings'> {
  /** Absolute paths of the files that were searched for classes. */
  readonly sources: ReadonlySet<string>;
}

/**
 * Loads, reads and checks, once. Returns the classes as their sources define them now, for comparison with a
 * lock.
 *
 * @param options `lockPath` is the path that class sources are relative to.
 */
export function readCurrentClasses(options: GenerateOptions & { readonly lockPath: string }): CurrentClasses {
  const opened = [...openProjects(options, new Map()).values()];
  return readEvolution(readAll(opened, options), opened, { ...options, resetsLock: true });
}

interface ReadAll {
  readonly reads: readonly ReadClasses[];
  readonly classes: readonly ClassModel[];
  readonly findings: readonly Finding[];
  readonly inputs: readonly string[];
  readonly sources: ReadonlySet<string>;
  /** The output directory of a class. */
  readonly getDirectory: (model: ClassModel) => string;
}

function readAll(opened: readonly OpenProject[], options: GenerateOptions): ReadAll {
  const reads = readProjects(opened, options);
  const classes = reads.flatMap((read) => read.classes).toSorted(bySource);
  const syntaxErrors = reads.flatMap((read) => read.syntaxErrors);
  const getDirectory = ({ sourcePath }: ClassModel): string =>
    getOutputDirectory(dirname(sourcePath), options);
  const root = options.lockPath === undefined ? options.cwd : dirname(options.lockPath);
  const isEmpty = classes.length === 0 && syntaxErrors.length === 0;
  return {
    reads,
    classes,
    findings: [
      ...syntaxErrors,
      ...checkClasses(classes, getDirectory, new ModuleCache(root)),
      ...(isEmpty ? [createNoMachineFinding(options)] : []),
    ],
    inputs: [
      ...new Set([
        ...reads.flatMap((read) => read.inputs),
        ...classes.flatMap((model) => (model.kind === 'machine' ? model.code.moduleFiles : [])),
      ]),
    ].toSorted(compareText),
    sources: new Set(opened.flatMap((project) => project.sources)),
    getDirectory,
  };
}

interface ReadClasses {
  readonly classes: readonly ClassModel[];
  readonly syntaxErrors: readonly Finding[];
  readonly inputs: readonly string[];
}

/** Reads the set-up of all projects first, because it may change the fingerprint of any class. */
function readProjects(opened: readonly OpenProject[], { cwd }: GenerateOptions): readonly ReadClasses[] {
  const started = opened.map(({ ambient, cache, modules, project, sources }) => {
    const all = project.open([...ambient, ...sources]).slice(ambient.length);
    const errors = all.map((file) => readSyntaxErrors(project.project, file, cwd));
    const files = all.filter((_, at) => errors[at]!.length === 0);
    return { cache, errors, files, project, reader: new ClassReader(project, files, modules, cwd) };
  });
  const writers = started.flatMap(({ reader }) => reader.setup.writers);
  const setup = started.map(({ reader }) => reader.setup.describe()).join();
  return started.map(({ cache, errors, files, project, reader }) => {
    cache.startRun(
      files.map(({ compilerNode }) => compilerNode),
      setup,
    );
    const classes = files.flatMap((file) =>
      cache.getClasses(file.compilerNode, {
        all: () => reader.read(file, writers),
        purity: (model) => reader.updatePurity(file, model),
      }),
    );
    return { classes, syntaxErrors: errors.flat(), inputs: project.inputs().map(({ fileName }) => fileName) };
  });
}

function splitBySeverity(findings: readonly Finding[]): Pick<GenerateResult, 'problems' | 'warnings'> {
  const sorted = sortProblems(findings);
  return {
    problems: sorted.filter(({ severity }) => severity === 'error'),
    warnings: sorted.filter(({ severity }) => severity === 'warning'),
  };
}

/** Keeps the order of classes within a file. */
function bySource(left: ClassModel, right: ClassModel): number {
  return compareText(left.sourcePath, right.sourcePath);
}

function isNamed(model: ClassModel): model is NamedClass {
  return model.name !== undefined;
}

function createNoMachineFinding({ cwd, patterns = [] }: GenerateOptions): Finding {
  const globs = patterns.length === 0 ? DEFAULT_PATTERNS : patterns;
  return {
    code: 'no-machine',
    position: undefined,
    subject: '',
    message: `no machine or service found in ${globs.toSorted(compareText).join(', ')} below ${cwd}`,
    remedy: 'Pass the files that declare them: `decoraft generate src/key-value.machine.ts`.',
  };
}

const emittedFiles = new WeakMap<ClassModel, { key: string; files: readonly GeneratedFile[] }>();

/** Returns the generated files of a class; calls `emit` again only for another model or key. */
function emitOnce(
  model: ClassModel,
  key: string,
  emit: () => readonly GeneratedFile[],
): readonly GeneratedFile[] {
  const known = emittedFiles.get(model);
  const files = known?.key === key ? known.files : emit();
  emittedFiles.set(model, { key, files });
  return files;
}
