/**
 * # Modules that releases share
 *
 * Most lines of a bundle belong to packages, which rarely change. So a new release moves the lines of each
 * package, and of each large imported file, to `releases/_modules/`, and refers to ranges of them. A node
 * joins the lines again before it runs them: the script is exactly that of the draft.
 *
 * Ranges are needed because an unchanged package does not always give the same text. If the class gains a
 * helper `round`, the bundler renames each `round` of lodash. The release then contains only those lines
 * itself.
 */
import { getErrorMessage } from 'decoraft/internal/base';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, resolve } from 'pathe';
import { ts } from 'ts-morph';
import { getPackageName, RELEASE } from '../bundler.js';
import { digest } from '../digest.js';
import { getExtension, getImportSpecifier, type ImportExtension } from '../emit/imports.js';
import { emitMappedCode, keepFormat } from '../emit/release.js';
import { quote } from '../emit/source-text.js';
import type { GeneratedFile } from '../project.js';
import type { ReleaseFile } from './release-file.js';
import { joinLines, type Line, splitLines } from './script.js';
import { MODULE_SPECIFIER, planGitAttributes, readSealed, reseal, seal } from './sealed-file.js';

/** The name of a machine's directory has no underscore. */
const DIRECTORY = '_modules';
/** A smaller module is not worth a file. */
const MIN_MODULE_LINES = 50;
/** A module is stored again if every stored one lacks a larger share of its lines. */
const MAX_MISSING_SHARE = 0.1;
/** A single line, such as `}`, occurs too often to show where a range starts. */
const MIN_RANGE_LINES = 3;

interface SharedModule extends GeneratedFile {
  /** See {@link toKey}. */
  readonly keys: readonly string[];
}

/** Returns the files that store a new release. @throws Error If a shared module was edited. */
export function planReleaseFiles(
  release: ReleaseFile,
  importExtension: ImportExtension,
): readonly GeneratedFile[] {
  const { path, text } = release;
  const script = parseCode(text);
  const modules = Array.from(groupByModule(script.lines, basename(release.source)))
    .filter(([, lines]) => lines.length >= MIN_MODULE_LINES)
    .map(([name, lines]) => chooseModule(name, lines, path));
  const attributes = planGitAttributes(dirname(path));
  if (modules.length === 0) return [...attributes, release];
  const { own, ranges } = findRanges(script.lines, modules);
  const imports = modules.map((module, at) => {
    const specifier = getImportSpecifier({ path, importExtension }, module.path);
    return keepFormat(`import $$shared${at} from ${quote(specifier)};\n`);
  });
  const properties = [
    `  shared: [${ranges.join(', ').replaceAll(/(.{80}.*?\],) /g, '$1\n    ')}],`,
    ...emitMappedCode(joinLines(own)),
  ];
  const head = text.slice(0, script.start).replace(keepFormat(''), (mark) => imports.join('') + mark);
  return [
    ...attributes,
    ...planGitAttributes(getModulesDirectory(dirname(path))),
    ...modules,
    { path, text: reseal(`${head}\n${properties.join('\n')}${text.slice(script.end)}`) },
  ];
}

/**
 * Returns the lines of each package and imported file. The bundler starts each file with a comment that has
 * its path from the class. The line map would not do: it has no source for long tables of exports.
 */
