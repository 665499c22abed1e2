/** The tables of an instance, as the code that runs its commands and queries uses them. */
import type { AnyTable } from '../../api/table.js';
import type { RegisteredMachine } from '../machines/registration.js';

/** Runs a check whose error is transient: see `calls/transient-errors.ts`. */
export type Demand = (check: () => void) => void;

export interface TableOpener {
  /** Returns `undefined` if the class has no table. Use the result only until anything else changes the state. */
  open(machine: RegisteredMachine): OpenTables | undefined;
}

/**
 * The tables of one instance during one call. No other call sees their changes before {@link commit}, so a command
 * that fails needs no rollback of its rows.
 */
export interface OpenTables {
  /** The size of all rows of the instance, as quotas count it. Includes the changes. */
  readonly bytes: number;
  /**
   * The writes of the last {@link attempt}, as plain data. The check for nondeterminism runs a command twice, and
   * compares these values.
   */
  readonly writes: unknown;
  /** Returns the table in the field with this name. */
  get(name: string): AnyTable & { readonly bytes: number };
  /**
   * Discards all earlier changes, and runs a command that may write to the tables.
   *
   * @param instance The object whose table fields the command uses: the machine, or a copy of it.
   */
  attempt<Result>(instance: object, demand: Demand, command: () => Result): Result;
  /** Returns a new object for the same tables, without the changes of this one. */
  reopen(): OpenTables;
  /** Stores the changes. */
  commit(): void;
}
