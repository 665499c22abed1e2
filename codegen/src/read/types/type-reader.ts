import { compareText, unreachable } from 'decoraft/internal/base';
import {
  type ClassDeclaration,
  Node,
  ts,
  type Type,
  type TypeNode,
  type TypeReferenceNode,
  type Symbol as TypeScriptSymbol,
} from 'ts-morph';
import {
  createUnion,
  type Definition,
  type Definitions,
  getTypeKey,
  getTypeName,
  hasFault,
  type Origin,
  type PropertyModel,
  type TupleElementModel,
  type TypeFault,
  type TypeModel,
  withoutUndefined,
} from '../../type-model.js';
import type { DecoraftImports } from '../decoraft-imports.js';
import { findStateFault } from '../state-reader.js';
import {
  aliasedNode,
  argumentNodes,
  elementNode,
  findName,
  getElementType,
  getUnbranded,
  hasSymbolKey,
  isClassSymbol,
  type Library,
  type LibraryType,
  nameAsWritten,
  optionalWrittenAs,
  optionNodes,
  type Origins,
  tupleElementNodes,
  type TypeName,
  withoutAliases,
  writtenAs,
} from './type-names.js';

/** Passed to the functions that read one kind of type, to read nested types. */
export interface TypeContext {
  readonly library: Library;
  readonly definitions: Definitions;
  /** @param node The type as written in the source, if available; ignored if it differs from `type`. */
  read(type: Type, node: TypeNode | undefined): TypeModel;
  /** @param type The type that the name refers to. */
  readNamed(name: TypeName, type: Type, written?: TypeNode): TypeModel;
  /** Returns the type of a member, with the type arguments that the class passes to its base classes. */
  getType(symbol: TypeScriptSymbol): Type;
}

/** Limits types that refer to themselves with new type arguments each time. */
const DEPTH_LIMIT = 64;

const DEFINITIONS_LIMIT = 1_000;

/** The same for types without a name, which no definition counts: the parts of one parameter or field. */
const PARTS_LIMIT = 50_000;

/** Reads the types of one class into plain models, and collects their named types. */
export class TypeReader implements TypeContext {
  readonly library: Library;
  readonly #origins: Origins;
  readonly #machine: ClassDeclaration;
  readonly #definitions = new Map<string, Definition>();
  readonly #imports: DecoraftImports;
  /** The definitions of recursive types without a name, such as those that Zod infers from a getter. */
  readonly #cycles = new Map<ts.Type, string>();
  /** The innermost named type, and the objects within it that are being read. */
  #scope = { name: 'Inferred', open: new Set<ts.Type>() };
  #depth = 0;
  #parts = 0;

  constructor(machine: ClassDeclaration, library: Library, origins: Origins, imports: DecoraftImports) {
    this.#machine = machine;
    this.library = library;
    this.#origins = origins;
    this.#imports = imports;
  }

  get definitions(): Definitions {
    return this.#definitions;
  }

