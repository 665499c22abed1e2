import {
  backoff,
  DecoraftError,
  hasCode,
  MAX_INT32,
  onAbort,
  rejectOnAbort,
  sleep,
  withTimeout,
} from '../base/index.js';
import type { Cluster } from './cluster.js';
import type { MachineCall } from './connection/group-call.js';
import { isSignal } from './connection/options.js';
import type { ClientSubscription, QueuedEvent } from './events/subscription.js';
import { isTemporary } from './restorer.js';

/** The options of `NamedSubscription.consume`. */
export interface ConsumeEventsOptions {
  /** The most events in one batch, from 1 to 4,096; 500 by default. A batch never waits for more events. */
  readonly batchSize?: number;
  /** Stops the consumer after the running batch, like `cluster.drain()` and SIGTERM. */
  readonly signal?: AbortSignal;
  /**
   * After this many milliseconds, the handler's `signal` aborts and the batch is repeated. A handler that
   * ignores the signal continues next to the repetition. 300,000 by default, as for a consumer of Kafka.
   */
  readonly timeoutMs?: number;
  /** The longest delay before the first retry, in milliseconds; 100 by default. Doubles with each failure. */
  readonly retryDelayMs?: number;
  /** The longest delay before any retry, in milliseconds; 10,000 by default. */
  readonly maxRetryDelayMs?: number;
}

/** The second argument of a handler of events. */
export interface EventBatchContext {
  /** Aborts at `timeoutMs`, and before another consumer can take over, unless this process is paused. */
  readonly signal: AbortSignal;
  /** Higher for each consumer that takes over. A receiver that refuses lower ones is safe from pauses too. */
  readonly fencingToken: number;
  /** 1 for the first attempt of this consumer at the batch. */
  readonly attempt: number;
}

export interface PreparedConsumer {
  /** Subscribes to the named subscription. */
  readonly call: MachineCall;
  /** See `EventContracts.indexOffset`. */
  readonly indexOffset: number;
}

export interface ConsumerOptions<Event> extends ConsumeEventsOptions {
  readonly cluster: Cluster;
  /** Names the consumer in the log: `subscription orders`. */
  readonly what: string;
  /** Creates the subscription if necessary. */
  readonly prepare: (signal: AbortSignal) => Promise<PreparedConsumer>;
  readonly decode: (event: QueuedEvent) => Event;
  readonly handler: (events: readonly Event[], context: EventBatchContext) => unknown;
}

const MAX_OPTIONS = {
  batchSize: 4_096,
  timeoutMs: MAX_INT32,
  retryDelayMs: MAX_INT32,
  maxRetryDelayMs: MAX_INT32,
} as const;
/** Then the events follow one by one, so that one that always fails becomes the oldest, and can be skipped. */
const MAX_BATCH_ATTEMPTS = 5;
const REJOIN_BACKOFF = { baseMs: 50, maxMs: 2_000 } as const;
/** How long a consumer that stops waits for the cluster. */
const LEAVE_TIMEOUT_MS = 5_000;

/** Stands by, passes batches to a handler while it is the active consumer, and joins again in a new session. */
export class Consumer<Event> {
  readonly #options: ConsumerOptions<Event>;
  readonly #cluster: Cluster;
  readonly #stop = new AbortController();
  /** Failures since the consumer last joined. */
  #failures = 0;

  constructor(options: ConsumerOptions<Event>) {
    this.#options = options;
    this.#cluster = options.cluster;
  }

