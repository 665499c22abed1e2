/**
 * # Time for the work of callers
 *
 * Queries, methods of services, schemas and access rules run on the thread that also sends heartbeats and writes
 * the log. 400 calls of 25 ms in a row would cost the node its leadership. So one scheduler per server runs all such
 * work in *slices*, with a turn of the event loop after each.
 *
 * Work runs at once while the slice has time left. Otherwise it waits under its *kind*, such as queries or the
 * requests for one service, and its *source*: the ID of a user's account, or else of a connection. Each slice begins
 * with another kind, so the queries of a thousand users delay a command by one slice. Within a kind, the sources share
 * the time by the rules of `fair-queue.ts`.
 *
 * Work cannot be interrupted, so one long call (an *overrun*) delays the others in any order. Its user pays
 * for that time from its quota, but only if another caller has had to wait: see `overruns.ts`.
 *
 * All work of visitors (anonymous users) is one kind, which gets at most half the time: see `visitors/time.ts`.
 *
 * Committed entries do not wait here, because they can be neither refused nor reordered: see `LogBudget` of `host/`.
 */
import {
  afterMicrotasks,
  type Clock,
  createRefusal,
  type DecoraftError,
  isVisitor,
  runWithoutContext,
  WaitQueue,
} from '../base/index.js';
import { AwaitWindow } from './await-window.js';
import { FairQueue, type Lane, LANE_MEMORY_MS } from './fair-queue.js';
import { Overruns } from './overruns.js';
import { VisitorTime } from './visitors/time.js';

/** Work cannot be interrupted, so the last call of a slice may exceed this time. */
const SLICE_MS = 4;
/**
 * After this much work, the next turn of the event loop begins a new slice. Otherwise short turns would add up to a
 * whole slice, and the next requests would wait in queues although no turn has been long.
 */
const RENEWAL_MS = 0.5;
/** Work that costs more when split, such as checking a batch of commands, is only split after this time. */
export const LONG_SLICE_MS = 20;
/**
 * After an overlong slice, the scheduler rests for one turn of the event loop per excess millisecond, but at
 * most for this share of the slice's time. A message needs several such turns to get from one socket to the
 * next.
 */
const REST_SHARE = 0.25;
const MAX_REST_TURNS = 16;
/** After long work, its kind is skipped in the rotation once for each extra slice that it took, up to this number. */
const MAX_SKIPPED_TURNS = 12;
/** Slow work is postponed to a fresh slice, so that earlier replies are sent first, but at most this many times. */
const MAX_POSTPONEMENTS = 4;
/** A paused source is checked at this interval, so that no timer outlasts a closed server for long. */
export const PAUSE_CHECK_MS = 100;

/**
 * A request that has waited this long is refused. Far below the timeout of an attempt, after which the client would
 * repeat the request elsewhere while this node still works on it.
 */
const MAX_WAIT_MS = 1_000;
/** A request is only refused after this many slices: fewer mean one slow call or a paused process, not overload. */
const MIN_WAITED_SLICES = 4;
const RETRY_AFTER_MS = 250;

/** Returns how long a request may wait: at most half of its remaining time, to leave the rest for the work. */
export function getMaxWaitMs(remainingMs = Infinity): number {
  return Math.min(MAX_WAIT_MS, remainingMs / 2);
}

/** @param what The work that has waited for too long, such as `this query`. */
export function createNoTimeError(what: string, retryAfterMs = RETRY_AFTER_MS): DecoraftError {
  const message = `the node is too busy to start ${what} in time; retry later, or make the slowest calls cheaper`;
  return createRefusal('Overloaded', message, { retryAfterMs });
}

type Kind = string | number;
type Work<Result> = () => Result | Promise<Result>;

/** Identifies one call of `followMicrotasks`. */
export type FollowedWork = object;

const VISITORS = 'visitors';

const resolveKind = (kind: Kind, source: unknown): Kind => (isVisitor(source) ? VISITORS : kind);

class KindQueue extends FairQueue {
  readonly kind: Kind;
  /** A kind with waiting work only leaves the rotation while it is blocked. */
  isInRotation = false;
  turnsToSkip = 0;
  window: AwaitWindow | undefined;
  time: VisitorTime | undefined;

  constructor(kind: Kind) {
    super();
    this.kind = kind;
  }

  get isBlocked(): boolean {
    return this.window?.isFull === true || this.time?.isResting === true;
  }
}

