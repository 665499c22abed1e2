import {
  DecoraftError,
  type KeyRange,
  type LoggedPrincipal,
  markCopy,
  type Principal,
  type Random,
  type Secret,
  toPrincipal,
} from '../../base/index.js';
import type {
  AnyIndexEntry,
  ListedEntry,
  OperationKind,
  RangeSelection,
  SessionId,
  TimerId,
} from '../../protocol/index.js';
import { getFirstName } from './decorators.js';
import {
  type ClassAddress,
  type ClassOf,
  completeAddress,
  type InstanceOf,
  type MachineAddress,
} from './names.js';
import { QUERY_CONTEXT } from './query-context.js';
import { getContext } from '../realm/context.js';

/** Types that {@link DeepMutable} does not descend into. */
type Opaque =
  | string
  | number
  | bigint
  | boolean
  | null
  | undefined
  | Date
  | Secret
  | ReadonlyMap<unknown, unknown>
  | ReadonlySet<unknown>
  | ArrayBuffer
  | ArrayBufferView;

/**
 * The type of copied arguments: the receiver may change the copy even if the original was readonly.
 *
 * @typeParam Tuples Counts directly nested tuples. The compiler expands them at once, so a recursive one needs a limit.
 */
export type DeepMutable<Value, Tuples extends readonly 1[] = []> = unknown extends Value
  ? Value
  : Value extends Opaque
    ? Value
    : Value extends readonly (infer Item)[]
      ? Item[] extends Value
        ? DeepMutable<Item>[]
        : Tuples['length'] extends 5
          ? Value
          : { -readonly [At in keyof Value]: DeepMutable<Value[At], [...Tuples, 1]> }
      : { -readonly [Key in keyof Value]: DeepMutable<Value[Key]> };

/** The context of a running command; the same on every replica. */
export interface CommandContext {
  /**
   * The time in milliseconds since 1970. The leader stamps it into the entry, and it never decreases along
   * the log. For a timer, this is the time of the entry at which it fires, at or after its due time.
   */
  readonly time: number;
  /**
   * Rises with each entry of the log; for a timer, the entry at which it fires counts. It begins at a large number
   * that comes from the time, so it also rises across restores and new clusters, and needs a column of 64 bits. Not
   * unique: commands that a client calls in one turn of its event loop share an entry.
   */
  readonly index: number;
  /** Numbers the commands that run at one entry, from 0. Together with `index`, it identifies the command. */
  readonly ordinal: number;
  readonly term: number;
  /**
   * The session of the client that sent the command; in `sessionEnded()`, the session that has ended.
   * `undefined` when a timer or message runs the command. The HTTP API refuses a command that reads this, unless it
   * only tests whether there is one.
   */
  readonly session: SessionId | undefined;
  /**
   * The authenticated caller, as the leader has stored it in the entry. A timer or message inherits it, except
   * that a recurring timer of a shared entity acts as `decoraft:timer:MACHINE/KEY`: see `StateMachine.schedule`. In
   * `sessionEnded()`, the principal that opened the session. Without authentication, `decoraft:anonymous`.
   */
  readonly principal: Principal;
  /**
   * Returns a number in [0, 1), with 53 bits that no client can predict. The leader logs a secret seed with each
   * entry, so only readers of the log or of a continuous backup can. In tests and simulations, the values repeat.
   */
  readonly random: Random;
  /** Returns a UUID of version 4 (RFC 9562), from the same source: for IDs, invitations and other secrets. */
  readonly randomUUID: () => string;
}

/**
 * Decides whether a user may touch an entity, see `StateMachine.access`. Must be synchronous and deterministic, and
 * change nothing. Any result but `true`, and any error, refuses the call.
 *
 * @param state The entity just before the call; with its initial fields if it does not exist.
 */
export type AccessRule<Machine> = (
  caller: Principal,
  key: string,
  state: Machine,
  call: { readonly kind: OperationKind; readonly method: keyof Machine & string },
) => boolean;

