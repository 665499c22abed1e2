import { DecoraftError } from '../../base/index.js';
import { toErrorOutcome } from '../entry/entry-result.js';
import type { PausableWork } from '../entry/pausable.js';
import type { Timer } from '../timers/timers.js';
import { isMet } from './capacity.js';
import { isRange, type Message, type RangeMessage } from '../entry/delivery.js';
import type { Mailbox } from './mailboxes.js';
import type { MessageGroup, Messages } from './messages.js';
import { Attempts } from './attempts.js';

/** Chooses the stored messages that run in an entry: due timers, then waiting and ready mailboxes, then ranges. */
export class MessageRunner {
  readonly #core: MessageGroup;
  readonly #messages: Messages;
  readonly #attempts: Attempts;
  /** Whether the last entry has reached its limit of runs. Not replicated: only {@link nextDueMs} reads it. */
  #isBehind = false;

  constructor(core: MessageGroup, messages: Messages) {
    this.#core = core;
    this.#messages = messages;
    this.#attempts = new Attempts(core, messages);
  }

  /**
   * Runs a timer that is due. Most timers succeed at once and never enter a mailbox.
   *
   * @param key The entity that owns the timer, unless a single machine does.
   */
  fire(timer: Timer, key?: string): void {
    const { mailboxes } = this.#messages.state;
    const message = this.#toMessage(timer, key);
    const { calls, quotas } = this.#core;
    const mayRunNow =
      calls.verdictCount === 0 &&
      !mailboxes.hasEarlierTimer(message) &&
      quotas.mayRun(timer.principal, 'calls');
    const failure = mayRunNow ? this.#attempts.attempt(message) : undefined;
    if (mayRunNow && !failure) return;
    // The arguments are copied, because they may be a view of a much larger buffer.
    const mailbox = mailboxes.add(
      this.#messages.createLetter({ ...message, args: new Uint8Array(message.args) }),
    );
    if (failure) this.#attempts.handleFailure(mailbox, failure);
  }

