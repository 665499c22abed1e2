/** Finds the enums within the types of a class. The lock records their members, and clients export their values. */
import { isInternal, type MemberModel, type NamedClass } from './model.js';
import { type Definition, type Definitions, getTypeParts, type TypeModel } from './type-model.js';

/** Returns the enums whose values may occur within some types, each once. */
export function listEnums(roots: readonly TypeModel[], definitions: Definitions): readonly Definition[] {
  const enums = new Set<Definition>();
  const types = new Set(roots);
  for (const type of types) {
    for (const part of getTypeParts(type)) types.add(part.type);
    if (type.kind === 'unchecked') types.add(type.type);
    for (const { enumKey } of type.kind === 'object' ? type.properties : []) if (enumKey) types.add(enumKey);
    if (!('definition' in type)) continue;
    const definition = definitions.get(type.definition)!;
    if (definition.isEnum) enums.add(definition);
    types.add(definition.structure);
  }
  return [...enums];
}

/** `Priority`, or `Shop.Locale` within a namespace. */
export const getEnumName = ({ name, namespaces }: Definition): string => [...namespaces, name].join('.');

export const listArgumentTypes = ({ parameters }: MemberModel): readonly TypeModel[] =>
  parameters.map(({ type }) => type);

/** Includes the data of the declared errors. */
export const listResultTypes = ({ errors, result }: MemberModel): readonly TypeModel[] => [
  result,
  ...errors.flatMap(({ data }) => data ?? []),
];

/** An enum that a client exports, with the absolute path of the file that exports the original. */
export interface ClientEnum {
  readonly definition: Definition;
  readonly path: string;
}

/**
 * Returns the enums that a page could otherwise only import from a file of the project, which may be the class's own.
 * An enum is left out if the client cannot copy it, or if its name would be ambiguous.
 */
export function listClientEnums({ definitions, members, name: own }: NamedClass): readonly ClientEnum[] {
  const types = members
    .filter((member) => !isInternal(member))
    .flatMap((member) => [...listArgumentTypes(member), ...listResultTypes(member)]);
  const candidates = listEnums(types, definitions).flatMap((definition) => {
    const { isConstant, namespaces, origin } = definition;
    const path = 'path' in origin ? origin.path : undefined;
    return isConstant && namespaces.length === 0 && path !== undefined ? { definition, path } : [];
  });
  const generated = [`${own}Client`, `${own}Errors`, 'AppClient', 'AppServices'];
  const names = [...generated, ...candidates.map(({ definition }) => definition.name)];
  return candidates.filter(({ definition: { name } }) => names.indexOf(name) === names.lastIndexOf(name));
}
