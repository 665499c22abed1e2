import {
  type ClassDeclaration,
  type ClassExpression,
  type ClassMemberTypes,
  type Decorator,
  type JSDoc,
  Node,
  type PropertyDeclaration,
  Scope,
  ts,
  type Symbol as TypeScriptSymbol,
  VariableDeclarationKind,
} from 'ts-morph';
import type { BaseFaultModel, DecoratorModel, OptionModel } from '../model.js';
import { isOwnSymbol } from './own-symbols.js';
import type { Locate } from './positions.js';
import { withoutAliases } from './types/type-names.js';

/** Base classes of Decoraft that users extend. */
export type BaseName = 'StateMachine' | 'RpcService' | 'Workflow';

/** Mixins return class expressions, which have members like declarations. */
export type ClassNode = ClassDeclaration | ClassExpression;

/** A class with its base classes, nearest first, without those of Decoraft. */
export interface ClassChain {
  readonly classes: readonly ClassNode[];
  /** The Decoraft class at the end of the chain, if any. */
  readonly base: BaseName | undefined;
  /** The `extends` expression that could not be resolved, if any. */
  readonly end: Node | undefined;
}

const HEIGHT_LIMIT = 100;

export function getClassChain(
  declaration: ClassNode,
  findBase: (node: Node) => BaseName | undefined,
): ClassChain {
  const classes: ClassNode[] = [];
  let current: ScopedExpression | undefined = { node: declaration, scope: EMPTY_SCOPE };
  // The limit ends classes that extend themselves, which is a compiler error. The class of a mixin may occur
  // twice.
  for (let height = 0; current && isClass(current.node) && height < HEIGHT_LIMIT; height++) {
    if (!classes.includes(current.node)) classes.push(current.node);
    const extended: Node | undefined = current.node.getExtends()?.getExpression();
    if (!extended) break;
    current = followExpression(
      { node: extended, scope: current.scope },
      (node) => findBase(node) !== undefined,
    );
    if (!current) return { classes, base: undefined, end: extended };
    const base = findBase(current.node);
    if (base) return { classes, base, end: undefined };
  }
  return { classes, base: undefined, end: undefined };
}

function isClass(node: Node): node is ClassNode {
  return Node.isClassDeclaration(node) || Node.isClassExpression(node);
}

/** An operation, or a member that looks like one. */
export interface PublicMember {
  /** The nearest declaration, which is the one that runs. */
  readonly node: ClassMemberTypes;
  /** Its JSDoc comment and those of the members that it overrides, nearest first. */
  readonly comments: readonly JSDoc[];
  /** Decorators of this declaration and of those that it overrides; each kind once. */
  readonly decorators: readonly DecoratorModel[];
}

/** Recognises operations and events. */
export interface PublicMemberReader {
  getDecorators(node: ClassMemberTypes): readonly DecoratorModel[];
  isEvent(node: ClassMemberTypes): boolean;
}

/**
 * Returns own members in source order, then inherited ones. An override takes the place of the overridden
 * member.
 */
export function getPublicMembers(
  { classes }: ClassChain,
  reader: PublicMemberReader,
): readonly PublicMember[] {
  const nearest = new Map<string, ClassMemberTypes>();
  const publicMembers = new Map<string, { node: ClassMemberTypes; decorators: DecoratorModel[] }>();
  const comments = new Map<string, JSDoc[]>();
  for (const node of classes.flatMap((declaration) => declaration.getMembers())) {
    const key = getKey(node);
    const decorators = reader.getDecorators(node);
    if (!nearest.has(key)) nearest.set(key, node);
    const comment = Node.isJSDocable(node) ? node.getJsDocs().at(-1) : undefined;
    if (comment) comments.getOrInsert(key, []).push(comment);
    if (decorators.length === 0 && !reader.isEvent(node)) continue;
    const known = publicMembers.get(key);
    if (known) {
      for (const decorator of decorators) {
        const at = known.decorators.findIndex(({ name }) => name === decorator.name);
        const own = known.decorators[at];
        if (own) known.decorators[at] = inheritOptions(own, decorator);
        else known.decorators.push(decorator);
      }
    } else {
      // A decorated abstract member is checked itself, not its implementation.
      const isAbstract = Node.isAbstractable(node) && node.isAbstract();
      const implementation = isAbstract ? node : (nearest.get(key) ?? node);
      publicMembers.set(key, { node: implementation, decorators: [...decorators] });
    }
  }
  return [...publicMembers].map(([key, member]) => ({ ...member, comments: comments.get(key) ?? [] }));
}

function getKey(node: ClassMemberTypes): string {
  const isStatic = Node.isStaticable(node) && node.isStatic();
  return `${isStatic ? 'static ' : ''}${getMemberName(node)}`;
}

/** Returns the name of a member; for a computed name, its source text. */
export function getMemberName(node: ClassMemberTypes): string {
  if (!Node.isPropertyNamed(node)) return '';
  const name = node.getNameNode();
  return Node.isStringLiteral(name) ? name.getLiteralText() : name.getText();
}

