/**
 * The seams between the core of a replica and its features. A feature imports the core; the core only calls
 * these interfaces, `EventSink` and `Section`. They are internal, not an API for plug-ins.
 */
import type { CheckAccess, Ledger, LoggedPrincipal, Principal, RowKey } from '../../base/index.js';
import type {
  Call,
  ChildGroup,
  EntityAddress,
  ErasureRecord,
  GroupLimits,
  ImportStatus,
  IndexRange,
  MachineId,
  MessageError,
  NamedSubscriptionRecord,
  OldestEventRecord,
  Operation,
  Outcome,
  Proposal,
  RunStatus,
  SessionId,
  SlotRange,
  SplitInfo,
  SubscribeProposal,
} from '../../protocol/index.js';
import type { StateMachine } from '../api/machine.js';
import type { InstanceCall } from '../instances/command-method.js';
import type { Address, Backlog, Message, NewMessage, RangeMessage } from '../entry/delivery.js';
import type { EventSink } from '../events/event-sink.js';
import type { ActivatedOperations } from '../machines/machine-versions.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { PausableWork } from '../entry/pausable.js';
import type { Session } from '../sessions/sessions.js';
import type { Section } from '../sections/sections.js';
import type { DebtHolding } from '../quotas/debts.js';
import type { Holding } from '../entry/shortage.js';
import type { WriteObserver } from '../fields/object-graph.js';
import type { UndoLog } from '../fields/undo-log.js';
import type { ObstructedCommand } from '../quotas/obstacles.js';
import type { Topic } from '../events/topic.js';
import type { StagedRelease } from '../machines/staged-releases.js';

/**
 * The hooks of one feature. The core also works without them, so every member is optional. Hooks are synchronous.
 * Unless noted otherwise, they run while an entry is applied, must be deterministic, and must not throw.
 */
export interface ReplicaFeature {
  /** The kinds of entries that it applies. The result or error of a handler is the outcome of the entry. */
  readonly entries?: Readonly<Record<string, (proposal: never) => EntryResult>>;
  /** Further objects of the feature that have hooks. */
  readonly parts?: readonly ReplicaFeature[];
  readonly calls?: SystemCalls;
  readonly events?: EventSink;
  readonly section?: Section;
  readonly ownership?: Ownership;
  readonly guard?: Guard;
  readonly holder?: Holder;
  readonly named?: NamedTopics;
  readonly erased?: ErasedData;
  readonly runs?: StoredRuns;
  readonly groupTables?: readonly GroupTable[];
  /** Machines whose timers wait for an import; their messages still run. The feature changes this map in place. */
  readonly heldTimers?: ReadonlyMap<MachineId, unknown>;
  /**
   * The machines whose timers and messages must not run. The feature changes this one set in place, stores it in
   * snapshots, and calls `Messages.wakeResumed` after a removal.
   */
  readonly pausedMachines?: ReadonlySet<MachineId>;
  /** Called before each command. Returns `undefined` if nothing is charged; throws `ShortageError` to refuse it. */
  readonly openMeter?: (command: BegunCommand) => CommandMeter | undefined;
  /** The log time at which {@link runDue} has work. Read for every entry. */
  readonly nextDueMs?: number;
  /**
   * Runs after the due timers of an entry, before its proposal.
   *
   * @param limit How many items to handle.
   * @param isIdle Whether the entry only advances the time, so that slow steps delay no command.
   */
  runDue?(limit: number, isIdle: boolean): PausableWork | void;
  /** Called at registration, and for each later draft of the class. Throws to refuse it. */
  checkClass?(newest: RegisteredMachine): void;
  /** Called after a snapshot is restored. If this build cannot run it, throws `SchemaMismatch` to stop the node. */
  restored?(): void;
  sessionOpened?(session: Session): void;
  /** Called when an ended session has released everything that it held. */
  sessionRemoved?(id: SessionId): void;
  /** Called when limits, activated versions or the events that an `EventSink` takes may have changed. */
  settingsChanged?(): void;
  /** Called when a machine was removed with its data. From then on, some replicas may run a build without it. */
  machineRemoved?(machine: MachineId): void;
  /** Called after {@link machineRemoved} and {@link settingsChanged}, but not in the parts of a split group. */
  removalAnnounced?(machine: MachineId): void;
}