/** The arguments of `StateMachine.schedule`. */
export interface RequestedTimer {
  readonly delayMs: number;
  readonly method: string;
  readonly args: readonly unknown[];
  /** Whether the timer may use the reserve, see `StateMachine.scheduleReserved`. */
  readonly isReserved?: boolean;
  /** The receiver of a message, see `StateMachine.send`. By default, the machine itself. */
  readonly to?: {
    readonly machine: string;
    readonly key: string | undefined;
    readonly firstName: string;
    /** Takes the place of the key, see `StateMachine.sendEach`. */
    readonly each?: RangeSelection;
  };
  /** The own command that receives the outcome of a message, after these arguments: see `Message.reply`. */
  readonly reply?: Pick<RequestedTimer, 'args' | 'method'> & { readonly isDeferred: boolean };
  /** See `Message.isGuarded`. */
  readonly isGuarded?: boolean;
  /** The principal whose accepted work this continues, in place of that of the running command. */
  readonly onBehalfOf?: LoggedPrincipal | undefined;
  /** Whether the whole instance only carries out one call, and so keeps the actor, payer and owner of that call. */
  readonly continuesCall?: boolean;
}

/** The timers of one machine, used by its commands. */
export interface TimerScheduler {
  /**
   * See `StateMachine.schedule`.
   *
   * @param nowMs The current log time.
   */
  schedule(nowMs: number, timer: RequestedTimer): TimerId;
  /** See `StateMachine.cancel`. */
  cancel(id: TimerId): boolean;
}

/** The declared owner of an entity that belongs to no user. */
const NO_OWNER = '';

/** Available while a command runs. */
export interface Running {
  readonly context: CommandContext;
  readonly timers: TimerScheduler;
  /** See `StateMachine.destroy`. */
  destroy(): void;
  /** See `StateMachine.declareOwner`. */
  declareOwner(owner: string): void;
}

/** The commands of a machine as messages, see `StateMachine.send`. Other methods do not exist at run time. */
export type MessageSender<Machine> = {
  readonly [
    Name in Exclude<keyof Machine, keyof StateMachine> as Machine[Name] extends (...args: never[]) => unknown
      ? Name
      : never
  ]: Machine[Name] extends (...args: infer Args) => unknown ? (...args: Args) => void : never;
};

/** Selects entities by their own keys. Both bounds are inclusive. */
interface RangeOfKeys {
  readonly index?: never;
  readonly prefix?: never;
  readonly startsWith?: string;
  readonly min?: string;
  readonly max?: string;
}

/** Selects entities by their keys in one `@index` of their class. */
type RangeOfIndex<Machine> = {
  [Name in keyof Machine]-?: Machine[Name] extends (() => infer Entry extends AnyIndexEntry)
    ? { readonly index: Name } & Pick<
        KeyRange<ListedEntry<Entry>['key']>,
        'max' | 'min' | 'prefix' | 'startsWith'
      >
    : never;
}[Exclude<keyof Machine, keyof StateMachine>];

/** Returns an object whose methods send messages. */
function createSender<Type extends ClassOf<StateMachine>>(
  sender: StateMachine,
  type: Type,
  receiver: Omit<NonNullable<RequestedTimer['to']>, 'firstName'>,
): MessageSender<InstanceOf<Type>> {
  const get =
    (_target: object, method: string | symbol) =>
    (...args: unknown[]): void => {
      const { context, timers } = getRunning(sender, 'send');
      const to = { ...receiver, firstName: getFirstName(type, String(method)) };
      timers.schedule(context.time, { delayMs: 0, method: String(method), args, to });
    };
  return new Proxy({}, { get }) as MessageSender<InstanceOf<Type>>;
}

/** Sets the key of an entity. Not enumerable, so that it is not part of the state. */
export function setKey(machine: StateMachine, key: string): void {
  Object.defineProperty(machine, 'key', { value: key });
}

/** @throws DecoraftError `InvalidArgument` outside of a command. Its message names `member`. */
export function getRunning(machine: StateMachine, member: string): Running {
  const { command, instance } = getContext();
  if (command && instance === machine) return command as Running;
  throw new DecoraftError('InvalidArgument', `this.${member} is only available while a command runs`);
}

/** See {@link constructOn}. */
let substitute: StateMachine | undefined;

/** Calls `construct`, whose constructors receive `self` as `this` in place of a new instance of the same class. */
export function constructOn(self: StateMachine, construct: () => unknown): void {
  substitute = self;
  try {
    construct();
  } finally {
    substitute = undefined;
  }
}

