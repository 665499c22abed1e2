import { type Clock, Listeners, type StopListening, type Timer } from '../base/index.js';

/** The server only counts as silent after this time without a message. */
export const MIN_SILENCE_MS = 1_000;
/** The interval of the checks while a ping has no response. */
const CHECK_MS = 500;

interface WatchedChannel {
  readonly clock: Clock;
  /** Returns the monotonic time of the last message. */
  readonly getReceivedMs: () => number;
  readonly isUnresponsive: () => boolean;
  readonly ping: () => void;
}

/** Implements `Channel.onSilence`, with one timer for all listeners of a channel. */
export class SilenceWatch {
  readonly #channel: WatchedChannel;
  readonly #listeners = new Listeners();
  #timer: Timer | undefined;

  constructor(channel: WatchedChannel) {
    this.#channel = channel;
  }

  add(listener: () => void): StopListening {
    const remove = this.#listeners.add(listener);
    this.#timer ??= this.#channel.clock.after(MIN_SILENCE_MS, this.#check);
    return () => {
      remove();
      if (this.#listeners.size > 0) return;
      this.#timer?.cancel();
      this.#timer = undefined;
    };
  }

  readonly #check = (): void => {
    const { clock, getReceivedMs, isUnresponsive, ping } = this.#channel;
    const leftMs = getReceivedMs() + MIN_SILENCE_MS - clock.monotonicMs();
    this.#timer = clock.after(leftMs > 0 ? Math.ceil(leftMs) : CHECK_MS, this.#check);
    if (leftMs <= 0) ping();
    if (isUnresponsive()) this.#listeners.emit();
  };
}
