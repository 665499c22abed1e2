/**
 * # Code that needs fewer guards
 *
 * One poll takes longer than a round of `sum += list[i]`. So a *tight loop* polls only once for each *strip* of
 * rounds. Even counting the rounds is costly, so a loop with a counter of its own gets an inner loop instead:
 *
 *     for (let i = 0; i < n; ) { POLL; for (const end = Math.min(n, i + 64); i < end; i++) BODY }
 *
 * A node ends its process if a call ignores the signal for long. So the body must be fast: it has no calls, loops
 * or literals of objects, and computes with numbers. Operators may take any time on strings and bigints, so a strip
 * has a single round unless the variables are numbers.
 */
import { ts } from 'ts-morph';
import { isAssigned, isPropertyName, listOwnNodes } from './syntax.js';

const { SyntaxKind } = ts;
const STRIP_ROUNDS = 64;

const FAST_SYNTAX = new Set([
  SyntaxKind.BinaryExpression,
  SyntaxKind.Block,
  SyntaxKind.ConditionalExpression,
  SyntaxKind.ElementAccessExpression,
  SyntaxKind.ExpressionStatement,
  SyntaxKind.IfStatement,
  SyntaxKind.ParenthesizedExpression,
  SyntaxKind.PostfixUnaryExpression,
  SyntaxKind.PrefixUnaryExpression,
  SyntaxKind.PropertyAccessExpression,
  SyntaxKind.ReturnStatement,
  SyntaxKind.VariableDeclaration,
  SyntaxKind.VariableDeclarationList,
  SyntaxKind.VariableStatement,
]);

/** Operators that pass an operand on, whatever its size. */
const PASSES_ON = /^(?:=|,|&&=?|\|\|=?|\?\?=?)$/;
const ARITHMETIC = /^(?:[-+*/%&|^]|<<|>>>?)=?$/;

export type TightLoop =
  | {
      readonly kind: 'nested';
      readonly condition: ts.Expression;
      /** The start of the inner loop, up to the end of its condition. */
      readonly strip: string;
      /** These must leave both loops. */
      readonly breaks: readonly ts.BreakStatement[];
    }
  | {
      readonly kind: 'counted';
      /** An expression for the length of the next strip. */
      readonly rounds: string;
    };

export function findTightLoop(loop: ts.IterationStatement): TightLoop | undefined {
  // A step of an iterator may take any time.
  if (ts.isForOfStatement(loop) || ts.isForInStatement(loop)) return undefined;
  const body = [loop.statement, ...listOwnNodes(loop.statement)];
  const nodes = listOwnNodes(loop);
  if (!nodes.every(isFast)) return undefined;
  const locals = new Set(body.filter(ts.isVariableDeclaration).map(({ name }) => name.getText()));
  const numbers = findNumbers(nodes, locals);
  if (!numbers) return undefined;
  const head = ts.isForStatement(loop) && readHead(loop);
  const changed = [...locals, ...body.filter(isAssigned).map((node) => node.getText())];
  if (!head || changed.some((name) => head.variables.includes(name) || name.includes('length')))
    return { kind: 'counted', rounds: `${emitAreNumbers(numbers)} ? ${STRIP_ROUNDS} : 1` };

  const { condition, counter } = head;
  const bound = condition.right.getText();
  const operator = condition.operatorToken.getText();
  const far = `${counter} + ${STRIP_ROUNDS}`;
  const near = operator === '<' ? `${counter} + 1` : counter;
  const end = `${emitAreNumbers([bound, ...numbers])} ? (${bound} < ${far} ? ${bound} : ${far}) : ${near}`;
  const strip = `for (const $$end = ${end}; ${counter} ${operator} $$end`;
  return { kind: 'nested', condition, strip, breaks: body.filter(ts.isBreakStatement) };
}

/** Returns the variables that must be numbers for all operators to be fast; `undefined` if that would not do. */
function findNumbers(nodes: readonly ts.Node[], locals: ReadonlySet<string>): readonly string[] | undefined {
  const unaryOperands = nodes.filter(isUnaryArithmetic).flatMap(({ operand }) => listOperands(operand));
  const numbers = unaryOperands.filter(ts.isIdentifier).flatMap(({ text }) => (locals.has(text) ? [] : text));
  for (const computation of nodes.filter(isOutermostComputation)) {
    // One number suffices: JavaScript refuses to mix it with a bigint, and does not compare it as a string.
    const operands = [computation.left, computation.right].flatMap(listOperands);
    const variables = operands.filter(ts.isIdentifier).filter(({ text }) => !locals.has(text));
    const hasNumber = operands.some((node) => ts.isNumericLiteral(node) || isFastCall(node));
    if (variables.length === 0 && !hasNumber) return undefined;
    numbers.push(...variables.map(({ text }) => text));
  }
  return numbers;
}

