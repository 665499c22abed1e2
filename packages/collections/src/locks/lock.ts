import { type CallOptions, type Cluster, DecoraftError, onAbort } from 'decoraft/client';
import { checkOptionNames, checkPositive, MAX_TIMER_MS } from '../support/calls.js';
import { copyWith } from '../support/copy-with.js';
import { HeldResource, toReleasable, withoutSignal } from '../support/holding.js';
import { addSignal, addStopping } from '../support/lazy-signal.js';
import {
  createNotFreeError,
  getWaiterSessions,
  requestAndWait,
  type WaiterSessions,
  type WaitOptions,
} from '../support/waiting.js';
import { runJob } from '../support/worker.js';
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
   * From then on, all commands of the connection reject with `SessionExpired`, until you call {@link release}.
   * With `Lock.using`, only the commands of the work do.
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

/** How long to wait for a lock, and how long to hold it. */
export interface UsingOptions extends WaitOptions {
  /**
   * Limits the work, in milliseconds from 1 to 2,147,483,647. Then its signal aborts, the lock is released,
   * and `using` rejects with `DeadlineExceeded`, even if the work continues. Without it, work that never ends
   * keeps the lock for as long as the client's session lasts.
   */
  readonly maxHoldMs?: number;
}

/** Passed to the work of {@link Lock.using}. */
export interface LockedWork extends Pick<HeldLock, 'signal' | 'token'> {
  /** Aborts when `cluster.drain()` or SIGTERM waits for this work. The lock is still held: finish soon. */
  readonly stopping: AbortSignal;
}

interface Grant {
  readonly held: HeldResource;
  readonly token: number;
}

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
 * await using held = await lock.acquire({ waitMs: 5_000 });
 * await printer.print(page, { token: held.token, signal: held.signal });
 * ```
 */
export class Lock {
  /** The name, or all names joined by commas. */
  readonly name: string;
  readonly #names: readonly string[];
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
    throw createNotFreeError(`lock ${this.name}`);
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
   * lock. If the lock is lost or `maxHoldMs` has passed, the later commands of `work` reject with
   * `SessionExpired`; in a browser, all commands of the connection do until this method has settled.
   *
   * @throws The errors of {@link acquire} and `work`. DecoraftError `SessionExpired` if the lock was lost
   *   before its release, or may have been; `DeadlineExceeded` after `maxHoldMs`.
   */
  async using<Result>(
    work: (held: LockedWork) => Result | Promise<Result>,
    options: UsingOptions = {},
  ): Promise<Result> {
    const what = `lock ${this.name}`;
    if (typeof work !== 'function')
      throw new DecoraftError(
        'InvalidArgument',
        `${what}: pass the work first, then the options: using(work, { maxHoldMs })`,
      );
    const { maxHoldMs, ...waiting } = options;
    checkOptionNames(what, options, ['waitMs', 'signal', 'maxHoldMs']);
    if (maxHoldMs !== undefined) checkPositive({ maxHoldMs }, MAX_TIMER_MS);
    const grant = await this.#acquire(waiting);
    if (!grant) throw createNotFreeError(what);
    const { held, token } = grant;
    // Not while waiting: a job that finishes during a shutdown may need the lock.
    return this.#sessions.cluster.workers.run(what, async (worker) => {
      let result: Result;
      try {
        result = await limitWork(what, held, maxHoldMs, (limit) =>
          held.run(() => work(addStopping(addSignal({ token }, limit), worker))),
        );
      } catch (thrown) {
        await held.release().catch(() => undefined);
        throw thrown;
      }
      if (await held.release().catch(() => !held.signal.aborted)) return result;
      const message = `${what} was lost during the work; check its effects, or raise sessionTimeoutMs`;
      throw new DecoraftError('SessionExpired', message, { cause: held.signal.reason });
    });
  }

  /** Returns the holder of the first name that is held (a linearizable read); `undefined` if none is. */
  holder(): Promise<LockHolder | undefined> {
    return this.#locks.with(this.#options).holderOf(this.#names);
  }

  /** Returns the number of waiting requests (a linearizable read). */
  waiting(): Promise<number> {
    return this.#locks.with(this.#options).waitingFor(this.#names);
  }

  async #acquire(options: WaitOptions): Promise<Grant | undefined> {
    const resource = `lock ${this.name}`;
    const shouldWait = options.waitMs !== 0;
    const { certainty, response, requestId, session } = await requestAndWait<LockGrant, LockResponse>(
      this.#sessions,
      {
        resource,
        send: ({ id }, newId, call) => this.#locks.with(call).acquire(this.#names, id, newId, shouldWait),
        withdraw: ({ id }, newId) => this.#locks.release(id, newId),
        signal: this.#options.signal,
        isExclusive: (answer) => 'token' in answer,
      },
      options,
    );
    if (!('token' in response) || !certainty) return undefined;
    const held = new HeldResource(this.#sessions.cluster, resource, session, certainty, () =>
      this.#locks.release(session.id, requestId),
    );
    return { held, token: response.token };
  }

  #toHeldLock({ held, token }: Grant): HeldLock {
    return { name: this.name, token, ...toReleasable(held) };
  }
}

/** Runs `work` with a signal that also aborts after `maxHoldMs`. Does not wait for it any longer. */
function limitWork<Result>(
  what: string,
  held: HeldResource,
  maxHoldMs: number | undefined,
  work: (limit: Pick<LockedWork, 'signal'>) => Result | Promise<Result>,
): Result | Promise<Result> {
  if (maxHoldMs === undefined) return work(held);
  const { signal } = held;
  const limit = new AbortController();
  const removeListener = onAbort(signal, () => limit.abort(signal.reason));
  onAbort(limit.signal, () => held.fence(limit.signal.reason));
  const message = `${what}: the work has not ended within ${maxHoldMs} ms; check its effects, or raise maxHoldMs`;
  return runJob(() => work(limit), limit, { timeoutMs: maxHoldMs }, message).finally(removeListener);
}
