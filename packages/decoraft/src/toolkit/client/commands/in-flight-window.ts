import { is } from '../../base/index.js';

/** The option `window` of a client: how many commands it queues. */
export interface PendingLimits {
  /**
   * Maximum number of pending commands, queued ones included; further ones reject with `Overloaded`. 65,536
   * by default.
   */
  readonly maxOpen: number;
  /**
   * Maximum size of their arguments in bytes; 64 MiB by default. A single larger command is accepted if no
   * other is pending.
   */
  readonly maxOpenBytes: number;
}

/** Limits for the commands of one client. */
export interface InFlightLimits extends PendingLimits {
  /** Maximum number of commands in flight. */
  readonly maxInFlight: number;
  /** No further command is sent while the arguments in flight reach this many bytes. */
  readonly maxInFlightBytes: number;
}

const DEFAULT_PENDING_LIMITS: PendingLimits = { maxOpen: 65_536, maxOpenBytes: 64 << 20 };

export const DEFAULT_WINDOW: InFlightLimits = {
  ...DEFAULT_PENDING_LIMITS,
  maxInFlight: 2_048,
  maxInFlightBytes: 4 << 20,
};

export const WINDOW = is.numbers<PendingLimits>(DEFAULT_PENDING_LIMITS, is.integer(1));

/**
 * The congestion window of a client, as in TCP, and its limit of pending commands. Halves when the group is
 * overloaded or times out, so that excess commands queue in the client instead of being rejected. Grows by 8
 * per window of replies.
 */
export class InFlightWindow {
  readonly #limits: InFlightLimits;
  #width: number;
  #openCount = 0;
  #openBytes = 0;

  constructor(limits: InFlightLimits) {
    this.#limits = limits;
    this.#width = limits.maxInFlight;
  }

  get width(): number {
    return Math.floor(this.#width);
  }

  /** Whether another command, of any size, may be sent now. */
  hasRoom(inFlight: number, bytes: number): boolean {
    return inFlight + 1 <= this.#width && bytes < this.#limits.maxInFlightBytes;
  }

  /**
   * Admits a pending command.
   *
   * @returns False if the limits are reached.
   */
  tryOpen(bytes: number): boolean {
    const { maxOpen, maxOpenBytes } = this.#limits;
    if (this.#openCount >= maxOpen) return false;
    if (this.#openCount > 0 && this.#openBytes + bytes > maxOpenBytes) return false;
    this.#openCount += 1;
    this.#openBytes += bytes;
    return true;
  }

  /** Releases the capacity of a settled command. */
  close(bytes: number): void {
    this.#openCount -= 1;
    this.#openBytes -= bytes;
  }

  /** The group was overloaded or timed out with this many commands in flight. */
  shrink(inFlight: number): void {
    this.#width = Math.max(1, Math.min(this.width, inFlight) >> 1);
  }

  /** The group has replied. */
  grow(): void {
    this.#width = Math.min(this.#limits.maxInFlight, this.#width + 8 / this.#width);
  }
}
