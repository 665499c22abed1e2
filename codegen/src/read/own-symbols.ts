/** Recognises the declarations of Decoraft by their origin, because a project may declare the same names. */
import { readFileSync } from 'node:fs';
import { dirname } from 'pathe';
import { ts } from 'ts-morph';

const PACKAGE = 'decoraft';

/** The result of {@link findDecoraftRoot} by directory. */
const roots = new Map<string, string | undefined>();

/** Whether a symbol is Decoraft's type, class or function of this name. */
export function isOwnSymbol(symbol: ts.Symbol | undefined, name: string): boolean {
  return symbol?.name === name && (symbol.declarations ?? []).some(isOwnDeclaration);
}

export function isOwnDeclaration(declaration: ts.Node): boolean {
  if (isInAmbientDecoraft(declaration)) return true;
  const { fileName, isDeclarationFile } = declaration.getSourceFile();
  const root = findDecoraftRoot(dirname(fileName));
  // Only Decoraft's own machines see its sources. The root of its repository has the same name, but no such folder.
  return root !== undefined && (isDeclarationFile || fileName.startsWith(`${root}/src/`));
}

/** Whether a node lies within `declare module 'decoraft'`, or such a block for another entry point. */
export function isInAmbientDecoraft(node: ts.Node): boolean {
  return ts.findAncestor(node, isAmbientDecoraft) !== undefined;
}

function isAmbientDecoraft(node: ts.Node): boolean {
  return (
    ts.isModuleDeclaration(node) && ts.isStringLiteral(node.name) && node.name.text.split('/')[0] === PACKAGE
  );
}

/** Returns the root of the package that contains `directory`, if that package is Decoraft. */
export function findDecoraftRoot(directory: string): string | undefined {
  return roots.getOrInsertComputed(directory, () => {
    const name = directory.endsWith(`/node_modules/${PACKAGE}`) ? PACKAGE : readPackageName(directory);
    if (name !== undefined) return name === PACKAGE ? directory : undefined;
    return dirname(directory) === directory ? undefined : findDecoraftRoot(dirname(directory));
  });
}

function readPackageName(directory: string): string | undefined {
  try {
    const { name } = JSON.parse(readFileSync(`${directory}/package.json`, 'utf8')) as {
      readonly name?: unknown;
    };
    return typeof name === 'string' ? name : undefined;
  } catch {
    // Most directories have no such file, and an invalid one is not reported here.
    return undefined;
  }
}