  getType(symbol: TypeScriptSymbol): Type {
    return symbol.getTypeAtLocation(this.#machine);
  }

  read(type: Type, node: TypeNode | undefined): TypeModel {
    this.#parts = this.#depth === 0 ? 0 : this.#parts + 1;
    if (
      this.#depth >= DEPTH_LIMIT ||
      this.#parts >= PARTS_LIMIT ||
      this.#definitions.size >= DEFINITIONS_LIMIT
    ) {
      return createUnsupported('too-deep', type);
    }
    this.#depth++;
    try {
      const written = writtenAs(node, type);
      const marked = findUnchecked(written, this.#imports);
      if (marked) return this.#readUnchecked(marked);
      const name = isAnyUnknownOrNever(type) ? undefined : findName(type, written, this.library);
      return name && this.#isUsable(name, written)
        ? this.readNamed(name, type, written)
        : this.#readUnnamed(type, written);
    } finally {
      this.#depth--;
    }
  }

  /**
   * Whether a name describes data. In `z.infer<typeof schema>`, the type argument is a program, and only the
   * resolved type is sent. The generic aliases that a library uses to compute it, such as `Simplify<…>`,
   * would only make tables and messages longer.
   */
  #isUsable({ symbol, typeArguments }: TypeName, written: TypeNode | undefined): boolean {
    if (typeArguments.length === 0) return true;
    const isComputed = symbol
      .getDeclarations()
      .some((node) => Node.isTypeAliasDeclaration(node) && node.getSourceFile().isInNodeModules());
    if (isComputed && this.#findOrigin(symbol, written).kind === 'not-exported') return false;
    return typeArguments.every(({ type }) => !findStateFault(type, this.#machine, this.library));
  }

  #findOrigin(symbol: TypeScriptSymbol, written: TypeNode | undefined): Origin {
    const machineFile = this.#machine.getSourceFile();
    return this.#origins.find(symbol, written ? [written.getSourceFile(), machineFile] : [machineFile]);
  }

  /** Reads a structure. If it contains itself, it needs a definition. */
  #readUnnamed(type: Type, written: TypeNode | undefined): TypeModel {
    const { compilerType } = type;
    if (!type.isIntersection() && (!type.isObject() || type.isArray()))
      return this.#readStructure(type, written);
    const { name, open } = this.#scope;
    if (open.has(compilerType) && !this.#cycles.has(compilerType))
      this.#cycles.set(compilerType, `cycle ${this.#cycles.size}`);
    if (!this.#cycles.has(compilerType)) {
      open.add(compilerType);
      const structure = this.#readStructure(type, written);
      open.delete(compilerType);
      const key = this.#cycles.get(compilerType);
      if (key === undefined) return structure;
      this.#definitions.set(key, { name, origin: { kind: 'not-exported' }, isEnum: false, structure });
    }
    return { kind: 'named', definition: this.#cycles.get(compilerType)!, typeArguments: [] };
  }

  #readUnchecked(marked: TypeReferenceNode): TypeModel {
    const [shown] = marked.getTypeArguments();
    const type = shown?.getType();
    const isKnown = type !== undefined && !type.isUnknown() && !type.isAny();
    return { kind: 'unchecked', type: isKnown ? this.read(type, shown) : undefined };
  }

  readNamed({ symbol, typeArguments }: TypeName, type: Type, written?: TypeNode): TypeModel {
    const models = typeArguments.map((argument) => this.read(argument.type, argument.node));
    const definition = getKey(symbol, models);
    if (!this.#definitions.has(definition)) {
      // A client cannot write the `{}` of `Prisma.UserGetPayload<{}>`, but it can write the result.
      const origin: Origin = models.some(hasFault)
        ? { kind: 'not-exported' }
        : this.#findOrigin(symbol, written);
      const described = {
        name: getDeclaredName(symbol),
        origin,
        isEnum: symbol.hasFlags(ts.SymbolFlags.RegularEnum) || symbol.hasFlags(ts.SymbolFlags.ConstEnum),
      };
      // Registered before its structure is read, because the type may refer to itself.
      this.#definitions.set(definition, { ...described, structure: createUnsupported('too-deep', type) });
      const outer = this.#scope;
      this.#scope = { name: described.name, open: new Set() };
      const structure = described.isEnum ? readEnum(symbol) : this.#readAliased(symbol, type);
      this.#scope = outer;
      this.#definitions.set(definition, { ...described, structure });
    }
    return { kind: 'named', definition, typeArguments: models };
  }

  /**
   * Reads the right side of an alias: as a named type if it is a name, otherwise as a structure, so that the
   * alias does not refer to itself.
   */
  #readAliased(symbol: TypeScriptSymbol, type: Type): TypeModel {
    const node = aliasedNode(symbol, type);
    return nameAsWritten(node, this.library) ? this.read(type, node) : this.#readStructure(type, node);
  }

  #readStructure(type: Type, written: TypeNode | undefined): TypeModel {
    const simple = readSimple(type);
    if (simple) return simple;
    if (type.isEnumLiteral() && !type.isUnion()) return readEnumMember(this, type);
    if (type.isUnion()) return readUnion(this, type, written);
    if (type.isIntersection()) return readIntersection(this, type);
    const element = getElementType(type);
    if (element) return this.#readArray(element, type, written);
    if (type.isTuple()) return readTuple(this, type, written);
    if (type.isObject()) return readObject(this, type, written);
    const isOpen = (type.getFlags() & ts.TypeFlags.Instantiable) !== 0;
    return createUnsupported(isOpen ? 'type-parameter' : 'empty-object', type);
  }

  #readArray(element: Type, type: Type, written: TypeNode | undefined): TypeModel {
    const isReadonly = type.isReadonlyArray();
    return { kind: 'array', element: this.read(element, elementNode(written)), isReadonly };
  }
}

