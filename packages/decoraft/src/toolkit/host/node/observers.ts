import { captureContext, DecoraftError, getErrorMessage, IS_LEADER, type Logger } from '../../base/index.js';
import type { EventPosition, MachineId, OperationId } from '../../protocol/index.js';
import { eventPrefix, getEventPrefix, type LocalEventListener } from '../../state-machine/index.js';
import { createClosedError } from '../common/errors.js';

const MAX_OBSERVERS = 10_000;

/** Notification for a local listener. */
export type Observed<Value> = ObservedEvent<Value> | SkippedEvents;

export interface ObservedEvent<Value> {
  readonly kind: 'event';
  /** The `context.index` of the command, and the number of the event within its entry. */
  readonly position: EventPosition;
  /** A copy for this listener. */
  readonly value: Value;
}

/** A snapshot replaced entries that this node never applied. Their events are missing. */
export interface SkippedEvents {
  readonly kind: 'gap';
  /** The last index that this node applied before the gap. Like {@link through}, it counts as `context.index` does. */
  readonly after: number;
  /** The last skipped index. */
  readonly through: number;
}

type Listener = (observed: Observed<unknown>) => unknown;

interface Observer {
  readonly key: string;
  readonly listener: Listener;
  /** Runs the listener in the async context in which it was registered, not in that of the event's cause. */
  readonly runInContext: ReturnType<typeof captureContext>;
}

/** A queued notification for the observers that were registered when its entry was applied. */
type Notification =
  | {
      readonly kind: 'event';
      readonly to: readonly Observer[];
      readonly position: EventPosition;
      readonly value: Uint8Array;
    }
  | { readonly kind: 'gap'; readonly to: readonly Observer[]; readonly gap: SkippedEvents };

export interface LocalEventObserversOptions {
  /** See `HostPorts.soon`. */
  readonly soon: (callback: () => void) => void;
  readonly logger: Logger;
  readonly decode: (value: Uint8Array) => unknown;
  /** See `state-machine/replica/index-offset.ts`. */
  readonly indexOffset: { readonly value: number };
  readonly isLeader: () => boolean;
}

/**
 * Notifies listeners in this process of events applied by this node, whatever its role. Events are only
 * queued while entries are applied; listeners are called in a separate turn.
 */
export class LocalEventObservers implements LocalEventListener {
  readonly #options: LocalEventObserversOptions;
  readonly #byKey = new Map<string, Set<Observer>>();
  /** Number of listeners by event, for all parameters together. */
  readonly #countByEvent = new Map<string, number>();
  #count = 0;
  #queue: Notification[] = [];
  #isTurnScheduled = false;
  #isClosed = false;

  constructor(options: LocalEventObserversOptions) {
    this.#options = options;
  }

  /**
   * @param key Event with its parameters: see `subscriptionKey`.
   * @returns A function that removes the listener.
   * @throws DecoraftError `Overloaded` above 10,000 listeners, `Unavailable` after {@link close}.
   */
  observe(key: string, listener: Listener): () => void {
    if (this.#isClosed) throw createClosedError();
    if (this.#count >= MAX_OBSERVERS) {
      throw new DecoraftError('Overloaded', `this node already has ${MAX_OBSERVERS} listeners, the maximum`);
    }
    const observer: Observer = { key, listener, runInContext: captureContext() };
    const observers = this.#byKey.getOrInsertComputed(key, () => new Set());
    observers.add(observer);
    this.#updateCount(key, 1);
    return () => this.#remove(observer);
  }

  isObserved(machine: MachineId, operation: OperationId): boolean {
    return this.#count > 0 && this.#countByEvent.has(eventPrefix(machine, operation));
  }

  take(key: string, { index, ordinal }: EventPosition, value: Uint8Array): void {
    const observers = this.#byKey.get(key);
    if (!observers) return;
    const position = { index: index + this.#options.indexOffset.value, ordinal };
    this.#enqueue({ kind: 'event', to: [...observers], position, value });
  }

  lost(machine: MachineId, operation: OperationId, thrown: unknown): void {
    const { logger } = this.#options;
    const message = 'could not notify local listeners of an event';
    logger.log('error', message, { machine, operation, reason: getErrorMessage(thrown) });
  }

  skipped(after: number, through: number): void {
    const all = [...this.#byKey.values()].flatMap((observers) => [...observers]);
    if (all.length === 0 || through <= after) return;
    const offset = this.#options.indexOffset.value;
    this.#enqueue({
      kind: 'gap',
      to: all,
      gap: { kind: 'gap', after: after + offset, through: through + offset },
    });
  }

  /** Removes all listeners. No further ones are accepted. */
  close(): void {
    this.#isClosed = true;
    this.#queue = [];
    this.#byKey.clear();
    this.#countByEvent.clear();
    this.#count = 0;
  }

  #remove(observer: Observer): void {
    const { key } = observer;
    const observers = this.#byKey.get(key);
    if (!observers?.delete(observer)) return;
    if (observers.size === 0) this.#byKey.delete(key);
    this.#updateCount(key, -1);
  }

  #updateCount(key: string, change: 1 | -1): void {
    const event = getEventPrefix(key);
    const count = (this.#countByEvent.get(event) ?? 0) + change;
    if (count > 0) this.#countByEvent.set(event, count);
    else this.#countByEvent.delete(event);
    this.#count += change;
  }

  #enqueue(notification: Notification): void {
    this.#queue.push(notification);
    if (this.#isTurnScheduled || this.#isClosed) return;
    this.#isTurnScheduled = true;
    this.#options.soon(() => {
      this.#isTurnScheduled = false;
      const queue = this.#queue;
      this.#queue = [];
      for (const queued of queue) this.#notify(queued);
    });
  }

  #notify(notification: Notification): void {
    for (const observer of notification.to) {
      // The listener may have been removed since.
      if (!this.#byKey.get(observer.key)?.has(observer)) continue;
      this.#callListener(observer, () =>
        notification.kind === 'gap' ? notification.gap : this.#toObservedEvent(notification),
      );
    }
  }

  #toObservedEvent({ position, value }: Notification & { readonly kind: 'event' }): ObservedEvent<unknown> {
    return { kind: 'event', position, value: this.#options.decode(value) };
  }

  #callListener({ runInContext, listener }: Observer, observed: () => Observed<unknown>): void {
    try {
      const result = runInContext(() => IS_LEADER.run(this.#options.isLeader(), () => listener(observed())));
      if (result instanceof Promise) result.catch((thrown: unknown) => this.#logFailure(thrown));
    } catch (thrown) {
      this.#logFailure(thrown);
    }
  }

  #logFailure(thrown: unknown): void {
    this.#options.logger.log('error', 'a listener failed', { reason: getErrorMessage(thrown), err: thrown });
  }
}
