/**
 * Converts a bundle into the script of a release: the body of a function with guards, and the source of each
 * line. Decoraft's `source-lines.ts` describes the format, and runs the script.
 */
import { ts } from 'ts-morph';
import { type Bundle, RELEASE, type SourceLine } from '../bundler.js';
import { emitGuardHelpers, type Insertion, planGuards } from './guards.js';
import { planTracking } from './generators.js';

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

/** @param tracksGenerators True for a workflow: see `generators.ts`. */
export function toScript(bundle: Bundle, tracksGenerators = false): Script {
  const file = ts.createSourceFile('bundle.js', bundle.text, ts.ScriptTarget.Latest, true);
  const imports = file.statements.filter(ts.isImportDeclaration);
  const exported = file.statements.find(ts.isExportDeclaration)!;
  const className = (exported.exportClause as ts.NamedExports).elements[0]!.propertyName!.text;
  const guards = planGuards(
    file.statements.filter((node) => !isBundlerHelper(node, bundle)),
    (node) => findSource(node, bundle)?.path.includes('/node_modules/') === false,
  );
  const tracking = planTracking(tracksGenerators ? file.statements : []);
  const insertions = [...tracking.ends, ...guards, ...tracking.starts].toSorted(
    (one, other) => one.position - other.position,
  );
  const removed = new Set([...findNeedlessNaming(file), ...tracking.omitted]);
  // The bundler gives each of these statements lines of its own.
  const moved = [...imports, exported].map((node) => ({ start: node.getStart(), end: node.end }));
  const starts = file.getLineStarts();
  const body = readLines(file, bundle, insertions, removed).filter(
    (_, at) => !moved.some(({ end, start }) => starts[at]! >= start && starts[at]! < end),
  );
  const omitted = imports.filter(isReleaseImport).flatMap(listImportedNames);
  const head = [...emitGuardHelpers(insertions), ...omitted.map((name) => `var ${name};`)];
  const lines = [...head.map((text): Line => ({ text: `${text}\n`, parts: [] })), ...body];
  return {
    imports: imports.filter((node) => !isReleaseImport(node)),
    code: `${lines.map(({ text }) => text).join('')}return ${className};`,
    ...encodeLines(lines),
  };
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
function isBundlerHelper(node: ts.Statement, bundle: Bundle): boolean {
  const text = node.getText();
  return text.startsWith('var __') && !text.includes('try {') && !findSource(node, bundle);
}

function findSource(node: ts.Node, bundle: Bundle): SourceLine | undefined {
  const { character, line } = node.getSourceFile().getLineAndCharacterOfPosition(node.getStart());
  return bundle.findSource(line, character);
}

/** Returns the lines of a bundle with the insertions. Inserted text has the source of the token before it. */
function readLines(
  file: ts.SourceFile,
  bundle: Bundle,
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
      const source = token.trim() === '' ? undefined : bundle.findSource(at, column);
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
