/** Code that runs when a module loads. It may fill a table that commands read, although none refers to it. */
import { ts } from 'ts-morph';
import { GENERATED_MARK } from '../../emit/source-text.js';
import { type Bindings, isErased } from './bindings.js';
import { isStatic } from './members.js';
import { hasEffects } from './syntax.js';

/** Returns all that may write to a variable while a file and its imports load, in that order. */
export function listLoadSteps(
  file: ts.SourceFile | undefined,
  bindings: Bindings,
  seen = new Set<ts.Node>(),
): readonly ts.Node[] {
  if (!file || seen.has(file) || file.text.startsWith(GENERATED_MARK)) return [];
  seen.add(file);
  const imported = file.statements.flatMap((node) => {
    const isLoaded = ts.isImportDeclaration(node)
      ? node.importClause?.phaseModifier !== ts.SyntaxKind.TypeKeyword
      : ts.isExportDeclaration(node) && !node.isTypeOnly;
    const specifier = (node as ts.ExportDeclaration).moduleSpecifier as ts.StringLiteral | undefined;
    if (!isLoaded || !specifier || bindings.resolveImport(specifier, '*').kind !== 'opaque') return [];
    return listLoadSteps(bindings.findModule(specifier), bindings, seen);
  });
  const own = file.statements.flatMap((node): readonly ts.Node[] => {
    if (ts.isImportDeclaration(node)) return hasEffects(node) ? [node] : [];
    if (ts.isVariableStatement(node)) return node.declarationList.declarations.filter(mayWrite);
    if (!ts.isClassDeclaration(node)) return mayWrite(node) ? [node] : [];
    return ts.getDecorators(node) ? [node] : node.members.filter(isStatic).filter(mayWrite);
  });
  return [...imported, ...own];
}

function mayWrite(node: ts.Node): boolean {
  if (ts.isFunctionLike(node) || isErased(node)) return false;
  const { FirstAssignment, LastAssignment, MinusMinusToken, PlusPlusToken } = ts.SyntaxKind;
  return (
    ts.isCallLikeExpression(node) ||
    ts.isDeleteExpression(node) ||
    [MinusMinusToken, PlusPlusToken].includes((node as ts.PrefixUnaryExpression).operator) ||
    (node.kind >= FirstAssignment && node.kind <= LastAssignment) ||
    ts.forEachChild(node, mayWrite) === true
  );
}

/** Whether a unit holds a value that other code could change. */
export function isMutable(node: ts.Node, checker: ts.TypeChecker): boolean {
  if (ts.isClassDeclaration(node)) return node.members.some((member) => isMutable(member, checker));
  if (!ts.isVariableDeclaration(node) && !(ts.isPropertyDeclaration(node) && isStatic(node)))
    return ts.isModuleDeclaration(node) || ts.isExportAssignment(node);
  const isConstant =
    ts.getCombinedNodeFlags(node) & ts.NodeFlags.Const ||
    ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Readonly;
  const { BigIntLike, BooleanLike, NumberLike, StringLike } = ts.TypeFlags;
  if (!isConstant) return true;
  return (
    !ts.isFunctionLike(node.initializer) &&
    !(checker.getTypeAtLocation(node).flags & (BigIntLike | BooleanLike | NumberLike | StringLike))
  );
}

/** Counts the statements with effects that run before a variable gets its value. */
export function countEarlierEffects(node: ts.VariableDeclaration): number {
  return node.getSourceFile().statements.filter((each) => each.end <= node.pos && hasEffects(each)).length;
}