function isAnyUnknownOrNever(type: Type): boolean {
  return type.isAny() || type.isUnknown() || type.isNever();
}

function readSimple(type: Type): TypeModel | undefined {
  if (type.isAny()) return createUnsupported(isUnresolved(type) ? 'unresolved' : 'any', type);
  if (type.isUnknown()) return createUnsupported('unknown', type);
  if (type.isNever()) return createUnsupported('never', type);
  if (type.isString()) return { kind: 'primitive', name: 'string' };
  if (type.isNumber()) return { kind: 'primitive', name: 'number' };
  if (type.isBoolean()) return { kind: 'primitive', name: 'boolean' };
  if (type.isBigInt()) return { kind: 'primitive', name: 'bigint' };
  if (type.isNull()) return { kind: 'primitive', name: 'null' };
  if (type.isUndefined()) return { kind: 'primitive', name: 'undefined' };
  if (type.isVoid()) return { kind: 'primitive', name: 'void' };
  if ((type.getFlags() & ts.TypeFlags.ESSymbolLike) !== 0) return createUnsupported('symbol', type);
  if ((type.getFlags() & (ts.TypeFlags.TemplateLiteral | ts.TypeFlags.StringMapping)) !== 0) {
    return { kind: 'template', text: type.getText() };
  }
  return type.isEnumLiteral() ? undefined : readLiteral(type);
}

function readLiteral(type: Type): TypeModel | undefined {
  if (type.isBooleanLiteral()) return { kind: 'literal', value: type.getText() === 'true' };
  const value = type.getLiteralValue();
  if (value === undefined) return undefined;
  if (typeof value !== 'object') return { kind: 'literal', value };
  return { kind: 'literal', value: BigInt(value.base10Value) * (value.negative ? -1n : 1n) };
}

/**
 * Whether the type is the `any` that the compiler uses for unresolved names. Its public types do not expose
 * this.
 */
function isUnresolved(type: Type): boolean {
  return (type.compilerType as { readonly intrinsicName?: string }).intrinsicName === 'error';
}

/** Unique for each declaration and list of type arguments. Used in memory only. */
function getKey(symbol: TypeScriptSymbol, typeArguments: readonly TypeModel[]): string {
  const [declaration] = symbol.getDeclarations();
  const key = `${symbol.getName()}@${declaration ? getPlace(declaration) : ''}`;
  return typeArguments.length === 0 ? key : `${key}<${typeArguments.map(getTypeKey).join()}>`;
}

function getPlace(node: Node): string {
  return `${node.getSourceFile().getFilePath()}:${node.getStart()}`;
}

/** Returns the declared name: the symbol of a default export is named `default`. */
function getDeclaredName(symbol: TypeScriptSymbol): string {
  const declaration = symbol.getDeclarations().find((node) => Node.hasName(node));
  return declaration && Node.hasName(declaration) ? declaration.getName() : symbol.getName();
}

function createUnsupported(fault: TypeFault, type: Type): TypeModel {
  return { kind: 'unsupported', fault, text: type.getText(undefined, ts.TypeFormatFlags.None) };
}

/** Reads the values of an enum in declaration order; `number` if one of them is computed. */
function readEnum(symbol: TypeScriptSymbol): TypeModel {
  const values = symbol
    .getDeclarations()
    .filter(Node.isEnumDeclaration)
    .flatMap((declaration) => declaration.getMembers())
    .map((member) => member.getValue());
  const literals = values.filter((value) => value !== undefined);
  if (literals.length < values.length || literals.length === 0) return { kind: 'primitive', name: 'number' };
  return { kind: 'union', options: literals.map((value) => ({ kind: 'literal', value })) };
}

/**
 * Reads `Color.Red`, which TypeScript distinguishes from `'red'`. The only member of an enum equals the enum.
 */
