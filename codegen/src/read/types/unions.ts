import { compareText } from 'decoraft/internal/base';
import type { Type, TypeNode } from 'ts-morph';
import { createUnion, getTypeKey, getTypeName, type TypeModel } from '../../type-model.js';
import { isNever } from './compiler.js';
import type { TypeContext } from './context.js';
import { optionNodes } from './type-names.js';

/**
 * Reads a union in the order of the source, if written. Otherwise sorts the options, because the compiler's
 * order depends on which type it saw first.
 */
export function readUnion(context: TypeContext, type: Type, written: TypeNode | undefined): TypeModel {
  const nodes = optionNodes(written);
  if (nodes.length > 0) return createUnion(nodes.map((node) => context.read(node.getType(), node)));
  const aliased = readNullableAlias(context, type);
  if (aliased) return aliased;
  const options = joinMembers(type.getUnionTypes().filter((option) => !isNever(option)));
  const whole = options.map((option) => context.read(option, undefined));
  return createUnion(whole.toSorted((left, right) => compareOptions(context, left, right)));
}

/**
 * Reads a type such as `Shape | undefined`, the result of `Map.get`. The compiler keeps the alias `Shape`
 * only without `undefined`.
 */
function readNullableAlias(context: TypeContext, type: Type): TypeModel | undefined {
  const bare = type.getNonNullableType();
  const alias = bare.compilerType === type.compilerType ? undefined : bare.getAliasSymbol();
  if (!alias || type.getUnionTypes().some((option) => option.isVoid()) || context.library.has(alias))
    return undefined;
  const nullish = type.getUnionTypes().filter((option) => option.isNull() || option.isUndefined());
  const others = nullish.map((option) => context.read(option, undefined));
  const sorted = others.toSorted((left, right) => compareOptions(context, left, right));
  return createUnion([context.read(bare, undefined), ...sorted]);
}

/** Replaces the members of an enum or of `boolean` by that type, if all are present: the compiler splits them. */
function joinMembers(options: readonly Type[]): readonly Type[] {
  const members = new Map<Type, Type[]>();
  for (const option of options) {
    const base = option.getBaseTypeOfLiteralType();
    members
      .set(base, members.get(base) ?? [])
      .get(base)!
      .push(option);
  }
  return [...members].flatMap(([base, present]) =>
    base.getUnionTypes().length === present.length ? base : present,
  );
}

function compareOptions(context: TypeContext, left: TypeModel, right: TypeModel): number {
  const numbers = [left, right].map((type) => (type.kind === 'literal' ? type.value : undefined));
  const [one, other] = numbers;
  if (typeof one === 'number' && typeof other === 'number') return one - other;
  const getName = (type: TypeModel): string => getTypeName(type, context.definitions);
  return (
    getRank(left) - getRank(right) ||
    compareText(getName(left), getName(right)) ||
    compareText(getTypeKey(left), getTypeKey(right))
  );
}

/** Sorts `null` and `undefined` last, as is customary. */
function getRank(type: TypeModel): number {
  if (type.kind !== 'keyword') return 0;
  return ['null', 'undefined', 'void'].indexOf(type.name) + 1;
}