function emitAreNumbers(values: readonly string[]): string {
  return Array.from(new Set(values), (value) => `typeof ${value} === "number"`).join(' && ') || 'true';
}

/** Accepts `let i = 0; i < n; i++`. The start must be a small literal: at 2 ** 53, a strip would never end. */
function readHead({ condition, incrementor, initializer }: ts.ForStatement) {
  if (!condition || !ts.isBinaryExpression(condition)) return undefined;
  const [, counter] = /^(?:let|var) (\w+) = -?\d{1,9}$/.exec(initializer?.getText() ?? '') ?? [];
  const [, tested, bound] = /^(\w+) <=? (\w+)(?:\.length)?$/.exec(condition.getText()) ?? [];
  if (counter === undefined || tested !== counter || bound === counter) return undefined;
  const increments = [`${counter}++`, `++${counter}`, `${counter} += 1`];
  return increments.includes(incrementor?.getText() ?? '')
    ? { condition, counter, variables: [counter, bound] }
    : undefined;
}

function isFast(node: ts.Node): boolean {
  if (ts.isBreakOrContinueStatement(node)) return !node.label;
  if (ts.isBigIntLiteral(node) || ts.isStringLiteralLike(node)) return false;
  return ts.isToken(node) || FAST_SYNTAX.has(node.kind) || isFastCall(node);
}

function isFastCall(node: ts.Node): boolean {
  return ts.isCallExpression(node) && /^Math\.\w+$|\.charCodeAt$/.test(node.expression.getText());
}

function isComputation(node: ts.Node): node is ts.BinaryExpression {
  return ts.isBinaryExpression(node) && !PASSES_ON.test(node.operatorToken.getText());
}

function isArithmetic(node: ts.Node): node is ts.BinaryExpression {
  return ts.isBinaryExpression(node) && ARITHMETIC.test(node.operatorToken.getText());
}

function isUnaryArithmetic(node: ts.Node): node is ts.PostfixUnaryExpression | ts.PrefixUnaryExpression {
  return ts.isPrefixUnaryExpression(node)
    ? node.operator !== SyntaxKind.ExclamationToken
    : ts.isPostfixUnaryExpression(node);
}

/** A comparison can mix numbers and bigints, so it and each of its sides count separately. */
function isOutermostComputation(node: ts.Node): node is ts.BinaryExpression {
  const parent = ts.findAncestor(node.parent, (each) => !ts.isParenthesizedExpression(each))!;
  return isComputation(node) && !(isArithmetic(node) && isArithmetic(parent));
}

function listOperands(node: ts.Expression): readonly ts.Expression[] {
  if (ts.isParenthesizedExpression(node)) return listOperands(node.expression);
  return isArithmetic(node) ? [node.left, node.right].flatMap(listOperands) : [node];
}

/**
 * Returns the functions such as `const square = (x) => x * x`, which need no guard. They call no other function,
 * and are only called by name. So each round of a loop or of a recursion passes the guard of their caller.
 */
export function findLeafFunctions(statements: readonly ts.Statement[]): readonly ts.Node[] {
  const leaves = new Map<ts.Node, string>();
  const passedOn = new Set<string>();
  const visit = (node: ts.Node): void => {
    ts.forEachChild(node, visit);
    if (!ts.isIdentifier(node) || isPropertyName(node)) return;
    const { parent } = node;
    const isDeclared =
      (ts.isFunctionDeclaration(parent) || ts.isVariableDeclaration(parent)) && parent.name === node;
    if (isDeclared) {
      const value = ts.isFunctionDeclaration(parent) ? parent : withoutNaming(parent.initializer);
      if (value && isLeaf(value)) leaves.set(value, node.text);
    } else if (!ts.isCallExpression(parent) || (parent.expression !== node && !isNaming(parent))) {
      passedOn.add(node.text);
    }
  };
  statements.forEach(visit);
  return [...leaves].filter(([, name]) => !passedOn.has(name)).map(([leaf]) => leaf);
}

function isLeaf(node: ts.Node): boolean {
  const isPlain = ts.isArrowFunction(node) || (ts.isFunctionDeclaration(node) && !node.asteriskToken);
  return isPlain && listOwnNodes(node).every((each) => ts.isParameter(each) || isFast(each));
}

/** The bundler writes `__name(value, "name")`. */
function isNaming(node: ts.CallExpression): boolean {
  return node.expression.getText() === '__name';
}

function withoutNaming(value: ts.Expression | undefined): ts.Expression | undefined {
  return value && ts.isCallExpression(value) && isNaming(value) ? value.arguments[0] : value;
}
