/**
 * # Indexes that never go back
 *
 * Fencing tokens, the positions of events and the IDs of sessions come from the index of an entry, and outlive its log.
 * A new cluster may replace an old one, so its numbers must be higher, although its log begins at 1. The founders write
 * their first entries independently, and cannot take an index from their clocks. So the group adds an **offset** to each
 * index that it shows to a program. The time in the first leader's entry decides that offset.
 *
 * A restored log and the child of a split begin at a high index, and need no offset. Logs depend on each number here.
 */
import { type SessionId, toSessionId } from '../../protocol/index.js';
import { createSection, decodeSectionHead, type Section, type SectionContext } from '../sections/sections.js';
import type { Semantics } from '../semantics/versions.js';

/** More entries than any group writes. Only the log of a founded group has lower indexes. */
const MIN_INDEX_JUMP = 1e12;
/** Shown indexes follow the clock, faster than any group writes entries. */
export const INDEXES_PER_MS = 1_000;
export const INDEX_EPOCH_MS = Date.UTC(2025, 0);
/** A century, so that a wrong clock cannot use up the indexes. */
const MAX_ELAPSED_MS = 100 * 365 * 86_400_000;

/** The highest IDs of leases are kept for a group whose import has raised its indexes to the bit of brief sessions. */
const RESERVED_SESSION_IDS = 2 ** 48;
const FIRST_RESERVED_SESSION_ID = 2 ** 52 - RESERVED_SESSION_IDS;

/** Returns a distance between two indexes that exceeds the entries of any group in this time. */
export function getIndexJump(elapsedMs: number): number {
  return MIN_INDEX_JUMP + Math.floor(Math.min(Math.max(0, elapsedMs), MAX_ELAPSED_MS) * INDEXES_PER_MS);
}

interface Start {
  readonly index: number;
  /** The index that programs see for that entry. */
  readonly shown: number;
}

const SECTION = 'index-offset';

const getOffset = (start: Start | null | undefined): number => (start ? start.shown - start.index : 0);

/** Returns the index that programs see for the last entry of a snapshot. No lease in it has a higher ID. */
export function readShownIndex({ index, sections }: SectionContext): number {
  const head = sections.get(SECTION);
  return index + getOffset(head && (decodeSectionHead(head) as Start | null));
}

export class IndexOffset {
  readonly section: Section = createSection<Start | null>({
    name: SECTION,
    save: () => this.#start,
    restore: (start) => (this.#start = start ?? undefined),
    // The offset only stays if the old group was ahead of the clock.
    convertForRestore: (start, index) =>
      start && start.shown >= index ? { index, shown: index + start.shown - start.index } : null,
  });
  #start: Start | undefined;

  get value(): number {
    return getOffset(this.#start);
  }

  /**
   * Returns the ID of the session that the entry at `index` opens.
   *
   * A leader predicts that ID before the earlier entries are applied, and one of those may activate other semantics or
   * raise the offset. The ID that it has predicted must then belong to no session. So each such change moves the IDs by
   * at least `minOffsetStep`.
   */
  getSessionId(index: number, isBrief: boolean | undefined, { sessions }: Semantics): SessionId {
    if (!sessions.offsetsIds) return toSessionId(index, isBrief);
    const reserved = FIRST_RESERVED_SESSION_ID + (index % RESERVED_SESSION_IDS);
    return toSessionId(Math.min(index + this.value, reserved), isBrief);
  }

  /** Must be called for the entry that first activates a group's machines. No command can precede it. */
  found(index: number, timeMs: number): void {
    if (index < MIN_INDEX_JUMP) this.raise(index, getIndexJump(timeMs - INDEX_EPOCH_MS));
  }

  /** Must be called for an entry that activates other semantics. An earlier import may have left a small offset. */
  switchTo({ sessions: { minOffsetStep } }: Semantics, index: number): void {
    if (this.value > 0) this.raise(index, index + minOffsetStep);
  }

  /**
   * Makes programs see at least `shown` for the entry at `index`.
   *
   * @param minStep The least amount by which the offset rises, if it must rise. See {@link getSessionId}.
   */
  raise(index: number, shown: number, minStep = 0): void {
    const current = index + this.value;
    if (shown > current) this.#start = { index, shown: Math.max(shown, current + minStep) };
  }
}
