/** The `@sub` fields of services. Each subscription is one stream of the RPC layer, and ends with it. */
import { createRefusal, DecoraftError, getDetail, onAbort } from '../base/index.js';
import { canonicalKey, createSlowSubscriberError, encodeEventBatch } from '../protocol/index.js';
import type { CallContext } from '../rpc/index.js';
import { type Subscriber, Topic } from './topic.js';

type Item = IteratorResult<Uint8Array, undefined>;

/** Half of what a subscriber may lack, and of the default size of a message. */
const MAX_EVENT_BYTES = 8 << 20;

const END: Item = { done: true, value: undefined };

/** One event of one instance of a service. */
export class ServiceEvent {
  /** Names the event in errors: `Rooms.onMoved`. */
  readonly where: string;
  /** By the canonical key of their parameters. A topic only exists while it has subscribers. */
  readonly topics = new Map<string, Topic>();

  constructor(where: string) {
    this.where = where;
  }

  /** @param encode Returns the value. It is only called if there is a subscriber. */
  notify(parameters: readonly unknown[], encode: () => Uint8Array): void {
    const topic = this.topics.get(canonicalKey(parameters));
    if (!topic) return;
    const value = encode();
    if (value.length > MAX_EVENT_BYTES) {
      const problem = `the event has ${value.length} bytes, above the limit of ${MAX_EVENT_BYTES}`;
      throw new DecoraftError(
        'InvalidArgument',
        `${this.where}: ${problem}; let the subscribers fetch it with a call`,
      );
    }
    topic.publish(value);
  }

  /** @param admit Runs the service's check. Only `true` or `{ until }` admits the caller. */
  subscribe(
    parameters: readonly unknown[],
    context: CallContext,
    admit: () => Promise<unknown>,
  ): AsyncIterable<Uint8Array> {
    const key = canonicalKey(parameters);
    return { [Symbol.asyncIterator]: () => new SubscriptionStream(this, key, context, admit) };
  }
}

/** Not a generator, whose `return` would wait for the next event, long after the subscriber has gone. */
class SubscriptionStream implements AsyncIterator<Uint8Array, undefined>, Subscriber {
  readonly #event: ServiceEvent;
  readonly #key: string;
  readonly #context: CallContext;
  readonly #admit: () => Promise<unknown>;
  #opening: Promise<Item> | undefined;
  /** Set from the admission to the end. */
  #topic: Topic | undefined;
  /** Set if the server has ended the subscription. */
  #error: DecoraftError | undefined;
  /** Settles the pending call of {@link next}. */
  #resolve: ((item: Item | Promise<Item>) => void) | undefined;

  constructor(event: ServiceEvent, key: string, context: CallContext, admit: () => Promise<unknown>) {
    this.#event = event;
    this.#key = key;
    this.#context = context;
    this.#admit = admit;
  }

  next(): Promise<Item> {
    if (!this.#opening)
      return (this.#opening = this.#open().catch((thrown: unknown) => this.#refuse(thrown)));
    return new Promise((resolve) => {
      this.#resolve = resolve;
      this.wake();
    });
  }

  /** Waits for a running check, so that it counts towards the quota `calls` until it ends. */
  async return(): Promise<Item> {
    this.#cancel('has ended');
    await this.#opening?.catch(() => undefined);
    return END;
  }

  wake(): void {
    const resolve = this.#resolve;
    if (!resolve) return;
    const value = this.#topic?.take(this);
    if (this.#topic && !value) return;
    this.#resolve = undefined;
    if (value) resolve({ done: false, value });
    else resolve(this.#getEnd());
  }

  drop(): void {
    this.#fail(createSlowSubscriberError(this.#event.where));
  }

  #fail(error: DecoraftError): void {
    this.#error = error;
    this.#context.abort(error);
  }

  #getEnd(): Item | Promise<never> {
    return this.#error ? Promise.reject(this.#error) : END;
  }

  async #open(): Promise<Item> {
    const { topics, where } = this.#event;
    const { pass, principal, server, signal } = this.#context;
    const requestedMs = server.clock.monotonicMs();
    pass.account?.acquire('serviceSubscriptions');
    onAbort(signal, () => this.#end());
    const verdict = await this.#admit();
    const until: unknown = (verdict as { until?: unknown } | undefined)?.until;
    if (until instanceof AbortSignal) {
      const message = `the signal that admit() of ${where} returned has aborted; subscribe again`;
      const getError = () =>
        getDetail(until.reason, 'isNotOwner')
          ? (until.reason as DecoraftError)
          : createRefusal('Unavailable', message);
      const stopListening = onAbort(until, () => this.#fail(getError()));
      onAbort(signal, stopListening);
    } else if (verdict !== true) {
      const message = `${JSON.stringify(principal.id)} may not subscribe to ${where} with these parameters: its admit() refused it`;
      throw createRefusal('PermissionDenied', message);
    }
    if (signal.aborted) return this.#getEnd();
    // Otherwise a user's subscriptions would use up the quota for its calls.
    pass.setIdle(true);
    this.#topic = topics.getOrInsertComputed(this.#key, () => new Topic(server));
    this.#topic.add(this);
    // The client compares this time with that of its request, so it must not include the time of `admit`.
    return { done: false, value: encodeEventBatch({ timeMs: requestedMs, values: [] }) };
  }

  #refuse(thrown: unknown): never {
    this.#cancel('was refused');
    throw thrown;
  }

  /** Aborts the signal, on which `admit` may have registered its cleanup. */
  #cancel(outcome: string): void {
    this.#context.abort(createRefusal('Cancelled', `the subscription to ${this.#event.where} ${outcome}`));
  }

  #end(): void {
    this.#context.pass.account?.release('serviceSubscriptions');
    this.#topic?.remove(this);
    if (this.#topic?.isEmpty) this.#event.topics.delete(this.#key);
    this.#topic = undefined;
    this.wake();
  }
}
