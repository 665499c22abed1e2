/** The parts of types that ts-morph does not expose. */
import { ts, type Type, type Symbol as TypeScriptSymbol } from 'ts-morph';

interface ProjectContext {
  readonly typeChecker: { readonly compilerObject: ts.TypeChecker };
  readonly compilerFactory: { getType(type: ts.Type): Type };
}

const getContext = (type: Type) => Reflect.get(type, '_context') as ProjectContext;
const getChecker = (type: Type): ts.TypeChecker => getContext(type).typeChecker.compilerObject;
const wrap = (part: ts.Type, whole: Type): Type => getContext(whole).compilerFactory.getType(part);

export const hasFlags = (type: Type, flags: ts.TypeFlags): boolean => (type.getFlags() & flags) !== 0;

export function getIndexSignatures(type: Type): readonly { readonly key: Type; readonly value: Type }[] {
  const infos = getChecker(type).getIndexInfosOfType(type.compilerType);
  return infos.map((info) => ({ key: wrap(info.keyType, type), value: wrap(info.type, type) }));
}

export function getTemplateParts(type: Type): { texts: readonly string[]; placeholders: readonly Type[] } {
  const { texts, types } = type.compilerType as ts.TemplateLiteralType;
  return { texts, placeholders: types.map((part) => wrap(part, type)) };
}

/** Returns the member of an enum that names a property of `owner`, as in `Record<Color, number>`. */
export function findEnumKey({ compilerSymbol }: TypeScriptSymbol, owner: Type): Type | undefined {
  const key = (compilerSymbol as { readonly links?: { readonly nameType?: ts.Type } }).links?.nameType;
  return key && key.flags & ts.TypeFlags.EnumLiteral ? wrap(key, owner) : undefined;
}

/** Returns `Item` for `NoInfer<Item>`, and any other type unchanged. */
export function withoutNoInfer(type: Type): Type {
  return hasFlags(type, ts.TypeFlags.Substitution)
    ? wrap((type.compilerType as ts.SubstitutionType).baseType, type)
    : type;
}

/** Also true for `{ kind: 'a' } & { kind: 'b' }`, which otherwise looks like an object without properties. */
export function isNever(type: Type): boolean {
  if (!type.isIntersection()) return type.isNever();
  return getChecker(type).isTypeAssignableTo(type.compilerType, getChecker(type).getNeverType());
}

/** Whether the type is the `any` that the compiler uses for unresolved names. */
export function isUnresolved(type: Type): boolean {
  return (type.compilerType as { readonly intrinsicName?: string }).intrinsicName === 'error';
}
