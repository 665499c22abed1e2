import {
  type CallExpression,
  type ClassDeclaration,
  type ClassMemberTypes,
  type Decorator,
  type MethodDeclaration,
  Node,
  type PropertyDeclaration,
  Scope,
  type Signature,
  type Type,
  type TypeNode,
  type Symbol as TypeScriptSymbol,
} from 'ts-morph';
import type {
  ClassModel,
  DecoratorModel,
  DecoratorName,
  MemberForm,
  MemberModel,
  MemberTrait,
  ParameterModel,
} from '../model.js';
import type { Position } from '../problem.js';
import { createUnion, resolveType, type TypeModel, UNDEFINED } from '../type-model.js';
import {
  getMemberName,
  type PublicMember,
  type PublicMemberReader,
  readDecoratorOptions,
} from './class-chain.js';
import type { DecoraftImports } from './decoraft-imports.js';
import { readErrors } from './error-reader.js';
import { readInputs } from './input-reader.js';
import type { Locate } from './positions.js';
import { argumentNodes, type Library, writtenAs } from './types/type-names.js';
import { readOptional, type TypeContext } from './types/context.js';

const DECORATORS: ReadonlySet<string> = new Set<WrittenName>([
  'cmd',
  'qry',
  'sub',
  'index',
  'rpc',
  'workflow',
  'signal',
]);

type WrittenName = DecoratorName | NonNullable<DecoratorModel['alias']>;

interface Owner {
  readonly kind: ClassModel['kind'];
  readonly declaration: ClassDeclaration;
  readonly createReader: () => TypeContext;
}

/** Reads members of decorated classes. */
export class MemberReader implements PublicMemberReader {
  readonly #imports: DecoraftImports;
  readonly #locate: Locate;

  constructor(imports: DecoraftImports, locate: Locate) {
    this.#imports = imports;
    this.#locate = locate;
  }

  /** Returns Decoraft's decorators; ignores all others. */
  getDecorators(node: ClassMemberTypes): readonly DecoratorModel[] {
    const decorators = Node.isDecoratable(node) ? node.getDecorators() : [];
    return decorators.flatMap((decorator) => {
      const name = this.#findDecoratorName(decorator);
      if (!name) return [];
      const names =
        name === 'workflow' || name === 'signal' ? ({ name: 'cmd', alias: name } as const) : { name };
      return [{ ...names, position: this.#locate(decorator), ...readDecoratorOptions(decorator) }];
    });
  }

  #findDecoratorName(decorator: Decorator): WrittenName | undefined {
    const name = this.#imports.findName(
      decorator.getCallExpression()?.getExpression() ?? decorator.getExpression(),
    );
    return name !== undefined && DECORATORS.has(name) ? (name as WrittenName) : undefined;
  }

  /** Whether a field is initialised with `event<…>()`. */
  isEvent(node: ClassMemberTypes): node is PropertyDeclaration {
    return this.#findEventCall(node) !== undefined;
  }

