import { type CallOptions, type Cluster, DecoraftError, type Subscription } from 'decoraft/client';
import { mergeCallOptions } from 'decoraft/generated/client';
import {
  checkFilter,
  checkOptionNames,
  hasCode,
  OUTLIVE_STREAM,
  type Pin,
  rethrow,
  unwrapRejection,
} from '../support/calls.js';
import { copyWith } from '../support/copy-with.js';
import { type Data, StaleReceipt, truncateReason } from '../support/data.js';
import { withoutSignal } from '../support/holding.js';
import {
  getWaiterSessions,
  requestAndWait,
  type WaiterSessions,
  type WaitOptions,
} from '../support/waiting.js';
import type { JobOptions } from '../support/worker.js';
import { QueuesClient } from './generated/queues.client.js';
import {
  type Completion,
  createQueueState,
  type Delivered,
  type Enqueued,
  type Failure,
  type ItemOptions,
  type ItemStatus,
  type Pending,
  type PendingState,
  type QueueCounts,
  type QueueDeliveryNotice,
  type QueueSettings,
  type ReceiveResponse,
} from './queue-state.js';
import { consume } from './queue-worker.js';

/** Options of `Queue.receive`. */
export interface ReceiveOptions extends WaitOptions {
  /** Maximum number of items, 1 to 1,000; 1 by default. */
  readonly max?: number;
  /** How long the items stay invisible to other receivers, in milliseconds; 30,000 by default. */
  readonly visibilityMs?: number;
  /** How long to wait if the queue is empty, in milliseconds; 0 by default. */
  readonly waitMs?: number;
}

/** An item that this client may process until its visibility timeout ends. */
export interface Delivery<Item> {
  /** ID of the item. Grows with every enqueued item, in steps of any size, and also across restores. Needs 64 bits. */
  readonly id: number;
  readonly item: Item;
  /**
   * Identifies this delivery. Greater than all earlier receipts, so it serves as a fencing token while
   * processing the item.
   */
  readonly receipt: number;
  /** How often the item was delivered, including this time. */
  readonly attempts: number;
  /** Log time in milliseconds since 1970. */
  readonly enqueuedAtMs: number;
  /** The queue that the item comes from, if this is a dead-letter queue. */
  readonly from?: string;
  /** Whether the item was enqueued with `keepResult`. */
  readonly keepResult?: boolean;
  /**
   * Deletes the item after it was processed.
   *
   * @throws StaleReceipt if another receiver may have the item.
   */
  acknowledge(completion?: Completion): Promise<void>;
  /** Reports progress to `Queue.status` and `Queue.changes`. At most 64 KiB. @throws StaleReceipt */
  readonly setProgress: (progress: Data) => Promise<void>;
  /**
   * Hides the item from other receivers for this many milliseconds from now on. @throws StaleReceipt as
   * {@link acknowledge} does.
   */
  extend(visibilityMs: number): Promise<void>;
  /**
   * Returns the item to the queue, at once or after `delayMs`, because it could not be processed.
   *
   * @throws StaleReceipt as {@link acknowledge} does.
   */
  reject(options?: RejectOptions): Promise<void>;
}

/** Options of `Delivery.reject`. */
export interface RejectOptions {
  /** Delay before the item is delivered again, in milliseconds; 0 by default. A negative one counts as 0. */
  readonly delayMs?: number;
  /** Shown by `Queue.failed` if this was the last attempt. */
  readonly reason?: string;
  /** Moves the item to `Queue.failed` at once, even if it has attempts left. */
  readonly isFinal?: boolean;
}

/** An item that has neither completed nor failed. */
export interface PendingItem<Item> extends Omit<Pending, 'body'> {
  readonly item: Item;
}

/** An item that has used all its attempts. */
export interface FailedItem<Item> extends Failure {
  readonly id: number;
  readonly item: Item;
}

/** A delivery passed to a handler. */
export interface HandledDelivery<Item> extends Delivery<Item> {
  /** Aborts when another receiver may have the item, or `timeoutMs` has passed: a result would come too late. */
  readonly signal: AbortSignal;
  /**
   * Enqueues an item in a queue of the same machine when the handler returns: exactly once, however often the
   * handler runs. The attempt fails if that queue is full.
   */
  readonly forward: (queue: string, item: Data) => void;
}

