import { ts } from 'ts-morph';

export type ModuleVariable = ts.VariableDeclaration | ts.PropertyDeclaration;

export type Member = ts.PropertyAccessExpression | ts.ElementAccessExpression;

/** Returns the accessed property name; `undefined` if it is computed. */
export function getPropertyName(member: Member): string | undefined {
  if (ts.isPropertyAccessExpression(member)) return member.name.text;
  const { argumentExpression: key } = member;
  return ts.isStringLiteralLike(key) ? key.text : undefined;
}

/** Whether a node exists only at compile time. */
export function isType(node: ts.Node): boolean {
  if (ts.isExpressionWithTypeArguments(node)) return ts.isHeritageClause(node.parent);
  return (
    ts.isTypeNode(node) ||
    ts.isInterfaceDeclaration(node) ||
    ts.isTypeAliasDeclaration(node) ||
    ts.isTypeParameterDeclaration(node)
  );
}

/** Whether an identifier refers to a value, and is not the name of a declaration or property. */
export function isReference(node: ts.Identifier): boolean {
  const { parent } = node;
  if (ts.isPropertyAccessExpression(parent)) return parent.expression === node;
  if (ts.isBindingElement(parent)) return parent.initializer === node;
  if (ts.isPropertyAssignment(parent) || ts.isEnumMember(parent)) return parent.initializer === node;
  if (ts.isVariableDeclaration(parent) || ts.isParameter(parent) || ts.isPropertyDeclaration(parent)) {
    return parent.initializer === node;
  }
  const isName =
    ts.isFunctionLike(parent) || ts.isClassLike(parent)
      ? parent.name === node
      : ts.isLabeledStatement(parent) || ts.isBreakOrContinueStatement(parent) || ts.isMetaProperty(parent);
  return !isName;
}

export function isAsync(node: ts.Node): boolean {
  if (!ts.canHaveModifiers(node)) return false;
  return node.modifiers?.some(({ kind }) => kind === ts.SyntaxKind.AsyncKeyword) ?? false;
}

/** Whether a declaration is `await using file = …`. */
export function isAwaitUsing(list: ts.VariableDeclarationList): boolean {
  return /^await\b/.test(list.getText());
}

/** Whether a class is instantiated, or passed to a function that may do it. */
export function isConstructed(node: ts.Node): boolean {
  const { parent } = node;
  if (ts.isNewExpression(parent)) return parent.expression === node;
  // `build(Counter)` may create an instance.
  return ts.isCallExpression(parent) && parent.expression !== node;
}

/** Whether a variable exists as long as its module: a module variable or static field. */
export function isModuleVariable(declaration: ts.Node): declaration is ModuleVariable {
  if (ts.isPropertyDeclaration(declaration)) return isStatic(declaration);
  if (ts.isBindingElement(declaration)) return false;
  if (!ts.isVariableDeclaration(declaration)) return false;
  const statement = declaration.parent.parent;
  if (!ts.isVariableStatement(statement)) return false;
  return ts.isSourceFile(statement.parent) || ts.isModuleBlock(statement.parent);
}

/** Whether a declaration lies in a namespace such as `Intl`. */
export function isInNamespace(declaration: ts.Node, name: string): boolean {
  const isNamed = (node: ts.Node): boolean => ts.isModuleDeclaration(node) && node.name.text === name;
  return ts.findAncestor(declaration, isNamed) !== undefined;
}

export function isStatic(node: ts.Node): boolean {
  if (!ts.canHaveModifiers(node)) return false;
  return node.modifiers?.some(({ kind }) => kind === ts.SyntaxKind.StaticKeyword) ?? false;
}

export function isConstant(variable: ModuleVariable): boolean {
  if (ts.isPropertyDeclaration(variable)) {
    return (ts.getCombinedModifierFlags(variable) & ts.ModifierFlags.Readonly) !== 0;
  }
  return (ts.getCombinedNodeFlags(variable) & ts.NodeFlags.Const) !== 0;
}

/** Whether a symbol is `[Symbol.iterator]`, whose name in the compiler starts with `__@iterator`. */
export function isIterator({ escapedName }: ts.Symbol): boolean {
  return escapedName.toString().startsWith('__@iterator');
}

/** Whether a name is written as `[Symbol.iterator]`. */
export function isIteratorName({ expression }: ts.ComputedPropertyName): boolean {
  return ts.isPropertyAccessExpression(expression) && expression.name.text === 'iterator';
}

/**
 * Returns the function or field initialiser that contains a node; `undefined` if the node runs when the
 * module loads.
 */
export function getEnclosingCode(node: ts.Node): ts.Node | undefined {
  for (let outer = node.parent; outer; outer = outer.parent) {
    if (ts.isFunctionLike(outer)) return outer;
    if (ts.isPropertyDeclaration(outer) && !isStatic(outer)) return outer;
  }
  return undefined;
}

const leaves = (node: ts.Node): boolean => ts.isReturnStatement(node) || ts.isThrowStatement(node);

