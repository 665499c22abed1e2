import { ts } from 'ts-morph';
import { isErased } from '../read/fingerprint/bindings.js';
import { isConstant } from './statements.js';
import { isAssigned } from './syntax.js';

/** Finds the uses of the top-level names of one file. It reads no other file. */
export class TopLevel {
  readonly #checker: ts.TypeChecker;
  readonly #assigned = new Set<string>();

  constructor(file: ts.SourceFile) {
    this.#checker = createChecker(file);
    const visit = (node: ts.Node): void => {
      if (ts.isIdentifier(node) && isAssigned(node) && this.findDeclarations(node).length > 0)
        this.#assigned.add(node.text);
      ts.forEachChild(node, visit);
    };
    visit(file);
  }

  /** Whether the file assigns a top-level name anywhere. JavaScript allows that for a function or class too. */
  isAssigned(name: string): boolean {
    return this.#assigned.has(name);
  }

  /** Returns the declarations of a name that leave a value at run time; none unless they are at the top level. */
  findDeclarations(name: ts.Identifier): readonly ts.Node[] {
    return this.#resolve(name).filter((node) => isAtTopLevel(node) && !ts.findAncestor(node, isOnlyType));
  }

  /** Returns the name of a namespace, for a use of a variable that another block of this namespace exports. */
  findMergedOwner(name: ts.Identifier): string | undefined {
    if (!ts.findAncestor(name, ts.isModuleBlock)) return undefined;
    const block = ts.findAncestor(this.#resolve(name).find(ts.isVariableDeclaration), ts.isModuleBlock);
    if (!block || ts.findAncestor(name, (each) => each === block)) return undefined;
    return block.parent.name.text;
  }

  #resolve(name: ts.Identifier): readonly ts.Declaration[] {
    const symbol = this.#checker.resolveName(
      name.text,
      name,
      ts.SymbolFlags.Value | ts.SymbolFlags.Alias,
      true,
    );
    return symbol?.declarations ?? [];
  }
}

/** Returns a checker that only resolves the names which this file declares. */
export function createChecker(file: ts.SourceFile): ts.TypeChecker {
  const host: ts.CompilerHost = {
    getSourceFile: () => file,
    fileExists: () => false,
    readFile: () => undefined,
    writeFile: () => undefined,
    getDefaultLibFileName: () => '',
    getCurrentDirectory: () => '/',
    getCanonicalFileName: (name) => name,
    useCaseSensitiveFileNames: () => true,
    getNewLine: () => '\n',
  };
  const options = { allowJs: true, noLib: true, noResolve: true, target: ts.ScriptTarget.Latest, types: [] };
  return ts.createProgram([file.fileName], options, host).getTypeChecker();
}

/** Like `isErased`, and includes a namespace of types. */
export function isOnlyType(node: ts.Node): boolean {
  if (isErased(node)) return true;
  if (ts.isImportEqualsDeclaration(node)) return node.isTypeOnly;
  if (ts.isModuleBlock(node)) return node.statements.every(isOnlyType);
  return ts.isModuleDeclaration(node) && (!node.body || isOnlyType(node.body));
}

/** Whether an identifier stands for a variable, and not for a property, a label or the name of a new declaration. */
export function isReference(node: ts.Identifier): boolean {
  const { parent } = node;
  if (ts.isShorthandPropertyAssignment(parent)) return true;
  if (ts.isQualifiedName(parent)) return parent.left === node;
  return !['name', 'propertyName', 'label'].some((role) => Reflect.get(parent, role) === node);
}

/** Whether a list declares variables of the module with `let` or `var`. */
export function declaresAssignables(list: ts.Node): list is ts.VariableDeclarationList {
  return ts.isVariableDeclarationList(list) && !isConstant(list) && isAtTopLevel(list);
}

function isAtTopLevel(node: ts.Node): boolean {
  if (ts.isBindingElement(node)) return isAtTopLevel(node.parent.parent);
  if (ts.isVariableDeclaration(node)) return isAtTopLevel(node.parent);
  if (!ts.isVariableDeclarationList(node))
    return ts.isSourceFile(node.parent) || ts.findAncestor(node, ts.isImportDeclaration) !== undefined;
  if (node.flags & ts.NodeFlags.BlockScoped)
    return ts.isVariableStatement(node.parent) && isAtTopLevel(node.parent);
  return !ts.findAncestor(
    node,
    (each) => ts.isFunctionLike(each) || ts.isClassLike(each) || ts.isModuleBlock(each),
  );
}
