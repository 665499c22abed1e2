/** Reads the top-level statements of a file. Decoraft's `modules/variables.ts` describes their kinds. */
import { ts } from 'ts-morph';
import { isErased } from '../read/fingerprint/bindings.js';
import { isStatic } from '../read/fingerprint/members.js';
import { unwrap } from '../read/fingerprint/syntax.js';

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

/** A top-level statement, or one declaration of a top-level `const`. A node runs each by itself. */
export type Unit = ts.Statement | ts.VariableDeclaration;

/** Returns the unit that contains a node. */
export function findUnit(node: ts.Node): Unit {
  return ts.findAncestor(node, (each) => isTopLevelConstant(each) || ts.isSourceFile(each.parent)) as Unit;
}

function isTopLevelConstant(node: ts.Node): boolean {
  if (!ts.isVariableDeclaration(node)) return false;
  const statement = node.parent.parent;
  return isConstantStatement(statement) && ts.isSourceFile(statement.parent);
}

export function isConstantStatement(node: ts.Node): node is ts.VariableStatement {
  return ts.isVariableStatement(node) && isConstant(node.declarationList);
}

export function readKind(unit: Unit): 'function' | 'enum' | 'computed' | 'effect' {
  if (ts.isEnumDeclaration(unit)) return 'enum';
  if (ts.isVariableStatement(unit) || ts.isImportEqualsDeclaration(unit)) return 'computed';
  const value = findValue(unit);
  if (!value) return 'effect';
  return ts.isFunctionLike(value) ? 'function' : 'computed';
}

/** Returns `undefined` for a statement that declares nothing. */
function findValue(unit: Unit): ts.Node | undefined {
  if (ts.isFunctionDeclaration(unit) || ts.isClassDeclaration(unit)) return unit;
  if (ts.isExportAssignment(unit)) return unwrap(unit.expression);
  return ts.isVariableDeclaration(unit) ? unwrap(unit.initializer ?? unit) : undefined;
}

/** Whether a value takes its name from the variable or property that receives it. */
export function isAnonymous(node: ts.Node): boolean {
  const value = unwrap(node);
  return (ts.isFunctionLike(value) || ts.isClassLike(value)) && !value.name;
}

/** Whether a node is within a class that has a base class. Only the loaded class shows whether it is a machine. */
export function mayBeOfMachine(node: ts.Node): boolean {
  const clauses = ts.findAncestor(node, ts.isClassLike)?.heritageClauses ?? [];
  return clauses.some(({ token }) => token === ts.SyntaxKind.ExtendsKeyword);
}

/** Whether a member is a static field whose value, or private name, the frozen class of a machine would not protect. */
export function isStatefulStatic(member: ts.Node): member is ts.PropertyDeclaration {
  if (!ts.isPropertyDeclaration(member) || !isStatic(member) || isErased(member)) return false;
  if (!mayBeOfMachine(member)) return false;
  if (ts.isPrivateIdentifier(member.name)) return true;
  if (ts.getDecorators(member)?.length) return false;
  const value = member.initializer && unwrap(member.initializer);
  if (!value) return true;
  if (ts.isFunctionLike(value)) return false;
  return ts.isIdentifier(value) || ts.isRegularExpressionLiteral(value) || !ts.isToken(value);
}
