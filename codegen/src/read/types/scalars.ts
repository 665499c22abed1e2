/** Reads the types that have no parts: keywords, literals, templates and enums. */
import { type EnumMember, Node, ts, type Type, type Symbol as TypeScriptSymbol } from 'ts-morph';
import { createUnion, type Definition, type Keyword, type TypeModel } from '../../type-model.js';
import { getTemplateParts, hasFlags, isNever, isUnresolved } from './compiler.js';
import { createUnsupported } from './context.js';

const KEYWORDS: readonly (readonly [ts.TypeFlags, Keyword])[] = [
  [ts.TypeFlags.String, 'string'],
  [ts.TypeFlags.Number, 'number'],
  [ts.TypeFlags.Boolean, 'boolean'],
  [ts.TypeFlags.BigInt, 'bigint'],
  [ts.TypeFlags.Null, 'null'],
  [ts.TypeFlags.Undefined, 'undefined'],
  [ts.TypeFlags.Void, 'void'],
  [ts.TypeFlags.Unknown, 'unknown'],
  [ts.TypeFlags.NonPrimitive, 'object'],
];

export const NUMBER: TypeModel = { kind: 'keyword', name: 'number' };

/** The case of a letter depends on the Unicode tables of a node, but all replicas must accept the same values. */
const ignoreCase = (type: TypeModel): TypeModel => ({
  kind: 'widened',
  type,
  unchecked: 'the case of letters',
});

/** Returns `undefined` for enums, and for types with parts. */
export function readScalar(type: Type): TypeModel | undefined {
  if (type.isAny()) return createUnsupported(isUnresolved(type) ? 'unresolved' : 'any', type);
  const name = isNever(type) ? 'never' : KEYWORDS.find(([flags]) => hasFlags(type, flags))?.[1];
  if (name) return { kind: 'keyword', name };
  if (hasFlags(type, ts.TypeFlags.ESSymbolLike)) return createUnsupported('symbol', type);
  if (hasFlags(type, ts.TypeFlags.StringMapping)) return ignoreCase({ kind: 'keyword', name: 'string' });
  if (type.isTemplateLiteral()) return readTemplate(type);
  return type.isEnumLiteral() ? undefined : readLiteral(type);
}

function readLiteral(type: Type): TypeModel | undefined {
  if (type.isBooleanLiteral()) return { kind: 'literal', value: type.getText() === 'true' };
  const value = type.getLiteralValue();
  if (value === undefined) return undefined;
  if (typeof value !== 'object') return { kind: 'literal', value };
  return { kind: 'literal', value: BigInt(value.base10Value) * (value.negative ? -1n : 1n) };
}

function readTemplate(type: Type): TypeModel {
  const { placeholders, texts } = getTemplateParts(type);
  const parts = placeholders.map((each) => (each.isIntersection() ? each.getIntersectionTypes() : [each]));
  const template: TypeModel = { kind: 'template', texts, placeholders: parts.map(toPlaceholder) };
  if (parts.flat().some((part) => hasFlags(part, ts.TypeFlags.StringMapping))) return ignoreCase(template);
  if (parts.flat().some((part) => part.isTemplateLiteral() || part.isLiteral()))
    return { kind: 'widened', type: template, unchecked: 'the form of a branded placeholder' };
  return placeholders.some((each) => each.isIntersection()) ? { kind: 'widened', type: template } : template;
}

function toPlaceholder(parts: readonly Type[]): 'string' | 'number' | 'bigint' {
  if (parts.some((part) => part.isNumber())) return 'number';
  return parts.some((part) => part.isBigInt()) ? 'bigint' : 'string';
}

/** A table lists all combinations of flags. */
const MAX_CHECKED_FLAGS = 8;

function listMembers(symbol: TypeScriptSymbol): readonly EnumMember[] {
  return symbol
    .getDeclarations()
    .filter(Node.isEnumDeclaration)
    .flatMap((declaration) => declaration.getMembers());
}

export function readEnumMembers(symbol: TypeScriptSymbol): Pick<Definition, 'isConstant' | 'members'> {
  const all = listMembers(symbol);
  const constant = all.filter((member) => member.getValue() !== undefined);
  return {
    members: Object.fromEntries(
      constant.map((member) => [member.getSymbolOrThrow().getName(), member.getValue()!]),
    ),
    isConstant: constant.length === all.length && symbol.getDeclarations().every(Node.isEnumDeclaration),
  };
}

/** Reads the values of an enum. Like the compiler, accepts any number if a member is computed. */
export function readEnum(symbol: TypeScriptSymbol): TypeModel {
  const members = listMembers(symbol);
  const own = members.flatMap((member) => member.getValue() ?? []).filter((value) => !Number.isNaN(value));
  const computed = own.length < members.length || members.length === 0 ? [NUMBER] : [];
  const flags = findFlags(members);
  if (flags.length > MAX_CHECKED_FLAGS)
    return {
      kind: 'widened',
      type: NUMBER,
      unchecked: `the bits of an enum with more than ${MAX_CHECKED_FLAGS} flags`,
    };
  const combinations = flags.reduce((all, flag) => [...all, ...all.map((each) => each | flag)], [0]);
  const values = [...(flags.length > 0 ? combinations : []), ...own];
  return createUnion([...values.map((value): TypeModel => ({ kind: 'literal', value })), ...computed]);
}

/**
 * Returns the single bits of an enum whose members are meant to be combined. It says so with an operator or a
 * binary number, or it has three bits or more from 1 on, and does not simply count.
 */
function findFlags(members: readonly EnumMember[]): readonly number[] {
  const values = members.map((member) => member.getValue());
  if (!values.every((value) => typeof value === 'number')) return [];
  const bits = Array.from({ length: 32 }, (_, at) => 1 << at).filter(
    (bit) => values.includes(bit) || values.includes(bit >>> 0),
  );
  const texts = members.map((member) => member.getInitializer()?.getText());
  if (texts.some((text) => text && /<<|\||^0b/.test(text))) return bits;
  const mask = bits.reduce((all, bit) => all | bit, 0);
  const areCombinations =
    !texts.includes(undefined) && values.every((value) => (value & ~mask) === 0 && Number.isInteger(value));
  const combined = values.filter((value) => value !== 0 && !bits.includes(value | 0));
  const isCounting =
    [1, 2, 3, 4].every((value) => values.includes(value)) &&
    (values.includes(5) || Math.max(...values) === 4);
  return areCombinations && bits[0] === 1 && bits.length >= 3 && combined.length < bits.length && !isCounting
    ? bits
    : [];
}
