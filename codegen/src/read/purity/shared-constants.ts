/**
 * Each call has its own copy of a top-level constant, so no use of it makes replicas differ. Two mistakes remain:
 * shallow copies that one call stores share their parts for good, and the state is never identical to a constant.
 */
import { ts } from 'ts-morph';
import type { References, Symbols } from './symbols.js';
import { canRunAfter, getNameNode, isTransparent } from './syntax.js';

const STORING_METHODS = /^(?:set|add|push|unshift|splice|fill|getOrInsert)$/;
const SEARCHING_METHODS = /^(?:has|get|delete|includes|indexOf)$/;

/** Takes all uses of constants by one machine, and returns the wrong ones. */
export function findSharedConstants(
  uses: readonly ts.Node[],
  symbols: Symbols,
  references: References,
): readonly ts.Node[] {
  const copies = uses.filter((use) => isShallowCopy(use, symbols) && isStored(use.parent, references));
  return [
    ...copies.filter((copy) => copies.some((other) => isEarlierCopy(other, copy))),
    ...uses.filter((use) => isComparedWithState(use) && !symbols.isPrimitive(use)),
  ];
}

/** Whether a use has the form `{ ...DEFAULTS }`, and no later property replaces one of its nested objects. */
function isShallowCopy(use: ts.Node, symbols: Symbols): boolean {
  const { parent: spread } = use;
  if (!ts.isSpreadAssignment(spread)) return false;
  const later = spread.parent.properties.filter(({ pos }) => pos > spread.pos);
  return symbols
    .getType(use)
    .getProperties()
    .filter((property) => !later.some(({ name }) => name?.getText() === property.name))
    .some((property) => !symbols.isPrimitiveType(symbols.checker.getTypeOfSymbol(property)));
}

/** Whether a value reaches a field, perhaps within a literal or through a local variable. */
function isStored(node: ts.Node, references: References): boolean {
  const { parent } = node;
  const isInLiteral =
    ts.isObjectLiteralExpression(parent) ||
    ts.isObjectLiteralElementLike(parent) ||
    ts.isArrayLiteralExpression(parent);
  if (isInLiteral || isTransparent(parent, node)) return isStored(parent, references);
  if (ts.isVariableDeclaration(parent))
    return references
      .find(parent, parent.getSourceFile())
      .some((name) => name.pos >= parent.end && isStored(name, references));
  if (ts.isBinaryExpression(parent))
    return isState(parent) && /^[?|&]*=$/.test(parent.operatorToken.getText());
  return ts.isPropertyDeclaration(parent) || callsState(parent, STORING_METHODS);
}

/** In a loop, a copy is also earlier than itself. */
function isEarlierCopy(other: ts.Node, copy: ts.Node): boolean {
  const members = [other, copy].map((node) => ts.findAncestor(node, ts.isClassElement));
  if (other.getText() !== copy.getText() || members.includes(undefined)) return false;
  if (members[0] === members[1]) return canRunAfter(other, copy);
  return other.pos < copy.pos && members.every((member) => ts.isPropertyDeclaration(member!));
}

function isComparedWithState(node: ts.Node): boolean {
  const { parent } = node;
  if (isState(node)) return false;
  if (!ts.isBinaryExpression(parent)) return callsState(parent, SEARCHING_METHODS);
  return /^[=!]==?$/.test(parent.operatorToken.getText()) && [parent.left, parent.right].some(isState);
}

const isState = (node: ts.Node): boolean => node.getText().startsWith('this.');

function callsState(node: ts.Node, methods: RegExp): boolean {
  return ts.isCallExpression(node) && isState(node) && methods.test(getNameNode(node.expression).getText());
}