/** Whether `later` can run after `earlier`, in one call of the function that contains both. */
export function canRunAfter(earlier: ts.Node, later: ts.Node): boolean {
  const contains = ({ end, pos }: ts.Node): boolean => pos <= later.pos && later.end <= end;
  let inner = earlier;
  let hasLeft = false;
  for (; inner.parent && !contains(inner.parent); inner = inner.parent) {
    const { parent } = inner;
    if (ts.isFunctionLike(parent)) hasLeft = false;
    else hasLeft ||= leaves(parent) || (ts.isBlock(parent) && parent.statements.some(leaves));
  }
  if (hasLeft || !inner.parent) return !hasLeft;
  if (ts.findAncestor(inner.parent, (outer) => ts.isIterationStatement(outer, false))) return true;
  return (
    later.pos >= earlier.end && !(ts.isIfStatement(inner.parent) && inner.parent.thenStatement === inner)
  );
}

export function isMemberOf(parent: ts.Node, node: ts.Node): parent is Member {
  return (
    (ts.isPropertyAccessExpression(parent) || ts.isElementAccessExpression(parent)) &&
    parent.expression === node
  );
}

/** Whether `parent` evaluates to the value of `node`, at least in some cases. */
export function isTransparent(parent: ts.Node, node: ts.Node): boolean {
  if (
    ts.isParenthesizedExpression(parent) ||
    ts.isAsExpression(parent) ||
    ts.isNonNullExpression(parent) ||
    ts.isSatisfiesExpression(parent)
  ) {
    return true;
  }
  if (ts.isConditionalExpression(parent)) return parent.condition !== node;
  if (!ts.isBinaryExpression(parent)) return false;
  const { operatorToken } = parent;
  return (
    operatorToken.kind === ts.SyntaxKind.QuestionQuestionToken ||
    operatorToken.kind === ts.SyntaxKind.BarBarToken
  );
}

/**
 * Returns the expression that writes to `node`: an assignment, also by destructuring, `++`, `--`, `delete` or
 * a loop variable.
 */
export function findAssignment(node: ts.Node): ts.Node | undefined {
  const { parent } = node;
  if (ts.isBinaryExpression(parent)) {
    const { kind } = parent.operatorToken;
    const isAssignment = kind >= ts.SyntaxKind.FirstAssignment && kind <= ts.SyntaxKind.LastAssignment;
    return isAssignment && parent.left === node ? parent : undefined;
  }
  if (ts.isPrefixUnaryExpression(parent) || ts.isPostfixUnaryExpression(parent)) {
    const { operator } = parent;
    const isStep = operator === ts.SyntaxKind.PlusPlusToken || operator === ts.SyntaxKind.MinusMinusToken;
    return isStep ? parent : undefined;
  }
  if (ts.isDeleteExpression(parent)) return parent;
  if (ts.isForOfStatement(parent) || ts.isForInStatement(parent)) {
    return parent.initializer === node ? node : undefined;
  }
  return isWithinPattern(parent, node) ? findAssignment(parent) : undefined;
}

function isWithinPattern(parent: ts.Node, node: ts.Node): boolean {
  if (ts.isPropertyAssignment(parent)) return parent.initializer === node;
  return (
    ts.isArrayLiteralExpression(parent) ||
    ts.isObjectLiteralExpression(parent) ||
    ts.isSpreadElement(parent) ||
    ts.isSpreadAssignment(parent) ||
    ts.isShorthandPropertyAssignment(parent)
  );
}

/** Returns the function that a declaration names. */
export function getFunction(declaration: ts.Node): ts.FunctionLikeDeclaration | undefined {
  if (ts.isFunctionLike(declaration) && 'body' in declaration) {
    return declaration;
  }
  const initializer =
    ts.isVariableDeclaration(declaration) ||
    ts.isPropertyDeclaration(declaration) ||
    ts.isPropertyAssignment(declaration)
      ? declaration.initializer && unwrap(declaration.initializer)
      : undefined;
  return initializer && (ts.isArrowFunction(initializer) || ts.isFunctionExpression(initializer))
    ? initializer
    : undefined;
}

export function getNameNode(expression: ts.Expression): ts.Node {
  const callee = unwrap(expression);
  return ts.isPropertyAccessExpression(callee) ? callee.name : callee;
}

/** Whether `test` returns true for any `this` of a function, including those in its arrow functions. */
export function someThisReference(root: ts.Node, test: (node: ts.Node) => boolean): boolean {
  const visit = (node: ts.Node): boolean => {
    if (node.kind === ts.SyntaxKind.ThisKeyword) return test(node);
    if (ts.isTypeNode(node) || hasOwnThis(node)) return false;
    return ts.forEachChild(node, (child) => visit(child) || undefined) ?? false;
  };
  return ts.forEachChild(root, (child) => visit(child) || undefined) ?? false;
}

export function hasOwnThis(node: ts.Node): boolean {
  return (
    ts.isFunctionDeclaration(node) ||
    ts.isFunctionExpression(node) ||
    ts.isMethodDeclaration(node) ||
    ts.isAccessor(node) ||
    ts.isClassLike(node)
  );
}

/** Removes parentheses, type assertions and the left side of comma expressions. */
export function unwrap(node: ts.Node): ts.Node {
  let inner = node;
  while (
    ts.isParenthesizedExpression(inner) ||
    ts.isAsExpression(inner) ||
    ts.isNonNullExpression(inner) ||
    ts.isSatisfiesExpression(inner) ||
    ts.isTypeAssertionExpression(inner)
  ) {
    inner = inner.expression;
  }
  const isSequence = ts.isBinaryExpression(inner) && inner.operatorToken.kind === ts.SyntaxKind.CommaToken;
  return isSequence ? unwrap((inner as ts.BinaryExpression).right) : inner;
}
