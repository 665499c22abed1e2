import { type Clock, getCeiling, Ledger, sleep } from '../../../toolkit/base/index.js';
import type { Account } from '../../../toolkit/rpc/index.js';

/** The largest fraction of a service's slots that the runs of one user may take. */
const USER_SHARE = 1 / 8;

/**
 * Limits the attempts that a group has in flight for one service. Each service has its own slots, so a service that
 * hangs does not delay the calls of another.
 *
 * A call that finds no free slot is not queued here. It stays in the queue on disk, and this class only remembers that
 * there is a backlog, so that `ServiceCaller` scans that queue again.
 *
 * In all methods, `user` is `undefined` for a run whose starter has no quotas. Such runs may take all slots.
 */
export class CallSlots {
  readonly #limit: number;
  /** The number of attempts in flight for each user that has any. */
  readonly #takenByUser = new Ledger();
  /** The number of attempts in flight, without those that are within {@link freeDuring}. */
  #takenCount = 0;
  /** The number of attempts that have ended since the last scan began. */
  #releasedCount = 0;
  #hasBacklog = false;

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** Whether a call has found no free slot since the last scan began. */
  get hasBacklog(): boolean {
    return this.#hasBacklog;
  }

  /**
   * Whether calls are waiting, and enough slots have become free to justify a scan. A scan has to skip the calls that
   * are in flight, and those of users without a free slot. So one scan for each released slot would be too expensive.
   */
  get isScanWorthwhile(): boolean {
    return this.#hasBacklog && this.#releasedCount >= this.#takenCount / 2;
  }

  /** Forgets the backlog. The scan that follows records it again if calls still find no slot. */
  beginScan(): void {
    this.#releasedCount = 0;
    this.#hasBacklog = false;
  }

  /** Returns whether any slot is free. Records a backlog if none is. */
  checkRoom(): boolean {
    const hasRoom = this.#takenCount < this.#limit;
    if (!hasRoom) this.#hasBacklog = true;
    return hasRoom;
  }

  /** Returns whether a run of this user may take a slot. Records a backlog if it may not. */
  checkRoomFor(user: string | undefined): boolean {
    if (user === undefined || this.#isBelowShare(user)) return this.checkRoom();
    this.#hasBacklog = true;
    return false;
  }

  take(user: string | undefined): void {
    this.#takenCount += 1;
    if (user !== undefined) this.#takenByUser.add(user, 1);
  }

  release(user: string | undefined): void {
    this.#takenCount -= 1;
    this.#releasedCount += 1;
    if (user !== undefined) this.#takenByUser.add(user, -1);
  }

  /**
   * Lets other users have the slot of an attempt until `delay` resolves. The attempt still counts towards the share of
   * its own user. Without this, eight users whose outcomes wait for their quotas could hold all slots.
   */
  async freeDuring(delay: Promise<void>): Promise<void> {
    this.#takenCount -= 1;
    await delay;
    this.#takenCount += 1;
  }

  #isBelowShare(user: string): boolean {
    const held = this.#takenByUser.get(user);
    const shared = { limit: this.#limit, used: this.#takenCount };
    return (
      held <
      getCeiling({ user, name: 'serviceCalls', held, added: 1, quota: this.#limit * USER_SHARE, shared })
    );
  }
}

/** The time for which the user's waiting requests go first, after its debt is paid. */
const HEAD_START_MS = 50;

/**
 * Delays the replies to the steps of a user that has exceeded `workMs` or `loggedBytes`.
 *
 * Such replies pass one at a time. Otherwise they would all end their waits together, and add seconds
 * of new debt. The user could then neither read nor cancel its runs for as long as they have steps.
 */
export class ReplyPacer {
  readonly #clock: Clock;
  readonly #stopped: AbortSignal;
  readonly #lastTurns = new WeakMap<Account, Promise<void>>();

  constructor(clock: Clock, stopped: AbortSignal) {
    this.#clock = clock;
    this.#stopped = stopped;
  }

  /**
   * Calls `propose` in its turn, unless the caller has stopped. Other users may take the slot meanwhile.
   *
   * @param propose Must settle after the entry has been applied, when the account includes its work.
   */
  async run(account: Account | undefined, slots: CallSlots, propose: () => Promise<void>): Promise<void> {
    if (!account) return propose();
    const previous = this.#lastTurns.get(account);
    if (!previous && getDelayMs(account) === 0) return propose();
    const turn = Promise.withResolvers<void>();
    this.#lastTurns.set(account, turn.promise);
    try {
      await slots.freeDuring(this.#waitAfter(previous, account));
      if (!this.#stopped.aborted) await propose();
    } finally {
      if (this.#lastTurns.get(account) === turn.promise) this.#lastTurns.delete(account);
      turn.resolve();
    }
  }

  /** Sleeps only once, because the requests of a busy user may exceed its quota all the time. */
  async #waitAfter(previous: Promise<void> | undefined, account: Account): Promise<void> {
    await previous;
    const delayMs = getDelayMs(account);
    if (delayMs > 0) await sleep(this.#clock, delayMs + HEAD_START_MS, this.#stopped);
  }
}

function getDelayMs(account: Account): number {
  return Math.max(account.getDelayMs(), account.getLogPauseMs('steps'));
}
