import { type Clock, DecoraftError, Semaphore } from '../../toolkit/base/index.js';
import { createNoTimeError } from '../../toolkit/rpc/index.js';
import type { ApiRequest } from '../../toolkit/rpc/server/index.js';

const MIN_CALLS = 8;
const FIRST_CALLS = 32;
/** A full window grows with each call that is faster than this. It shrinks with each other call. */
const TARGET_MS = 400;
/** Shorter than other waits, because the call may wait again inside the client. */
const MAX_WAIT_MS = 500;
const MAX_WAITS = 4;

/** Created once, because a stack trace costs more than all the rest of a refusal. */
const NO_TIME = createNoTimeError('this request');

/** The group of a machine. It has no such property if this node has no replica. */
export interface LedGroup {
  readonly leader?: string | undefined;
}

/**
 * Limits the HTTP requests of one caller for one operation that are inside its client. That client would queue and
 * repeat each call until its own deadline. An HTTP request names no deadline, so an overloaded node would then work
 * only for callers that have already left.
 */
export class CallWindow {
  readonly #clock: Clock;
  readonly #slots = new Semaphore(FIRST_CALLS);
  #endedCount = 0;
  /** Whether a request has waited in vain, and none has found a free slot since. */
  #isOverloaded = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Rejects with `Overloaded` or `Cancelled` if the call has not started. */
  async run<Result>(request: ApiRequest, group: LedGroup, call: () => Promise<Result>): Promise<Result> {
    const clock = this.#clock;
    const slots = this.#slots;
    if (slots.tryTake()) this.#isOverloaded = false;
    else if ((await this.#wait(request, group)) === 'election') return call();
    const startMs = clock.monotonicMs();
    try {
      return await call();
    } finally {
      if (clock.monotonicMs() - startMs > TARGET_MS) slots.limit = Math.max(MIN_CALLS, slots.limit - 1);
      else if (slots.isFull) slots.limit += 1;
      this.#endedCount += 1;
      slots.release();
    }
  }

  /** Resolves with `election`, and without a slot, if the client may wait for a new leader. That is not an overload. */
  async #wait(request: ApiRequest, group: LedGroup): Promise<'slot' | 'election'> {
    const { leader } = group;
    const lacksLeader = 'leader' in group && leader === undefined;
    // A longer queue would not be served in time, and each waiting request costs a timer, a signal and a socket.
    const isQueueFull = this.#isOverloaded && this.#slots.waitingCount >= this.#slots.limit;
    if (isQueueFull && !lacksLeader) throw NO_TIME;
    if (await this.#takeSlot(request.ended)) return 'slot';
    if (request.ended.aborted) throw new DecoraftError('Cancelled', 'the client has disconnected');
    if (lacksLeader || group.leader !== leader) return 'election';
    this.#isOverloaded = true;
    throw NO_TIME;
  }

  /** Waits longer while no call ends, because that looks like a pause of the disk instead of an overload. */
  async #takeSlot(signal: AbortSignal): Promise<boolean> {
    const endedBefore = this.#endedCount;
    for (let waits = 0; waits < MAX_WAITS && this.#endedCount === endedBefore; waits++)
      if (await this.#slots.take(this.#clock, MAX_WAIT_MS, signal)) return true;
    return false;
  }
}
