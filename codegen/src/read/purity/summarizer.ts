import { ts } from 'ts-morph';
import type { ImpurityKind } from '../../model.js';
import {
  getVariableDeclaration,
  getVerdict,
  type GlobalPath,
  type GlobalPaths,
  isNamespace,
  METHOD_NAMES,
  getMethodVerdict,
} from './impure-apis.js';
import { findLibraryUse, type LibraryUse } from './library-uses.js';
import { changesFirstArgument } from './mutations.js';
import { type DeclaredNames, isAlias, type Symbols } from './symbols.js';
import {
  findAssignment,
  getFunction,
  getPropertyName,
  hasOwnThis,
  isAsync,
  isAwaitUsing,
  isConstant,
  isConstructed,
  isIterator,
  isModuleVariable,
  isReference,
  isStatic,
  isType,
  type Member,
  type ModuleVariable,
  unwrap,
} from './syntax.js';
import { usesZoneRules } from './zone-rules.js';

/**
 * Impure expressions and references of a piece of code. Does not depend on the caller, so it is computed
 * once.
 */
export interface Summary {
  readonly impurities: readonly ImpureExpression[];
  readonly references: readonly CodeReference[];
  readonly libraryUses: readonly LibraryUse[];
}

/** An expression that may differ between replicas. */
export interface ImpureExpression {
  readonly kind: ImpurityKind;
  readonly node: ts.Node;
}

/** User code that a piece of code refers to and may run. */
export type CodeReference =
  /** `this.name`, resolved in the class of the instance. */
  | { readonly kind: 'own'; readonly name: string; readonly node: ts.Node }
  /** `super.name`, resolved in the base classes of the class that contains the code. */
  | { readonly kind: 'super'; readonly name: string; readonly node: ts.Node }
  /** A function, method or accessor of the user. */
  | { readonly kind: 'function'; readonly target: ts.FunctionLikeDeclaration; readonly node: ts.Node }
  /** A user class that is instantiated. */
  | { readonly kind: 'class'; readonly target: ts.ClassLikeDeclaration; readonly node: ts.Node }
  /** A module variable or static field. */
  | { readonly kind: 'variable'; readonly target: ModuleVariable; readonly node: ts.Node };

/** Summarises pieces of code, and caches the results. */
export class Summarizer {
  readonly #symbols: Symbols;
  readonly #paths: GlobalPaths;
  readonly #names: DeclaredNames;
  readonly #summaries = new Map<ts.Node, Summary>();

  constructor(symbols: Symbols, paths: GlobalPaths, names: DeclaredNames) {
    this.#symbols = symbols;
    this.#paths = paths;
    this.#names = names;
  }

  summarize(code: ts.Node): Summary {
    let summary = this.#summaries.get(code);
    if (!summary) {
      const walker = new CodeWalker(this.#symbols, this.#paths, this.#names);
      walker.enter(code);
      summary = {
        impurities: walker.impurities,
        references: walker.references,
        libraryUses: walker.libraryUses,
      };
      this.#summaries.set(code, summary);
    }
    return summary;
  }
}

/** Walks a piece of code, including nested functions, which are assumed to be called. */
class CodeWalker {
  readonly impurities: ImpureExpression[] = [];
  readonly references: CodeReference[] = [];
  readonly libraryUses: LibraryUse[] = [];
  readonly #symbols: Symbols;
  readonly #paths: GlobalPaths;
  readonly #names: DeclaredNames;
  /** Depth of nested functions with their own `this`. */
  #thisDepth = 0;

  constructor(symbols: Symbols, paths: GlobalPaths, names: DeclaredNames) {
    this.#symbols = symbols;
    this.#paths = paths;
    this.#names = names;
  }

  enter(code: ts.Node): void {
    // In static members `this` is the class, which the compiler resolves.
    if (isStatic(code)) this.#thisDepth++;
    if (ts.isFunctionLike(code)) {
      for (const parameter of code.parameters) this.#visit(parameter);
      if ('body' in code && code.body) this.#visit(code.body);
    } else {
      this.#visit(code);
    }
  }

  readonly #visit = (node: ts.Node): void => {
    if (isType(node) || ts.isDecorator(node)) return;
    if (hasOwnThis(node)) {
      this.#thisDepth++;
      this.#visitFunction(node);
      this.#thisDepth--;
    } else {
      this.#visitNode(node);
    }
  };