/** Options of `Queue.consume`. */
export interface ConsumeOptions extends JobOptions {
  /** How many items are handled at the same time: an integer from 1 to 1,000; 1 by default. */
  readonly concurrency?: number;
  /** Stops receiving when aborted. Running handlers finish. */
  readonly signal?: AbortSignal;
  /**
   * How long an item stays invisible to other receivers, in milliseconds; 30,000 by default. Extended three
   * times within that period while the handler runs. A shorter timeout redelivers items sooner after a crash;
   * a longer one tolerates longer pauses. Above 0, at most 2,147,483,647.
   */
  readonly visibilityMs?: number;
  /**
   * Delay before an item is redelivered after its handler threw for the first time, in milliseconds; 1,000 by
   * default. Doubles with every attempt. Jitter shortens each delay by up to a half.
   */
  readonly retryDelayMs?: number;
  /** Limit of the doubled delay, in milliseconds; by default 300,000, or `retryDelayMs` if that is more. */
  readonly maxRetryDelayMs?: number;
  /**
   * Called with errors thrown by the handler, and with items lost to other receivers. By
   * default, a warning goes to the `logger` of `connect`, or to the console if there is none.
   */
  readonly onFailed?: (error: unknown, delivery: Delivery<unknown>) => unknown;
}

/** Options of `Queue.enqueue`. */
export interface EnqueueOptions extends ItemOptions {
  /** Delay before the item becomes visible, in milliseconds; 0 by default. A negative one counts as 0. */
  readonly delayMs?: number;
  /**
   * An item is not enqueued while an earlier one with this ID has not completed, failed for good or been removed.
   * With the queue's setting `deduplicationMs`, the ID lasts for that time instead, which makes retries safe.
   */
  readonly deduplicationId?: string;
}

const ENQUEUE_OPTIONS = ['delayMs', 'deduplicationId', 'priority', 'maxAttempts', 'keepResult'];

/**
 * A distributed queue with at-least-once delivery. Nodes need `machines: { queues: new Queues() }`.
 *
 * Each item is delivered to one receiver at a time. It is delivered again if it is not acknowledged in time,
 * is rejected, or its receiver's session ends. A receiver that is too late gets {@link StaleReceipt}. Side
 * effects elsewhere can be fenced with the receipt, which grows with every delivery.
 *
 * @typeParam Item The type of the items. It is not checked at run time; see `Data`.
 *
 * @example
 * ```ts
 * const mail = new Queue<Letter>(cluster, 'queues', 'mail');
 * await mail.enqueue({ to: 'Ada' }, { deduplicationId: 'letter-4711' });
 * await mail.consume(({ item, receipt, signal }) => send(item, { receipt, signal }), { concurrency: 4 });
 * ```
 */
export class Queue<Item = Data> {
  readonly name: string;
  readonly #queues: QueuesClient;
  /** Without the signal of the options, so that a cancelled `receive` can withdraw. */
  readonly #receiver: QueuesClient;
  readonly #arguments: readonly [cluster: Cluster, machine: string, options: CallOptions | undefined];
  readonly #sessions: WaiterSessions<QueueDeliveryNotice>;
  /** The withdrawal of the latest cancelled `receive`. Commands run in order, so earlier ones end before it. */
  #withdrawal: Promise<unknown> = Promise.resolve();

  /**
   * @param cluster From `connect`.
   * @param machine The name under which `Queues` is registered on the nodes.
   * @param name Name of the queue, any string. Queues need not be created.
   * @param options Defaults for every call made through this object. Its `signal` also stops {@link consume}.
   */
  constructor(cluster: Cluster, machine: string, name: string, options?: CallOptions) {
    if (typeof name !== 'string') {
      throw new DecoraftError(
        'InvalidArgument',
        `a queue needs the name of its machine and its own: new Queue(cluster, 'queues', 'mail')`,
      );
    }
    this.name = name;
    this.#arguments = [cluster, machine, options];
    this.#queues = new QueuesClient(cluster, machine, options);
    this.#receiver = new QueuesClient(cluster, machine, withoutSignal(options));
    this.#sessions = getWaiterSessions(cluster, machine, QueuesClient, 'onDelivered', options);
  }