/** State outside of machines that a dump lists, and that an import stores in another group. */
export interface GroupTable<Row = never> {
  /** Begins with an underscore. */
  readonly name: string;
  /** The type of a row, for `parseSchema`. An import checks that the machine and the `events` of a row exist. */
  readonly rowType: string;
  /** Whether an erasure would search the rows. */
  readonly hasUserData?: boolean;
  /** A dump calls this for each part of a split group, outside of any entry. */
  list?(): Iterable<object>;
  /** Returns the reason why the group cannot take the rows, with the remedy. */
  findObstacle?(): string | undefined;
  /** For a dry run: returns the result that {@link adopt} would have. Needed if `adopt` may keep other data. */
  compare?(rows: readonly Row[]): readonly ImportStatus[];
  /** Stores rows whose type was checked. Changes nothing if it throws. */
  adopt(rows: readonly Row[]): readonly ImportStatus[];
}

/** Maps each kind in the union `Entry` to the function that applies it. */
export type EntryHandlers<Entry extends Proposal> = {
  readonly [Kind in Entry['kind']]: (proposal: Entry & { readonly kind: Kind }) => EntryResult;
};

/** A handler is one step, so it may call user code once. For more calls, it returns a generator of further steps. */
export type EntryResult = Uint8Array | PausableWork<Uint8Array> | void;

/** Handles the calls of a system machine. Its class only declares their arguments and roles. */
export interface SystemCalls {
  readonly machine: MachineId;
  /** Takes the place of `CommandRunner.run`. */
  run(call: Call, session: SessionId | undefined, principal: Principal | undefined): Outcome;
  /** Takes the place of `CallChecker.check`. Runs on the leader only, as do the other methods. */
  check<Checked extends Call>(call: Checked, context: CheckContext): Checked;
  /** Takes the place of `CallChecker.findFirstUse`. */
  findFirstUse(call: Call, checkAccess?: CheckAccess): FirstUse | undefined;
  /** Adds to `CallChecker.checkSubscription`. */
  checkSubscription?(parameters: readonly unknown[], checkAccess: CheckAccess): void;
}

/** The circumstances of a call that has just arrived. */
export interface CheckContext {
  readonly kind: 'cmd' | 'sub';
  /** By default, everything is allowed. */
  readonly checkAccess?: CheckAccess | undefined;
  /** The owner of the call's session. */
  readonly principal?: Principal | undefined;
  /**
   * Whether the call repeats a command that has run. Its caller must receive the first reply, even if a
   * schema refuses the arguments by now. Refused arguments are then replaced, so that they cannot run if that
   * reply is gone.
   */
  readonly isApplied?: boolean;
}

/** A call that needs the group to activate this build of a machine. */
export interface FirstUse {
  readonly machine: MachineId;
  /** Describes the call, for messages. */
  readonly name: string;
}

