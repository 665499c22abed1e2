/**
 * # Time for the work of callers
 *
 * Queries, methods of services, schemas and access rules run on the thread that also sends heartbeats and writes
 * the log. 400 calls of 25 ms in a row would cost the node its leadership. So one scheduler per server runs all such
 * work in *slices*, with a turn of the event loop after each.
 *
 * Work runs at once while the slice has time left. Otherwise it waits under its *kind*, such as queries or the
 * requests for one service, and its *source*, such as a connection. Each slice begins with another kind, and each
 * kind with another source. So a busy connection delays another by one slice per round, and the queries of a
 * thousand connections delay a command by no more than that.
 *
 * Committed entries do not wait here, because they can be neither refused nor reordered: see `LogBudget` of `host/`.
 */
import {
  afterMicrotasks,
  type Clock,
  createRefusal,
  type DecoraftError,
  runWithoutContext,
  WaitQueue,
} from '../base/index.js';
import { AwaitWindow } from './await-window.js';

/** Work cannot be interrupted, so the last call of a slice may exceed this time. */
const SLICE_MS = 4;
/** Work that is cheaper in one piece, such as the checks of a batch of commands, is only divided after this time. */
export const LONG_SLICE_MS = 20;
/**
 * Each millisecond by which a slice is too long adds a turn without work, for at most this share of the slice's time.
 * A message needs several turns from one socket to the next, and Node.js accepts only one connection per turn.
 */
const REST_SHARE = 0.25;
const MAX_REST_TURNS = 16;

/**
 * A request that has waited this long is refused. Far below the timeout of an attempt, after which the client would
 * repeat the request elsewhere while this node still works on it.
 */
const MAX_WAIT_MS = 1_000;
/** A wait for fewer slices is not an overload, but one slow call or a pause of the process. */
const MIN_WAITED_SLICES = 4;
const RETRY_AFTER_MS = 250;

/** The time that a request may wait. It must leave at least as much for the work and the response. */
export function getMaxWaitMs(remainingMs = Infinity): number {
  return Math.min(MAX_WAIT_MS, remainingMs / 2);
}

/** @param what The work that has waited for too long, such as `this query`. */
export function createNoTimeError(what: string, retryAfterMs = RETRY_AFTER_MS): DecoraftError {
  const message = `the node is too busy to start ${what} in time; retry later, or make the slowest calls cheaper`;
  return createRefusal('Overloaded', message, { retryAfterMs });
}

/** Queues by key, in the order of their next turns. */
class Rotation<Queue extends { readonly size: number }> {
  readonly #queues = new Map<unknown, Queue>();
  readonly #keys = new WaitQueue<unknown>();

  get size(): number {
    return this.#keys.size;
  }

  /** The rotation must not be empty. */
  get first(): Queue {
    return this.#queues.get(this.#keys.first)!;
  }

  get firstKey(): unknown {
    return this.#keys.first;
  }

  get(key: unknown): Queue | undefined {
    return this.#queues.get(key);
  }

  add(key: unknown, queue: Queue): Queue {
    this.#queues.set(key, queue);
    this.#keys.add(key);
    return queue;
  }

  /** Moves the first queue to the end, or removes it if it is empty. */
  advance(): void {
    if (this.first.size === 0) return this.removeFirst();
    this.#keys.add(this.firstKey);
    this.#keys.shift();
  }

  removeFirst(): void {
    this.#queues.delete(this.firstKey);
    this.#keys.shift();
  }
}

type Sources = Rotation<WaitQueue<() => void>>;
type Kind = string | number;
type Work<Result> = () => Result | Promise<Result>;

export class WorkScheduler {
  /** The time of all work so far, for metrics. */
  totalMs = 0;
  /** The length of all queues, for metrics. */
  waitingCount = 0;
  readonly #clock: Clock;
  readonly #soon: (callback: () => void) => void;
  readonly #kinds = new Rotation<Sources>();
  readonly #windows = new Map<unknown, AwaitWindow>();
  /** The kinds that have left the rotation until their window has room. */
  readonly #held = new Map<unknown, Sources>();
  /** The value of {@link totalMs} at the start of the slice. */
  #sliceStartMs = 0;
  #sliceCount = 0;
  #otherWorkMs = 0;
  #isSlicePlanned = false;
  /** The start of the running work, if there is any. */
  #startMs: number | undefined;
  /** Whether the running work has come from the first queue. */
  #isFromQueue = false;
  /** Set while the running work continues in microtasks. Ends that work. */
  #endFollowed: ((isPending: boolean) => void) | undefined;
  #awaitsMicrotasks = false;

  /** @param soon Calls its callback after the input that is available now, like `setImmediate`. */
  constructor(clock: Clock, soon: (callback: () => void) => void) {
    this.#clock = clock;
    this.#soon = soon;
  }

  /** Whether the slice has time left. Work that consists of many calls must check this after each. */
  get hasTime(): boolean {
    const runningMs = this.#startMs === undefined ? 0 : this.#clock.monotonicMs() - this.#startMs;
    return this.totalMs + runningMs - this.#sliceStartMs < SLICE_MS;
  }