  /** See `Workers.run`. */
  async run(stopping: AbortSignal): Promise<void> {
    const { signal } = this.#stop;
    const { clock, closed, random } = this.#cluster.ports;
    const removeListeners = [stopping, closed, this.#options.signal].map((one) =>
      onAbort(one, () => this.#stop.abort()),
    );
    // A caller that restarts its consumer in a loop must not block the event loop during a shutdown.
    if (signal.aborted) await sleep(clock, REJOIN_BACKOFF.baseMs);
    try {
      while (!signal.aborted) {
        try {
          await this.#consumeInSession();
        } catch (thrown) {
          if (signal.aborted) return;
          // A named subscription promises every event, so it has ended for good after an overflow.
          if (!isTemporary(thrown) || hasCode(thrown, 'SubscriptionOverflow')) throw thrown;
          if (this.#failures === 0) this.#warn('interrupted; joining again', thrown);
          await sleep(clock, backoff(this.#failures++, REJOIN_BACKOFF, random), signal);
        }
      }
    } finally {
      for (const remove of removeListeners) remove();
    }
  }

  async #consumeInSession(): Promise<void> {
    const { signal } = this.#stop;
    const { batchSize = 500, prepare } = this.#options;
    const { call, indexOffset } = await prepare(signal);
    // Without a time limit: a registration with an unknown outcome could become active and never acknowledge.
    const joining = new AbortController();
    const options = { timeoutMs: MAX_INT32, signal: joining.signal };
    const subscription = this.#cluster.subscribe(call, options) as ClientSubscription;
    let acknowledging: Promise<void> | undefined;
    try {
      await rejectOnAbort(subscription.ready, signal).catch((thrown: unknown) => {
        joining.abort();
        throw thrown;
      });
      this.#failures = 0;
      while (!signal.aborted) {
        const batch = await rejectOnAbort(subscription.takeBatch(batchSize), signal);
        const handle = async (events: readonly QueuedEvent[]): Promise<boolean> => {
          const isDone = await this.#handle(events, subscription, subscription.id! + indexOffset);
          if (isDone) acknowledging = subscription.acknowledge(events.at(-1)!.position);
          return isDone;
        };
        if (batch.length === 0 || (await handle(batch))) continue;
        for (const event of batch)
          if (signal.aborted || subscription.hasEnded || !(await handle([event]))) break;
      }
    } finally {
      // In this order, so that the next consumer repeats nothing.
      const leaving = Promise.resolve(acknowledging).then(() => subscription.leave());
      const { clock, closed } = this.#cluster.ports;
      await withTimeout(clock, LEAVE_TIMEOUT_MS, leaving, () => new Error('timed out'), closed).catch(
        () => undefined,
      );
    }
  }

  /** Repeats a batch until it succeeds. Returns false if it must be divided, or the subscription has ended. */
  async #handle(
    batch: readonly QueuedEvent[],
    subscription: ClientSubscription,
    fencingToken: number,
  ): Promise<boolean> {
    const { maxRetryDelayMs: maxMs = 10_000, retryDelayMs: baseMs = 100 } = this.#options;
    const { signal: stop } = this.#stop;
    const { clock, random } = this.#cluster.ports;
    for (let attempt = 1; ; attempt++) {
      const session = await this.#cluster.confirmSession({ timeoutMs: MAX_INT32, signal: stop });
      if (subscription.hasEnded) return false;
      const lost = new AbortController();
      const removeListeners = [
        onAbort(session, () => lost.abort(session.reason)),
        subscription.onStatusChanged((status) => status.kind === 'ended' && lost.abort(status.reason)),
      ];
      const context = { signal: lost.signal, fencingToken, attempt };
      try {
        await this.#callHandler(batch, context, lost);
        return true;
      } catch (thrown) {
        this.#warn(`attempt ${attempt} at ${batch.length} events failed`, thrown);
      } finally {
        for (const remove of removeListeners) remove();
      }
      await sleep(clock, backoff(Math.min(attempt - 1, 32), { baseMs, maxMs }, random), stop);
      stop.throwIfAborted();
      if (subscription.hasEnded || (batch.length > 1 && attempt === MAX_BATCH_ATTEMPTS)) return false;
    }
  }

  /** @param controller Aborts the context's signal at the timeout. */
  #callHandler(
    batch: readonly QueuedEvent[],
    context: EventBatchContext,
    controller: AbortController,
  ): Promise<unknown> {
    const { cluster, decode, handler, timeoutMs = 300_000, what } = this.#options;
    // Decoded for each attempt, because a handler may change the values.
    const handling = (async () => handler(batch.map(decode), context))();
    const createTimeoutError = (): DecoraftError => {
      const message = `the handler has not ended after ${timeoutMs} ms; fix it, or raise timeoutMs`;
      const error = new DecoraftError('DeadlineExceeded', message, { mayHaveHappened: true });
      controller.abort(error);
      return error;
    };
    const limited = withTimeout(cluster.ports.clock, timeoutMs, handling, createTimeoutError);
    return cluster.trackWait(`the handler of ${what}`, limited);
  }

  #warn(problem: string, err: unknown): void {
    this.#cluster.warn(`${this.#options.what}: ${problem}`, err);
  }
}

/** @throws DecoraftError `InvalidArgument` */
export function checkConsumeOptions(what: string, handler: unknown, options: ConsumeEventsOptions): void {
  const refuse = (problem: string): never => {
    throw new DecoraftError('InvalidArgument', `${what}: ${problem}`);
  };
  if (typeof handler !== 'function') refuse(`the handler must be a function, got ${typeof handler}`);
  const { signal, ...numbers } = options;
  if (signal !== undefined && !isSignal(signal))
    refuse(`signal must be an AbortSignal, got ${typeof signal}`);
  for (const [name, value = 1] of Object.entries(numbers)) {
    const max = MAX_OPTIONS[name as keyof typeof MAX_OPTIONS];
    if (!max) refuse(`unknown option ${name}; use signal, ${Object.keys(MAX_OPTIONS).join(', ')}`);
    if (!Number.isInteger(value) || value < 1 || value > max)
      refuse(`${name} must be an integer from 1 to ${max}, got ${value}`);
  }
}
