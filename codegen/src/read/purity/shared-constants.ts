/**
 * Follows the objects of module constants and static fields through shallow copies, names, calls and fields. A
 * node copies them into the state when a command ends. That is too late if the same command changes them, and
 * impossible where writes are invisible. And the copy is never identical to the constant.
 */
import { ts } from 'ts-morph';
import type { MutationFinder } from './mutations.js';
import type { References, Symbols } from './symbols.js';
import {
  canRunAfter,
  findAssignment,
  getEnclosingCode,
  getFunction,
  getNameNode,
  getPropertyName,
  isMemberOf,
  isTransparent,
  type Member,
  someThisReference,
  unwrap,
} from './syntax.js';

/** A property by its name, or every element and property except those listed. */
type PathSegment = string | readonly string[];
/** Leads from a value to an object of a constant. Empty for that object itself. */
type Path = readonly PathSegment[];
/** The calls that the search has entered, innermost last. Without any, a function returns to all callers. */
type Calls = readonly ts.CallExpression[];

const ANY: PathSegment = [];
/** Ends recursive types and functions. */
const MAX_DEPTH = 6;

const STORING_METHODS = /^(?:set|add|push|unshift|splice|fill)$/;
const ELEMENT_METHODS = /^(?:get|at|find|findLast|pop|shift)$/;
const COPYING_METHODS = /^(?:slice|concat|filter|values|with|toSorted|toReversed|toSpliced)$/;
const COPYING_FUNCTIONS = /^(?:Map|Set|Array\.from|Object\.(?:values|freeze|assign))$|\.concat$/;
const SEARCHING_METHODS = /^(?:has|get|delete|includes|indexOf)$/;

export interface SharingOptions {
  readonly symbols: Symbols;
  readonly references: References;
  readonly changes: MutationFinder;
  /** All calls in the code of the machine. */
  readonly calls: readonly ts.CallExpression[];
  /** The commands and hooks whose writes no node checks or copies. */
  readonly unchecked: ReadonlySet<ts.Node>;
}

/** Searches from one use of a constant. */
export class SharingSearch {
  /** Whether the machine changes, keeps or compares an object of the constant. */
  isShared = false;
  /** Whether an object of the constant reaches a field. */
  isStored = false;
  readonly #options: SharingOptions;
  readonly #seen = new Map<ts.Node, Set<string>>();
  /** `TEXTS[key]` may be an inherited function, whatever its type says. */
  readonly #isTextLookup: boolean;

  constructor(use: ts.Node, options: SharingOptions) {
    this.#options = options;
    const { parent } = use;
    const isLookup = ts.isElementAccessExpression(parent) && parent.expression === use;
    this.#isTextLookup =
      isLookup &&
      (options.symbols.getType(parent.argumentExpression).flags & ts.TypeFlags.String) !== 0 &&
      !this.#hasObjectAt(options.symbols.getType(parent), []);
    this.#follow(this.#isTextLookup ? parent : use, [], []);
  }

  #follow(node: ts.Node, path: Path | undefined, calls: Calls): void {
    if (!path || !this.#isNew(node, 'value', path, calls)) return;
    const { changes, symbols } = this.#options;
    if (!this.#isTextLookup && !this.#hasObjectAt(symbols.getType(node), path)) return;
    if (path.length === 0 && !this.#isTextLookup)
      this.isShared ||= changes.find(node).length > 0 || isCompared(node);
    const { parent } = node;
    if (isTransparent(parent, node)) this.#follow(parent, path, calls);
    else if (isMemberOf(parent, node)) this.#followMember(parent, path, calls);
    else if (ts.isCallOrNewExpression(parent)) this.#followArgument(parent, node, path, calls);
    else if (ts.isReturnStatement(parent) || ts.isArrowFunction(parent))
      this.#followResult(node, path, calls);
    else if (ts.isArrayLiteralExpression(parent)) this.#follow(parent, [ANY, ...path], calls);
    else if (ts.isSpreadElement(parent)) this.#follow(parent, enter(path), calls);
    else if (ts.isObjectLiteralElementLike(parent))
      this.#follow(parent.parent, toLiteralPath(parent, path), calls);
    else this.#followAssigned(node, path, calls);
  }

  #followAssigned(node: ts.Node, path: Path, calls: Calls): void {
    const { parent } = node;
    if (ts.isVariableDeclaration(parent) || ts.isParameter(parent))
      this.#followName(parent.name, path, calls);
    else if (ts.isForOfStatement(parent) && ts.isVariableDeclarationList(parent.initializer))
      this.#followName(parent.initializer.declarations[0]!.name, enter(path), calls);
    else if (ts.isPropertyDeclaration(parent)) {
      this.isStored = true;
      for (const code of parent.parent.members.filter(ts.isConstructorDeclaration))
        this.#followThis(code, undefined, [parent.name.getText(), ...path], calls);
    } else if (
      ts.isBinaryExpression(parent) &&
      parent.right === node &&
      /^[?|&]*=$/.test(parent.operatorToken.getText())
    ) {
      this.#followStored(parent.left, parent, path, calls);
      this.#follow(parent, path, calls);
    }
  }

  #followMember(member: Member, path: Path, calls: Calls): void {
    if (this.#isTextLookup && path.length === 0) return;
    const call = member.parent;
    const name = getPropertyName(member);
    if (!ts.isCallExpression(call) || call.expression !== member)
      return this.#follow(member, enter(path, name), calls);
    const method = this.#findCallee(call);
    if (method) return this.#followThis(method, undefined, path, [...calls, call]);
    if (ELEMENT_METHODS.test(name ?? '')) this.#follow(call, enter(path), calls);
    if (COPYING_METHODS.test(name ?? '')) this.#follow(call, copy(path), calls);
    const element = call.arguments.find(ts.isArrowFunction)?.parameters[name === 'reduce' ? 1 : 0];
    if (element) this.#followName(element.name, enter(path), calls);
  }

  #followArgument(
    call: ts.CallExpression | ts.NewExpression,
    argument: ts.Node,
    path: Path,
    calls: Calls,
  ): void {
    const { expression } = call;
    const at = call.arguments?.indexOf(argument as ts.Expression) ?? -1;
    if (at < 0) return;
    if (COPYING_FUNCTIONS.test(expression.getText())) this.#follow(call, copy(path), calls);
    if (ts.isNewExpression(call)) return;
    const parameter = this.#findCallee(call)?.parameters[at];
    if (parameter)
      this.#followName(parameter.name, parameter.dotDotDotToken ? [ANY, ...path] : path, [...calls, call]);
    else if (expression.getText() === 'Object.assign')
      this.#followStored(call.arguments[0]!, call, copy(path), calls);
    else if (ts.isPropertyAccessExpression(expression) && STORING_METHODS.test(expression.name.text))
      this.#followStored(expression.expression, call, [ANY, ...path], calls);
  }

