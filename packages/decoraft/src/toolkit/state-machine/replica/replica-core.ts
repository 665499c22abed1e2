import {
  type CheckAccess,
  concatBytes,
  DecoraftError,
  hash128,
  InvariantViolation,
  type LoggedPrincipal,
  NO_BYTES,
  type RowDatabase,
} from '../../base/index.js';
import {
  type Call,
  type CommandProposal,
  getSession,
  isBriefSession,
  isWorkflow,
  type MachineHash,
  MAY_HAVE_MOVED,
  type OpenSessionProposal,
  type Outcome,
  type Proposal,
  type Reply,
  SEMANTICS_NAME,
  type SessionId,
  type SubscribeProposal,
  type SubscriptionId,
  toSessionId,
  type UpgradeMachinesProposal,
} from '../../protocol/index.js';
import { type CacheBudget, GroupRows, type RowImport } from '../../rows/index.js';
import type { StateMachine, ValueCodec } from '../api/machine.js';
import type { BugListener } from '../fields/bugs.js';
import { StateDecoder } from '../fields/decoder.js';
import type { YieldToEventLoop } from '../fields/machine-state.js';
import { PIECE_BYTES } from '../fields/state-source.js';
import { CallChecker } from './calls/call-checker.js';
import { CallDigest } from './execution/call-digest.js';
import { LiveResults, type WatchedResult } from './live/live-results.js';
import { MachineDispatcher } from './registry/machine-dispatcher.js';
import { type RegisteredMachine } from './machines/registration.js';
import { type CommandListeners, CommandRunner } from './calls/run-command.js';
import { Receivers } from '../transaction/receivers.js';
import { QueryRunner } from './calls/run-query.js';
import { UserCalls } from './execution/user-calls.js';
import {
  type Applied,
  ApplyEffects,
  decodeEntry,
  EMPTY_OUTCOME,
  type LogEntry,
  toErrorOutcome,
  WITHDRAWN_OUTCOME,
} from './common/entry-result.js';
import { Subscriptions } from './events/subscriptions.js';
import { assertNeedsNoKeys, EntityIndexes } from '../store/indexes/entity-indexes.js';
import type { Instances } from './registry/instances.js';
import { MachineRegistry } from './registry/machine-registry.js';
import { PinnedCode } from './registry/pinned-code.js';
import { createSemanticsMachine } from './machines/semantics-machine.js';
import { Upgrades } from './upgrades.js';
import { type Project, releasesOnly, type VersionedMachine } from './machines/versioned-machine.js';
import type { InterventionListener } from './common/delivery.js';
import { Messages } from './messages/messages.js';
import { Pausable, type PausableWork } from './common/pausable.js';
import { GroupLedger } from './messages/group-ledger.js';
import { type ReplicaFeature, Features } from './registry/seams.js';
import { SessionTickets } from './sessions/session-tickets.js';
import { AgreedLimits, Sessions } from './sessions/sessions.js';
import { decodeMachines, viewMachines } from './snapshot/machine-snapshots.js';
import { encodeHead, type ReplicaSnapshotHeader, withoutErrorTexts } from './snapshot/replica-snapshot.js';
import { MachineViews } from './execution/machine-views.js';
import { ReplicaView } from './snapshot/replica-view.js';
import {
  type ChunksBySection,
  createMissingFeatureError,
  decodeSections,
  isOfFeature,
  type Section,
  type SectionData,
} from './common/sections.js';
import { type ReplicaSnapshot, SnapshotReader } from './snapshot/snapshot-stream.js';
import { ProxyCache } from '../fields/proxies/proxy-cache.js';
import { CursorKey } from './common/cursors.js';
import { IndexOffset } from './common/index-offset.js';
import { Sweeps } from '../store/sweep/sweeps.js';
import { TableStores } from '../store/tables/table-stores.js';
import { Timers } from './timers/timers.js';
import type { Semantics } from '../semantics/versions.js';
import { bindEvents } from './events/bind-events.js';
import type { EntityStoresOptions } from '../store/entities/entity-store.js';
import { EntityStores } from '../store/entities/entity-stores.js';
import { IndexBuilds } from '../store/sweep/builds.js';

