import type { LoggedPrincipal } from '../../base/index.js';
import {
  isWorkflow,
  type MachineHash,
  MAY_HAVE_MOVED,
  type Outcome,
  SEMANTICS_NAME,
} from '../../protocol/index.js';
import { type CacheBudget, GroupRows } from '../../rows/index.js';
import type { StateMachine, ValueCodec } from '../api/machine.js';
import type { BugListener } from '../fields/bugs.js';
import { CallChecker } from './call-checker.js';
import { CallDigest } from '../supervision/call-digest.js';
import { LiveResults } from '../live/live-results.js';
import { MachineDispatcher } from '../registry/machine-dispatcher.js';
import type { RegisteredMachine } from '../machines/registration.js';
import { type CommandListeners, CommandRunner } from './run-command.js';
import { Receivers } from '../transaction/receivers.js';
import { QueryRunner } from './run-query.js';
import { UserCalls } from '../supervision/user-calls.js';
import { type Applied, ApplyEffects, EMPTY_OUTCOME } from '../entry/entry-result.js';
import { Subscriptions } from '../events/subscriptions.js';
import { assertNeedsNoKeys, EntityIndexes } from '../store/indexes/entity-indexes.js';
import type { Instances } from '../instances/instances.js';
import { MachineRegistry } from '../registry/machine-registry.js';
import { PinnedCode } from '../registry/pinned-code.js';
import { createSemanticsMachine } from '../machines/semantics-machine.js';
import { Upgrades } from './upgrades.js';
import { type Project, releasesOnly, type VersionedMachine } from '../machines/versioned-machine.js';
import type { InterventionListener } from '../entry/delivery.js';
import { Messages } from '../messages/messages.js';
import type { Pausable } from '../entry/pausable.js';
import { GroupLedger } from '../messages/group-ledger.js';
import { type ReplicaFeature, Features } from '../seams/seams.js';
import { SessionTickets } from '../sessions/session-tickets.js';
import { AgreedLimits, Sessions } from '../sessions/sessions.js';
import { MachineViews } from '../machines/machine-views.js';
import { createMissingFeatureError, type Section } from '../sections/sections.js';
import { ProxyCache } from '../fields/proxies/proxy-cache.js';
import { CursorKey } from '../store/cursors.js';
import { IndexOffset } from './index-offset.js';
import { Sweeps } from '../store/sweep/sweeps.js';
import { TableStores } from '../store/tables/table-stores.js';
import { Timers } from '../timers/timers.js';
import type { Semantics } from '../semantics/versions.js';
import { bindEvents } from '../events/bind-events.js';
import type { EntityStoresOptions } from '../store/entities/entity-store.js';
import { EntityStores } from '../store/entities/entity-stores.js';
import { IndexBuilds } from '../store/sweep/builds.js';
import { MessageRunner } from '../messages/runner.js';

/** An entry that is being applied. */
export interface StartedEntry {
  readonly index: number;
  readonly work: Pausable<Applied>;
}

export interface CoreOptions extends EntityStoresOptions, CommandListeners, InterventionListener {
  /**
   * Returns hashes of further replicated state that this replica does not hold, as of the entry being
   * applied. They are compared with those of other nodes. Must be synchronous and use IDs that no machine
   * has.
   */
  readonly getExternalHashes?: () => readonly MachineHash[];
  /** Selects the code that runs for each class. Default: {@link releasesOnly}. */
  readonly project?: Project;
  /** The memory for awake entities and cached rows, which the groups of a node share. */
  readonly cache?: CacheBudget;
  readonly onBug?: BugListener;
  /** Receives single machines of more than 32 MB when they are encoded, and again at twice the size. Must not throw. */
  readonly onLargeMachine?: (name: string, bytes: number) => void;
}

/** Assembles the parts of one group: sessions, subscriptions, timers, messages, tables, log time and machines. */
export class ReplicaState<Options extends CoreOptions = CoreOptions> {
  readonly codec: ValueCodec;
  readonly options: Options;
  readonly features = new Features();
  readonly digest = new CallDigest();
  readonly calls: UserCalls = new UserCalls(this.digest);

  // The replicated state.
  readonly tickets: SessionTickets = new SessionTickets(this);
  readonly limits = new AgreedLimits();
  readonly cursorKey = new CursorKey();
  readonly indexOffset = new IndexOffset();
  readonly sessions: Sessions = new Sessions(this, (user) => this.quotas.mayRun(user, 'releases'));
  readonly timers: Timers = new Timers(this, (machine) => this.messages.takesTimers(machine));
  readonly messages: Messages = new Messages(this);
  readonly quotas: GroupLedger = new GroupLedger(this);
  readonly tables: TableStores = new TableStores(this);
  readonly indexes: EntityIndexes = new EntityIndexes();
  readonly entities: EntityStores = new EntityStores(this);
  readonly builds: IndexBuilds = new IndexBuilds(this);
  readonly sweeps: Sweeps = new Sweeps(this);
  readonly machines: MachineRegistry;
  readonly subscriptions: Subscriptions;
  readonly rows: GroupRows;
  readonly proxies: ProxyCache;
  /** The log time: see `CommandContext.time`. */
  time = 0;
  /** The index of the last applied entry. */
  appliedIndex = 0;
  /** The parts of the state that snapshots store under a name, in this order. Features add theirs. */
  readonly sections: Section[] = [
    this.tables.section,
    this.builds.section,
    this.sweeps.section,
    this.messages.section,
    this.quotas.section,
    this.calls.section,
    this.tickets.section,
    this.digest.section,
    this.cursorKey.section,
    this.indexOffset.section,
    this.sessions.section,
  ];

