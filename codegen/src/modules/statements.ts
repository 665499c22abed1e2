/** Reads the top-level statements of a file. Decoraft's `modules/variables.ts` describes their kinds. */
import { ts } from 'ts-morph';
import { isErased } from '../read/fingerprint/bindings.js';
import { isStatic } from '../read/fingerprint/members.js';
import { unwrap } from '../read/fingerprint/syntax.js';
import { isAssigned, listOwnNodes } from './syntax.js';

/** In a package, such a statement follows a class for each decorator of Decoraft. It sets no library up. */
const COMPILED_DECORATOR = /^__decorate\w*\(\[\s*(?:cmd|qry|index|signal|workflow)\b/;
const KEEP_LOADED = /decoraft-keep-loaded: *\S/;

/** Whether the comment before a statement lets all calls share its value, with a reason. */
export function isKeptLoaded(node: ts.Statement): boolean {
  const { text } = node.getSourceFile();
  return (ts.getLeadingCommentRanges(text, node.pos) ?? []).some(({ end, pos }) =>
    KEEP_LOADED.test(text.slice(pos, end)),
  );
}

/** Returns the names that a statement or declaration gives a value. */
export function listBoundNames(node: ts.Node): readonly string[] {
  if (ts.isVariableStatement(node)) return node.declarationList.declarations.flatMap(listBoundNames);
  const { name } = node as Partial<ts.VariableDeclaration>;
  if (!name) return [];
  return 'elements' in name ? [...name.elements].flatMap(listBoundNames) : [name.text];
}

export function isConstant(list: ts.VariableDeclarationList): boolean {
  return (list.flags & ts.NodeFlags.Const) !== 0;
}

export function readKind(node: ts.Statement): 'function' | 'enum' | 'literal' | 'computed' | 'effect' {
  if (ts.isEnumDeclaration(node)) return 'enum';
  if (ts.isImportEqualsDeclaration(node) || COMPILED_DECORATOR.test(node.getText())) return 'literal';
  const values = listValues(node);
  if (!values) return 'effect';
  if (values.every(isStatelessCode)) return 'function';
  return [node, ...listOwnNodes(node)].some(runsCode) ? 'computed' : 'literal';
}

function runsCode(node: ts.Node): boolean {
  if (ts.isCallExpression(node) && node.expression.getText() === 'Object.freeze') return false;
  return (
    ts.isCallLikeExpression(node) || ts.isClassLike(node) || ts.isDeleteExpression(node) || isAssigned(node)
  );
}

/** Returns `undefined` for a statement that declares nothing. */
function listValues(node: ts.Statement): readonly ts.Node[] | undefined {
  if (ts.isFunctionDeclaration(node) || ts.isClassDeclaration(node)) return [node];
  if (ts.isExportAssignment(node)) return [unwrap(node.expression)];
  if (!ts.isVariableStatement(node)) return undefined;
  return node.declarationList.declarations.map((each) => unwrap(each.initializer ?? each));
}

/** Whether a function or class works when it is frozen, and then has nothing that could change. */
function isStatelessCode(node: ts.Node): boolean {
  if (!ts.isClassLike(node)) return ts.isFunctionLike(node);
  const members = node.members.filter((member) => !isErased(member));
  const hasCalls = [node, ...members].some(
    (each) => ts.canHaveDecorators(each) && ts.getDecorators(each)?.length,
  );
  const hasMixin = node.heritageClauses?.some((clause) => listOwnNodes(clause).some(ts.isCallExpression));
  const hasState = members.some(
    (member) => ts.isClassStaticBlockDeclaration(member) || isStatefulStatic(member),
  );
  return !hasCalls && !hasMixin && !hasState;
}

/** Whether a member is a static field whose value, or private name, a frozen class would not protect. */
export function isStatefulStatic(member: ts.Node): member is ts.PropertyDeclaration {
  if (!ts.isPropertyDeclaration(member) || !isStatic(member) || isErased(member)) return false;
  if (ts.isPrivateIdentifier(member.name)) return true;
  if (ts.getDecorators(member)?.length) return false;
  const value = member.initializer && unwrap(member.initializer);
  if (!value) return true;
  if (ts.isFunctionLike(value)) return false;
  return ts.isIdentifier(value) || ts.isRegularExpressionLiteral(value) || !ts.isToken(value);
}
