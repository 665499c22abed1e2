import { Heap, type Random, seededRandom, stableHash } from '../toolkit/base/index.js';
import { Trace } from './trace.js';

export interface HeapEvent {
  readonly dueMs: number;
  /** Creation order. Breaks ties between events that are due at the same time. */
  readonly sequence: number;
  isCancelled: boolean;
}

/** With fewer cancelled events, compacting the heap is not worthwhile. */
const MIN_CANCELLED_TO_COMPACT = 1_024;

/** Events by due time, then by sequence. Skips cancelled events, and removes them when there are many. */
export class EventHeap<Event extends HeapEvent> {
  readonly #events = new Heap<Event>(isBefore);
  #cancelled = 0;

  push(event: Event): void {
    this.#events.push(event);
  }

  cancel(event: Event): void {
    if (event.isCancelled) return;
    event.isCancelled = true;
    this.#cancelled += 1;
    if (this.#cancelled <= MIN_CANCELLED_TO_COMPACT || this.#cancelled * 2 <= this.#events.size) return;
    this.#events.keep((kept) => !kept.isCancelled);
    this.#cancelled = 0;
  }

  /** Removes and returns the first event that is not cancelled; `undefined` if there is none. */
  pop(): Event | undefined {
    for (let first = this.#events.take(); first; first = this.#events.take()) {
      if (!first.isCancelled) return first;
      this.#cancelled -= 1;
    }
    return undefined;
  }
}

function isBefore(left: HeapEvent, right: HeapEvent): boolean {
  return left.dueMs < right.dueMs || (left.dueMs === right.dueMs && left.sequence < right.sequence);
}

/** The process or world that an event belongs to. */
export interface EventOwner {
  readonly name: string;
  /** Events of an owner that is not alive are discarded. */
  readonly isAlive: boolean;
  /** Returns true if the owner is paused and keeps the event for later. */
  keepIfPaused(event: Scheduled): boolean;
  /** Handles an exception thrown by a callback: an uncaught exception in a real process. */
  handleError(error: unknown): void;
}

export interface Scheduled {
  readonly dueMs: number;
  readonly sequence: number;
  readonly owner: EventOwner;
  readonly kind: string;
  readonly detail: Uint8Array | string | undefined;
  readonly callback: () => void;
  isCancelled: boolean;
}

/** Maximum number of events at the same virtual time. More indicates an endless loop. */
const MAX_EVENTS_PER_TURN = 200_000;

/** The original function, saved before `replaceGlobals` replaces it. */
const realSetImmediate = globalThis.setImmediate;

/**
 * The virtual time of a simulation. Runs events one at a time, in order of their due time. Before the next
 * event, everything that the current one triggered runs to completion: promises and `soon` callbacks.
 */
export class Scheduler {
  readonly trace = new Trace();
  readonly #heap = new EventHeap<Scheduled>();
  #nowMs = 0;
  #sequence = 0;
  /** Number of consecutive events at the current time. */
  #eventsAtSameTime = 0;
  #turn: (() => void)[] = [];
  #current: EventOwner | undefined;
  #last: EventOwner | undefined;

  /** Virtual milliseconds since the start. */
  get nowMs(): number {
    return this.#nowMs;
  }

  /** Owner of the current event; `undefined` between events. */
  get current(): EventOwner | undefined {
    return this.#current;
  }

  /** Name of the latest event's owner. */
  get lastOwner(): string | undefined {
    return this.#last?.name;
  }