  /** Whether new work may use {@link runNow}. It must neither pass its own kind, nor use the turn of another. */
  mayRunNow(kind: Kind): boolean {
    if (this.#isFromQueue || this.#endFollowed || this.#windows.get(kind)?.isFull) return false;
    return (this.waitingCount === 0 || !this.#kinds.get(kind)) && this.hasTime;
  }

  /** Runs work, and counts its time towards the slice. Nested calls count once. */
  runNow<Result>(work: () => Result): Result {
    if (this.#startMs !== undefined) return work();
    this.#startMs = this.#clock.monotonicMs();
    try {
      return work();
    } finally {
      if (!this.#endFollowed) this.#endWork();
    }
  }

  /** Runs work later, after the earlier work of the same kind and source. The work must not throw. */
  enqueue(kind: Kind, source: unknown, work: () => void): void {
    const sources = this.#kinds.get(kind) ?? this.#held.get(kind) ?? this.#kinds.add(kind, new Rotation());
    const queue = sources.get(source) ?? sources.add(source, new WaitQueue());
    queue.add(work);
    this.waitingCount += 1;
    // In these two cases, the queues are served as soon as the running work ends.
    if (!this.#isFromQueue && !this.#endFollowed) this.#planSlice();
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
    return this.mayRunNow(kind) ? this.runNow(work) : this.runLater(kind, source, work);
  }

  /**
   * Extends the running work until no microtask is left, or until `result` settles. Without this, 400 `async`
   * methods would all start in one slice, and then compute after their first `await` without a break.
   *
   * @param kind If the result is then still pending, it counts towards the `AwaitWindow` of this kind.
   */
  followMicrotasks(result?: Promise<unknown>, kind?: Kind): void {
    if (this.#startMs === undefined) return;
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
    if (this.#awaitsMicrotasks) return;
    this.#awaitsMicrotasks = true;
    afterMicrotasks(() => {
      this.#awaitsMicrotasks = false;
      this.#endFollowed?.(true);
    });
  }

  /** Returns a function that reports whether a request that waits from now on must be refused. */
  limitWait(remainingMs: number | undefined): () => boolean {
    const untilMs = this.#clock.monotonicMs() + getMaxWaitMs(remainingMs);
    const untilSlice = this.#sliceCount + MIN_WAITED_SLICES;
    return () => this.#sliceCount >= untilSlice && this.#clock.monotonicMs() >= untilMs;
  }

  /** Records work that has not waited here, such as committed entries, so that it throttles no service. */
  recordOtherWork(durationMs: number): void {
    this.#otherWorkMs += durationMs;
  }

  #getWindow(kind: Kind): AwaitWindow {
    if (!this.#windows.has(kind)) {
      const port = {
        clock: this.#clock,
        getScheduledMs: () => this.totalMs + this.#otherWorkMs,
        onRoom: () => this.#release(kind),
      };
      this.#windows.set(kind, new AwaitWindow(port));
    }
    return this.#windows.get(kind)!;
  }

  #release(kind: Kind): void {
    const sources = this.#held.get(kind);
    if (!sources) return;
    this.#held.delete(kind);
    this.#kinds.add(kind, sources);
    this.#planSlice();
  }

  #endWork(): void {
    this.totalMs += this.#clock.monotonicMs() - this.#startMs!;
    this.#startMs = undefined;
    const { hasTime } = this;
    if (!hasTime) this.#planSlice();
    if (!this.#isFromQueue) return;
    this.#isFromQueue = false;
    const sources = this.#kinds.first;
    if (!hasTime || sources.first.size === 0) sources.advance();
    if (!hasTime || sources.size === 0) this.#kinds.advance();
  }

  #planSlice(): void {
    if (this.#isSlicePlanned) return;
    this.#isSlicePlanned = true;
    this.#soon(() => this.#beginSlice(0, this.#clock.monotonicMs()));
  }

  #beginSlice(restedTurns: number, restStartMs: number): void {
    const usedMs = this.totalMs - this.#sliceStartMs;
    const needsRest = restedTurns + 1 <= Math.min(MAX_REST_TURNS, usedMs - SLICE_MS);
    if (needsRest && this.#clock.monotonicMs() - restStartMs < REST_SHARE * usedMs)
      return this.#soon(() => this.#beginSlice(restedTurns + 1, restStartMs));
    this.#isSlicePlanned = false;
    this.#sliceStartMs = this.totalMs;
    this.#sliceCount += 1;
    runWithoutContext(this.#runQueued);
  }

  readonly #runQueued = (): void => {
    while (this.#kinds.size > 0 && !this.#endFollowed && this.hasTime) {
      const { first: sources, firstKey: kind } = this.#kinds;
      if (this.#windows.get(kind)?.isFull) {
        sources.advance();
        this.#held.set(kind, sources);
        this.#kinds.removeFirst();
        continue;
      }
      const queue = sources.first;
      const work = queue.first!;
      queue.shift();
      this.waitingCount -= 1;
      this.#isFromQueue = true;
      this.runNow(work);
    }
  };
}
