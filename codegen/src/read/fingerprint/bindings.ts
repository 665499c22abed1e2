/** Finds the code that a name stands for. */
import { isBuiltin } from 'node:module';
import { basename } from 'pathe';
import { ts } from 'ts-morph';
import { getPackageName, isDecoraft } from '../../bundler.js';
import { hasHeader } from '../../emit/source-text.js';

export type Binding =
  /** A global, or an export of Decoraft or Node.js. Only the name counts. */
  | { readonly kind: 'global' | 'decoraft'; readonly name: string }
  /** An export of a module without sources. */
  | { readonly kind: 'opaque'; readonly name: string; readonly specifier: string; readonly importer: string }
  | { readonly kind: 'source'; readonly symbol: ts.Symbol; readonly declarations: readonly ts.Node[] };

/** Receives the imports and exports between a name and its declaration. */
export interface Route {
  readonly files: Set<ts.SourceFile>;
  readonly packages: Set<string>;
}

export class Bindings {
  readonly checker: ts.TypeChecker;
  readonly #isBuiltIn: boolean;
  readonly #modules = new Map<ts.Expression, ts.SourceFile | undefined>();

  /** @param isBuiltIn Whether the machine is part of Decoraft, and imports its layers by path. */
  constructor(checker: ts.TypeChecker, isBuiltIn: boolean) {
    this.checker = checker;
    this.#isBuiltIn = isBuiltIn;
  }

  /** Resolves a name, or an export of a namespace import. Returns `undefined` for other expressions. */
  resolve(node: ts.Node, route?: Route): Binding | undefined {
    if (ts.isIdentifier(node)) return this.follow(this.checker.getSymbolAtLocation(node), node.text, route);
    if (!ts.isPropertyAccessExpression(node) || !ts.isIdentifier(node.expression)) return undefined;
    const owner = this.resolve(node.expression, route)!;
    if (owner.kind !== 'source') return owner.name === '*' ? { ...owner, name: node.name.text } : undefined;
    const file = owner.declarations.find(ts.isSourceFile);
    const symbol = file && this.checker.getSymbolAtLocation(node.name);
    return symbol && this.followExport(file, symbol, route);
  }

  /** Returns `undefined` for a type. */
  followExport({ fileName: importer }: ts.SourceFile, symbol: ts.Symbol, route?: Route): Binding | undefined {
    const { flags, name } =
      symbol.flags & ts.SymbolFlags.Alias ? this.checker.getAliasedSymbol(symbol) : symbol;
    const binding = this.follow(symbol, name, route);
    if (binding.kind !== 'global') return binding;
    // `export *` has led to a module without sources.
    return flags & ts.SymbolFlags.Value
      ? { kind: 'opaque', name: symbol.name, specifier: `./${basename(importer)}`, importer }
      : undefined;
  }

  follow(first: ts.Symbol | undefined, name: string, route?: Route): Binding {
    let binding: Binding = { kind: 'global', name };
    const seen = new Set<ts.Symbol>();
    for (
      let symbol = first;
      symbol && !seen.has(symbol);
      symbol = this.checker.getImmediateAliasedSymbol(symbol)
    ) {
      seen.add(symbol);
      const declarations = (symbol.declarations ?? []).filter(isSource);
      if (declarations.length === 0) break;
      const registered = findRegisteredClass(declarations[0]!);
      if (registered) return this.resolve(registered, route)!;
      if (!(symbol.flags & ts.SymbolFlags.Alias)) return { kind: 'source', symbol, declarations };
      const imported = readImport(declarations[0]!);
      if (imported) binding = this.resolveImport(imported.module, imported.name, route);
      if (binding.kind === 'decoraft') break;
    }
    return binding;
  }

