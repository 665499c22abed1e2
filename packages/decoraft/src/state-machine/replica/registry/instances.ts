import type { UndoLog } from '../../fields/undo-log.js';
import type { StateDecoder } from '../../fields/decoder.js';
import type { Invocation, RunningCommand } from '../execution/running-command.js';
import type { PausableWork } from '../common/pausable.js';
import type { Session } from '../sessions/sessions.js';
import type { MachineView } from '../execution/machine-views.js';
import type { ActivatedOperations } from '../machines/machine-versions.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { TimerStore } from '../timers/timers.js';
import type { PendingEntries } from '../common/stored-entries.js';
import type { Usage } from '../common/shortage.js';

/** An instance that a `Transaction` changes, with the steps that its store adds to each phase. */
export interface Participant {
  readonly machine: RegisteredMachine;
  /** Whether {@link rollBack} can restore the fields from their encoded state, even after {@link prepare}. */
  readonly isRebuildable?: boolean;
  /** Whether a constructor or a migration has produced the fields, and no command has stored them yet. */
  readonly hasNewFields?: boolean;
  /** Follows each run of a method, also on a copy, while the fields can still be undone. May throw. */
  inspect?(command: RunningCommand): void;
  /** Returns the index entries after the last {@link inspect}. Each entity has this method. */
  getEntries?(): PendingEntries;
  /** Checks the rules that concern several instances. May throw. @param changes All of the transaction. */
  checkConstraints?(changes: readonly { readonly participant: Participant }[]): void;
  /** Checks the final fields. It may only throw if {@link rollBack} restores them, or if it has restored them itself. */
  prepare?(command: RunningCommand): void;
  /** Precedes the storing of rows and timers. */
  readonly beforeCommit?: (() => void) | undefined;
  /** @param log Contains the changes of the fields, unless the command has run without an undo log. */
  commit?(command: RunningCommand, log: UndoLog | undefined): void;
  rollBack?(): void;
}

/**
 * An entity that a nested call has reached. Only {@link leave} and the commit of a participant change the cache or a
 * row, so a time limit may end the other methods at any statement.
 */
export interface Visit {
  readonly exists: boolean;
  /** @throws DecoraftError `Internal` if the code of the class cannot wake the entity. */
  wake(): RegisteredMachine;
  /** Must follow {@link wake}, and precede the first command of each attempt. */
  join(invocation: Invocation, transaction: NewTransaction): Participant;
  /** Must be called once, after the outermost call has committed or rolled back. May evict other entities. */
  leave(): void;
}

/** The members of a `Transaction` that exist before its instance is awake. */
export type NewTransaction = Pick<RunningCommand, 'obstacles' | 'position'>;

/** The keys of a machine that has one instance per key. */
export interface InstanceKeys {
  readonly count: number;
  /** @throws DecoraftError `InvalidArgument` for an invalid key; like `Ownership.assertHolds`. */
  exists(key: unknown): boolean;
  /** Finds an instance for a nested call. The key must be valid. */
  visit(key: string): Visit;
  /** Returns a copy of an instance, whose changes have no effect. */
  copy(key: string): RegisteredMachine;
  /** See `LIST_KEYS`. */
  readonly listKeys: (prefix: string, after: string) => readonly string[];
  /** Returns the estimated size of an instance's state. */
  readonly getBytes: (key: string) => number;
  /** Like {@link getBytes}, without the rows of tables. */
  readonly getRecordBytes: (key: string) => number;
  /** Returns how much of its quotas a user has filled with these instances. */
  getUsage(user: string): Usage;
  /** The `storedBytes` of all users together. */
  readonly userBytes: number;
  /** Returns the first users that have any usage. */
  listUsers(limit: number): readonly string[];
  /** Returns the timers of an instance, without running its code. Throws like {@link exists}. */
  getTimers(key: string): TimerStore;
}

/** Holds the state of one machine: a single instance, which ignores every `key`, or one instance per key. */
export interface Instances {
  /** Set if the first argument of every call is a key. */
  readonly keys?: InstanceKeys;
  /** Returns an instance for work outside of the log. Valid until the next call. */
  read(key: unknown): RegisteredMachine;
  /**
   * Does the work before a command that every replica must do, even one that then skips the call. Returns the function
   * that wakes the instance, which may run the user's code, and so belongs within the call.
   */
  prepareChange(invocation: Invocation, transaction: NewTransaction): () => Participant;
  /**
   * Calls `release` for the instances that may hold items of an ended session, about `limit` items in all.
   *
   * @returns Whether any instance holds more. So does `release`.
   */
  endSession(
    ended: Session,
    limit: number,
    release: (limit: number, key?: string) => PausableWork<boolean>,
  ): PausableWork<boolean>;

  /** Returns the current state, for a snapshot. Later commands must not affect it. */
  openView(): MachineView;
  /**
   * Validates a state for the given class, and returns the function that installs it.
   *
   * @param stored `undefined` for the initial state.
   * @throws DecoraftError `Corrupted` or `SchemaMismatch`; nothing has changed then.
   */
  decode(version: RegisteredMachine, table?: ActivatedOperations, stored?: StateDecoder): () => void;
  /** Called when the whole replica is restored. */
  restored?(): void;

  /** Called before the machine changes its table, and perhaps its class. Must not throw. */
  beforeSwitch(isOtherClass: boolean): void;
  /** Removes up to `limit` instances of earlier classes from the heap, and returns their number. */
  evictReplaced?(limit: number): number;
  /** Called when the group has activated other code. @param before See `hashBehaviour`. */
  behaviourChanged?(before: number): void;
}
