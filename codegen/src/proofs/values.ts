/** Tells the objects that a run has created from those that may be stored. */
import { ts } from 'ts-morph';
import { CHAINING_METHODS, CONTAINER_CLASSES, COPYING_FUNCTIONS, COPYING_METHODS } from './allowed.js';
import type { Facts } from './facts.js';
import { type ReleasedCode, unwrap } from './released-code.js';

const { SyntaxKind } = ts;

/** The expressions that always result in a primitive or a new object. */
const NEW_SYNTAX = new Set([
  SyntaxKind.ArrayLiteralExpression,
  SyntaxKind.DeleteExpression,
  SyntaxKind.FalseKeyword,
  SyntaxKind.NullKeyword,
  SyntaxKind.ObjectLiteralExpression,
  SyntaxKind.PostfixUnaryExpression,
  SyntaxKind.PrefixUnaryExpression,
  SyntaxKind.TemplateExpression,
  SyntaxKind.TrueKeyword,
  SyntaxKind.TypeOfExpression,
  SyntaxKind.VoidExpression,
]);

/** The expressions whose values another one may have; `undefined` if it may have any value. */
type Origins = readonly (ts.Node | undefined)[] | undefined;

/**
 * Whether an expression always results in a primitive, or in an object that the run has created. That object may hold
 * stored ones. It is never a function.
 */
export function isNewValue(code: ReleasedCode, facts: Facts, expression: ts.Node | undefined): boolean {
  const nodes = new Set([expression]);
  for (const node of nodes) {
    const origins = node && listOrigins(code, facts, unwrap(node));
    if (!origins) return false;
    for (const origin of origins) nodes.add(origin);
  }
  return true;
}

function listOrigins(code: ReleasedCode, facts: Facts, node: ts.Node): Origins {
  if (NEW_SYNTAX.has(node.kind) || ts.isLiteralExpression(node)) return [];
  if (isThis(node)) return facts.errorMembers.has(findOwnerOfThis(node)!) ? [] : undefined;
  if (ts.isConditionalExpression(node)) return [node.whenTrue, node.whenFalse];
  if (ts.isBinaryExpression(node)) {
    const operator = node.operatorToken.getText();
    if (operator === '=' || operator === ',') return [node.right];
    return /^(?:&&|\|\||\?\?)=?$/.test(operator) ? [node.left, node.right] : [];
  }
  if (ts.isCallExpression(node) || ts.isNewExpression(node)) return listOriginsOfResult(code, node);
  const meaning = code.resolve(node);
  if (meaning.kind === 'built-in') return meaning.name === 'undefined' ? [] : undefined;
  if (meaning.kind !== 'local') return undefined;
  const { symbol } = meaning;
  return [...symbol.declarations!.flatMap(listInitialValues), ...(facts.variableValues.get(symbol) ?? [])];
}

function listOriginsOfResult(code: ReleasedCode, node: ts.CallExpression | ts.NewExpression): Origins {
  const callee = unwrap(node.expression);
  const meaning = code.resolve(callee);
  if (meaning.kind === 'built-in')
    return (ts.isNewExpression(node) ? CONTAINER_CLASSES : COPYING_FUNCTIONS).test(meaning.name)
      ? []
      : undefined;
  if (meaning.kind !== 'computed' || !ts.isPropertyAccessExpression(callee) || isThis(callee.expression))
    return undefined;
  if (COPYING_METHODS.has(callee.name.text)) return [];
  return CHAINING_METHODS.has(callee.name.text) ? [callee.expression] : undefined;
}

/** A parameter, a pattern, a loop and a `catch` assign values that no expression has. */
function listInitialValues(declaration: ts.Declaration): readonly (ts.Node | undefined)[] {
  if (!ts.isVariableDeclaration(declaration)) return [undefined];
  const owner = declaration.parent.parent;
  if (!ts.isVariableStatement(owner) && !ts.isForStatement(owner)) return [undefined];
  return declaration.initializer ? [declaration.initializer] : [];
}

export const isThis = (node: ts.Node): boolean => node.kind === SyntaxKind.ThisKeyword;

/** Returns the function or the field that decides what a `this` is. */
export function findOwnerOfThis(node: ts.Node): ts.Node | undefined {
  return ts.findAncestor(
    node,
    (each) => ts.isPropertyDeclaration(each) || (ts.isFunctionLike(each) && !ts.isArrowFunction(each)),
  );
}

export function isAssignment(node: ts.Node): node is ts.BinaryExpression {
  if (!ts.isBinaryExpression(node)) return false;
  const { kind } = node.operatorToken;
  return kind >= SyntaxKind.FirstAssignment && kind <= SyntaxKind.LastAssignment;
}