  /**
   * The log time at which {@link runPending} has work. For a time in the past, the leader appends an entry at once.
   * For the present time, it waits until its next tick, which slows down an endless chain.
   */
  get nextDueMs(): number {
    const { checkedCount, mailboxes, recheckMs } = this.#messages.state;
    if (this.#findNextRange()) return 0;
    if (mailboxes.ready.size === 0 && checkedCount >= mailboxes.waiting.size) return recheckMs;
    return this.#isBehind ? 0 : this.#core.time;
  }

  /**
   * Runs messages and due timers at the end of an entry: first from waiting mailboxes, then from ready ones.
   *
   * @param limit The most runs for each kind of mailbox. Messages that the entry adds raise it for ready mailboxes.
   */
  *runPending(limit: number): PausableWork {
    const { addedCount } = this.#messages;
    this.#isBehind = false;
    if (this.#messages.state.recheckMs <= this.#core.time) {
      this.#messages.state.recheckMs = Infinity;
      this.#messages.noteChange();
    }
    if (this.#messages.state.mailboxes.waiting.size > 0) yield* this.#runWaiting(limit);
    yield* this.#runReady(
      Math.min(
        limit + this.#core.semantics.messages.runsPerAdded * addedCount,
        this.#core.semantics.messages.maxRuns,
      ),
    );
  }

  *#runReady(limit: number): PausableWork {
    const { mailboxes } = this.#messages.state;
    const { calls } = this.#core;
    const { verdictCount } = calls;
    const lastIdBefore = this.#messages.state.lastId;
    let left = limit;
    // A chain of messages pauses until the next entry after `hopsPerEntry` hops. Stop if only such chains are left.
    let skippedInARow = 0;
    for (; left > 0 && skippedInARow < mailboxes.ready.size; left--) {
      yield;
      const mailbox = mailboxes.ready.first;
      if (!mailbox || calls.verdictCount > verdictCount) break;
      const { id, message } = mailbox.first;
      const isNew = id > lastIdBefore;
      if (isNew && message.hops % this.#core.semantics.messages.hopsPerEntry === 0) {
        skippedInARow += 1;
        mailboxes.requeue(mailbox);
      } else {
        skippedInARow = 0;
        yield* calls.step(() => this.#runFirst(mailbox));
      }
    }
    this.#isBehind ||= left === 0;
  }

  /** Advances ranges (`sendEach` messages) within one entry's budget, and runs the commands that they send. */
  *runRanges(): PausableWork {
    const { calls, quotas, semantics } = this.#core;
    const { verdictCount } = calls;
    let budget: number = semantics.ranges.roundBudget;
    while (budget > 0) {
      const mailbox = this.#findNextRange();
      if (!mailbox) return;
      this.#messages.state.mailboxes.ranges.endTurn(mailbox);
      const { principal } = mailbox.first.message;
      const { cost, receivers } = quotas.runDeferred(principal, 'calls', () => this.#stepRange(mailbox));
      budget -= cost;
      // Run the step's commands before the next step, so that any ranges that they send go ahead of this range.
      for (const receiver of receivers) {
        yield;
        if (receiver.place?.kind === 'ready') yield* calls.step(() => this.#runFirst(receiver));
        if (calls.verdictCount > verdictCount) return;
      }
    }
  }

  #findNextRange(): Mailbox | undefined {
    const { ranges } = this.#messages.state.mailboxes;
    if (ranges.isEmpty || !this.#core.features.ownership.isReady) return undefined;
    return ranges.findNext(({ message }) => this.#core.quotas.mayRun(message.principal, 'calls'));
  }

  /** Advances the first range in a mailbox by one step, or stops it. Returns the mailboxes of the messages it sent. */
  #stepRange(mailbox: Mailbox): { readonly cost: number; readonly receivers: readonly Mailbox[] } {
    const { mailboxes } = this.#messages.state;
    const message = mailbox.first.message as RangeMessage;
    const error = this.#messages.ranges.findError(message);
    const obstacle = this.#messages.ranges.findObstacle(message);
    this.#messages.noteChange();
    if (this.#core.features.pausedMachines.has(message.machine)) {
      mailboxes.pause(mailbox);
    } else if (error) {
      this.#failRange(mailbox, error);
    } else if (obstacle !== undefined) {
      // Ranges usually wait here only to limit their pace, so the node does not log this wait.
      mailbox.reason = { code: 'Overloaded', message: obstacle };
      mailboxes.wait(mailbox, { kind: 'step', sinceMs: this.#core.time });
      this.#requestQuotas(message);
    } else {
      const { cost, messages, rest } = this.#messages.ranges.takeStep(message);
      if (rest) mailboxes.advance(mailbox, rest);
      else mailboxes.shift(mailbox);
      return { cost, receivers: messages.map((each) => mailboxes.add(this.#messages.createLetter(each))) };
    }
    return { cost: 1, receivers: [] };
  }

  /** If a full quota has stopped a range, requests a `user-turns` entry, which has the user's current quotas. */
  #requestQuotas(message: RangeMessage): void {
    const { quotas } = this.#core;
    const { principal } = message;
    if (!principal?.quotas || !this.#attempts.mayHaveOldQuotas(message)) return;
    if (quotas.getMinRangeHops(principal) === Infinity) quotas.hold(principal);
  }

  /** Resumes a waiting range. If it is still blocked, it fails: it has delayed another user's range for too long. */
  #wakeRange(mailbox: Mailbox): void {
    const quotas = this.#core.principal?.quotas;
    // Store the user's current quotas in the range. Most steps run in entries without a user, where the old
    // quotas would stop the range again.
    if (quotas && !this.#attempts.mayHaveOldQuotas(mailbox.first.message))
      this.#messages.state.mailboxes.renewQuotas(mailbox, quotas);
    const obstacle = this.#messages.ranges.findObstacle(mailbox.first.message);
    if (obstacle === undefined) this.#messages.state.mailboxes.requeue(mailbox);
    else this.#failRange(mailbox, new DecoraftError('Overloaded', obstacle));
  }

  #failRange(mailbox: Mailbox, thrown: DecoraftError): void {
    this.#attempts.handleFailure(mailbox, {
      kind: 'failed',
      error: toErrorOutcome(this.#core.codec, thrown),
      thrown,
    });
  }

  /**
   * Checks up to `limit` waiting mailboxes, until each has been checked since the last change. A message that
   * can continue runs before the next check, so that room for one message does not wake all mailboxes.
   */
  *#runWaiting(limit: number): PausableWork {
    const { state } = this.#messages;
    const { waiting } = state.mailboxes;
    const { calls } = this.#core;
    const { verdictCount } = calls;
    let hasRun = false;
    for (let left = limit; left > 0 && calls.verdictCount === verdictCount; left--) {
      yield;
      const mailbox = waiting.first;
      if (!mailbox || state.checkedCount >= waiting.size) return;
      if (this.#mayContinue(mailbox)) {
        yield* calls.step(() => this.#runFirst(mailbox));
        hasRun = true;
      } else {
        state.mailboxes.wait(mailbox, mailbox.need);
        state.checkedCount += 1;
        const dueMs = this.#getWaitEndMs(mailbox);
        if (dueMs > this.#core.time) state.recheckMs = Math.min(state.recheckMs, dueMs);
      }
    }
    this.#isBehind = hasRun;
  }

  /** Returns the log time at which a waiting mailbox gets another attempt, even if nothing has changed. */
  #getWaitEndMs(mailbox: Mailbox): number {
    const { need } = mailbox;
    if (need.kind === 'full-limit') return need.dueMs;
    if (need.kind === 'step' && mailbox.blocksOthers)
      return need.sinceMs + this.#core.semantics.messages.blocking.failsMs;
    if (need.kind !== 'quota') return Infinity;
    const hadMostRoom = need.overdraft >= this.#core.semantics.quotas.stopsAt.cleanup;
    return this.#attempts.getDeadlineMs(mailbox, hadMostRoom ? 'failsMs' : 'overdueMs');
  }

  #mayContinue(mailbox: Mailbox): boolean {
    const { isShared, need } = mailbox;
    const { message } = mailbox.first;
    // If the user must wait for its turn (a `user-turns` entry), keep waiting with the same need: the room may be
    // gone again by then. A shared mailbox must not wait for a turn, because it has other users' messages.
    if (!isShared && !this.#core.quotas.mayRun(message.principal, 'calls')) return false;
    if (this.#getWaitEndMs(mailbox) <= this.#core.time) return true;
    return isMet(this.#core, need, message);
  }

  /** Runs the first message of a mailbox, unless it must wait for an earlier message or for a `user-turns` entry. */
  #runFirst(mailbox: Mailbox): void {
    const { mailboxes } = this.#messages.state;
    const { message } = mailbox.first;
    this.#messages.noteChange();
    if (this.#core.features.pausedMachines.has(message.machine)) return mailboxes.pause(mailbox);
    if (isRange(message)) return this.#wakeRange(mailbox);
    if (mailboxes.wouldOvertake(mailbox.first)) {
      // An earlier message of the same sender was set aside, so this one queues after it.
      mailboxes.setAside(mailbox);
      return;
    }
    if (!this.#core.quotas.mayRun(message.principal, 'calls')) return this.#attempts.holdFirst(mailbox);
    if (this.#messages.ranges.isObsolete(message)) return mailboxes.shift(mailbox);
    // The message stays in its mailbox during the attempt. If it has to wait, it is still ahead of all later ones.
    const failure = this.#attempts.attempt(message, {
      hasFullLimit: mailbox.isWaiting && mailbox.need.kind === 'full-limit',
      isOverdue: this.#attempts.getDeadlineMs(mailbox, 'overdueMs') <= this.#core.time,
    });
    if (failure) this.#attempts.handleFailure(mailbox, failure);
    else mailboxes.shift(mailbox);
  }

  #toMessage({ args, dueMs, id, machine, operation, principal }: Timer, key: string | undefined): Message {
    return {
      machine,
      operation,
      args,
      key,
      sender: this.#messages.formatAddress({ machine, key }),
      timeMs: dueMs,
      timer: id,
      chain: 0,
      hops: 0,
      principal,
      reply: undefined,
    };
  }
}
