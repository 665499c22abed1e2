import { compareText } from '../../../base/index.js';
import { type Fields, getFields, isState } from '../../fields/machine-state.js';
import { migrateState } from '../../machines/migration.js';
import { type RegisteredMachine } from '../../machines/registration.js';
import type { EntityStore, ScannedRecord } from './entity-store.js';

/** The data of an instance, as its queries would see it. */
export interface InstanceData {
  /** Sorted by name. */
  readonly fields: Readonly<Fields>;
  /** Only serves to open the tables. Its `instance` may lack the fields. */
  readonly machine: RegisteredMachine;
}

/**
 * Returns the data of an entity. Only an outdated record needs an instance and the user's code, for its migration.
 *
 * @throws DecoraftError `Internal` if that code fails.
 */
export function readEntityData(
  store: EntityStore,
  { bytes, header, key, state }: ScannedRecord,
): InstanceData {
  if (header.version !== store.version) {
    const migrated = store.copy(key, bytes);
    return { machine: migrated, fields: getFields(migrated) };
  }
  const machine = { ...store.machine, key };
  const values = migrateState({ state, deletedFields: header.deletedFields }, [], machine);
  return { machine, fields: toStoredFields(machine, values) };
}

/** Like `getFields`, for plain values. */
export function toStoredFields(machine: RegisteredMachine, values: Readonly<Fields>): Fields {
  const fields: Fields = {};
  for (const name of Object.keys(values).toSorted(compareText))
    if (isState(machine, name)) fields[name] = values[name];
  return fields;
}
