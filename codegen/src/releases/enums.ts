/** A new member in the middle of an enum keeps every stored number valid, but changes what it means. */
import { carryFields, type Migration } from 'decoraft/internal/protocol';
import type { LockedMachine, StoredEnums } from '../lock/lock.js';
import type { MachineModel } from '../model.js';
import { type Definitions, getTypeParts, type TypeModel } from '../type-model.js';
import type { Loss } from './losses.js';

/** Returns `undefined` if the state has no enum. */
export function listStoredEnums({ definitions, state }: MachineModel): StoredEnums | undefined {
  const stored = state.fields.flatMap(({ name, type }) => {
    const members = type ? [...listMembers(type, definitions)] : [];
    return members.length > 0 ? [[name, Object.fromEntries(members)] as const] : [];
  });
  return stored.length > 0 ? Object.fromEntries(stored) : undefined;
}

function* listMembers(root: TypeModel, definitions: Definitions): Iterable<readonly [string, string]> {
  const types = new Set([root]);
  for (const type of types) {
    for (const part of getTypeParts(type)) types.add(part.type);
    if (!('definition' in type)) continue;
    const { members = {}, name, namespaces, structure } = definitions.get(type.definition)!;
    types.add(structure);
    for (const [member, value] of Object.entries(members))
      yield [[...namespaces, name, member].join('.'), value];
  }
}

export function findRenumbered(
  older: LockedMachine,
  now: LockedMachine,
  steps: readonly Migration[],
): readonly Loss[] {
  const before = steps.reduce(carryFields<StoredEnums[string]>, older.code.enums ?? {});
  return Object.entries(now.code.enums ?? {}).flatMap(([name, members]) =>
    Object.entries(members).flatMap(([member, value]): readonly Loss[] => {
      const old = before[name]?.[member] ?? value;
      const detail = `${member} was ${old} and is ${value} now; keep its value, and add new members at the end`;
      return old === value ? [] : [{ code: 'field-changed', name, detail }];
    }),
  );
}
