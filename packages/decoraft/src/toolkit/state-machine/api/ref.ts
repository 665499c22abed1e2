import { DecoraftError, type PagePredicate } from '../../base/index.js';
import type { AnyIndexEntry, IndexPage, IndexPrefix, IndexRange } from '../../protocol/index.js';
import type { EntityCaller } from '../realm/sources.js';
import { getFirstName } from './decorators.js';
import type { StateMachine } from './machine.js';
import {
  type ClassAddress,
  type ClassOf,
  completeAddress,
  type EntityAddress,
  type InstanceOf,
} from './names.js';
import { getSources } from '../realm/context.js';

/** The commands and queries of an entity, see {@link ref}. Other methods do not exist at run time. */
export type EntityRef<Machine> = {
  readonly [
    Name in Exclude<keyof Machine, keyof StateMachine> as Machine[Name] extends (...args: never[]) => unknown
      ? Name
      : never
  ]: Machine[Name];
};

/** The indexes of a class of entities, see {@link ref}. */
export type IndexesRef<Machine> = {
  readonly [
    Name in Exclude<keyof Machine, keyof StateMachine> as Machine[Name] extends () => AnyIndexEntry
      ? Name
      : never
  ]: Machine[Name] extends (() => infer Entry extends AnyIndexEntry) ? IndexRef<Entry> : never;
};

export interface IndexRef<Entry extends AnyIndexEntry> {
  (range: IndexRange<Entry> & PagePredicate<IndexPage<Entry>['items'][number]>): IndexPage<Entry>;
  /** Returns the number of entries with a prefix, which may have up to `IndexOptions.countPrefix` parts. */
  count(prefix?: IndexPrefix<Entry>): number;
}

export interface CreateRef {
  <Type extends ClassOf<StateMachine>>(
    type: Type,
    ...address: ClassAddress<Type>
  ): IndexesRef<InstanceOf<Type>>;
  <Type extends ClassOf<StateMachine>>(
    type: Type,
    ...address: EntityAddress<Type>
  ): EntityRef<InstanceOf<Type>>;
}

export interface Ref extends CreateRef {
  /** Like `ref`, but skips the receiver's `roles` and `access`. Use it where your own code has authorized the call. */
  readonly asSystem: CreateRef;
  /** Whether an entity has had a successful command, and was neither destroyed nor erased since. Checks no access. */
  exists<Type extends ClassOf<StateMachine>>(type: Type, ...address: EntityAddress<Type>): boolean;
}

/**
 * Calls another entity of the same group, like a method of a local object. Without a key, it reads an index. It works
 * in commands, queries and access rules, also in those of a single machine.
 *
 * - A **query** sees all entities in one consistent state. A live query runs again when anything that it has read changes.
 * - A **command** may also call commands. All their fields, rows, timers, messages and events commit together, or not
 *   at all. If a call fails, the whole command fails, even if it catches the error.
 *
 * Arguments and results are copies. The receiver has the same time, principal and random numbers as its caller. Its
 * `roles` and `access` apply to that principal as in a direct call, unless you use `ref.asSystem` or call from an access
 * rule. Its `input` schemas do not apply, and its method may be `internal`. An entity that does not exist has its initial
 * fields, and its first command creates it. If its class has `@cmd({ creates: true })`, all other methods throw `NotFound`.
 *
 * One call may read 1,000 other entities, change 100, and nest 8 levels deep.
 *
 * A class with `static readonly partitioned = true` only reaches its own partition: the keys that equal its own up
 * to the first slash. A split keeps those together. The classes with `partitioned = 'root'` only reach each other, and
 * no split moves them. If any other class uses `ref`, its group cannot be split.
 *
 * @param type The class of the receiver. It only provides its name, and the names and types of its methods.
 * @param address The key. For a class that states no name, its registered name comes first: `ref(Task, 'tasks', key)`.
 *   If the name is a constant that the group lacks, a node warns at its start.
 * @returns Methods that throw what a client would receive: `CommandRejected` for an error of the receiver, and
 *   `PermissionDenied`. They throw `InvalidArgument` above a limit, outside of the partition, for a command in a
 *   query, and for a command of an entity whose own command is still running. They throw `Unavailable` while
 *   the active release of the receiver does not fit the caller. No query can catch that
 *   error, and live queries, timers and messages wait.
 * @example
 * ```ts
 * @cmd transfer(to: string, cents: number): void {
 *   this.withdraw(cents);
 *   ref.asSystem(Account, to).deposit(cents);
 * }
 *
 * @qry page() {
 *   const { items } = ref(Task).byBoard({ prefix: [this.key], limit: 20 });
 *   return items.map(({ value }) => ref(Person, value).profile());
 * }
 * ```
 */
export const ref: Ref = /* @__PURE__ */ Object.assign(/* @__PURE__ */ createRef(true), {
  asSystem: /* @__PURE__ */ createRef(false),
  exists: (type: ClassOf<StateMachine>, ...address: readonly unknown[]) => {
    const [machine, key] = completeAddress(type, address);
    return getCaller().exists(machine, key!);
  },
});

/** The proxy target of all refs. It is a function, which is not data, so no state or result can contain a ref. */
const NOT_DATA = (): void => {};

function createRef(isGuarded: boolean): CreateRef {
  return (type: ClassOf<StateMachine>, ...given: readonly unknown[]) => {
    const address = completeAddress(type, given);
    const [machine, key] = address;
    const get = (_target: object, name: string | symbol): unknown => {
      // A ref must have no `then` method, or it would be taken for a promise.
      if (typeof name === 'symbol' || name === 'then') return undefined;
      const target = { machine, method: getFirstName(type, name), isGuarded };
      // Test the length, not the key: a key that is `undefined` by mistake must not select the indexes.
      if (address.length > 1) return (...args: unknown[]) => getCaller().call(target, key, args);
      const count = (prefix: unknown = []): number => getCaller().count(target, prefix);
      return Object.assign((range: unknown) => getCaller().list(target, range), { count });
    };
    return new Proxy(NOT_DATA, { get }) as never;
  };
}

function getCaller(): EntityCaller {
  const { entities } = getSources();
  if (entities) return entities;
  throw new DecoraftError(
    'InvalidArgument',
    'ref() only works in a command, a query or an access rule, and not in a constructor, an index, a migration or a workflow; move the call',
  );
}
