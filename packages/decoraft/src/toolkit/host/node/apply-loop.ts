import { type Clock, leaveRealm, unreachable } from '../../base/index.js';
import type { MachineDefinition } from '../../protocol/index.js';
import type { Configuration, Entry, Index, LogStore, Raft, SnapshotMetadata } from '../../raft/index.js';
import {
  type DeliveryNotice,
  describeUpgrade,
  type Effect,
  holdRealm,
  toActivatedOperations,
} from '../../state-machine/index.js';
import type { GroupState, YieldToEventLoop } from '../common/group-state.js';
import type { Containment } from '../containment/containment.js';
import type { Verification } from '../verification/verification.js';
import type { EventDelivery } from './event-delivery.js';
import type { LinearizableReads } from './linearizable-reads.js';
import type { PendingProposals } from './pending-proposals.js';

/**
 * Milliseconds of applying entries before the event loop may handle heartbeats, votes and requests. A
 * replay at startup, or a backlog after a pause, may take many seconds. Far below an election timeout.
 */
const TURN_MS = 5;
const MAX_TURN_MS = 50;
/** The size of the entries that are read back from the log at once. */
const READ_BYTES = 2 ** 20;

/** Notified by the apply loop, in the order of the log. */
export interface ApplyListener {
  configurationApplied(configuration: Configuration): void;
  /** Handles the side effects of an entry, before any later entry is applied. */
  handleEffects(effects: readonly Effect[]): void;
  /** Entries have been applied. See `SnapshotScheduler.applied`. */
  entriesApplied(bytes: number, batchedCommands: number, durationMs: number): void;
  /** Called before restoring another server's snapshot. Resolves only when no view of the state is open. */
  beforeRestore(): Promise<void>;
  /** Entries were applied outside of the ready loop, so the followers still need the new applied index. */
  caughtUp(): void;
  /** Entries that still wait were reported to the Raft core as applied: see {@link ApplyLoop.tick}. */
  passedAhead(): void;
  fail(error: unknown): void;
}

export interface ApplyLoopOptions {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly raft: Pick<Raft, 'applied' | 'replicatedIndex'>;
  readonly log: LogStore;
  readonly group: GroupState;
  readonly proposals: Pick<PendingProposals, 'coveredBySnapshot' | 'settle'>;
  readonly reads: Pick<LinearizableReads, 'advance'>;
  readonly events: Pick<EventDelivery, 'announce'>;
  readonly containment: Pick<Containment, 'applied' | 'mayApply' | 'read'>;
  readonly verification: Pick<Verification, 'applied' | 'hasDiverged' | 'isConfirmed' | 'read' | 'restored'>;
  readonly hasLeader: () => boolean;
  readonly listener: ApplyListener;
  readonly yieldToEventLoop: YieldToEventLoop;
  readonly soon: (callback: () => void) => void;
}

type Work =
  | { readonly kind: 'entries'; readonly entries: readonly Entry[] }
  /** The entries after the state, up to `last`, which are only in the log. */
  | { readonly kind: 'backlog'; readonly last: Index }
  | { readonly kind: 'snapshot'; readonly metadata: SnapshotMetadata };

/** The totals of the entries that were applied without a break. The work that follows an entry is done once for all. */
interface Pass {
  count: number;
  bytes: number;
  /** The commands beyond the first of each entry. */
  batchedCommands: number;
  hasConfiguration: boolean;
  readonly notices: DeliveryNotice[];
  durationMs: number;
}

/**
 * Applies committed entries to the state, each once and in order, whatever the role of this server. It is the
 * only place that resolves pending proposals.
 *
 * Entries are applied synchronously, with these exceptions. During a restore or `GroupState.settleViews`,
 * they wait without blocking the event loop. After a *turn* of at most {@link MAX_TURN_MS}, the loop yields
 * to the event loop, and then applies the remaining entries, or the rest of an entry that has paused.
 *
 * An entry also waits until `Containment` allows it: on a follower, until the leader has applied it. A
 * replica that has diverged applies no entry until a snapshot replaces its state.
 */
