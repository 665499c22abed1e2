import {
  Node,
  type Project,
  type SourceFile,
  ts,
  type Type,
  type TypeNode,
  type Symbol as TypeScriptSymbol,
} from 'ts-morph';
import type { Definition, TypeSource } from '../../type-model.js';
import { isOwnSymbol } from '../own-symbols.js';

/** The entry points with the base classes and the decorators. */
export const CLASS_ENTRIES: ReadonlySet<string> = new Set(['decoraft', 'decoraft/workflows']);

/** Library types that can be sent, and those that are rejected with a specific message. */
export type LibraryType =
  | 'map'
  | 'readonly-map'
  | 'set'
  | 'readonly-set'
  | 'date'
  | 'bytes'
  | 'secret'
  | 'promise'
  | 'function'
  | 'other';

const LIBRARY_TYPES: ReadonlyMap<string, LibraryType> = new Map<string, LibraryType>([
  ['Map', 'map'],
  ['ReadonlyMap', 'readonly-map'],
  ['Set', 'set'],
  ['ReadonlySet', 'readonly-set'],
  ['Date', 'date'],
  ['Uint8Array', 'bytes'],
  ['Promise', 'promise'],
  ['PromiseLike', 'promise'],
  ['Function', 'function'],
]);

/** Distinguishes library types from user types. */
export class Library {
  readonly #project: Project;

  constructor(project: Project) {
    this.#project = project;
  }

  has(symbol: TypeScriptSymbol): boolean {
    const program = this.#project.getProgram().compilerObject;
    return symbol
      .getDeclarations()
      .some((declaration) => program.isSourceFileDefaultLibrary(declaration.getSourceFile().compilerNode));
  }

  /** Returns `undefined` for user types, and for interfaces that only describe data. Node's classes count as library types. */
  findType(symbol: TypeScriptSymbol): LibraryType | undefined {
    // Results of the library's mapped types, such as `Partial` and `Pick`.
    if (symbol.hasFlags(ts.SymbolFlags.TypeLiteral)) return undefined;
    if (isOwnSymbol(symbol.compilerSymbol, 'Secret')) return 'secret';
    const isClass = (symbol.getFlags() & (ts.SymbolFlags.Variable | ts.SymbolFlags.Class)) !== 0;
    if (!this.has(symbol)) return isClass && isFromNode(symbol) ? 'other' : undefined;
    const hasMethods = () =>
      symbol
        .getDeclaredType()
        .getProperties()
        .some((each) => each.hasFlags(ts.SymbolFlags.Method));
    return LIBRARY_TYPES.get(symbol.getName()) ?? (isClass || hasMethods() ? 'other' : undefined);
  }
}

/**
 * Node declares classes such as `Buffer` and `URL` as an interface with a constructor variable, so their
 * values are instances.
 */
function isFromNode(symbol: TypeScriptSymbol): boolean {
  return symbol
    .getDeclarations()
    .some((declaration) => declaration.getSourceFile().getFilePath().includes('/node_modules/@types/node/'));
}

interface PackageName {
  readonly specifier: string;
  readonly exportedName: string;
  readonly path?: string;
}

/** Finds where a named type can be imported from. */
export class Origins {
  readonly #exports = new Map<SourceFile, ReadonlyMap<ts.Symbol, string>>();
  readonly #imports = new Map<SourceFile, ReadonlyMap<ts.Symbol, PackageName>>();

  /**
   * @param symbol Must not be an alias.
   * @param users Files that use the type. If one of them imports it from a package, generated files use the
   *   same specifier.
   */
  find(symbol: TypeScriptSymbol, users: readonly SourceFile[]): Pick<Definition, 'namespaces' | 'origin'> {
    const origin = this.#findOwn(symbol, users);
    const namespace = origin.kind === 'not-exported' && findNamespace(symbol);
    if (!namespace) return { origin, namespaces: [] };
    const outer = this.find(namespace, users);
    return { origin: outer.origin, namespaces: [...outer.namespaces, getDeclaredName(namespace)] };
  }

  #findOwn(symbol: TypeScriptSymbol, users: readonly SourceFile[]): TypeSource {
    for (const user of users) {
      const found = this.#getPackageImports(user).get(symbol.compilerSymbol);
      if (found) return { kind: 'package', ...found };
    }
    const file = symbol.getDeclarations()[0]?.getSourceFile();
    if (!file) return { kind: 'not-exported' };
    const exportedName = this.exportedName(symbol, file);
    if (exportedName !== undefined && !file.isInNodeModules()) {
      return { kind: 'file', path: file.getFilePath(), exportedName };
    }
    return isGlobal(symbol) ? { kind: 'global' } : { kind: 'not-exported' };
  }

  /**
   * Returns the name under which `file` exports `symbol`. Prefers the symbol's own name; uses `default` last.
   */
  exportedName(symbol: TypeScriptSymbol, file: SourceFile): string | undefined {
    let names = this.#exports.get(file);
    if (!names) {
      names = getNames(file.getExportSymbols());
      this.#exports.set(file, names);
    }
    return names.get(symbol.compilerSymbol);
  }

  #getPackageImports(file: SourceFile): ReadonlyMap<ts.Symbol, PackageName> {
    let imports = this.#imports.get(file);
    if (!imports) {
      imports = readPackageImports(file);
      this.#imports.set(file, imports);
    }
    return imports;
  }
}