  #followResult(result: ts.Node, path: Path, calls: Calls): void {
    const code = getEnclosingCode(result)!;
    if (ts.isCallExpression(code.parent)) return this.#follow(code.parent, [ANY, ...path], calls);
    for (const call of this.#findCallers(code, calls)) this.#follow(call, path, calls.slice(0, -1));
  }

  #followName(name: ts.BindingName, path: Path | undefined, calls: Calls, after?: ts.Node): void {
    if (!path) return;
    if (ts.isIdentifier(name)) {
      const uses = this.#options.references.find(name.parent as ts.NamedDeclaration, name.getSourceFile());
      return this.#followUses(uses, after, path, calls);
    }
    for (const element of (name.elements as readonly ts.Node[]).filter(ts.isBindingElement)) {
      const key = ts.isObjectBindingPattern(name)
        ? (element.propertyName ?? element.name).getText()
        : undefined;
      this.#followName(element.name, element.dotDotDotToken ? copy(path) : enter(path, key), calls);
    }
  }

  #followThis(code: ts.Node, after: ts.Node | undefined, path: Path, calls: Calls): void {
    const uses: ts.Node[] = [];
    someThisReference(code, (use) => uses.push(use) === 0);
    this.#followUses(uses, after, path, calls);
  }

  #followUses(uses: readonly ts.Node[], after: ts.Node | undefined, path: Path, calls: Calls): void {
    for (const use of uses) if (!after || canRunAfter(after, use)) this.#follow(use, path, calls);
  }

  /** Follows the variable or the machine that `place` belongs to, from `write` on. */
  #followStored(place: ts.Node, write: ts.Node, path: Path, calls: Calls): void {
    const node = unwrap(place);
    if (!this.#isNew(node, `stored at ${write.pos}`, path, calls)) return;
    if (ts.isPropertyAccessExpression(node) || ts.isElementAccessExpression(node)) {
      this.#followStored(node.expression, write, [getPropertyName(node) ?? ANY, ...path], calls);
    } else if (ts.isCallExpression(node) && ts.isPropertyAccessExpression(node.expression)) {
      const { expression, name } = node.expression;
      if (ELEMENT_METHODS.test(name.text)) this.#followStored(expression, write, [ANY, ...path], calls);
    } else if (node.kind === ts.SyntaxKind.ThisKeyword) {
      const code = ts.findAncestor(write, ts.isClassElement) ?? write;
      this.isStored = true;
      this.isShared ||= this.#options.unchecked.has(code);
      this.#followThis(code, write, path, calls);
      for (const call of this.#findCallers(code, calls))
        if (ts.isPropertyAccessExpression(call.expression))
          this.#followStored(call.expression.expression, call, path, calls.slice(0, -1));
    } else if (ts.isIdentifier(node)) this.#followVariable(node, write, path, calls);
  }

  /** A variable may be another name for a part of the state. */
  #followVariable(name: ts.Identifier, write: ts.Node, path: Path, calls: Calls): void {
    const declaration = this.#options.symbols.find(name)?.valueDeclaration;
    if (!declaration || !(ts.isVariableDeclaration(declaration) || ts.isParameter(declaration))) return;
    this.#followName(declaration.name, path, calls, write);
    if (findAssignment(name)) return;
    if (declaration.initializer) this.#followStored(declaration.initializer, write, path, calls);
    if (!ts.isParameter(declaration)) return;
    for (const call of this.#findCallers(declaration.parent, calls)) {
      const argument = call.arguments[declaration.parent.parameters.indexOf(declaration)];
      if (argument) this.#followStored(argument, call, path, calls.slice(0, -1));
    }
  }

  #findCallee({ expression }: ts.CallExpression): ts.FunctionLikeDeclaration | undefined {
    const { symbols } = this.#options;
    const declaration = symbols.find(getNameNode(expression))?.valueDeclaration;
    return declaration && symbols.isUserCode(declaration) ? getFunction(declaration) : undefined;
  }

  #findCallers(code: ts.Node, calls: Calls): Calls {
    return calls.length > 0
      ? calls.slice(-1)
      : this.#options.calls.filter((call) => this.#findCallee(call) === code);
  }

  #hasObjectAt(type: ts.Type, path: Path): boolean {
    const { checker } = this.#options.symbols;
    if (type.isUnion()) return type.types.some((option) => this.#hasObjectAt(option, path));
    if (type.flags & (ts.TypeFlags.Any | ts.TypeFlags.Unknown | ts.TypeFlags.TypeParameter)) return true;
    const isObject = (type.isIntersection() ? type.types : [type]).every(
      ({ flags }) => flags & (ts.TypeFlags.Object | ts.TypeFlags.NonPrimitive),
    );
    if (!isObject || type.getCallSignatures().length > 0) return false;
    if (path.length === 0) return true;
    const isCollection =
      checker.isArrayLikeType(type) ||
      /^(?:Readonly)?(?:Map|Set)$|Iterator$/.test(type.getSymbol()?.name ?? '');
    const parts = isCollection
      ? checker.getTypeArguments(type as ts.TypeReference)
      : type
          .getProperties()
          .flatMap((part) => (enter(path, part.name) ? [checker.getTypeOfSymbol(part)] : []));
    const indexed = checker.getIndexInfosOfType(type).map((index) => index.type);
    return [...parts, ...indexed].some((part) => this.#hasObjectAt(part, path.slice(1)));
  }

  #isNew(node: ts.Node, role: string, path: Path, calls: Calls): boolean {
    if (this.isShared || Math.max(path.length, calls.length) > MAX_DEPTH) return false;
    const seen = this.#seen.get(node) ?? new Set();
    const key = JSON.stringify([role, path, calls.at(-1)?.pos]);
    if (seen.has(key)) return false;
    this.#seen.set(node, seen.add(key));
    return true;
  }
}

