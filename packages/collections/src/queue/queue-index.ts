import { SortedKeys } from '../support/sorted-keys.js';
import type { QueueItem, QueueState } from './queue-state.js';

/**
 * Finds the items of `Queues` without scanning them. Derived from the state. Item IDs are unique in a machine,
 * and an item is in one queue at a time.
 */
export class QueueIndex {
  /** The position of each ready item in its list, by item ID. */
  readonly positions = new Map<number, number>();
  /** The IDs of the delivered items. */
  readonly delivered = new Set<number>();
  readonly #ids = new Map<string, SortedKeys<number>>();
  readonly #failedByOrigin = new Map<string, number>();
  readonly #failedByQueue = new Map<string, number>();

  /** The names of the queues that have dead letters. */
  get failing(): Iterable<string> {
    return this.#failedByOrigin.keys();
  }

  reset(queues: ReadonlyMap<string, QueueState>): void {
    const parts = [this.positions, this.delivered, this.#ids, this.#failedByOrigin, this.#failedByQueue];
    for (const part of parts) part.clear();
    for (const [name, { inFlight, items, prioritized, ready }] of queues) {
      for (const item of items.values()) this.add(name, item);
      for (const { item } of inFlight.values()) this.delivered.add(item);
      for (const { values } of [ready, ...prioritized.values()]) {
        for (const [position, id] of values) this.positions.set(id, position);
      }
    }
  }

  add(name: string, item: QueueItem): void {
    const ids = this.#ids.get(name) ?? new SortedKeys<number>();
    this.#ids.set(name, ids);
    ids.add(item.id);
    this.#countFailed(name, item, 1);
  }

  delete(name: string, item: QueueItem): void {
    const ids = this.#ids.get(name);
    ids?.delete(item.id);
    if (ids?.isEmpty) this.#ids.delete(name);
    this.#countFailed(name, item, -1);
  }

  /** Iterates over the IDs of a queue's items above `after`, in order. */
  getIds(name: string, after: number): Iterable<number> {
    return this.#ids.get(name)?.from(after + 1) ?? [];
  }

  /** Returns the numbers of dead letters that come from this queue, and that are in it. */
  getFailedCounts(name: string): { readonly failed: number; readonly deadLetters: number } {
    return { failed: this.#failedByOrigin.get(name) ?? 0, deadLetters: this.#failedByQueue.get(name) ?? 0 };
  }

  #countFailed(name: string, { from }: QueueItem, change: number): void {
    if (from === undefined) return;
    addTo(this.#failedByOrigin, from, change);
    addTo(this.#failedByQueue, name, change);
  }
}

function addTo(counts: Map<string, number>, name: string, change: number): void {
  const count = (counts.get(name) ?? 0) + change;
  if (count > 0) counts.set(name, count);
  else counts.delete(name);
}
