import { cmd, DecoraftError, event, qry, StateMachine, sub } from 'decoraft';
import { checkInteger } from '../support/checks.js';
import {
  addClaim,
  addWaiter,
  createPermitQueues,
  findHolder,
  findWaiter,
  getSessionEndedResult,
  getPermitQueue,
  getWaitersOfSession,
  grantPermits,
  isFree,
  isUnusedQueue,
  removeClaim,
  removeClaims,
} from '../support/wait-line.js';

/** A waiting request got its permits. */
export interface PermitGrant {
  /** ID of the granted request. */
  readonly requestId: number;
  readonly token: number;
}

/** Response to `acquire`. `unknown-waiter`: the waiter's session has ended; register again. */
export type PermitResponse =
  | { readonly kind: 'granted'; readonly token: number }
  | { readonly kind: 'waiting' }
  | { readonly kind: 'busy' }
  | { readonly kind: 'unknown-waiter' };

/** A request for permits. */
export interface PermitRequest {
  readonly waiter: number;
  /** Unique among the requests of this waiter. */
  readonly requestId: number;
  /** Number of permits, 1 or more. */
  readonly permits: number;
  /** Whether to wait if too few permits are free. */
  readonly shouldWait: boolean;
  /** Number of permits if the semaphore is new. */
  readonly initialPermits: number;
}

/** The state of a semaphore. */
export interface SemaphoreState {
  /** Total number of permits. */
  readonly permits: number;
  /** Permits held. Exceeds `permits` only after `permits` was lowered. */
  readonly used: number;
  /** Number of waiting requests. */
  readonly waiting: number;
}

/**
 * Any number of named semaphores. Permits are granted in order of arrival: later requests wait until the
 * first one can be granted, so that large requests are not starved. Permits belong to the client's session
 * and are released when it ends.
 *
 * On the nodes: `machines: { semaphores: new Semaphores() }`. In a client: `new Semaphore(cluster,
 * 'semaphores', 'downloads', { permits: 3 })`.
 */
export class Semaphores extends StateMachine {
  /** Every command checks its conditions before its first change. */
  protected static readonly $withoutRollback = true;
  protected static readonly $commandsThatClaim = ['register', 'acquire', 'setPermits'];
  static override readonly commandsThatAddData: readonly string[] = [];

  private readonly queues = createPermitQueues();

  /** Notifies a waiter that one of its waiting requests got its permits. */
  @sub onGranted = event<(waiter: number) => PermitGrant>();

  /** Registers the client's session as a waiter, until the session ends. @returns The waiter's ID. */
  @cmd register(): number {
    return addWaiter(this.queues.waiters, this.context.session);
  }

  /**
   * Requests permits.
   *
   * @throws DecoraftError `InvalidArgument` if a number is not an integer of at least 1, or for more permits
   *   than the semaphore has; `Overloaded` if 10,000 requests wait and this session has 100.
   */
  @cmd acquire(name: string, request: PermitRequest): PermitResponse {
    const { context, queues } = this;
    const { initialPermits, shouldWait, permits, requestId, waiter } = request;
    checkInteger('permits', permits, 1);
    checkInteger('initialPermits', initialPermits, 1);
    const known = findWaiter(queues.waiters, waiter, context.session);
    if (!known) return { kind: 'unknown-waiter' };
    const queue = getPermitQueue(queues, name, initialPermits);
    if (permits > queue.permits) {
      const message = `semaphore ${name} has ${queue.permits} permits, cannot grant ${permits}`;
      throw new DecoraftError('InvalidArgument', message);
    }
    if (!shouldWait && !isFree(queue, permits)) return { kind: 'busy' };
    const claim = { waiter, requestId, permits };
    addClaim(queues, name, queue, known, claim);
    grantPermits(queues, queue, context);
    const holder = findHolder(queue, claim);
    return holder ? { kind: 'granted', token: holder.token } : { kind: 'waiting' };
  }

  /** Releases permits, or withdraws a waiting request. @returns Whether the request was known. */
  @cmd release(waiter: number, requestId: number): boolean {
    if (!findWaiter(this.queues.waiters, waiter, this.context.session)) return false;
    const name = removeClaim(this.queues, waiter, requestId);
    if (name === undefined) return false;
    this.grantNext(name);
    return true;
  }

  /** Releases all permits of this waiter, withdraws its requests and removes it. */
  @cmd unregister(waiter: number): void {
    if (findWaiter(this.queues.waiters, waiter, this.context.session)) this.releaseAll([waiter]);
  }

  /**
   * Changes the number of permits. Clients keep the permits they hold. If they hold more than the new number,
   * nothing is granted until enough are released. Requests for more permits than there are wait until the
   * number is raised.
   *
   * @param permits An integer of 0 or more. With 0, nothing is granted.
   * @throws DecoraftError `InvalidArgument`
   */
  @cmd setPermits(name: string, permits: number): void {
    checkInteger('permits', permits);
    const queue = getPermitQueue(this.queues, name, permits);
    queue.permits = permits;
    this.queues.byName.set(name, queue);
    this.grantNext(name);
  }

  /**
   * Deletes a semaphore and its number of permits. @returns `false` if its permits are held or waited for.
   */
  @cmd remove(name: string): boolean {
    const queue = this.queues.byName.get(name);
    if (queue && !isUnusedQueue(queue)) return false;
    this.queues.byName.delete(name);
    return true;
  }

  /** Returns the state of a semaphore; `undefined` if it was never used. */
  @qry({ consistency: 'linearizable' }) inspect(name: string): SemaphoreState | undefined {
    const queue = this.queues.byName.get(name);
    return queue && { permits: queue.permits, used: queue.used, waiting: queue.waiting.size };
  }

  override sessionEnded(session: number, limit: number): 'more' | undefined {
    const { waiters } = this.queues;
    this.releaseAll(getWaitersOfSession(waiters, session), limit);
    return getSessionEndedResult(waiters, session);
  }

  private releaseAll(waiters: readonly number[], limit?: number): void {
    for (const name of removeClaims(this.queues, waiters, limit)) this.grantNext(name);
  }

  private grantNext(name: string): void {
    const queue = this.queues.byName.get(name);
    if (!queue) return;
    for (const { requestId, token, waiter } of grantPermits(this.queues, queue, this.context)) {
      this.onGranted(waiter).notify({ requestId, token });
    }
  }
}