/** Defines which keys and sessions this group serves, if it shares them with other groups. */
export interface Ownership {
  /** Whether other groups, the *neighbours*, may send calls to this one. */
  readonly hasNeighbours: boolean;
  /** The group from which a split has created this one; empty for a root. */
  readonly parent: string;
  /** Whether a split has created this group. Its root then keeps the sessions and the settings. */
  readonly isChild: boolean;
  /** False while the state of the group is still arriving from another. No code of a machine may run then. */
  readonly isReady: boolean;
  /** True while the group prepares to switch releases together with others. No machine's state may change then. */
  readonly isFrozen: boolean;
  /** Whether keys have moved to other groups, with their subscriptions. */
  readonly hasHandedOver: boolean;
  /** The groups that have received those keys. */
  readonly children: readonly ChildGroup[];
  /** Whether entities that have moved to another group are still stored here. */
  readonly isPurging: boolean;
  holdsAnyKey(machine: MachineId): boolean;
  holds(machine: MachineId, key: string): boolean;
  holdsPartition(partition: string): boolean;
  /** @throws DecoraftError `Moved`; `InvalidArgument` if the key was never here; like {@link assertReady}. */
  assertHolds(machine: MachineId, key: string): void;
  /** @throws DecoraftError `Unavailable` until the group {@link isReady}, and has received the session. */
  assertReady(session?: SessionId): void;
  /** @throws DecoraftError `InvalidArgument`, naming the refused `action`, if the group {@link isChild}. */
  assertRoot(action: string): void;
  /** @throws DecoraftError `Unavailable` while the group {@link isFrozen}. */
  assertNotFrozen(): void;
  /** Must be called before the state of a key changes. */
  noteChange(machine: MachineId, key: string): void;
  /** Must be called when a row of a table changes. */
  noteRowChange(machine: MachineId, row: RowKey): void;
  /** Returns the operations of a machine that only another group runs, by the hash of any of its names. */
  findRemote(machine: MachineId): ActivatedOperations | undefined;
  /** Returns the neighbour on the path to an instance, or to the single machines; `undefined` if that is here. */
  findRoute(address: Address): string | undefined;
  /** Like {@link findRoute}, for a query. Returns the parent until this group {@link isReady}. */
  findHolder(address: Address): string | undefined;
  /** Returns what a client needs to find the parts, and to wait for their messages. */
  describe(): Omit<SplitInfo, 'cluster' | 'index'>;
  /** Returns the messages that a neighbour has not confirmed; by default, those of all neighbours. */
  getOutgoing(neighbour?: string): Backlog;
  forward(neighbour: string, message: Message): void;
  /** Sends a copy of a new `sendEach` message towards each other group that may hold some of its entities. */
  spread(message: RangeMessage): void;
  /** Returns `Outcome.rangeSlots` for a command's messages; `undefined` if no `sendEach` leaves this group. */
  findSpreadSlots(messages: readonly NewMessage[]): SlotRange | undefined;
  readonly backlogs?: UserBacklogs;
  /** Whether the machines that this class may send messages to are active in the other groups. */
  mayActivate(own: RegisteredMachine): boolean;
  /** Returns the neighbours that delay the switch to a staged release, that is, a release awaiting activation. */
  listAwaited(release: StagedRelease): readonly string[];
  /** Called when only other groups could delay the switch to a staged release. Returns whether it may happen now. */
  prepareSwitch(release: StagedRelease): boolean;
  /** Whether the other groups will not switch to a staged release, because it was cancelled or replaced there. */
  isAbandoned(release: StagedRelease): boolean;
  /** Called when the builds of indexes have visited all changed entities. */
  buildsUpdated(): void;
}

/** The messages of users that are in other groups, or on their way there. */
export interface UserBacklogs {
  /** The messages that no neighbour has confirmed yet. */
  readonly outgoing: Pick<Ledger, 'entries' | 'get' | 'total'>;
  /** Returns the highest used-up message allowance (`GroupLedger.getExhausted`) that another group reports, or 0. */
  getRemote(user: string): number;
  /** Like {@link getRemote}, for `GroupLedger.getOverdrawn`: the user's amount there, if it exceeds the quota. */
  getRemoteDebt(user: string, holding: DebtHolding): number;
  /** Like {@link getRemote}, for `GroupLedger.getMinRangeHops`: the hops that a `sendEach` needs to continue. */
  getRemoteRangeHops(user: string): number;
  /** Updates at once the amounts that this group reports to the other groups. */
  review(): void;
}

const OWNS_EVERYTHING: Ownership = {
  hasNeighbours: false,
  parent: '',
  isChild: false,
  isReady: true,
  isFrozen: false,
  hasHandedOver: false,
  children: [],
  isPurging: false,
  holdsAnyKey: () => true,
  holds: () => true,
  holdsPartition: () => true,
  assertHolds() {},
  assertReady() {},
  assertRoot() {},
  assertNotFrozen() {},
  noteChange() {},
  noteRowChange() {},
  findRemote: () => undefined,
  findRoute: () => undefined,
  findHolder: () => undefined,
  describe: () => ({ children: [], settingsIndex: 0, partitioned: [], inRoot: [], queues: [], links: [] }),
  getOutgoing: () => ({ count: 0, bytes: 0 }),
  forward() {},
  spread() {},
  findSpreadSlots: () => undefined,
  mayActivate: () => true,
  listAwaited: () => [],
  prepareSwitch: () => true,
  isAbandoned: () => false,
  buildsUpdated() {},
};

