import type { HistoryRecorder } from 'decoraft/internal/testing';
import type { Subscription, Unsubscribe } from 'decoraft/client';
import { DecoraftError } from 'decoraft/client';
import type { JournalClient } from './generated/journal.client.js';
import type { Change } from './journal.machine.js';
import type { Answer, Call } from './calls.js';

export interface ListenerOptions {
  readonly journal: JournalClient;
  readonly recorder: HistoryRecorder<Call, Answer>;
  readonly client: string;
  readonly key: string;
  /** Unique name of the subscription. */
  readonly subscription: string;
  /** Called before the next event is requested. */
  readonly digest: () => Promise<void>;
}

/** One subscription from start to end. Records everything in the history. */
export class Listener {
  readonly #options: ListenerOptions;
  /** Highest version received. */
  #received = 0;
  #stop: (() => Promise<void>) | undefined;
  #isEnded = false;

  constructor(options: ListenerOptions) {
    this.#options = options;
  }

  get key(): string {
    return this.#options.key;
  }

  get received(): number {
    return this.#received;
  }

  /** Ended by the cluster or by the client. */
  get isEnded(): boolean {
    return this.#isEnded;
  }

  /**
   * Subscribes with a callback or a loop. Resolves when the group has accepted or rejected the subscription.
   */
  async begin(style: 'callback' | 'loop'): Promise<void> {
    const { client, journal, key, recorder, subscription } = this.#options;
    const open = recorder.invoke(client, { kind: 'listen', subscription, key });
    try {
      if (style === 'callback')
        this.#listenTo(await journal.onChanged(key, (change) => this.#receive(change)));
      else await this.#loopOver(journal.onChanged(key));
      open.returned(null);
    } catch (thrown) {
      this.#isEnded = true;
      open.unknown(getErrorCode(thrown));
    }
  }

  /** Unsubscribes. Ignores the cluster's reply, but no event may arrive afterwards. */
  async end(): Promise<void> {
    if (this.#isEnded) return;
    this.#isEnded = true;
    const { client, recorder, subscription } = this.#options;
    recorder.invoke(client, { kind: 'stop', subscription }).returned(null);
    await this.#stop?.().catch(() => undefined);
  }

  #listenTo(unsubscribe: Unsubscribe): void {
    this.#stop = unsubscribe;
    // The history describes subscriptions without gaps, so a gap ends this one.
    unsubscribe.onGap((cause) => {
      this.#ended(cause);
      return unsubscribe().catch(() => undefined);
    });
    void unsubscribe.ended.then((reason) => reason && this.#ended(reason));
  }

  async #loopOver(stream: Subscription<Change>): Promise<void> {
    this.#stop = () => stream.close();
    void this.#consume(stream);
    await stream.ready;
  }

  async #consume(stream: Subscription<Change>): Promise<void> {
    try {
      for await (const change of stream) {
        this.#receive(change);
        await this.#options.digest();
      }
    } catch (thrown) {
      this.#ended(thrown);
    }
  }

  #receive(change: Change): void {
    const { client, recorder, subscription } = this.#options;
    this.#received = Math.max(this.#received, change.version);
    recorder.invoke(client, { kind: 'received', subscription, change }).returned(null);
  }

  #ended(reason: unknown): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    const { client, recorder, subscription } = this.#options;
    recorder.invoke(client, { kind: 'ended', subscription, code: getErrorCode(reason) }).returned(null);
  }
}

export function getErrorCode(thrown: unknown): string {
  return thrown instanceof DecoraftError ? thrown.code : String(thrown);
}
