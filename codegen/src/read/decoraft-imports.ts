import { join } from 'pathe';
import {
  type ExportDeclaration,
  type ImportDeclaration,
  Node,
  type SourceFile,
  SymbolFlags,
  type Type,
  type Symbol as TypeScriptSymbol,
} from 'ts-morph';
import type { RuntimeModel } from '../model.js';
import type { BaseName } from './class-chain.js';
import { findDecoraftRoot, isInAmbientDecoraft, isOwnSymbol } from './own-symbols.js';
import { CLASS_ENTRIES, withoutAliases } from './types/type-names.js';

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
      if (isBase && symbol && (isOwnSymbol(symbol.compilerSymbol, name) || this.#isImported(symbol, user)))
        return name;
      const bases = part.getBaseTypes().map((base) => this.baseOfType(base, user));
      const found = bases.find((base) => base !== undefined);
      if (found) return found;
    }
    return undefined;
  }

  isTable(type: Type): boolean {
    return isOwnSymbol(type.getNonNullableType().getSymbol()?.compilerSymbol, 'Table');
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
    const root = findDecoraftRoot(file.getDirectoryPath());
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
        if (!hop.isAlias() && this.#isInDeclaringLayer(declaration)) return hop.getName();
      }
    }
    return undefined;
  }

  /** Other layers have functions with the names of decorators. */
  #isInDeclaringLayer(declaration: Node): boolean {
    if (isInAmbientDecoraft(declaration.compilerNode)) return true;
    const file = declaration.getSourceFile();
    const root = file.isDeclarationFile() ? findDecoraftRoot(file.getDirectoryPath()) : undefined;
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
    const root = findDecoraftRoot(directory);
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
}
