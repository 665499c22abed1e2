import { ts } from 'ts-morph';
import { mayChangeReceiver, MUTATING_METHODS } from './built-in-methods.js';
import type { References, Symbols } from './symbols.js';
import {
  findAssignment,
  getEnclosingCode,
  getFunction,
  getNameNode,
  getPropertyName,
  isConstant,
  isMemberOf,
  isTransparent,
  type Member,
  type ModuleVariable,
  someThisReference,
  unwrap,
} from './syntax.js';

/** The effects of a function on a value. */
interface Uses {
  /** Expressions that change the value. */
  readonly changes: ts.Node[];
  /** Whether the function returns the value or a part of it. */
  isReturned: boolean;
  /** The function under analysis. */
  readonly root: ts.Node | undefined;
  readonly seen: Set<ts.Node>;
}

/** A value followed through expressions. */
interface Flow {
  readonly node: ts.Node;
  /** Whether assigning to the expression changes the value under analysis. */
  readonly isAssignable: boolean;
  /** Whether it is a new iterator over the value. */
  readonly isFresh: boolean;
}

/**
 * Finds expressions that change a value through a name: `table.set(…)`, `list[0].count++`, `const entry =
 * table.get(key)!; entry.count = 1`, and user functions that change their arguments.
 */
export class MutationFinder {
  readonly #symbols: Symbols;
  readonly #references: References;
  readonly #usesOfThis = new Map<ts.Node, Uses>();
  readonly #usesOfParameters = new Map<ts.Node, Uses>();

  constructor(symbols: Symbols, references: References) {
    this.#symbols = symbols;
    this.#references = references;
  }

  /**
   * Returns the expressions that change the value of a reference.
   *
   * @param reference A name where it is used, or `this`.
   * @param isVariable Whether assigning another value to the name counts as a change.
   */
  find(reference: ts.Node, isVariable = false): readonly ts.Node[] {
    const uses = createUses(undefined);
    this.#follow({ node: reference, isAssignable: isVariable, isFresh: false }, uses);
    return uses.changes;
  }

