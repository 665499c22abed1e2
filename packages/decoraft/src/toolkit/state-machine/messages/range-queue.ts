/**
 * The order in which ranges take their steps: see `ranges.ts`. Each user has one *lane*, however many ranges it sends.
 * So has each chain without a user. The lanes take turns.
 *
 * Within a lane, the range with the most hops goes first. A cascade thus runs depth first, and only a few of its ranges
 * exist at a time.
 */
import { assertInvariant, getUser } from '../../base/index.js';
import type { Letter } from './message.js';

/** The position of a mailbox in the queue. It keeps the letter, because the first letter of a mailbox changes. */
export interface RangeQueueEntry<Item> {
  readonly item: Item;
  readonly letter: Letter;
}

export class RangeQueue<Item extends { readonly first: Letter }> {
  /** In the order of their turns. No lane is empty, and its last entry is the next to run. */
  readonly #lanes = new Map<string | number, RangeQueueEntry<Item>[]>();

  get isEmpty(): boolean {
    return this.#lanes.size === 0;
  }

  add(item: Item): RangeQueueEntry<Item> {
    const entry = { item, letter: item.first };
    const name = getLaneName(entry.letter);
    const lane = this.#lanes.get(name) ?? [];
    lane.splice(lane.findLastIndex(({ letter }) => runsBefore(entry.letter, letter)) + 1, 0, entry);
    this.#lanes.set(name, lane);
    return entry;
  }

  remove(entry: RangeQueueEntry<Item>): void {
    const name = getLaneName(entry.letter);
    const lane = this.#getLane(name);
    lane.splice(lane.lastIndexOf(entry), 1);
    if (lane.length === 0) this.#lanes.delete(name);
  }

  /** Returns the next mailbox of the first lane that may run. */
  findNext(mayRun: (letter: Letter) => boolean): Item | undefined {
    for (const lane of this.#lanes.values()) {
      const next = lane.at(-1);
      if (next && mayRun(next.letter)) return next.item;
    }
    return undefined;
  }

  /** Moves the lane of a queued mailbox after all others. */
  endTurn({ first }: Item): void {
    const name = getLaneName(first);
    const lane = this.#getLane(name);
    this.#lanes.delete(name);
    this.#lanes.set(name, lane);
  }

  /** Adding the result to an empty queue restores this order. */
  toArray(): Item[] {
    return [...this.#lanes.values()].flat().map(({ item }) => item);
  }

  #getLane(name: string | number): RangeQueueEntry<Item>[] {
    const lane = this.#lanes.get(name);
    assertInvariant(lane !== undefined, 'a queued mailbox has a lane');
    return lane;
  }
}

const getLaneName = ({ message }: Letter): string | number => getUser(message.principal) ?? message.chain;

const runsBefore = (one: Letter, other: Letter): boolean =>
  (other.message.hops - one.message.hops || one.id - other.id) < 0;
