/**
 * # Pulses
 *
 * A node has few backends, but thousands of users, whose pages are idle most of the time. If each page polled on
 * its own timer, the node would wake for every message, and waking costs more than the work. So the node sets the
 * pace: it sends each user a pulse every four seconds, many at a time. A pulse needs no response.
 *
 * - A client that misses a pulse leaves the node: see {@link PulseWatch}.
 * - A pulse says whether members have changed, so the client need not poll for them.
 * - An idle client sends the heartbeat of its session after a pulse. That also works in a background tab, where
 *   a browser delays timers by up to a minute, but still delivers messages.
 */
import type { Clock, Timer } from '../base/index.js';

export const PULSE_INTERVAL_MS = 4_000;
/** The two steps of {@link PulseWatch} allow a pulse to be twice this late. */
const GRACE_MS = 500;

export interface PulseWatchOptions {
  readonly clock: Clock;
  /** Returns the monotonic time of the last message from the server. */
  readonly getReceivedMs: () => number;
  /** Called after every five seconds without a message. */
  readonly onMissed: () => void;
}

/** Detects on a client that the pulses of a server have stopped. */
export class PulseWatch {
  readonly #options: PulseWatchOptions;
  #timer: Timer | undefined;

  constructor(options: PulseWatchOptions) {
    this.#options = options;
    this.#watch(options.getReceivedMs());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Waits in two steps: after a pause of this process, a timer may run before the messages that have arrived. */
  #watch(sinceMs: number): void {
    const { clock, getReceivedMs } = this.#options;
    const delayMs = Math.max(0, sinceMs + PULSE_INTERVAL_MS + GRACE_MS - clock.monotonicMs());
    this.#timer = clock.after(delayMs, () => {
      if (getReceivedMs() > sinceMs) this.#check(sinceMs);
      else this.#timer = clock.after(GRACE_MS, () => this.#check(sinceMs));
    });
  }

  #check(sinceMs: number): void {
    const { clock, getReceivedMs, onMissed } = this.#options;
    const receivedMs = getReceivedMs();
    if (receivedMs > sinceMs) return this.#watch(receivedMs);
    this.#watch(clock.monotonicMs());
    onMissed();
  }
}