export class WorkScheduler {
  /** The time of all work so far, for metrics. */
  totalMs = 0;
  /** The length of all queues, for metrics. */
  waitingCount = 0;
  readonly overruns: Overruns;
  /** @internal */
  readonly visitorTime: VisitorTime;
  readonly #clock: Clock;
  readonly #soon: (callback: () => void) => void;
  readonly #queues = new Map<Kind, KindQueue>();
  /** The kinds with waiting work, in the order of their next turns. */
  readonly #rotation = new WaitQueue<KindQueue>();
  /** The lane (one source's queue) being served, in the first kind of the rotation. Kept until it or the slice ends. */
  #turn: Lane | undefined;
  #forgottenAtMs = -Infinity;
  /** The value of {@link totalMs} at the start of the slice. */
  #sliceStartMs = 0;
  #sliceCount = 0;
  #hasSliceWorked = false;
  #postponements = 0;
  #otherWorkMs = 0;
  #isSlicePlanned = false;
  /** Whether the server has accepted a connection in this turn of the event loop. */
  #hasAccepted = false;
  /** The start of the running work, if there is any. */
  #startMs: number | undefined;
  /** The kind and the source of the running work, if they are known. */
  #kind: Kind | undefined;
  #source: unknown;
  /** The time of the running work within {@link runRequested}. */
  #requestedMs = 0;
  #isInRequest = false;
  /** Whether the running work was queued, and so comes from the lane {@link #turn}. */
  #isFromQueue = false;
  /** Set while the running work continues in microtasks: see {@link followMicrotasks}. Calling it ends that work. */
  #endFollowed: ((isPending: boolean) => void) | undefined;
  #awaitsMicrotasks = false;