  /**
   * Schedules `callback` for `owner` after `delayMs`. Events that are due together run in the order of these
   * calls.
   */
  schedule(
    owner: EventOwner,
    delayMs: number,
    kind: string,
    callback: () => void,
    detail?: Uint8Array | string,
  ): Scheduled {
    const dueMs = this.#nowMs + Math.max(0, delayMs);
    const event = { dueMs, sequence: this.#sequence++, owner, kind, detail, callback, isCancelled: false };
    this.#heap.push(event);
    return event;
  }

  cancel(event: Scheduled): void {
    this.#heap.cancel(event);
  }

  /** Runs `callback` at the end of the current turn, before the next event. */
  soon(callback: () => void): void {
    this.#turn.push(callback);
  }

  /** Adds an entry to the trace that is not an event, such as a fault or an operation. */
  note(process: string, kind: string, detail?: Uint8Array | string): void {
    this.trace.record({ timeMs: this.#nowMs, process, kind, detail });
  }

  /**
   * Runs events until `isDone` returns true; it is called after each event. Rejects if it throws, or if no
   * events are left.
   */
  run(isDone: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const next = (): void => {
        try {
          if (this.#turn.length > 0) {
            this.#runTurn();
          } else {
            this.#current = undefined;
            if (isDone()) return resolve();
            this.#runNextEvent();
          }
        } catch (error) {
          return reject(error instanceof Error ? error : new Error(String(error)));
        }
        // All microtasks run before the next macrotask. So everything that the event triggered has run, or
        // waits in `#turn`.
        realSetImmediate(next);
      };
      realSetImmediate(next);
    });
  }

  #runNextEvent(): void {
    const event = this.#takeNext();
    if (!event) throw new Error('the simulation stopped: no events are left');
    this.#advanceTo(event.dueMs);
    const { detail, kind, owner } = event;
    if (owner.keepIfPaused(event)) return;
    this.#current = owner;
    this.#last = owner;
    this.trace.record({ timeMs: this.#nowMs, process: owner.name, kind, detail });
    this.#call(owner, event.callback);
  }

  #advanceTo(dueMs: number): void {
    if (dueMs <= this.#nowMs) {
      this.#eventsAtSameTime += 1;
      if (this.#eventsAtSameTime < MAX_EVENTS_PER_TURN) return;
      throw new Error(
        `virtual time does not advance: ${MAX_EVENTS_PER_TURN} events at ${this.#nowMs} ms; look for an endless loop`,
      );
    }
    this.#nowMs = dueMs;
    this.#eventsAtSameTime = 0;
  }

  #takeNext(): Scheduled | undefined {
    for (let event = this.#heap.pop(); event; event = this.#heap.pop()) {
      if (event.owner.isAlive) return event;
    }
    return undefined;
  }

  #runTurn(): void {
    const turn = this.#turn;
    this.#turn = [];
    const owner = this.#current;
    for (const callback of turn) {
      if (owner) this.#call(owner, callback);
      else callback();
    }
  }

  #call(owner: EventOwner, callback: () => void): void {
    try {
      callback();
    } catch (error) {
      owner.handleError(error);
    }
  }
}

/** 2026-01-01, so that traces show realistic times. */
const EPOCH_MS = 1_767_225_600_000;

/** The clock of one simulated machine. It can run fast or slow, and jump. */
export class MachineClock {
  readonly #scheduler: Scheduler;
  #wallOffsetMs: number;
  #rate = 1;
  /** World time and local time at the latest change of the rate. */
  #worldMs = 0;
  #localMs = 0;

  /** @param wallOffsetMs Deviation of the wall clock. No two machines agree to the millisecond. */
  constructor(scheduler: Scheduler, wallOffsetMs: number) {
    this.#scheduler = scheduler;
    this.#wallOffsetMs = wallOffsetMs;
  }

  /** Wall clock: milliseconds since 1970, an integer. */
  get nowMs(): number {
    return Math.floor(EPOCH_MS + this.#wallOffsetMs + this.monotonicMs);
  }

  get monotonicMs(): number {
    return this.#localMs + (this.#scheduler.nowMs - this.#worldMs) * this.#rate;
  }

  /** Changes the wall clock. Does not affect the monotonic clock. */
  jump(byMs: number): void {
    this.#wallOffsetMs += byMs;
  }

  /** @param rate Speed relative to world time; 1 is exact. */
  drift(rate: number): void {
    this.#localMs = this.monotonicMs;
    this.#worldMs = this.#scheduler.nowMs;
    this.#rate = rate;
  }

  /** World time until this clock reaches `localMs` at its current rate. */
  worldMsUntil(localMs: number): number {
    return Math.max(0, localMs - this.monotonicMs) / this.#rate;
  }
}

/**
 * The randomness of one run, with a separate sequence for each purpose. Drawing more numbers for one purpose
 * does not change the others. So adding or removing a fault leaves the rest of the run unchanged for as long
 * as possible.
 */
export class Randomness {
  readonly #seed: number;

  constructor(seed: number) {
    this.#seed = seed;
  }

  /** Returns the sequence for one purpose, from its start. The same name always gives the same sequence. */
  fork(concern: string): Random {
    // stableHash mixes well, so that seeds 1 and 2 give unrelated sequences.
    return seededRandom(stableHash(`${this.#seed}:${concern}`));
  }
}

/** Returns an integer from `min` (inclusive) to `end` (exclusive). */
export function integerBetween(random: Random, min: number, end: number): number {
  return min + Math.floor(random() * (end - min));
}

/** Returns a duration in steps of one microsecond, which keeps traces readable. */
export function millisecondsBetween(random: Random, minMs: number, endMs: number): number {
  return Math.round((minMs + random() * (endMs - minMs)) * 1_000) / 1_000;
}

/** Returns a random element. Throws if `choices` is empty. */
export function choose<Choice>(random: Random, choices: readonly Choice[]): Choice {
  const choice = choices[integerBetween(random, 0, choices.length)];
  if (choice === undefined) throw new RangeError('nothing to choose from');
  return choice;
}
