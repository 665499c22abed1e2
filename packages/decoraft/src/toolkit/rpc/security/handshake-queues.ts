/**
 * Queues for reconnect storms. A handshake costs milliseconds of CPU on each side, so a storm can outlast the
 * connect timeout. Both queues serve the newest attempt first. The oldest is about to time out: serving it
 * wastes the work, and its retry keeps the queue as long as before, so that no client ever connects.
 */
import { type Clock, onAbort } from '../../base/index.js';

/** The longest time for which accepting connections delays handshakes. */
const MAX_ACCEPTING_MS = 100;

/**
 * Starts one handshake per turn of the event loop. Turns must stay short: a connection needs about ten more
 * until it is authenticated, and the heartbeats of Raft run in between.
 */
export class ServerHandshakeQueue {
  readonly #clock: Clock;
  readonly #waiting: (() => void)[] = [];
  #isScheduled = false;
  #hasAccepted = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Node accepts one connection per turn. Short turns empty the kernel's queue, which serves the oldest
   * first.
   */
  noteAccepted(): void {
    this.#hasAccepted = true;
  }

  /** @returns A function that removes the handshake from the queue. */
  add(start: () => void): () => void {
    this.#waiting.push(start);
    this.#schedule();
    return () => remove(this.#waiting, start);
  }

  #schedule(dueMs = this.#clock.monotonicMs() + MAX_ACCEPTING_MS): void {
    if (this.#isScheduled || this.#waiting.length === 0) return;
    this.#isScheduled = true;
    setImmediate(() => this.#runTurn(dueMs));
  }

  #runTurn(dueMs: number): void {
    const shouldWait = this.#hasAccepted && this.#clock.monotonicMs() < dueMs;
    this.#hasAccepted = false;
    this.#isScheduled = false;
    if (shouldWait) return this.#schedule(dueMs);
    this.#waiting.pop()?.();
    this.#schedule();
  }
}

/** If all clients of one process shared its CPU equally, all their handshakes would time out together. */
const MAX_HANDSHAKES_PER_ADDRESS = 16;

/**
 * Limits the concurrent handshakes of a process. By address, so that a server that hangs delays no others.
 */
export class ClientHandshakeQueue {
  readonly #queues = new Map<string, { running: number; readonly waiting: (() => void)[] }>();

  /** Rejects with the signal's reason if it aborts before the attempt has started. */
  async run<Result>(address: string, signal: AbortSignal, attempt: () => Promise<Result>): Promise<Result> {
    signal.throwIfAborted();
    const queue = this.#queues.get(address) ?? { running: 0, waiting: [] };
    this.#queues.set(address, queue);
    if (queue.running < MAX_HANDSHAKES_PER_ADDRESS) queue.running++;
    else await waitIn(queue.waiting, signal);
    try {
      return await attempt();
    } finally {
      const startNext = queue.waiting.pop();
      if (startNext) startNext();
      else if (--queue.running === 0) this.#queues.delete(address);
    }
  }
}

function remove<Item>(items: Item[], item: Item): void {
  const at = items.indexOf(item);
  if (at >= 0) items.splice(at, 1);
}

function waitIn(waiting: (() => void)[], signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const start = (): void => {
      removeListener();
      resolve();
    };
    waiting.push(start);
    const removeListener = onAbort(signal, () => {
      remove(waiting, start);
      reject(signal.reason);
    });
  });
}