  /** Reports an async function by its first `await`, or by itself if it has none. */
  #visitFunction(node: ts.Node): void {
    const before = this.impurities.length;
    this.#visitChildren(node);
    const reported = this.impurities.slice(before).some(({ kind }) => kind === 'await');
    if (isAsync(node) && !reported) this.#report('await', node);
  }

  #visitNode(node: ts.Node): void {
    switch (node.kind) {
      case ts.SyntaxKind.Identifier:
        return this.#visitIdentifier(node as ts.Identifier);
      case ts.SyntaxKind.PropertyAccessExpression:
      case ts.SyntaxKind.ElementAccessExpression:
        return this.#visitMember(node as Member);
      case ts.SyntaxKind.CallExpression:
        return this.#visitCall(node as ts.CallExpression);
      case ts.SyntaxKind.NewExpression:
        return this.#visitConstruction(node as ts.NewExpression);
      case ts.SyntaxKind.ArrowFunction:
        return this.#visitFunction(node);
      case ts.SyntaxKind.VariableDeclaration:
        return this.#visitVariable(node as ts.VariableDeclaration);
      case ts.SyntaxKind.BinaryExpression:
        return this.#visitBinary(node as ts.BinaryExpression);
      case ts.SyntaxKind.TypeOfExpression:
        return this.#visitTypeOf(node as ts.TypeOfExpression);
      default:
        this.#checkSyntax(node);
        return this.#visitChildren(node);
    }
  }

  #checkSyntax(node: ts.Node): void {
    const isWaiting =
      ts.isAwaitExpression(node) ||
      (ts.isForOfStatement(node) && node.awaitModifier !== undefined) ||
      (ts.isVariableDeclarationList(node) && isAwaitUsing(node));
    if (isWaiting) this.#report('await', node);
    if (ts.isMetaProperty(node) && node.keywordToken === ts.SyntaxKind.ImportKeyword) {
      this.#report('environment', node);
    }
    const kind = getOperatorImpurity(node, this.#symbols) ?? getStringConversionImpurity(node, this.#symbols);
    if (kind) this.#report(kind, ts.isTemplateSpan(node) ? node.expression : node);
    if (ts.isForOfStatement(node) || ts.isSpreadElement(node)) this.#followIterator(node.expression);
  }

  #visitChildren(node: ts.Node): void {
    ts.forEachChild(node, this.#visit);
  }

  #visitIdentifier(node: ts.Identifier): void {
    if (!isReference(node)) return;
    const path = this.#paths.find(node);
    if (path) return void this.#reportGlobal(path, node);
    const use = findLibraryUse(node, this.#symbols);
    if (use) return void this.libraryUses.push(use);
    const symbol = this.#symbols.find(node);
    if (symbol) this.#followSymbol(symbol, node);
  }

  #visitMember(node: Member): void {
    const path = this.#paths.find(node);
    if (path && this.#reportGlobal(path, node)) return;
    if (ts.isElementAccessExpression(node)) this.#visit(node.argumentExpression);
    const owner = unwrap(node.expression);
    const name = getPropertyName(node);
    if (owner.kind === ts.SyntaxKind.ThisKeyword || owner.kind === ts.SyntaxKind.SuperKeyword) {
      const kind = owner.kind === ts.SyntaxKind.ThisKeyword ? 'own' : 'super';
      if (name !== undefined && this.#thisDepth === 0) return void this.references.push({ kind, name, node });
    }
    if (!path) this.#resolveMember(node, name);
    // A module such as `node:crypto` is impure as a whole, but this code only takes a pure member of it.
    if (path?.module !== undefined && path.names.length === 1 && ts.isIdentifier(owner)) return;
    this.#visit(node.expression);
  }

  /** Resolves a member by the type of its receiver. */
  #resolveMember(node: Member, name: string | undefined): void {
    if (name === undefined || !(METHOD_NAMES.has(name) || this.#names.has(name))) return;
    const symbol = this.#symbols.find(
      ts.isPropertyAccessExpression(node) ? node.name : node.argumentExpression,
    );
    if (!symbol) return;
    if (!METHOD_NAMES.has(name) || !this.#symbols.isLibrarySymbol(symbol))
      return this.#followSymbol(symbol, node);
    const owner = this.#symbols.findOwner(symbol);
    const verdict = owner === undefined ? undefined : getMethodVerdict(owner, name);
    if (verdict) this.#report(verdict.kind, node);
  }

  #visitCall(node: ts.CallExpression): void {
    const { expression: callee } = node;
    if (callee.kind === ts.SyntaxKind.ImportKeyword) this.#report('io', node);
    if (callee.kind === ts.SyntaxKind.SuperKeyword) return node.arguments.forEach(this.#visit);
    const path = this.#paths.find(callee);
    if (path && isExactPower(path, node, this.#symbols)) return node.arguments.forEach(this.#visit);
    if (path && isClockCall(path, node)) this.#report('clock', node);
    const [target] = node.arguments;
    if (target && changesFirstArgument(node) && this.#paths.find(target)) this.#report('global', node);
    const text = getStringConversionImpurity(node, this.#symbols);
    if (text) this.#report(text, node);
    if (isUnstableSort(node, this.#symbols)) this.#report('order', node);
    if (usesZoneRules(node, this.#symbols)) this.#report('locale', node);
    this.#visit(callee);
    node.arguments.forEach(this.#visit);
    if (this.#isForeignPromise(node, path)) this.#report('await', callee);
  }

  /** Whether a function of a package returns a promise. The bodies of such functions are not read. */
  #isForeignPromise(node: ts.CallExpression, path: GlobalPath | undefined): boolean {
    // Library functions are reported by their name.
    if (path) return getVerdict(path)?.kind === 'io' && this.#symbols.findLibraryType(node) === 'Promise';
    const callee = unwrap(node.expression);
    const declaration = this.#findCallee(callee)?.valueDeclaration;
    if (!declaration || this.#symbols.isLibraryFile(declaration.getSourceFile())) return false;
    if (this.#symbols.isUserCode(declaration) && getFunction(declaration)?.body) return false;
    return this.#symbols.findLibraryType(node) === 'Promise';
  }

  /** Returns the called function, if it may belong to the user or a package. */
  #findCallee(callee: ts.Node): ts.Symbol | undefined {
    if (ts.isIdentifier(callee)) return this.#symbols.find(callee);
    if (!ts.isPropertyAccessExpression(callee)) return undefined;
    const isKnown = this.#names.has(callee.name.text) || this.#isImported(callee.expression);
    return isKnown ? this.#symbols.find(callee.name) : undefined;
  }

  #isImported(written: ts.Expression): boolean {
    const node = unwrap(written);
    if (ts.isPropertyAccessExpression(node) || ts.isCallExpression(node) || ts.isNewExpression(node)) {
      return this.#isImported(node.expression);
    }
    const symbol = ts.isIdentifier(node) ? this.#symbols.findDirect(node) : undefined;
    return symbol !== undefined && isAlias(symbol);
  }

  #visitConstruction(node: ts.NewExpression): void {
    const path = this.#paths.find(node.expression);
    if (path && isCurrentDate(path, node)) this.#report('clock', node);
    if (usesZoneRules(node, this.#symbols)) this.#report('locale', node);
    if (path && getVerdict(path) === undefined) return node.arguments?.forEach(this.#visit);
    this.#visitChildren(node);
  }

  /** Skips `const now = Date.now`, which is reported where `now` is called. */
  #visitVariable(node: ts.VariableDeclaration): void {
    const { initializer, name } = node;
    if (ts.isIdentifier(name) && this.#paths.isAlias(node)) return;
    if (!initializer || !ts.isObjectBindingPattern(name)) return this.#visitChildren(node);
    const path = this.#paths.find(initializer);
    if (initializer.kind === ts.SyntaxKind.ThisKeyword && this.#thisDepth === 0) {
      for (const element of name.elements) {
        const key = element.propertyName ?? element.name;
        if (ts.isIdentifier(key)) this.references.push({ kind: 'own', name: key.text, node: element });
      }
    }
    if (!path || !isNamespace(path)) return this.#visitChildren(node);
    for (const element of name.elements) {
      if (!this.#paths.isAlias(element)) this.#checkDestructured(path, element);
    }
  }

  /** Checks destructured globals: `const { pid } = process`. */
  #checkDestructured(path: GlobalPath, element: ts.BindingElement): void {
    const key = element.propertyName ?? element.name;
    const name = ts.isIdentifier(key) || ts.isStringLiteral(key) ? [key.text] : [];
    this.#reportGlobal({ ...path, names: [...path.names, ...name] }, element);
  }

  #visitBinary(node: ts.BinaryExpression): void {
    this.#checkSyntax(node);
    const isTest = node.operatorToken.kind === ts.SyntaxKind.InstanceOfKeyword;
    if (!isTest || !this.#paths.find(node.right)) return this.#visitChildren(node);
    this.#visit(node.left);
  }

  /** `typeof name` does not use the value. */
  #visitTypeOf({ expression }: ts.TypeOfExpression): void {
    if (!ts.isIdentifier(expression)) this.#visit(expression);
  }

  /** Follows iterators that the user defines. */
  #followIterator(expression: ts.Expression): void {
    if (!this.#names.hasIterators) return;
    const iterator = this.#symbols.getType(expression).getProperties().find(isIterator);
    const declaration = iterator?.declarations?.find((each) => this.#symbols.isUserCode(each));
    const target = declaration && getFunction(declaration);
    if (target) this.references.push({ kind: 'function', target, node: expression });
  }

  /** Reports an impure use of a global. Returns whether it did. */
  #reportGlobal(path: GlobalPath, node: ts.Node): boolean {
    const isWritten = path.names.length > 0 && findAssignment(node) !== undefined;
    const verdict = getVerdict(path);
    const isOwn =
      path.isGlobalProperty && path.names.length === 1 && !verdict && !this.#isLibraryMember(node);
    if (isWritten || isOwn) {
      this.#report('global', node);
      return true;
    }
    if (!verdict) return this.#reportUserGlobal(path, node);
    this.#report(verdict.kind, node);
    return true;
  }

  /** Reports user globals: `declare var counter: number`. */
  #reportUserGlobal(path: GlobalPath, node: ts.Node): boolean {
    if (!ts.isIdentifier(node) || path.names.length !== 1) return false;
    const declaration = this.#symbols.find(node)?.valueDeclaration;
    if (!declaration || !ts.isVariableDeclaration(declaration)) return false;
    if (this.#symbols.isLibraryFile(declaration.getSourceFile())) return false;
    if ((ts.getCombinedNodeFlags(declaration) & ts.NodeFlags.Const) !== 0) return false;
    this.#report('global', node);
    return true;
  }

  #isLibraryMember(node: ts.Node): boolean {
    const name = ts.isPropertyAccessExpression(node) ? node.name : node;
    const symbol = this.#symbols.find(name);
    return symbol !== undefined && this.#symbols.isLibrarySymbol(symbol);
  }

  #followSymbol(symbol: ts.Symbol, node: ts.Node): void {
    for (const declaration of symbol.declarations ?? []) {
      if (!this.#symbols.isUserCode(declaration)) continue;
      const target = getFunction(declaration);
      if (target) this.references.push({ kind: 'function', target, node });
      if (ts.isClassLike(declaration) && isConstructed(node)) {
        this.references.push({ kind: 'class', target: declaration, node });
      }
      // A property added to a function: `next.count = 0` after `function next() {}`.
      const isAddition = ts.isBinaryExpression(declaration) || ts.isPropertyAccessExpression(declaration);
      if (isAddition && findAssignment(node)) this.#report('global', node);
      const variable = getVariableDeclaration(declaration);
      if (isModuleVariable(variable) && !(target && isConstant(variable))) {
        this.references.push({ kind: 'variable', target: variable, node });
      }
    }
  }

  #report(kind: ImpurityKind, node: ts.Node): void {
    this.impurities.push({ kind, node });
  }
}

/** Whether a call is `Date()`, or constructs a date by reflection. */
function isClockCall({ module, names }: GlobalPath, call: ts.CallExpression): boolean {
  const name = module === undefined && names.join('.');
  return name === 'Date' || (name === 'Reflect.construct' && call.arguments[0]?.getText() === 'Date');
}

/** Whether an expression may be `new Date()` without arguments. */
function isCurrentDate({ module, names }: GlobalPath, node: ts.NewExpression): boolean {
  const isDate = module === undefined && names.join('.') === 'Date';
  return isDate && (node.arguments ?? []).every(ts.isSpreadElement);
}

/** Checks `**`, whose last bits depend on the engine, and `+` that converts an object to a string. */
function getOperatorImpurity(node: ts.Node, symbols: Symbols): ImpurityKind | undefined {
  if (!ts.isBinaryExpression(node)) return undefined;
  const { left, operatorToken, right } = node;
  switch (operatorToken.kind) {
    case ts.SyntaxKind.AsteriskAsteriskToken:
    case ts.SyntaxKind.AsteriskAsteriskEqualsToken:
      return isExact(left, right, symbols) ? undefined : 'float';
    case ts.SyntaxKind.PlusToken:
    case ts.SyntaxKind.PlusEqualsToken:
      // Without a string operand, `+` usually adds numbers: skip the expensive type lookup.
      return isStringExpression(left) || isStringExpression(right)
        ? (findTextConversion(left, symbols) ?? findTextConversion(right, symbols))
        : undefined;
    default:
      return undefined;
  }
}

/** Checks `${callback}` and `String(callback)`, whose text depends on the build. */
function getStringConversionImpurity(node: ts.Node, symbols: Symbols): ImpurityKind | undefined {
  if (ts.isTemplateSpan(node)) return findTextConversion(node.expression, symbols);
  if (!ts.isCallExpression(node) || !ts.isIdentifier(node.expression)) return undefined;
  const [first] = node.arguments;
  return node.expression.text === 'String' && first ? findTextConversion(first, symbols) : undefined;
}

/** Whether a call such as `Math.pow(2, 10)` is exact. */
function isExactPower({ names }: GlobalPath, call: ts.CallExpression, symbols: Symbols): boolean {
  const [base, exponent] = call.arguments;
  return names.join('.') === 'Math.pow' && base && exponent ? isExact(base, exponent, symbols) : false;
}

function findTextConversion(node: ts.Expression, symbols: Symbols): ImpurityKind | undefined {
  if (ts.isLiteralExpression(node) || ts.isTemplateExpression(node)) return undefined;
  const type = symbols.getType(node);
  if ((type.flags & ts.TypeFlags.Object) === 0) return undefined;
  return type.getCallSignatures().length > 0 ? 'code' : undefined;
}

/** Whether the syntax shows that an expression is a string: `'on ' + value`. */
function isStringExpression(node: ts.Expression): boolean {
  if (ts.isStringLiteralLike(node) || ts.isTemplateExpression(node)) return true;
  return ts.isBinaryExpression(node) && (isStringExpression(node.left) || isStringExpression(node.right));
}

/** True for integer literals and bigints. */
function isExact(base: ts.Expression, exponent: ts.Expression, symbols: Symbols): boolean {
  const isBig = (symbols.getType(base).flags & ts.TypeFlags.BigIntLike) !== 0;
  return isBig || (isWholeLiteral(base, symbols) && isWholeLiteral(exponent, symbols));
}

function isWholeLiteral(node: ts.Expression, symbols: Symbols): boolean {
  const type = symbols.checker.getTypeAtLocation(node);
  return type.isNumberLiteral() && Number.isSafeInteger(type.value) && type.value >= 0;
}

/**
 * Finds comparators such as `(a, b) => a > b`: if a comparator is inconsistent, the order depends on the
 * engine.
 */
function isUnstableSort({ arguments: given, expression }: ts.CallExpression, symbols: Symbols): boolean {
  if (!ts.isPropertyAccessExpression(expression)) return false;
  const name = expression.name.text;
  const [first] = given;
  if (!first || (name !== 'sort' && name !== 'toSorted')) return false;
  const comparator = findComparator(first, symbols);
  const results = comparator ? getReturnedExpressions(comparator) : [];
  return results.length > 0 && isInconsistent(results, symbols);
}

function findComparator(written: ts.Expression, symbols: Symbols): ts.FunctionLikeDeclaration | undefined {
  const node = unwrap(written);
  if (ts.isArrowFunction(node) || ts.isFunctionExpression(node)) return node;
  const declaration = ts.isIdentifier(node) ? symbols.find(node)?.valueDeclaration : undefined;
  return declaration && symbols.isUserCode(declaration) ? getFunction(declaration) : undefined;
}

/** Returns all expressions that a function may return. */
function getReturnedExpressions({ body }: ts.FunctionLikeDeclaration): readonly ts.Expression[] {
  if (!body) return [];
  if (!ts.isBlock(body)) return getBranches(body);
  const results: ts.Expression[] = [];
  const visit = (node: ts.Node): void => {
    if (ts.isFunctionLike(node)) return;
    if (ts.isReturnStatement(node) && node.expression) results.push(...getBranches(node.expression));
    ts.forEachChild(node, visit);
  };
  visit(body);
  return results;
}

function getBranches(written: ts.Expression): readonly ts.Expression[] {
  const node = unwrap(written) as ts.Expression;
  if (!ts.isConditionalExpression(node)) return [node];
  return [...getBranches(node.whenTrue), ...getBranches(node.whenFalse)];
}

/** Whether a comparator returns only booleans, or lacks one of the three signs it needs. */
function isInconsistent(results: readonly ts.Expression[], symbols: Symbols): boolean {
  const isBoolean = results.every((result) => {
    const given =
      ts.isCallExpression(result) && result.expression.getText() === 'Number' ? result.arguments[0] : result;
    return given !== undefined && (symbols.getType(given).flags & ts.TypeFlags.BooleanLike) !== 0;
  });
  if (isBoolean) return true;
  const texts = new Set(results.map((result) => result.getText()));
  const isWritten = [...texts].every((text) => /^-?\d+$/.test(text));
  if (!isWritten) return false;
  const signs = new Set([...texts].map((text) => Math.sign(Number(text))));
  return !signs.has(0) ? signs.size === 1 : signs.size === 2;
}
