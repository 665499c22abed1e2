/**
 * Converts a bundle into the script of a release: the body of a function with guards, and the source of each
 * line. Decoraft's `source-lines.ts` describes the format, and runs the script.
 *
 * Most of a bundle belongs to packages, which are the same for all classes and after each edit. So each module is
 * converted by itself, and the results for packages are kept.
 */
import { ts } from 'ts-morph';
import { type Bundle, RELEASE, type SourceLine } from '../bundler.js';
import { emitGuardHelpers, type Insertion, planGuards } from '../modules/guards.js';
import { planTracking } from '../modules/generators.js';
import { findLeafFunctions, type FunctionUses, readFunctionUses } from '../modules/tight-loops.js';

export interface Script extends MappedCode {
  /** The statements that must stay at the top level of the release. */
  readonly imports: readonly ts.ImportDeclaration[];
}

export interface MappedCode {
  readonly code: string;
  /** Absolute paths; in a file, they start at the directory of the lock. */
  readonly sources: readonly string[];
  /** The entry of the line map for each line of the code. */
  readonly lines: readonly string[];
}

export interface Line {
  readonly text: string;
  /** The bundler joins lines, such as those of a chain of calls. Columns count from 0. */
  readonly parts: readonly (SourceLine & { readonly column: number })[];
}

interface ScriptOptions {
  /** True for a workflow: see `generators.ts`. */
  readonly tracksGenerators?: boolean;
}

type SourceFinder = Pick<Bundle, 'findSource'>;

/** Whole statements of a bundle. */
interface Module {
  readonly file: ts.SourceFile;
  /** The last conversion, and all that it depends on in addition to the text. */
  converted?: { readonly key: string; readonly code: GuardedCode };
  uses?: FunctionUses;
}

interface GuardedCode {
  readonly insertions: readonly Insertion[];
  readonly body: readonly Line[];
}

/** The bundler starts each module with a comment that has its path. */
const MODULE_START = /(?<=\n\n)(?=\/\/ .+\.\w+\n)/;
const INSTALLED = /^\/\/ .*node_modules\//;
/** A syntax tree takes about fifty times the memory of its text. */
const MAX_KEPT_CHARACTERS = 3_000_000;

/** The modules of packages, by their text. */
const kept = new Map<string, Module>();
let keptCharacters = 0;

export function toScript(bundle: Bundle, options: ScriptOptions = {}): Script {
  const modules = splitModules(bundle.text);
  const statements = modules.flatMap(({ file }) => file.statements);
  const imports = statements.filter(ts.isImportDeclaration);
  const exported = statements.find(ts.isExportDeclaration)!;
  const className = (exported.exportClause as ts.NamedExports).elements[0]!.propertyName!.text;
  const converted = convertModules(modules, bundle, options);
  const helpers = emitGuardHelpers(converted.flatMap(({ insertions }) => insertions));
  const omitted = imports.filter(isReleaseImport).flatMap(listImportedNames);
  const head = [...helpers, ...omitted.map((name) => `var ${name};`)];
  const lines: Line[] = [
    ...head.map((text) => ({ text: `${text}\n`, parts: [] })),
    ...converted.flatMap(({ body }) => body),
    { text: `return ${className};`, parts: [] },
  ];
  return {
    imports: imports.filter((node) => !isReleaseImport(node)),
    code: lines.map(({ text }) => text).join(''),
    ...encodeLines(lines),
  };
}

function splitModules(text: string): readonly Module[] {
  // The guard of a random pool depends on the variables and pools of the whole bundle.
  if (keptCharacters > MAX_KEPT_CHARACTERS) {
    kept.clear();
    keptCharacters = 0;
  }
  const modules = text.split(MODULE_START).map((part) => kept.get(part) ?? parseModule(part));
  // A template literal may contain text that looks like the start of a module.
  const hasErrors = modules.some(
    ({ file }) => (Reflect.get(file, 'parseDiagnostics') as unknown[]).length > 0,
  );
  return hasErrors ? [parseModule(text)] : modules;
}

