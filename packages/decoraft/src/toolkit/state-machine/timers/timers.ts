import { assertInvariant, Heap, Ledger, type LoggedPrincipal, type SharedRoom } from '../../base/index.js';
import {
  DEFAULT_GROUP_LIMITS,
  type MachineId,
  type OperationId,
  type TimerId,
} from '../../protocol/index.js';
import type { Belonging } from './attribution.js';
import { type CommandCause, countCall, getAllowance } from '../entry/delivery.js';
import type { LimitsSource } from '../sessions/sessions.js';
import type { Shortage } from '../entry/shortage.js';

/** A queue is rebuilt when more cancelled timers than this, and more than are waiting, are left in it. */
const MIN_CANCELLED = 1_024;

/** Leaves room for the later timers of an instance. */
export const MAX_TIMER_ID = 2 ** 52;
const TIMER_IDS_PER_MS = 1_000;

/** Returns the log time in microseconds, which is above all IDs that any cluster has issued before. Logs depend on it. */
export function getUnusedTimerId(timeMs: number): TimerId {
  return Math.min(Math.ceil(timeMs * TIMER_IDS_PER_MS), MAX_TIMER_ID) as TimerId;
}

/** A command that runs when log time reaches its due time. */
export interface Timer {
  readonly machine: MachineId;
  /** Unique within its machine, so machines do not affect each other's IDs. */
  readonly id: TimerId;
  /** In log time: see `CommandContext.time`. */
  readonly dueMs: number;
  readonly operation: OperationId;
  /** Positional arguments, encoded when it was scheduled. */
  readonly args: Uint8Array;
  /** The principal of the command that scheduled it. */
  principal?: LoggedPrincipal;
}

/** Holds the timers of a machine: {@link Timers}, or an entity. */
export type TimerStore = Pick<
  Timers,
  'add' | 'adopt' | 'cancel' | 'find' | 'findShortage' | 'getNextId' | 'getRoom' | 'listIds'
> &
  Partial<Belonging>;

/** The pending timers of a machine. */
export interface PendingMachineTimers {
  readonly machine: MachineId;
  /** The ID of the next timer. IDs are never reused. */
  readonly nextId: TimerId;
  /** In order of their IDs. */
  readonly waiting: readonly Timer[];
}

/** The IDs of timers that are due at the same time, in the order in which they were scheduled. */
interface DueTogether {
  readonly ids: TimerId[];
  /** The position in `ids` of the first timer that is still queued. */
  next: number;
}

/**
 * The timers of a group. Part of the replicated state: only `apply` changes it, and they fire by log time,
 * so they fire on every replica at the same entry.
 */
export class Timers {
  byUser = new Ledger();
  readonly #core: LimitsSource;
  readonly #mayFire: (machine: MachineId) => boolean;
  readonly #byMachine = new Map<MachineId, Schedule>();
  #count = 0;

  /** @param mayFire See `Messages.takesTimers`. */
  constructor(core: LimitsSource, mayFire: (machine: MachineId) => boolean = () => true) {
    this.#mayFire = mayFire;
    this.#core = core;
  }

  /** The number of pending timers. */
  get count(): number {
    return this.#count;
  }