  read({ node, comments, decorators }: PublicMember, owner: Owner, types: TypeContext): MemberModel {
    const call = this.#findEventCall(node);
    const signature = call
      ? this.#readEvent(node, call, owner.declaration, types)
      : this.#readMethod(node, owner, types);
    return {
      name: getMemberName(node),
      position: this.#locate(Node.hasName(node) ? node.getNameNode() : node),
      documentation: comments[0]?.getText(),
      decorators,
      form: getForm(node, call, signature),
      traits: getTraits(node),
      ...(signature ?? NO_SIGNATURE),
      resultPosition: this.#locate(getResultNode(node) ?? node),
      // The event of a machine runs no code that could throw, but that of a service has `admit`.
      ...readErrors(call && owner.kind !== 'service' ? [] : comments, types, this.#locate),
      inputs: (Node.isMethodDeclaration(node) ? node.getDecorators() : [])
        .filter((decorator) => this.#findDecoratorName(decorator))
        .flatMap((decorator) => readInputs(decorator, owner.createReader, this.#locate)),
    };
  }

  #findEventCall(node: ClassMemberTypes): CallExpression | undefined {
    const call = Node.isPropertyDeclaration(node) ? node.getInitializer() : undefined;
    if (!Node.isCallExpression(call)) return undefined;
    return this.#imports.findName(call.getExpression()) === 'event' ? call : undefined;
  }

  #readMethod(
    node: ClassMemberTypes,
    { declaration, kind }: Owner,
    types: TypeContext,
  ): SignatureModel | undefined {
    if (!Node.isMethodDeclaration(node) || node.isStatic()) return undefined;
    const symbol = declaration.getType().getProperty(getMemberName(node));
    // A mixin's declared type may lack the member: then use the signature as written.
    const resolved = symbol && types.getType(symbol).getCallSignatures()[0];
    const signature = resolved ?? node.getType().getCallSignatures()[0];
    if (!signature) return undefined;
    return kind === 'service'
      ? readServiceSignature(signature, node, types, this.#locate)
      : readSignature(signature, node, types, this.#locate);
  }

  /** In a generic base class, reads the type that the subclass sees; otherwise the type as written. */
  #readEvent(
    node: ClassMemberTypes,
    call: CallExpression,
    machine: ClassDeclaration,
    types: TypeContext,
  ): SignatureModel | undefined {
    const [written] = call.getTypeArguments();
    if (hasTypeParametersAround(node)) {
      const symbol = machine.getType().getProperty(getMemberName(node));
      const source = symbol && readEventType(types.getType(symbol), call, types, this.#locate);
      if (source) return source;
    }
    const signature = written?.getType().getCallSignatures()[0];
    return signature && readSignature(signature, written, types, this.#locate);
  }
}

/** Whether the class of a member, or a function around the class, has type parameters. */
function hasTypeParametersAround(node: Node): boolean {
  return node
    .getAncestors()
    .some((around) => Node.isTypeParametered(around) && around.getTypeParameters().length > 0);
}

function getForm(
  node: ClassMemberTypes,
  call: CallExpression | undefined,
  signature: SignatureModel | undefined,
): MemberForm {
  if (call) return signature ? 'event' : 'unreadable-event';
  return Node.isMethodDeclaration(node) ? 'method' : 'other';
}

function getTraits(node: ClassMemberTypes): readonly MemberTrait[] {
  const traits: MemberTrait[] = [];
  const scope = Node.isScoped(node) ? node.getScope() : Scope.Public;
  if (scope !== Scope.Public) traits.push(scope);
  if (getMemberName(node).startsWith('#')) traits.push('private');
  if (Node.isStaticable(node) && node.isStatic()) traits.push('static');
  if (Node.isAbstractable(node) && node.isAbstract()) traits.push('abstract');
  if (Node.hasName(node) && Node.isComputedPropertyName(node.getNameNode())) traits.push('computed-name');
  if (Node.isMethodDeclaration(node)) traits.push(...getMethodTraits(node));
  return traits;
}

function getMethodTraits(node: MethodDeclaration): readonly MemberTrait[] {
  const traits: MemberTrait[] = [];
  if (node.isAsync()) traits.push('async');
  if (node.isGenerator()) traits.push('generator');
  if (node.getTypeParameters().length > 0) traits.push('generic');
  if (!node.isAbstract() && node.getOverloads().length > 0) traits.push('overloaded');
  return traits;
}

function getResultNode(node: ClassMemberTypes): Node | undefined {
  if (Node.isMethodDeclaration(node)) return node.getReturnTypeNode() ?? node.getNameNode();
  if (!Node.isPropertyDeclaration(node)) return undefined;
  const call = node.getInitializer();
  const written = Node.isCallExpression(call) ? call.getTypeArguments()[0] : undefined;
  return Node.isFunctionTypeNode(written) ? written.getReturnTypeNode() : (written ?? node.getNameNode());
}

/** A type, and its node if it is written in the source. */
interface Written {
  readonly type: Type;
  readonly node: TypeNode | undefined;
}

const PROMISE_TYPES: ReadonlySet<string> = new Set(['Promise', 'PromiseLike']);

/** Types that `for await` accepts, and the return type of `async *` methods. */
const STREAM_TYPES: ReadonlySet<string> = new Set([
  'AsyncIterable',
  'AsyncIterableIterator',
  'AsyncIteratorObject',
  'AsyncGenerator',
]);

/** Returns `Item` for `Promise<Item>`, and any other type unchanged. */
function getAwaitedType(written: Written, library: Library): Written {
  return getArgument(written, PROMISE_TYPES, library) ?? written;
}

/** Returns `Item` for `AsyncIterable<Item>` and similar types; otherwise `undefined`. */
function getItemType(written: Written, library: Library): Written | undefined {
  return getArgument(written, STREAM_TYPES, library);
}

function getArgument(
  { type, node }: Written,
  names: ReadonlySet<string>,
  library: Library,
): Written | undefined {
  const symbol = type.getSymbol();
  if (!symbol || !names.has(symbol.getName()) || !library.has(symbol)) return undefined;
  const [argument] = type.getTypeArguments();
  if (!argument) return undefined;
  const written = writtenAs(node, type);
  return { type: argument, node: written && argumentNodes(written)[0] };
}

/** Parameters and result of an operation. */
export interface SignatureModel {
  readonly parameters: readonly ParameterModel[];
  readonly result: TypeModel;
  readonly isStream: boolean;
}

/** For members that are neither methods nor events. */
const NO_SIGNATURE: SignatureModel = {
  parameters: [],
  result: { kind: 'keyword', name: 'void' },
  isStream: false,
};

/**
 * @param signature The signature with the type arguments that the class passes to its base classes.
 * @param written The method or function type in the source.
 */
function readSignature(
  signature: Signature,
  written: Node | undefined,
  types: TypeContext,
  locate: Locate,
): SignatureModel {
  const node = Node.isReturnTyped(written) ? written.getReturnTypeNode() : undefined;
  const parameters = signature.getParameters().flatMap((symbol) => readParameter(symbol, types, locate));
  const result = types.read(signature.getReturnType(), node);
  return { parameters: normalizeOptionalParameters(parameters), result, isStream: false };
}

/** The same for a method of a service, which may return promises, and accept and return streams. */
function readServiceSignature(
  signature: Signature,
  written: Node | undefined,
  types: TypeContext,
  locate: Locate,
): SignatureModel {
  const node = Node.isReturnTyped(written) ? written.getReturnTypeNode() : undefined;
  const parameters = signature
    .getParameters()
    .flatMap((symbol) => readStreamParameter(symbol, types, locate) ?? readParameter(symbol, types, locate));
  const awaited = getAwaitedType({ type: signature.getReturnType(), node }, types.library);
  const items = getItemType(awaited, types.library);
  const { type, node: where } = items ?? awaited;
  return {
    parameters: normalizeOptionalParameters(parameters),
    result: types.read(type, where),
    isStream: items !== undefined,
  };
}

/** Reads a stream parameter; `undefined` for any other. */
function readStreamParameter(
  symbol: TypeScriptSymbol,
  types: TypeContext,
  locate: Locate,
): readonly ParameterModel[] | undefined {
  const declaration = symbol.getValueDeclaration();
  if (!Node.isParameterDeclaration(declaration) || declaration.isRestParameter()) return undefined;
  const type = types.getType(symbol);
  const items = getItemType(
    { type: type.getNonNullableType(), node: declaration.getTypeNode() },
    types.library,
  );
  if (!items) return undefined;
  const isOptional = declaration.hasQuestionToken() || declaration.hasInitializer() || type.isNullable();
  return [
    {
      name: declaration.getName(),
      position: locate(declaration),
      type: types.read(items.type, items.node),
      isOptional,
      isRest: false,
      isStream: true,
      isDestructured: !Node.isIdentifier(declaration.getNameNode()),
    },
  ];
}

function readParameter(
  symbol: TypeScriptSymbol,
  types: TypeContext,
  locate: Locate,
): readonly ParameterModel[] {
  const declaration = symbol.getValueDeclaration();
  if (!Node.isParameterDeclaration(declaration)) return [];
  const type = types.getType(symbol);
  const node = declaration.getTypeNode();
  const position = locate(declaration);
  if (declaration.isRestParameter())
    return readRest(declaration.getName(), types.read(type, node), position, types);
  const isOptional = declaration.hasQuestionToken() || declaration.hasInitializer();
  return [
    {
      name: declaration.getName(),
      position,
      type: readWritten(types, { type, node, isOptional }),
      isOptional,
      isRest: false,
      isStream: false,
      isDestructured: !Node.isIdentifier(declaration.getNameNode()),
    },
  ];
}

function readWritten(
  types: TypeContext,
  {
    type,
    node,
    isOptional,
  }: { readonly type: Type; readonly node: TypeNode | undefined; readonly isOptional: boolean },
): TypeModel {
  return isOptional ? readOptional(types, type, node) : types.read(type, node);
}

/**
 * Reads a rest parameter. `...items: Item[]` stays one; `...pair: [key: string, value?: number]` becomes two
 * parameters.
 */
function readRest(
  name: string,
  whole: TypeModel,
  position: Position,
  { definitions }: TypeContext,
): readonly ParameterModel[] {
  const rest = { name, position, isOptional: false, isRest: true, isStream: false, isDestructured: false };
  const type = resolveType(whole, definitions);
  if (type.kind === 'array') return [{ ...rest, type: type.element }];
  if (type.kind === 'unsupported') return [{ ...rest, type }];
  if (type.kind === 'unchecked' && type.type.kind === 'array')
    return [{ ...rest, type: { ...type, type: type.type.element } }];
  if (type.kind !== 'tuple' || type.elements.slice(0, -1).some(({ isRest }) => isRest))
    return [{ ...rest, type: { kind: 'unsupported', fault: 'rest-parameter', text: name } }];
  return type.elements.map(({ label, ...element }, at) => ({
    ...rest,
    ...element,
    name: label ?? (element.isRest ? name : `${name}${at + 1}`),
  }));
}

/**
 * Makes optional parameters required if a required one follows: callers cannot omit them, but can pass
 * `undefined`.
 */
function normalizeOptionalParameters(parameters: readonly ParameterModel[]): readonly ParameterModel[] {
  const lastRequired = parameters.findLastIndex((parameter) => !parameter.isOptional && !parameter.isRest);
  return parameters.map((parameter, at) =>
    parameter.isOptional && at < lastRequired
      ? { ...parameter, isOptional: false, type: createUnion([parameter.type, UNDEFINED]) }
      : parameter,
  );
}

/** Reads the signature of an event from its resolved type, `EventSource<[key: string], Item>`. */
function readEventType(
  type: Type,
  call: Node,
  types: TypeContext,
  locate: Locate,
): SignatureModel | undefined {
  if (type.isAny()) {
    return {
      parameters: [],
      result: { kind: 'unsupported', fault: 'unresolved', text: "event of 'decoraft'" },
      isStream: false,
    };
  }
  const [parameters, value] = type.getAliasTypeArguments();
  if (!parameters || !value) return undefined;
  return {
    parameters: normalizeOptionalParameters(
      readRest('parameter', types.read(parameters, undefined), locate(call), types),
    ),
    result: types.read(value, undefined),
    isStream: false,
  };
}
