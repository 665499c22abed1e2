export interface FairLimiterLimits {
  /** Requests of all clients together. */
  readonly maxCount: number;
  /** Bytes of all clients together. */
  readonly maxBytes: number;
  /** Requests of one client. */
  readonly maxClientCount: number;
  /** Bytes of one client. */
  readonly maxClientBytes: number;
}

/** Identifies a client by the ID of its principal, or by the number of its connection. */
export type LimiterClientId = string | number;

export interface TryAcquireOptions {
  /**
   * Size of a batch, which counts as that many requests and is accepted whole or not at all; 1 by default.
   */
  readonly count?: number;
  /** The client forwards requests of many others: it has no limits of its own, only its fair share. */
  readonly isForwarder?: boolean;
  /** Temporarily lower limits of all clients together. */
  readonly atMost?: { readonly count: number; readonly bytes: number } | undefined;
}

interface Usage {
  count: number;
  bytes: number;
}

/**
 * Limits pending requests by count and bytes, and shares both fairly. Besides its own limits, a client never
 * holds more than the free room: n greedy clients get 1/(n + 1) each, and the same share stays free for the
 * next client. A client that requests ten times its share cannot starve one that requests little (dynamic
 * thresholds, Choudhury and Hahne 1998).
 */
export class FairLimiter {
  readonly #limits: FairLimiterLimits;
  readonly #clients = new Map<LimiterClientId, Usage>();
  /**
   * The last client without requests. Its entry stays, because removing and adding it for each call is slow.
   */
  #idleClient: LimiterClientId = NaN;
  #count = 0;
  #bytes = 0;

  constructor(limits: FairLimiterLimits) {
    this.#limits = limits;
  }

  get count(): number {
    return this.#count;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Whether a client stays within an equal share of `total` with further requests, if one more client arrives. */
  isWithinShare(client: LimiterClientId, added: Usage, total: Usage): boolean {
    const { bytes = 0, count = 0 } = this.#clients.get(client) ?? {};
    const shares = this.#clients.size + 1;
    return count + added.count <= total.count / shares && bytes + added.bytes <= total.bytes / shares;
  }

  /**
   * Reserves room for one request of `bytes`. If nothing is pending, a request of any size is accepted;
   * otherwise a large one could never run.
   *
   * @returns False if there is no room; then nothing is reserved.
   */
  tryAcquire(client: LimiterClientId, bytes: number, options: TryAcquireOptions = {}): boolean {
    const usage = this.#clients.get(client);
    if (!this.#hasRoom(usage, bytes, options)) return false;
    const { count = 1 } = options;
    if (usage) {
      usage.count += count;
      usage.bytes += bytes;
    } else {
      this.#clients.set(client, { count, bytes });
    }
    this.#count += count;
    this.#bytes += bytes;
    return true;
  }

  /** Frees what {@link tryAcquire} reserved. */
  release(client: LimiterClientId, bytes: number, count = 1): void {
    const usage = this.#clients.get(client);
    if (!usage?.count) return;
    usage.count -= count;
    usage.bytes -= bytes;
    if (usage.count === 0 && client !== this.#idleClient) {
      if (this.#clients.get(this.#idleClient)?.count === 0) this.#clients.delete(this.#idleClient);
      this.#idleClient = client;
    }
    this.#count -= count;
    this.#bytes -= bytes;
  }

  #hasRoom(
    usage: Usage | undefined,
    bytes: number,
    { atMost, count = 1, isForwarder = false }: TryAcquireOptions,
  ): boolean {
    if (this.#count === 0 && count === 1) return true;
    const { maxBytes, maxClientBytes, maxClientCount, maxCount } = this.#limits;
    const freeCount = Math.min(maxCount, atMost?.count ?? maxCount) - this.#count;
    const freeBytes = Math.min(maxBytes, atMost?.bytes ?? maxBytes) - this.#bytes;
    if (!usage?.count && count === 1) return freeCount >= 1 && freeBytes >= bytes;
    // The same decision as for the last request of the batch, if they had arrived one by one.
    const shareCount = Math.min(freeCount - (count - 1), isForwarder ? Infinity : maxClientCount);
    const shareBytes = Math.min(freeBytes - (bytes - bytes / count), isForwarder ? Infinity : maxClientBytes);
    return (usage?.count ?? 0) + count <= shareCount && (usage?.bytes ?? 0) + bytes <= shareBytes;
  }
}