function parseModule(text: string): Module {
  // A slice of a string would keep its whole bundle in memory.
  const copy = structuredClone(text);
  const module = { file: ts.createSourceFile('bundle.js', copy, ts.ScriptTarget.Latest, true) };
  if (INSTALLED.test(copy)) {
    kept.set(copy, module);
    keptCharacters += copy.length;
  }
  return module;
}

function convertModules(
  modules: readonly Module[],
  bundle: Bundle,
  { tracksGenerators = false }: ScriptOptions,
): readonly GuardedCode[] {
  let lineCount = 0;
  const placed = modules.map((module) => {
    const firstLine = lineCount;
    lineCount += module.file.getLineStarts().length - 1;
    const finder: SourceFinder = {
      findSource: (line, column) => bundle.findSource(firstLine + line, column),
    };
    const guarded = module.file.statements.filter((node) => !isBundlerHelper(node, finder));
    module.uses ??= readFunctionUses(guarded);
    return { module, finder, guarded, uses: module.uses };
  });
  const allUses = placed.map(({ uses }) => uses);
  return placed.map(({ finder, guarded, module, uses }) => {
    const { file } = module;
    const leaves = findLeafFunctions(uses, allUses);
    // Another version or copy of a package may have the same code at other places.
    const places = file
      .getLineStarts()
      .slice(1)
      .map((_, line) => finder.findSource(line, Infinity));
    const paths = new Set(places.map((place) => place?.path));
    const key = JSON.stringify([
      tracksGenerators,
      leaves.map(({ pos }) => pos),
      [...paths],
      places.map((place) => place?.line),
    ]);
    if (module.converted?.key !== key) {
      const guards = planGuards(guarded, new Set(leaves), (node) => isOwnCode(node, finder));
      module.converted = { key, code: insertGuards(file, finder, guards, tracksGenerators) };
    }
    return module.converted.code;
  });
}

function insertGuards(
  file: ts.SourceFile,
  finder: SourceFinder,
  guards: readonly Insertion[],
  tracksGenerators: boolean,
): GuardedCode {
  const tracking = planTracking(tracksGenerators ? file.statements : []);
  const insertions = [...tracking.ends, ...guards, ...tracking.starts].toSorted(
    (one, other) => one.position - other.position,
  );
  const removed = new Set([...findNeedlessNaming(file), ...tracking.omitted]);
  // The bundler gives each of these statements lines of its own.
  const moved = file.statements
    .filter((node) => ts.isImportDeclaration(node) || ts.isExportDeclaration(node))
    .map((node) => ({ start: node.getStart(), end: node.end }));
  const starts = file.getLineStarts();
  const body = readLines(file, finder, insertions, removed).filter(
    (_, at) => !moved.some(({ end, start }) => starts[at]! >= start && starts[at]! < end),
  );
  // The empty line after the last line break belongs to the next module.
  return { insertions, body: body.filter(({ text }) => text !== '') };
}

export function listImportedNames({ importClause }: ts.ImportDeclaration): readonly string[] {
  const bindings = importClause?.namedBindings;
  const named = bindings && ts.isNamedImports(bindings) ? bindings.elements : [bindings];
  return [importClause, ...named].flatMap((node) => node?.name?.text ?? []);
}

function isReleaseImport({ moduleSpecifier }: ts.ImportDeclaration): boolean {
  return RELEASE.test((moduleSpecifier as ts.StringLiteral).text);
}

/** Functions such as `__name` always end, so they need guards only if they can catch a fault. */
function isBundlerHelper(node: ts.Statement, finder: SourceFinder): boolean {
  const text = node.getText();
  return text.startsWith('var __') && !text.includes('try {') && !findSource(node, finder);
}

function isOwnCode(node: ts.Node, finder: SourceFinder): boolean {
  const source = findSource(node, finder);
  return source !== undefined && !/[\\/]node_modules[\\/]/.test(source.path);
}