/** Hooks that Decoraft calls. They are never operations. */
export const HOOKS: ReadonlySet<string> = new Set(['migrate', 'sessionEnded', 'beforeErasure']);

/** Returns why a base class could not be read completely, for the nearest one concerned. */
export function readBaseFault(
  declaration: ClassDeclaration,
  { classes, end }: ClassChain,
  locate: Locate,
): BaseFaultModel | undefined {
  const position = locate(declaration.getExtends() ?? declaration);
  const seen = new Set<string>();
  for (const base of classes) {
    const members = base.getMembers();
    const names = members.filter(isPublic).map(getMemberName);
    const hidden = names.filter((name) => !seen.has(name) && !HOOKS.has(name));
    if (isCompiled(base) && hidden.length > 0) {
      return { kind: 'compiled', position, text: base.getName() ?? '', members: hidden };
    }
    for (const member of members) seen.add(getMemberName(member));
  }
  return end && { kind: 'unreadable', position, text: end.getText(), members: [] };
}

function isCompiled(declaration: ClassNode): boolean {
  return Node.isClassDeclaration(declaration) && declaration.isAmbient();
}

/** Whether a member is a public method or event of the instance. */
function isPublic(node: ClassMemberTypes): boolean {
  if (!Node.isMethodDeclaration(node) && !isDeclaredEvent(node)) return false;
  return node.getScope() === Scope.Public && !node.isStatic() && !getMemberName(node).startsWith('#');
}

/** Whether a member is an event of a class that has declarations only. */
export function isDeclaredEvent(node: ClassMemberTypes): node is PropertyDeclaration {
  if (!Node.isPropertyDeclaration(node)) return false;
  const isAmbient = node.getFirstAncestorByKind(ts.SyntaxKind.ClassDeclaration)?.isAmbient() ?? false;
  return isAmbient && isOwnSymbol(node.getType().compilerType.aliasSymbol, 'EventSource');
}

/** An expression, with the arguments of the function calls that led to it. */
interface ScopedExpression {
  readonly node: Node;
  readonly scope: ExpressionScope;
}

/** Arguments by parameter declaration, for all functions entered so far. */
type ExpressionScope = ReadonlyMap<Node, ScopedExpression>;

const EMPTY_SCOPE: ExpressionScope = new Map();

/** Limits mixins that call themselves. */
const STEPS_LIMIT = 100;

/**
 * Resolves an expression to a class, a function or an export of Decoraft: through names, constants,
 * parameters and calls of functions that return a single expression. Runs no code, so other expressions
 * cannot be resolved.
 *
 * @param isEnd Whether to stop at an expression.
 * @returns `undefined` if the expression cannot be resolved.
 */
function followExpression(
  start: ScopedExpression,
  isEnd: (node: Node) => boolean,
): ScopedExpression | undefined {
  let current: ScopedExpression | undefined = start;
  for (let step = 0; current && step < STEPS_LIMIT; step++) {
    if (isEnd(current.node) || isResult(current.node)) return current;
    current = followStep(current, isEnd);
  }
  return undefined;
}

function isResult(node: Node): boolean {
  return Node.isClassDeclaration(node) || Node.isClassExpression(node) || isFunction(node);
}

function followStep(
  { node, scope }: ScopedExpression,
  isEnd: (node: Node) => boolean,
): ScopedExpression | undefined {
  if (Node.isParenthesizedExpression(node) || Node.isAsExpression(node) || Node.isSatisfiesExpression(node)) {
    return { node: node.getExpression(), scope };
  }
  if (Node.isNonNullExpression(node)) return { node: node.getExpression(), scope };
  if (Node.isExpressionWithTypeArguments(node)) return { node: node.getExpression(), scope };
  if (Node.isCallExpression(node)) {
    const called = followExpression({ node: node.getExpression(), scope }, isEnd);
    return called && isFunction(called.node) ? followCall(called, node.getArguments(), scope) : undefined;
  }
  const name = Node.isPropertyAccessExpression(node) ? node.getNameNode() : node;
  return Node.isIdentifier(name) ? followSymbol(name.getSymbol(), scope) : undefined;
}

function followSymbol(
  symbol: TypeScriptSymbol | undefined,
  scope: ExpressionScope,
): ScopedExpression | undefined {
  for (const declaration of symbol ? withoutAliases(symbol).getDeclarations() : []) {
    const argument = scope.get(declaration);
    if (argument) return argument;
    if (Node.isClassDeclaration(declaration)) return { node: declaration, scope };
    // Skips overload signatures.
    if (Node.isFunctionDeclaration(declaration) && declaration.hasBody()) return { node: declaration, scope };
    if (Node.isVariableDeclaration(declaration)) {
      const value = declaration.getInitializer();
      const isConstant =
        declaration.getVariableStatement()?.getDeclarationKind() === VariableDeclarationKind.Const;
      return value && isConstant ? { node: value, scope } : undefined;
    }
    if (Node.isExportAssignment(declaration)) return { node: declaration.getExpression(), scope };
  }
  return undefined;
}

