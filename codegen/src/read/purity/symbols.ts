import { type Project, ts } from 'ts-morph';
import { getNodeModule } from './impure-apis.js';
import { getFunction, isIteratorName, isStatic } from './syntax.js';

/** An import from one of Node's modules. */
export interface Import {
  readonly module: string;
  /** `undefined` for the whole module. */
  readonly name: string | undefined;
}

/**
 * Resolves names to symbols. Uses the compiler's own nodes: wrapping every node of all reachable code in
 * ts-morph objects would take longer than the analysis. Caches results, so create a new one when files
 * change.
 */
export class Symbols {
  readonly #project: Project;
  readonly #libraries = new Map<ts.SourceFile, boolean>();

  constructor(project: Project) {
    this.#project = project;
  }

  /** Created on first use: a run without changed files does not need it. */
  get checker(): ts.TypeChecker {
    return this.#project.getTypeChecker().compilerObject;
  }

  /** Returns the declared symbol of a name, with imports and exports resolved as far as possible. */
  find(node: ts.Node): ts.Symbol | undefined {
    const symbol = this.findDirect(node);
    return symbol && this.resolve(symbol);
  }

  /** Returns the symbol in the scope of the name: an alias if it is imported. */
  findDirect(node: ts.Node): ts.Symbol | undefined {
    const { parent } = node;
    if (ts.isShorthandPropertyAssignment(parent) && parent.name === node) {
      return this.checker.getShorthandAssignmentValueSymbol(parent);
    }
    return this.checker.getSymbolAtLocation(node);
  }

  resolve(symbol: ts.Symbol): ts.Symbol {
    return isAlias(symbol) ? this.checker.getAliasedSymbol(symbol) : symbol;
  }

  /** Returns the Node import that a name comes from, directly or through user modules. */
  findImport(symbol: ts.Symbol): Import | undefined {
    for (let hop: ts.Symbol | undefined = symbol; hop && isAlias(hop);) {
      for (const declaration of hop.declarations ?? []) {
        const found = getNodeImport(declaration);
        if (found) return found;
      }
      hop = this.checker.getImmediateAliasedSymbol(hop);
    }
    return undefined;
  }

  /** Whether a symbol is a global of the language, the browser, Node or the user (`declare`). */
  isGlobal(symbol: ts.Symbol): boolean {
    const { declarations = [] } = symbol;
    return declarations.length > 0 && declarations.every((declaration) => this.#isAmbient(declaration));
  }

  /** Whether the standard library or Node declares a symbol. */
  isLibrarySymbol(symbol: ts.Symbol): boolean {
    return (symbol.declarations ?? []).some((declaration) => this.isLibraryFile(declaration.getSourceFile()));
  }

  isLibraryFile(file: ts.SourceFile): boolean {
    let known = this.#libraries.get(file);
    if (known === undefined) {
      known =
        this.#project.getProgram().compilerObject.isSourceFileDefaultLibrary(file) ||
        /\/node_modules\/(?:@types\/(?:node|web|bun|deno)|bun-types)\//.test(file.fileName);
      this.#libraries.set(file, known);
    }
    return known;
  }

  /** Whether a node is in a user file with function bodies. */
  isUserCode(node: ts.Node): boolean {
    const file = node.getSourceFile();
    return !file.isDeclarationFile && !file.fileName.includes('/node_modules/');
  }

  /** Returns the name of the library type that declares a member: `Date` for `getHours`. */
  findOwner(member: ts.Symbol): string | undefined {
    for (const declaration of member.declarations ?? []) {
      const { parent } = declaration;
      if (!ts.isInterfaceDeclaration(parent) && !ts.isClassDeclaration(parent)) continue;
      if (parent.name && this.isLibraryFile(parent.getSourceFile())) return parent.name.text;
    }
    return undefined;
  }

  /**
   * Returns the name of an expression's type if it is a library type, such as `Date` or `Map`; otherwise
   * `undefined`.
   */
  findLibraryType(node: ts.Node): string | undefined {
    const symbol = this.getType(node).getSymbol();
    return symbol && this.isLibrarySymbol(symbol) ? symbol.name : undefined;
  }

  getType(node: ts.Node): ts.Type {
    return this.checker.getNonNullableType(this.checker.getTypeAtLocation(node));
  }

  /** Whether the type of a node rules out objects and functions. */
  isPrimitive(node: ts.Node): boolean {
    return this.isPrimitiveType(this.getType(node));
  }

  isPrimitiveType(written: ts.Type): boolean {
    const type = this.checker.getBaseConstraintOfType(written) ?? written;
    if (type.isUnion()) return type.types.every((option) => this.isPrimitiveType(option));
    if (type.isIntersection()) return type.types.some((part) => this.isPrimitiveType(part));
    const { Any, NonPrimitive, Object, TypeParameter, Unknown } = ts.TypeFlags;
    return (type.flags & (Any | NonPrimitive | Object | TypeParameter | Unknown)) === 0;
  }

  #isAmbient(declaration: ts.Declaration): boolean {
    const file = declaration.getSourceFile();
    if (this.isLibraryFile(file) || isWithinGlobal(declaration)) return true;
    // Declarations of a package are not global: they must be imported.
    if (file.isDeclarationFile && ts.isExternalModule(file)) return false;
    const flags = ts.getCombinedModifierFlags(declaration);
    return (flags & ts.ModifierFlags.Ambient) !== 0 && (flags & ts.ModifierFlags.Export) === 0;
  }
}