/**
 * Base class of replicated state machines. The fields are the state; `@cmd` methods change it, `@qry` methods
 * read it, and `@sub` fields are events.
 *
 * Snapshots contain all own enumerable fields except events. They can hold any data:
 * primitives, plain objects, arrays, Map, Set, Date, bigint, ArrayBuffer and typed arrays, including shared
 * references and cycles. Other values (functions, class instances, promises) are rejected by the generator
 * and by the command that stores them. So are fields whose names start with `#`, which neither snapshots nor a
 * rollback can read: write `private` instead.
 *
 * Every command is a transaction: if it throws, fields, tables, events, timers and messages are as before.
 *
 * A class states the name under which nodes store its data: `static readonly entities = 'notes'` for one instance
 * per key, or `static readonly singleton = 'settings'` for a single machine. The generator then adds it to `machines`
 * and to the `AppClient`. After a change of the name, `static readonly formerNames = ['memos']` keeps the data. A
 * class without a name is registered by hand, and may be registered several times.
 */
export abstract class StateMachine {
  static {
    markCopy(this.prototype);
  }

  /**
   * Names the fields of earlier releases whose data may be discarded. The
   * generator reads it, so it must be a list of literals. It can be removed after the next release.
   */
  static readonly dropped: readonly string[] = [];

  /** The roles of all operations that declare none, including inherited ones: see `RoleOptions.roles`. */
  static readonly roles: readonly string[] | undefined = undefined;

  /**
   * The users that may touch an entity of this class. A node refuses entities that users may call without it, and a
   * single machine with an owner or a rule.
   *
   * - `owner`: the user whose ID is the key.
   * - An {@link AccessRule}: the users that it accepts. After each command, it runs again for all subscribers.
   * - `everybody`: all users that the {@link roles} allow. A method without roles stays closed.
   *
   * The first two make `['*']` the default of {@link roles}. Other users receive `PermissionDenied` for commands,
   * queries and events, and their open streams end with it. The steps of a workflow are checked for its starter.
   * Timers, messages and the roles `decoraft:admin` and `decoraft:backend` are not checked.
   * Like an edit of a command, a change takes effect when the group upgrades.
   *
   * @example
   * ```ts
   * static override readonly access: AccessRule<Room> = (caller, _key, room) => room.members.has(caller.id);
   * ```
   */
  static readonly access:
    | 'owner'
    | 'everybody'
    | ((caller: Principal, key: string, state: never, call: never) => boolean)
    | undefined = undefined;

  /**
   * The commands that a full node refuses with `NoSpace`. By default, the leader finds out whether a call
   * adds data by running it and rolling it back. That is impossible for a command that the undo log cannot
   * record, such as one that freezes a part of the state: without this list, the node refuses such a command. The
   * list does not cover the commands that a subclass adds or overrides.
   *
   * A user above its quota can send no messages to the listed commands, but still to the others, such as a deletion.
   */
  static readonly commandsThatAddData: readonly string[] | undefined = undefined;

  /**
   * Converts the rows of tables when their shape or meaning has changed: one function for each such table, which
   * may only use its arguments. Rows migrate when they are read, and in the background. Like {@link migrate}, it
   * can be removed after the next release.
   *
   * If a function throws, or its result does not have the new type, that row stays as it is and cannot be read.
   * `decoraft release --repair` corrects that.
   *
   * @example
   * ```ts
   * static override readonly migrateRows: RowMigrations<RoomState1, RoomState2> = {
   *   messages: ({ author, text }) => ({ author, lines: [text] }),
   * };
   * ```
   */
  static readonly migrateRows:
    | Readonly<Record<string, ((old: never, key: never) => unknown) | undefined>>
    | undefined = undefined;

  /**
   * Converts the state when its shape or meaning has changed. Must be synchronous and deterministic. Releases
   * keep the method, so it can be removed or replaced after the next one.
   *
   * If it throws, or its result does not have the types of the fields, the old state stays as it is: a single
   * machine keeps its old code, and an entity fails its calls. `decoraft release --repair` corrects that.
   *
   * @param old The fields of the previous version. You may change them. Their generated type names the version.
   * @returns The fields that change. The others keep their values, and new ones get their initial values. A new
   *   table takes its first rows from a Map.
   * @example
   * ```ts
   * import type { ShowState1, ShowState2 } from './generated/show.state.js';
   *
   * override migrate(old: ShowState1): Partial<ShowState2> {
   *   return { prices: new Map([['standard', old.price]]) };
   * }
   * ```
   */
  migrate?(old: unknown): unknown;

