import type { Clock } from '../../base/index.js';

/** The number of groups of one server that search for a leader at the same time. */
const MAX_TURNS = 32;
/** A group that finds no leader within this time lets the others try. */
const TURN_MS = 2_000;

/**
 * Lets the groups of a server that have no leader take turns. Elections cost messages and flushes, and a
 * thousand at once delay each other until all of them time out. A group without a turn stops short of its
 * election timeout and queries no peers, but it votes and follows. That is a slow clock to Raft, so only
 * liveness depends on this.
 */
export class ElectionPacer {
  readonly #clock: Clock;
  /** The end of each turn by group, the oldest first. */
  readonly #turns = new Map<number, number>();
  /** Groups that wait for their first turn. They precede those that have tried, which may lack a majority. */
  readonly #waiting = new Set<number>();
  readonly #waitingAgain = new Set<number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether it is the group's turn. Otherwise, the group waits for one until {@link leave}. */
  hasTurn(service: number): boolean {
    if (!this.#turns.has(service) && !this.#waitingAgain.has(service)) this.#waiting.add(service);
    const nowMs = this.#clock.monotonicMs();
    for (const [other, endMs] of this.#turns) {
      if (endMs > nowMs) break;
      this.#turns.delete(other);
      this.#waitingAgain.add(other);
    }
    for (const queue of [this.#waiting, this.#waitingAgain]) {
      for (const next of queue) {
        if (this.#turns.size >= MAX_TURNS) break;
        queue.delete(next);
        this.#turns.set(next, nowMs + TURN_MS);
      }
    }
    return this.#turns.has(service);
  }

  /** Must be called when a group has found a leader, and when it stops. */
  leave(service: number): void {
    this.#turns.delete(service);
    this.#waiting.delete(service);
    this.#waitingAgain.delete(service);
  }
}