export function isAlias(symbol: ts.Symbol): boolean {
  return (symbol.flags & ts.SymbolFlags.Alias) !== 0;
}

function isWithinGlobal(declaration: ts.Declaration): boolean {
  for (let node: ts.Node = declaration; node.parent; node = node.parent) {
    if (ts.isModuleDeclaration(node) && node.name.text === 'global') return true;
  }
  return false;
}

function getNodeImport(declaration: ts.Declaration): Import | undefined {
  const name =
    ts.isImportSpecifier(declaration) || ts.isExportSpecifier(declaration)
      ? (declaration.propertyName ?? declaration.name).text
      : undefined;
  const specifier = findSpecifier(declaration);
  const module = specifier === undefined ? undefined : getNodeModule(specifier.text);
  return module === undefined ? undefined : { module, name: name === 'default' ? undefined : name };
}

/** Returns the module specifier of an import or export. */
export function findSpecifier(declaration: ts.Node): ts.StringLiteral | undefined {
  for (let node: ts.Node | undefined = declaration; node && !ts.isSourceFile(node); node = node.parent) {
    if (ts.isImportDeclaration(node) || ts.isExportDeclaration(node)) {
      return node.moduleSpecifier && ts.isStringLiteral(node.moduleSpecifier)
        ? node.moduleSpecifier
        : undefined;
    }
    if (ts.isImportEqualsDeclaration(node)) {
      const { moduleReference } = node;
      const expression = ts.isExternalModuleReference(moduleReference) && moduleReference.expression;
      return expression && ts.isStringLiteral(expression) ? expression : undefined;
    }
  }
  return undefined;
}

/** Finds references to declarations. Indexes each file once, and resolves names on demand. */
export class References {
  readonly #symbols: Symbols;

  constructor(symbols: Symbols) {
    this.#symbols = symbols;
  }

  /** Returns the references in `file`, without the declaration and imports. */
  find(declaration: ts.NamedDeclaration, file: ts.SourceFile): readonly NameNode[] {
    const { name } = declaration;
    if (!name || !isName(name)) return [];
    const symbol = this.#symbols.findDirect(name);
    if (!symbol) return [];
    const texts = file === declaration.getSourceFile() ? [name.text] : this.#findLocalNames(file, name.text);
    return texts.flatMap((text) =>
      (getIdentifiers(file).get(text) ?? []).filter(
        (node) => node !== name && !isImport(node) && this.#symbols.find(node) === symbol,
      ),
    );
  }

  /** Returns the name, and other names that imports of the file give it. */
  #findLocalNames(file: ts.SourceFile, text: string): readonly string[] {
    const renamed = (getIdentifiers(file).get(text) ?? []).flatMap(({ parent }) =>
      ts.isImportSpecifier(parent) && parent.propertyName ? [parent.name.text] : [],
    );
    return [...new Set([text, ...renamed])];
  }
}

/** Valid as long as the compiler keeps the syntax tree. */
const identifiersByFile = new WeakMap<ts.SourceFile, ReadonlyMap<string, readonly NameNode[]>>();

function getIdentifiers(file: ts.SourceFile): ReadonlyMap<string, readonly NameNode[]> {
  const before = identifiersByFile.get(file);
  if (before) return before;
  const names = new Map<string, NameNode[]>();
  const visit = (node: ts.Node): void => {
    if (isName(node)) {
      const known = names.get(node.text);
      if (known) known.push(node);
      else names.set(node.text, [node]);
    }
    ts.forEachChild(node, visit);
  };
  visit(file);
  identifiersByFile.set(file, names);
  return names;
}

