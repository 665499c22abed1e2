import type { DeclaredErrors, MethodProof } from '../../protocol/index.js';
import type { Running } from '../api/machine.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { OpenTables } from './open-tables.js';

/** The reason for a run of the user's code: a command, a plain query, a live query, or a check of access. */
export type RunKind = 'cmd' | 'qry' | 'live' | 'rule';

/** Measures the runs of a method or access rule, which must not nest. Must not throw or touch the state. */
export interface CommandObserver {
  started(): void;
  ended(hasFailed: boolean): void;
}

/** Code of a machine that runs as a transaction: a `@cmd` method, or a hook such as `sessionEnded()`. */
export interface CommandMethod {
  readonly machine: RegisteredMachine;
  readonly name: string;
  /** `machine.method` */
  readonly where: string;
  /** Whether the method fails with `NotFound` for an entity that does not exist. */
  readonly needsEntity?: boolean;
  /** Decodes the arguments. */
  readonly read?: ((args: Uint8Array) => readonly unknown[]) | undefined;
  /** The declared errors, if the release trims their data. */
  readonly errors?: DeclaredErrors | undefined;
  readonly observer: CommandObserver | undefined;
  findProof?(self: RegisteredMachine): MethodProof | undefined;
  /**
   * Calls the method of `self`. May be called again for the same command.
   *
   * @param decoded The arguments, if the caller has decoded them.
   * @returns The encoded result.
   */
  readonly run: (self: RegisteredMachine, args: Uint8Array, decoded?: readonly unknown[]) => Uint8Array;
  /** Set if the method only assigns data. It then creates an entity as a record, in place of {@link run}. */
  readonly edit?: ((fields: object, change: EditedInstance) => Uint8Array) | undefined;
}

/** The members of `InstanceChange` that {@link CommandMethod.edit} uses. */
export interface EditedInstance extends Running {
  readonly machine: RegisteredMachine;
  readonly tables: OpenTables | undefined;
}

/** A command on an awake instance. */
export interface InstanceCall {
  readonly operation: CommandMethod;
  readonly machine: RegisteredMachine;
  readonly args: Uint8Array;
}