/** The topics of subscriptions that outlive their sessions. */
export interface NamedTopics {
  /** Whether the group has any such subscription. */
  readonly isActive: boolean;
  readonly all: readonly {
    readonly name: string;
    readonly key: string;
    readonly machine: MachineId;
    /** The consumer that receives its events. */
    readonly active: { readonly session: SessionId } | undefined;
  }[];
  /** Returns the limits of a topic's pending events; `undefined` unless it belongs to a named subscription. */
  findLimits(key: string): Pick<GroupLimits, 'pendingEventBytes' | 'pendingEvents'> | undefined;
  /** Returns the key under which an event was published; `undefined` unless the topic is of a named subscription. */
  findEventKey(topic: Topic, number: number): string | undefined;
  list(): readonly NamedSubscriptionRecord[];
  describeOldest(name: string): OldestEventRecord | undefined;
}

const NO_NAMED_TOPICS: NamedTopics = {
  isActive: false,
  all: [],
  findLimits: () => undefined,
  findEventKey: () => undefined,
  list: () => [],
  describeOldest: () => undefined,
};

/** Remembers which data was erased, so that no import or repair brings it back. */
export interface ErasedData {
  /** Erasures up to this time may be missing. */
  readonly forgottenUntilMs: number;
  readonly records: readonly ErasureRecord[];
  /** Returns the time at which an entity, or the data of a principal, was last erased; 0 if that is not known. */
  getTimeMs(target: EntityAddress | string): number;
  /** Returns the chunks that a split passes to {@link inherit} in its child. */
  encode(): Iterable<Uint8Array>;
  inherit(chunks: Iterable<Uint8Array>): void;
}

const NOTHING_ERASED: ErasedData = {
  forgottenUntilMs: 0,
  records: [],
  getTimeMs: () => 0,
  encode: () => [],
  inherit() {},
};

/** Reads and changes encoded workflow runs, for tools that visit all entities without instantiating them. */
export interface StoredRuns {
  /** Returns `undefined` unless the state is that of a run. */
  read(machine: RegisteredMachine, state: Uint8Array): StoredRun | undefined;
  /** Returns the state without the IDs of some senders. Their signals stay, because the run may depend on them. */
  removeSenders(
    machine: RegisteredMachine,
    state: Uint8Array,
    isRemoved: (user: string) => boolean,
  ): Uint8Array;
  /** Separates the fields of the user's class from a readable form of the journal, if the decoded state has one. */
  describe(state: unknown): {
    readonly fields: unknown;
    readonly run?: { readonly status: RunStatus | undefined };
  };
}

export interface StoredRun {
  readonly hasStarted: boolean;
  readonly principal: LoggedPrincipal | undefined;
  /** The run that has started this one as its child. */
  readonly parent: EntityAddress | undefined;
  /** The users whose signals are queued in this run. */
  readonly senders: readonly string[];
  /** Fails the parent's step that awaits this run, unless this run has ended. Only call it while applying an entry. */
  failParent(error: MessageError): void;
}

/** Runs access rules as a part of one call. */
export interface RuleRunner {
  /** The caller that the rules admit or refuse. Every query that a rule calls sees it too. */
  readonly principal: Principal | undefined;
  /**
   * Calls `decide` with the realm and the tables of an instance, and lets it read other entities.
   *
   * @param partition For the rule of an index, which has no key: the partition that is being listed.
   */
  runRule<Result>(
    machine: RegisteredMachine,
    decide: (instance: StateMachine) => Result,
    partition?: string,
  ): Result;
}

/** The use of a method, an event or an index. */
export interface AccessRequest {
  /** The entity, if a rule may read its state. Otherwise the machine of its class is enough. */
  readonly machine: RegisteredMachine;
  /** Absent for an index, a single machine, and the events of all keys. */
  readonly key?: string | undefined;
  /** Only a command may lack its `id`. */
  readonly method: Pick<Operation, 'kind' | 'name'> & Partial<Pick<Operation, 'id'>>;
  /** Set for an index. */
  readonly range?: IndexRange;
  /** Set for a call through `ref`. Its roles are still unchecked, because it has not arrived from a client. */
  readonly nested?: Operation;
}

