import type { CallOptions, Cluster } from 'decoraft/client';
import { unwrapRejection } from '../support/calls.js';
import { createResource, HeldResource, type Resource, withoutSignal } from '../support/holding.js';
import { checkUsing, type Grant, useGrant, type UsingOptions, type WorkSignals } from '../support/using.js';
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
   * From then on, the holder is fenced: see `Lock.using`. All other commands and service calls of the
   * connection also reject with `SessionExpired`, until you call {@link release}.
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

/** Passed to the work of {@link Semaphore.using}. */
export interface PermittedWork extends Pick<HeldPermits, 'permits' | 'token'>, WorkSignals {}

type HeldGrant = Grant<Pick<HeldPermits, 'permits' | 'token'>>;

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
 * await downloads.using(({ signal }) => download(url, { signal }));
 * ```
 */
export class Semaphore {
  readonly name: string;
  readonly #resource: Resource;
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
    this.#resource = createResource(`semaphore ${name}`, cluster, machine, [name]);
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
    const grant = await this.#acquire(options);
    if (grant) return this.#toHeldPermits(grant);
    throw createNotFreeError(this.#resource.what);
  }

  /**
   * Acquires permits if they are free and no other request is waiting. Does not wait.
   *
   * @returns `undefined` if the permits are not available.
   */
  async tryAcquire(options: Omit<AcquireOptions, 'waitMs'> = {}): Promise<HeldPermits | undefined> {
    const grant = await this.#acquire({ ...options, waitMs: 0 });
    return grant && this.#toHeldPermits(grant);
  }

  /**
   * Acquires permits, runs `work`, and releases them. Shutdowns, failed releases and fences are as in `Lock.using`.
   *
   * @throws The errors of {@link acquire} and `work`. DecoraftError `SessionExpired` if the permits were lost
   *   before their release, or may have been; `DeadlineExceeded` after `maxHoldMs`.
   */
  async using<Result>(
    work: (held: PermittedWork) => Result | Promise<Result>,
    options: AcquireOptions & UsingOptions = {},
  ): Promise<Result> {
    const { what } = this.#resource;
    checkUsing(what, work, options, ['permits']);
    const { maxHoldMs, ...waiting } = options;
    const grant = await this.#acquire(waiting);
    if (!grant) throw createNotFreeError(what);
    return useGrant(this.#sessions.cluster, grant, work, maxHoldMs);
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

  /** Returns the state of the semaphore; `undefined` if it was never used. */
  state(): Promise<SemaphoreState | undefined> {
    return this.#semaphores.inspect(this.name);
  }

  #acquire(options: AcquireOptions): Promise<HeldGrant | undefined> {
    return this.#sessions.cluster.leaveFences(() => this.#request(options), this.#resource.id);
  }

  async #request({ permits = 1, ...options }: AcquireOptions): Promise<HeldGrant | undefined> {
    const semaphores = this.#semaphores;
    const shouldWait = options.waitMs !== 0;
    const initialPermits = this.#initialPermits;
    const { certainty, response, requestId, session } = await requestAndWait<PermitGrant, PermitResponse>(
      this.#sessions,
      {
        resource: this.#resource.what,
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
    const held = new HeldResource(this.#sessions.cluster, this.#resource, session, certainty, () =>
      this.#cleanUp.release(session.id, requestId),
    );
    return { held, members: { permits, token: response.token } };
  }

  #toHeldPermits({ held, members }: HeldGrant): HeldPermits {
    return held.addDisposer({
      name: this.name,
      ...members,
      signal: held.signal,
      release: () => held.release(),
    });
  }
}
