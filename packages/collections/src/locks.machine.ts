import { cmd, event, qry, StateMachine, sub } from 'decoraft';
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
} from './wait-line.js';

/** A waiting request got the lock. */
export interface LockGrant {
  /** ID of the granted request. */
  readonly requestId: number;
  readonly token: number;
}

/** Response to `acquire`. `unknown-waiter`: the waiter's session has ended; register again. */
export type LockResponse =
  | { readonly kind: 'granted'; readonly token: number }
  | { readonly kind: 'waiting' }
  | { readonly kind: 'busy' }
  | { readonly kind: 'unknown-waiter' };

/** The holder of a lock. */
export interface LockHolder {
  readonly token: number;
  /** ID of the client session that holds the lock. */
  readonly session: number;
  /** When the lock was granted: log time, in milliseconds since 1970. */
  readonly sinceMs: number;
}

/**
 * Any number of named locks. Names need not be created or deleted. One client holds a lock at a time; waiting clients
 * get it in order of arrival. A lock belongs to the client's session: it passes on when the client closes, or
 * sends no heartbeats for its `sessionTimeoutMs`.
 *
 * Every grant has a fencing token greater than all earlier ones. A paused or disconnected client may not know yet
 * that it lost a lock, so the protected resource must reject tokens smaller than the greatest it has seen.
 *
 * On the nodes: `machines: { locks: new Locks() }`. In a client: `new Lock(cluster, 'locks', 'printer')`, which wraps
 * the generated client.
 */
export class Locks extends StateMachine {
  /** Every command checks its conditions before its first change. */
  static override readonly transactional: boolean = false;

  private readonly queues = createPermitQueues();

  /** Notifies a waiter that one of its waiting requests got the lock. */
  @sub onGranted = event<(waiter: number) => LockGrant>();

  /** Registers the client's session as a waiter, until the session ends. @returns The waiter's ID. */
  @cmd register(): number {
    return addWaiter(this.queues.waiters, this.context.session);
  }

  /**
   * Requests a lock.
   *
   * @param waiter ID from {@link register}.
   * @param requestId Unique among the requests of this waiter.
   * @param shouldWait Whether to wait if the lock is taken. {@link onGranted} notifies of the grant.
   * @throws DecoraftError `Overloaded` if 10,000 requests wait already.
   */
  @cmd acquire(name: string, waiter: number, requestId: number, shouldWait: boolean): LockResponse {
    const { context, queues } = this;
    const known = findWaiter(queues.waiters, waiter, context.session);
    if (!known) return { kind: 'unknown-waiter' };
    const queue = getPermitQueue(queues, name, 1);
    const claim = { waiter, requestId, permits: 1 };
    if (!shouldWait && !isFree(queue, 1)) return { kind: 'busy' };
    addClaim(queues, name, queue, known, claim);
    grantPermits(queues, queue, context);
    const holder = findHolder(queue, claim);
    return holder ? { kind: 'granted', token: holder.token } : { kind: 'waiting' };
  }

  /** Releases a lock, or withdraws a waiting request. @returns Whether the request was known. */
  @cmd release(waiter: number, requestId: number): boolean {
    if (!findWaiter(this.queues.waiters, waiter, this.context.session)) return false;
    const name = removeClaim(this.queues, waiter, requestId);
    if (name === undefined) return false;
    this.grantNext(name);
    return true;
  }

  /** Releases all locks of this waiter, withdraws its requests and removes it. */
  @cmd unregister(waiter: number): void {
    if (findWaiter(this.queues.waiters, waiter, this.context.session)) this.releaseAll([waiter]);
  }

  /** Returns the holder of a lock; `undefined` if it is free. */
  @qry({ consistency: 'linearizable' }) holderOf(name: string): LockHolder | undefined {
    const holder = this.queues.byName.get(name)?.holders.values().next().value;
    if (!holder) return undefined;
    const { sinceMs, token, waiter } = holder;
    return { token, sinceMs, session: this.queues.waiters.byId.get(waiter)?.session ?? 0 };
  }

  /** Returns the number of requests that wait for a lock. */
  @qry({ consistency: 'linearizable' }) waitingFor(name: string): number {
    return this.queues.byName.get(name)?.waiting.size ?? 0;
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
    const queue = getPermitQueue(this.queues, name, 1);
    for (const { requestId, token, waiter } of grantPermits(this.queues, queue, this.context)) {
      this.onGranted(waiter).notify({ requestId, token });
    }
    if (isUnusedQueue(queue)) this.queues.byName.delete(name);
  }
}