  /**
   * Appends an item.
   *
   * @returns The item's ID, or that of the earlier item if this one is a duplicate.
   * @throws DecoraftError `Overloaded` if the queue is full; `Indeterminate` if the item may have been
   *   enqueued. A `deduplicationId` with `deduplicationMs` makes it safe to retry. `InvalidArgument` for an
   *   unknown or invalid option.
   */
  async enqueue(
    item: Item,
    { delayMs = 0, deduplicationId, ...options }: EnqueueOptions = {},
  ): Promise<Enqueued> {
    checkOptionNames(`queue ${this.name}`, options, ENQUEUE_OPTIONS);
    const request = {
      body: item as Data,
      delayMs,
      ...(Object.keys(options).length > 0 && { options }),
      ...(deduplicationId !== undefined && { deduplicationId }),
    };
    return this.#queues.enqueue(this.name, request).catch(rethrow);
  }

  /**
   * Enqueues `item` every `everyMs` milliseconds, at least 100, first after one interval. Skips a turn while
   * the last item is unfinished. Every process may call this at its start: the same `key` updates the
   * repetition.
   *
   * @throws DecoraftError `InvalidArgument`
   */
  repeat(key: string, item: Item, { everyMs }: { readonly everyMs: number }): Promise<void> {
    return this.#queues.repeat(this.name, key, item as Data, everyMs).catch(rethrow);
  }

  /** Ends a repetition. @returns Whether it existed. */
  stopRepeating(key: string): Promise<boolean> {
    return this.#queues.stopRepeating(this.name, key);
  }

  /** Deletes an item that is ready or delayed. @returns Whether there was such an item. */
  remove(id: number): Promise<boolean> {
    return this.#queues.remove(this.name, id);
  }

  /**
   * Deletes the ready items, and with `includeDelayed` the delayed ones. Delivered and failed items stay, and
   * so do those enqueued after the drain has started. Not atomic: each command deletes up to 1,000 items.
   *
   * @returns The number of deleted items.
   */
  async drain({ includeDelayed = false }: { readonly includeDelayed?: boolean } = {}): Promise<number> {
    let total = 0;
    let throughId: number | undefined;
    do {
      const drained = await this.#queues.drain(this.name, includeDelayed, throughId);
      total += drained.count;
      throughId = drained.throughId;
    } while (throughId !== undefined);
    return total;
  }

  /** Ends the delay or backoff of an item now. @returns Whether the item was delayed. */
  promote(id: number): Promise<boolean> {
    return this.#queues.promote(this.name, id);
  }

  /**
   * Yields the ready, delayed and delivered items, or those in one `state`, in order of their IDs. Each page
   * of up to 1,000 items is a linearizable read.
   *
   * @throws DecoraftError `InvalidArgument` for a `state` that is passed but `undefined`.
   */
  async *items(...filter: [] | [state: PendingState]): AsyncIterable<PendingItem<Item>> {
    const [state] = filter;
    if (filter.length > 0) checkFilter(`queue ${this.name}`, { state }, 'state');
    for (let after = 0; ;) {
      const page = await this.#queues.list(this.name, after, state);
      if (page.length === 0) return;
      for (const { body, ...pending } of page) {
        after = pending.id;
        yield { ...pending, item: body as Item };
      }
    }
  }

  /** Stops deliveries to all receivers until {@link resume}. Running handlers continue. */
  pause(): Promise<void> {
    return this.configure({ isPaused: true });
  }

  /** Ends a pause. */
  resume(): Promise<void> {
    return this.configure({ isPaused: false });
  }

  /** Returns the state of an item; `undefined` if it is no longer stored. */
  status(id: number): Promise<ItemStatus | undefined> {
    return this.#queues.getStatus(this.name, id);
  }

  /**
   * Yields the state of each item that reports progress, completes, fails for the last time or is removed.
   */
  changes(): Subscription<ItemStatus> {
    return this.#queues.onChanged(this.name);
  }

  /**
   * Waits for the result of an item that was enqueued with `keepResult`. Uses one subscription meanwhile.
   *
   * @throws DecoraftError `CommandRejected` if the item has used all its attempts; `NotFound` if it was
   *   removed, or has completed without a stored result; `SessionExpired`; and the signal's reason.
   */
  async result(id: number, options: Pick<WaitOptions, 'signal'> = {}): Promise<Data | undefined> {
    const what = `item ${id} of queue ${this.name}`;
    const status = await this.#sessions.cluster.trackWait(what, this.#awaitEnd(id, options));
    if (status?.state === 'completed') return status.result;
    if (status?.state === 'failed') {
      throw new DecoraftError('CommandRejected', `${what} has failed: ${status.reason}`, { data: status });
    }
    throw new DecoraftError(
      'NotFound',
      `${what} was removed or has no result; check keepResult and maxResults`,
    );
  }

