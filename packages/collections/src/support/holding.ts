import { type CallOptions, type Cluster, onAbort } from 'decoraft/client';
import { hasCode, unwrapRejection } from './calls.js';
import { isRetryableOrUnknown, retryInBackground, type SessionLifetime } from './waiting.js';

/**
 * How long a holder in doubt has to stop its work. Then the resource is released for it: the session may have
 * survived, and a holder that takes the resource for lost would keep it forever.
 */
const DOUBT_GRACE_MS = 10_000;

/**
 * A granted resource, held until it is released, or the session ends or falls into doubt. After such a loss, the
 * holder's commands fail until it calls {@link release}.
 */
export class HeldResource {
  readonly #cluster: Cluster;
  readonly #session: SessionLifetime;
  readonly #sendRelease: () => Promise<boolean>;
  readonly #fence: ReturnType<Cluster['createFence']>;
  readonly #lost = new AbortController();
  readonly #removeListeners: (() => void)[] = [];
  #graceTimer: ReturnType<typeof setTimeout> | undefined;
  #released: Promise<boolean> | undefined;

  /**
   * @param what Names the resource in errors: `lock printer`.
   * @param certainty From `Cluster.confirmSession`, called after the grant.
   * @param sendRelease Releases the resource and returns whether it was held. Must be idempotent.
   */
  constructor(
    cluster: Cluster,
    what: string,
    session: SessionLifetime,
    certainty: AbortSignal,
    sendRelease: () => Promise<boolean>,
  ) {
    this.#cluster = cluster;
    this.#session = session;
    this.#sendRelease = () => cluster.bypassFences(sendRelease);
    this.#fence = cluster.createFence(what);
    this.#removeListeners.push(
      onAbort(certainty, () => {
        if (hasCode(certainty.reason, 'Unavailable')) this.#doubt(certainty.reason);
        else this.#lose(certainty.reason);
      }),
      session.onEnd((reason) => this.#lose(reason)),
    );
  }

  /** Aborts with the reason when the resource is lost or in doubt. Releasing does not abort it. */
  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  /**
   * Releases the resource once, and returns whether it was still held. If the cluster does not respond in
   * time, rejects and retries in the background.
   */
  release(): Promise<boolean> {
    this.#fence.remove();
    return (this.#released ??= this.#release());
  }

  /** Runs the holder's work. After a loss, only the commands of that work fail, and not all of the connection. */
  run<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    return this.#fence.confine(work);
  }

  /** Makes the holder's later commands fail, because the resource is about to be taken from it. */
  fence(reason: unknown): void {
    this.#fence.raise(reason);
  }

  #lose(reason: unknown): void {
    this.#stopWatching();
    this.#released = Promise.resolve(false);
    this.#abort(reason);
  }

  #doubt(reason: unknown): void {
    this.#graceTimer = setTimeout(() => {
      this.#release().catch(() => undefined);
      this.#released = Promise.resolve(false);
    }, DOUBT_GRACE_MS);
    this.#abort(reason);
  }

  #abort(reason: unknown): void {
    this.fence(reason);
    this.#lost.abort(reason);
  }

  #stopWatching(): void {
    for (const remove of this.#removeListeners) remove();
    clearTimeout(this.#graceTimer);
  }

  async #release(): Promise<boolean> {
    this.#stopWatching();
    const hasEnded = (): boolean => this.#session.reason !== undefined;
    if (hasEnded()) return false;
    try {
      return await this.#sendRelease();
    } catch (thrown) {
      // The session ended meanwhile, and with it everything it held.
      if (hasEnded()) return false;
      if (isRetryableOrUnknown(thrown)) retryInBackground(this.#cluster, this.#sendRelease, hasEnded);
      throw unwrapRejection(thrown);
    }
  }
}

/** Returns the members of a held lock or permit that control it. */
export function toReleasable(held: HeldResource) {
  return {
    signal: held.signal,
    release: () => held.release(),
    [Symbol.asyncDispose]: async () => void (await held.release()),
  };
}

/** Returns the options for calls that clean up, which must also run after the caller has cancelled. */
export function withoutSignal({ signal: _signal, ...others }: CallOptions = {}): CallOptions {
  return others;
}
