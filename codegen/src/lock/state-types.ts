/** The types of a machine's fields, for the lock and for nodes. */
import type { Schema, StateTypes } from 'decoraft/internal/protocol';
import { Schemas } from '../schemas.js';
import type { NamedMachine } from '../model.js';
import { getTypeName, type TypeModel } from '../type-model.js';
import { typeText } from './lock-text.js';
import { getReferencedTypes, type LockedClass, type LockedField } from './lock.js';

/** Returns `undefined` if the class has no fields. */
export function createStateTypes(model: NamedMachine): StateTypes | undefined {
  const schemas = new Schemas(model.definitions, createOpaqueSchema);
  const fields = getFields(model, schemas);
  return fields.length > 0 ? toStateTypes(fields, schemas.types()) : undefined;
}

export function toStateTypes(fields: readonly LockedField[], types: LockedClass['types']): StateTypes {
  const named = Object.entries(getReferencedTypes([], fields, types));
  return {
    fields: Object.fromEntries(fields.map(({ name, schema }) => [name, typeText(schema)])),
    ...(named.length > 0 && {
      types: Object.fromEntries(named.map(([name, schema]) => [name, typeText(schema)])),
    }),
  };
}

export function getFields({ state }: NamedMachine, schemas: Schemas): readonly LockedField[] {
  return state.fields.flatMap(({ name, type }) => (type ? [{ name, schema: schemas.of(type) }] : []));
}

/** Types that snapshots can contain but nodes cannot check are stored by their bare name. */
export function createOpaqueSchema(type: TypeModel & { readonly kind: 'unsupported' }): Schema {
  return type.fault === 'any'
    ? { kind: 'unknown' }
    : { kind: 'reference', name: getTypeName(type, new Map()) };
}