  /**
   * Receives items by priority, then in the order in which they were enqueued or became visible again.
   *
   * @returns At least one item if any is available within `waitMs`, otherwise none.
   * @throws DecoraftError `SessionExpired` if the client's session ended while waiting; `Overloaded` if
   *   10,000 receivers wait already; `InvalidArgument`; and the signal's reason. Items that were delivered at
   *   that moment are returned to the queue.
   */
  async receive(options: ReceiveOptions = {}): Promise<readonly Delivery<Item>[]> {
    checkOptionNames(`queue ${this.name}`, options, ['max', 'visibilityMs', 'waitMs', 'signal']);
    const { max = 1, visibilityMs = 30_000, waitMs = 0 } = options;
    const signal = this.#addOwnSignal(options.signal);
    const queues = this.#receiver;
    const pin = this.#sessions.cluster.pin();
    const shouldWait = waitMs !== 0;
    const resource = `queue ${this.name}`;
    try {
      const { response } = await requestAndWait<QueueDeliveryNotice, ReceiveResponse>(
        this.#sessions,
        {
          resource,
          send: ({ id: waiter }, requestId, call) =>
            queues.with(call).receive(this.name, { waiter, requestId, max, visibilityMs, shouldWait }),
          withdraw: ({ id }, requestId) => (this.#withdrawal = queues.withdraw(this.name, id, requestId)),
        },
        { waitMs, ...(signal && { signal }) },
      );
      return response.kind === 'delivered' ? response.items.map((item) => this.#toDelivery(item, pin)) : [];
    } catch (thrown) {
      if (shouldWait && !signal?.aborted && hasCode(thrown, 'DeadlineExceeded')) return [];
      throw thrown;
    }
  }

  /**
   * Deletes the item of this receipt after it was processed. For receipts stored elsewhere; otherwise use
   * {@link Delivery}.
   *
   * @throws StaleReceipt if another receiver may have the item, or it was acknowledged already.
   */
  acknowledge(receipt: number, completion?: Completion): Promise<void> {
    return this.#queues.acknowledge(this.name, receipt, completion).catch(toStaleReceipt(receipt));
  }

  /**
   * Hides the item of this receipt from other receivers for this many milliseconds from now on. @throws
   * StaleReceipt
   */
  extend(receipt: number, visibilityMs: number): Promise<void> {
    return this.#queues.extend(this.name, receipt, visibilityMs).catch(toStaleReceipt(receipt));
  }

  /** Returns the item of this receipt to the queue, at once or after `delayMs`. @throws StaleReceipt */
  reject(receipt: number, { delayMs = 0, isFinal, reason = 'rejected' }: RejectOptions = {}): Promise<void> {
    const rejected = isFinal
      ? this.#queues.fail(this.name, receipt, truncateReason(reason))
      : this.#queues.reject(this.name, receipt, delayMs, truncateReason(reason));
    return rejected.catch(toStaleReceipt(receipt));
  }

  /**
   * Receives items and passes them to `handler`, until the signal aborts, the connection drains or SIGTERM
   * closes a node of this process. Acknowledges an item when the handler returns, and rejects it when the
   * handler throws. The visibility timeout is extended while the handler runs, for up to `timeoutMs`. An item
   * moves to {@link failed} after the queue's `maxAttempts`, 10 by default, after an `UnrecoverableError`, or
   * if its result cannot be stored.
   *
   * Outlasts outages: it logs a warning, and retries.
   *
   * @returns After it has stopped and all running handlers have finished. If the cluster does not confirm their
   *   outcome, at most 10 s later; such items are delivered again.
   * @throws DecoraftError `Cancelled` if the client is closed, and permanent errors such as `PermissionDenied`.
   */
  consume(
    handler: (delivery: HandledDelivery<Item>) => unknown,
    options: ConsumeOptions = {},
  ): Promise<void> {
    const [cluster, machine, defaults] = this.#arguments;
    // The handlers that run when the signal aborts must still acknowledge their items.
    const queue = defaults?.signal
      ? new Queue<Item>(cluster, machine, this.name, withoutSignal(defaults))
      : this;
    const source = {
      name: this.name,
      receive: (receiving: ReceiveOptions) => queue.receive(receiving),
      getSettings: () => queue.#queues.getSettings(this.name),
      whenWithdrawn: () => queue.#withdrawal.catch(() => undefined),
    };
    const signal = this.#addOwnSignal(options.signal);
    return consume(cluster, source, handler, signal ? { ...options, signal } : options);
  }

  /** Yields the items that have used all their attempts, the earliest failure first. Reads them in pages. */
  async *failed(): AsyncIterable<FailedItem<Item>> {
    for (let after = -1; ;) {
      const page = await this.#queues.listFailed(this.name, after);
      if (page.length === 0) return;
      for (const { body, position, ...failed } of page) {
        after = position;
        yield { ...failed, item: body as Item };
      }
    }
  }

  /**
   * Returns {@link failed} items to the end of the queue, with all their attempts.
   *
   * @returns The number of items found.
   * @throws DecoraftError `InvalidArgument` for more than 1,000 IDs.
   */
  retryFailed(ids: readonly number[]): Promise<number> {
    return this.#queues.retryFailed(this.name, ids).catch(rethrow);
  }

  /** Deletes {@link failed} items. Returns and throws like {@link retryFailed}. */
  removeFailed(ids: readonly number[]): Promise<number> {
    return this.#queues.removeFailed(this.name, ids).catch(rethrow);
  }

  /** Changes settings of the queue for all clients. Omitted settings stay as they are. */
  async configure(settings: Partial<QueueSettings>): Promise<void> {
    checkOptionNames(`queue ${this.name}`, settings, Object.keys(createQueueState(this.name).settings));
    return this.#queues.configure(this.name, settings).catch(rethrow);
  }

  /** Returns the number of items and receivers. */
  count(): Promise<QueueCounts> {
    return this.#queues.count(this.name);
  }

  /** Combines the signal of a call with that of the constructor. */
  #addOwnSignal(signal: AbortSignal | undefined): AbortSignal | undefined {
    const [, , defaults] = this.#arguments;
    return mergeCallOptions(defaults, signal ? { signal } : {}).signal;
  }

  async #awaitEnd(id: number, options: CallOptions): Promise<ItemStatus | undefined> {
    const queues = this.#queues.with(options);
    const ends = queues.with({ signal: options.signal ?? OUTLIVE_STREAM }).onEnded(this.name, id);
    try {
      await ends.ready;
      const status = await queues.getStatus(this.name, id);
      if (!status || status.state === 'completed' || status.state === 'failed') return status;
      // Without a stored result, an early caller must receive the same error as a late one.
      for await (const end of ends) return end.lacksResult ? undefined : end;
      options.signal?.throwIfAborted();
      throw new DecoraftError('Cancelled', 'the client was closed');
    } finally {
      ends.close().catch(() => undefined);
    }
  }

  #toDelivery({ body, ...delivered }: Delivered, pin: Pin): Delivery<Item> {
    const { receipt } = delivered;
    const send = (call: () => Promise<void>): Promise<void> =>
      pin.run(call).catch((thrown: unknown) => {
        throw thrown === pin.signal.reason ? new StaleReceipt(receipt, thrown) : thrown;
      });
    return copyWith(delivered, {
      item: body as Item,
      acknowledge: (completion?: Completion) => send(() => this.acknowledge(receipt, completion)),
      setProgress: (progress: Data) =>
        send(() => this.#queues.setProgress(this.name, receipt, progress).catch(toStaleReceipt(receipt))),
      extend: (visibilityMs: number) => send(() => this.extend(receipt, visibilityMs)),
      reject: (options?: RejectOptions) => send(() => this.reject(receipt, options)),
    });
  }
}

function toStaleReceipt(receipt: number): (thrown: unknown) => never {
  return (thrown) => {
    const error = unwrapRejection(thrown);
    // `NotFound` can also mean that the machine is unknown. Only errors thrown by the machine are unwrapped.
    const isStale = error !== thrown && error instanceof DecoraftError && error.code === 'NotFound';
    throw isStale ? new StaleReceipt(receipt, thrown) : error;
  };
}
