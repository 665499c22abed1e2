import type { Clock } from '../../toolkit/base/index.js';

/**
 * Duration of a lease as a fraction of the member's timeout. The rest allows for clocks that run at different
 * speeds.
 */
const LEASE_FRACTION = 0.75;

/** A time on both clocks of this process. */
export interface LeaseInstant {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

/**
 * How long a member may assume that it is online. A lease starts when an acknowledged heartbeat was sent, on
 * the clocks of this process. The leader waits longer, and counts from when the heartbeat arrived. So the
 * lease expires here before other processes see the member offline, even if this process was paused.
 *
 * This holds as long as the speeds of the two clocks differ by less than a quarter.
 */
export class MemberLease {
  readonly #clock: Clock;
  readonly #durationMs: number;
  #untilMs = -Infinity;
  /** The same on the wall clock, because the monotonic clock stops while a machine is suspended. */
  #untilWallMs = -Infinity;

  constructor(clock: Clock, timeoutMs: number) {
    this.#clock = clock;
    this.#durationMs = timeoutMs * LEASE_FRACTION;
  }

  /** Milliseconds until the lease expires; 0 if it has expired. */
  get remainingMs(): number {
    const leftMs = this.#untilMs - this.#clock.monotonicMs();
    const leftWallMs = this.#untilWallMs - this.#clock.now();
    return Math.max(0, Math.min(leftMs, leftWallMs));
  }

  get isValid(): boolean {
    return this.remainingMs > 0;
  }

  /**
   * Returns the current time, to pass to {@link renew} once the leader has acknowledged a heartbeat sent now.
   */
  now(): LeaseInstant {
    return { monotonicMs: this.#clock.monotonicMs(), wallMs: this.#clock.now() };
  }

  /**
   * Extends the lease after the leader acknowledged a heartbeat sent at the given time. Never shortens it.
   */
  renew({ monotonicMs, wallMs }: LeaseInstant): void {
    if (monotonicMs + this.#durationMs <= this.#untilMs) return;
    this.#untilMs = monotonicMs + this.#durationMs;
    this.#untilWallMs = wallMs + this.#durationMs;
  }

  /** Ends the lease early. */
  end(): void {
    this.#untilMs = -Infinity;
  }
}
