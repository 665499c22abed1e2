import {
  type CheckAccess,
  concatBytes,
  DecoraftError,
  hash128,
  InvariantViolation,
  leaveRealm,
  type RowDatabase,
} from '../../base/index.js';
import {
  type Call,
  type CommandProposal,
  getSession,
  type Outcome,
  type Proposal,
  type Reply,
  type SessionId,
} from '../../protocol/index.js';
import type { YieldToEventLoop } from '../fields/machine-state.js';
import { PIECE_BYTES } from '../fields/state-source.js';
import type { WatchedResult } from '../live/live-results.js';
import { type Applied, decodeEntry, type LogEntry, toErrorOutcome } from '../entry/entry-result.js';
import { Pausable, type PausableWork } from '../entry/pausable.js';
import type { ReplicaView } from '../snapshot/replica-view.js';
import { createMissingFeatureError, isOfFeature } from '../sections/sections.js';
import type { ReplicaSnapshot, SnapshotReader } from '../snapshot/snapshot-stream.js';
import { getNextWorkMs, runDue } from './due-work.js';
import { executeProposal } from './proposals.js';
import { type CoreOptions, ReplicaState, type StartedEntry } from './replica-state.js';
import { beginRestore, createView, installSnapshot } from './save-restore.js';

interface RestoreOptions {
  /** The opened files of the snapshot, if its chunks do not include the rows. The replica closes them. */
  readonly checkpoint?: RowDatabase | undefined;
  /** Accepts a snapshot that is older than the state. */
  readonly mayRewind?: boolean;
}

const never = (): boolean => false;

/**
 * Applies entries to the state of one group, and is the entry point for its queries and snapshots. The state is
 * a pure function of the log, without clock, network or promises. An invalid call has an error as its outcome.
 * Only an entry that this build cannot decode or run throws.
 */
export class ReplicaCore<Options extends CoreOptions = CoreOptions> extends ReplicaState<Options> {
  /**
   * The log time at which the next entry has work besides its proposal: a timer fires, or an ended session
   * releases what it holds. Infinity if there is none.
   */
  get nextDueMs(): number {
    const { isFrozen, isReady } = this.features.ownership;
    if (!isReady) return Infinity;
    if (isFrozen) return this.upgrades.nextDueMs;
    return Math.min(getNextWorkMs(this), this.messageRunner.nextDueMs);
  }

  /** Skips an entry that belongs to Raft itself. */
  skip(index: number): void {
    this.#assertNext(index);
    this.appliedIndex = index;
  }