export type NameNode = ts.Identifier | ts.PrivateIdentifier;

function isName(node: ts.Node): node is NameNode {
  return ts.isIdentifier(node) || ts.isPrivateIdentifier(node);
}

function isImport({ parent }: NameNode): boolean {
  return ts.isImportSpecifier(parent) || ts.isImportClause(parent) || ts.isExportSpecifier(parent);
}

/**
 * Names of all functions, accessors and variables that the user declares. Getting the type of a receiver is
 * expensive, so `list.filter(…)` is only resolved if the user declares a `filter`.
 */
export class DeclaredNames {
  readonly #project: Project;
  readonly #symbols: Symbols;
  #cached: FileNames | undefined;

  constructor(project: Project, symbols: Symbols) {
    this.#project = project;
    this.#symbols = symbols;
  }

  has(name: string): boolean {
    return this.#names.names.has(name);
  }

  /** Whether a user class defines `[Symbol.iterator]`. */
  get hasIterators(): boolean {
    return this.#names.hasIterators;
  }

  get #names(): FileNames {
    this.#cached ??= this.#read();
    return this.#cached;
  }

  #read(): FileNames {
    const files = this.#project.getProgram().compilerObject.getSourceFiles();
    const found = files.filter((file) => this.#symbols.isUserCode(file)).map(getNames);
    return {
      names: new Set(found.flatMap(({ names }) => [...names])),
      hasIterators: found.some(({ hasIterators }) => hasIterators),
    };
  }
}

interface FileNames {
  readonly names: ReadonlySet<string>;
  readonly hasIterators: boolean;
}

/** Valid as long as the compiler keeps the syntax tree. */
const namesByFile = new WeakMap<ts.SourceFile, FileNames>();

function getNames(file: ts.SourceFile): FileNames {
  let found = namesByFile.get(file);
  if (!found) {
    found = readNames(file);
    namesByFile.set(file, found);
  }
  return found;
}

function readNames(file: ts.SourceFile): FileNames {
  const names = new Set<string>();
  let hasIterators = false;
  const visit = (node: ts.Node): void => {
    const isElement = ts.isClassElement(node) || ts.isObjectLiteralElement(node) || ts.isTypeElement(node);
    const name = isElement ? node.name : undefined;
    if (name && ts.isComputedPropertyName(name)) hasIterators ||= isIteratorName(name);
    else if (name && hasCode(node)) names.add(name.getText().replaceAll(/^['"]|['"]$/g, ''));
    ts.forEachChild(node, visit);
  };
  visit(file);
  for (const statement of file.statements) readStatement(statement, names);
  return { names, hasIterators };
}

/**
 * Adds names at module level: `import * as` makes them properties. Also adds properties that are assigned to
 * functions.
 */
function readStatement(statement: ts.Statement, names: Set<string>): void {
  if (ts.isVariableStatement(statement)) {
    for (const { name } of statement.declarationList.declarations) {
      if (ts.isIdentifier(name)) names.add(name.text);
    }
  }
  // Covers `export { since as later }` and `export * as clock`; each module may have a default export.
  names.add('default');
  const exported = ts.isExportDeclaration(statement) ? statement.exportClause : undefined;
  if (exported && ts.isNamedExports(exported)) {
    for (const { name } of exported.elements) names.add(name.text);
  } else if (exported) {
    names.add(exported.name.text);
  }
  const isNamed = ts.isFunctionDeclaration(statement) || ts.isClassDeclaration(statement);
  if (isNamed && statement.name) names.add(statement.name.text);
  if (ts.isModuleDeclaration(statement) && statement.body && ts.isModuleBlock(statement.body)) {
    for (const inner of statement.body.statements) readStatement(inner, names);
  }
  const assigned = ts.isExpressionStatement(statement) ? statement.expression : undefined;
  if (assigned && ts.isBinaryExpression(assigned) && ts.isPropertyAccessExpression(assigned.left)) {
    names.add(assigned.left.name.text);
  }
}

/** Whether a member has code, or can hold a function. */
function hasCode(node: ts.Node): boolean {
  if (ts.isMethodSignature(node) || ts.isMethodDeclaration(node) || ts.isAccessor(node)) return true;
  if (ts.isPropertySignature(node)) return node.type !== undefined && ts.isFunctionTypeNode(node.type);
  if (ts.isPropertyDeclaration(node) && isStatic(node)) return true;
  return getFunction(node) !== undefined;
}
