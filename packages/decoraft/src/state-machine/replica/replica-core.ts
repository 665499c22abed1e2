import {
  assertInvariant,
  type CheckAccess,
  concatBytes,
  DecoraftError,
  hash128,
  NO_BYTES,
  type Principal,
} from '../../base/index.js';
import {
  type Call,
  type CommandProposal,
  getSession,
  type MachineHash,
  MAY_HAVE_MOVED,
  type Outcome,
  type Proposal,
  type Reply,
  SEMANTICS_NAME,
  type SessionId,
  type SubscribeProposal,
  type SubscriptionId,
  type UpgradeMachinesProposal,
} from '../../protocol/index.js';
import type { ValueCodec } from '../api/machine.js';
import { ReadOnlyQueryVerifier, trustQueries } from '../features/checks/read-only-check.js';
import type { ReplicaOptions } from '../replica-options.js';
import type { YieldToEventLoop } from '../state/machine-state.js';
import { PIECE_BYTES } from '../state/state-source.js';
import type { WatchedResult } from './calls/live-queries.js';
import { MachineDispatcher } from './calls/machine-dispatcher.js';
import { CommandRunner } from './calls/run-command.js';
import {
  type Applied,
  ApplyEffects,
  decodeEntry,
  EMPTY_OUTCOME,
  type LogEntry,
  toErrorOutcome,
} from './entry-result.js';
import { Subscriptions } from './events/subscriptions.js';
import type { RegisteredMachine } from './machines/registration.js';
import { Semantics } from './machines/semantics.js';
import { Pausable, type Steps } from './pausable.js';
import type { Feature, Ownership } from './seams.js';
import { type AgreedLimits, Sessions } from './sessions.js';
import { encodeHead, type ReplicaSnapshotHeader, withoutErrorTexts } from './snapshot/replica-snapshot.js';
import { ReplicaView } from './snapshot/replica-view.js';
import type { ReplicaSnapshot, SnapshotReader } from './snapshot/snapshot-stream.js';
import { Timers } from './timers.js';

/**
 * The number of due timers per machine that fire at one entry, and of items that ended sessions release
 * there. Counts, so that all replicas agree. The leader appends further entries at once for the rest. Client
 * commands do only little of this work, to keep their latency low. Part of the log's semantics: never change
 * these values.
 */
const WORK_PER_ENTRY = 500;
const WORK_PER_COMMAND = 20;
/** The cost of an ended session that holds nothing: every machine is still called. */
const WORK_PER_SESSION = 10;

/** An entry that is being applied. */
interface StartedEntry {
  readonly index: number;
  readonly work: Pausable<Applied>;
}

export interface CorePorts extends Pick<
  ConstructorParameters<typeof Subscriptions>[0],
  'backlogs' | 'codec' | 'limits'
> {
  readonly ownership: Ownership;
  /** Throws after a failure that only this node has had. */
  readonly assertHealthy: () => void;
}

const never = (): boolean => false;

/**
 * The replicated state of one group: sessions, subscriptions, timers, log time and machines. A pure function
 * of the log, without clock, network or promises. Invalid calls produce error outcomes and never throw; only
 * an entry that this build cannot decode or run does, see {@link Replica.apply}.
 */
export class ReplicaCore {
  readonly machines: MachineDispatcher;
  readonly limits: AgreedLimits;
  readonly sessions: Sessions;
  readonly subscriptions: Subscriptions;
  readonly timers: Timers;
  readonly #ports: CorePorts;
  #features: readonly Feature[] = [];
  readonly codec: ValueCodec;
  #time = 0;
  #applied = 0;
  /** Set from the start of an entry until its result is returned. */
  #started: StartedEntry | undefined;
  /** The principal of the entry being applied. */
  #principal: Principal | undefined;
  readonly effects = new ApplyEffects();
  readonly commands: CommandRunner;
  readonly #getExternalHashes: () => readonly MachineHash[];

