/** Checks each node of a method against the lists of `allowed.ts`, follows its calls, and collects its facts. */
import { stableHash } from 'decoraft/internal/base';
import { ts } from 'ts-morph';
import { isAssigned, listOwnNodes } from '../modules/syntax.js';
import { isReference } from '../modules/top-level.js';
import { getName, isStatic } from '../read/fingerprint/members.js';
import {
  BUILT_IN_VALUES,
  CALLBACK_POSITIONS,
  CONTAINER_CLASSES,
  COPYING_FUNCTIONS,
  EFFECT_METHODS,
  ERROR_CLASSES,
  isPlainSyntax,
  mayNameFunction,
  OTHER_FUNCTIONS,
  READING_METHODS,
  VISITING_METHODS,
  WRITING_METHODS,
} from './allowed.js';
import {
  type ClassMembers,
  findCompiledPrivateMethod,
  hasForeignDecorator,
  type Member,
} from './class-members.js';
import { Facts, Obstacle } from './facts.js';
import { findConstantValue, type Meaning, type ReleasedCode, unwrap } from './released-code.js';
import { findOwnerOfThis, isAssignment, isThis } from './values.js';

/** @throws {@link Obstacle} At the first operation that is not allowed. */
export function readMethod(code: ReleasedCode, members: ClassMembers, method: Member): Facts {
  return new MethodReader(code, members).read(method);
}

/** The result of `ref(…)` or `this.send(…)`, or one of its methods. Such a method copies its arguments. */
type Remote = 'instance' | 'method' | undefined;

class MethodReader {
  readonly #code: ReleasedCode;
  readonly #members: ClassMembers;
  readonly #facts = new Facts();
  /** Grows while it is read. */
  readonly #functions = new Set<ts.FunctionLikeDeclaration>();
  /** The functions whose `this` is the machine. */
  readonly #methods = new Set<ts.Node | undefined>();

  constructor(code: ReleasedCode, members: ClassMembers) {
    this.#code = code;
    this.#members = members;
  }

  read(method: Member): Facts {
    this.#findMember(getName(method), method);
    this.#followMethod(method);
    for (const node of this.#functions) {
      if (node.asteriskToken || node.modifiers) throw new Obstacle(node, 'is a generator, or asynchronous');
      node.parameters.forEach(this.#visit);
      this.#visit(node.body!);
    }
    return this.#facts;
  }

  readonly #visit = (node: ts.Node): void => {
    if (ts.isFunctionDeclaration(node)) return void this.#functions.add(node);
    if (ts.isCallExpression(node)) return this.#visitCall(node);
    if (ts.isNewExpression(node)) return this.#visitNew(node);
    if (isAssignment(node)) return this.#visitAssignment(node);
    if (ts.isDeleteExpression(node)) return this.#visitPropertyWrite(unwrap(node.expression), node);
    if ((ts.isPrefixUnaryExpression(node) || ts.isPostfixUnaryExpression(node)) && isAssigned(node.operand))
      return this.#visitTarget(node.operand, node);
    if (ts.isIdentifier(node) && !isReference(node)) return;
    if (ts.isIdentifier(node) || ts.isPropertyAccessExpression(node) || ts.isFunctionLike(node))
      return this.#visitValue(node);
    if (isThis(node)) return this.#visitThis(node);
    if (!isPlainSyntax(node) || assignsInHead(node))
      throw new Obstacle(node, 'has syntax that the proof lacks');
    if (ts.isBinaryExpression(node) && node.operatorToken.kind === ts.SyntaxKind.InstanceOfKeyword) {
      this.#assertBuiltInClass(node.right);
      return this.#visit(node.left);
    }
    this.#noteProperties(node);
    ts.forEachChild(node, this.#visit);
  };

  /** Notes the properties that plain syntax reads or creates. */
  #noteProperties(node: ts.Node): void {
    if (ts.isElementAccessExpression(node)) this.#noteRead(getKey(node));
    if (ts.isBindingElement(node) && ts.isObjectBindingPattern(node.parent)) this.#noteRead(getKey(node));
    if (ts.isPropertyAssignment(node) || ts.isShorthandPropertyAssignment(node)) {
      const value = ts.isPropertyAssignment(node) ? node.initializer : node.name;
      this.#facts.assignedProperties.push({ node, name: getKey(node), value });
    }
  }

