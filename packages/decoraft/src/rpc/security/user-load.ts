/** The work of all users of a server. Twenty users within their quotas would take all of its time. */

/** The slices of many users add up, so together they leave the rest of the event loop to heartbeats and probes. */
const SHARED_RATE = 0.8;
const PERIOD_MS = 1_000;
/** The price falls while the measured work of users takes less than this part of a period. */
const CALM = 0.2;
/** The price rises above this part. Sockets, replication and garbage take about as much time again. */
const CROWDED = 1 / 3;
/** One user counts with at most this part, so that neither a burst nor a raised quota makes a crowd. */
const MAX_SHARE = 0.125;
const RISE = 4;
const FALL = 1.25;
const MAX_PRICE = 32;

export class UserLoad {
  /** The time at which all measured work is paid for, at {@link SHARED_RATE}. */
  paidMs = -Infinity;
  /** Divides every quota of work. The busiest users reach theirs first, so the shares are max-min fair. */
  price = 1;
  #sinceMs: number;
  readonly #workMs = new Map<string, number>();

  constructor(nowMs: number) {
    this.#sinceMs = nowMs;
  }

  add(user: string, workMs: number, nowMs: number): void {
    this.paidMs = Math.max(this.paidMs, nowMs - workMs) + workMs / SHARED_RATE;
    this.#workMs.set(user, (this.#workMs.get(user) ?? 0) + workMs);
    if (nowMs - this.#sinceMs >= PERIOD_MS) this.#endPeriod(nowMs - this.#sinceMs);
  }

  #endPeriod(durationMs: number): void {
    let load = 0;
    for (const workMs of this.#workMs.values()) load += Math.min(workMs / durationMs, MAX_SHARE);
    if (load > CROWDED) this.price = Math.min(this.price * RISE, MAX_PRICE);
    else if (load < CALM) this.price = Math.max(this.price / FALL ** (durationMs / PERIOD_MS), 1);
    this.#workMs.clear();
    this.#sinceMs += durationMs;
  }
}
