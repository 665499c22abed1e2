/** Finds the steps that the code of a workflow does not run exactly once. */
import { type ClassMemberTypes, Node, ts, type Type } from 'ts-morph';
import { isOwnSymbol } from './own-symbols.js';

const JUMPS = new Set([
  ts.SyntaxKind.ReturnStatement,
  ts.SyntaxKind.ThrowStatement,
  ts.SyntaxKind.BreakStatement,
  ts.SyntaxKind.ContinueStatement,
]);

const DEAD_ENDS = new Set([
  ts.SyntaxKind.ExpressionStatement,
  ts.SyntaxKind.VoidExpression,
  ts.SyntaxKind.IfStatement,
  ts.SyntaxKind.WhileStatement,
  ts.SyntaxKind.PrefixUnaryExpression,
  ts.SyntaxKind.TemplateSpan,
]);

/** Finds steps without `yield*`, which would silently do nothing. */
export function findUnusedSteps(member: ClassMemberTypes): readonly Node[] {
  return member
    .getDescendantsOfKind(ts.SyntaxKind.CallExpression)
    .filter((call) => isSteps(call.getType()) && !mayRun(call, member));
}

/** Also accepts a list of steps. */
function isSteps(type: Type): boolean {
  const item = type.getArrayElementType() ?? type;
  if (isOwnSymbol(item.compilerType.getSymbol(), 'CallStep')) return true;
  const [yielded] = item.getTypeArguments();
  return (
    yielded?.getUnionTypes().some((option) => isOwnSymbol(option.compilerType.getSymbol(), 'Fork')) === true
  );
}

/** Whether steps may reach a `yield*`: they are neither dropped, nor taken for their result. */
function mayRun(node: Node, member: Node): boolean {
  const parent = node.getParentOrThrow();
  if (Node.isVariableDeclaration(parent) && Node.isIdentifier(parent.getNameNode())) {
    const uses = member
      .getDescendantsOfKind(ts.SyntaxKind.Identifier)
      .filter((each) => each.getText() === parent.getName() && each.getPos() >= parent.getEnd());
    return uses.some((use) => mayRun(use, member));
  }
  if (Node.isYieldExpression(parent)) return parent.isGenerator();
  if (Node.isReturnStatement(parent)) return !isInGenerator(parent);
  if (Node.isArrowFunction(parent))
    return !parent
      .getParentIfKind(ts.SyntaxKind.CallExpression)
      ?.getExpression()
      .getText()
      .endsWith('.forEach');
  if (Node.isConditionalExpression(parent)) return node !== parent.getCondition() && mayRun(parent, member);
  if (Node.isParenthesizedExpression(parent)) return mayRun(parent, member);
  if (!Node.isBinaryExpression(parent)) return !DEAD_ENDS.has(parent.getKind());
  const operator = parent.getOperatorToken().getText();
  return operator === '=' || (['&&', '||', '??'].includes(operator) && mayRun(parent, member));
}

function isInGenerator(node: Node): boolean {
  const owner = node.getFirstAncestor((each) => ts.isFunctionLike(each.compilerNode));
  return Node.isGeneratorable(owner) && owner.isGenerator();
}

/**
 * Finds each use of a constant whose generator may have ended already, so that `yield*` returns `undefined`.
 * A node cannot notice that for the generator of a function or a #method.
 */
export function findRepeatedSteps(member: ClassMemberTypes): readonly Node[] {
  const uses = member.getDescendantsOfKind(ts.SyntaxKind.Identifier).filter(isRun);
  return uses.filter((use, at) => {
    const symbol = use.getSymbol();
    const declaration = symbol?.getValueDeclaration();
    if (!declaration || !isSteps(use.getType())) return false;
    // Such a variable may receive a new generator between its uses.
    if (ts.getCombinedNodeFlags(declaration.compilerNode) & ts.NodeFlags.Let) return false;
    const loop = use.getFirstAncestor((each) => ts.isIterationStatement(each.compilerNode, false));
    if (loop && !declaration.getAncestors().includes(loop) && !jumpsWithin(use, loop)) return true;
    return uses.slice(0, at).some((earlier) => earlier.getSymbol() === symbol && mayRunBoth(earlier, use));
  });
}

/** Whether a node is the operand of `yield*`, or a listed part of `all` or `race`. */
function isRun(node: Node): boolean {
  const parent = node.getParent();
  if (!Node.isArrayLiteralExpression(parent)) return Node.isYieldExpression(parent);
  const callee = parent.getParentIfKind(ts.SyntaxKind.CallExpression)?.getExpression().getText();
  return callee === 'this.all' || callee === 'this.race';
}

function mayRunBoth(first: Node, second: Node): boolean {
  const outer = new Set(second.getAncestors());
  const common = first.getFirstAncestorOrThrow((each) => outer.has(each));
  if (Node.isIfStatement(common)) return first.getEnd() <= common.getExpression().getEnd();
  if (Node.isConditionalExpression(common)) return first.getEnd() <= common.getCondition().getEnd();
  return Node.isTryStatement(common) || !jumpsWithin(first, common);
}

/** Whether a jump follows a node before the end of `outer`. */
function jumpsWithin(node: Node, outer: Node): boolean {
  const ancestors = node.getAncestors();
  return ancestors.slice(0, ancestors.indexOf(outer)).some((each) => {
    const last = Node.isStatemented(each) ? each.getStatements().at(-1) : each;
    return last !== undefined && JUMPS.has(last.getKind());
  });
}