/**
 * Whether one command or constructor stores several shallow copies of a constant. They would share their parts
 * for good, because the state keeps shared references.
 *
 * @param stored The uses of constants that reach a field, including `use`.
 */
export function isCopiedRepeatedly(use: ts.Node, stored: readonly ts.Node[]): boolean {
  if (!ts.isSpreadAssignment(use.parent)) return false;
  const member = ts.findAncestor(use, ts.isClassElement);
  const runsBefore = (other: ts.Node): boolean => {
    const otherMember = ts.findAncestor(other, ts.isClassElement);
    if (otherMember === member) return member !== undefined && canRunAfter(other, use);
    return other.pos < use.pos && [member, otherMember].every((one) => one && ts.isPropertyDeclaration(one));
  };
  return stored.some((other) => other.getText() === use.getText() && runsBefore(other));
}

/** Returns the path from a property, or from any part without `name`; `undefined` if that part is not shared. */
function enter([segment = ANY, ...rest]: Path, name?: string): Path | undefined {
  return name === undefined || (typeof segment === 'string' ? segment === name : !segment.includes(name))
    ? rest
    : undefined;
}

/** Returns the path from a shallow copy. */
function copy(path: Path): Path {
  return path.length === 0 ? [ANY] : path;
}

/** Returns the path from an object literal. Later properties replace those of a spread. */
function toLiteralPath(property: ts.ObjectLiteralElementLike, path: Path): Path | undefined {
  if (!ts.isSpreadAssignment(property)) return [getKey(property) ?? ANY, ...path];
  const replaced = property.parent.properties.flatMap((other) =>
    other.pos > property.pos ? (getKey(other) ?? []) : [],
  );
  const [segment = ANY, ...rest] = path;
  if (typeof segment !== 'string') return [[...new Set([...segment, ...replaced])], ...rest];
  return replaced.includes(segment) ? undefined : path;
}

function getKey({ name }: ts.ObjectLiteralElementLike): string | undefined {
  return name && 'text' in name ? name.text : undefined;
}

const isState = (other: ts.Node): boolean => other.getText().startsWith('this.');

/** Whether the identity of a value is compared with a part of the state. */
function isCompared(node: ts.Node): boolean {
  const { parent } = node;
  if (isState(node)) return false;
  if (ts.isBinaryExpression(parent))
    return /^[=!]==?$/.test(parent.operatorToken.getText()) && [parent.left, parent.right].some(isState);
  return (
    ts.isCallExpression(parent) &&
    isState(parent) &&
    SEARCHING_METHODS.test(getNameNode(parent.expression).getText())
  );
}
