/**
 * A new member in the middle of an enum keeps every number valid, but changes what it means. Schemas only have the
 * numbers, so the lock also records the members. They are not part of any ID.
 */
import { relative } from 'pathe';
import { getEnumName, listArgumentTypes, listClientEnums, listEnums, listResultTypes } from '../enums.js';
import type { MachineModel, MemberModel, NamedClass } from '../model.js';
import type { Definition, TypeModel } from '../type-model.js';
import type { EnumMembers, EnumPlace, LockedClass, LockedOperation, StoredEnums } from './lock.js';

/** An operation with the class that has its enums. */
export type EnumUser = readonly [operation: LockedOperation, owner: LockedClass];

/** Returns `undefined` if the state has no enum. */
export function listStoredEnums({ definitions, state }: MachineModel): StoredEnums | undefined {
  const stored = state.fields.flatMap(({ name, type }) => {
    const enums = listEnums(type ? [type] : [], definitions);
    const members = enums.flatMap((each) => qualify(getEnumName(each), toTexts(each)));
    return members.length > 0 ? [[name, Object.fromEntries(members)] as const] : [];
  });
  return stored.length > 0 ? Object.fromEntries(stored) : undefined;
}

/** Collects the enums in the operations of a class. Enums of different files may share a name, and then get a number. */
export class OperationEnums {
  readonly #model: NamedClass;
  readonly #names = new Map<Definition, string>();

  constructor(model: NamedClass) {
    this.#model = model;
  }

  add(member: MemberModel): Pick<LockedOperation, 'enums'> {
    const given = this.#listNames(listArgumentTypes(member));
    const result = this.#listNames(listResultTypes(member));
    if (given.length + result.length === 0) return {};
    return { enums: { ...(given.length > 0 && { arguments: given }), ...(result.length > 0 && { result }) } };
  }

  /** Returns the enums of all added members. @param root The directory of the lock. */
  describe(root: string): Pick<LockedClass, 'enums'> {
    if (this.#names.size === 0) return {};
    const exported = listClientEnums(this.#model);
    const enums = Array.from(this.#names, ([definition, name]) => {
      const path = exported.find((each) => each.definition === definition)?.path;
      const exports = path !== undefined && { exports: [definition.name, relative(root, path)] as const };
      return [name, { members: toTexts(definition), ...exports }] as const;
    });
    return { enums: Object.fromEntries(enums) };
  }

  #listNames(types: readonly TypeModel[]): readonly string[] {
    return listEnums(types, this.#model.definitions).map((definition) =>
      this.#names.getOrInsertComputed(definition, () => {
        const name = getEnumName(definition);
        const twins = [...this.#names.keys()].filter((each) => getEnumName(each) === name);
        return twins.length === 0 ? name : `${name} ${twins.length + 1}`;
      }),
    );
  }
}

function toTexts({ members = {} }: Definition): EnumMembers {
  return Object.fromEntries(Object.entries(members).map(([member, value]) => [member, String(value)]));
}

function qualify(name: string, members: EnumMembers): readonly (readonly [string, string])[] {
  return Object.entries(members).map(([member, value]) => [`${name}.${member}`, value]);
}

/** Returns the members in some places of an operation, by names such as `Priority.High`. */
export function getOperationMembers(
  [operation, { enums }]: EnumUser,
  places: readonly EnumPlace[] = ['arguments', 'result'],
): EnumMembers {
  const names = places.flatMap((place) => operation.enums?.[place] ?? []);
  return Object.fromEntries(names.flatMap((name) => qualify(name, enums?.[name]?.members ?? {})));
}

/**
 * Describes each member that has another value now. An enum that only one side has may have been renamed or replaced,
 * so its members are compared by their own names.
 *
 * @param before Like `now`, by names such as `Priority.High`.
 */
export function describeRenumbered(before: EnumMembers, now: EnumMembers): readonly string[] {
  const older = Object.entries(before).map(parseMember);
  const newer = Object.entries(now).map(parseMember);
  const newerEnums = new Set(newer.map(({ owner }) => owner));
  const olderEnums = new Set(older.map(({ owner }) => owner));
  const olderByName = Map.groupBy(older, ({ name }) => name);
  return newer.flatMap(({ name, owner, value }) => {
    const earlier = (olderByName.get(name) ?? []).filter((each) =>
      olderEnums.has(owner) ? each.owner === owner : !newerEnums.has(each.owner),
    );
    const isKept = earlier.length === 0 || earlier.some((each) => each.value === value);
    return isKept ? [] : `${owner}.${name} was ${earlier[0]!.value} and is ${value} now`;
  });
}

function parseMember([key, value]: readonly [string, string]) {
  const end = key.lastIndexOf('.');
  // Releases of 1.0.0-rc.7 and earlier have a name such as `'en-US'` with its quotes.
  const name = key.slice(end + 1).replaceAll(/^['"]|['"]$/g, '');
  return { owner: key.slice(0, end), name, value };
}