function readEnumMember(context: TypeContext, type: Type): TypeModel {
  const member = type.getSymbol()?.getDeclarations().find(Node.isEnumMember);
  const value = member?.getValue();
  const symbol = member?.getParent().getSymbol();
  if (!member || !symbol || value === undefined) return createUnsupported('unresolved', type);
  const named = context.readNamed({ symbol, typeArguments: [] }, type);
  if (named.kind !== 'named' || member.getParent().getMembers().length === 1) return named;
  return { kind: 'enum-member', definition: named.definition, member: member.getName(), value };
}

/** Replaces the members of an enum by the enum, if all are present: the compiler splits enums in unions. */
function joinEnumMembers(context: TypeContext, options: readonly TypeModel[]): readonly TypeModel[] {
  const present = new Map<string, Set<string | number>>();
  for (const option of options) {
    if (option.kind !== 'enum-member') continue;
    const values = present.get(option.definition) ?? new Set();
    present.set(option.definition, values.add(option.value));
  }
  const whole = new Set(
    [...present].filter(([key, values]) => hasEveryOption(context, key, values)).map(([key]) => key),
  );
  const others = options.filter((option) => option.kind !== 'enum-member' || !whole.has(option.definition));
  return [
    ...others,
    ...[...whole].map((key) => ({ kind: 'named', definition: key, typeArguments: [] }) as const),
  ];
}

function hasEveryOption(
  context: TypeContext,
  definition: string,
  values: ReadonlySet<string | number>,
): boolean {
  const structure = context.definitions.get(definition)?.structure;
  const all = structure?.kind === 'union' ? structure.options : [];
  return all.every((option) => option.kind === 'literal' && values.has(option.value as string | number));
}

/** Reads library classes such as `Map`, and plain objects. */
function readObject(context: TypeContext, type: Type, written: TypeNode | undefined): TypeModel {
  const symbol = type.getSymbol();
  const libraryType = symbol && context.library.findType(symbol);
  if (libraryType) return readLibraryType(context, libraryType, type, written);
  if (symbol && isClassSymbol(symbol)) return createUnsupported('class', type);
  return readProperties(context, type, written);
}

function readLibraryType(
  context: TypeContext,
  libraryType: LibraryType,
  type: Type,
  written: TypeNode | undefined,
): TypeModel {
  const nodes = argumentNodes(written);
  const read = (position: number): TypeModel => {
    const argument = type.getTypeArguments()[position];
    return argument ? context.read(argument, nodes[position]) : createUnsupported('unresolved', type);
  };
  switch (libraryType) {
    case 'map':
    case 'readonly-map':
      return { kind: 'map', key: read(0), value: read(1), isReadonly: libraryType === 'readonly-map' };
    case 'set':
    case 'readonly-set':
      return { kind: 'set', element: read(0), isReadonly: libraryType === 'readonly-set' };
    case 'date':
    case 'bytes':
      return { kind: libraryType };
    case 'promise':
    case 'function':
      return createUnsupported(libraryType, type);
    case 'other':
      return createUnsupported('library', type);
    default:
      return unreachable(libraryType);
  }
}

/** Reads an object type by its properties or its index signature. */
function readProperties(context: TypeContext, type: Type, written?: TypeNode): TypeModel {
  if (type.getCallSignatures().length + type.getConstructSignatures().length > 0) {
    return createUnsupported('function', type);
  }
  if (type.isInterface() && extendsLibrary(context, type)) return createUnsupported('library', type);
  const properties = getProperties(type);
  if (isInstanceFromPackage(context, properties)) return createUnsupported('class', type);
  const index = type.getStringIndexType() ?? type.getNumberIndexType();
  // The type of `z.object({})`.
  if (index?.isNever() && properties.length === 0) return { kind: 'object', properties: [] };
  if (index) {
    return properties.length === 0
      ? { kind: 'record', value: context.read(index, indexNode(written)) }
      : createUnsupported('mixed-index', type);
  }
  if (properties.length === 0) return createUnsupported('empty-object', type);
  if (properties.some(hasSymbolKey)) {
    return createUnsupported('symbol', type);
  }
  return { kind: 'object', properties: properties.map((property) => readProperty(context, property)) };
}

/**
 * Whether a package declares methods for an object, as for `Decimal` or a schema. That is one problem, and
 * the user cannot change its properties.
 */
