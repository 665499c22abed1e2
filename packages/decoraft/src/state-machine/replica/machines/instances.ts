import type { MachineDecoder } from '../../state/machine-decoder.js';
import type { BoundOperation, CommandMethod } from '../calls/operation.js';
import type { CommandExecution, CommandPosition } from '../calls/running-command.js';
import type { PausableWork } from '../pausable.js';
import type { Session } from '../sessions.js';
import type { MachineView } from '../snapshot/replica-view.js';
import type { ActivatedOperations, RunnableVersion } from './machine-versions.js';
import type { TimerStore } from '../timers.js';
import type { Usage } from '../shortage.js';

/** Runs a method on its instance, as a transaction. Throws what the method throws. */
export type Execute = (
  method: CommandMethod,
  args: Uint8Array,
  position: CommandPosition,
) => CommandExecution;

/** The keys of a machine that has one instance per key. */
export interface InstanceKeys {
  readonly count: number;
  /** @throws DecoraftError `InvalidArgument` for an invalid key; like `Ownership.assertHolds`. */
  exists(key: unknown): boolean;
  /** Returns a copy of an instance, whose changes have no effect. */
  copy(key: string): RunnableVersion;
  /** See `LIST_KEYS`. */
  readonly listKeys: (prefix: string, after: string) => readonly string[];
  /** Returns the estimated size of an instance's state. */
  readonly getBytes: (key: string) => number;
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
  read(key: unknown): RunnableVersion;
  /** Runs a command on its instance, and keeps the changes. */
  run(bound: BoundOperation, args: Uint8Array, position: CommandPosition, execute: Execute): CommandExecution;
  /** Like {@link run}, for a hook. */
  change(key: unknown, execute: Execute, ...command: Parameters<Execute>): CommandExecution;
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
  decode(version: RunnableVersion, table?: ActivatedOperations, stored?: MachineDecoder): () => void;
  /** Called when the whole replica is restored. */
  restored?(): void;
  /** Called when the machine has left a discarded evaluation of its code. */
  reloaded?(): void;

  /** Called before the machine changes its table, and perhaps its class. If it throws, the machine does not. */
  beforeSwitch(isOtherClass: boolean): void;
  /** Called when the group has activated other code. @param before See `hashBehaviour`. */
  behaviourChanged?(before: number): void;
}
