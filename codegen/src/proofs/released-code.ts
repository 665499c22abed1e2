/** Finds what the names in the compiled modules of a release stand for. `modules/linker.ts` has declared them. */
import { findSourceLine, parseLines } from 'decoraft/internal/protocol';
import { ts } from 'ts-morph';
import type { ModuleCode } from '../modules/program.js';
import { toValueName } from '../modules/rewriter.js';
import { isConstant } from '../modules/statements.js';
import { listOwnNodes } from '../modules/syntax.js';
import { createChecker } from '../modules/top-level.js';

export type Meaning = { readonly variable?: readonly [module: string, name: string] } &
  /** A node checks that a top-level `variable` still holds this function or class. */
  (
    | { readonly kind: 'function'; readonly node: ts.FunctionLikeDeclaration }
    | { readonly kind: 'class'; readonly node: ts.ClassLikeDeclaration }
    /** A global, an export of Decoraft or a helper of the compiler, or a member of one, such as `Math.max`. */
    | { readonly kind: 'built-in'; readonly name: string }
    /** Any other top-level variable of the user. */
    | { readonly kind: 'constant' }
    /** A variable or parameter of a function. */
    | { readonly kind: 'local'; readonly symbol: ts.Symbol }
    /** The export of a library, a namespace, or a temporary variable of the compiler. */
    | { readonly kind: 'foreign' }
    /** Any expression that is not a name. */
    | { readonly kind: 'computed' }
  );

interface ParsedModule {
  readonly module: ModuleCode;
  readonly checker: ts.TypeChecker;
  /** The calls of `$$module.statement`, by the variables that they declare. */
  readonly statements: ReadonlyMap<string, ts.CallExpression>;
}

const OWN_VARIABLE = /^\$\$module\.variable\((.*)\)$/;
const TOOLKIT_EXPORT = /^\{ value: require\("decoraft"\)\["(\w+)"\] \}$/;
const FOREIGN: Meaning = { kind: 'foreign' };

export class ReleasedCode {
  readonly #modules: ReadonlyMap<string, ModuleCode>;
  /** By the names of the modules. Only the modules that a method reaches are parsed. */
  readonly #parsed = new Map<string, ParsedModule>();

  constructor(modules: readonly ModuleCode[]) {
    this.#modules = new Map(modules.map((module) => [module.name, module]));
  }

  resolve(expression: ts.Node): Meaning {
    const node = unwrap(expression);
    if (ts.isArrowFunction(node) || ts.isFunctionExpression(node)) return { kind: 'function', node };
    if (ts.isIdentifier(node)) return this.#resolveName(node);
    if (!ts.isPropertyAccessExpression(node)) return { kind: 'computed' };
    const owner = this.resolve(node.expression);
    if (owner.kind !== 'built-in') return { kind: 'computed' };
    if (ts.isIdentifier(node.expression) && owner.name.endsWith('$$'))
      return this.#resolveVariable(node.expression);
    return { kind: 'built-in', name: `${owner.name}.${node.name.text}` };
  }

  /** Returns the meaning of a top-level variable. */
  findVariable(module: string, name: string): Meaning {
    const [kind, , wrapper] = this.#parse(module).statements.get(toValueName(name))?.arguments ?? [];
    const nodes = wrapper ? listOwnNodes(wrapper) : [];
    const node = kind?.getText() === '"function"' && nodes.find(ts.isFunctionLike);
    const variable = [module, name] as const;
    if (node) return { kind: 'function', node: node as ts.FunctionLikeDeclaration, variable };
    const type = nodes.find(ts.isClassLike);
    return type ? { kind: 'class', node: type, variable } : { kind: 'constant', variable };
  }

  findBase(type: ts.ClassLikeDeclaration): Meaning {
    const base = type.heritageClauses?.[0]?.types[0]?.expression;
    // With standard decorators, the compiler writes `extends (_a = Base, …, _a)`.
    let first = base && unwrap(base);
    while (first && ts.isBinaryExpression(first))
      first = first.operatorToken.kind === ts.SyntaxKind.CommaToken ? first.left : first.right;
    return first ? this.resolve(first) : FOREIGN;
  }

