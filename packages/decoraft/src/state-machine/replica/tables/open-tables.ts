/** The tables of an instance, as the code that runs its commands and queries uses them. */
import type { AnyTable } from '../../api/table.js';
import type { RegisteredMachine } from '../machines/registration.js';

/** Runs a check whose error is transient: see `calls/transient-errors.ts`. */
export type Demand = (check: () => void) => void;

export interface TableOpener {
  /** Returns `undefined` if the class has no table. Valid until anything else changes the state. */
  open(machine: RegisteredMachine): OpenTables | undefined;
}

/** The tables of one instance. Nothing else sees their changes before {@link commit}, so they need no rollback. */
export interface OpenTables {
  /** The size of all rows, as quotas count it. */
  readonly bytes: number;
  /** Changes with the writes of the command, for comparisons. */
  readonly writes: unknown;
  get(name: string): AnyTable & { readonly bytes: number };
  /** Discards all changes, and runs a command on the instance or on a copy of it. */
  attempt<Result>(instance: object, demand: Demand, command: () => Result): Result;
  /** Returns the same tables without the changes. */
  reopen(): OpenTables;
  commit(): void;
}