function groupByModule(lines: readonly Line[], classFile: string): ReadonlyMap<string, readonly Line[]> {
  const groups = new Map<string, Line[]>();
  let file = classFile;
  for (const line of lines) {
    file = /^\/\/ (.+\.\w+)(?: with \{.*)?$/.exec(line.text)?.[1] ?? file;
    if (file === classFile) continue;
    const [, installed] = /.*node_modules\/(.*)/.exec(file) ?? [];
    const name = installed === undefined ? file : getPackageName(installed);
    if (!groups.has(name)) groups.set(name, []);
    groups.get(name)!.push(line);
  }
  return groups;
}

/** Returns the stored module that has most of these lines, or a new one. */
function chooseModule(name: string, lines: readonly Line[], releasePath: string): SharedModule {
  const directory = getModulesDirectory(dirname(releasePath));
  const prefix = `${directory}/${basename(name).replaceAll(/\W+/g, '-')}-`;
  const suffix = `.release${getExtension(releasePath)}`;
  const keys = lines.map(toKey);
  const candidates = listSealedFiles(directory)
    .filter((path) => path.startsWith(prefix) && path.endsWith(suffix))
    .map((path) => {
      const text = readSealed(path);
      const module = { path, text, keys: parseCode(text).lines.map(toKey) };
      const stored = new Set(module.keys);
      return { module, missing: keys.filter((key) => !stored.has(key)).length };
    });
  const [best] = candidates.toSorted((one, other) => one.missing - other.missing);
  if (best && best.missing <= MAX_MISSING_SHARE * keys.length) return best.module;
  const body = ['', keepFormat('export default {'), ...emitMappedCode(joinLines(lines)), '};', ''];
  // Two branches that store the same module write the same file, which git merges.
  return { path: prefix + digest(keys) + suffix, text: seal(body.join('\n')), keys };
}

/** Divides a script into its own lines, and the items of `ReleasedScript.shared`. */
function findRanges(lines: readonly Line[], modules: readonly SharedModule[]) {
  const starts = new Map<string, { readonly module: number; readonly start: number }>();
  for (const [module, { keys }] of modules.entries())
    for (let start = keys.length - MIN_RANGE_LINES; start >= 0; start--)
      starts.set(toRangeKey(keys, start), { module, start });
  const keys = lines.map(toKey);
  const own: Line[] = [];
  const ranges: string[] = [];
  let at = 0;
  while (at < lines.length) {
    const found = starts.get(toRangeKey(keys, at));
    if (!found) {
      own.push(lines[at++]!);
      continue;
    }
    const stored = modules[found.module]!.keys;
    let end = found.start;
    for (; at < lines.length && keys[at] === stored[end]; at++) end++;
    ranges.push(`[${own.length}, $$shared${found.module}, ${found.start}, ${end}]`);
  }
  return { own, ranges };
}

/** Two lines are equal if their sources are too, so that a stack shows the right place. */
const toKey = (line: Line): string => JSON.stringify(line);

const toRangeKey = (keys: readonly string[], start: number): string =>
  keys.slice(start, start + MIN_RANGE_LINES).join();

/**
 * Finds the output of `emitMappedCode` in a file, with its offsets. A formatter may have changed the file.
 */
export function parseCode(text: string) {
  const findLiteral = (node: ts.Node): ts.ObjectLiteralExpression | undefined =>
    ts.isObjectLiteralExpression(node) && node.properties.some(isCodeProperty)
      ? node
      : ts.forEachChild(node, findLiteral);
  const { properties } = findLiteral(ts.createSourceFile('release.ts', text, ts.ScriptTarget.Latest))!;
  const [code, sources, map] = properties.filter(ts.isPropertyAssignment).slice(-3);
  const lines = splitLines({
    code: readString(code!.initializer),
    sources: (sources!.initializer as ts.ArrayLiteralExpression).elements.map(readString),
    lines: readString(map!.initializer).trim().split(/\s+/),
  });
  return { lines, start: code!.pos, end: properties.end };
}

const isCodeProperty = (node: ts.Node): boolean =>
  ts.isPropertyAssignment(node) && ts.isNoSubstitutionTemplateLiteral(node.initializer);

const readString = (node: ts.Node): string => (node as ts.StringLiteralLike).text;

/** Returns the absolute paths of the modules that a release imports. */
export function listSharedModules({ path, text }: GeneratedFile): readonly string[] {
  return Array.from(text.matchAll(MODULE_SPECIFIER), ([, name]) => resolveModule(path, name!));
}

/** Returns a release with other imports, if the options of the compiler now need another extension. */
export function updateImports(
  { path, text }: GeneratedFile,
  importExtension: ImportExtension,
): readonly GeneratedFile[] {
  const updated = text.replaceAll(MODULE_SPECIFIER, (_, name: string) =>
    getImportSpecifier({ path, importExtension }, resolveModule(path, name)),
  );
  return updated === text ? [] : [{ path, text: updated }];
}

/** Returns a message for each module of these releases that is missing, or was edited. */
export function checkSharedModules(releases: readonly ReleaseFile[]): readonly string[] {
  return [...new Set(releases.flatMap(listSharedModules))].flatMap((path) => {
    if (!existsSync(path)) return `${path} is missing, but a release imports it`;
    try {
      readSealed(path);
      return [];
    } catch (thrown) {
      return getErrorMessage(thrown);
    }
  });
}

/**
 * Returns the modules that no release imports. Also reads the releases of machines outside of this run.
 *
 * @param directory The releases of any machine that shares the modules.
 */
export function listUnusedModules(directory: string): readonly string[] {
  const modules = listSealedFiles(getModulesDirectory(directory));
  if (modules.length === 0) return [];
  const used = readdirSync(dirname(directory), { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && entry.name !== DIRECTORY)
    .flatMap(({ name }) => listSealedFiles(`${dirname(directory)}/${name}`))
    .flatMap((path) => listSharedModules({ path, text: readFileSync(path, 'utf8') }));
  return modules.filter((path) => !used.includes(path));
}

const getModulesDirectory = (directory: string): string => `${dirname(directory)}/${DIRECTORY}`;

function resolveModule(releasePath: string, name: string): string {
  return resolve(dirname(releasePath), name + getExtension(releasePath));
}

/** Skips the output of a compiler, which may lie next to the sources. */
function listSealedFiles(directory: string): readonly string[] {
  return (existsSync(directory) ? readdirSync(directory) : [])
    .filter((name) => RELEASE.test(name) && name.endsWith('ts'))
    .toSorted()
    .map((name) => `${directory}/${name}`);
}