/** An entry that is being applied. */
interface StartedEntry {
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

interface RestoreOptions {
  /** The opened files of the snapshot, if its chunks do not include the rows. The replica closes them. */
  readonly checkpoint?: RowDatabase | undefined;
  /** Accepts a snapshot that is older than the state. */
  readonly mayRewind?: boolean;
}

/** The parts of a snapshot that have arrived. */
interface SnapshotReading {
  readonly reader: SnapshotReader;
  readonly chunksBySection: ChunksBySection;
  readonly rows: RowImport;
}

const never = (): boolean => false;

/**
 * The replicated state of one group: sessions, subscriptions, timers, messages, tables, log time and machines. A
 * pure function of the log, without clock, network or promises. Invalid calls produce error outcomes and never throw; only
 * an entry that this build cannot decode or run does, see {@link apply}.
 */
export class ReplicaCore<Options extends CoreOptions = CoreOptions> {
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
  #time = 0;
  #applied = 0;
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
  readonly upgrades: Upgrades;
  readonly pins: PinnedCode;

  // Observers of its changes on this node.
  readonly views = new MachineViews((name, bytes) => this.options.onLargeMachine?.(name, bytes));
  readonly live: LiveResults;
  /** Returns the time for queries, and for rules outside of the log. On a node, it also advances between entries. */
  readClock = (): number => this.#time;

  // The entry being applied.
  readonly effects = new ApplyEffects();
  #started: StartedEntry | undefined;
  #principal: LoggedPrincipal | undefined;
  /** See `TimestampedProposal.defersWork`. */
  #defersWork = false;
  /** Set while its proposal runs. The other work at an entry is not for its principal. */
  #payer: LoggedPrincipal | undefined;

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

  /** The log time: see `CommandContext.time`. */
  get time(): number {
    return this.#time;
  }