  /**
   * Called when a client's session has ended, to release what the machine holds for it: a lock, a place in a
   * queue, an entry that lives as long as its owner. Runs like a command, once on every replica, at the entry
   * that ends the session, whether the client closed it or it timed out. May change state, notify events, and
   * schedule and cancel timers. {@link context} is that of the entry; its `session` is the ended one.
   *
   * Called for every session that ends, even if it never called this machine, so return quickly if there is
   * nothing to release. Machines of a group are called in order of their IDs, after the timers that are due
   * at the entry. The session and its subscriptions are already gone, so its own client receives no events.
   * When a group is restored from a backup, the sessions of the old clients end at the first entries after
   * the restored state.
   *
   * A machine that may hold thousands of items for one session should release them in parts, so that no entry
   * takes long: return `'more'` while items are left, and it is called again at a later entry. Commands of
   * other sessions run in between. If many sessions or subscriptions end together, some of the calls also
   * happen at later entries.
   *
   * Must be synchronous and deterministic, like a command. If it throws, the leader logs a warning; the
   * session still ends, other machines are still called, and the call changes no field, event or timer.
   *
   * @param limit How many items to release in one call; at least 1.
   * @returns `'more'` to be called again; anything else if nothing is left.
   *
   * @example
   * ```ts
   * private readonly owners = new Map<string, SessionId>();
   *
   * override sessionEnded(session: SessionId): void {
   *   for (const [name, owner] of this.owners) if (owner === session) this.release(name);
   * }
   * ```
   */
  sessionEnded?(session: SessionId, limit: number): void | 'more';

  /**
   * Called just before `decoraft erase` removes this entity, also if its machine is paused, and again if a restore
   * repeats that erasure. Send messages here to release what the entity holds elsewhere. They outlive the
   * entity, while its fields, timers and events do not. {@link destroy} does not call this method.
   *
   * Runs like a command, as `decoraft:erasure`, without roles or quotas. If it throws or exceeds a limit, it sends
   * nothing. The entity is still erased, and `ErasureReport.failedCleanups` has the error.
   *
   * @example
   * ```ts
   * override beforeErasure(): void {
   *   if (this.email) this.send(Email, 'emails', this.email).release(this.key);
   * }
   * ```
   */
  beforeErasure?(): void;

  /**
   * The key of this entity, see `entities`. Readable in commands, queries and hooks, but not in the
   * constructor or in the initial value of a field. `undefined` in a single machine.
   */
  declare protected readonly key: string;

  constructor() {
    if (!substitute || Object.getPrototypeOf(substitute) !== new.target.prototype) return this;
    const self = substitute;
    // A time limit may end the rest of the construction without the `finally` of `constructOn`.
    substitute = undefined;
    return self;
  }

  /**
   * Time, randomness and identity for the running command. A query can read only `principal`; the result of
   * such a live query is computed for each caller.
   *
   * @throws DecoraftError `InvalidArgument` anywhere else.
   */
  protected get context(): CommandContext {
    return getContext().caller ? (QUERY_CONTEXT as CommandContext) : getRunning(this, 'context').context;
  }

  /**
   * Schedules a command of this machine to run once after `delayMs`: to expire a lease, retry, or start work
   * later. Timers are replicated state: they survive leader changes, restarts and snapshots, and fire on
   * every replica at the same log entry, exactly once. They belong to the machine, not to a session.
   *
   * Timers use log time, see {@link CommandContext.time}. Before an entry is applied, the timers due at its
   * time run in order of their due times, then in the order in which they were scheduled. If no entry
   * arrives, the leader appends one about 50 ms after the due time. Without a leader, timers wait.
   *
   * If thousands of timers are due together, at most 20 per machine run before a client's command. The others
   * run at entries that the leader appends at once, up to 500 per machine each. So a command may find an
   * expired item whose timer has not run yet; if that matters, store the expiry time and compare it with
   * `context.time`. Timers scheduled while others fire wait for the next entry, even with a delay of 0.
   *
   * Log time advances with the leader's monotonic clock, so a wall clock that jumps fires no timer. Only the
   * downtime of a whole group is measured with wall clocks: those of a majority.
   *
   * The command's result is discarded. Like a message, it runs once, waits, or is kept as a dead letter: see
   * {@link send}. The later timers of this machine or entity wait with it.
   *
   * A timer acts as the caller of this command, and counts towards its quotas. But if a user does not own this
   * entity, a timer that follows from the user's timer acts as `decoraft:timer:MACHINE/KEY`, without roles. If other
   * callers use the entity too, such a timer also counts towards a shared account, instead of that user's.
   *
   * A timer runs the code that is active when it fires. The generator refuses a later release in which the
   * method does not accept these arguments.
   *
   * @param delayMs A finite number. The timer is due at `context.time + delayMs`, or at once if that has passed.
   * @param method The name of a public `@cmd` method of this class, usually an `internal` one.
   * @param args Its arguments, copied immediately.
   * @returns The timer's ID: store it in a field to {@link cancel} the timer. It needs 64 bits, and names no other
   *   timer of this instance after a restore.
   * @throws DecoraftError `InvalidArgument` outside of a command and for an invalid delay, name or argument,
   *   and if this command alone exceeds the limit of pending timers: by default 100,000 for the group, or 1,000
   *   for an entity. If other timers fill that limit, the command is rolled back after its end, with `Overloaded`.
   *
   * @example
   * ```ts
   * @cmd acquire(name: string, ttlMs: number): void {
   *   this.leases.set(name, this.schedule(ttlMs, 'expire', name));
   * }
   *
   * @cmd({ internal: true }) expire(name: string): void {
   *   this.leases.delete(name);
   * }
   * ```
   */
  protected schedule<Method extends string, const Args extends readonly unknown[]>(
    this: { readonly [Name in Method]: (...args: NoInfer<DeepMutable<Args>>) => unknown },
    delayMs: number,
    method: Method,
    ...args: Args
  ): TimerId {
    // `this` is declared this way only so that the compiler can check the method name and arguments.
    const { context, timers } = getRunning(this as unknown as StateMachine, 'schedule');
    return timers.schedule(context.time, { delayMs, method, args });
  }

