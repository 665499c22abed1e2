import { DecoraftError } from 'decoraft';

/**
 * A client session that waits for resources or holds them. Its requests end with the session. One session may
 * register several waiters.
 */
export interface Waiter {
  readonly session: number;
  /** Names of the requested resources, by request ID. Contains pending and granted requests. */
  readonly requests: Map<number, string>;
}

/** All waiters of a machine. Part of its state. */
export interface Waiters {
  /** ID of the latest waiter; 0 before the first. IDs are never reused. */
  lastId: number;
  readonly byId: Map<number, Waiter>;
  /** IDs of the waiters of each session. */
  readonly bySession: Map<number, Set<number>>;
}

export function createWaiters(): Waiters {
  return { lastId: 0, byId: new Map(), bySession: new Map() };
}

/** Registers a waiter for the calling session and returns its ID. */
export function addWaiter(waiters: Waiters, session: number | undefined): number {
  if (session === undefined) throw new DecoraftError('InvalidArgument', 'register requires a client session');
  const id = ++waiters.lastId;
  waiters.byId.set(id, { session, requests: new Map() });
  waiters.bySession.set(session, (waiters.bySession.get(session) ?? new Set<number>()).add(id));
  return id;
}

/**
 * Returns the waiter if it belongs to the calling session. Waiters of other sessions are reported as unknown.
 */
export function findWaiter(waiters: Waiters, id: number, session: number | undefined): Waiter | undefined {
  const waiter = waiters.byId.get(id);
  return waiter?.session === session ? waiter : undefined;
}

export function getWaitersOfSession({ bySession }: Waiters, session: number): readonly number[] {
  return [...(bySession.get(session) ?? [])];
}

/** The result for `sessionEnded`: `'more'` while waiters of the session are left. */
export function getSessionEndedResult({ bySession }: Waiters, session: number): 'more' | undefined {
  return bySession.has(session) ? 'more' : undefined;
}

export function removeWaiter({ byId, bySession }: Waiters, id: number): void {
  const session = byId.get(id)?.session;
  byId.delete(id);
  if (session === undefined) return;
  const others = bySession.get(session);
  others?.delete(id);
  if (others?.size === 0) bySession.delete(session);
}

/** Identifies a request among those of all waiters of a machine. */
export function getClaimKey(waiter: number, requestId: number): string {
  return `${waiter}/${requestId}`;
}

/** Maximum number of requests that wait for the same name, apart from {@link RESERVED_REQUESTS}. */
const MAX_WAITING = 10_000;
/** A session with fewer requests may join a full line, so that other sessions cannot lock it out. */
const RESERVED_REQUESTS = 100;

/** A request for permits. */
export interface PermitClaim {
  readonly waiter: number;
  /** Chosen by the waiter, and unique among its requests. */
  readonly requestId: number;
  /** Number of permits, 1 or more. */
  readonly permits: number;
  /** For elections: the value that the candidate publishes when it leads. */
  readonly value?: string;
}

/** A request that was granted. */
export interface PermitHolder extends PermitClaim {
  /**
   * Fencing token, greater than all earlier ones of this machine. The protected resource must reject tokens
   * smaller than the greatest it has seen.
   */
  readonly token: number;
  /** Log time in milliseconds since 1970. */
  readonly sinceMs: number;
}

/** The holders of one resource and the requests that wait for it, first come, first served. */
export interface PermitQueue {
  permits: number;
  /** Permits held in total. Exceeds `permits` only after `permits` was lowered. */
  used: number;
  readonly holders: Map<string, PermitHolder>;
  /** In order of arrival. */
  readonly waiting: Map<string, PermitClaim>;
}

/** State shared by semaphores and elections: a permit queue for each name. Plain data. */
export interface PermitQueues {
  /** The latest token; 0 before the first. */
  lastToken: number;
  readonly waiters: Waiters;
  readonly byName: Map<string, PermitQueue>;
}

/** Index and time of a log entry. */
export interface LogPosition {
  readonly index: number;
  readonly time: number;
}

export function createPermitQueues(): PermitQueues {
  return { lastToken: 0, waiters: createWaiters(), byName: new Map() };
}

/** Returns the queue of `name`, or a new one. `addClaim` adds a new queue to the state. */
export function getPermitQueue({ byName }: PermitQueues, name: string, permits: number): PermitQueue {
  return byName.get(name) ?? { permits, used: 0, holders: new Map(), waiting: new Map() };
}

