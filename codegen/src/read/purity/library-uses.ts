/** Finds the uses of packages, and the comments that keep them loaded. `check/library-checks.ts` judges them. */
import { ts } from 'ts-morph';
import type { KeepLoadedModel, LibraryUseModel } from '../../model.js';
import { isKeptLoaded } from '../../modules/statements.js';
import type { LocateNode } from '../positions.js';
import type { Comment } from './comments.js';
import { getNodeModule } from './impure-apis.js';
import { findSpecifier, isAlias, type Symbols } from './symbols.js';
import { isConstant } from './syntax.js';

const NOT_A_LIBRARY = /^(?:\.|@?decoraft(?:\/|$))/;

export interface LibraryUse extends Pick<LibraryUseModel, 'exported' | 'importer' | 'specifier'> {
  /** The imported name with its members, such as `_.uniqueId`. */
  readonly node: ts.Node;
}

/** Returns the use that starts at a name, if that comes from a package, directly or through re-exports. */
export function findLibraryUse(name: ts.Identifier, symbols: Symbols): LibraryUse | undefined {
  const imported = findPackageImport(name, symbols);
  if (!imported) return undefined;
  const { declaration, specifier } = imported;
  const names = listImportedNames(declaration);
  let node: ts.Node = name;
  for (; ts.isPropertyAccessExpression(node.parent); node = node.parent) names.push(node.parent.name.text);
  const importer = declaration.getSourceFile().fileName;
  return { node, specifier, importer, exported: names[0] };
}

function findPackageImport(name: ts.Identifier, symbols: Symbols) {
  let symbol = symbols.findDirect(name);
  for (; symbol && isAlias(symbol); symbol = symbols.checker.getImmediateAliasedSymbol(symbol)) {
    const declaration = symbol.declarations?.find((each) => symbols.isUserCode(each));
    if (!declaration) return undefined;
    const specifier = findSpecifier(declaration);
    if (specifier && isPackage(specifier, symbols)) return { declaration, specifier: specifier.text };
  }
  return undefined;
}

function isPackage(specifier: ts.StringLiteral, symbols: Symbols): boolean {
  if (NOT_A_LIBRARY.test(specifier.text) || getNodeModule(specifier.text) !== undefined) return false;
  // An alias such as `@/rates` leads to a file of the user.
  const file = symbols.findDirect(specifier)?.valueDeclaration;
  return !file || !symbols.isUserCode(file);
}

/** Returns none for a namespace. */
function listImportedNames(declaration: ts.Node): string[] {
  if (ts.isImportOrExportSpecifier(declaration)) return [(declaration.propertyName ?? declaration.name).text];
  return ts.isImportClause(declaration) ? ['default'] : [];
}

/** Whether a declaration is a constant such as `ms('1h')`, which is computed once for all calls. */
export function isComputedOnce(declaration: ts.Node, symbols: Symbols): boolean {
  return ts.isVariableDeclaration(declaration) && isConstant(declaration) && symbols.isPrimitive(declaration);
}

export function isKeptValue(declaration: ts.Node): boolean {
  return ts.isVariableDeclaration(declaration) && isKeptLoaded(declaration.parent.parent);
}

export function readKeepLoaded(comment: Comment, symbols: Symbols, locate: LocateNode): KeepLoadedModel {
  const { at, file, text } = comment;
  const position = locate(file, at);
  if (!/^: *\S/.test(text)) return { position, fault: 'no-reason' };
  const statement = file.statements.find((each) => each.pos <= at && at < each.getStart());
  if (!statement || !isKeptLoaded(statement)) return { position, fault: 'misplaced' };
  if (ts.isVariableStatement(statement) && statement.declarationList.declarations.every(isConstant))
    return { position };
  const specifier = findSpecifier(statement);
  const isLoaded = !ts.isImportDeclaration(statement) || statement.importClause?.phaseModifier === undefined;
  return specifier && isLoaded && isPackage(specifier, symbols)
    ? { position, specifier: specifier.text }
    : { position, fault: 'misplaced' };
}
