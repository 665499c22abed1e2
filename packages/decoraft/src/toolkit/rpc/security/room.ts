/**
 * # Rooms
 *
 * A quota limits one caller, but many callers could still fill a node. So a {@link Room} limits what all of them hold
 * together. Greedy callers could keep a room full. So at the limit, the {@link Holder} with the largest amount is
 * closed for one that needs less (max-min fairness).
 *
 * One room has all bytes of users and visitors. Visitors also have smaller rooms: see `../visitors/room.ts`.
 */
import { createRefusal, type LimitName } from '../../base/index.js';

const RETRY_AFTER_MS = 1_000;
/** A request only evicts holders with this multiple of its own amount. Nearly equal ones would evict each other in turn. */
const EVICTION_MARGIN = 1.5;
/** Without it, a user whose result just fits would be evicted for the unsent copy of that result. */
export const MEMORY_OVERDRAFT = 1.25;
/** A holder that may not evict only fills this part with large amounts. Otherwise each call of another one would evict it. */
const EVICTED_SHARE = 0.9;
/** A user with at most this part of the memory is light. */
const LIGHT_SHARE = 1 / 1_024;

export interface RoomOptions {
  readonly limit: number;
  /** For `error.data.quota`. */
  readonly quota: LimitName;
  /** The message of a refusal. */
  readonly refusal: string;
  /** The multiple of the limit that light holders, and amounts that cannot be refused, may fill. 1 by default. */
  readonly overdraft?: number;
  /**
   * A holder with at most this amount is light. Closing a holder does not free the arguments of its running
   * methods, and those must not lock out all other callers.
   */
  readonly lightAmount?: number;
}

/** The use of one resource by many holders. */
export class Room {
  readonly limit: number;
  /** May exceed the limit by the overdraft, and until the evicted holders have closed. */
  total = 0;
  refusalCount = 0;
  evictionCount = 0;
  readonly #options: RoomOptions;
  readonly #overdraftLimit: number;
  readonly #amounts = new Map<Holder, number>();

  constructor(options: RoomOptions) {
    this.limit = options.limit;
    this.#overdraftLimit = options.limit * (options.overdraft ?? 1);
    this.#options = options;
  }

  /** The number of holders that have any. */
  get holderCount(): number {
    return this.#amounts.size;
  }

  /**
   * Must be called before a holder acquires more. Evicts larger holders if the room is full.
   *
   * @throws DecoraftError `Overloaded` if the holder would be among the largest.
   */
  makeRoom(holder: Holder, added: number): void {
    const wanted = this.total + added;
    if (wanted <= EVICTED_SHARE * this.limit) return;
    const { lightAmount = 0, quota, refusal } = this.#options;
    if (wanted <= this.limit && (added <= lightAmount || holder.mayEvict)) return;
    const amount = (this.#amounts.get(holder) ?? 0) + added;
    if (!holder.isLeaving) {
      const minAmount = Math.max(EVICTION_MARGIN * amount, lightAmount);
      if (holder.mayEvict && this.#evictLarger(minAmount, this.limit - added)) return;
      if (amount <= lightAmount && this.#evictLarger(amount, this.#overdraftLimit - added)) return;
    }
    this.refusalCount += 1;
    holder.noteRefusal();
    throw createRefusal('Overloaded', refusal, { quota, retryAfterMs: RETRY_AFTER_MS });
  }

  /** Must be called whenever the amount of a holder has changed. */
  count(holder: Holder, amount: number): void {
    this.total += amount - (this.#amounts.get(holder) ?? 0);
    if (amount > 0) this.#amounts.set(holder, amount);
    else this.#amounts.delete(holder);
  }

  /** Evicts the largest holders, after the room has received an amount that could not be refused. */
  trim(): void {
    if (this.total > this.#overdraftLimit) this.#evictLarger(0, this.#overdraftLimit);
  }

  /** Evicts holders with more than `amount`, the largest first, until `maxTotal` stays. Returns false if more does. */
  #evictLarger(amount: number, maxTotal: number): boolean {
    for (;;) {
      let stayingTotal = this.total;
      let largest: Holder | undefined;
      let largestAmount = amount;
      for (const [holder, held] of this.#amounts) {
        if (holder.isLeaving) stayingTotal -= held;
        if (held <= largestAmount || !holder.isClosable) continue;
        largest = holder;
        largestAmount = held;
      }
      if (stayingTotal <= maxTotal) return true;
      if (!largest) return false;
      this.evictionCount += 1;
      largest.evict();
    }
  }
}

/** Returns the room for all bytes that users and visitors make a node hold. */
export function createUserMemory(limitBytes: number): Room {
  return new Room({
    limit: limitBytes,
    quota: 'keptBytes',
    refusal: `users hold all ${limitBytes} bytes that this node has for them; retry later, or raise its heap limit`,
    overdraft: MEMORY_OVERDRAFT,
    lightAmount: LIGHT_SHARE * limitBytes,
  });
}

/** Ends a connection, a stream or sessions. Receives the bytes of their holder at its eviction. Must not throw. */
type Close = (heldBytes: number) => void;

interface HolderOwner {
  readonly onEvicted: (heldBytes: number) => void;
  readonly onRefused: () => void;
  /** See {@link Holder.mayEvict}. */
  readonly mayEvict: () => boolean;
}

/** A user, the visitors from one address, or a single connection without an account. */
export class Holder {
  readonly #rooms: readonly Room[];
  readonly #owner: HolderOwner | undefined;
  readonly #open = new Set<Close>();
  #closableCount = 0;
  #bytes = 0;

  /** @param rooms Each of them counts the bytes of this holder. */
  constructor(rooms: readonly Room[], owner?: HolderOwner) {
    this.#rooms = rooms;
    this.#owner = owner;
  }

  get isEmpty(): boolean {
    return this.#bytes === 0 && this.#closableCount === 0;
  }

  /** Whether it may evict others for more than a light amount. */
  get mayEvict(): boolean {
    return this.#owner?.mayEvict() ?? true;
  }

  get isClosable(): boolean {
    return this.#open.size > 0;
  }

  /** Whether it was evicted, has not finished closing, and has opened nothing since. */
  get isLeaving(): boolean {
    return this.#closableCount > 0 && this.#open.size === 0;
  }

  /** Counts bytes until {@link release}. @throws DecoraftError `Overloaded`; nothing is counted then. */
  acquire(bytes: number): void {
    for (const room of this.#rooms) room.makeRoom(this, bytes);
    this.#count(bytes);
  }

  /** Counts a change that cannot be refused, such as bytes that have arrived. A full room may evict this holder. */
  add(bytes: number): void {
    this.#count(bytes);
    if (bytes > 0) for (const room of this.#rooms) room.trim();
  }

  release(bytes: number): void {
    this.#count(-bytes);
  }

  /** Makes an eviction call `close`. The returned function must be called once, when that thing has ended. */
  addClosable(close: Close): () => void {
    this.#open.add(close);
    this.#closableCount += 1;
    return () => {
      this.#open.delete(close);
      this.#closableCount -= 1;
    };
  }

  noteRefusal(): void {
    this.#owner?.onRefused();
  }

  evict(): void {
    const heldBytes = this.#bytes;
    // Closing ends live queries, which must not happen while another one runs.
    for (const close of this.#open) void Promise.resolve(heldBytes).then(close);
    this.#open.clear();
    this.#owner?.onEvicted(heldBytes);
  }

  #count(bytes: number): void {
    this.#bytes += bytes;
    for (const room of this.#rooms) room.count(this, this.#bytes);
  }
}
