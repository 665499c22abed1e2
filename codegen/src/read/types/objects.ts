/** Reads objects, arrays, tuples, library classes, and intersections of these. */
import { compareText, IDENTIFIER, unreachable } from 'decoraft/internal/base';
import { basename } from 'pathe';
import { Node, ts, type Type, type TypeNode, type Symbol as TypeScriptSymbol } from 'ts-morph';
import {
  getTypeName,
  type IndexModel,
  type PropertyModel,
  type TupleElementModel,
  type TypeModel,
} from '../../type-model.js';
import { addsData, findCarrier, getEntryTypes, hasSymbolKey, isBuiltIn, needsSymbolKey } from './carrier.js';
import { findEnumKey, getIndexSignatures } from './compiler.js';
import { createUnsupported, getPlace, readOptional, type TypeContext } from './context.js';
import {
  argumentNodes,
  elementNode,
  isClassSymbol,
  type LibraryType,
  tupleElementNodes,
} from './type-names.js';

const UNKNOWN: TypeModel = { kind: 'keyword', name: 'unknown' };
const ANY_ARRAY: TypeModel = { kind: 'array', element: UNKNOWN, isReadonly: false };
/** A table lists each position of a tuple. */
const MAX_POSITIONS = 100;

export function readObject(context: TypeContext, type: Type, written: TypeNode | undefined): TypeModel {
  const symbol = type.getSymbol();
  if (symbol && isClassSymbol(symbol) && !context.library.findType(symbol))
    return createUnsupported('class', type);
  const carrier = findCarrier(type, context.library);
  if (carrier && addsData(type, carrier, context.library)) return createUnsupported('added-property', type);
  if (carrier) return readComposed(context, type, carrier);
  if (type.isTuple()) return readTuple(context, type, written);
  const element = type.getArrayElementType();
  if (element)
    return {
      kind: 'array',
      element: context.read(element, elementNode(written)),
      isReadonly: type.isReadonlyArray(),
    };
  return readBuiltIn(context, type, type, written) ?? readProperties(context, type, written);
}

/** Reads a type as its carrier, and notes which of its restrictions that loses. */
function readComposed(context: TypeContext, type: Type, carrier: Type): TypeModel {
  const others = type.getIntersectionTypes().filter((part) => part !== carrier);
  if (carrier.isTuple() || others.some((part) => part.isTuple())) {
    if (others.some((part) => part.getProperty('length') ?? part.getProperty('0')))
      return { kind: 'widened', type: ANY_ARRAY, unchecked: 'the elements of an intersection with a tuple' };
  } else if (carrier.isArray()) return readArrayLike(context, type);
  const model = readBuiltIn(context, type, carrier) ?? context.read(carrier, undefined);
  if (model.kind === 'unsupported') return createUnsupported(model.fault, type);
  const isPartial = others.some((part) => isBuiltIn(part, context.library));
  return { kind: 'widened', type: model, ...(isPartial && { unchecked: 'all parts of the intersection' }) };
}

/** Reads an array that may declare positions or a length: `string[] & { 0: string }`. */
function readArrayLike(context: TypeContext, type: Type): TypeModel {
  const index = type.getNumberIndexType();
  const symbol = type.getProperty('length');
  const element = index ? context.read(index, undefined) : UNKNOWN;
  const length = symbol && context.getType(symbol);
  const fixed = Number(length?.getLiteralValue());
  const positions = type
    .getProperties()
    .map((each) => Number(each.getName()) + 1)
    .filter(Boolean);
  const count = Math.max(fixed || 0, ...positions);
  const array: TypeModel = { kind: 'array', element, isReadonly: false };
  if (length?.isUnion() || count > MAX_POSITIONS)
    return { kind: 'widened', type: array, unchecked: 'the length of the array' };
  if (count === 0 && fixed !== 0) return { kind: 'widened', type: array };
  const plain = { type: element, isOptional: false, isRest: false, label: undefined };
  const elements = Array.from({ length: count }, (_, at) => {
    const property = type.getProperty(String(at));
    const { isOptional, type: own } = property ? readProperty(context, property) : plain;
    return { ...plain, isOptional, type: own };
  });
  if (Number.isNaN(fixed)) elements.push({ ...plain, isRest: true });
  return { kind: 'widened', type: { kind: 'tuple', elements, isReadonly: false } };
}

/** Returns `undefined` unless the carrier is a library class. */
function readBuiltIn(
  context: TypeContext,
  type: Type,
  carrier: Type,
  written?: TypeNode,
): TypeModel | undefined {
  const symbol = carrier.getSymbol();
  const libraryType = symbol && context.library.findType(symbol);
  return libraryType && readLibraryType(context, libraryType, type, written);
}