/** Decides which callers may use an entity or an index. Its checks throw `PermissionDenied`. */
export interface Guard {
  /** Checks a call whose roles have matched, as far as the state of this node allows. Runs outside of the log. */
  admit(call: Omit<Call, 'args'>, caller: Principal, readArguments: () => readonly unknown[]): void;
  /** Checks a request of the principal of `rules`, just before it runs. Does nothing without a principal. */
  check(request: AccessRequest, rules: RuleRunner): void;
  /** Like {@link check}, for the command of a client, which has passed {@link admit}. */
  checkAdmitted(request: AccessRequest, rules: RuleRunner): void;
  /** Whether {@link check} passes for every user or, if `caller` is a visitor, for every visitor. */
  admitsEverybody(request: AccessRequest, caller: Principal | undefined): boolean;
  /** Checks a subscription just before it begins. */
  checkSubscriber(proposal: SubscribeProposal, key: string, caller: Principal): void;
  /** Whether a change of the instance may end subscriptions. */
  hasSubscribersToCheck(instance: RegisteredMachine): boolean;
  /** Checks the instance's subscribers again after a command has succeeded, before its events are published. */
  changed(instance: RegisteredMachine): void;
}

/** Keeps data for users, and reports the amounts to the ledger of the group. */
export interface Holder {
  getUsed(user: string, holding: Holding): number;
  /** Returns the sum over all users. */
  getTotal(holding: Holding): number;
  listUsers(): Iterable<string>;
}

/** A command whose single machine or entity is instantiated and ready to run. */
export type BegunCommand = InstanceCall & ObstructedCommand;

/** Charges the data that one command adds. */
export interface CommandMeter {
  readonly observer: WriteObserver | undefined;
  /** Whether the command must run without an undo log, and roll back from a copy of the state instead. */
  readonly needsCheckpoint: boolean;
  /** Called before a run without an undo log. */
  beforeCheckpoint(): void;
  /** Called after the method, with its undo log if any, and before the stored values are checked and copied. */
  measure(log?: UndoLog): void;
  /** Returns the measured growth of the fields, or throws to roll back. */
  verify(addedRowBytes: number): number;
  commit(addedRowBytes: number): void;
}

/** The features of a replica, indexed by hook, so that a command only visits the features that it needs. */
export class Features {
  readonly all: ReplicaFeature[] = [];
  /** The features with `nextDueMs`, which each entry reads. */
  readonly timed: ReplicaFeature[] = [];
  readonly entries = new Map<string, (proposal: Proposal) => EntryResult>();
  readonly calls = new Map<MachineId, SystemCalls>();
  readonly sinks: EventSink[] = [];
  ownership = OWNS_EVERYTHING;
  pausedMachines: ReadonlySet<MachineId> = new Set();
  heldTimers: ReadonlyMap<MachineId, unknown> = new Map();
  readonly groupTables = new Map<string, GroupTable>();
  readonly holders: Holder[] = [];
  openMeter: ReplicaFeature['openMeter'];
  named = NO_NAMED_TOPICS;
  erased = NOTHING_ERASED;
  runs: StoredRuns | undefined;
  guard: Guard | undefined;

  add(feature: ReplicaFeature): void {
    const { calls, entries, events, holder, ownership, pausedMachines } = feature;
    this.all.push(feature);
    if ('nextDueMs' in feature) this.timed.push(feature);
    for (const [kind, apply] of Object.entries(entries ?? {}))
      this.entries.set(kind, apply as () => EntryResult);
    if (calls) this.calls.set(calls.machine, calls);
    if (events) this.sinks.push(events);
    if (ownership) this.ownership = ownership;
    if (holder) this.holders.push(holder);
    if (pausedMachines) this.pausedMachines = pausedMachines;
    for (const table of feature.groupTables ?? []) this.groupTables.set(table.name, table);
    this.heldTimers = feature.heldTimers ?? this.heldTimers;
    this.openMeter ??= feature.openMeter;
    this.named = feature.named ?? this.named;
    this.erased = feature.erased ?? this.erased;
    this.runs ??= feature.runs;
    this.guard ??= feature.guard;
  }

  settingsChanged(): void {
    for (const feature of this.all) feature.settingsChanged?.();
  }
}
