/**
 * # The order of waiting work
 *
 * Each source has a *lane*, which remembers the time that its work has recently taken. The lane with the least time
 * goes first (least attained service). So light sources pass heavy ones, and busy sources get equal time, whatever
 * the size and the number of their calls.
 *
 * That order alone could starve a lane, such as one whose last call has met a garbage collection. So a tenth of the
 * time goes to the lanes that have waited longest.
 *
 * One request is several pieces of work. Among thousands of light sources, the first piece would make its lane the
 * heaviest, and each further piece would wait for all others. So a turn may come with a *grace*: a little time, for
 * which the next pieces go first.
 */
import { Heap, WaitQueue, type WaitQueueEntry } from '../base/index.js';

/** The time of past work counts half after this long. */
const HALF_LIFE_MS = 1_000;
/** A new source starts with this time, so that a source which is known to be light passes a crowd of new ones. */
const UNKNOWN_MS = 1;
/** A lane without work is forgotten after this time. */
export const LANE_MEMORY_MS = 10_000;

/** A grace that is not used ends after this time. */
const GRACE_PERIOD_MS = 250;

const OLDEST_SHARE = 0.1;
/** The oldest lane goes first once it has earned this time. */
const MIN_CREDIT_MS = 4;
/** After a long turn of the oldest lane, the next oldest waits for at most ten times this long. */
const MAX_DEBT_MS = 100;

/** The waiting work of one source, in the order of its arrival. */
export class Lane extends WaitQueue<() => void> {
  readonly source: unknown;
  /** Whether the lane waits for a turn, has one, or waits for the end of its pause. */
  isActive = false;
  pausedUntilMs = -Infinity;
  /** The time of its recent work, as of {@link updatedMs}. */
  usedMs = UNKNOWN_MS;
  updatedMs: number;
  /** The time of its last work that has waited. */
  lastMs = 0;
  /** Whether its current wait is within a grace. */
  #continues = false;
  #graceLeftMs = 0;
  #graceEndMs = -Infinity;

  constructor(source: unknown, nowMs: number) {
    super();
    this.source = source;
    this.updatedMs = nowMs;
  }

  charge(durationMs: number, nowMs: number): void {
    this.usedMs = this.usedMs * Math.exp((Math.LN2 * (this.updatedMs - nowMs)) / HALF_LIFE_MS) + durationMs;
    this.updatedMs = nowMs;
    this.#graceLeftMs -= durationMs;
  }

  /** Returns the time by which the lane is ordered during this wait. */
  beginWait(nowMs: number): number {
    this.charge(0, nowMs);
    this.#continues = this.#graceLeftMs > 0 && nowMs < this.#graceEndMs;
    return this.#continues ? 0 : this.usedMs;
  }

  /** Must be called at the start of a turn. Does nothing if a grace has brought that turn. */
  beginGrace(graceMs: number, nowMs: number): void {
    if (this.#continues) return;
    this.#graceLeftMs = graceMs;
    this.#graceEndMs = nowMs + GRACE_PERIOD_MS;
  }
}

interface Ticket {
  readonly entry: WaitQueueEntry<Lane>;
  /** Does not decay during the wait, or a crowd of heavy lanes would look light at the end of each round. */
  readonly usedMs: number;
  readonly number: number;
}

const isLighter = (left: Ticket, right: Ticket): boolean =>
  left.usedMs === right.usedMs ? left.number < right.number : left.usedMs < right.usedMs;

/** The lanes of one kind of work. */
export class FairQueue {
  readonly #lanes = new Map<unknown, Lane>();
  readonly #byAge = new WaitQueue<Lane>();
  /** Also has the void tickets of lanes that were taken. */
  readonly #byUse = new Heap(isLighter);
  #ticketCount = 0;
  /** The time that the oldest lanes have earned by being passed. */
  #creditMs = 0;
  /** The change of that credit for each millisecond of the current turn. */
  #creditRate = 0;

  /** The number of lanes that wait for a turn. */
  get size(): number {
    return this.#byAge.size;
  }

  findLane(source: unknown): Lane | undefined {
    return this.#lanes.get(source);
  }

  getLane(source: unknown, nowMs: number): Lane {
    let lane = this.#lanes.get(source);
    if (!lane) {
      lane = new Lane(source, nowMs);
      this.#lanes.set(source, lane);
    }
    return lane;
  }

  add(lane: Lane, nowMs: number): void {
    const usedMs = lane.beginWait(nowMs);
    this.#byUse.push({ entry: this.#byAge.add(lane), usedMs, number: this.#ticketCount++ });
  }

  /** The lane that has the next turn. The queue must not be empty. */
  get next(): Lane {
    return this.#nextEntry.item;
  }

  get #nextEntry(): WaitQueueEntry<Lane> {
    return this.#creditMs >= MIN_CREDIT_MS ? this.#byAge.firstEntry! : this.#findLightest();
  }

  #findLightest(): WaitQueueEntry<Lane> {
    while (!this.#byUse.first!.entry.isQueued) this.#byUse.take();
    return this.#byUse.first!.entry;
  }

  /** Removes and returns {@link next}. */
  take(): Lane {
    const oldest = this.#byAge.firstEntry!;
    const next = this.#nextEntry;
    if (oldest === this.#findLightest()) this.#creditRate = 0;
    else this.#creditRate = next === oldest ? OLDEST_SHARE - 1 : OLDEST_SHARE;
    this.#byAge.remove(next);
    return next.item;
  }

  /** Counts work of the lane that was taken last. */
  recordTurn(durationMs: number): void {
    this.#creditMs = Math.max(-MAX_DEBT_MS, this.#creditMs + this.#creditRate * durationMs);
  }

  forgetIdle(nowMs: number): void {
    this.#byUse.keep(({ entry }) => entry.isQueued);
    for (const { isActive, pausedUntilMs, source, updatedMs } of this.#lanes.values()) {
      if (!isActive && nowMs > Math.max(pausedUntilMs, updatedMs + LANE_MEMORY_MS))
        this.#lanes.delete(source);
    }
  }
}