type FunctionNode = Node & { getParameters(): readonly Node[] };

function isFunction(node: Node): node is FunctionNode {
  return Node.isFunctionDeclaration(node) || Node.isFunctionExpression(node) || Node.isArrowFunction(node);
}

/** Returns the only expression that a function returns; `undefined` if there are several. */
function followCall(
  called: ScopedExpression,
  args: readonly Node[],
  outer: ExpressionScope,
): ScopedExpression | undefined {
  if (!isFunction(called.node)) return undefined;
  const scope = new Map(called.scope);
  for (const [at, parameter] of called.node.getParameters().entries()) {
    const arg = args[at] ?? (Node.isParameterDeclaration(parameter) ? parameter.getInitializer() : undefined);
    if (arg) scope.set(parameter, { node: arg, scope: outer });
  }
  const body = Node.isBodyable(called.node) || Node.isBodied(called.node) ? called.node.getBody() : undefined;
  if (body && !Node.isBlock(body)) return { node: body, scope };
  const returned = findReturnedExpressions(body);
  const [only, ...others] = returned;
  return only && others.length === 0 ? { node: only, scope } : undefined;
}

/** Skips nested functions and classes. */
function findReturnedExpressions(body: Node | undefined): readonly Node[] {
  const returned: Node[] = [];
  body?.forEachDescendant((node, traversal) => {
    if (isFunction(node) || Node.isClassLikeDeclarationBase(node)) traversal.skip();
    const value = node.isKind(ts.SyntaxKind.ReturnStatement) ? node.getExpression() : undefined;
    if (value) returned.push(value);
  });
  return returned;
}

/** Reads the options of a decorator, as far as they are literals. */
export function readDecoratorOptions(
  decorator: Decorator,
): Omit<DecoratorModel, 'alias' | 'name' | 'position'> {
  return {
    consistency: readOption(decorator, 'consistency', findText),
    was: readOption(decorator, 'was', findText),
    internal: readOption(decorator, 'internal', findBoolean),
    creates: readOption(decorator, 'creates', findBoolean),
    dropIfMissing: readOption(decorator, 'dropIfMissing', findBoolean),
    admitsUsers: readOption(decorator, 'roles', mayNameUsers),
    ...(readOption(decorator, 'countPrefix', () => true).kind === 'given' && { isCounted: true }),
  };
}

/** See `MachineModel.admitsUsers`. */
export function readAdmitsUsers({ classes }: ClassChain): boolean {
  const [roles, access] = ['roles', 'access'].map(
    (name) => classes.flatMap((each) => each.getStaticMember(name) ?? [])[0],
  );
  if (Node.isPropertyDeclaration(roles)) return mayNameUsers(roles.getInitializer());
  return (
    access !== undefined &&
    !(Node.isPropertyDeclaration(access) && findText(access.getInitializer()) === 'everybody')
  );
}

function mayNameUsers(roles: Node | undefined): boolean {
  if (!Node.isArrayLiteralExpression(roles)) return true;
  return roles
    .getElements()
    .map(findText)
    .some((role) => role !== 'decoraft:admin' && role !== 'decoraft:backend');
}

/**
 * Combines the options of an overriding member's decorator with those of the overridden one: `was`, `roles`,
 * `internal`, `creates` and `dropIfMissing` are inherited unless set again.
 */
function inheritOptions(own: DecoratorModel, inherited: DecoratorModel): DecoratorModel {
  return {
    ...own,
    admitsUsers: own.admitsUsers.kind === 'not-given' ? inherited.admitsUsers : own.admitsUsers,
    was: own.was.kind === 'not-given' ? inherited.was : own.was,
    internal: own.internal.kind === 'not-given' ? inherited.internal : own.internal,
    creates: own.creates.kind === 'not-given' ? inherited.creates : own.creates,
    dropIfMissing: own.dropIfMissing.kind === 'not-given' ? inherited.dropIfMissing : own.dropIfMissing,
  };
}

function readOption<Value>(
  decorator: Decorator,
  name: string,
  parseValue: (node: Node) => Value | undefined,
): OptionModel<Value> {
  const [options] = decorator.getArguments();
  if (!options) return { kind: 'not-given' };
  if (!Node.isObjectLiteralExpression(options)) return { kind: 'unreadable', text: options.getText() };
  const property = options.getProperty(name);
  if (!property) return { kind: 'not-given' };
  const initializer = Node.isPropertyAssignment(property) ? property.getInitializer() : undefined;
  const value = initializer && parseValue(initializer);
  return value === undefined ? { kind: 'unreadable', text: property.getText() } : { kind: 'given', value };
}

function findText(node: Node | undefined): string | undefined {
  const isText = Node.isStringLiteral(node) || Node.isNoSubstitutionTemplateLiteral(node);
  // An empty string is never a name.
  return isText && node.getLiteralText() !== '' ? node.getLiteralText() : undefined;
}

function findBoolean(node: Node): boolean | undefined {
  return Node.isTrueLiteral(node) || Node.isFalseLiteral(node) ? node.getLiteralValue() : undefined;
}
