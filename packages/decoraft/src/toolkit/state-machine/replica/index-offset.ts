/**
 * # Indexes that never go back
 *
 * Fencing tokens and the positions of events come from the index of an entry, and other systems store them. A new
 * cluster may replace an old one, so its numbers must be higher, although its log begins at 1. The founders write
 * their first entries independently, and cannot take an index from their clocks. So the group adds an **offset** to each
 * index that it shows to a program. The time in the first leader's entry decides that offset.
 *
 * A restored log and the child of a split begin at a high index, and need no offset. Logs depend on each number here.
 */
import { createSection, type Section } from '../sections/sections.js';

/** More entries than any group writes. Only the log of a founded group has lower indexes. */
const MIN_INDEX_JUMP = 1e12;
/** Shown indexes follow the clock, faster than any group writes entries. */
export const INDEXES_PER_MS = 1_000;
export const INDEX_EPOCH_MS = Date.UTC(2025, 0);
/** A century, so that a wrong clock cannot use up the indexes. */
const MAX_ELAPSED_MS = 100 * 365 * 86_400_000;

/** Returns a distance between two indexes that exceeds the entries of any group in this time. */
export function getIndexJump(elapsedMs: number): number {
  return MIN_INDEX_JUMP + Math.floor(Math.min(Math.max(0, elapsedMs), MAX_ELAPSED_MS) * INDEXES_PER_MS);
}

interface Start {
  readonly index: number;
  /** The index that programs see for that entry. */
  readonly shown: number;
}

export class IndexOffset {
  readonly section: Section = createSection<Start | null>({
    name: 'index-offset',
    save: () => this.#start,
    restore: (start) => (this.#start = start ?? undefined),
    // The offset only stays if the old group was ahead of the clock.
    convertForRestore: (start, index) =>
      start && start.shown >= index ? { index, shown: index + start.shown - start.index } : null,
  });
  #start: Start | undefined;

  get value(): number {
    return this.#start ? this.#start.shown - this.#start.index : 0;
  }

  /** Must be called for the entry that first activates a group's machines. No command can precede it. */
  found(index: number, timeMs: number): void {
    if (index < MIN_INDEX_JUMP) this.raise(index, getIndexJump(timeMs - INDEX_EPOCH_MS));
  }

  /** Makes programs see at least `shown` for the entry at `index`. */
  raise(index: number, shown: number): void {
    if (shown > index + this.value) this.#start = { index, shown };
  }
}
