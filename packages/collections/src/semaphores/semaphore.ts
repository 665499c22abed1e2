import type { CallOptions, Cluster } from 'decoraft/client';
import { unwrapRejection } from '../support/calls.js';
import { HeldResource, toReleasable, withoutSignal } from '../support/holding.js';
import {
  createNotFreeError,
  getWaiterSessions,
  requestAndWait,
  type WaiterSessions,
  type WaitOptions,
} from '../support/waiting.js';
import { SemaphoresClient } from './generated/semaphores.client.js';
import type { PermitResponse, PermitGrant, SemaphoreState } from './semaphores.machine.js';

/** Permits held by this client. */
export interface HeldPermits {
  readonly name: string;
  /** Number of permits. */
  readonly permits: number;
  /** The fencing token, greater than all earlier ones of this machine. */
  readonly token: number;
  /**
   * Aborts before another client can get the permits, unless this process is paused: stop the work then. The
   * reason is a `DecoraftError`: `Unavailable` if the session is in doubt (see `Cluster.confirmSession`),
   * `SessionExpired` if it has ended, `Cancelled` if the client was closed. After a doubt, the client
   * releases them within 10 s, in case the session has survived.
   *
   * From then on, all commands of the connection reject with `SessionExpired`, until you call {@link release}.
   */
  readonly signal: AbortSignal;
  /**
   * Releases all permits. Can be called again. Also call it after they were lost, so that the connection
   * accepts commands again.
   *
   * @returns Whether the permits were still held; `false` if they were lost before.
   * @throws DecoraftError `Indeterminate`, `Unavailable` or `Overloaded` if the cluster did not take
   *   the release in time. It is then retried in the background.
   */
  release(): Promise<boolean>;
  /** Releases the permits at the end of the block. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** Options of a {@link Semaphore} and its calls. */
export interface SemaphoreOptions extends CallOptions {
  /**
   * Number of permits when the semaphore is first used, 1 or more. Ignored for an existing semaphore; see
   * `setPermits`.
   */
  readonly permits: number;
}

/** How many permits to acquire, and how long to wait for them. */
export interface AcquireOptions extends WaitOptions {
  /** Number of permits, acquired together; 1 by default. */
  readonly permits?: number;
}

/**
 * A distributed semaphore. Permits are granted in order of arrival. They belong to the client's session and
 * are released when it ends. Nodes need `machines: { semaphores: new Semaphores() }`.
 *
 * @example
 * ```ts
 * const downloads = new Semaphore(cluster, 'semaphores', 'downloads', { permits: 3 });
 * await using permit = await downloads.acquire();
 * ```
 */
export class Semaphore {
  readonly name: string;
  readonly #initialPermits: number;
  readonly #semaphores: SemaphoresClient;
  /** Releases also after the signal of the options has aborted. */
  readonly #cleanUp: SemaphoresClient;
  readonly #signal: AbortSignal | undefined;
  readonly #sessions: WaiterSessions<PermitGrant>;

  /**
   * @param cluster From `connect`.
   * @param machine The name under which `Semaphores` is registered on the nodes.
   * @param name Name of the semaphore, any string.
   * @param options The initial number of permits, and defaults for every call.
   */
  constructor(cluster: Cluster, machine: string, name: string, { permits, ...options }: SemaphoreOptions) {
    this.name = name;
    this.#initialPermits = permits;
    this.#semaphores = new SemaphoresClient(cluster, machine, options);
    this.#cleanUp = new SemaphoresClient(cluster, machine, withoutSignal(options));
    this.#signal = options.signal;
    this.#sessions = getWaiterSessions(cluster, machine, SemaphoresClient, 'onGranted', options);
  }

  /**
   * Waits for permits and acquires them.
   *
   * @throws DecoraftError `DeadlineExceeded` after `waitMs`; `InvalidArgument` for more permits than the
   *   semaphore has; `Overloaded` if 10,000 requests wait and this session has 100; `SessionExpired` if the
   *   client's session ended while waiting. After an error, no permits are held or waited for.
   */
  async acquire(options: AcquireOptions = {}): Promise<HeldPermits> {
    const held = await this.#acquire(options);
    if (held) return held;
    throw createNotFreeError(`semaphore ${this.name}`);
  }

  /**
   * Acquires permits if they are free and no other request is waiting. Does not wait.
   *
   * @returns `undefined` if the permits are not available.
   */
  tryAcquire(options: Omit<AcquireOptions, 'waitMs'> = {}): Promise<HeldPermits | undefined> {
    return this.#acquire({ ...options, waitMs: 0 });
  }

  /**
   * Changes the number of permits. Clients keep the permits they hold. If they hold more than the new number,
   * nothing is granted until enough are released.
   *
   * @param permits An integer of 0 or more.
   * @throws DecoraftError `InvalidArgument`, and the errors of commands.
   */
  async setPermits(permits: number): Promise<void> {
    await this.#semaphores.setPermits(this.name, permits).catch((thrown: unknown) => {
      throw unwrapRejection(thrown);
    });
  }

  /** Returns the state of the semaphore (a linearizable read); `undefined` if it was never used. */
  state(): Promise<SemaphoreState | undefined> {
    return this.#semaphores.inspect(this.name);
  }

  async #acquire({ permits = 1, ...options }: AcquireOptions): Promise<HeldPermits | undefined> {
    const semaphores = this.#semaphores;
    const resource = `semaphore ${this.name}`;
    const shouldWait = options.waitMs !== 0;
    const initialPermits = this.#initialPermits;
    const { certainty, response, requestId, session } = await requestAndWait<PermitGrant, PermitResponse>(
      this.#sessions,
      {
        resource,
        send: ({ id: waiter }, newId, call) =>
          semaphores
            .with(call)
            .acquire(this.name, { waiter, requestId: newId, permits, shouldWait, initialPermits }),
        withdraw: ({ id }, newId) => this.#cleanUp.release(id, newId),
        signal: this.#signal,
        isExclusive: (answer) => 'token' in answer,
      },
      options,
    );
    if (!('token' in response) || !certainty) return undefined;
    const held = new HeldResource(this.#sessions.cluster, resource, session, certainty, () =>
      this.#cleanUp.release(session.id, requestId),
    );
    return { name: this.name, permits, token: response.token, ...toReleasable(held) };
  }
}
