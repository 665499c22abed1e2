import { join } from 'pathe';
import {
  type ExportDeclaration,
  type ImportDeclaration,
  Node,
  type Project,
  type SourceFile,
  SymbolFlags,
  type Type,
  type Symbol as TypeScriptSymbol,
} from 'ts-morph';
import type { RuntimeModel } from '../model.js';
import type { BaseName } from './class-chain.js';
import { CLASS_ENTRIES, withoutAliases } from './types/type-names.js';

const PACKAGE = 'decoraft';
const PUBLIC_MODULES: RuntimeModel = {
  machine: 'decoraft/generated/server',
  service: 'decoraft/generated/server',
  client: 'decoraft/generated/client',
};

/** The layers that declare the base classes, the decorators, `event` and `Unchecked`. */
const DECLARING_LAYERS = [
  'toolkit/state-machine',
  'toolkit/service',
  'toolkit/protocol',
  'features/workflows',
];

/**
 * Recognises imports from Decoraft, under any name and through any module. If the package is not installed,
 * the import specifier decides.
 */
export class DecoraftImports {
  readonly #project: Project;
  /** By directory. */
  readonly #packageRoots = new Map<string, string | undefined>();

  constructor(project: Project) {
    this.#project = project;
  }

  /**
   * Returns the name that `expression` has in Decoraft: `cmd` for `@command` after `import { cmd as command
   * }`.
   */
  findName(expression: Node): string | undefined {
    if (
      Node.isPropertyAccessExpression(expression) &&
      this.#isNamespaceOfDecoraft(expression.getExpression())
    ) {
      return expression.getName();
    }
    const name = Node.isPropertyAccessExpression(expression) ? expression.getNameNode() : expression;
    return Node.isIdentifier(name) ? this.#nameOfSymbol(name.getSymbol()) : undefined;
  }

  /**
   * Returns the Decoraft base class of a type, for classes whose syntax cannot be followed.
   *
   * @param user A file that may import Decoraft. Classes that it imports from there count as Decoraft's,
   *   wherever they are declared.
   */
  baseOfType(type: Type, user: SourceFile): BaseName | undefined {
    const parts = type.isIntersection() ? type.getIntersectionTypes() : [type];
    for (const part of parts) {
      const symbol = part.getSymbol();
      const name = symbol?.getName();
      const isBase = name === 'StateMachine' || name === 'RpcService';
      if (isBase && symbol && (this.#isOfDecoraft(symbol) || this.#isImported(symbol, user))) return name;
      const bases = part.getBaseTypes().map((base) => this.baseOfType(base, user));
      const found = bases.find((base) => base !== undefined);
      if (found) return found;
    }
    return undefined;
  }

  isTable(type: Type): boolean {
    const symbol = type.getNonNullableType().getSymbol();
    return symbol?.getName() === 'Table' && this.#isOfDecoraft(symbol);
  }

  /** Returns the modules that generated code for the classes of a file imports. */
  getRuntimeModules(file: SourceFile): RuntimeModel {
    const importsLayer = file
      .getImportDeclarations()
      .some(
        (declaration) =>
          !CLASS_ENTRIES.has(declaration.getModuleSpecifierValue()) && this.#isFromDecoraft(declaration),
      );
    if (!importsLayer) return PUBLIC_MODULES;
    const root = this.#findPackageRoot(file.getDirectoryPath());
    return {
      machine: `${root}/src/toolkit/state-machine/index.ts`,
      service: `${root}/src/toolkit/service/index.ts`,
      client: `${root}/src/toolkit/client/index.ts`,
    };
  }

  #nameOfSymbol(symbol: TypeScriptSymbol | undefined): string | undefined {
    if (symbol && symbol.getFlags() & SymbolFlags.ClassMember) return undefined;
    for (let hop = symbol; hop; hop = hop.isAlias() ? hop.getImmediatelyAliasedSymbol() : undefined) {
      for (const declaration of hop.getDeclarations()) {
        if (Node.isImportSpecifier(declaration) && this.#isFromDecoraft(declaration.getImportDeclaration())) {
          return declaration.getName();
        }
        if (Node.isExportSpecifier(declaration) && this.#isFromDecoraft(declaration.getExportDeclaration())) {
          return declaration.getName();
        }
        if (!hop.isAlias() && this.#isDeclaredByDecoraft(declaration)) return hop.getName();
      }
    }
    return undefined;
  }

  #isOfDecoraft(symbol: TypeScriptSymbol): boolean {
    return symbol.getDeclarations().some((declaration) => this.#isDeclaredByDecoraft(declaration));
  }

  #isDeclaredByDecoraft(declaration: Node): boolean {
    const isAmbient = declaration
      .getAncestors()
      .some((node) => Node.isModuleDeclaration(node) && node.getName().slice(1, -1) === PACKAGE);
    if (isAmbient) return true;
    const file = declaration.getSourceFile();
    const root = file.isDeclarationFile() ? this.#findPackageRoot(file.getDirectoryPath()) : undefined;
    return (
      root !== undefined &&
      DECLARING_LAYERS.some((layer) => file.getFilePath().startsWith(`${root}/dist/${layer}/`))
    );
  }

  #isFromDecoraft(declaration: ImportDeclaration | ExportDeclaration): boolean {
    const specifier = declaration.getModuleSpecifierValue();
    if (CLASS_ENTRIES.has(specifier ?? '')) return true;
    // Built-in classes import the layers themselves.
    if (!specifier?.startsWith('.')) return false;
    const directory = declaration.getSourceFile().getDirectoryPath();
    const root = this.#findPackageRoot(directory);
    return (
      root !== undefined &&
      DECLARING_LAYERS.some((layer) => join(directory, specifier) === `${root}/src/${layer}/index.js`)
    );
  }

  #isImported({ compilerSymbol }: TypeScriptSymbol, user: SourceFile): boolean {
    return user
      .getImportDeclarations()
      .filter((declaration) => this.#isFromDecoraft(declaration))
      .flatMap((declaration) => declaration.getModuleSpecifierSourceFile()?.getExportSymbols() ?? [])
      .some((exported) => withoutAliases(exported).compilerSymbol === compilerSymbol);
  }

  #isNamespaceOfDecoraft(expression: Node): boolean {
    const declarations = Node.isIdentifier(expression)
      ? (expression.getSymbol()?.getDeclarations() ?? [])
      : [];
    return declarations.some((declaration) => {
      const parent = Node.isNamespaceImport(declaration) ? declaration.getParent().getParent() : undefined;
      return Node.isImportDeclaration(parent) && this.#isFromDecoraft(parent);
    });
  }

  /** Returns the root of the package that contains `directory`, if that package is Decoraft. */
  #findPackageRoot(directory: string): string | undefined {
    if (directory === '' || this.#packageRoots.has(directory)) return this.#packageRoots.get(directory);
    const name = this.#readPackageName(`${directory}/package.json`);
    const parent = directory.slice(0, Math.max(0, directory.lastIndexOf('/')));
    const own = name === PACKAGE ? directory : undefined;
    this.#packageRoots.set(directory, name === undefined ? this.#findPackageRoot(parent) : own);
    return this.#packageRoots.get(directory);
  }

  #readPackageName(path: string): string | undefined {
    const fileSystem = this.#project.getFileSystem();
    if (!fileSystem.fileExistsSync(path)) return undefined;
    try {
      const { name } = JSON.parse(fileSystem.readFileSync(path)) as { readonly name?: unknown };
      return typeof name === 'string' ? name : undefined;
    } catch {
      // Invalid package.json files are not reported here.
      return undefined;
    }
  }
}