  #noteRead(name: string | undefined): void {
    this.#facts.mayHoldFunction ||= name === undefined || mayNameFunction(name);
  }

  #use(meaning: Meaning): Meaning {
    const { variable } = meaning;
    const hash: [number?] = 'node' in meaning ? [stableHash(meaning.node.getText())] : [];
    if (variable) this.#facts.constants.set(String(variable), [...variable, ...hash]);
    return meaning;
  }

  #visitValue(node: ts.Node): void {
    const meaning = this.#use(this.#code.resolve(node));
    if (meaning.kind === 'local' || meaning.kind === 'constant' || node.getText() === 'new.target.name')
      return;
    if (meaning.kind === 'built-in' && BUILT_IN_VALUES.test(meaning.name)) return;
    if (meaning.kind === 'function') {
      this.#facts.mayHoldFunction = true;
      this.#functions.add(meaning.node);
    } else if (meaning.kind !== 'computed' || !ts.isPropertyAccessExpression(node)) {
      throw new Obstacle(node, 'uses a value that the proof cannot follow');
    } else if (this.#isMachine(node.expression)) {
      this.#readMember(node.name.text, node);
    } else {
      this.#noteRead(node.name.text);
      this.#visit(node.expression);
    }
  }

  /** Accepts `const { a, b } = this`. Other code could do anything to the machine. */
  #visitThis(node: ts.Node): void {
    if (this.#facts.errorMembers.has(findOwnerOfThis(node)!)) return;
    const { parent } = node;
    if (
      !this.#isMachine(node) ||
      !ts.isVariableDeclaration(parent) ||
      !ts.isObjectBindingPattern(parent.name)
    )
      throw new Obstacle(node, 'passes `this` on');
    for (const element of parent.name.elements) {
      const name = element.dotDotDotToken ? undefined : getKey(element);
      if (name === undefined) throw new Obstacle(element, 'reads fields without naming them');
      this.#readMember(name, element);
    }
  }

  #isMachine(node: ts.Node): boolean {
    return isThis(node) && this.#methods.has(findOwnerOfThis(node));
  }

  #findMember(name: string, use: ts.Node): Member | undefined {
    const member = this.#members.find(name, use);
    if (member && hasForeignDecorator(member))
      throw new Obstacle(member, 'has a decorator that may replace it');
    if (!name.startsWith('#')) this.#facts.members.set(name, member ? stableHash(member.getText()) : 0);
    return member;
  }

  #readMember(name: string, use: ts.Node): void {
    const member = this.#findMember(name, use);
    if (member && !ts.isGetAccessor(member)) throw new Obstacle(use, 'passes a method on');
    if (member) this.#followMethod(member, use);
  }

  #followMethod(method: ts.FunctionLikeDeclaration, call?: ts.Node): void {
    this.#methods.add(method);
    this.#follow(method, call);
  }

  #follow(node: ts.FunctionLikeDeclaration, call: ts.Node | undefined): void {
    this.#functions.add(node);
    if (call) this.#facts.ownCalls.push(call);
  }

  #visitAssignment(node: ts.BinaryExpression): void {
    const { left, operatorToken, right } = node;
    const isPlain = operatorToken.kind === ts.SyntaxKind.EqualsToken;
    if (!isPlain) this.#visit(left);
    this.#visit(right);
    if (ts.isArrayLiteralExpression(left))
      for (const element of left.elements) this.#visitTarget(element, undefined);
    else this.#visitTarget(left, isPlain || /^[&|?]{2}=$/.test(operatorToken.getText()) ? right : node);
  }

  #visitTarget(target: ts.Node, value: ts.Node | undefined): void {
    const meaning = this.#code.resolve(target);
    if (meaning.kind === 'built-in' && meaning.name.startsWith('$$guard.')) return;
    if (meaning.kind === 'local')
      return void this.#facts.variableValues.getOrInsert(meaning.symbol, []).push(value);
    if (!ts.isPropertyAccessExpression(target) || !this.#isMachine(target.expression))
      return this.#visitPropertyWrite(target, value);
    const name = target.name.text;
    if (this.#findMember(name, target)) throw new Obstacle(target, 'assigns a method or an accessor');
    this.#facts.assignedFields.set(name, target);
    this.#facts.assignedProperties.push({ node: target, name, value });
    this.#facts.effects.push(target);
  }

  #visitPropertyWrite(target: ts.Node, value: ts.Node | undefined): void {
    const isProperty = ts.isPropertyAccessExpression(target) || ts.isElementAccessExpression(target);
    if (!isProperty || this.#code.resolve(target).kind !== 'computed')
      throw new Obstacle(target, 'has an assignment that the proof cannot follow');
    this.#facts.changed.push(target.expression);
    this.#facts.assignedProperties.push({ node: target, name: getKey(target), value });
    ts.forEachChild(target, this.#visit);
  }

  #visitCall(call: ts.CallExpression): void {
    const callee = unwrap(call.expression);
    const meaning = this.#use(this.#code.resolve(callee));
    const compiled = findCompiledPrivateMethod(call);
    if (compiled && this.#isMachine(call.arguments[0]!)) {
      this.#followMethod(compiled, call);
      return call.arguments.slice(1).forEach(this.#visit);
    }
    if (meaning.kind === 'built-in') return this.#visitBuiltInCall(call, meaning.name);
    if (meaning.kind === 'function') this.#follow(meaning.node, call);
    else if (this.#findRemote(callee) === 'method') this.#visit(callee);
    else if (meaning.kind === 'computed' && ts.isPropertyAccessExpression(callee))
      return this.#visitMethodCall(call, callee);
    else if (callee.kind !== ts.SyntaxKind.SuperKeyword) throw createUnknownCall(call);
    call.arguments.forEach(this.#visit);
  }

  #visitBuiltInCall(call: ts.CallExpression, name: string): void {
    const [first, ...others] = call.arguments;
    // The options of `structuredClone` can take the memory of stored bytes.
    const mayTransfer =
      name === 'structuredClone' && (others.length > 0 || call.arguments.some(ts.isSpreadElement));
    if (mayTransfer || !(COPYING_FUNCTIONS.test(name) || OTHER_FUNCTIONS.test(name)))
      throw createUnknownCall(call);
    if (first && (name === 'Object.assign' || name === '__publicField')) this.#facts.changed.push(first);
    if (name === 'Object.fromEntries')
      this.#facts.assignedProperties.push({ node: call, name: undefined, value: undefined });
    if (name.startsWith('decoraft.ref')) this.#visitAddress(call);
    else this.#visitArguments(call, name);
  }

  #visitMethodCall(
    call: ts.CallExpression,
    { expression, name: { text: name } }: ts.PropertyAccessExpression,
  ): void {
    if (this.#isMachine(expression)) return this.#visitMemberCall(call, name);
    const source = ts.isCallExpression(expression) && name === 'notify' && this.#findCalledField(expression);
    if (source) {
      this.#facts.effects.push(call);
      this.#facts.calledNames.add(source);
      return [...expression.arguments, ...call.arguments].forEach(this.#visit);
    }
    if (WRITING_METHODS.has(name)) this.#facts.changed.push(expression);
    else if (!READING_METHODS.has(name)) throw createUnknownCall(call);
    this.#facts.calledNames.add(name);
    if (VISITING_METHODS.has(name)) this.#facts.visitors.push(...call.arguments.filter(ts.isArrowFunction));
    this.#visit(expression);
    this.#visitArguments(call, name);
  }

  #visitMemberCall(call: ts.CallExpression, name: string): void {
    const member = this.#findMember(name, call);
    if (member && ts.isMethodDeclaration(member)) this.#followMethod(member, call);
    else if (!member && EFFECT_METHODS.has(name)) this.#facts.effects.push(call);
    else throw createUnknownCall(call);
    if (this.#findRemote(call)) this.#visitAddress(call);
    else call.arguments.forEach(this.#visit);
  }

  /** Returns the name in `this.name(…)`, unless the class has such a method. */
  #findCalledField({ expression }: ts.CallExpression): string | undefined {
    if (!ts.isPropertyAccessExpression(expression) || !this.#isMachine(expression.expression))
      return undefined;
    return this.#findMember(expression.name.text, expression) ? undefined : expression.name.text;
  }

  /** Decoraft only reads the names of the class in the first argument. */
  #visitAddress({ arguments: args }: ts.CallExpression): void {
    const kind = args[0] && this.#code.resolve(args[0]).kind;
    args.slice(kind === 'class' || kind === 'foreign' ? 1 : 0).forEach(this.#visit);
  }

  /** A callback receives stored objects, so it must be a known function. */
  #visitArguments(call: ts.CallExpression, name: string): void {
    const position = CALLBACK_POSITIONS.get(name);
    for (const [at, argument] of call.arguments.entries()) {
      if (position !== undefined && ts.isSpreadElement(argument)) throw createUnknownCall(argument);
      const meaning = this.#use(this.#code.resolve(argument));
      if (at !== position || argument.kind === ts.SyntaxKind.NullKeyword) this.#visit(argument);
      else if (meaning.kind === 'function')
        this.#follow(meaning.node, argument === meaning.node ? undefined : argument);
      else if (meaning.kind !== 'built-in' || !/^(?:Boolean|Number|String|undefined)$/.test(meaning.name))
        throw createUnknownCall(argument);
    }
  }

  #findRemote(expression: ts.Node): Remote {
    const node = unwrap(expression);
    if (ts.isCallExpression(node)) {
      const callee = this.#code.resolve(node.expression);
      const name = callee.kind === 'built-in' ? callee.name : this.#findCalledField(node);
      return /^(?:decoraft\.ref(?:\.asSystem)?|send|sendEach)$/.test(name ?? '') ? 'instance' : undefined;
    }
    if (ts.isPropertyAccessExpression(node)) {
      const owner = this.#findRemote(node.expression);
      return owner === 'instance' || (owner && node.name.text === 'count') ? 'method' : undefined;
    }
    const meaning = this.#code.resolve(node);
    const declaration = meaning.kind === 'local' ? meaning.symbol.valueDeclaration : undefined;
    const isMember = declaration && ts.isBindingElement(declaration) && !declaration.initializer;
    const variable = isMember ? declaration.parent.parent : declaration;
    const value = variable && ts.isVariableDeclaration(variable) && findConstantValue(variable);
    // A value that follows its use may refer to that use.
    const remote = value && value.end <= node.pos ? this.#findRemote(value) : undefined;
    if (!isMember) return remote;
    return remote === 'instance' ? 'method' : undefined;
  }

  #visitNew(node: ts.NewExpression): void {
    const type = this.#use(this.#code.resolve(node.expression));
    if (type.kind === 'class') this.#followErrorClass(type.node, node);
    else this.#assertBuiltInClass(node.expression);
    node.arguments?.forEach(this.#visit);
  }

  #assertBuiltInClass(node: ts.Node): void {
    const type = this.#code.resolve(node);
    const name = type.kind === 'built-in' ? type.name : '';
    if (!ERROR_CLASSES.test(name) && !CONTAINER_CLASSES.test(name) && name !== 'Uint8Array')
      throw new Obstacle(node, 'uses a class that the proof cannot follow');
  }

  /** Accepts a class that only has fields and a constructor that returns nothing, and that no call has changed. */
  #followErrorClass(type: ts.ClassLikeDeclaration, use: ts.Node): void {
    const base = this.#use(this.#code.findBase(type));
    const members = type.members.filter(
      (member) => !isStatic(member) && !ts.isClassStaticBlockDeclaration(member),
    );
    const calls = listOwnNodes(ts.findAncestor(type, ts.isFunctionLike)!).filter(ts.isCallExpression);
    const isPlain =
      members.every((member) => ts.isConstructorDeclaration(member) || ts.isPropertyDeclaration(member)) &&
      !members.some((member) => /\breturn\b/.test(member.getText())) &&
      calls.every(({ expression }) => /^__(?:name|publicField)$/.test(expression.getText())) &&
      (base.kind === 'class' || (base.kind === 'built-in' && ERROR_CLASSES.test(base.name)));
    if (!isPlain) throw new Obstacle(use, 'uses a class that the proof cannot follow');
    if (this.#facts.errorMembers.has(type)) return;
    this.#facts.errorMembers.add(type);
    for (const member of members) {
      this.#facts.errorMembers.add(member);
      if (ts.isConstructorDeclaration(member)) this.#follow(member, use);
      else ts.forEachChild(member, this.#visit);
    }
    if (base.kind === 'class') this.#followErrorClass(base.node, use);
  }
}

const createUnknownCall = (node: ts.Node): Obstacle =>
  new Obstacle(node, 'calls a function that the proof cannot follow');

/** Whether a loop is like `for (this.last of list)`. */
function assignsInHead(node: ts.Node): boolean {
  const hasHead = ts.isForOfStatement(node) || ts.isForInStatement(node);
  return hasHead && !ts.isVariableDeclarationList(node.initializer);
}

type Keyed = ts.AccessExpression | ts.BindingElement | ts.PropertyAssignment | ts.ShorthandPropertyAssignment;

/** Returns the name of the property that a node reads or writes; `undefined` if it is computed. */
function getKey(node: Keyed): string | undefined {
  if (ts.isElementAccessExpression(node))
    return ts.isLiteralExpression(node.argumentExpression) ? node.argumentExpression.text : undefined;
  const name = ts.isBindingElement(node) ? (node.propertyName ?? node.name) : node.name;
  return 'text' in name ? name.text : undefined;
}
