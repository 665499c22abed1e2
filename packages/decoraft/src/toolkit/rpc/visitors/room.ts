/**
 * # The room of all visitors
 *
 * Each address has the quotas of one user, but an attacker may have thousands of addresses. So all visitors together
 * may only fill half of each limit of a node.
 *
 * Abusive visitors could then keep that half full. So at the limit, an address that holds less than an equal part is
 * still admitted, and the address that holds the most loses its connections (max-min fairness).
 */
import { createRefusal, type LimitName } from '../../base/index.js';
import type { RpcLimits } from '../limits.js';

/** Half of `MAX_LIVE_QUERIES` of `host/`, which applies to each group. */
const MAX_LIVE_QUERIES = 50_000;
const RETRY_AFTER_MS = 1_000;

/** The account of one address. */
interface Holder {
  getHeld(resource: LimitName): number;
}

/** The use of one resource by all visitors. */
export interface VisitorUsage {
  readonly limit: number;
  total: number;
  /** The number of addresses that hold any. */
  holders: number;
}

const createUsage = (limit: number): VisitorUsage => ({ limit: Math.floor(limit), total: 0, holders: 0 });

export class VisitorRoom {
  /** Visitors cannot reach the other resources, which belong to commands and events. */
  readonly usages: ReadonlyMap<LimitName, VisitorUsage>;
  /** Refusals because of the quotas of one address, and because this room was full. */
  readonly refusalCounts = { address: 0, room: 0 };
  /** Addresses that have lost their connections to make room. */
  evictionCount = 0;
  /** The functions that close the connections of each address. A forwarded call has none on this node. */
  readonly #connections = new Map<Holder, Set<() => void>>();
  /** The evicted addresses whose connections are still closing. */
  readonly #leaving = new Set<Holder>();

  constructor({ maxConnections, maxServerCallBytes, maxServerCalls, maxUserHeapBytes }: RpcLimits) {
    this.usages = new Map([
      ['connections', createUsage(maxConnections / 2)],
      ['calls', createUsage(maxServerCalls / 2)],
      ['liveQueries', createUsage(MAX_LIVE_QUERIES)],
      // The requests of visitors count towards both limits.
      ['keptBytes', createUsage(Math.min(maxUserHeapBytes, maxServerCallBytes) / 2)],
    ]);
  }

  /** Lets {@link makeRoom} close a connection, until the returned function is called. */
  addConnection(holder: Holder, close: () => void): () => void {
    const own = this.#connections.get(holder) ?? new Set();
    this.#connections.set(holder, own.add(close));
    return () => {
      own.delete(close);
      if (own.size > 0) return;
      this.#leaving.delete(holder);
      if (this.#connections.get(holder) === own) this.#connections.delete(holder);
    };
  }

  /**
   * Must be called before an address acquires more. The total may then exceed the limit until the connections of an
   * evicted address have closed.
   *
   * @throws DecoraftError `Overloaded`
   */
  makeRoom(holder: Holder, resource: LimitName, added: number): void {
    const usage = this.usages.get(resource);
    if (!usage || usage.total + added <= usage.limit) return;
    const equalPart = usage.limit / (usage.holders + 1);
    const isModest = holder.getHeld(resource) + added <= equalPart;
    if (isModest) {
      const leaving = [...this.#leaving].reduce((sum, each) => sum + each.getHeld(resource), 0);
      if (usage.total - leaving + added <= usage.limit) return;
      const largest = this.#findLargest(resource);
      if (largest && largest.getHeld(resource) > equalPart) return this.#evict(largest);
    }
    this.refusalCounts.room += 1;
    const message = `visitors have used all ${usage.limit} ${resource} that this node has for them; log in, or retry later`;
    throw createRefusal('Overloaded', message, { quota: resource, retryAfterMs: RETRY_AFTER_MS });
  }

  /** Must be called whenever the amount that an address holds has changed. */
  count(resource: LimitName, before: number, after: number): void {
    const usage = this.usages.get(resource);
    if (!usage) return;
    usage.total += after - before;
    usage.holders += Math.sign(after) - Math.sign(before);
  }

  #findLargest(resource: LimitName): Holder | undefined {
    let largest: Holder | undefined;
    for (const holder of this.#connections.keys())
      if (!largest || holder.getHeld(resource) > largest.getHeld(resource)) largest = holder;
    return largest;
  }

  #evict(holder: Holder): void {
    this.evictionCount += 1;
    // Closing ends live queries, which must not happen while another one runs.
    for (const close of this.#connections.get(holder)!) void Promise.resolve().then(close);
    this.#connections.delete(holder);
    this.#leaving.add(holder);
  }
}