export class ApplyLoop {
  readonly #options: ApplyLoopOptions;
  readonly #queue: Work[] = [];
  #isBusy = false;
  #turnEndsMs = 0;
  /** The time spent on the first queued entry before its pauses. */
  #entryMs = 0;
  /** The time spent since the last report to the listener. */
  #unreportedMs = 0;
  /** Set while the first queued entry has paused, see `Replica.apply`. */
  #paused: PromiseWithResolvers<void> | undefined;
  /** Whether the first queued entry waits for `Containment`. */
  #isWaiting = false;
  #isResuming = false;
  /** The applied index at the last tick, if an entry was waiting then. */
  #waitedAfter: number | undefined;
  /** The last index that the core counts as applied. */
  #reportedIndex = 0;
  #isClosing = false;
  #isStopped = false;
  #restoring: PromiseWithResolvers<void> | undefined;

  constructor(options: ApplyLoopOptions) {
    this.#options = options;
  }

  /** Whether the state is valid, and no entry or snapshot is queued or in progress. */
  get isIdle(): boolean {
    return (
      !this.#isBusy && !this.#isStopped && this.#queue.length === 0 && !this.#options.verification.hasDiverged
    );
  }

  apply(entries: readonly Entry[]): void {
    if (entries.length > 0) {
      this.#options.containment.read(entries);
      this.#options.verification.read(entries);
      this.#add({ kind: 'entries', entries });
    } else if (this.#isWaiting) this.#applyQueued();
  }

  /** Tries a waiting entry again, but lets the ready loop run first. */
  resumeSoon(): void {
    if (!this.#isWaiting || this.#isResuming) return;
    this.#isResuming = true;
    this.#options.soon(this.#resume);
  }

  readonly #resume = (): void => {
    this.#isResuming = false;
    try {
      if (this.#isWaiting) this.#applyQueued();
    } catch (error) {
      this.#options.listener.fail(error);
    }
  };

  /**
   * Must be called on every tick. If an entry has waited for a whole tick, reports the queued entries to the
   * Raft core as applied. Otherwise the wait might never end: the core limits the unapplied bytes that it
   * hands out, so it may withhold the later entry that fails the waiting call. It also does not campaign
   * while a committed change of members is unapplied.
   */
  tick(): void {
    const waitsAfter = this.#isWaiting ? this.#options.group.appliedIndex : undefined;
    if (waitsAfter !== undefined && waitsAfter === this.#waitedAfter) this.#passAhead();
    this.#waitedAfter = waitsAfter;
  }

  #passAhead(): void {
    const { group, listener, verification } = this.#options;
    const before = this.#reportedIndex;
    for (const work of this.#queue) {
      if (work.kind !== 'entries' || work.entries.at(-1)!.index <= before) continue;
      for (const entry of work.entries) group.noteAddresses(entry);
      this.#report(work.entries.at(-1)!.index);
    }
    // A divergence may last for hours, so its entries must not stay in memory.
    if (verification.hasDiverged && this.#queue.every(({ kind }) => kind !== 'snapshot'))
      this.#queue.splice(0, Infinity, { kind: 'backlog', last: this.#reportedIndex as Index });
    if (this.#reportedIndex > before) listener.passedAhead();
  }

  /** Makes the configuration entries up to `index` take effect in the core. */
  #report(index: Index): void {
    if (index <= this.#reportedIndex) return;
    this.#reportedIndex = index;
    this.#options.raft.applied(index);
  }

  /** Replaces the state with a snapshot from another server that the log has installed (§7). */
  restore(metadata: SnapshotMetadata): void {
    this.#add({ kind: 'snapshot', metadata });
  }

  /** Like {@link restore}, but ahead of all queued work: for a snapshot that replaces a diverged state. */
  replaceState(metadata: SnapshotMetadata): void {
    this.#queue.unshift({ kind: 'snapshot', metadata });
    this.#applyQueued();
  }

  /**
   * Stops applying entries, so that a last snapshot before shutdown covers all that has run. Takes effect
   * once `Verification` has confirmed the state.
   */
  finish(): void {
    this.#isClosing = true;
  }

  /** Resolves when the state may be read again after a restore; `undefined` if none is in progress. */
  whenRestored(): Promise<void> | undefined {
    return this.#restoring && this.#untilRestored();
  }

  async #untilRestored(): Promise<void> {
    while (this.#restoring) await this.#restoring.promise;
  }

  /**
   * Resolves when the paused entry has been applied, before the next one begins; `undefined` if none has
   * paused. Await this before taking a view of the state, which would otherwise finish the entry in one
   * blocking step.
   */
  whenBetweenEntries(): Promise<void> | undefined {
    return this.#paused?.promise;
  }

  stop(): void {
    this.#isStopped = true;
    this.#queue.length = 0;
    this.#endPause();
  }

  /** Also ends the turn, so that the callers of {@link whenBetweenEntries} continue before the next entry. */
  #endPause(): void {
    if (!this.#paused) return;
    this.#paused.resolve();
    this.#paused = undefined;
    this.#entryMs = 0;
    this.#turnEndsMs = -Infinity;
  }

  #add(work: Work): void {
    this.#queue.push(work);
    this.#applyQueued();
  }

  #applyQueued(waitedMs = 0): void {
    this.#beginTurn(waitedMs);
    while (!this.#isBusy && !this.#isStopped) {
      const work = this.#queue.shift();
      if (!work) return;
      this.#isWaiting = false;
      const pending = this.#perform(work);
      if (pending) void this.#continueAfter(pending);
      else if (this.#isWaiting && !this.#skipToSnapshot()) return this.#beginWait();
      else if (this.#queue.length > 0 && this.#hasTurnEnded())
        void this.#continueAfter(this.#options.yieldToEventLoop());
    }
  }

  /** Drops the entries before a queued snapshot, because they might wait forever. False if none is queued. */
  #skipToSnapshot(): boolean {
    const at = this.#queue.findIndex(({ kind }) => kind === 'snapshot');
    if (at < 0) return false;
    this.#queue.splice(0, at);
    this.#isWaiting = false;
    return true;
  }

  /** Skips the delay of {@link tick} if the state has diverged, or if only an election can end the wait. */
  #beginWait(): void {
    if (!this.#options.hasLeader() || this.#options.verification.hasDiverged) this.#passAhead();
  }

  /** Starts a time slice. It grows with `waitedMs`, so that new requests cannot starve committed entries. */
  #beginTurn(waitedMs = 0): void {
    this.#turnEndsMs = this.#options.clock.monotonicMs() + Math.min(Math.max(TURN_MS, waitedMs), MAX_TURN_MS);
  }

  readonly #hasTurnEnded = (): boolean => this.#options.clock.monotonicMs() >= this.#turnEndsMs;

  async #continueAfter(pending: Promise<void>): Promise<void> {
    const { clock } = this.#options;
    const sinceMs = clock.monotonicMs();
    this.#isBusy = true;
    try {
      await pending;
      this.#isBusy = false;
      this.#applyQueued(clock.monotonicMs() - sinceMs);
      if (this.#queue.length === 0) this.#options.listener.caughtUp();
    } catch (error) {
      this.#options.listener.fail(error);
    }
  }

  #perform(work: Work): Promise<void> | undefined {
    const { group, verification } = this.#options;
    switch (work.kind) {
      case 'entries':
        if (group.needsSettling && !this.#paused && !verification.hasDiverged)
          return this.#applySettled(work.entries);
        this.#apply(work.entries);
        return undefined;
      case 'backlog':
        this.#readBacklog(work.last);
        return undefined;
      case 'snapshot':
        return this.#restore(work.metadata);
      default:
        return unreachable(work);
    }
  }

  /** Puts the next entries of a backlog at the front of the queue. */
  #readBacklog(last: Index): void {
    const { group, log, verification } = this.#options;
    const first = (group.appliedIndex + 1) as Index;
    if (first > last) return;
    this.#queue.unshift({ kind: 'backlog', last });
    // If the log lacks the entries, a snapshot has replaced them, and will be queued when it is durable.
    this.#isWaiting = verification.hasDiverged || first < log.firstIndex();
    if (!this.#isWaiting)
      this.#queue.unshift({ kind: 'entries', entries: log.entries(first, (last + 1) as Index, READ_BYTES) });
  }

  #mayApply(entry: Entry): boolean {
    const { containment, verification } = this.#options;
    const hasFinished = this.#isClosing && !this.#paused && verification.isConfirmed;
    return !hasFinished && !verification.hasDiverged && containment.mayApply(entry);
  }

  async #applySettled(entries: readonly Entry[]): Promise<void> {
    const { yieldToEventLoop, group } = this.#options;
    await group.settleViews(yieldToEventLoop);
    this.#beginTurn();
    this.#apply(entries);
  }