  #follow(from: Flow, uses: Uses): void {
    let next: Flow | undefined = from;
    while (next) {
      const { node, isAssignable } = next;
      const assignment = isAssignable ? findAssignment(node) : undefined;
      if (assignment) return void uses.changes.push(assignment);
      next = this.#followStep(next, uses);
    }
  }

  #followStep(flow: Flow, uses: Uses): Flow | undefined {
    const { node } = flow;
    const { parent } = node;
    if (isTransparent(parent, node)) return { ...flow, node: parent };
    if (isMemberOf(parent, node)) {
      const call = parent.parent;
      const isCalled = ts.isCallExpression(call) && call.expression === parent;
      return isCalled
        ? this.#followMethodCall(parent, call, flow, uses)
        : { ...flow, node: parent, isAssignable: true };
    }
    if (ts.isCallExpression(parent) || ts.isNewExpression(parent))
      return this.#followArgument(parent, flow, uses);
    this.#followParent(parent, flow, uses);
    return undefined;
  }

  /** Follows a value that is assigned to another name or returned. */
  #followParent(parent: ts.Node, { node, isFresh }: Flow, uses: Uses): void {
    if (ts.isVariableDeclaration(parent) && parent.initializer === node) {
      this.#followName(parent.name, parent, isFresh, uses);
    } else if (ts.isForOfStatement(parent) && parent.expression === node) {
      const { initializer } = parent;
      const [variable] = ts.isVariableDeclarationList(initializer) ? initializer.declarations : [];
      if (variable) this.#followName(variable.name, variable, false, uses);
    } else if (ts.isBinaryExpression(parent) && parent.right === node && ts.isIdentifier(parent.left)) {
      const declaration = this.#symbols.find(parent.left)?.valueDeclaration;
      const isLocal =
        declaration && ts.isVariableDeclaration(declaration) && ts.isIdentifier(declaration.name);
      const isAssigned = parent.operatorToken.kind === ts.SyntaxKind.EqualsToken;
      if (isLocal && isAssigned) this.#followName(declaration.name, parent, isFresh, uses);
    } else {
      const isResult =
        ts.isReturnStatement(parent) ||
        (ts.isArrowFunction(parent) && parent.body === (node as ts.ConciseBody));
      if (isResult && getEnclosingFunction(parent) === uses.root) uses.isReturned = true;
    }
  }

  #followMethodCall(
    member: Member,
    call: ts.CallExpression,
    { isFresh }: Flow,
    uses: Uses,
  ): Flow | undefined {
    const name = getPropertyName(member);
    const nameNode = ts.isPropertyAccessExpression(member) ? member.name : member.argumentExpression;
    const symbol = this.#symbols.find(nameNode);
    const declared = symbol?.declarations?.find((declaration) => this.#symbols.isUserCode(declaration));
    if (declared) {
      const method = getFunction(declared);
      const own = method && this.#getUsesOfThis(method);
      if (own && own.changes.length > 0) uses.changes.push(call);
      return own?.isReturned === true ? { node: call, isAssignable: false, isFresh: false } : undefined;
    }
    if (name === undefined) return undefined;
    if (!isFresh && mayChangeReceiver(name, symbol, this.#symbols)) return void uses.changes.push(call);
    if (CALLBACK_METHODS.has(name))
      for (const argument of call.arguments) this.#followCallback(argument, uses);
    const given = getAccessKind(name);
    return given && { node: call, isAssignable: false, isFresh: given === 'iterator' };
  }

  /** Follows elements into a callback: `list.forEach((entry) => …)`. */
  #followCallback(argument: ts.Expression, uses: Uses): void {
    const callback = unwrap(argument);
    if (!ts.isArrowFunction(callback) && !ts.isFunctionExpression(callback)) return;
    const [first] = callback.parameters;
    if (first) this.#followName(first.name, first, false, uses);
  }

  #followArgument(call: ts.CallExpression | ts.NewExpression, { node }: Flow, uses: Uses): Flow | undefined {
    const at = call.arguments?.findIndex((argument) => argument === node) ?? -1;
    if (at < 0 || ts.isNewExpression(call)) return undefined;
    if (changesFirstArgument(call)) return at === 0 ? void uses.changes.push(call) : undefined;
    const declared = this.#symbols.find(getNameNode(call.expression))?.valueDeclaration;
    const callee = declared && this.#symbols.isUserCode(declared) ? getFunction(declared) : undefined;
    const parameter = callee?.parameters[at] ?? callee?.parameters.find((each) => each.dotDotDotToken);
    if (!callee || !parameter) return undefined;
    const own = this.#getUsesOfParameter(parameter, callee);
    if (own.changes.length > 0) uses.changes.push(call);
    return own.isReturned ? { node: call, isAssignable: false, isFresh: false } : undefined;
  }

  #getUsesOfThis(method: ts.FunctionLikeDeclaration): Uses {
    const known = this.#usesOfThis.get(method);
    if (known) return known;
    const uses = createUses(method);
    this.#usesOfThis.set(method, uses);
    someThisReference(method, (node) => {
      this.#follow({ node, isAssignable: false, isFresh: false }, uses);
      return false;
    });
    return uses;
  }

  #getUsesOfParameter(parameter: ts.ParameterDeclaration, root: ts.FunctionLikeDeclaration): Uses {
    const known = this.#usesOfParameters.get(parameter);
    if (known) return known;
    const uses = createUses(root);
    this.#usesOfParameters.set(parameter, uses);
    this.#followName(parameter.name, parameter, false, uses);
    return uses;
  }

  /**
   * Follows a local name, or all names of a pattern.
   *
   * @param from The node that assigns the value to the name. The name keeps it until it is assigned again.
   */
  #followName(name: ts.BindingName, from: ts.Node, isFresh: boolean, uses: Uses): void {
    if (!ts.isIdentifier(name)) {
      for (const element of name.elements) {
        if (!ts.isBindingElement(element) || element.dotDotDotToken) continue;
        this.#followName(element.name, from, false, uses);
      }
      return;
    }
    if (uses.seen.has(from) && ts.isIdentifier(name) && uses.seen.has(name)) return;
    uses.seen.add(from).add(name);
    const references = this.#references.find(name.parent as ts.NamedDeclaration, name.getSourceFile());
    const others = references
      .map((reference) => findAssignedValue(reference))
      .filter((other) => other !== undefined);
    for (const reference of references) {
      const isLater = reference.pos > from.pos || ts.isParameter(from);
      const isReplaced = others.some(
        (other) =>
          other !== from &&
          other.pos > from.pos &&
          other.end <= reference.pos &&
          alwaysRunsBefore(other, reference),
      );
      if (isLater && !isReplaced) this.#follow({ node: reference, isAssignable: false, isFresh }, uses);
    }
  }
}

