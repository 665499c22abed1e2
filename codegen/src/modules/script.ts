/** Adds the guards to compiled code, and maps its lines. Decoraft's `source-lines.ts` describes the format. */
import { ts } from 'ts-morph';
import type { Output, SourceLine } from '../bundler.js';
import { planTracking } from './generators.js';
import { planGlobalNames } from './global-names.js';
import { emitGuardHelpers, type Insertion, planGuards } from './guards.js';
import { findLeafFunctions } from './tight-loops.js';

export interface MappedCode {
  readonly code: string;
  /** Paths from the directory of the lock. */
  readonly sources: readonly string[];
  /** An entry for each line of the code, separated by spaces. */
  readonly lines: string;
}

interface Line {
  readonly text: string;
  /** The bundler joins lines, such as those of a chain of calls. Columns count from 0. */
  readonly parts: readonly (SourceLine & { readonly column: number })[];
}

type SourceFinder = Pick<Output, 'findSource'>;

/** The entry of a line without a source. */
export const NO_SOURCE = '-';

/** @throws Error If the code uses a name that the guards need. */
export function toScript(output: Output): MappedCode {
  const file = ts.createSourceFile('module.js', output.text.trimEnd() + '\n', ts.ScriptTarget.Latest, true);
  const guarded = file.statements.filter((node) => !isBundlerHelper(node, output));
  const unguarded = new Set([...findLeafFunctions(guarded), ...guarded.flatMap(listWrappers)]);
  const guards = planGuards(guarded, unguarded, (node) => isOwnCode(node, output));
  const tracking = planTracking(file.statements);
  const insertions = [...tracking.ends, ...guards, ...tracking.starts, ...planGlobalNames(file)].toSorted(
    (one, other) => one.position - other.position,
  );
  const omitted = new Set([...findNeedlessNaming(file), ...tracking.omitted]);
  const lines = readLines(file, output, insertions, omitted).slice(0, -1);
  const code = lines
    .map(({ text }) => text)
    .join('')
    .trimEnd();
  return addLines(emitGuardHelpers(insertions), { code, ...encodeLines(lines) }, []);
}

/** Surrounds some code with lines that have no source. */
export function addLines(
  before: readonly string[],
  { code, lines, sources }: MappedCode,
  after: readonly string[],
): MappedCode {
  return {
    code: [...before, code, ...after].join('\n'),
    sources,
    lines: [...before.map(() => NO_SOURCE), lines, ...after.map(() => NO_SOURCE)].join(' '),
  };
}

/** Returns the function in which `rewriter.ts` has wrapped a statement. No code of the user can call it. */
function listWrappers(node: ts.Statement): readonly ts.Node[] {
  const call = ts.isExpressionStatement(node) && node.expression;
  const isWrapped = call && ts.isCallExpression(call) && call.expression.getText() === '$$module.statement';
  return isWrapped ? call.arguments.slice(-1) : [];
}

/** Functions such as `__name` always end, so they need guards only if they can catch a fault. */
function isBundlerHelper(node: ts.Statement, finder: SourceFinder): boolean {
  const text = node.getText();
  return text.startsWith('var __') && !text.includes('try {') && !findSource(node, finder);
}

function isOwnCode(node: ts.Node, finder: SourceFinder): boolean {
  const source = findSource(node, finder);
  return source !== undefined && !source.path.includes('node_modules/');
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
    const isOwnClass =
      value.getText() === 'this' && ts.findAncestor(node, ts.isClassLike)?.name?.text === name.text;
    if (ts.isExpressionStatement(parent) && (isOwnClass || value.getText() === name.text))
      omit(parent.getStart(), node.end);
    const givesName = ts.isVariableDeclaration(parent) || ts.isPropertyAssignment(parent);
    if (!givesName || !ts.isArrowFunction(value) || parent.name.getText() !== name.text) return;
    omit(node.getStart(), node.expression.end);
    omit(value.end, name.end);
  };
  visit(file);
  return positions;
}

function encodeLines(lines: readonly Line[]): Pick<MappedCode, 'lines' | 'sources'> {
  const sources = [...new Set(lines.flatMap(({ parts }) => parts.map(({ path }) => path)))];
  let current = sources[0];
  const entries = lines.map(({ parts }) => {
    const texts = parts.map(({ column, line, path }) => {
      const source = path === current ? '' : `${sources.indexOf(path)}:`;
      current = path;
      return `${source}${line}${column > 0 ? `@${column}` : ''}`;
    });
    return texts.join('+') || NO_SOURCE;
  });
  return { sources, lines: entries.join(' ') };
}