  /** Applies entries until the time slice ends, but at least one command. Puts the rest back in the queue. */
  #apply(entries: readonly Entry[]): void {
    const { containment, events, group, listener, log, raft, reads } = this.#options;
    const pass = holdRealm(() => this.#runPass(entries));
    if (this.#isStopped) return;
    // The time of a call that had a fault does not count towards the next snapshot: a replay skips that call.
    if (!group.replica.calls.isSuspended) this.#unreportedMs += pass.durationMs;
    if (pass.count < entries.length)
      this.#queue.unshift({ kind: 'entries', entries: entries.slice(pass.count) });
    const last = entries[pass.count - 1];
    if (!last) return;
    containment.applied(last.index);
    this.#report(last.index);
    log.release?.(Math.min(last.index, raft.replicatedIndex) as Index);
    if (pass.hasConfiguration) listener.configurationApplied(group.configuration);
    reads.advance(last.index);
    if (pass.notices.length > 0) events.announce(pass.notices);
    listener.entriesApplied(pass.bytes, pass.batchedCommands, this.#unreportedMs);
    this.#unreportedMs = 0;
  }

  #runPass(entries: readonly Entry[]): Pass {
    const { clock, group, listener, proposals, verification } = this.#options;
    const pass: Pass = {
      count: 0,
      bytes: 0,
      batchedCommands: 0,
      hasConfiguration: false,
      notices: [],
      durationMs: 0,
    };
    const startMs = clock.monotonicMs();
    let entryStartMs = startMs - this.#entryMs;
    let nowMs = startMs;
    for (const entry of entries) {
      if (this.#isStopped) break;
      this.#isWaiting = !this.#mayApply(entry);
      if (this.#isWaiting) break;
      const applied = group.apply(entry, this.#hasTurnEnded);
      nowMs = clock.monotonicMs();
      if (!applied) {
        if (!this.#isStopped) this.#pause(nowMs - entryStartMs);
        break;
      }
      this.#endPause();
      pass.count += 1;
      pass.bytes += entry.data.length;
      pass.batchedCommands += (applied.replies?.length ?? 1) - 1;
      pass.hasConfiguration ||= entry.kind === 'configuration';
      verification.applied();
      proposals.settle(entry.index, entry.term, applied, nowMs - entryStartMs);
      entryStartMs = nowMs;
      if (applied.notices) pass.notices.push(...applied.notices);
      if (applied.effects) {
        leaveRealm();
        listener.handleEffects(applied.effects);
        // If this entry has opened a view of the state, stop here, so that `settleViews` runs before the next.
        if (group.needsSettling) break;
      }
      if (nowMs >= this.#turnEndsMs) break;
    }
    pass.durationMs = nowMs - startMs;
    return pass;
  }

  /** @param entryMs The time that the paused entry has taken so far. */
  #pause(entryMs: number): void {
    this.#isWaiting = this.#options.group.replica.calls.isSuspended;
    this.#paused ??= Promise.withResolvers();
    this.#entryMs = entryMs;
  }

  async #restore({ index }: SnapshotMetadata): Promise<void> {
    const { containment, group, listener, log, proposals, reads, verification, yieldToEventLoop } =
      this.#options;
    this.#restoring = Promise.withResolvers();
    try {
      this.#endPause();
      await listener.beforeRestore();
      const before = group.replica.machines.activations.all;
      const stored = await log.readSnapshot();
      try {
        // A newer snapshot has been installed since; its restore is already in the queue.
        if (stored?.index !== index || this.#isStopped) return;
        await group.restore(stored, yieldToEventLoop);
      } finally {
        await stored?.close();
      }
      if (this.#isStopped) return;
      containment.applied(index);
      this.#report(index);
      proposals.coveredBySnapshot(index);
      verification.restored();
      reads.advance(index);
      listener.configurationApplied(group.configuration);
      listener.handleEffects(findUpgrades(before, group.replica.machines.activations.all, index));
      listener.entriesApplied(0, 0, 0);
    } finally {
      const restored = this.#restoring;
      this.#restoring = undefined;
      restored.resolve();
    }
  }
}

/** Returns the upgrades whose entries the snapshot at `index` has replaced. */
function findUpgrades(
  before: readonly MachineDefinition[],
  after: readonly MachineDefinition[],
  index: number,
): readonly Effect[] {
  return after.flatMap((definition): Effect[] => {
    const { machine, table, version } = definition;
    const old = before.find((other) => other.machine === machine);
    if (old?.version === version && old.table === table) return [];
    return [describeUpgrade(old && toActivatedOperations(old), toActivatedOperations(definition), index)];
  });
}