function createUses(root: ts.Node | undefined): Uses {
  return { changes: [], isReturned: false, root, seen: new Set() };
}

function getEnclosingFunction(node: ts.Node): ts.Node | undefined {
  let outer: ts.Node | undefined = node;
  while (outer && !ts.isFunctionLike(outer)) outer = outer.parent;
  return outer;
}

/** Returns the assignment `list = […]` whose left side is `reference`. */
function findAssignedValue(reference: ts.Node): ts.BinaryExpression | undefined {
  const { parent } = reference;
  const isAssignment =
    ts.isBinaryExpression(parent) &&
    parent.left === reference &&
    parent.operatorToken.kind === ts.SyntaxKind.EqualsToken;
  return isAssignment ? parent : undefined;
}

/** Whether `earlier` has always run when `later` runs. */
function alwaysRunsBefore(earlier: ts.BinaryExpression, later: ts.Node): boolean {
  const statement = earlier.parent;
  if (!ts.isExpressionStatement(statement)) return false;
  for (let outer: ts.Node = later; outer; outer = outer.parent) if (outer === statement.parent) return true;
  return false;
}

/**
 * Finds module variables that calls change, such as counters and caches. Their author expects the change to last, but
 * each call starts with the values from after loading.
 */
export class Variables {
  readonly #symbols: Symbols;
  readonly #references: References;
  readonly #changes: MutationFinder;
  readonly #known = new Map<ModuleVariable, Map<ts.SourceFile, boolean>>();
  readonly #closureChanges = new Map<ts.Node, readonly ts.Node[]>();

  constructor(symbols: Symbols, references: References, changes: MutationFinder) {
    this.#symbols = symbols;
    this.#references = references;
    this.#changes = changes;
  }