  /** Returns the binding that applies unless the module has sources. */
  resolveImport(module: ts.StringLiteralLike, name: string, route?: Route): Binding {
    const specifier = module.text;
    const importer = module.getSourceFile();
    if (isDecoraft(specifier, this.#isBuiltIn)) {
      route?.packages.add(specifier);
      return { kind: 'decoraft', name };
    }
    if (isBuiltin(specifier)) return { kind: 'global', name: `${specifier.replace('node:', '')}.${name}` };
    if (route) this.#addRoute(module, route);
    return { kind: 'opaque', name, specifier, importer: importer.fileName };
  }

  #addRoute(module: ts.StringLiteralLike, route: Route): void {
    route.packages.add(getPackageName(module.text));
    route.files.add(module.getSourceFile());
    // `export *` leaves no symbol on the way.
    const files = new Set([this.findModule(module)]);
    for (const file of files) {
      if (file) route.files.add(file);
      for (const { exportClause, moduleSpecifier: next } of file?.statements.filter(ts.isExportDeclaration) ??
        []) {
        if (exportClause || !next || !ts.isStringLiteral(next)) continue;
        route.packages.add(getPackageName(next.text));
        files.add(this.findModule(next));
      }
    }
  }

  findModule(specifier: ts.Expression): ts.SourceFile | undefined {
    if (!this.#modules.has(specifier)) {
      const declarations = this.checker.getSymbolAtLocation(specifier)?.declarations;
      this.#modules.set(specifier, declarations?.filter(isSource).find(ts.isSourceFile));
    }
    return this.#modules.get(specifier);
  }
}

/** Whether a declaration is TypeScript that leaves something at run time. */
export function isSource(node: ts.Node): boolean {
  const { fileName, isDeclarationFile } = node.getSourceFile();
  return !isDeclarationFile && /\.[cm]?tsx?$/.test(fileName) && !ts.findAncestor(node, isErased);
}

/** Whether the compiler removes a node. */
export function isErased(node: ts.Node): boolean {
  if (ts.isTypeNode(node)) return !ts.isExpressionWithTypeArguments(node);
  if (ts.isHeritageClause(node)) return node.token === ts.SyntaxKind.ImplementsKeyword;
  if (ts.isFunctionLike(node)) return !(node as ts.FunctionLikeDeclaration).body;
  if (ts.isParameter(node)) return ts.isIdentifier(node.name) && node.name.text === 'this';
  if (
    ts.isInterfaceDeclaration(node) ||
    ts.isTypeAliasDeclaration(node) ||
    ts.isTypeParameterDeclaration(node)
  )
    return true;
  return (
    hasModifier(node, ts.SyntaxKind.DeclareKeyword) ||
    (ts.isPropertyDeclaration(node) && hasModifier(node, ts.SyntaxKind.AbstractKeyword))
  );
}

export function hasModifier(node: ts.Node, kind: ts.SyntaxKind): boolean {
  return ts.canHaveModifiers(node) && node.modifiers?.some((modifier) => modifier.kind === kind) === true;
}

/** Returns the class of a generated export, whose other arguments change with each release. */
function findRegisteredClass(node: ts.Node): ts.Identifier | undefined {
  const call = ts.isVariableDeclaration(node) && hasHeader(node.getSourceFile().text) && node.initializer;
  return call && ts.isCallExpression(call) ? call.arguments.find(ts.isIdentifier) : undefined;
}

function readImport(
  alias: ts.Node,
): { readonly module: ts.StringLiteralLike; readonly name: string } | undefined {
  const statement = ts.findAncestor(
    alias,
    (node) => ts.isImportDeclaration(node) || ts.isExportDeclaration(node),
  );
  const module =
    ts.isImportEqualsDeclaration(alias) && ts.isExternalModuleReference(alias.moduleReference)
      ? alias.moduleReference.expression
      : statement?.moduleSpecifier;
  if (!module || !ts.isStringLiteralLike(module)) return undefined;
  if (ts.isImportOrExportSpecifier(alias)) return { module, name: (alias.propertyName ?? alias.name).text };
  return { module, name: ts.isImportClause(alias) ? 'default' : '*' };
}