/** Returns the namespace that exports a symbol. */
function findNamespace(symbol: TypeScriptSymbol): TypeScriptSymbol | undefined {
  const parent = symbol.getDeclarations()[0]?.getFirstAncestor(Node.isModuleDeclaration);
  // Only a name has the symbol that merges all declarations.
  const namespace = parent?.getFirstChildByKind(ts.SyntaxKind.Identifier)?.getSymbol();
  return namespace?.getExport(symbol.getName()) === symbol ? namespace : undefined;
}

/** Returns the declared name: the symbol of a default export is named `default`. */
export function getDeclaredName(symbol: TypeScriptSymbol): string {
  if (symbol.getName() !== 'default') return symbol.getName();
  const declaration = symbol.getDeclarations().find((node) => Node.hasName(node));
  return declaration && Node.hasName(declaration) ? declaration.getName() : symbol.getName();
}

/** Resolves the aliases that imports and exports create. */
export function withoutAliases(symbol: TypeScriptSymbol): TypeScriptSymbol {
  return symbol.isAlias() ? (symbol.getAliasedSymbol() ?? symbol) : symbol;
}

function getNames(exported: readonly TypeScriptSymbol[]): Map<ts.Symbol, string> {
  const names = new Map<ts.Symbol, string>();
  for (const entry of exported) {
    const symbol = withoutAliases(entry);
    const known = names.get(symbol.compilerSymbol);
    const name = entry.getName();
    if (known === undefined || known === 'default' || name === symbol.getName()) {
      names.set(symbol.compilerSymbol, name);
    }
  }
  return names;
}

function readPackageImports(file: SourceFile): ReadonlyMap<ts.Symbol, PackageName> {
  const names = new Map<ts.Symbol, PackageName>();
  for (const declaration of file.getImportDeclarations()) {
    const specifier = declaration.getModuleSpecifierValue();
    if (specifier.startsWith('.') || specifier.startsWith('/')) continue;
    const module = declaration.getModuleSpecifierSourceFile();
    const from =
      module && !module.isInNodeModules() ? { specifier, path: module.getFilePath() } : { specifier };
    // A class inherits signatures from Decoraft without importing their types.
    const isWhole = declaration.getNamespaceImport() !== undefined || CLASS_ENTRIES.has(specifier);
    const all = isWhole && module ? getNames(module.getExportSymbols()) : [];
    for (const [symbol, exportedName] of all) names.set(symbol, { ...from, exportedName });
    const imported = declaration
      .getNamedImports()
      .map((named) => [named.getNameNode(), named.getName()] as const);
    const byDefault = declaration.getDefaultImport();
    for (const [node, exportedName] of byDefault
      ? [...imported, [byDefault, 'default'] as const]
      : imported) {
      const symbol = node.getSymbol();
      if (symbol) names.set(withoutAliases(symbol).compilerSymbol, { ...from, exportedName });
    }
  }
  return names;
}

/** Whether a symbol is declared in a file that is not a module, or with `declare global`. */
function isGlobal(symbol: TypeScriptSymbol): boolean {
  return symbol.getDeclarations().some((declaration) => {
    const scope = declaration.getParent();
    if (Node.isSourceFile(scope)) return !isModuleFile(scope);
    const outer = scope?.getParent();
    return Node.isModuleDeclaration(outer) && outer.hasDeclareKeyword() && outer.getName() === 'global';
  });
}

function isModuleFile(file: SourceFile): boolean {
  return file
    .getStatements()
    .some(
      (statement) =>
        Node.isImportDeclaration(statement) ||
        Node.isExportDeclaration(statement) ||
        Node.isExportAssignment(statement) ||
        (Node.isExportable(statement) && statement.isExported()),
    );
}

/**
 * Returns the node if it denotes exactly the type that the compiler resolved, because it keeps the user's
 * names and order. Inside generic declarations and mapped types it denotes something else; then the result is
 * `undefined`.
 */
export function writtenAs(node: TypeNode | undefined, type: Type): TypeNode | undefined {
  const bare = withoutParentheses(node);
  return bare?.getType().compilerType === type.compilerType ? bare : undefined;
}

/**
 * The same for optional parameters and properties, whose type includes an `undefined` that the user did not
 * write.
 */
export function optionalWrittenAs(node: TypeNode | undefined, type: Type): TypeNode | undefined {
  const bare = withoutParentheses(node);
  const written = bare?.getType();
  if (!written || includesNull(written) !== includesNull(type)) return undefined;
  const isSame = written.getNonNullableType().compilerType === type.getNonNullableType().compilerType;
  return isSame ? bare : undefined;
}

