/** Reads the public entry points, and docstrings. */
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import ts from 'typescript';
import { PACKAGES, readJson, ROOT } from '../workspace.mjs';

const modules = Object.entries(PACKAGES).flatMap(([name, folder]) =>
  Object.entries(readJson(join(ROOT, folder, 'package.json')).exports)
    .map(([subpath, target]) => [subpath, target.default ?? target])
    .filter(([subpath, file]) => file.endsWith('.js') && !/^\.\/(internal|generated)\//.test(subpath))
    .map(([subpath, file]) => ({
      name: posix.join(name, subpath),
      types: join(ROOT, folder, file.replace(/js$/, 'd.ts')),
      source: posix.join(folder, file.replace('dist/', 'src/').replace(/js$/, 'ts')),
    })),
);
const program = ts.createProgram(
  modules.map(({ types }) => types),
  { module: ts.ModuleKind.NodeNext, lib: ['lib.es2023.d.ts'], types: [] },
);
export const checker = program.getTypeChecker();

/** Each with its `name`, the path of its `source`, and its `exports` as pairs of name and symbol. */
export const ENTRY_POINTS = modules.map(({ name, source, types }) => {
  const symbols = checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(types)));
  const exports = symbols.map((symbol) => [symbol.name, resolveAlias(symbol)]);
  return { name, source, exports: exports.toSorted(([left], [right]) => left.localeCompare(right, 'en')) };
});

export function resolveAlias(symbol) {
  return symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
}

export const isInternal = (node) => ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal');

/** Returns all nodes of a source file, in the order of the text. */
export function readNodes(path) {
  const text = readFileSync(join(ROOT, path), 'utf8');
  return listNodes(ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true));
}

/** Returns a node and its descendants, except for those that are `@internal`. */
export function listNodes(node, nodes = []) {
  if (isInternal(node)) return nodes;
  nodes.push(node);
  ts.forEachChild(node, (child) => void listNodes(child, nodes));
  return nodes;
}

/** Returns the initializer of a constant, without its `as` and `satisfies`. */
export function readConstant(path, name) {
  const declaration = readNodes(path).find(
    (node) => ts.isVariableDeclaration(node) && node.name.text === name,
  );
  return ts.skipOuterExpressions(declaration.initializer);
}

/** Returns the docstring before a node as Markdown, without its tags; empty if there is none. */
export function readDocstring(node) {
  const start = ts.isVariableDeclaration(node) ? node.parent.parent : node;
  const trivia = start.getFullText().slice(0, start.getLeadingTriviaWidth());
  return toMarkdown(trivia.match(/\/\*\*[^]*?\*\//g)?.at(-1) ?? '');
}

export function toMarkdown(docstring) {
  const text = docstring.slice(3, -2).replaceAll(/^ *\* ?/gm, '');
  const [description] = text.split(/(?:^|\s)@(?:example|module|param|returns|see|throws|typeParam)\b/);
  return description.replaceAll(/\{@link\s+([^\s}]+)\s*\}/g, '`$1`').trim();
}

/** @throws Error that names the declaration, so that no row of the reference stays empty. */
export function requireDocstring(node, text = readDocstring(node)) {
  if (text) return text;
  throw new Error(`${node.getSourceFile().fileName}: ${(node.name ?? node).getText()} needs a docstring`);
}
