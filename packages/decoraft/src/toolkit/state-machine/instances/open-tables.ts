/** The tables of an instance, as the code that runs its commands and queries uses them. */
import type { AnyTable } from '../api/table.js';
import type { RegisteredMachine } from '../machines/registration.js';

export interface TableOpener {
  /** Returns `undefined` if the class has no table. Use the result only until anything else changes the state. */
  open(machine: RegisteredMachine): OpenTables | undefined;
}

/** The tables of one instance during one call. Their changes are a part of its `RowChanges`. */
export interface OpenTables {
  /** The size of all rows of the instance, as quotas count it. Includes the changes. */
  readonly bytes: number;
  /** The part of {@link bytes} that the changes have added; negative if they have freed more. */
  readonly addedBytes: number;
  /** Returns the table in the field with this name. */
  get(name: string): AnyTable & { readonly bytes: number };
  /** Like {@link get}, for the value of a field. */
  find(instance: object, field: object): AnyTable | undefined;
}