  /** Sets the log time, unless it is later already. Only an entry may do so. */
  advanceTime(time: number): void {
    if (time > this.#time && Number.isFinite(time)) this.#time = time;
  }

  /**
   * The log time at which the next entry has work besides its proposal: a timer fires, or an ended session
   * releases what it holds. Infinity if there is none.
   */
  get nextDueMs(): number {
    const { isFrozen, isReady } = this.features.ownership;
    if (!isReady) return Infinity;
    if (isFrozen) return this.upgrades.nextDueMs;
    return Math.min(this.#nextWorkMs, this.messages.nextDueMs);
  }

  /** Like {@link nextDueMs}, without messages. */
  get #nextWorkMs(): number {
    if (this.sessions.firstEnded) return 0;
    const { entities, sweeps, tables, timers, upgrades } = this;
    let dueMs = Math.min(
      timers.nextDueMs,
      entities.nextDueMs,
      tables.nextDueMs,
      sweeps.nextDueMs,
      upgrades.nextDueMs,
    );
    for (const { nextDueMs = Infinity } of this.features.all) dueMs = Math.min(dueMs, nextDueMs);
    return dueMs;
  }

  /** The principal of the entry being applied. */
  get principal(): LoggedPrincipal | undefined {
    return this.#principal;
  }

  /** The index of the last applied entry. */
  get appliedIndex(): number {
    return this.#applied;
  }

  /** The last entry whose changes a query may see: {@link appliedIndex}, or a paused entry after it. */
  get visibleIndex(): number {
    return this.#started?.index ?? this.#applied;
  }

  /** Skips an entry that belongs to Raft itself. */
  skip(index: number): void {
    this.#assertNext(index);
    this.#applied = index;
  }

  /**
   * Applies the next entry: first due timers and ended sessions, as many as one entry handles, then its
   * proposal, then messages. An entry that defers work only has its proposal.
   *
   * @throws DecoraftError `SchemaMismatch` if this build cannot decode or run the entry. The owner must then
   *   stop the replica. It must also stop after an error of the disk.
   */
  apply(entry: LogEntry): Applied;
  /**
   * Like the above, but a slow entry need not block the event loop.
   *
   * @param shouldPause Called between two commands or other steps. Has no influence on the result.
   * @returns `undefined` after a pause, also for a suspended call. Pass the same entry again to continue.
   */
  apply(entry: LogEntry, shouldPause: () => boolean): Applied | undefined;
  apply(entry: LogEntry, shouldPause = never): Applied | undefined {
    try {
      const { work } = this.#started?.index === entry.index ? this.#started : this.#start(entry);
      this.quotas.bill(this.#payer);
      const applied = work.resume(() => this.calls.isSuspended || shouldPause());
      this.quotas.bill(undefined);
      if (this.pins.failure) throw this.pins.failure;
      if (applied) this.#started = undefined;
      return applied;
    } finally {
      // A command may have caught the error.
      this.rows.assertHealthy();
    }
  }

  #start(entry: LogEntry): StartedEntry {
    const { index } = entry;
    this.#assertNext(index);
    const { time, principal, proposal, seed, defersWork = false } = decodeEntry(entry);
    if (proposal.kind === 'agree-machines') this.upgrades.assertApplicable(proposal);
    if (isOfFeature(proposal.kind) && !this.features.entries.has(proposal.kind))
      throw createMissingFeatureError(`entry ${index}`, proposal.kind);
    if (proposal.kind === 'verdict') this.calls.applyVerdict(proposal);
    this.#principal = principal;
    this.#defersWork = defersWork;
    this.advanceTime(time);
    this.cursorKey.maybeCreate(seed);
    this.calls.beginEntry(index);
    this.commands.begin(entry, this.#time, seed);
    this.#started = { index, work: new Pausable(this.#run(entry, proposal)) };
    return this.#started;
  }

  /**
   * Returns a view of the whole replicated state (§7), which can be read while further entries are applied:
   * log time, sessions with cached replies, subscriptions with undelivered events, timers and machines.
   * The head is encoded immediately.
   *
   * A machine is encoded piece by piece while the view is read, and its
   * commands copy each object before its first change. If their changes are invisible, the next command
   * settles the whole rest first, unless {@link settleViews} has done so before.
   *
   * @returns A view that must be read to its end or closed.
   * @throws DecoraftError `InvalidArgument` naming machine and field if a value is not data; `Cancelled` while a
   *   call is suspended. The replica is unchanged and can continue.
   */
  view(): ReplicaView {
    return this.#createView({ hasTexts: true });
  }

  /** Like {@link view}, for the last step of an entry: shows that entry as applied. */
  viewAtEndOfEntry(): ReplicaView {
    this.#endEntry(this.visibleIndex);
    return this.view();
  }

  #createView({ hasTexts }: { readonly hasTexts: boolean }): ReplicaView {
    // A snapshot covers whole entries.
    if (this.#applied < this.visibleIndex && !this.#started?.work.resume(() => this.calls.isSuspended))
      throw new DecoraftError(
        'Cancelled',
        `a call of entry ${this.visibleIndex} is not decided yet; retry later`,
      );
    const saved = new Map<string, SectionData>();
    for (const section of this.sections) {
      const data = section.save();
      if (data) saved.set(section.name, hasTexts ? data : { ...data, texts: [] });
    }
    const header: ReplicaSnapshotHeader = {
      index: this.#applied,
      time: this.#time,
      sessions: [...this.sessions.all()],
      subscriptions: this.subscriptions.snapshot(),
      limits: this.limits.agreed,
      timers: this.timers.all(),
      activated: this.machines.activations.all,
      isHeld: this.machines.activations.isHeld,
      sections: new Map(Array.from(saved, ([name, { head }]) => [name, head])),
    };
    const head = encodeHead(header);
    const compared = withoutErrorTexts(header);
    const comparedHead = compared === header ? head : encodeHead(compared);
    const externalHashes = this.options.getExternalHashes?.() ?? [];
    return new ReplicaView({
      index: this.#applied,
      head: hasTexts ? head : comparedHead,
      comparedHead,
      saved,
      externalHashes,
      states: viewMachines(this.machines),
      rows: this.rows.openView(),
    });
  }

  /**
   * Settles the views of machines with invisible changes piece by piece, so that the next command does not
   * have to do it at once. Wait for it before applying the next entry if a blocked event loop is worse than
   * slower commands.
   *
   * @param yieldToEventLoop Awaited after every piece. Apply and restore nothing until the promise resolves.
   */
  async settleViews(yieldToEventLoop: YieldToEventLoop): Promise<void> {
    while (!this.views.settleSome()) await yieldToEventLoop();
  }

  /**
   * Returns a complete snapshot: the chunks of a {@link view} in one array. Equal on all replicas that have
   * applied the same log. Shares no memory with the replica.
   *
   * @throws DecoraftError As `ReplicaView.chunks`.
   */
  snapshot(): Uint8Array {
    return concatBytes([...this.view().chunksNow()]);
  }

  /**
   * Restores a {@link snapshot} of this or another replica; the next entry to apply is the one after it.
   * Machines remain the same objects. A machine missing from the snapshot is reset to its initial state.
   *
   * @param snapshot Is not retained.
   * @throws DecoraftError `Corrupted` for an invalid snapshot, `InvalidArgument` if it is older than the
   *   applied state, `SchemaMismatch` if this build cannot run it; nothing has changed then.
   */
  restore(snapshot: Uint8Array): void {
    const reading = this.#beginRestore();
    try {
      reading.reader.push(snapshot);
      this.#finishRestore(this.#readReplicaSnapshot(reading.reader), reading);
    } finally {
      reading.rows.close();
    }
  }

  /**
   * Like {@link restore}, but reads the chunks of a {@link view}, however they are cut. Nothing changes until
   * all chunks were received and validated. Apply, query and restore nothing until the promise resolves.
   *
   * @param chunks Are not retained. If they throw, so does this method, and nothing has changed.
   * @param yieldToEventLoop Awaited after every piece of work, so that other tasks can run.
   */
  async restoreFrom(
    chunks: AsyncIterable<Uint8Array>,
    yieldToEventLoop: YieldToEventLoop = async () => {},
    { checkpoint, mayRewind }: RestoreOptions = {},
  ): Promise<void> {
    const reading = this.#beginRestore(checkpoint);
    const { reader, rows } = reading;
    try {
      for await (const chunk of chunks) {
        for (let at = 0; at < chunk.length; at += PIECE_BYTES) {
          reader.push(chunk.subarray(at, at + PIECE_BYTES));
          if (at + PIECE_BYTES <= chunk.length) await yieldToEventLoop();
        }
        await rows.drain();
      }
      this.#finishRestore(mayRewind ? reader.end() : this.#readReplicaSnapshot(reader), reading);
    } finally {
      rows.close();
    }
  }

  #beginRestore(checkpoint?: RowDatabase): SnapshotReading {
    const rows = this.rows.beginImport(checkpoint);
    const { machines, sections } = this;
    const chunksBySection = new Map<string, Uint8Array[]>(sections.map(({ name }) => [name, []]));
    const reader = new SnapshotReader(
      (id) => machines.find(id) && new StateDecoder(),
      (name, chunk) => chunksBySection.get(name)?.push(chunk),
      (frames) => rows.addFrames(frames),
    );
    return { reader, chunksBySection, rows };
  }

  #readReplicaSnapshot(reader: SnapshotReader): ReplicaSnapshot {
    const snapshot = reader.end();
    if (snapshot.index >= this.#applied) return snapshot;
    throw new DecoraftError(
      'InvalidArgument',
      `the snapshot at index ${snapshot.index} is older than the applied state at index ${this.#applied}`,
    );
  }

  #finishRestore(snapshot: ReplicaSnapshot, { chunksBySection, rows }: SnapshotReading): void {
    const { index, isHeld, limits, sessions, subscriptions, time, timers } = snapshot;
    const omitted = rows.verify(snapshot.rows, this.rows.omitted !== undefined);
    const machines = decodeMachines(this.machines, snapshot);
    const installSections = decodeSections(this.sections, snapshot, chunksBySection);
    this.live.invalidateAll();
    this.proxies.clear();
    rows.install();
    this.rows.omitted &&= omitted;
    machines.install();
    for (const install of installSections) install();
    this.limits.restore(limits);
    this.machines.activations.isHeld = isHeld;
    this.sessions.restore(sessions);
    this.subscriptions.restore(subscriptions);
    this.subscriptions.localListener?.skipped(this.#applied, index);
    this.timers.restore(timers);
    this.#applied = index;
    this.#started = undefined;
    this.#payer = undefined;
    this.calls.isSuspended = false;
    this.#time = time;
    machines.announce();
    for (const feature of this.features.all) feature.restored?.();
    this.rows.assertHealthy();
  }

  /** Frees the rows and their files. The replica cannot be used afterwards. */
  close(): void {
    // First, so that the caches write nothing back.
    this.rows.close();
    this.proxies.clear();
    this.entities.close();
    this.tables.close();
  }

  /**
   * Returns a 128-bit hash of {@link snapshot} in hexadecimal digits: equal on all replicas at the same
   * {@link appliedIndex}. For tests, because it is as expensive as a snapshot; groups in production compare
   * `ReplicaView.hashes`. Neither includes the texts of errors.
   */
  stateHash(): string {
    const view = this.#createView({ hasTexts: false });
    view.rows.release();
    return hash128(concatBytes([...view.chunksNow()]));
  }

  /**
   * Runs a query on the current state. The errors of the call are part of the outcome.
   *
   * @throws DecoraftError `Unavailable` if this replica cannot read its rows. Another one may have a result.
   */
  query(call: Call, checkAccess?: CheckAccess): Outcome {
    try {
      return { kind: 'value', value: this.queries.run(call, checkAccess) };
    } catch (thrown) {
      return this.#toFailure(call, thrown);
    }
  }

  /**
   * Like {@link query}, and calls `onChange` once, as soon as the result may have changed. An invalid or
   * refused call is not watched, nor is a query of a built-in machine, whose result almost every entry may
   * change: the caller repeats those.
   *
   * @param onChange Called while an entry is applied: must not throw or use the replica. It also identifies the
   *   viewer: pass it again for the next result, and to `live.unwatch` at the end.
   */
  watch(call: Call, onChange: () => void, checkAccess?: CheckAccess): WatchedResult {
    try {
      return this.queries.watch(call, onChange, checkAccess);
    } catch (thrown) {
      this.live.unwatch(onChange);
      return { outcome: this.#toFailure(call, thrown) };
    }
  }

  /** After a failed read, no error is a result: the user's code or an access rule may have wrapped that failure. */
  #toFailure(call: Call, thrown: unknown): Outcome {
    this.rows.assertReadable();
    return toErrorOutcome(this.codec, this.queries.explainRefusal(call, thrown));
  }

  #assertNext(index: number): void {
    if (index !== this.#applied + 1)
      throw new InvariantViolation(`entry ${index} cannot be applied after entry ${this.#applied}`);
  }

  *#run(entry: LogEntry, proposal: Proposal): PausableWork<Applied> {
    this.effects.reset();
    const { kind } = proposal;
    const { perCommand, perEntry } = this.semantics.dueWork;
    const isBackground = kind === 'advance-time' || kind === 'split.deliver' || kind === 'user-turns';
    const limit = isBackground ? perEntry : perCommand;
    // The entry that makes a group ready runs no messages yet. It moves the log time after its start, so their
    // commands would see the old time.
    const wasReady = this.features.ownership.isReady;
    if (kind !== 'advance-time' || this.#nextWorkMs <= this.#time) this.messages.noteChange();
    // A switch may replace the very code that is due.
    const mayRunDue = !this.#defersWork && kind !== 'agree-machines';
    if (mayRunDue && this.nextDueMs <= this.#time) yield* this.#runDue(limit, kind === 'advance-time');
    this.#payer = this.#principal;
    this.quotas.bill(this.#payer);
    const applied = yield* proposal.kind === 'command'
      ? this.#runBatch(proposal, entry)
      : this.#applyProposal(proposal, entry);
    this.#payer = undefined;
    this.quotas.bill(undefined);
    // If the proposal has called `viewAtEndOfEntry`, that view shows the whole entry: nothing may change after it.
    const hasEnded = this.#applied >= entry.index;
    const mayRunMessages = wasReady && !hasEnded && !this.#defersWork && !this.features.ownership.isFrozen;
    if (mayRunMessages && this.messages.nextDueMs <= this.#time) {
      yield* this.messages.runPending(limit);
      if (isBackground) yield* this.messages.runRanges();
    }
    this.#endEntry(entry.index);
    return this.effects.attachTo(applied);
  }

  #endEntry(index: number): void {
    this.#applied = index;
    this.digest.endEntry(index);
  }

  /** Does the work that is due before the entry's proposal. */
  *#runDue(limit: number, isIdle: boolean): PausableWork {
    if (this.features.ownership.isFrozen) {
      if (isIdle) yield* this.#continueUpgrades();
      return;
    }
    yield* this.#fireTimers(limit);
    if (this.entities.nextDueMs <= this.#time) yield* this.entities.fireTimers(limit);
    // In an entry with commands, a round of background work would delay those.
    if (isIdle && this.tables.nextDueMs <= this.#time) this.tables.collectGarbage();
    if (isIdle) yield* this.sweeps.runDue();
    if (isIdle && this.upgrades.nextDueMs <= this.#time) yield* this.#continueUpgrades();
    for (const feature of this.features.all) {
      if ((feature.nextDueMs ?? Infinity) <= this.#time) yield* feature.runDue?.(limit, isIdle) ?? [];
    }
    yield* this.#releaseSessions(limit);
  }

  *#continueUpgrades(): PausableWork {
    const mayHaveSwitched = yield* this.upgrades.runDue(this.visibleIndex, this.#time);
    if (mayHaveSwitched) this.messages.wakeAll();
  }

  /** Fires the due timers of single machines, at most `limit` for each. */
  *#fireTimers(limit: number): PausableWork {
    if (this.timers.nextDueMs > this.#time) return;
    for (const timer of this.timers.takeDue(this.#time, limit)) {
      yield* this.calls.step(() => this.messages.fire(timer));
      yield;
    }
  }

  /** Each command is a step. `UserCalls.step` would add a generator and a closure to each. */
  *#runBatch({ calls: batch, origin }: CommandProposal, entry: LogEntry): PausableWork<Applied> {
    const { calls } = this;
    const { acknowledged, sequence, session } = origin;
    const replies: Reply[] = [];
    while (replies.length < batch.length) {
      const { commandCount } = calls;
      const own = { session, sequence: sequence + replies.length, acknowledged };
      try {
        replies.push(this.#runCommand(batch[replies.length]!, own, entry));
        if (calls.endStep()) yield* calls.runAddedSteps();
        if (replies.length < batch.length) yield;
      } catch (thrown) {
        yield* calls.pauseIfSuspended(thrown, commandCount);
      }
    }
    const { index, outcome, term } = replies[0]!;
    return replies.length > 1 ? { index, term, outcome, replies } : { index, term, outcome };
  }

  #runCommand(call: Call, origin: CommandProposal['origin'], entry: LogEntry): Reply {
    const { index, term } = entry;
    try {
      this.#assertOwnSession(origin.session);
      this.features.ownership.assertNotFrozen();
      const { reply, session } = this.sessions.admit(origin);
      if (reply) return reply;
      const outcome = this.commands.run(call, origin.session, this.#principal);
      return this.sessions.keepReply(session, origin.sequence, { index, term, outcome });
    } catch (thrown) {
      return this.#toErrorReply(entry, thrown);
    }
  }

  *#applyProposal(proposal: Exclude<Proposal, CommandProposal>, entry: LogEntry): PausableWork<Reply> {
    try {
      this.#assertOwnSession(getSession(proposal));
      return yield* this.#execute(proposal, entry);
    } catch (thrown) {
      return this.#toErrorReply(entry, thrown);
    }
  }

  /** Repeats the checks of the leader, which may not have applied the entry that opened the session. */
  #assertOwnSession(session: SessionId | undefined): void {
    if (session !== undefined) this.features.ownership.assertReady(session);
    if (session === undefined || !this.#principal || !this.sessions.isForeign(session, this.#principal))
      return;
    throw new DecoraftError(
      'PermissionDenied',
      `another principal has opened session ${session}; connect again`,
    );
  }

  #toErrorReply({ index, term }: LogEntry, thrown: unknown): Reply {
    return { index, term, outcome: toErrorOutcome(this.codec, thrown) };
  }

  #openSession(index: number, proposal: OpenSessionProposal): Outcome {
    const earlier = this.tickets.findSession(proposal);
    if (earlier !== undefined) return { kind: 'value', value: this.codec.encode(earlier) };
    const id = toSessionId(index, proposal.isBrief && this.semantics.sessions.mayBeBrief);
    const session = this.sessions.open(id, proposal, this.#principal);
    this.tickets.record(id, proposal);
    if (isBriefSession(id)) return { kind: 'value', value: this.codec.encode(id) };
    for (const feature of this.features.all) feature.sessionOpened?.(session);
    return EMPTY_OUTCOME;
  }

  *#execute(proposal: Exclude<Proposal, CommandProposal>, entry: LogEntry): PausableWork<Reply> {
    const { index, term } = entry;
    const reply = (outcome: Outcome): Reply => ({ index, term, outcome });
    switch (proposal.kind) {
      case 'open-session':
        return reply(this.#openSession(index, proposal));
      case 'close-session':
        return reply(yield* this.#endSessions([proposal.session]));
      case 'expire-sessions':
        return reply(yield* this.#endSessions(proposal.sessions));
      case 'seal-session':
        this.sessions.seal(proposal.session);
        return reply(EMPTY_OUTCOME);
      case 'subscribe':
        return yield* this.calls.step(() =>
          this.sessions.once(proposal.origin, () =>
            reply(this.#subscribe(proposal, index as SubscriptionId)),
          ),
        );
      case 'unsubscribe':
        return this.sessions.once(proposal.origin, () => {
          const notices = this.subscriptions.remove(proposal.subscription, proposal.origin.session);
          this.effects.addNotices(notices);
          return reply(
            notices.length === 0 && this.features.ownership.hasHandedOver ? MAY_HAVE_MOVED : EMPTY_OUTCOME,
          );
        });
      case 'withdraw':
        return this.sessions.once(proposal.origin, () => reply(WITHDRAWN_OUTCOME));
      case 'events-seen':
        for (const { position, subscriptions } of proposal.places) {
          for (const id of subscriptions) this.subscriptions.acknowledge(id, position);
        }
        return reply(EMPTY_OUTCOME);
      case 'configure':
        this.limits.configure(proposal);
        this.features.settingsChanged();
        return reply(EMPTY_OUTCOME);
      case 'advance-time':
      case 'verdict':
        return reply(EMPTY_OUTCOME);
      case 'resolve-messages':
        return reply({ kind: 'value', value: this.codec.encode(this.messages.resolve(proposal)) });
      case 'user-turns':
        for (const user of proposal.users) this.quotas.beginTurn(user);
        return reply(EMPTY_OUTCOME);
      case 'hold-upgrades':
        this.machines.activations.isHeld = proposal.isHeld;
        this.machines.staged.requestReview();
        this.features.settingsChanged();
        return reply(EMPTY_OUTCOME);
      case 'agree-machines':
        yield* this.#activate(proposal, index);
        return reply(EMPTY_OUTCOME);
      default: {
        const apply = this.features.entries.get(proposal.kind)!;
        const result = (yield* this.calls.step(() => apply(proposal))) ?? NO_BYTES;
        return reply({ kind: 'value', value: 'next' in result ? yield* result : result });
      }
    }
  }

  *#activate(proposal: UpgradeMachinesProposal, index: number): PausableWork {
    const semanticsBefore = this.semantics;
    const isFirst = this.machines.activations.semanticsVersion === undefined;
    yield* this.upgrades.activate(proposal, index, this.#time);
    if (isFirst && this.semantics.founding.offsetsIndexes) this.indexOffset.found(index, this.#time);
    // The old length of a turn has decided which work waits. A restored replica would decide that with the new length.
    if (this.semantics !== semanticsBefore) this.quotas.beginAllTurns();
    this.messages.wakeAll();
  }

  #subscribe(proposal: SubscribeProposal, id: SubscriptionId): Outcome {
    try {
      const event = this.dispatcher.resolve('sub', proposal);
      const parameters = event.read(proposal.args);
      if (event.instances.keys) {
        const key = parameters[0] as string;
        this.features.ownership.assertHolds(event.machine.id, key);
        if (this.#principal) this.features.guard?.checkSubscriber(proposal, key, this.#principal);
      }
      this.effects.addNotices(this.subscriptions.subscribe(id, proposal, parameters));
      return EMPTY_OUTCOME;
    } catch (thrown) {
      return toErrorOutcome(this.codec, thrown);
    }
  }

  *#endSessions(sessions: readonly SessionId[]): PausableWork<Outcome> {
    for (const session of sessions) this.sessions.end(session);
    if (!this.#defersWork) yield* this.#releaseSessions(this.semantics.dueWork.perEntry);
    return EMPTY_OUTCOME;
  }

  /** Releases what ended sessions hold: first their subscriptions, then whatever machines hold for them. */
  *#releaseSessions(limit: number): PausableWork {
    // After a restore, entities may still arrive that hold something for an ended session.
    if (!this.features.ownership.isReady) return;
    let left = limit;
    for (let session = this.sessions.firstEnded; session && left > 0; session = this.sessions.firstEnded) {
      if (isBriefSession(session.id)) {
        this.#removeSession(session.id);
        continue;
      }
      left -= this.subscriptions.removeSession(session.id, left);
      if (left === 0) return;
      this.effects.addNotices([{ kind: 'session-over', session: session.id }]);
      if (!(yield* this.commands.endSession(session, left))) return;
      this.#removeSession(session.id);
      for (const feature of this.features.all) feature.sessionRemoved?.(session.id);
      left -= this.semantics.dueWork.perSession;
    }
  }

  #removeSession(id: SessionId): void {
    this.sessions.removeEnded(id);
    this.tickets.sessionRemoved(id);
  }
}
