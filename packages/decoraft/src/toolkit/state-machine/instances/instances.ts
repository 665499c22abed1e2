import type { RowKey } from '../../base/index.js';
import type { RangeSelection } from '../../protocol/index.js';
import type { EntityRange } from '../entry/delivery.js';
import type { StateDecoder } from '../fields/decoder.js';
import type { PausableWork } from '../entry/pausable.js';
import type { Session } from '../sessions/sessions.js';
import type { MachineView } from '../machines/machine-views.js';
import type { ActivatedOperations } from '../machines/machine-versions.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { TimerStore } from '../timers/timers.js';
import type { Usage } from '../entry/shortage.js';

/** Gives access to an entity without changing the cache of entities. */
export interface Visit {
  readonly exists: boolean;
  /** @throws DecoraftError `Internal` if the code of the class cannot wake the entity. */
  wake(): RegisteredMachine;
}

/** Finds the entities of a range: see `messages/ranges.ts`. Runs no code of the user. The machine must be active. */
export interface RangeReader {
  /** @throws DecoraftError `InvalidArgument` */
  create(selection: RangeSelection): EntityRange;
  /** Returns the ID of an index in the active release; `undefined` if that release lacks the index. */
  findIndexId(operation: number): string | undefined;
  /** Returns the entities after the cursor. Returns fewer than `limit` only at the end of the range. */
  list(range: EntityRange, limit: number): readonly { readonly key: string; readonly position: RowKey }[];
  /** Returns the position of the last entity that this group has at or before the cursor; empty if there is none. */
  findLastPosition(range: EntityRange): RowKey;
  /** Marks an entity as reached by `range`, and drops its marks of finished ranges. False if `range` must skip it. */
  reach(key: string, range: EntityRange, isUnfinished: (range: number) => boolean): boolean;
  /** Whether an entity that was reached still exists, and is still in the range. */
  contains(key: string, range: EntityRange): boolean;
  /** Returns the number of entries that an entity has in all indexes. */
  countEntries(key: string): number;
}

/** The keys of a machine that has one instance per key. */
export interface InstanceKeys {
  readonly count: number;
  readonly ranges: RangeReader;
  /** @throws DecoraftError `InvalidArgument` for an invalid key. Also throws like `Ownership.assertHolds`. */
  exists(key: unknown): boolean;
  /** The key must be valid. */
  visit(key: string): Visit;
  /** Returns a copy of an instance, whose changes have no effect. */
  copy(key: string): RegisteredMachine;
  /** Returns the first keys that start with `prefix` and follow `after`: see `LIST_KEYS`. */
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
   * Calls `release` for the instances that may hold items of an ended session, about `limit` items in all.
   *
   * @returns Whether any instance holds more items. `release` returns the same for its instance.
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

  /** Called before the machine switches to other operations, and perhaps to another class. Must not throw. */
  beforeSwitch(isOtherClass: boolean): void;
  /** Removes up to `limit` instances of earlier classes from the heap, and returns their number. */
  evictReplaced?(limit: number): number;
}
