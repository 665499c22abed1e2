import { cmd, DecoraftError, event, qry, StateMachine, sub } from 'decoraft';
import { getPageLimit, takePage } from '../support/checks.js';
import { listByName, type Listing, type ListOptions } from '../support/listing.js';
import {
  addWaiter,
  checkClaim,
  createWaiters,
  findWaiter,
  getClaimKey,
  getSessionEndedResult,
  getWaitersOfSession,
  removeWaiter,
} from '../support/wait-line.js';
import { locksDashboard } from './locks-dashboard.js';

/** Maximum number of names in one request. */
const MAX_NAMES = 100;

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

/** A lock that is held or awaited. */
export interface LockSummary {
  readonly name: string;
  /** `undefined` while the first request waits for another of its names. */
  readonly holder: LockHolder | undefined;
  /** The number of waiting requests. */
  readonly waiting: number;
}

/** A request that waits for a lock. */
export interface LockWaiter {
  readonly session: number;
  /** The first 10 names of the request. */
  readonly names: readonly string[];
}

interface LockRequest {
  readonly waiter: number;
  readonly requestId: number;
  readonly session: number;
  readonly names: readonly string[];
  /** `undefined` while the request waits. */
  holder: LockHolder | undefined;
}

/**
 * Any number of named locks. Names need not be created or deleted. One client holds a lock at a time; waiting
 * clients get it in order of arrival. A lock belongs to the client's session: it passes on when the client
 * closes, or sends no heartbeats for its `sessionTimeoutMs`.
 *
 * A request for several names joins all their lines in one command, and is granted when it is first in each.
 * All lines therefore agree on the order of any two requests, so waiting requests cannot deadlock or starve.
 *
 * Every grant has a fencing token greater than all earlier ones. A paused or disconnected client may not know
 * yet that it lost a lock, so the protected resource must reject tokens smaller than the greatest it has
 * seen.
 *
 * On the nodes: `machines: { locks: new Locks() }`. In a client: `new Lock(cluster, 'locks', 'printer')`,
 * which wraps the generated client.
 */
export class Locks extends StateMachine {
  /** Every command checks its conditions before its first change. */
  protected static readonly $withoutRollback = true;
  protected static readonly $commandsThatClaim = ['register', 'acquire'];
  static override readonly commandsThatAddData: readonly string[] = [];

  static readonly dashboard = locksDashboard;

  private readonly waiters = createWaiters();
  /** Granted and waiting requests, by claim key. */
  private readonly requests = new Map<string, LockRequest>();
  /** Claim keys by name, in order of arrival. Contains no empty lines. */
  private readonly lines = new Map<string, Set<string>>();
  private lastToken = 0;

  /** Notifies a waiter that one of its waiting requests got the lock. */
  @sub onGranted = event<(waiter: number) => LockGrant>();

  /** Registers the client's session as a waiter, until the session ends. @returns The waiter's ID. */
  @cmd register(): number {
    return addWaiter(this.waiters, this.context.session);
  }

  /**
   * Requests the locks of all `names` together.
   *
   * @param waiter ID from {@link register}.
   * @param requestId Unique among the requests of this waiter.
   * @param shouldWait Whether to wait if the lock is taken. {@link onGranted} notifies of the grant.
   * @throws DecoraftError `Overloaded` if 10,000 requests wait and this session has 100; `InvalidArgument`
   *   unless there are 1 to 100 names.
   */
  @cmd acquire(
    names: readonly string[],
    waiter: number,
    requestId: number,
    shouldWait: boolean,
  ): LockResponse {
    const [firstName] = names;
    if (firstName === undefined || names.length > MAX_NAMES) {
      throw new DecoraftError('InvalidArgument', `a lock needs 1 to ${MAX_NAMES} names, got ${names.length}`);
    }
    const known = findWaiter(this.waiters, waiter, this.context.session);
    if (!known) return { kind: 'unknown-waiter' };
    const isFree = names.every((name) => !this.lines.has(name));
    if (!isFree && !shouldWait) return { kind: 'busy' };
    const claimant = { waiter: known, waiters: this.waiters };
    for (const name of names) checkClaim(claimant, requestId, name, (this.lines.get(name)?.size ?? 1) - 1);

    const key = getClaimKey(waiter, requestId);
    const request: LockRequest = { waiter, requestId, session: known.session, names, holder: undefined };
    known.requests.set(requestId, firstName);
    this.requests.set(key, request);
    for (const name of names) this.lines.set(name, (this.lines.get(name) ?? new Set<string>()).add(key));
    return isFree ? { kind: 'granted', token: this.grant(request) } : { kind: 'waiting' };
  }

  /** Releases a lock, or withdraws a waiting request. @returns Whether the request was known. */
  @cmd release(waiter: number, requestId: number): boolean {
    if (!findWaiter(this.waiters, waiter, this.context.session)) return false;
    const names = this.removeRequest(waiter, requestId);
    this.grantNext(names);
    return names.length > 0;
  }