  /**
   * Applies the next entry: first a limited number of due timers and ended sessions, then its proposal, then
   * messages. If the leader has marked the entry with `defersWork`, only its proposal runs.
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
      const { work } = this.started?.index === entry.index ? this.started : this.#start(entry);
      this.quotas.bill(this.payer);
      const applied = work.resume(() => this.calls.isSuspended || shouldPause());
      this.quotas.bill(undefined);
      if (this.pins.failure) throw this.pins.failure;
      if (applied) this.started = undefined;
      return applied;
    } finally {
      // Throw any disk error here, because the user's command may have caught it.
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
    this.principal = principal;
    this.defersWork = defersWork;
    this.advanceTime(time);
    this.cursorKey.maybeCreate(seed);
    this.calls.beginEntry(index);
    this.commands.begin(entry, this.time, seed);
    this.started = { index, work: new Pausable(this.#run(entry, proposal)) };
    return this.started;
  }

  /**
   * Returns a view of the whole replicated state (Raft §7), which can be read while further entries are applied:
   * log time, sessions with cached replies, subscriptions with undelivered events, timers and machines.
   * The head is encoded immediately.
   *
   * Machines are encoded gradually while the view is read, so commands copy each object before its first
   * change. That is impossible for a machine whose changes cannot be observed. Its next command first encodes
   * or copies the whole rest, unless {@link settleViews} has done so before.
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
    // A snapshot covers whole entries, so finish a paused entry first.
    if (this.appliedIndex < this.visibleIndex && !this.started?.work.resume(() => this.calls.isSuspended))
      throw new DecoraftError(
        'Cancelled',
        `a call of entry ${this.visibleIndex} is not decided yet; retry later`,
      );
    return createView(this, { hasTexts });
  }

  /**
   * Gradually encodes or copies, for the open views, the machines whose changes cannot be observed. Otherwise
   * their next command does all of that at once. Await this before applying the next entry if a blocked event
   * loop is worse than slower commands.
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
    const reading = beginRestore(this);
    try {
      reading.reader.push(snapshot);
      installSnapshot(this, this.#readReplicaSnapshot(reading.reader), reading);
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
    const reading = beginRestore(this, checkpoint);
    const { reader, rows } = reading;
    try {
      for await (const chunk of chunks) {
        for (let at = 0; at < chunk.length; at += PIECE_BYTES) {
          reader.push(chunk.subarray(at, at + PIECE_BYTES));
          if (at + PIECE_BYTES <= chunk.length) await yieldToEventLoop();
        }
        await rows.drain();
      }
      installSnapshot(this, mayRewind ? reader.end() : this.#readReplicaSnapshot(reader), reading);
    } finally {
      rows.close();
    }
  }

  #readReplicaSnapshot(reader: SnapshotReader): ReplicaSnapshot {
    const snapshot = reader.end();
    if (snapshot.index >= this.appliedIndex) return snapshot;
    throw new DecoraftError(
      'InvalidArgument',
      `the snapshot at index ${snapshot.index} is older than the applied state at index ${this.appliedIndex}`,
    );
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
   * @throws DecoraftError `Unavailable` if this replica cannot read its rows. Another replica may have a result.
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

  /** Throws instead if a read of rows has failed: `thrown` may be that failure, wrapped by user code or a rule. */
  #toFailure(call: Call, thrown: unknown): Outcome {
    this.rows.assertReadable();
    return toErrorOutcome(this.codec, this.queries.explainRefusal(call, thrown));
  }

  #assertNext(index: number): void {
    if (index !== this.appliedIndex + 1)
      throw new InvariantViolation(`entry ${index} cannot be applied after entry ${this.appliedIndex}`);
  }

  *#run(entry: LogEntry, proposal: Proposal): PausableWork<Applied> {
    this.effects.reset();
    const { kind } = proposal;
    const { perCommand, perEntry } = this.semantics.dueWork;
    const isBackground = kind === 'advance-time' || kind === 'split.deliver' || kind === 'user-turns';
    const limit = isBackground ? perEntry : perCommand;
    // The entry that makes a group ready runs no messages. Its proposal moves the log time, but the commands
    // of its messages would still see the time from the start of the entry.
    const wasReady = this.features.ownership.isReady;
    if (kind !== 'advance-time' || getNextWorkMs(this) <= this.time) this.messages.noteChange();
    // Run no due work before a switch of releases, which may replace the code that is due.
    const mayRunDue = !this.defersWork && kind !== 'agree-machines';
    if (mayRunDue && this.nextDueMs <= this.time) yield* runDue(this, limit, kind === 'advance-time');
    this.payer = this.principal;
    this.quotas.bill(this.payer);
    const applied = yield* proposal.kind === 'command'
      ? this.#runBatch(proposal, entry)
      : this.#runProposal(proposal, entry);
    this.payer = undefined;
    this.quotas.bill(undefined);
    // If the proposal has called `viewAtEndOfEntry`, that view shows the whole entry: nothing may change after it.
    const hasEnded = this.appliedIndex >= entry.index;
    const mayRunMessages = wasReady && !hasEnded && !this.defersWork && !this.features.ownership.isFrozen;
    if (mayRunMessages && this.messageRunner.nextDueMs <= this.time) {
      yield* this.messageRunner.runPending(limit);
      if (isBackground) yield* this.messageRunner.runRanges();
    }
    this.#endEntry(entry.index);
    return this.effects.attachTo(applied);
  }

  #endEntry(index: number): void {
    this.appliedIndex = index;
    this.digest.endEntry(index);
  }

  /** Runs each command as one step. Inlines `UserCalls.step`, to save a generator and a closure per command. */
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
      const outcome = this.commands.run(call, origin.session, this.principal);
      return this.sessions.keepReply(session, origin.sequence, { index, term, outcome });
    } catch (thrown) {
      return this.#toErrorReply(entry, thrown);
    }
  }

  *#runProposal(proposal: Exclude<Proposal, CommandProposal>, entry: LogEntry): PausableWork<Reply> {
    leaveRealm();
    try {
      this.#assertOwnSession(getSession(proposal));
      return yield* executeProposal(this, proposal, entry);
    } catch (thrown) {
      return this.#toErrorReply(entry, thrown);
    }
  }

  /** Checks the session again: the leader may have checked it before applying the entry that opened it. */
  #assertOwnSession(session: SessionId | undefined): void {
    if (session !== undefined) this.features.ownership.assertReady(session);
    if (session === undefined || !this.principal || !this.sessions.isForeign(session, this.principal)) return;
    throw new DecoraftError(
      'PermissionDenied',
      `another principal has opened session ${session}; connect again`,
    );
  }

  #toErrorReply({ index, term }: LogEntry, thrown: unknown): Reply {
    return { index, term, outcome: toErrorOutcome(this.codec, thrown) };
  }
}