  /** @param soon Calls its callback after the input that is available now, like `setImmediate`. */
  constructor(clock: Clock, soon: (callback: () => void) => void) {
    this.#clock = clock;
    this.#soon = soon;
    this.overruns = new Overruns(clock);
    const visitors = this.#getQueue(VISITORS);
    this.visitorTime = new VisitorTime(clock, () => this.#joinRotation(visitors));
    visitors.time = this.visitorTime;
  }

  /** Whether the slice has time left. Work that consists of many calls must check this after each. */
  get hasTime(): boolean {
    const runningMs = this.#startMs === undefined ? 0 : this.#clock.monotonicMs() - this.#startMs;
    return this.totalMs + runningMs - this.#sliceStartMs < SLICE_MS;
  }

  /** Whether new work may use {@link runNow}. It may neither overtake its kind's queue nor run within queued work. */
  mayRunNow(kind: Kind, source?: unknown): boolean {
    if (this.#isFromQueue || this.#endFollowed) return false;
    const queue = this.#queues.get(resolveKind(kind, source));
    if (queue?.isInRotation || queue?.isBlocked) return false;
    const lane = queue?.findLane(source);
    if (lane && (lane.isActive || this.#getPauseMs(lane) > 0)) return false;
    return this.hasTime;
  }

  /** Runs work, and counts its time towards the slice. Nested calls count once, for the innermost source. */
  runNow<Result>(work: () => Result, kind?: Kind, source?: unknown): Result {
    if (this.#startMs === undefined || kind !== undefined) {
      this.#kind = kind === undefined ? undefined : resolveKind(kind, source);
      this.#source = source;
    }
    if (this.#startMs !== undefined) return work();
    this.#startMs = this.#clock.monotonicMs();
    this.#requestedMs = 0;
    try {
      return work();
    } finally {
      if (!this.#endFollowed) this.#endWork();
    }
  }

  /** Like {@link runNow}, but blames an overrun on `source` even within another source's work, such as a backend's. */
  runRequested<Result>(source: unknown, work: () => Result): Result {
    if (this.#isInRequest) return work();
    if (this.#startMs === undefined) return this.runNow(() => this.runRequested(source, work));
    const startMs = this.#clock.monotonicMs();
    this.#isInRequest = true;
    try {
      return work();
    } finally {
      const durationMs = this.#clock.monotonicMs() - startMs;
      this.#isInRequest = false;
      this.#requestedMs += durationMs;
      this.overruns.recordWork(source, undefined, durationMs, startMs + durationMs);
    }
  }

  /** Runs work later, after the earlier work of the same kind and source. The work must not throw. */
  enqueue(kind: Kind, source: unknown, work: () => void): void {
    const nowMs = this.#clock.monotonicMs();
    const queue = this.#getQueue(resolveKind(kind, source));
    const lane = queue.getLane(source, nowMs);
    lane.add(work);
    this.waitingCount += 1;
    if (lane.isActive) return;
    lane.isActive = true;
    queue.add(lane, nowMs);
    this.#joinRotation(queue);
  }

  /** Like {@link enqueue}, for work with a result or an error. */
  runLater<Result>(kind: Kind, source: unknown, work: Work<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.enqueue(kind, source, () => {
        try {
          resolve(work());
        } catch (thrown) {
          reject(thrown);
        }
      });
    });
  }

  /** Runs work at once if it may, and otherwise later. So it may throw or reject. */
  run<Result>(kind: Kind, source: unknown, work: Work<Result>): Result | Promise<Result> {
    return this.mayRunNow(kind, source) ? this.runNow(work, kind, source) : this.runLater(kind, source, work);
  }

  /** Counts time towards a source whose work runs elsewhere, such as in the log. */
  charge(kind: Kind, source: unknown, durationMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    const queue = this.#getQueue(resolveKind(kind, source));
    queue.getLane(source, nowMs).charge(durationMs, nowMs);
    queue.time?.charge(durationMs);
  }

  /** Postpones this kind of work of one source. Its other kinds continue. */
  pause(kind: Kind, source: unknown, durationMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    this.#getQueue(resolveKind(kind, source)).getLane(source, nowMs).pausedUntilMs = nowMs + durationMs;
  }

  /**
   * Extends the running work until no microtask is left, or until `result` settles. Without this, 400 `async`
   * methods would all start in one slice, and then compute after their first `await` without a break.
   *
   * @param kind If the result is then still pending, it counts towards the `AwaitWindow` of this kind.
   */
  followMicrotasks(result?: Promise<unknown>, kind?: Kind): FollowedWork | undefined {
    if (this.#startMs === undefined) return undefined;
    const end = (isPending: boolean): void => {
      if (this.#endFollowed !== end) return;
      this.#endFollowed = undefined;
      this.#endWork();
      if (isPending && result && kind !== undefined) this.#getWindow(kind).add(result);
      if (this.waitingCount > 0) runWithoutContext(this.#runQueued);
    };
    this.#endFollowed = end;
    const settle = (): void => end(false);
    result?.then(settle, settle);
    if (this.#awaitsMicrotasks) return end;
    this.#awaitsMicrotasks = true;
    afterMicrotasks(() => {
      this.#awaitsMicrotasks = false;
      this.#endFollowed?.(true);
    });
    return end;
  }

  /** Whether a result of {@link followMicrotasks} is still the running work, and its slice has time left. */
  mayContinue(work: FollowedWork | undefined): boolean {
    return work !== undefined && work === this.#endFollowed && this.hasTime;
  }

  /** Call when a request starts to wait. The returned function reports whether it has waited too long to run. */
  limitWait(remainingMs: number | undefined): () => boolean {
    const untilMs = this.#clock.monotonicMs() + getMaxWaitMs(remainingMs);
    const untilSlice = this.#sliceCount + MIN_WAITED_SLICES;
    return () => this.#sliceCount >= untilSlice && this.#clock.monotonicMs() >= untilMs;
  }

  /** Records unscheduled work, such as committed entries, so that no `AwaitWindow` blames its service for the stall. */
  recordOtherWork(durationMs: number): void {
    this.#otherWorkMs += durationMs;
  }

  /**
   * Must be called for each accepted connection. Node.js accepts only one per turn of the event loop, and the
   * others wait in the kernel, where the node can neither serve nor refuse them. With too few turns, HTTP
   * callers time out before they are accepted. So while connections arrive, each millisecond of a slice adds
   * a turn.
   */
  recordConnection(): void {
    this.#hasAccepted = true;
  }

  #getQueue(kind: Kind): KindQueue {
    let queue = this.#queues.get(kind);
    if (!queue) {
      queue = new KindQueue(kind);
      this.#queues.set(kind, queue);
    }
    return queue;
  }

  #getWindow(kind: Kind): AwaitWindow {
    const queue = this.#getQueue(kind);
    queue.window ??= new AwaitWindow({
      clock: this.#clock,
      getScheduledMs: () => this.totalMs + this.#otherWorkMs,
      onRoom: () => this.#joinRotation(queue),
    });
    return queue.window;
  }

  #getPauseMs({ pausedUntilMs, updatedMs }: Lane): number {
    return pausedUntilMs > updatedMs ? pausedUntilMs - this.#clock.monotonicMs() : 0;
  }

  #joinRotation(queue: KindQueue): void {
    if (queue.isInRotation || queue.size === 0) return;
    queue.isInRotation = true;
    this.#rotation.add(queue);
    // While queued work or followed microtasks run, no new slice is needed: the queues are served when they end.
    if (!this.#isFromQueue && !this.#endFollowed) this.#planSlice();
  }

  /** Moves the first kind to the end of the rotation, or removes it if none of its work can start. */
  #rotate(): void {
    const queue = this.#rotation.first!;
    this.#rotation.shift();
    queue.isInRotation = queue.size > 0 && !queue.isBlocked;
    if (queue.isInRotation) this.#rotation.add(queue);
  }

  #endWork(): void {
    const nowMs = this.#clock.monotonicMs();
    const durationMs = nowMs - this.#startMs!;
    this.totalMs += durationMs;
    this.#startMs = undefined;
    if (this.totalMs - this.#sliceStartMs >= RENEWAL_MS) this.#planSlice();
    const kind = this.#kind;
    if (kind === undefined) return;
    const source = this.#source;
    this.overruns.recordWork(source, kind, durationMs - this.#requestedMs, nowMs);
    if (kind === VISITORS) this.visitorTime.charge(durationMs);
    if (this.#isFromQueue) this.#endQueuedWork(durationMs, nowMs);
    else this.#getQueue(kind).getLane(source, nowMs).charge(durationMs, nowMs);
    if (nowMs - this.#forgottenAtMs < LANE_MEMORY_MS) return;
    this.#forgottenAtMs = nowMs;
    for (const queue of this.#queues.values()) queue.forgetIdle(nowMs);
  }

  #endQueuedWork(durationMs: number, nowMs: number): void {
    const queue = this.#rotation.first!;
    const lane = this.#turn!;
    const { hasTime } = this;
    this.#isFromQueue = false;
    lane.charge(durationMs, nowMs);
    lane.lastMs = durationMs;
    queue.recordTurn(durationMs);
    if (hasTime && lane.size > 0) return;
    this.#endTurn(queue, nowMs);
    queue.turnsToSkip = Math.min(MAX_SKIPPED_TURNS, Math.floor(durationMs / SLICE_MS) - 1);
    if (!hasTime || queue.size === 0) this.#rotate();
  }

  #endTurn(queue: KindQueue, nowMs: number): void {
    const lane = this.#turn;
    if (!lane) return;
    this.#turn = undefined;
    lane.isActive = lane.size > 0;
    if (lane.isActive) queue.add(lane, nowMs);
  }

  #planSlice(): void {
    if (this.#isSlicePlanned) return;
    this.#isSlicePlanned = true;
    this.#soon(() => this.#beginSlice(0, this.#clock.monotonicMs()));
  }

  #beginSlice(restedTurns: number, restStartMs: number): void {
    const needsRest = this.#needsRest(restedTurns, restStartMs);
    this.#hasAccepted = false;
    if (needsRest) return this.#soon(() => this.#beginSlice(restedTurns + 1, restStartMs));
    this.#isSlicePlanned = false;
    this.#sliceStartMs = this.totalMs;
    this.#sliceCount += 1;
    this.#hasSliceWorked = false;
    this.overruns.recordSlice();
    runWithoutContext(this.#runQueued);
  }

  /** Whether another turn of the event loop must pass without work before the next slice: see {@link REST_SHARE}. */
  #needsRest(restedTurns: number, restStartMs: number): boolean {
    const usedMs = this.totalMs - this.#sliceStartMs;
    if (this.#hasAccepted && restedTurns < usedMs) return true;
    if (restedTurns + 1 > Math.min(MAX_REST_TURNS, usedMs - SLICE_MS)) return false;
    return this.#clock.monotonicMs() - restStartMs < REST_SHARE * usedMs;
  }

  readonly #runQueued = (): void => {
    while (this.#rotation.size > 0 && !this.#endFollowed && this.hasTime) {
      const queue = this.#rotation.first!;
      if (queue.turnsToSkip > 0 || queue.isBlocked) {
        queue.turnsToSkip -= 1;
        this.#endTurn(queue, this.#clock.monotonicMs());
        this.#rotate();
        continue;
      }
      if (!this.#turn && queue.next.lastMs > LONG_SLICE_MS) {
        const mustWait = this.#hasSliceWorked && this.#postponements < MAX_POSTPONEMENTS;
        this.#postponements = mustWait ? this.#postponements + 1 : 0;
        if (mustWait) return this.#planSlice();
      }
      const lane = this.#turn ?? queue.take();
      if (!this.#turn && queue.kind === VISITORS) lane.beginGrace(SLICE_MS, this.#clock.monotonicMs());
      const pauseMs = this.#getPauseMs(lane);
      if (pauseMs > 0) this.#setAside(queue, lane, pauseMs);
      else this.#runFirst(queue, lane);
    }
  };

  #runFirst({ kind }: KindQueue, lane: Lane): void {
    const work = lane.first!;
    lane.shift();
    this.waitingCount -= 1;
    this.#turn = lane;
    this.#hasSliceWorked = true;
    this.#isFromQueue = true;
    this.runNow(work, kind, lane.source);
  }

  #setAside(queue: KindQueue, lane: Lane, pauseMs: number): void {
    this.#turn = undefined;
    if (queue.size === 0) this.#rotate();
    this.#clock.after(Math.min(Math.ceil(pauseMs), PAUSE_CHECK_MS), () => {
      queue.add(lane, this.#clock.monotonicMs());
      this.#joinRotation(queue);
    });
  }
}