/** Returns the holder if the request was granted. */
export function findHolder(
  queue: PermitQueue,
  { requestId, waiter }: Pick<PermitClaim, 'requestId' | 'waiter'>,
): PermitHolder | undefined {
  return queue.holders.get(getClaimKey(waiter, requestId));
}

/** Whether `permits` can be granted without waiting. */
export function isFree(queue: PermitQueue, permits: number): boolean {
  return queue.waiting.size === 0 && queue.used + permits <= queue.permits;
}

/** The waiter that makes a request, and the machine that receives it. */
export interface Claimant {
  readonly waiter: Waiter;
  readonly waiters: Waiters;
}

function hasReserve({ waiter, waiters }: Claimant): boolean {
  let count = 0;
  for (const id of waiters.bySession.get(waiter.session) ?? [])
    count += waiters.byId.get(id)?.requests.size ?? 0;
  return count < RESERVED_REQUESTS;
}

/**
 * @param waiting Number of requests that wait for `name`.
 * @throws DecoraftError `Overloaded` if 10,000 requests wait already, and the session has 100 requests;
 *   `InvalidArgument` if the request ID was used before.
 */
export function checkClaim(claimant: Claimant, requestId: number, name: string, waiting: number): void {
  if (claimant.waiter.requests.has(requestId)) {
    const message = `requestId ${requestId} was used before; use a new one for each request`;
    throw new DecoraftError('InvalidArgument', message);
  }
  if (waiting >= MAX_WAITING && !hasReserve(claimant)) {
    throw new DecoraftError('Overloaded', `${MAX_WAITING} requests wait for ${name} already; retry later`);
  }
}

/**
 * Appends a request to the queue of `name`. Throws like {@link checkClaim}, and then leaves the state
 * unchanged.
 */
export function addClaim(
  { byName, waiters }: PermitQueues,
  name: string,
  queue: PermitQueue,
  waiter: Waiter,
  claim: PermitClaim,
): void {
  checkClaim({ waiter, waiters }, claim.requestId, name, queue.waiting.size);
  byName.set(name, queue);
  queue.waiting.set(getClaimKey(claim.waiter, claim.requestId), claim);
  waiter.requests.set(claim.requestId, name);
}

/**
 * Grants permits from the front of the queue. Stops at the first request that needs more permits than are
 * free, so that large requests are not starved by smaller ones.
 *
 * @returns The new holders.
 */
export function grantPermits(
  queues: PermitQueues,
  queue: PermitQueue,
  { index, time }: LogPosition,
): readonly PermitHolder[] {
  const granted: PermitHolder[] = [];
  for (const [key, claim] of queue.waiting) {
    if (queue.used + claim.permits > queue.permits) break;
    // One log entry may grant several requests, so its index alone is not unique.
    queues.lastToken = Math.max(queues.lastToken + 1, index);
    const holder: PermitHolder = { ...claim, token: queues.lastToken, sinceMs: time };
    queue.waiting.delete(key);
    queue.holders.set(key, holder);
    queue.used += claim.permits;
    granted.push(holder);
  }
  return granted;
}

/**
 * Removes a pending or granted request.
 *
 * @returns The name it was for; `undefined` if the request is unknown.
 */
export function removeClaim(queues: PermitQueues, waiter: number, requestId: number): string | undefined {
  const requests = queues.waiters.byId.get(waiter)?.requests;
  const name = requests?.get(requestId);
  const queue = name === undefined ? undefined : queues.byName.get(name);
  if (!requests || name === undefined || !queue) return undefined;
  requests.delete(requestId);
  const key = getClaimKey(waiter, requestId);
  queue.waiting.delete(key);
  queue.used -= queue.holders.get(key)?.permits ?? 0;
  queue.holders.delete(key);
  return name;
}

/**
 * Removes all requests of the given waiters, then the waiters themselves.
 *
 * @param limit Maximum number of requests to remove. Waiters with requests left stay registered.
 * @returns The affected names.
 */
export function removeClaims(
  queues: PermitQueues,
  waiters: readonly number[],
  limit = Infinity,
): ReadonlySet<string> {
  const names = new Set<string>();
  let count = 0;
  for (const id of waiters) {
    for (const requestId of queues.waiters.byId.get(id)?.requests.keys() ?? []) {
      if (count >= limit) return names;
      count += 1;
      const name = removeClaim(queues, id, requestId);
      if (name !== undefined) names.add(name);
    }
    removeWaiter(queues.waiters, id);
  }
  return names;
}

export function isUnusedQueue({ holders, waiting }: PermitQueue): boolean {
  return holders.size === 0 && waiting.size === 0;
}