function isInstanceFromPackage(context: TypeContext, properties: readonly TypeScriptSymbol[]): boolean {
  return properties.some(
    (property) =>
      property
        .getDeclarations()
        .some((node) => Node.isTypeElement(node) && node.getSourceFile().isInNodeModules()) &&
      context.getType(property).getCallSignatures().length > 0,
  );
}

/** Returns the node of the value type `X` in `Record<string, X>` or `{ [key: string]: X }`. */
function indexNode(written: TypeNode | undefined): TypeNode | undefined {
  if (Node.isTypeLiteral(written)) return written.getIndexSignatures()[0]?.getReturnTypeNode();
  return argumentNodes(written).at(-1);
}

/**
 * Returns properties in declaration order. The compiler's order for mapped types varies between runs, so
 * these are sorted: by declaration, or by name if there is none.
 */
function getProperties(type: Type): readonly TypeScriptSymbol[] {
  const properties = type.getProperties();
  if ((type.getObjectFlags() & ts.ObjectFlags.Mapped) === 0) return properties;
  const files = new Set(properties.map((property) => property.getDeclarations()[0]?.getSourceFile()));
  const isDeclaredTogether = files.size === 1 && !files.has(undefined);
  return properties.toSorted((left, right) =>
    isDeclaredTogether ? getStart(left) - getStart(right) : compareText(left.getName(), right.getName()),
  );
}

function getStart(property: TypeScriptSymbol): number {
  return property.getDeclarations()[0]?.getStart() ?? 0;
}

function extendsLibrary(context: TypeContext, type: Type): boolean {
  return type.getBaseTypes().some((base) => {
    const symbol = base.getSymbol();
    return (
      symbol !== undefined &&
      (context.library.findType(symbol) !== undefined || extendsLibrary(context, base))
    );
  });
}

function readProperty(context: TypeContext, property: TypeScriptSymbol): PropertyModel {
  const declaration = property.getDeclarations()[0];
  const type = context.getType(property);
  const isOptional = property.isOptional();
  const node =
    Node.isPropertySignature(declaration) || Node.isPropertyDeclaration(declaration)
      ? declaration.getTypeNode()
      : undefined;
  return {
    name: property.getName(),
    declaredAt: declaration && getPlace(declaration),
    type: isOptional ? readOptional(context, type, node) : context.read(type, node),
    isOptional,
    isReadonly: isReadonlyProperty(property),
  };
}

/** Reads the type of an optional parameter or property, without the implied `undefined`. */
export function readOptional(context: TypeContext, type: Type, node: TypeNode | undefined): TypeModel {
  const written = optionalWrittenAs(node, type);
  return written ? context.read(written.getType(), written) : withoutUndefined(context.read(type, undefined));
}

function isReadonlyProperty(property: TypeScriptSymbol): boolean {
  return property
    .getDeclarations()
    .some((declaration) => Node.isReadonlyable(declaration) && declaration.isReadonly());
}

/**
 * Reads an intersection. Objects are merged. A brand does not exist at run time.
 */
function readIntersection(context: TypeContext, type: Type): TypeModel {
  const unbranded = getUnbranded(type);
  if (!unbranded) return readProperties(context, type);
  const model = context.read(unbranded, undefined);
  return model.kind === 'unsupported' ? createUnsupported(model.fault, type) : { kind: 'brand', type: model };
}

/** Reads a tuple. Elements after a rest element are not supported: their positions vary. */
function readTuple(context: TypeContext, type: Type, written: TypeNode | undefined): TypeModel {
  const target = type.getTargetType()?.compilerType as ts.TupleType | undefined;
  if (!target) return createUnsupported('unresolved', type);
  const types = type.getTypeArguments();
  const nodes = tupleElementNodes(written);
  const elements: TupleElementModel[] = [];
  for (const [position, flags] of target.elementFlags.entries()) {
    const element = types[position];
    if (!element) break;
    const label = getLabel(target, position);
    const node = nodes[position];
    if ((flags & ts.ElementFlags.Variable) !== 0) {
      if (position < target.elementFlags.length - 1) return createUnsupported('tuple-rest', type);
      const rest = { type: context.read(element, elementNode(node)), label };
      return { kind: 'tuple', elements, rest, isReadonly: target.readonly };
    }
    const isOptional = (flags & ts.ElementFlags.Optional) !== 0;
    const model = isOptional ? readOptional(context, element, node) : context.read(element, node);
    elements.push({ type: model, isOptional, label });
  }
  return { kind: 'tuple', elements, isReadonly: target.readonly };
}

