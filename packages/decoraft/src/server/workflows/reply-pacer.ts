import { type Clock, createDeferred, sleep } from '../../base/index.js';
import type { Account } from '../../rpc/index.js';
import type { CallSlots } from './call-slots.js';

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
    const turn = createDeferred<void>();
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
