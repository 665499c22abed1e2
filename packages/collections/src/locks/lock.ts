import type { CallOptions, Cluster } from 'decoraft/client';
import { copyWith } from '../support/copy-with.js';
import { createResource, HeldResource, type Resource, withoutSignal } from '../support/holding.js';
import { checkUsing, type Grant, useGrant, type UsingOptions, type WorkSignals } from '../support/using.js';
import {
  createNotFreeError,
  getWaiterSessions,
  requestAndWait,
  type WaiterSessions,
  type WaitOptions,
} from '../support/waiting.js';
import { LocksClient } from './generated/locks.client.js';
import type { LockResponse, LockGrant, LockHolder } from './locks.machine.js';

/** A lock held by this client. */
export interface HeldLock {
  readonly name: string;
  /**
   * The fencing token, greater than that of every earlier lock of this machine. Send it with every operation
   * under the lock, and let the protected resource reject tokens smaller than the greatest it has seen.
   */
  readonly token: number;
  /**
   * Aborts before another client can get the lock, unless this process is paused: stop the work then. The
   * reason is a `DecoraftError`: `Unavailable` if the session is in doubt (see `Cluster.confirmSession`),
   * `SessionExpired` if it has ended, `Cancelled` if the client was closed. After a doubt, the client
   * releases the lock within 10 s, in case the session has survived. Releasing does not abort the signal.
   *
   * From then on, the holder is fenced: see {@link Lock.using}. All other commands and service calls of the
   * connection also reject with `SessionExpired`, until you call {@link release}.
   */
  readonly signal: AbortSignal;
  /**
   * Releases the lock to the next waiting client. Can be called again. Also call it after the lock was lost, so
   * that the connection accepts commands again.
   *
   * @returns Whether the lock was still held; `false` if it was lost before.
   * @throws DecoraftError `Indeterminate`, `Unavailable` or `Overloaded` if the cluster did not take
   *   the release in time. It is then retried in the background.
   */
  release(): Promise<boolean>;
  /** Releases the lock at the end of the block: `await using held = await lock.acquire()`. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** Passed to the work of {@link Lock.using}. */
export interface LockedWork extends Pick<HeldLock, 'token'>, WorkSignals {}

type HeldGrant = Grant<Pick<HeldLock, 'token'>>;

/**
 * A distributed lock. One client holds it at a time; waiting clients get it in order of arrival. Nodes need
 * `machines: { locks: new Locks() }`.
 *
 * The lock is not re-entrant: a client that acquires it twice waits for itself. It belongs to the client's
 * session, not to this object. If the client sends no heartbeats for `sessionTimeoutMs`, the next client in
 * line gets the lock, with a greater token.
 *
 * @example
 * ```ts
 * const lock = new Lock(cluster, 'locks', 'printer');
 * await lock.using(({ signal, token }) => printer.print(page, { signal, token }), { waitMs: 5_000 });
 * ```
 */
export class Lock {
  /** The name, or all names joined by commas. */
  readonly name: string;
  readonly #names: readonly string[];
  readonly #resource: Resource;
  /** Without the signal of the options, so that it also releases after an abort. */
  readonly #locks: LocksClient;
  readonly #options: CallOptions;
  readonly #sessions: WaiterSessions<LockGrant>;

  /**
   * @param cluster From `connect`.
   * @param machine The name under which `Locks` is registered on the nodes.
   * @param name Name of the lock, any string. Locks need not be created or deleted. A list of 1 to 100 names,
   *   in any order, locks all of them or none, with one token.
   * @param options Defaults for every call made through this object. `timeoutMs` limits one call, not the
   *   wait for the lock.
   */
  constructor(cluster: Cluster, machine: string, name: string | readonly string[], options?: CallOptions) {
    this.#names = typeof name === 'string' ? [name] : [...name];
    this.name = this.#names.join(', ');
    this.#resource = createResource(`lock ${this.name}`, cluster, machine, this.#names);
    this.#locks = new LocksClient(cluster, machine, withoutSignal(options));
    this.#options = options ?? {};
    this.#sessions = getWaiterSessions(cluster, machine, LocksClient, 'onGranted', options);
  }

