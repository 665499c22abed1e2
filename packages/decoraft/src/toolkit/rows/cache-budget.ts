/**
 * # The memory of the caches
 *
 * All awake entities and cached rows of a node share one budget. The eviction follows S3-FIFO (Yang et al., SOSP 2023),
 * without its third queue:
 *
 * - A new item joins the *recent* queue.
 * - The item at the front of a queue leaves the cache, unless it has been used since it joined. Then it joins again.
 * - After several uses, it joins the *frequent* queue instead.
 *
 * The frequent queue only loses items while it has more than half of the budget. A long scan uses each item once, so
 * it mostly replaces its own items.
 *
 * A time limit may end the user's code at any statement, also within a read of a table. So a read only calls
 * {@link CacheBudget.addLater} and {@link CacheBudget.resize}, and never changes a queue or a tree.
 */

/** For a replica outside of a node, and for a process whose limit of memory is unknown. */
const DEFAULT_CACHE_BYTES = 64 * 2 ** 20;
/** Between two trims, the caches may exceed the budget by an eighth, but at most by this. It limits a trim's pause. */
const MAX_EXCESS_BYTES = 2 * 2 ** 20;
/** One call often uses an item twice, for example for its access rule and its method. */
const USES_OF_FREQUENT_ITEM = 2;

export abstract class CacheItem {
  /** The memory that the budget has counted. */
  bytes = 0;
  /** The hits since the item has joined its queue. */
  uses = 0;
  /** `undefined` outside of the cache. */
  queue: Queue | undefined;
  previous: CacheItem | undefined;
  next: CacheItem | undefined;

  /** Removes the item from its cache and from the budget. Returns false if it must stay. */
  abstract evict(): boolean;
}

class Queue {
  bytes = 0;
  #first: CacheItem | undefined;
  #last: CacheItem | undefined;

  findFirst(skipped: CacheItem | undefined): CacheItem | undefined {
    return this.#first === skipped ? skipped?.next : this.#first;
  }

  push(item: CacheItem): void {
    item.queue = this;
    item.uses = 0;
    item.previous = this.#last;
    if (this.#last) this.#last.next = item;
    else this.#first = item;
    this.#last = item;
    this.bytes += item.bytes;
  }

  remove(item: CacheItem): void {
    const { next, previous } = item;
    if (previous) previous.next = next;
    else this.#first = next;
    if (next) next.previous = previous;
    else this.#last = previous;
    item.queue = undefined;
    item.previous = undefined;
    item.next = undefined;
    this.bytes -= item.bytes;
  }
}

export class CacheBudget {
  readonly maxBytes: number;
  /** The item that the latest call has used. It neither counts nor leaves, even if it is larger than the budget. */
  pinned: CacheItem | undefined;
  evictionCount = 0;
  readonly #recent = new Queue();
  readonly #frequent = new Queue();
  readonly #additions: (() => void)[] = [];
  #additionBytes = 0;

  constructor(maxBytes = DEFAULT_CACHE_BYTES) {
    this.maxBytes = maxBytes;
  }

  /** The estimated memory of all items. */
  get bytes(): number {
    return this.#recent.bytes + this.#frequent.bytes + this.#additionBytes;
  }

  get #countedBytes(): number {
    return this.bytes - (this.pinned?.queue ? this.pinned.bytes : 0);
  }

  get isHalfFree(): boolean {
    return this.bytes < this.maxBytes / 2;
  }

  /** Whether a cache may take more before the next {@link trim}. */
  hasRoom(addedBytes: number): boolean {
    return this.#countedBytes + addedBytes < this.maxBytes + Math.min(this.maxBytes / 8, MAX_EXCESS_BYTES);
  }

  add(item: CacheItem): void {
    this.#recent.push(item);
  }

  /** Calls `add` at the next {@link finishAdditions}, unless there is no room. */
  addLater(bytes: number, add: () => void): void {
    if (!this.hasRoom(bytes)) return;
    this.#additions.push(add);
    this.#additionBytes += bytes;
  }

  /** Must precede each write, because that could outdate the rows that are still to be added. */
  finishAdditions(): void {
    if (this.#additions.length === 0) return;
    this.#additionBytes = 0;
    for (const add of this.#additions.splice(0)) add();
  }

  resize(item: CacheItem, bytes: number): void {
    if (item.queue) item.queue.bytes += bytes - item.bytes;
    item.bytes = bytes;
  }

  delete(item: CacheItem): void {
    item.queue?.remove(item);
    if (this.pinned === item) this.pinned = undefined;
  }

  /** Evicts items until the others fit. An eviction may write rows, so the user's code must not be running. */
  trim(): void {
    this.finishAdditions();
    while (this.#countedBytes > this.maxBytes) {
      const recent = this.#recent.findFirst(this.pinned);
      const frequent = this.#frequent.findFirst(this.pinned);
      const item = (this.#frequent.bytes > this.maxBytes / 2 ? (frequent ?? recent) : (recent ?? frequent))!;
      const { queue, uses } = item;
      if (uses === 0 && item.evict()) {
        this.evictionCount += 1;
        continue;
      }
      queue!.remove(item);
      (uses >= USES_OF_FREQUENT_ITEM ? this.#frequent : queue!).push(item);
      // The item must stay, and the loop could reach it again and again.
      if (uses === 0) return;
    }
  }
}
