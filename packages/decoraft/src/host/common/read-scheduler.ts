/**
 * # Time for reads
 *
 * A query runs on the thread that also sends heartbeats and writes the log. 400 queries of 25 ms in a row would
 * cost the node its leadership. So the reads of all groups of a node run in *slices*, with a turn of the event loop
 * after each. Work that finds the slice used up waits in the queue of its source, such as its connection. Each
 * slice begins with another queue, so a source with many reads delays the others by only one slice per round.
 */
import { type Clock, WaitQueue } from '../../base/index.js';

/** A read cannot be interrupted, so the last one of a slice may exceed this time. */
const SLICE_MS = 4;

/** Synchronous work. It must start no further read after the monotonic time `untilMs`. */
type Work<Result> = (untilMs: number) => Result;

export class ReadScheduler {
  readonly #clock: Clock;
  readonly #soon: (callback: () => void) => void;
  /** By source, in the order of their next slices. No queue is empty. */
  readonly #queues = new Map<unknown, WaitQueue<Work<void>>>();
  #usedMs = 0;
  #isSlicePlanned = false;

  /** @param soon See `HostPorts.soon`. */
  constructor(clock: Clock, soon: (callback: () => void) => void) {
    this.#clock = clock;
    this.#soon = soon;
  }

  /** Whether the current slice has time left for {@link runNow}. */
  get hasTime(): boolean {
    return this.#usedMs < SLICE_MS;
  }

  runNow<Result>(work: Work<Result>): Result {
    const startMs = this.#clock.monotonicMs();
    try {
      return work(startMs + SLICE_MS - this.#usedMs);
    } finally {
      this.#usedMs += this.#clock.monotonicMs() - startMs;
      if (!this.hasTime) this.#planSlice();
    }
  }

  /** Runs work in a later slice, after the earlier work of the same source. */
  runLater<Result>(source: unknown, work: Work<Result | Promise<Result>>): Promise<Result> {
    const queue = this.#queues.get(source) ?? new WaitQueue();
    this.#queues.set(source, queue);
    this.#planSlice();
    return new Promise((resolve, reject) => {
      queue.add((untilMs) => {
        try {
          resolve(work(untilMs));
        } catch (thrown) {
          reject(thrown);
        }
      });
    });
  }

  /** Runs work at once if the slice has time left, and otherwise later. */
  async run<Result>(source: unknown, work: Work<Result | Promise<Result>>): Promise<Result> {
    return this.hasTime ? this.runNow(work) : this.runLater(source, work);
  }

  #planSlice(): void {
    if (this.#isSlicePlanned) return;
    this.#isSlicePlanned = true;
    this.#soon(() => this.#runSlice());
  }

  #runSlice(): void {
    this.#isSlicePlanned = false;
    this.#usedMs = 0;
    for (const [source, queue] of this.#queues) {
      for (let work = queue.first; work && this.hasTime; work = queue.first) {
        queue.shift();
        this.runNow(work);
      }
      this.#queues.delete(source);
      if (queue.size > 0) this.#queues.set(source, queue);
      if (!this.hasTime) return;
    }
  }
}