  /**
   * Returns why using a variable is impure: the use itself if any code changes the variable, or the changes
   * inside a function that the variable holds.
   *
   * @param files The files that a machine imports. Changes in other files are ignored.
   */
  getFaults(variable: ModuleVariable, use: ts.Node, files: readonly ts.SourceFile[]): readonly ts.Node[] {
    const relevantFiles = [variable.getSourceFile(), ...files];
    if (relevantFiles.some((file) => this.#isChangedIn(variable, file))) return [use];
    return variable.initializer ? this.#findClosureChanges(variable.initializer) : [];
  }

  /** Changes while a module loads are ignored: each call sees them. */
  #isChangedIn(variable: ModuleVariable, file: ts.SourceFile): boolean {
    const known = this.#known.get(variable) ?? new Map<ts.SourceFile, boolean>();
    this.#known.set(variable, known);
    let isChanged = known.get(file);
    if (isChanged === undefined) {
      const isVariable = !isConstant(variable);
      isChanged = this.#references
        .find(variable, file)
        .some(
          (name) =>
            getEnclosingCode(name) &&
            this.#changes.find(getReferenceExpression(name), isVariable).some(isMeantToLast),
        );
      known.set(file, isChanged);
    }
    return isChanged;
  }

  /** Checks `const next = counter()`, where the returned function changes a variable of `counter`. */
  #findClosureChanges(initializer: ts.Expression): readonly ts.Node[] {
    const call = unwrap(initializer);
    if (!ts.isCallExpression(call)) return [];
    const callee = unwrap(call.expression);
    const inline = ts.isArrowFunction(callee) || ts.isFunctionExpression(callee) ? callee : undefined;
    const declaration = this.#symbols.find(getNameNode(call.expression))?.valueDeclaration;
    const factory =
      inline ?? (declaration && this.#symbols.isUserCode(declaration) ? getFunction(declaration) : undefined);
    return factory && this.#returnsFunctions(call) ? this.#findChangesWithin(factory) : [];
  }

  /** Whether a call returns a function, or an object with user-defined methods. */
  #returnsFunctions(call: ts.CallExpression): boolean {
    const type = this.#symbols.getType(call);
    if (type.getCallSignatures().length > 0) return true;
    return type.getProperties().some((property) => {
      const [declaration] = property.declarations ?? [];
      if (!declaration || !this.#symbols.isUserCode(declaration)) return false;
      return this.#symbols.checker.getTypeOfSymbol(property).getCallSignatures().length > 0;
    });
  }

  /** Returns changes to a function's variables by its nested functions. */
  #findChangesWithin(factory: ts.FunctionLikeDeclaration): readonly ts.Node[] {
    const known = this.#closureChanges.get(factory);
    if (known) return known;
    const changes = getVariables(factory).flatMap((variable) =>
      this.#references
        .find(variable, factory.getSourceFile())
        .filter((name) => getEnclosingCode(name) !== factory)
        .flatMap((name) => this.#changes.find(name, true)),
    );
    this.#closureChanges.set(factory, changes);
    return changes;
  }
}

/** Code that sorts a constant, or rewinds a regular expression, only needs the effect within its own call. */
function isMeantToLast(change: ts.Node): boolean {
  if (ts.isCallExpression(change)) return getNameNode(change.expression).getText() !== 'sort';
  return !ts.isBinaryExpression(change) || getNameNode(change.left).getText() !== 'lastIndex';
}

/** For a static field, returns the whole expression, `Class.field`. */
function getReferenceExpression(name: ts.Node): ts.Node {
  const { parent } = name;
  return ts.isPropertyAccessExpression(parent) && parent.name === name ? parent : name;
}

/** Returns the parameters and variables of a function, without those of nested functions. */
export function getVariables(factory: ts.FunctionLikeDeclaration): readonly ts.NamedDeclaration[] {
  const found: ts.NamedDeclaration[] = [...factory.parameters];
  const visit = (node: ts.Node): void => {
    if (ts.isFunctionLike(node)) return;
    if (ts.isVariableDeclaration(node)) found.push(node);
    ts.forEachChild(node, visit);
  };
  if (factory.body) visit(factory.body);
  return found.flatMap(listBindings);
}

function listBindings(declaration: ts.NamedDeclaration): readonly ts.NamedDeclaration[] {
  const { name } = declaration;
  if (!name || !('elements' in name)) return [declaration];
  return [...name.elements].filter(ts.isBindingElement).flatMap(listBindings);
}

/** Array methods that pass elements to a callback. */
const CALLBACK_METHODS: ReadonlySet<string> = new Set(
  'forEach map flatMap filter find findLast some every findIndex'.split(' '),
);

/** Whether a method returns an element of a collection, or an iterator over its elements. */
function getAccessKind(method: string): 'part' | 'iterator' | undefined {
  if (ELEMENT_METHODS.has(method)) return 'part';
  return ITERATOR_METHODS.has(method) ? 'iterator' : undefined;
}

const ELEMENT_METHODS: ReadonlySet<string> = new Set(['get', 'at', 'find', 'findLast', 'next']);
const ITERATOR_METHODS: ReadonlySet<string> = new Set(['values', 'entries', 'keys']);

/**
 * Whether a call changes its first argument: `Object.assign(target, …)` or `Array.prototype.push.call(target,
 * …)`.
 */
export function changesFirstArgument({ expression }: ts.CallExpression): boolean {
  const text = expression.getText();
  if (MUTATING_FUNCTIONS.has(text)) return true;
  const borrowed = /\.(\w+)\.(?:call|apply)$/.exec(text);
  return borrowed !== null && text.includes('prototype.') && MUTATING_METHODS.test(borrowed[1] ?? '');
}

const MUTATING_FUNCTIONS: ReadonlySet<string> = new Set([
  ...['assign', 'defineProperty', 'defineProperties', 'setPrototypeOf'].map((name) => `Object.${name}`),
  ...['set', 'defineProperty', 'deleteProperty', 'setPrototypeOf'].map((name) => `Reflect.${name}`),
]);