  /**
   * Waits for the lock and acquires it.
   *
   * @throws DecoraftError `DeadlineExceeded` after `waitMs`; `Overloaded` if 10,000 requests wait and this
   *   session has 100; `SessionExpired` if the client's session ended while waiting; `NotFound` if the nodes
   *   have no such machine; with `waitMs: 0` also every error of a command. After an error, the lock is
   *   neither held nor waited for.
   */
  async acquire(options: WaitOptions = {}): Promise<HeldLock> {
    const grant = await this.#acquire(options);
    if (grant) return this.#toHeldLock(grant);
    throw createNotFreeError(this.#resource.what);
  }

  /**
   * Acquires the lock if it is free. Does not wait.
   *
   * @returns `undefined` if the lock is taken, or an earlier request waits for it.
   * @throws DecoraftError The errors of commands.
   */
  async tryAcquire(options: Pick<WaitOptions, 'signal'> = {}): Promise<HeldLock | undefined> {
    const grant = await this.#acquire(copyWith(options, { waitMs: 0 }));
    return grant && this.#toHeldLock(grant);
  }

  /**
   * Acquires the lock, runs `work`, and releases the lock. `cluster.drain()` and SIGTERM wait for running
   * work. A release that fails is retried in the background, and does not fail work that has ended under the
   * lock. If the lock is lost or `maxHoldMs` has passed, the work is fenced: its later commands and service
   * calls reject with `SessionExpired`, and so do those of all that it has started. After a loss, so do the other
   * calls of the connection, until this method has settled, but for at most 10 s outside of browsers.
   *
   * @throws The errors of {@link acquire} and `work`. DecoraftError `SessionExpired` if the lock was lost
   *   before its release, or may have been; `DeadlineExceeded` after `maxHoldMs`.
   */
  async using<Result>(
    work: (held: LockedWork) => Result | Promise<Result>,
    options: UsingOptions = {},
  ): Promise<Result> {
    const { what } = this.#resource;
    checkUsing(what, work, options);
    const { maxHoldMs, ...waiting } = options;
    const grant = await this.#acquire(waiting);
    if (!grant) throw createNotFreeError(what);
    return useGrant(this.#sessions.cluster, grant, work, maxHoldMs);
  }

  /** Returns the holder of the first name that is held; `undefined` if none is. */
  holder(): Promise<LockHolder | undefined> {
    return this.#locks.with(this.#options).holderOf(this.#names);
  }

  /** Returns the number of waiting requests. */
  waiting(): Promise<number> {
    return this.#locks.with(this.#options).waitingFor(this.#names);
  }

  #acquire(options: WaitOptions): Promise<HeldGrant | undefined> {
    return this.#sessions.cluster.leaveFences(() => this.#request(options), this.#resource.id);
  }

  async #request(options: WaitOptions): Promise<HeldGrant | undefined> {
    const shouldWait = options.waitMs !== 0;
    const { certainty, response, requestId, session } = await requestAndWait<LockGrant, LockResponse>(
      this.#sessions,
      {
        resource: this.#resource.what,
        send: ({ id }, newId, call) => this.#locks.with(call).acquire(this.#names, id, newId, shouldWait),
        withdraw: ({ id }, newId) => this.#locks.release(id, newId),
        signal: this.#options.signal,
        isExclusive: (answer) => 'token' in answer,
      },
      options,
    );
    if (!('token' in response) || !certainty) return undefined;
    const held = new HeldResource(this.#sessions.cluster, this.#resource, session, certainty, () =>
      this.#locks.release(session.id, requestId),
    );
    return { held, members: { token: response.token } };
  }

  #toHeldLock({ held, members }: HeldGrant): HeldLock {
    return held.addDisposer({
      name: this.name,
      ...members,
      signal: held.signal,
      release: () => held.release(),
    });
  }
}