  /** Returns the source of a node, such as `src/account.machine.ts:7`. */
  findLine(node: ts.Node): string {
    const file = node.getSourceFile();
    const { module } = this.#getModule(file);
    const { character, line } = file.getLineAndCharacterOfPosition(node.getStart());
    return findSourceLine(parseLines(module), line, character) ?? module.name;
  }

  #resolveName(name: ts.Identifier): Meaning {
    const symbol = this.#findSymbol(name);
    const [declaration, ...others] = symbol?.declarations ?? [];
    const owner = declaration && ts.findAncestor(declaration.parent, ts.isFunctionLike);
    if (!symbol || !declaration || !owner) return { kind: 'built-in', name: name.text };
    if (ts.isClassLike(declaration)) return { kind: 'class', node: declaration };
    const value = ts.isVariableDeclaration(declaration) ? findConstantValue(declaration) : declaration;
    if (value && others.length === 0 && ts.isFunctionLike(value))
      return { kind: 'function', node: value as ts.FunctionLikeDeclaration };
    return isStatementCall(owner.parent) ? FOREIGN : { kind: 'local', symbol };
  }

  #resolveVariable(variable: ts.Identifier): Meaning {
    const declaration = this.#findSymbol(variable)?.valueDeclaration as ts.VariableDeclaration | undefined;
    const text = declaration?.initializer?.getText() ?? '';
    const [, exported] = TOOLKIT_EXPORT.exec(text) ?? [];
    if (exported) return { kind: 'built-in', name: `decoraft.${exported}` };
    const [, names] = OWN_VARIABLE.exec(text) ?? [];
    if (!names) return FOREIGN;
    const [name, module] = JSON.parse(`[${names}]`) as [string, string?];
    return this.findVariable(module ?? this.#getModule(variable.getSourceFile()).module.name, name);
  }

  #findSymbol(name: ts.Identifier): ts.Symbol | undefined {
    const { checker } = this.#getModule(name.getSourceFile());
    return checker.resolveName(name.text, name, ts.SymbolFlags.Value, false);
  }

  #getModule(file: ts.SourceFile): ParsedModule {
    return this.#parsed.get(file.moduleName!)!;
  }

  #parse(name: string): ParsedModule {
    return this.#parsed.getOrInsertComputed(name, () => {
      const module = this.#modules.get(name)!;
      const file = ts.createSourceFile('module.ts', module.code, ts.ScriptTarget.Latest, true);
      file.moduleName = name;
      const statements = new Map<string, ts.CallExpression>();
      for (const call of listOwnNodes(file).filter(isStatementCall))
        for (const variable of (call.arguments[1] as ts.ArrayLiteralExpression).elements)
          statements.set(variable.getText(), call);
      return { module, checker: createChecker(file), statements };
    });
  }
}

function isStatementCall(node: ts.Node): node is ts.CallExpression {
  return ts.isCallExpression(node) && node.expression.getText() === '$$module.statement';
}

/** Returns the initializer of a `const`. */
export function findConstantValue({ initializer, parent }: ts.VariableDeclaration): ts.Node | undefined {
  return initializer && ts.isVariableDeclarationList(parent) && isConstant(parent)
    ? unwrap(initializer)
    : undefined;
}

/** Removes parentheses, and the `0,` with which the compiler calls an imported function without a receiver. */
export function unwrap(node: ts.Node): ts.Node {
  if (ts.isParenthesizedExpression(node)) return unwrap(node.expression);
  const isSequence = ts.isBinaryExpression(node) && node.operatorToken.kind === ts.SyntaxKind.CommaToken;
  return isSequence && ts.isNumericLiteral(node.left) ? unwrap(node.right) : node;
}