function findSource(node: ts.Node, finder: SourceFinder): SourceLine | undefined {
  const { character, line } = node.getSourceFile().getLineAndCharacterOfPosition(node.getStart());
  return finder.findSource(line, character);
}

/** Returns the lines of a bundle with the insertions. Inserted text has the source of the token before it. */
function readLines(
  file: ts.SourceFile,
  finder: SourceFinder,
  insertions: readonly Insertion[],
  omitted: ReadonlySet<number>,
): readonly Line[] {
  const pending = insertions.toReversed();
  return file.getLineStarts().map((start, at, starts) => {
    const parts: Line['parts'][number][] = [];
    let text = '';
    for (const { 0: token, index } of file.text.slice(start, starts[at + 1]).matchAll(/\w+| +|[^]/g)) {
      while (pending.at(-1)?.position === start + index) text += pending.pop()!.text;
      if (omitted.has(start + index) && token !== '\n') continue;
      // The engine may report a property at its dot, but the bundler maps only its name.
      const column = token === '.' ? index + 1 : index;
      const source = token.trim() === '' ? undefined : finder.findSource(at, column);
      const last = parts.at(-1);
      if (source && (source.line !== last?.line || source.path !== last.path))
        parts.push({ ...source, column: last ? text.length : 0 });
      text += token;
    }
    return { text, parts };
  });
}

/**
 * The bundler writes `const f = __name(() => …, "f")`, which takes most of a microsecond for each closure. Returns
 * the positions of the characters to omit, where the function receives that name anyway.
 */
function findNeedlessNaming(file: ts.SourceFile): ReadonlySet<number> {
  const positions = new Set<number>();
  const omit = (start: number, end: number): void => {
    for (let position = start; position < end; position++) positions.add(position);
  };
  const visit = (node: ts.Node): void => {
    ts.forEachChild(node, visit);
    if (!ts.isCallExpression(node) || node.expression.getText() !== '__name') return;
    const { parent } = node;
    const [value, name] = node.arguments;
    if (!value || !name || !ts.isStringLiteral(name)) return;
    if (ts.isExpressionStatement(parent) && value.getText() === name.text) omit(parent.getStart(), node.end);
    const givesName = ts.isVariableDeclaration(parent) || ts.isPropertyAssignment(parent);
    if (!givesName || !ts.isArrowFunction(value) || parent.name.getText() !== name.text) return;
    omit(node.getStart(), node.expression.end);
    omit(value.end, name.end);
  };
  visit(file);
  return positions;
}

/** Returns the lines of some code with their sources, and without their line breaks. */
export function splitLines({ code, lines, sources }: MappedCode): readonly Line[] {
  let path = sources[0]!;
  return code.split('\n').map((text, at) => {
    const matches = (lines[at] ?? '').matchAll(/(?:(\d+):)?(\d+)(?:@(\d+))?/g);
    const parts = Array.from(matches, ([, source, line, column = '0']) => {
      if (source !== undefined) path = sources[Number(source)]!;
      return { path, line: Number(line), column: Number(column) };
    });
    return { text, parts };
  });
}

/** Reverses {@link splitLines}. */
export function joinLines(lines: readonly Line[]): MappedCode {
  return { code: lines.map(({ text }) => text).join('\n'), ...encodeLines(lines) };
}

function encodeLines(lines: readonly Line[]): Pick<Script, 'lines' | 'sources'> {
  const sources = [...new Set(lines.flatMap(({ parts }) => parts.map(({ path }) => path)))];
  let current = sources[0];
  const entries = lines.map(({ parts }) => {
    const texts = parts.map(({ column, line, path }) => {
      const source = path === current ? '' : `${sources.indexOf(path)}:`;
      current = path;
      return `${source}${line}${column > 0 ? `@${column}` : ''}`;
    });
    return texts.join('+') || '-';
  });
  return { sources, lines: entries };
}