  /** The log time at which the next timer fires; Infinity if there is none. */
  get nextDueMs(): number {
    let nextMs = Infinity;
    for (const [machine, { nextDueMs }] of this.#byMachine)
      if (nextDueMs < nextMs && this.#mayFire(machine)) nextMs = nextDueMs;
    return nextMs;
  }

  getNextId(machine: MachineId): TimerId {
    return this.#byMachine.get(machine)?.nextId ?? (1 as TimerId);
  }

  find(machine: MachineId, id: TimerId): Omit<Timer, 'machine'> | undefined {
    return this.#byMachine.get(machine)?.waiting.get(id);
  }

  /**
   * Checks the group's limit for one more timer.
   *
   * @param uncommitted The timers that the running command has scheduled, less those that it has cancelled.
   * @param reservedFor The machine, if the timer may use the reserve.
   */
  findShortage(uncommitted: number, cause: CommandCause, reservedFor?: MachineId): Shortage | undefined {
    const { timers: limit } = this.#core.limits.current;
    const { overdraft, reserved } = this.#core.semantics.timers;
    const reserve = reservedFor === undefined ? 0 : reserved;
    const allowance = getAllowance(cause, overdraft, limit, DEFAULT_GROUP_LIMITS.timers) + reserve;
    if (this.#count + uncommitted < allowance) return undefined;
    if (reservedFor !== undefined) {
      // The timers of messages may have used up the reserve.
      const isOnlyTimer = (this.#byMachine.get(reservedFor)?.waiting.size ?? 0) + uncommitted <= 0;
      if (isOnlyTimer) return undefined;
    }
    return {
      need: { kind: 'timers', uncommitted, reservedFor },
      isTooLarge: uncommitted >= allowance,
      message: `the group has reached its limit of ${limit} pending timers; cancel some, or raise the limit \`timers\``,
    };
  }

  /** Returns the room for timers here, and the part of it that a user holds. */
  getRoom(user: string): SharedRoom & { readonly held: number } {
    const used = Math.max(this.#count, this.byUser.total);
    return { limit: this.#core.limits.current.timers, used, held: this.byUser.get(user) };
  }

  add(timer: Omit<Timer, 'id'>): TimerId {
    const schedule = this.#getSchedule(timer.machine);
    const id = schedule.nextId;
    schedule.nextId = (id + 1) as TimerId;
    schedule.insert({ ...timer, id });
    this.#count += 1;
    countCall(this.byUser, timer, 1);
    return id;
  }

  /**
   * Adds timers that have their IDs already, and lets later IDs start at `nextId` or above. The IDs must be unused, and
   * below `nextId`.
   */
  adopt(machine: MachineId, timers: readonly Omit<Timer, 'machine'>[], nextId: TimerId): void {
    const schedule = this.#getSchedule(machine);
    schedule.nextId = Math.max(schedule.nextId, nextId) as TimerId;
    if (timers.length === 0) return;
    schedule.merge(timers.map((timer) => ({ ...timer, machine })));
    this.#count += timers.length;
    for (const timer of timers) countCall(this.byUser, timer, 1);
  }

  listIds(machine: MachineId): readonly TimerId[] {
    return [...(this.#byMachine.get(machine)?.waiting.keys() ?? [])];
  }

  /** Cancels a timer of the given machine. Returns whether it was pending. */
  cancel(machine: MachineId, id: TimerId): boolean {
    const timer = this.find(machine, id);
    if (!timer) return false;
    this.#getSchedule(machine).remove(id);
    this.#count -= 1;
    countCall(this.byUser, timer, -1);
    return true;
  }

  /**
   * Takes the timers that are due at `timeMs`, ordered by due time, then by machine and ID. Each one can be
   * cancelled until it is taken. Timers scheduled meanwhile are left for the next call.
   *
   * @param limit The number of timers to take per machine.
   */
  *takeDue(timeMs: number, limit: number): Generator<Timer, void> {
    const due: Timer[] = [];
    for (const [machine, schedule] of this.#byMachine)
      if (this.#mayFire(machine)) due.push(...schedule.dequeue(timeMs, limit));
    for (const timer of due.toSorted(compareTurns)) if (this.cancel(timer.machine, timer.id)) yield timer;
  }

  /** The timers of every machine that has ever scheduled one, by machine ID. */
  all(): readonly PendingMachineTimers[] {
    return [...this.#byMachine]
      .map(([machine, { nextId, waiting }]) => ({ machine, nextId, waiting: [...waiting.values()] }))
      .toSorted((left, right) => left.machine - right.machine);
  }

  /** Returns the timers that fire next, in that order. Reads all timers, but sorts only few. */
  listNext(limit: number): readonly Timer[] {
    let next: Timer[] = [];
    let last: Timer | undefined;
    for (const { waiting } of this.#byMachine.values()) {
      for (const timer of waiting.values()) {
        if (last && compareTurns(timer, last) > 0) continue;
        next.push(timer);
        if (next.length < 2 * limit) continue;
        next = next.toSorted(compareTurns).slice(0, limit);
        last = next.at(-1);
      }
    }
    return next.toSorted(compareTurns).slice(0, limit);
  }

  /** Replaces all timers. */
  restore(all: readonly PendingMachineTimers[]): void {
    this.#byMachine.clear();
    this.#count = 0;
    this.byUser = new Ledger();
    for (const { machine, nextId, waiting } of all) {
      const schedule = this.#getSchedule(machine);
      schedule.nextId = nextId;
      for (const timer of waiting) schedule.insert(timer);
      for (const timer of waiting) countCall(this.byUser, timer, 1);
      this.#count += schedule.waiting.size;
    }
  }

  #getSchedule(machine: MachineId): Schedule {
    const existing = this.#byMachine.get(machine);
    if (existing) return existing;
    const schedule = new Schedule();
    this.#byMachine.set(machine, schedule);
    return schedule;
  }
}

/**
 * The timers of one machine. The heap holds due times instead of timers: comparing timers reads memory all
 * over the heap, which was most of the cost of a timer when 60,000 were due together.
 */
class Schedule {
  nextId = 1 as TimerId;
  readonly waiting = new Map<TimerId, Timer>();
  #dueTimes = new Heap<number>(isLess);
  readonly #byDueTime = new Map<number, DueTogether>();
  /** How many ids are queued, including cancelled timers. */
  #queued = 0;

  /** When the next timer is due; infinite if there is none. */
  get nextDueMs(): number {
    return this.#dueTimes.first ?? Infinity;
  }

  insert(timer: Timer): void {
    this.waiting.set(timer.id, timer);
    this.#enqueue(timer);
  }

  /** Inserts timers with any IDs. Afterwards, all are in the order of their IDs, as after a snapshot. */
  merge(timers: readonly Timer[]): void {
    const all = [...this.waiting.values(), ...timers].toSorted((one, other) => one.id - other.id);
    this.waiting.clear();
    for (const timer of all) this.waiting.set(timer.id, timer);
    this.#rebuild();
  }

  remove(id: TimerId): void {
    this.waiting.delete(id);
    if (this.#queued > 2 * this.waiting.size + MIN_CANCELLED) this.#rebuild();
    else this.#skipCancelled();
  }

  /** Takes at most `limit` due timers from the queue. They count as waiting until they are removed. */
  dequeue(timeMs: number, limit: number): readonly Timer[] {
    const due: Timer[] = [];
    for (let together = this.#first; together && this.nextDueMs <= timeMs; together = this.#first) {
      if (due.length === limit) return due;
      const timer = this.waiting.get(together.ids[together.next] as TimerId);
      assertInvariant(timer !== undefined, 'the first timer in the queue must be pending');
      due.push(timer);
      together.next += 1;
      this.#queued -= 1;
      this.#skipCancelled();
    }
    return due;
  }

  #enqueue({ dueMs, id }: Timer): void {
    this.#queued += 1;
    const together = this.#byDueTime.get(dueMs);
    if (together) {
      together.ids.push(id);
    } else {
      this.#byDueTime.set(dueMs, { ids: [id], next: 0 });
      this.#dueTimes.push(dueMs);
    }
  }

  /** Removes cancelled timers from the front of the queue. */
  #skipCancelled(): void {
    for (let together = this.#first; together; together = this.#first) {
      while (together.next < together.ids.length) {
        if (this.waiting.has(together.ids[together.next] as TimerId)) return;
        together.next += 1;
        this.#queued -= 1;
      }
      this.#byDueTime.delete(this.nextDueMs);
      this.#dueTimes.take();
    }
  }

  get #first(): DueTogether | undefined {
    return this.#byDueTime.get(this.nextDueMs);
  }

  #rebuild(): void {
    this.#dueTimes = new Heap(isLess);
    this.#byDueTime.clear();
    this.#queued = 0;
    for (const timer of this.waiting.values()) this.#enqueue(timer);
  }
}

const isLess = (left: number, right: number): boolean => left < right;

function compareTurns(left: Timer, right: Timer): number {
  return left.dueMs - right.dueMs || left.machine - right.machine || left.id - right.id;
}
