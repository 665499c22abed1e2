/** The canonical spelling of syntax. Logs contain hashes of it, so a test pins it across compiler versions. */
import { ts } from 'ts-morph';
import { isErased } from './bindings.js';

const { SyntaxKind } = ts;

/** The numbers of kinds change with the compiler. Later names of a number are markers such as `FirstToken`. */
const KIND_NAMES = new Map(
  Object.entries(SyntaxKind)
    .toReversed()
    .map(([name, kind]) => [kind, name]),
);

const TYPE_TOKENS = new Set([
  SyntaxKind.AbstractKeyword,
  SyntaxKind.ConstKeyword,
  SyntaxKind.DefaultKeyword,
  SyntaxKind.ExclamationToken,
  SyntaxKind.ExportKeyword,
  SyntaxKind.OverrideKeyword,
  SyntaxKind.PrivateKeyword,
  SyntaxKind.ProtectedKeyword,
  SyntaxKind.PublicKeyword,
  SyntaxKind.QuestionToken,
  SyntaxKind.ReadonlyKeyword,
  SyntaxKind.SemicolonClassElement,
]);

/** Whether a node has no effect on the program that runs. */
export function isIgnored(node: ts.Node): boolean {
  return (
    TYPE_TOKENS.has(node.kind) || isErased(node) || (ts.isEmptyStatement(node) && ts.isBlock(node.parent))
  );
}

/** Removes parentheses, assertions of types, and the braces around a single statement. */
export function unwrap(node: ts.Node): ts.Node {
  const isWrapper =
    ts.isParenthesizedExpression(node) ||
    ts.isAssertionExpression(node) ||
    ts.isSatisfiesExpression(node) ||
    ts.isNonNullExpression(node) ||
    ts.isExpressionWithTypeArguments(node);
  if (isWrapper) return unwrap(node.expression);
  const isBranch =
    ts.isBlock(node) && (ts.isIfStatement(node.parent) || ts.isIterationStatement(node.parent, false));
  return isBranch && node.statements.length === 1 ? node.statements[0]! : node;
}

/** Returns the `a` of `a.b[c]().d`. */
export function findRoot(expression: ts.Node): ts.Node {
  const node = unwrap(expression);
  const isChained =
    ts.isPropertyAccessExpression(node) || ts.isElementAccessExpression(node) || ts.isCallExpression(node);
  return isChained ? findRoot(node.expression) : node;
}

/** Returns all that a node says besides its children. */
export function getLabel(node: ts.Node): string {
  const kind = KIND_NAMES.get(node.kind)!;
  // A tag receives the raw text.
  if (ts.isTemplateLiteralToken(node) && ts.findAncestor(node, ts.isTaggedTemplateExpression))
    return `raw ${node.rawText?.replaceAll('\r\n', '\n')}`;
  if (ts.isStringLiteralLike(node)) return `"${node.text}`;
  if (ts.isLiteralExpression(node) || ts.isTemplateLiteralToken(node)) return `${kind} ${node.text}`;
  if (ts.isPrefixUnaryExpression(node) || ts.isPostfixUnaryExpression(node))
    return `${kind} ${ts.tokenToString(node.operator)}`;
  if (ts.isVariableDeclarationList(node)) return node.getFirstToken()!.getText().replace('const', 'let');
  if (ts.isForStatement(node)) return `${kind} ${[node.initializer, node.condition].map(Boolean).join()}`;
  if (ts.isParameterPropertyDeclaration(node, node.parent)) return `${kind} ${node.name.text}`;
  return ts.isOptionalChain(node) ? `${kind} ?` : kind;
}

/** Returns a tree without comments and formatting. All names stay. */
export function spell(wrapped: ts.Node): readonly unknown[] {
  const node = unwrap(wrapped);
  const parts: unknown[] = [ts.isMemberName(node) ? `.${node.text}` : getLabel(node)];
  ts.forEachChild(node, (child) => void parts.push(spell(child)));
  return parts;
}

/** Returns the text of a node that names a property or a label, and not a variable. */
export function getPropertyName(node: ts.Node): string | undefined {
  if (!ts.isMemberName(node) && !ts.isStringLiteral(node) && !ts.isNumericLiteral(node)) return undefined;
  const parent: ts.Node & { label?: ts.Node; name?: ts.Node; propertyName?: ts.Node } = node.parent;
  if (ts.isPrivateIdentifier(node) || parent.label === node || parent.propertyName === node) return node.text;
  const hasProperty = [
    ts.isPropertyAccessExpression,
    ts.isPropertyAssignment,
    ts.isClassElement,
    ts.isEnumMember,
    ts.isMetaProperty,
  ];
  return parent.name === node && hasProperty.some((is) => is(parent)) ? node.text : undefined;
}

/** Returns the declaration at the top level of a file that contains a node. */
export function findTopLevel(node: ts.Node): ts.Node {
  const isTop = (each: ts.Node): boolean =>
    ts.isSourceFile(each.parent) ||
    (ts.isVariableDeclaration(each) &&
      ts.isVariableStatement(each.parent.parent) &&
      isTop(each.parent.parent));
  return ts.findAncestor(node, isTop)!;
}

/** Whether a statement at the top level of a file may change what other statements declare. */
export function hasEffects(node: ts.Statement): boolean {
  if (ts.isImportDeclaration(node)) return !node.importClause;
  return !ts.isVariableStatement(node) && !ts.isDeclarationStatement(node) && !ts.isEmptyStatement(node);
}