  /**
   * Like {@link schedule}, but also succeeds while other machines have taken all timers of the group: it may
   * use a reserve of 1,000 timers above the limit. For a machine that stores its due times in its state, and
   * keeps a single timer for the earliest one, as the collections do. The timer and all that follows from it
   * count towards no user's quotas, so limit that work yourself.
   *
   * @throws DecoraftError Like {@link schedule}. The limit only applies if the reserve is used up too, and the
   *   machine has another timer.
   */
  protected scheduleReserved<Method extends string, const Args extends readonly unknown[]>(
    this: { readonly [Name in Method]: (...args: NoInfer<DeepMutable<Args>>) => unknown },
    delayMs: number,
    method: Method,
    ...args: Args
  ): TimerId {
    const { context, timers } = getRunning(this as unknown as StateMachine, 'scheduleReserved');
    return timers.schedule(context.time, { delayMs, method, args, isReserved: true });
  }

  /**
   * Cancels a timer unless it has fired. A timer that is due but has not run yet can still be
   * cancelled.
   *
   * @param timer A timer of this machine: IDs are only unique within one machine.
   * @returns Whether the timer was pending.
   * @throws DecoraftError `InvalidArgument` outside of a command.
   */
  protected cancel(timer: TimerId): boolean {
    return getRunning(this, 'cancel').timers.cancel(timer);
  }

  /**
   * Sends a message to a machine or entity of this group: `this.send(Account, to).deposit(amount)`.
   * The message exists only if the running command succeeds. It runs as a command of its
   * own, usually at the end of the same entry, with the principal of this command and without a session. Roles
   * and {@link access} are not checked, so make its command `internal`.
   * Its result is discarded. Messages from one sender to one receiver keep their order, also
   * between the parts of a split.
   *
   * A message runs exactly once. While a limit, a machine that is not active yet or a failed migration
   * prevents that, it waits with the later messages for its receiver. If its command throws, it is kept as a
   * dead letter, which `decoraft work messages` retries or discards. If its entity does not exist, it is only dropped
   * if its command has the option `dropIfMissing`.
   *
   * @param type The class of the receiver. It only provides its name, and the names and types of its commands.
   * @param address The key of the receiver, if it is an entity. For a class that states no name, such as a
   *   collection, its registered name comes first.
   * @returns The commands of the receiver. They copy their arguments immediately, and throw `NotFound` for an
   *   unknown machine, and `InvalidArgument` for an invalid key, method or argument. Above the group's limits
   *   `messages` and `messageBytes`, the whole command is rolled back, even if it catches the error.
   * @throws DecoraftError `InvalidArgument` outside of a command.
   */
  protected send<Type extends ClassOf<StateMachine>>(
    type: Type,
    ...address: MachineAddress<Type>
  ): MessageSender<InstanceOf<Type>> {
    getRunning(this, 'send');
    const [machine, key] = completeAddress(type, address);
    return createSender(this, type, { machine, key });
  }

