import { type CallOptions, type Cluster, onAbort } from 'decoraft/client';
import { hasCode, unwrapRejection } from './calls.js';
import { isRetryableOrUnknown, retryInBackground, type SessionLifetime } from './waiting.js';

/**
 * How long a holder in doubt has to stop its work. Then the resource is released for it: the session may have
 * survived, and a holder that takes the resource for lost would keep it forever.
 */
const DOUBT_GRACE_MS = 10_000;

interface Disposer {
  [Symbol.asyncDispose](): Promise<void>;
}

/** Something exclusive: a lock, the permits of a semaphore, or a leadership. */
export interface Resource {
  /** Names it in errors: `lock printer`. */
  readonly what: string;
  /** See `Cluster.createFence`. */
  readonly id: string;
}

/**
 * Each grant of the resource must become a {@link HeldResource}, which has its fence.
 *
 * @param names Their order does not matter.
 */
export function createResource(
  what: string,
  cluster: Cluster,
  machine: string,
  names: readonly string[],
): Resource {
  cluster.relyOnFences(machine);
  return { what, id: JSON.stringify([cluster.groupName, machine, ...names.toSorted()]) };
}

/**
 * A granted resource, held until it is released, or the session ends or falls into doubt. Such a loss raises the
 * holder's fence.
 */
export class HeldResource {
  readonly what: string;
  readonly #cluster: Cluster;
  readonly #session: SessionLifetime;
  readonly #certainty: AbortSignal;
  readonly #sendRelease: () => Promise<boolean>;
  readonly #fence: ReturnType<Cluster['createFence']>;
  readonly #lost = new AbortController();
  readonly #removeListeners: (() => void)[] = [];
  #graceTimer: ReturnType<typeof setTimeout> | undefined;
  #released: Promise<boolean> | undefined;

  /**
   * @param certainty From `Cluster.confirmSession`, called after the grant.
   * @param sendRelease Releases the resource and returns whether it was held. Must be idempotent.
   */
  constructor(
    cluster: Cluster,
    { id, what }: Resource,
    session: SessionLifetime,
    certainty: AbortSignal,
    sendRelease: () => Promise<boolean>,
  ) {
    this.what = what;
    this.#cluster = cluster;
    this.#certainty = certainty;
    this.#session = session;
    this.#sendRelease = () => cluster.bypassFences(sendRelease);
    this.#fence = cluster.createFence(what, id);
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

  /** Runs the holder's work. */
  run<Result>(work: () => Result): Result {
    return this.#fence.confine(work);
  }

  /** Makes `members` usable with `await using`, whose block becomes the holder's work. */
  addDisposer<Members extends object>(members: Members): Members & Disposer {
    const get = () => this.#fence.enterBlock(async () => void (await this.release()));
    // Not enumerable, so that copying the object does not begin a block.
    return Object.defineProperty(members, Symbol.asyncDispose, { get }) as Members & Disposer;
  }

  /** Makes the later calls of the holder's work fail, because the resource is about to be taken from it. */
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
    if (this.#lost.signal.aborted) return;
    this.#fence.block(reason);
    this.#fence.notify(() => this.#lost.abort(reason));
  }

  #stopWatching(): void {
    for (const remove of this.#removeListeners) remove();
    clearTimeout(this.#graceTimer);
  }

  async #release(): Promise<boolean> {
    this.#stopWatching();
    const hasEnded = (): boolean => this.#session.reason !== undefined;
    if (hasEnded()) return false;
    // The resource may be lost already, while a branch of the work is still running.
    const stopWatching = onAbort(this.#certainty, () => this.fence(this.#certainty.reason));
    try {
      return await this.#sendRelease();
    } catch (thrown) {
      // The session ended meanwhile, and with it everything it held.
      if (hasEnded()) return false;
      if (isRetryableOrUnknown(thrown)) retryInBackground(this.#cluster, this.#sendRelease, hasEnded);
      throw unwrapRejection(thrown);
    } finally {
      stopWatching();
    }
  }
}

/** Returns the options for calls that clean up, which must also run after the caller has cancelled. */
export function withoutSignal({ signal: _signal, ...others }: CallOptions = {}): CallOptions {
  return others;
}
