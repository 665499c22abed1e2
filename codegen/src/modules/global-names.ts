/**
 * After `globalThis.SETTINGS = {}`, code may read `SETTINGS` by its bare name. A release has its own `globalThis`, but
 * the engine would look that name up in the process. So such names become properties of the release's global object.
 */
import { ts } from 'ts-morph';
import type { Insertion } from './guards.js';
import { createChecker, isReference } from './top-level.js';

/** The names that the engine, a node or `linker.ts` declares around the code. */
const DECLARED_OUTSIDE =
  /^(?:arguments|require|__filename|__dirname|crypto|performance|structuredClone)$|\$\$/;
const VARIABLES: ts.SymbolFlags = ts.SymbolFlags.Variable | ts.SymbolFlags.Function | ts.SymbolFlags.Class;

export function planGlobalNames(file: ts.SourceFile): readonly Insertion[] {
  const checker = createChecker(file);
  const isUndeclared = (node: ts.Identifier): boolean =>
    isReference(node) &&
    !DECLARED_OUTSIDE.test(node.text) &&
    !isBuiltIn(node.text) &&
    !checker.resolveName(node.text, node, VARIABLES, false);
  const insertions: Insertion[] = [];
  const visit = (node: ts.Node): void => {
    if (ts.isIdentifier(node) && isUndeclared(node))
      insertions.push({ position: node.getStart(), text: emitPrefix(node) });
    ts.forEachChild(node, visit);
  };
  visit(file);
  return insertions;
}

/** A global that code has assigned is enumerable. So are a few built-in ones, which the release's object has too. */
function isBuiltIn(name: string): boolean {
  return Object.getOwnPropertyDescriptor(globalThis, name)?.enumerable === false;
}

function emitPrefix(node: ts.Identifier): string {
  const { parent, text } = node;
  if (ts.isTypeOfExpression(parent)) return '$$module.global.';
  const isShorthand = ts.isShorthandPropertyAssignment(parent) && parent.name === node;
  return `${isShorthand ? `${text}: ` : ''}$$module.globalNames.`;
}