  // The code that reads and changes it.
  readonly dispatcher: MachineDispatcher;
  readonly receivers: Receivers;
  readonly checker: CallChecker;
  readonly commands: CommandRunner;
  readonly queries: QueryRunner;
  readonly messageRunner: MessageRunner = new MessageRunner(this, this.messages);
  readonly upgrades: Upgrades;
  readonly pins: PinnedCode;

  // Observers of its changes on this node.
  readonly views = new MachineViews((name, bytes) => this.options.onLargeMachine?.(name, bytes));
  readonly live: LiveResults;
  /** Returns the time for queries, and for rules outside of the log. On a node, it also advances between entries. */
  readClock = (): number => this.time;

  // The entry being applied.
  readonly effects = new ApplyEffects();
  started: StartedEntry | undefined;
  principal: LoggedPrincipal | undefined;
  /** The principal, while its proposal runs. It does not pay for the other work of the entry. */
  payer: LoggedPrincipal | undefined;
  /** See `TimestampedProposal.defersWork`. */
  defersWork = false;

  constructor(codec: ValueCodec, options = {} as Options) {
    const { calls, effects, features, indexes, limits, sessions, tables, views } = this;
    const machines = new MachineRegistry({
      features,
      views,
      tables,
      project: options.project ?? releasesOnly,
      connect: (version) => bindEvents({ ...version, onBug: options.onBug }),
      checkClass: (newest) => this.#checkClass(newest),
      host: (machine) => this.#host(machine),
    });
    const subscriptions = new Subscriptions(limits, machines.activations, features.sinks);
    const dispatcher = new MachineDispatcher(machines, codec, calls);
    this.rows = new GroupRows(options.cache);
    this.proxies = new ProxyCache(this.rows.cache);
    const live = new LiveResults(this);
    const common = { calls, codec, dispatcher, effects, features, live, machines, subscriptions, tables };
    this.live = live;
    this.codec = codec;
    this.options = options;
    this.machines = machines;
    this.subscriptions = subscriptions;
    this.dispatcher = dispatcher;
    this.receivers = new Receivers(common);
    this.checker = new CallChecker({ ...common, sessions });
    this.pins = new PinnedCode(machines);
    this.commands = new CommandRunner(this);
    this.queries = new QueryRunner({
      ...common,
      checker: this.checker,
      indexes,
      rows: this.rows,
      nesting: this,
    });
    this.upgrades = new Upgrades({ ...common, builds: this.builds, rows: this.rows, sweeps: this.sweeps });
    this.sections.push(this.upgrades.history.section, machines.staged.section);
    machines.register(SEMANTICS_NAME, createSemanticsMachine());
  }

  /** Adds a feature. Its hooks run after those of the earlier ones. */
  protected use<Added extends ReplicaFeature>(feature: Added): Added {
    this.features.add(feature);
    if (feature.section) this.sections.push(feature.section);
    for (const part of feature.parts ?? []) this.use(part);
    return feature;
  }

  #checkClass(newest: RegisteredMachine): void {
    for (const feature of this.features.all) feature.checkClass?.(newest);
    if (isWorkflow(newest.table) && !this.features.runs)
      throw createMissingFeatureError(`machine ${newest.name}`, 'workflows');
    if (!newest.hasKeys) assertNeedsNoKeys(newest);
  }

  /** Returns the instances of a machine that is being registered, if it has entities. */
  #host(machine: VersionedMachine): Instances | undefined {
    this.tables.prepare(machine);
    return this.entities.host(machine);
  }

  /**
   * Registers a machine under a name, before the first entry or snapshot. It runs no command until the group
   * has activated it.
   *
   * @throws DecoraftError `InvalidArgument` if the class is invalid, its initial state cannot be stored in a
   *   snapshot, or the ID of the name is taken.
   */
  register(name: string, instance: StateMachine): void {
    this.machines.register(name, instance);
  }

  /** The version of the semantics that the group has activated: see `semantics/versions.ts`. */
  get semantics(): Semantics {
    return this.machines.activations.semantics;
  }

  /** Sets the log time, unless it is later already. Only an entry may do so. */
  advanceTime(time: number): void {
    if (time > this.time && Number.isFinite(time)) this.time = time;
  }

  /** The last entry whose changes a query may see: {@link appliedIndex}, or a paused entry after it. */
  get visibleIndex(): number {
    return this.started?.index ?? this.appliedIndex;
  }

  /** The outcome for the end of a subscription that this group lacks. After a split, another part may have it. */
  get unknownSubscriptionOutcome(): Outcome {
    return this.features.ownership.hasHandedOver ? MAY_HAVE_MOVED : EMPTY_OUTCOME;
  }

  /** Frees the rows and their files. The replica cannot be used afterwards. */
  close(): void {
    // First, so that the caches write nothing back.
    this.rows.close();
    this.proxies.clear();
    this.entities.close();
    this.tables.close();
  }
}