  /** Releases all locks of this waiter, withdraws its requests and removes it. */
  @cmd unregister(waiter: number): void {
    if (findWaiter(this.waiters, waiter, this.context.session)) this.grantNext(this.removeWaiters([waiter]));
  }

  /** Returns the holder of the first of `names` that is held; `undefined` if none is. */
  @qry({ consistency: 'linearizable' }) holderOf(names: readonly string[]): LockHolder | undefined {
    return names.map((name) => this.findFirst(name)?.holder).find((holder) => holder !== undefined);
  }

  /** Returns the number of requests that wait for any of `names`. */
  @qry({ consistency: 'linearizable' }) waitingFor(names: readonly string[]): number {
    const keys = new Set([...new Set(names)].flatMap((name) => Array.from(this.lines.get(name) ?? [])));
    return [...keys].filter((key) => !this.requests.get(key)?.holder).length;
  }

  /** Returns the numbers of granted and of waiting requests. Reads all requests. */
  @qry({ roles: ['decoraft:admin'] }) countRequests(): {
    readonly granted: number;
    readonly waiting: number;
  } {
    let granted = 0;
    for (const { holder } of this.requests.values()) if (holder) granted += 1;
    return { granted, waiting: this.requests.size - granted };
  }

  /**
   * Returns a page of the locks with or without waiting requests, sorted by name. Reads the names of all
   * locks.
   *
   * @throws DecoraftError `InvalidArgument` for an invalid limit.
   */
  @qry({ roles: ['decoraft:admin'] }) listLocks(
    hasWaiting: boolean,
    options: ListOptions = {},
  ): Listing<LockSummary> {
    const awaited = new Set<string>();
    for (const request of this.requests.values()) {
      if (!request.holder) for (const name of request.names) awaited.add(name);
    }
    return listByName<LockSummary>(
      {
        names: this.lines.keys(),
        includes: (name) => awaited.has(name) === hasWaiting,
        summarize: (name) => this.getLock(name),
        getTexts: ({ name }) => name,
      },
      options,
    );
  }

  /** Returns the holder of a lock, and the number of waiting requests. */
  @qry({ roles: ['decoraft:admin'] }) getLock(name: string): LockSummary {
    const holder = this.findFirst(name)?.holder;
    return { name, holder, waiting: (this.lines.get(name)?.size ?? 0) - (holder ? 1 : 0) };
  }

  /**
   * Returns up to `limit` waiting requests of a lock in order of arrival, after the first `skip`.
   *
   * @throws DecoraftError `InvalidArgument` unless `limit` is 1 to 1,000.
   */
  @qry({ roles: ['decoraft:admin'] }) listWaiting(
    name: string,
    skip: number,
    limit: number,
  ): readonly LockWaiter[] {
    const waiting = [...(this.lines.get(name) ?? [])]
      .flatMap((key) => this.requests.get(key) ?? [])
      .filter(({ holder }) => !holder)
      .slice(skip, skip + getPageLimit({ limit }))
      .map(({ names, session }) => ({ session, names: names.slice(0, 10) }));
    return takePage(waiting, ({ names }) => names);
  }

  override sessionEnded(session: number, limit: number): 'more' | undefined {
    this.grantNext(this.removeWaiters(getWaitersOfSession(this.waiters, session), limit));
    return getSessionEndedResult(this.waiters, session);
  }

  private findFirst(name: string): LockRequest | undefined {
    const [key] = this.lines.get(name) ?? [];
    return key === undefined ? undefined : this.requests.get(key);
  }

  /** Returns the fencing token. */
  private grant(request: LockRequest): number {
    // One log entry may grant several requests, so its index alone is not unique.
    this.lastToken = Math.max(this.lastToken + 1, this.context.index);
    request.holder = { token: this.lastToken, session: request.session, sinceMs: this.context.time };
    return this.lastToken;
  }

  private grantNext(names: readonly string[]): void {
    for (const name of names) {
      const next = this.findFirst(name);
      if (!next || next.holder || next.names.some((other) => this.findFirst(other) !== next)) continue;
      this.onGranted(next.waiter).notify({ requestId: next.requestId, token: this.grant(next) });
    }
  }

  /** Returns the names of the request; none if it is unknown. */
  private removeRequest(waiter: number, requestId: number): readonly string[] {
    const key = getClaimKey(waiter, requestId);
    const names = this.requests.get(key)?.names ?? [];
    this.requests.delete(key);
    this.waiters.byId.get(waiter)?.requests.delete(requestId);
    for (const name of names) {
      const line = this.lines.get(name);
      line?.delete(key);
      if (line?.size === 0) this.lines.delete(name);
    }
    return names;
  }

  /**
   * Returns the names of the removed requests. Stops at `limit` names; waiters with requests left stay
   * registered.
   */
  private removeWaiters(waiters: readonly number[], limit = Infinity): readonly string[] {
    const names: string[] = [];
    for (const waiter of waiters) {
      for (const requestId of this.waiters.byId.get(waiter)?.requests.keys() ?? []) {
        if (names.length >= limit) return names;
        names.push(...this.removeRequest(waiter, requestId));
      }
      removeWaiter(this.waiters, waiter);
    }
    return names;
  }
}
