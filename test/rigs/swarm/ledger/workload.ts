import { DecoraftError } from 'decoraft/internal/base';
import type { Unsubscribe } from 'decoraft/internal/client';
import type { WorkloadContext } from 'decoraft/internal/testing';
import { type LedgerInput } from './ledger-facts.js';
import { type Effect, type KeyEvent, LedgerClient, type PutEvent } from './ledger.js';

const KEYS = ['a', 'b', 'c'] as const;
/** Long timeout for some promised results: longer than any fault, shorter than the recovery phase. */
const EVENT_TIMEOUT_MS = 40_000;
/** Without faults, events arrive immediately. A client that lost its connection subscribes again. */
const FINAL_EVENT_TIMEOUT_MS = 15_000;
const POLL_INTERVAL_MS = 100;
/** Several of these exceed a Raft message, so that later entries are sent in parts. */
const LARGE_BYTES = 300_000;

export interface WorkloadOptions {
  /** Fraction of commands that are large; 0 for none. */
  readonly largeShare: number;
  /** Number of clients that only read. */
  readonly readers: number;
  /** Fraction of rounds with commands that throw. */
  readonly refusedShare: number;
  readonly onWritten: () => void;
  /** Consistency level of reads that must not be stale. */
  readonly exact: 'linearizable' | 'lease';
  /** Timeout of client calls. */
  readonly timeoutMs: number;
}

/** A client that writes, reads, gets errors and subscribes. */
export class LedgerUser {
  readonly #context: WorkloadContext;
  readonly #options: WorkloadOptions;
  readonly #ledger: LedgerClient;
  readonly #isReader: boolean;
  #lastNumber = 0;
  #listener: EventListener | undefined;
  #unsubscribe: Unsubscribe | undefined;
  #watcher: KeyWatcher | undefined;
  #isExpecting = false;
  #failure: { readonly thrown: unknown } | undefined;

  constructor(context: WorkloadContext, options: WorkloadOptions) {
    this.#context = context;
    this.#options = options;
    this.#ledger = new LedgerClient(context.client, { timeoutMs: options.timeoutMs });
    this.#isReader = Number(context.name.replace('client-', '')) <= options.readers;
  }