/** Returns the options of a written union. */
export function optionNodes(node: TypeNode | undefined): readonly TypeNode[] {
  return Node.isUnionTypeNode(node) ? node.getTypeNodes() : [];
}

/** Returns the element type of `T[]`, `readonly T[]` or `Array<T>`. */
export function elementNode(node: TypeNode | undefined): TypeNode | undefined {
  if (Node.isArrayTypeNode(node)) return node.getElementTypeNode();
  if (Node.isTypeOperatorTypeNode(node)) return elementNode(withoutParentheses(node.getTypeNode()));
  return argumentNodes(node)[0];
}

/** Returns the type arguments of a written type reference. */
export function argumentNodes(node: TypeNode | undefined): readonly TypeNode[] {
  return Node.isTypeReference(node) ? node.getTypeArguments() : [];
}

/** Returns the element types of a written tuple; for a rest element, its array type. */
export function tupleElementNodes(node: TypeNode | undefined): readonly (TypeNode | undefined)[] {
  if (Node.isTypeOperatorTypeNode(node)) return tupleElementNodes(withoutParentheses(node.getTypeNode()));
  return Node.isTupleTypeNode(node) ? node.getElements().map(getElementNode) : [];
}

function getElementNode(element: TypeNode): TypeNode | undefined {
  if (Node.isNamedTupleMember(element)) return element.getTypeNode();
  if (element.isKind(ts.SyntaxKind.OptionalType) || element.isKind(ts.SyntaxKind.RestType)) {
    return element.getFirstChild((child): child is TypeNode => Node.isTypeNode(child));
  }
  return element;
}

function withoutParentheses(node: TypeNode | undefined): TypeNode | undefined {
  return Node.isParenthesizedTypeNode(node) ? withoutParentheses(node.getTypeNode()) : node;
}

function includesNull(type: Type): boolean {
  return type.isNull() || (type.isUnion() && type.getUnionTypes().some((option) => option.isNull()));
}

/** The name of a type: an alias, interface or enum of the user. */
export interface TypeName {
  readonly symbol: TypeScriptSymbol;
  readonly typeArguments: readonly { readonly type: Type; readonly node: TypeNode | undefined }[];
}

/**
 * Finds the name of a type: as written, otherwise the alias that the compiler kept, otherwise that of the
 * declaration.
 */
export function findName(type: Type, written: TypeNode | undefined, library: Library): TypeName | undefined {
  return nameAsWritten(written, library) ?? nameOfAlias(type, library) ?? nameOfDeclaration(type, library);
}

/** Returns the name in a type reference, if it is a user type. */
export function nameAsWritten(written: TypeNode | undefined, library: Library): TypeName | undefined {
  if (!Node.isTypeReference(written)) return undefined;
  const found = written.getTypeName().getSymbol();
  const symbol = found && withoutAliases(found);
  if (!symbol || !isNameOfType(symbol) || library.has(symbol)) return undefined;
  return {
    symbol,
    typeArguments: argumentNodes(written).map((node) => ({ type: node.getType(), node })),
  };
}

function nameOfAlias(type: Type, library: Library): TypeName | undefined {
  const symbol = type.getAliasSymbol();
  if (!symbol || library.has(symbol)) return undefined;
  return { symbol, typeArguments: toArguments(type.getAliasTypeArguments()) };
}

function nameOfDeclaration(type: Type, library: Library): TypeName | undefined {
  const symbol = type.getSymbol();
  if (!symbol || library.has(symbol) || library.findType(symbol)) return undefined;
  // `typeof Color` is an object with the symbol of the enum.
  const isDeclared =
    (symbol.getFlags() & (type.isObject() ? ts.SymbolFlags.Interface : ts.SymbolFlags.Enum)) !== 0;
  if (!isDeclared || isClassSymbol(symbol)) return undefined;
  return { symbol, typeArguments: toArguments(type.getTypeArguments()) };
}

export function isClassSymbol(symbol: TypeScriptSymbol): boolean {
  return symbol.hasFlags(ts.SymbolFlags.Class);
}

function isNameOfType(symbol: TypeScriptSymbol): boolean {
  const { TypeAlias, Interface, Enum } = ts.SymbolFlags;
  return (symbol.getFlags() & (TypeAlias | Interface | Enum)) !== 0 && !isClassSymbol(symbol);
}

function toArguments(types: readonly Type[]): TypeName['typeArguments'] {
  return types.map((type) => ({ type, node: undefined }));
}

/** Returns the right side of `type X = …`, if it denotes exactly `type`. */
export function aliasedNode(symbol: TypeScriptSymbol, type: Type): TypeNode | undefined {
  const alias = symbol.getDeclarations().find(Node.isTypeAliasDeclaration);
  return writtenAs(alias?.getTypeNode(), type);
}