function readLibraryType(
  context: TypeContext,
  libraryType: LibraryType,
  type: Type,
  written: TypeNode | undefined,
): TypeModel {
  const nodes = argumentNodes(written);
  const read = (position: number): TypeModel => {
    const argument = getEntryTypes(type, (symbol) => context.getType(symbol)).toReversed()[position];
    return argument ? context.read(argument, nodes[position]) : createUnsupported('library', type);
  };
  switch (libraryType) {
    case 'map':
    case 'readonly-map':
      return { kind: 'map', key: read(0), value: read(1), isReadonly: libraryType === 'readonly-map' };
    case 'set':
    case 'readonly-set':
      return { kind: 'set', element: read(0), isReadonly: libraryType === 'readonly-set' };
    case 'bytes':
      // Such as `Uint8Array<ArrayBuffer>`.
      return type.getTypeArguments()[0]?.isObject()
        ? { kind: 'widened', type: { kind: 'bytes' } }
        : { kind: 'bytes' };
    case 'date':
    case 'secret':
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

/** A value gets its brand by a cast, and lacks that property. */
const isBrandKey = (property: TypeScriptSymbol): boolean => /^_+brand/i.test(property.getName());

function readProperties(context: TypeContext, type: Type, written: TypeNode | undefined): TypeModel {
  if (type.getCallSignatures().length + type.getConstructSignatures().length > 0)
    return createUnsupported('function', type);
  const all = type.getProperties();
  if (isInstanceFromPackage(context, all)) return createUnsupported('class', type);
  if (needsSymbolKey(type)) return createUnsupported('symbol', type);
  const signatures = getIndexSignatures(type);
  if (all.length + signatures.length === 0) return { kind: 'keyword', name: '{}' };
  const named = all.filter((property) => !hasSymbolKey(property)).toSorted(compareProperties);
  const properties = named.map((property) => {
    const enumKey = findEnumKey(property, type);
    return {
      ...readProperty(context, property),
      ...(isBrandKey(property) && { isOptional: true }),
      ...(enumKey && { enumKey: context.readEnumMember(enumKey) }),
    };
  });
  const indexes = readIndexes(context, type, written);
  const object: TypeModel = { kind: 'object', properties, ...(indexes.length > 0 && { indexes }) };
  if (hasExemptMembers(context, type))
    return {
      kind: 'widened',
      type: object,
      unchecked: 'the other members against the index signature for strings',
    };
  const isExact =
    named.length === all.length && !named.some(isBrandKey) && indexes.length === signatures.length;
  return isExact ? object : { kind: 'widened', type: object };
}

/** Leaves out symbols as keys, and `Record<string, never>`, which declares that there are no other properties. */
function readIndexes(context: TypeContext, type: Type, written: TypeNode | undefined): readonly IndexModel[] {
  const getName = ({ key }: IndexModel): string => getTypeName(key, context.definitions);
  return getIndexSignatures(type)
    .filter(({ key, value }) => !(key.isString() && value.isNever()))
    .map(({ key, value }) => ({
      key: context.read(key, undefined),
      value: context.read(value, indexNode(type, written)),
    }))
    .filter(({ key }) => key.kind !== 'unsupported')
    .toSorted((left, right) => compareText(getName(left), getName(right)));
}

/** True for `{ id: string } & Record<string, number>`, which schema libraries infer, although no literal fits. */
function hasExemptMembers(context: TypeContext, type: Type): boolean {
  const other =
    type.isIntersection() &&
    getIndexSignatures(type).find(({ key }) => (findCarrier(key, context.library) ?? key).isString())?.value;
  if (!other) return false;
  const members = [
    ...type.getProperties().map((each) => context.getType(each)),
    ...getIndexSignatures(type).map(({ value }) => value),
  ];
  return members.some((member) => !member.isAssignableTo(other));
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
function indexNode(type: Type, written: TypeNode | undefined): TypeNode | undefined {
  const declaration = type
    .getSymbol()
    ?.getDeclarations()
    .find((node) => Node.isTypeElementMembered(node));
  return declaration?.getIndexSignatures()[0]?.getReturnTypeNode() ?? argumentNodes(written).at(-1);
}

/** Sorts by declaration. The compiler's order depends on which types it saw first. */
function compareProperties(left: TypeScriptSymbol, right: TypeScriptSymbol): number {
  const [one, other] = [left, right].map((property) => property.compilerSymbol.declarations?.[0]);
  return (
    compareText(getFileName(one), getFileName(other)) ||
    (one?.pos ?? 0) - (other?.pos ?? 0) ||
    compareText(left.getName(), right.getName())
  );
}

const getFileName = (node: ts.Node | undefined): string => basename(node?.getSourceFile().fileName ?? '');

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

function isReadonlyProperty(property: TypeScriptSymbol): boolean {
  return property
    .getDeclarations()
    .some((declaration) => Node.isReadonlyable(declaration) && declaration.isReadonly());
}

function readTuple(context: TypeContext, type: Type, written: TypeNode | undefined): TypeModel {
  const target = type.getTargetType()!.compilerType as ts.TupleType;
  const types = type.getTypeArguments();
  const nodes = tupleElementNodes(written);
  const elements = target.elementFlags.map((flags, at): TupleElementModel => {
    const isRest = (flags & ts.ElementFlags.Variable) !== 0;
    const isOptional = (flags & ts.ElementFlags.Optional) !== 0;
    const node = isRest ? elementNode(nodes[at]) : nodes[at];
    const label = target.labeledElementDeclarations?.[at]?.name.getText() ?? '';
    return {
      type: isOptional ? readOptional(context, types[at]!, node) : context.read(types[at]!, node),
      isOptional,
      isRest,
      label: IDENTIFIER.test(label) ? label : undefined,
    };
  });
  return { kind: 'tuple', elements, isReadonly: target.readonly };
}