function getLabel(target: ts.TupleType, position: number): string | undefined {
  return target.labeledElementDeclarations?.[position]?.name.getText();
}

/**
 * Finds `Unchecked` in a type as written: `Unchecked`, `Unchecked<Item>`, an alias of these, or a union with
 * `Unchecked`. The compiler replaces all of these by the underlying type, so only the node shows the mark.
 */
function findUnchecked(
  written: TypeNode | undefined,
  imports: DecoraftImports,
): TypeReferenceNode | undefined {
  if (Node.isTypeReference(written)) {
    return imports.findName(written.getTypeName()) === 'Unchecked'
      ? written
      : findUnchecked(getAliasedNode(written), imports);
  }
  const type = written?.getType();
  if (!type?.isUnknown() && !type?.isAny()) return undefined;
  for (const option of optionNodes(written)) {
    const marked = findUnchecked(option, imports);
    if (marked) return marked;
  }
  return undefined;
}

/** Returns `Unchecked` for `type Document = Unchecked`: the compiler does not keep the alias. */
function getAliasedNode(reference: TypeReferenceNode): TypeNode | undefined {
  const type = reference.getType();
  if (!type.isUnknown() && !type.isAny()) return undefined;
  const symbol = reference.getTypeName().getSymbol();
  const declarations = symbol && withoutAliases(symbol).getDeclarations();
  return declarations?.find(Node.isTypeAliasDeclaration)?.getTypeNode();
}

/**
 * Reads a union in the order of the source, if written. Otherwise sorts the options, because the compiler's
 * order depends on which type it saw first.
 */
function readUnion(context: TypeContext, type: Type, written: TypeNode | undefined): TypeModel {
  const nodes = optionNodes(written);
  if (nodes.length > 0) return createUnion(nodes.map((node) => context.read(node.getType(), node)));
  const aliased = readNullableAlias(context, type);
  if (aliased) return aliased;
  const options = type.getUnionTypes().map((option) => context.read(option, undefined));
  const whole = joinEnumMembers(context, joinBooleans(options));
  return createUnion(whole.toSorted((left, right) => compareOptions(context, left, right)));
}

/**
 * Reads a type such as `Shape | undefined`, the result of `Map.get`. The compiler keeps the alias `Shape`
 * only without `undefined`.
 */
function readNullableAlias(context: TypeContext, type: Type): TypeModel | undefined {
  const bare = type.getNonNullableType();
  const alias = bare.compilerType === type.compilerType ? undefined : bare.getAliasSymbol();
  if (!alias || context.library.has(alias)) return undefined;
  const nullish = type.getUnionTypes().filter((option) => option.isNull() || option.isUndefined());
  const others = nullish.map((option) => context.read(option, undefined));
  const sorted = others.toSorted((left, right) => compareOptions(context, left, right));
  return createUnion([context.read(bare, undefined), ...sorted]);
}

function joinBooleans(options: readonly TypeModel[]): readonly TypeModel[] {
  const others = options.filter((option) => option.kind !== 'literal' || typeof option.value !== 'boolean');
  const isWhole = others.length === options.length - 2;
  return isWhole ? [...others, { kind: 'primitive', name: 'boolean' }] : options;
}

function compareOptions(context: TypeContext, left: TypeModel, right: TypeModel): number {
  const numbers = [left, right].map((type) => (type.kind === 'literal' ? type.value : undefined));
  const [one, other] = numbers;
  if (typeof one === 'number' && typeof other === 'number') return one - other;
  const byRank = getRank(left) - getRank(right);
  return (
    byRank || compareText(getTypeName(left, context.definitions), getTypeName(right, context.definitions))
  );
}

/** Sorts `null` and `undefined` last, as is customary. */
function getRank(type: TypeModel): number {
  if (type.kind !== 'primitive') return 0;
  return ['null', 'undefined', 'void'].indexOf(type.name) + 1;
}