  async round(): Promise<void> {
    const ticket = this.#context.random();
    if (this.#isReader) return this.#get(this.#options.exact);
    this.#listener?.assertComplete();
    if (this.#failure) throw this.#failure.thrown;
    if (!this.#unsubscribe) await this.#listen();
    if (!this.#watcher) await this.#watch();
    if (ticket < 0.45) await this.#put();
    else if (ticket < 0.55) await Promise.all([this.#put(), this.#put(), this.#put(), this.#put()]);
    else if (ticket < 0.55 + this.#options.refusedShare) await this.#refuse();
    else if (ticket < 0.78) await this.#get(this.#options.exact);
    else if (ticket < 0.93) await this.#get('session');
    else if (ticket < 0.98) this.#expectAll();
    else await this.#stopListening();
  }

  /** Sends one more command. Its events, and all before, must be received. */
  async stop(): Promise<void> {
    await this.#watcher?.assertComplete(this.#context);
    const listener = this.#listener;
    // The last event must be the client's own: earlier ones may precede the subscription.
    if (!listener || !(await this.#put())) return;
    await this.#waitForAllEvents(listener, FINAL_EVENT_TIMEOUT_MS);
    listener.assertComplete();
  }

  /** Returns whether the command succeeded. */
  async #put(): Promise<boolean> {
    const { name: client, random, record } = this.#context;
    const number = ++this.#lastNumber;
    const key = this.#randomKey();
    const value = `${client}:${number}`;
    const isLarge = random() < this.#options.largeShare;
    const sent = isLarge ? value.padEnd(LARGE_BYTES) : value.padEnd(24);
    const input: LedgerInput = { kind: 'put', client, number, key, value: value.padEnd(24) };
    const effect = await record<Effect>(input, () =>
      failOnSessionExpiry(this.#ledger.put(client, number, key, sent)),
    );
    if (effect && key === this.#watcher?.key) this.#watcher.expect(input.value);
    if (effect) this.#options.onWritten();
    return effect !== undefined;
  }

  async #refuse(): Promise<void> {
    const { name: client, record } = this.#context;
    const number = ++this.#lastNumber;
    await record({ kind: 'refuse', client, number }, () =>
      failOnSessionExpiry(this.#ledger.refuse(client, number)).catch((thrown: unknown) => {
        if (thrown instanceof DecoraftError && thrown.code === 'CommandRejected') return null;
        throw thrown;
      }),
    );
  }

  async #get(consistency: 'linearizable' | 'lease' | 'session'): Promise<void> {
    const key = this.#randomKey();
    const input: LedgerInput = { kind: 'get', consistency, key };
    await this.#context.record(input, () => failOnSessionExpiry(this.#ledger.get(key, consistency)));
  }

  async #listen(): Promise<void> {
    const before = await this.#countPublished();
    if (before === undefined) return;
    const listener = new EventListener(this.#context.name, before);
    this.#unsubscribe = await this.#ledger.onPut((event) => listener.receive(event));
    this.#listener = listener;
    const after = await this.#countPublished();
    if (after !== undefined) listener.expectFirstEventBy(after + 1);
  }

  async #watch(): Promise<void> {
    const watcher = new KeyWatcher(this.#randomKey());
    await this.#ledger.onKey(watcher.key, (event) => watcher.receive(event));
    this.#watcher = watcher;
  }

  /** Awaits all events in the background while the client continues. */
  #expectAll(): void {
    const listener = this.#listener;
    if (!listener || this.#isExpecting) return;
    this.#isExpecting = true;
    this.#waitForAllEvents(listener, EVENT_TIMEOUT_MS)
      .catch((thrown: unknown) => void (this.#failure ??= { thrown }))
      .finally(() => (this.#isExpecting = false));
  }

  async #waitForAllEvents(listener: EventListener, timeoutMs: number): Promise<void> {
    const published = await this.#countPublished();
    if (published === undefined) return;
    for (let waitedMs = 0; listener.last < published; waitedMs += POLL_INTERVAL_MS) {
      if (this.#listener !== listener) return;
      if (waitedMs > timeoutMs)
        throw new EventOrderBroken(`event ${published} did not arrive, the last was ${listener.last}`);
      await this.#context.sleep(POLL_INTERVAL_MS);
    }
  }

  async #stopListening(): Promise<void> {
    const unsubscribe = this.#unsubscribe;
    this.#unsubscribe = undefined;
    this.#listener = undefined;
    await unsubscribe?.();
  }

  #countPublished(): Promise<number | undefined> {
    return this.#context.record<number>({ kind: 'told' }, () =>
      failOnSessionExpiry(this.#ledger.toldSoFar()),
    );
  }

  #randomKey(): string {
    return KEYS[Math.floor(this.#context.random() * KEYS.length)] ?? KEYS[0];
  }
}

/** Checks that numbered events arrive once, in order and without gaps. */
class EventListener {
  readonly #name: string;
  #last: number;
  #first: number | undefined;
  #maxFirstEvent = Infinity;
  #failure: EventOrderBroken | undefined;

  /** @param published Number of events before the subscription. */
  constructor(name: string, published: number) {
    this.#name = name;
    this.#last = published;
  }

  get last(): number {
    return this.#last;
  }

  /** Must not throw: the client calls this method and no code would catch the error. */
  receive({ number }: PutEvent): void {
    const isNext = this.#first === undefined ? number > this.#last : number === this.#last + 1;
    if (!isNext) this.#fail(`event ${number} after ${this.#last}`);
    this.#first ??= number;
    this.#last = number;
  }

  /** The subscription was confirmed before this event. */
  expectFirstEventBy(number: number): void {
    this.#maxFirstEvent = number;
  }

  /** Throws if an event is missing or was unexpected. */
  assertComplete(): void {
    if (this.#first !== undefined && this.#first > this.#maxFirstEvent) {
      this.#fail(`event ${this.#first} first, but was subscribed before event ${this.#maxFirstEvent}`);
    }
    if (this.#failure) throw this.#failure;
  }

  #fail(description: string): void {
    this.#failure ??= new EventOrderBroken(`${this.#name} received ${description}`);
  }
}

/** Checks that a subscription to a key receives exactly its changes, in order. All values are unique. */
class KeyWatcher {
  readonly key: string;
  readonly #received: KeyEvent[] = [];
  readonly #expected: string[] = [];

  constructor(key: string) {
    this.key = key;
  }

  receive(event: KeyEvent): void {
    this.#received.push(event);
  }

  /** Records a value that the subscriber itself has written. */
  expect(value: string): void {
    this.#expected.push(value);
  }

  /** Awaits the expected values. Throws unless each event continues the previous one. */
  async assertComplete({ name, sleep }: WorkloadContext): Promise<void> {
    let waitedMs = 0;
    for (const value of this.#expected) {
      for (; !this.#received.some((event) => event.value === value); waitedMs += POLL_INTERVAL_MS) {
        if (waitedMs > FINAL_EVENT_TIMEOUT_MS)
          throw new EventOrderBroken(`${name} received no event for its own value ${value.trim()}`);
        await sleep(POLL_INTERVAL_MS);
      }
    }
    for (const [at, event] of this.#received.entries()) {
      const previous = this.#received[at - 1];
      if (event.key === this.key && (!previous || event.before === previous.value)) continue;
      const events = `${JSON.stringify(event)} after ${JSON.stringify(previous)}`;
      throw new EventOrderBroken(`${name} subscribed to key ${this.key}, and received ${events}`);
    }
  }
}

class EventOrderBroken extends Error {
  override name = 'EventOrderBroken';
}

/** Runs are too short for a session to expire, so one that ends was lost or ended too early. */
export async function failOnSessionExpiry<Result>(call: Promise<Result>): Promise<Result> {
  try {
    return await call;
  } catch (thrown) {
    const isExpired = thrown instanceof DecoraftError && thrown.code === 'SessionExpired';
    throw isExpired ? new LivingSessionEnded(thrown.message) : thrown;
  }
}

class LivingSessionEnded extends Error {
  override name = 'LivingSessionEnded';
}