  constructor(ports: CorePorts, options: ReplicaOptions) {
    const { getExternalHashes = () => [], verifyQueries = false } = options;
    this.#ports = ports;
    this.codec = ports.codec;
    this.#getExternalHashes = getExternalHashes;
    this.limits = ports.limits;
    this.sessions = new Sessions(ports.limits);
    this.timers = new Timers(ports.limits);
    const guard = verifyQueries ? new ReadOnlyQueryVerifier() : trustQueries;
    const bindEvents = (machine: RegisteredMachine): void => this.commands.bindEvents(machine);
    const common = { ...ports, timers: this.timers, effects: this.effects, listeners: options };
    const machines = (this.machines = new MachineDispatcher({ ...common, guard, bindEvents }));
    const subscriptions = (this.subscriptions = new Subscriptions({
      ...ports,
      activations: machines.activations,
    }));
    this.commands = new CommandRunner({ ...common, machines, subscriptions, sink: subscriptions.named });
    machines.register(SEMANTICS_NAME, new Semantics());
  }

  /** Their order is part of the log's semantics. */
  protected use(...features: readonly Feature[]): void {
    this.#features = features;
    for (const { commands } of features)
      if (commands) this.commands.handlers.set(commands.machine, commands.run);
  }

  /** Sets the log time, unless it is later already. */
  readonly advanceTime = (timeMs: number): void => void (this.#time = Math.max(this.#time, timeMs));

  /** For the last step of an entry: shows that entry as applied. */
  viewAtEndOfEntry(): ReplicaView {
    this.#applied = this.visibleIndex;
    return this.view();
  }

  get time(): number {
    return this.#time;
  }

  /**
   * The log time at which the next entry has work besides its proposal: a timer fires, or an ended session
   * releases what it holds. Infinity if there is none.
   */
  get nextDueMs(): number {
    if (this.sessions.firstEnded) return 0;
    if (this.#ports.ownership.isImporting) return Infinity;
    let dueMs = this.timers.nextDueMs;
    for (const { nextDueMs = Infinity } of this.#features) dueMs = Math.min(dueMs, nextDueMs);
    return dueMs;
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
   * proposal.
   *
   * @throws DecoraftError `SchemaMismatch` if this build cannot decode or run the entry. The entry has had no
   *   effect, and the owner must stop the replica. It must also stop after `DiskFailed` from a scratch table.
   */
  apply(entry: LogEntry): Applied;
  /**
   * Like the above, but a slow entry need not block the event loop.
   *
   * @param shouldPause Called between two commands, timers or entities. Has no influence on the result.
   * @returns `undefined` after a pause. Pass the same entry again to continue.
   */
  apply(entry: LogEntry, shouldPause: () => boolean): Applied | undefined;
  apply(entry: LogEntry, shouldPause = never): Applied | undefined {
    const applied = this.#apply(entry, shouldPause);
    this.#ports.assertHealthy();
    return applied;
  }

  #apply(entry: LogEntry, shouldPause: () => boolean): Applied | undefined {
    const { index } = entry;
    if (this.#started?.index !== index) {
      this.#assertNext(index);
      const { time, principal, proposal } = decodeEntry(entry);
      this.machines.assertAcceptable(proposal);
      if (!this.machines.prepare(proposal, shouldPause)) return undefined;
      this.#principal = principal;
      if (time > this.#time && Number.isFinite(time)) this.#time = time;
      this.#started = { index, work: new Pausable(this.#run(entry, proposal)) };
    }
    const applied = this.#started.work.resume(shouldPause);
    if (applied) this.#started = undefined;
    return applied;
  }

  /**
   * Returns a view of the whole replicated state (§7), which can be read while further entries are applied:
   * log time, sessions with cached replies, subscriptions with undelivered events, timers and machines.
   * Everything except the machines is encoded immediately; machines only as far as necessary, see
   * `StateMachine.snapshot`.
   *
   * A machine without a streaming `snapshot()` is encoded piece by piece while the view is read, and its
   * commands copy each object before its first change. If their changes are invisible, the next command
   * settles the whole rest first, unless {@link settleViews} has done so before.
   *
   * @returns A view that must be read to its end or closed.
   * @throws DecoraftError `InvalidArgument` naming machine and field if a value is not data; `Internal` if a
   *   machine's `snapshot()` throws. The replica is unchanged and can continue.
   */
  view(): ReplicaView {
    return this.#createView(this.#getHead());
  }

  #getHead(): ReplicaSnapshotHeader {
    // A snapshot covers whole entries.
    if (this.#applied < this.visibleIndex) this.#started?.work.resume(never);
    return {
      index: this.#applied,
      time: this.#time,
      sessions: [...this.sessions.all()],
      subscriptions: this.subscriptions.snapshot(),
      limits: this.limits.agreed,
      timers: this.timers.all(),
      activated: this.machines.activations.all,
      isHeld: this.machines.activations.isHeld,
      ...Object.assign({}, ...this.#features.map((feature) => feature.save?.())),
    };
  }

  #createView(header: ReplicaSnapshotHeader): ReplicaView {
    const head = encodeHead(header);
    const compared = withoutErrorTexts(header);
    const comparedHead = compared === header ? head : encodeHead(compared);
    const externalHashes = this.#getExternalHashes();
    return new ReplicaView({
      index: this.#applied,
      head,
      comparedHead,
      externalHashes,
      parts: this.machines.view(),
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
    while (!this.machines.settleSome()) await yieldToEventLoop();
  }

  /**
   * Returns a complete snapshot: the chunks of a {@link view} in one array. Equal on all replicas that have
   * applied the same log and host the same machines. Shares no memory with the replica.
   *
   * @throws DecoraftError As `ReplicaView.chunks`; `Unimplemented` if a machine's `snapshot()` is
   *   asynchronous.
   */
  snapshot(): Uint8Array {
    return concatBytes([...this.view().chunksNow()]);
  }

  /**
   * Restores a {@link snapshot} of this or another replica; the next entry to apply is the one after it.
   * Machines remain the same objects. A machine missing from the snapshot is reset to its initial state;
   * state of machines that are not registered is kept for them.
   *
   * @param snapshot Is not retained.
   * @throws DecoraftError `Corrupted` for an invalid snapshot, `InvalidArgument` if it is older than the
   *   applied state, `Unimplemented` if a machine's `restore()` is asynchronous; nothing has changed then.
   *   `Internal` if a machine's `restore()` or `restored()` throws: the replica is then only partly restored
   *   and must not be used.
   */
  restore(snapshot: Uint8Array): void {
    const reader = this.machines.createReader();
    reader.push(snapshot);
    this.#finishRestore(this.#readReplicaSnapshot(reader));
  }

  /**
   * Like {@link restore}, but reads the chunks of a {@link view}, however they are split, and supports
   * asynchronous `restore()` methods. Nothing changes until all chunks were received and validated. Apply,
   * query, register and restore nothing until the promise resolves.
   *
   * @param chunks Are not retained. If they throw, so does this method, and nothing has changed.
   * @param yieldToEventLoop Awaited after every piece of work, so that other tasks can run.
   */
  async restoreFrom(
    chunks: AsyncIterable<Uint8Array>,
    yieldToEventLoop: YieldToEventLoop = async () => {},
    { mayRewind = false } = {},
  ): Promise<void> {
    const reader = this.machines.createReader();
    for await (const chunk of chunks) {
      for (let at = 0; at < chunk.length; at += PIECE_BYTES) {
        reader.push(chunk.subarray(at, at + PIECE_BYTES));
        if (at + PIECE_BYTES <= chunk.length) await yieldToEventLoop();
      }
    }
    this.#finishRestore(mayRewind ? reader.end() : this.#readReplicaSnapshot(reader));
  }

  #readReplicaSnapshot(reader: SnapshotReader): ReplicaSnapshot {
    const snapshot = reader.end();
    if (snapshot.index >= this.#applied) return snapshot;
    throw new DecoraftError(
      'InvalidArgument',
      `the snapshot at index ${snapshot.index} is older than the applied state at index ${this.#applied}`,
    );
  }

  #finishRestore(snapshot: ReplicaSnapshot): void {
    const { index, isHeld = false, limits, sessions, subscriptions, time, timers } = snapshot;
    // Machines first: after this, nothing can fail.
    this.#ports.assertHealthy();
    this.machines.restore(snapshot);
    for (const feature of this.#features) feature.restore?.(snapshot);
    this.limits.restore(limits);
    this.machines.activations.isHeld = isHeld;
    this.sessions.restore(sessions);
    this.subscriptions.restore(subscriptions);
    this.subscriptions.localListener?.skipped(this.#applied, index);
    this.timers.restore(timers ?? []);
    this.#applied = index;
    this.#started = undefined;
    this.#time = time;
    this.machines.announceRestored();
  }

  /**
   * Returns a 128-bit hash of {@link snapshot} in hexadecimal digits: equal on all replicas at the same
   * {@link appliedIndex}. For tests, because it is as expensive as a snapshot; groups in production compare
   * {@link takeCheck}. Neither includes the texts of errors.
   */
  stateHash(): string {
    return hash128(concatBytes([...this.#createView(withoutErrorTexts(this.#getHead())).chunksNow()]));
  }

  /** Runs a query on the current state. Never throws: errors are part of the outcome. */
  query(call: Call, checkAccess?: CheckAccess): Outcome {
    try {
      return { kind: 'value', value: this.machines.query(call, checkAccess) };
    } catch (thrown) {
      return toErrorOutcome(this.codec, thrown);
    }
  }

  /**
   * Like {@link query}, and calls `onChange` once, as soon as the result may have changed. An invalid or
   * refused call is not watched, nor is a query of a built-in machine, whose result almost every entry may
   * change: the caller repeats those.
   *
   * @param onChange Called while an entry is applied: must not throw or use the replica.
   */
  watch(
    call: Call,
    onChange: () => void,
    checkAccess?: CheckAccess,
  ): WatchedResult | { readonly outcome: Outcome } {
    try {
      return this.machines.watch(call, onChange, checkAccess);
    } catch (thrown) {
      return { outcome: toErrorOutcome(this.codec, thrown) };
    }
  }

  #assertNext(index: number): void {
    assertInvariant(
      index === this.#applied + 1,
      `entry ${index} cannot be applied after entry ${this.#applied}`,
    );
  }

  *#run(entry: LogEntry, proposal: Proposal): Steps<Applied> {
    this.effects.reset();
    this.commands.begin(entry, this.#time);
    yield* this.#runDue(proposal);
    const applied = yield* proposal.kind === 'command'
      ? this.#runBatch(proposal, entry)
      : this.#applyProposal(proposal, entry);
    this.#applied = entry.index;
    return this.effects.attachTo(applied);
  }

  /** Does the work that is due before the entry's proposal. */
  *#runDue({ kind }: Proposal): Steps {
    const limit = kind === 'advance-time' || kind === 'deliver' ? WORK_PER_ENTRY : WORK_PER_COMMAND;
    if (!this.#ports.ownership.isImporting) {
      yield* this.commands.fireTimers(limit);
      for (const feature of this.#features) {
        if ((feature.nextDueMs ?? Infinity) <= this.#time)
          yield* feature.runDue?.(limit, kind === 'advance-time') ?? [];
      }
    }
    yield* this.#releaseSessions(limit);
  }

  *#runBatch({ calls, origin }: CommandProposal, entry: LogEntry): Steps<Applied> {
    const replies: Reply[] = [];
    for (const call of calls) {
      if (replies.length > 0) yield;
      const { acknowledged, sequence, session } = origin;
      replies.push(
        this.#runCommand(call, { session, sequence: sequence + replies.length, acknowledged }, entry),
      );
    }
    const { index, outcome, term } = replies[0]!;
    return replies.length > 1 ? { index, term, outcome, replies } : { index, term, outcome };
  }

  #runCommand(call: Call, origin: CommandProposal['origin'], entry: LogEntry): Reply {
    const { index, term } = entry;
    try {
      this.#assertOwnSession(origin.session);
      return this.sessions.once(origin, () => ({
        index,
        term,
        outcome: this.commands.run(call, origin.session, this.#principal),
      }));
    } catch (thrown) {
      return this.#toErrorReply(entry, thrown);
    }
  }

  *#applyProposal(proposal: Exclude<Proposal, CommandProposal>, entry: LogEntry): Steps<Reply> {
    try {
      this.#assertOwnSession(getSession(proposal));
      return yield* this.#execute(proposal, entry);
    } catch (thrown) {
      return this.#toErrorReply(entry, thrown);
    }
  }

  /** Repeats the checks of the leader, which may not have applied the entry that opened the session. */
  #assertOwnSession(session: SessionId | undefined): void {
    if (session !== undefined) this.#ports.ownership.assertReady(session);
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

  *#execute(proposal: Exclude<Proposal, CommandProposal>, entry: LogEntry): Steps<Reply> {
    const { index, term } = entry;
    const reply = (outcome: Outcome): Reply => ({ index, term, outcome });
    switch (proposal.kind) {
      case 'open-session': {
        const session = this.sessions.open(index as SessionId, proposal, this.#principal);
        for (const feature of this.#features) feature.sessionOpened?.(session);
        return reply(EMPTY_OUTCOME);
      }
      case 'close-session':
        return reply(yield* this.#endSessions([proposal.session]));
      case 'expire-sessions':
        return reply(yield* this.#endSessions(proposal.sessions));
      case 'subscribe':
        return this.sessions.once(proposal.origin, () =>
          reply(this.#subscribe(proposal, index as SubscriptionId)),
        );
      case 'unsubscribe':
        return this.sessions.once(proposal.origin, () => {
          const notices = this.subscriptions.remove(proposal.subscription, proposal.origin.session);
          this.effects.addNotices(notices);
          return reply(
            notices.length === 0 && this.#ports.ownership.children.length > 0
              ? MAY_HAVE_MOVED
              : EMPTY_OUTCOME,
          );
        });
      case 'events-seen':
        for (const { position, subscriptions } of proposal.places) {
          for (const id of subscriptions) this.subscriptions.acknowledge(id, position);
        }
        return reply(EMPTY_OUTCOME);
      case 'configure':
        this.limits.configure(proposal);
        for (const feature of this.#features) feature.settingsChanged?.();
        return reply(EMPTY_OUTCOME);
      case 'advance-time':
        return reply(EMPTY_OUTCOME);
      case 'hold-upgrades':
        this.machines.activations.isHeld = proposal.isHeld;
        for (const feature of this.#features) feature.settingsChanged?.();
        return reply(EMPTY_OUTCOME);
      case 'agree-machines':
        this.#activate(proposal, index);
        return reply(EMPTY_OUTCOME);
      default: {
        const { entries } = this.#features.find((one) => one.entries?.[proposal.kind])!;
        const apply = entries![proposal.kind] as (own: Proposal) => Uint8Array | undefined;
        return reply({ kind: 'value', value: apply(proposal) ?? NO_BYTES });
      }
    }
  }

  /** Activates other tables, and ends the subscriptions whose clients would not understand their events. */
  #activate(proposal: UpgradeMachinesProposal, index: number): void {
    const { activations } = this.machines;
    const tables = proposal.machines.flatMap(({ machine }) => activations.of(machine) ?? []);
    this.effects.addEffects(this.machines.activate(proposal, index));
    for (const before of tables) this.effects.addNotices(this.subscriptions.endMismatched(before));
    for (const feature of this.#features) feature.settingsChanged?.();
  }

  #subscribe(proposal: SubscribeProposal, id: SubscriptionId): Outcome {
    try {
      const event = this.machines.resolve('sub', proposal);
      const parameters = event.read(proposal.args);
      event.instances.keys?.assertHolds(parameters[0] as string);
      this.subscriptions.subscribe(id, proposal, parameters);
      return EMPTY_OUTCOME;
    } catch (thrown) {
      return toErrorOutcome(this.codec, thrown);
    }
  }

  *#endSessions(sessions: readonly SessionId[]): Steps<Outcome> {
    for (const session of sessions) this.sessions.end(session);
    yield* this.#releaseSessions(WORK_PER_ENTRY);
    return EMPTY_OUTCOME;
  }

  /** Releases what ended sessions hold: first their subscriptions, then whatever machines hold for them. */
  *#releaseSessions(limit: number): Steps {
    let left = limit;
    for (let session = this.sessions.firstEnded; session && left > 0; session = this.sessions.firstEnded) {
      left -= this.subscriptions.removeSession(session.id, left);
      if (left === 0) return;
      this.effects.addNotices([{ kind: 'session-over', session: session.id }]);
      // The parent of an importing group has called the entities, and sends their changes.
      if (!this.#ports.ownership.isImporting && !(yield* this.commands.endSession(session, left))) return;
      this.sessions.removeEnded();
      for (const feature of this.#features) feature.sessionRemoved?.(session.id);
      left -= WORK_PER_SESSION;
    }
  }
}