  /**
   * Sends a message to each entity in a range of an index or of keys, however many they are. The work begins after
   * this command has succeeded, and continues in the background: through restarts, in all parts of a split group, and
   * also if this entity is destroyed. `decoraft work messages` shows its progress, and cancels it.
   *
   * Each entity runs the command as a message of its own: see {@link send}. So **no roles and no {@link access} are
   * checked**, and an error becomes a dead letter while the other entities continue. That command may use `sendEach` too.
   *
   * - An entity receives the command at most once, also if it has several keys in the index, or moves within it.
   * - An entity is left out if it is created after this command, or is destroyed or leaves the range before its turn.
   *   In a split group, the call of a client returns when all parts with such entities have received the range, and
   *   only entities created from then on are sure to be left out. If such a part is down, the command is still applied,
   *   and the call fails with `Indeterminate`.
   * - The ranges of one sender for one class run in order. A later {@link send} may overtake them.
   * - If a release changes the index meanwhile, the rest becomes one dead letter, whose retry continues the work.
   *
   * @param address The range. With `index`, it takes `prefix`, `startsWith`, `min` and `max` like a page of that index.
   *   Without, the last three select the keys of the entities, and `{}` selects all. For a class that states no name,
   *   its registered name comes first.
   * @returns The commands of the class. They count and throw like those of {@link send}, and also throw
   *   `InvalidArgument` for an invalid range, such as one with an option that is `undefined` or `[]`, or an empty `startsWith`.
   * @example
   * ```ts
   * @cmd remove(): void {
   *   this.sendEach(Card, { index: 'byBoard', prefix: this.key }).remove();
   *   this.destroy();
   * }
   * ```
   */
  protected sendEach<Type extends ClassOf<StateMachine>>(
    type: Type,
    ...address: [...ClassAddress<Type>, range: RangeOfKeys | RangeOfIndex<InstanceOf<Type>>]
  ): MessageSender<InstanceOf<Type>> {
    getRunning(this, 'sendEach');
    const [machine, range]: readonly [string, unknown?] = completeAddress(type, address);
    if (typeof range !== 'object' || range === null)
      throw new DecoraftError(
        'InvalidArgument',
        `sendEach: the range must be an object, got ${String(range)}`,
      );
    const given = range as RangeSelection;
    const each = given.index === undefined ? given : { ...given, index: getFirstName(type, given.index) };
    return createSender(this, type, { machine, key: undefined, each });
  }

  /**
   * Removes this entity with its fields and timers when the running command has succeeded. Its events and
   * messages are still sent. A later command creates the entity again, with its initial state. To prevent that, mark
   * the commands that may do so with `@cmd({ creates: true })`.
   *
   * @throws DecoraftError `InvalidArgument` outside of a command, or in a single machine.
   */
  protected destroy(): void {
    getRunning(this, 'destroy').destroy();
  }

  /**
   * Declares whose data this entity or run is, if the running command succeeds. `decoraft erase` exports and erases
   * it with that user only. This moves no quota, and affects no {@link access} except `Workflow.starterOnly`. Call it
   * before you start runs that shall have the same owner. A later call replaces the owner.
   *
   * @param user The ID in the token of the user; `undefined` declares the data as shared.
   * @throws DecoraftError `InvalidArgument` outside of a command or run, for an invalid ID, in a single machine, and
   *   with `access = 'owner'`.
   */
  protected declareOwner(user: string | undefined): void {
    const running = getRunning(this, 'declareOwner');
    if (this.key === undefined)
      throw new DecoraftError(
        'InvalidArgument',
        'declareOwner: a single machine has no owner; register the class with entities(…)',
      );
    if ((this.constructor as typeof StateMachine).access === 'owner')
      throw new DecoraftError(
        'InvalidArgument',
        "declareOwner: with access = 'owner', the key is the owner; remove the call",
      );
    running.declareOwner(user === undefined ? NO_OWNER : toPrincipal({ id: user, roles: [] }).id);
  }
}

/**
 * Encodes values as bytes. A port, so that this layer does not depend on a codec library.
 *
 * Both functions must be synchronous and pure. `encode` throws a `DecoraftError` for values that are not
 * data, `decode` for invalid bytes. Decoded values share no memory with the input.
 */
export interface ValueCodec {
  /** With `proof`, the caller has already checked the value, so the codec may skip its own checks. */
  encode(value: unknown, proof?: 'usual'): Uint8Array;
  decode(bytes: Uint8Array): unknown;
}
