import { type CallOptions, type Cluster, DecoraftError, onAbort, type Subscription } from 'decoraft/client';
import {
  checkOptionNames,
  getResetReason,
  hasCode,
  MAX_TIMER_MS,
  OUTLIVE_STREAM,
  type Pin,
  refuseActAs,
  sleep,
  unwrapRejection,
} from './calls.js';
import { copyWith } from './copy-with.js';

/** How long to wait for a resource that others hold. */
export interface WaitOptions {
  /**
   * Rejects with `DeadlineExceeded` after this many milliseconds; 0 does not wait at all. Without it, waits
   * indefinitely, even through leader changes and outages. At most 2,147,483,647.
   */
  readonly waitMs?: number;
  /** Stops waiting when aborted, and rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** A notification about one request of a waiter. */
export interface WaiterNotice {
  readonly requestId: number;
}

/** The commands and events for waiters that every such machine has. */
export interface WaiterService<Notice extends WaiterNotice> {
  readonly register: () => Promise<number>;
  readonly unregister: (waiter: number) => Promise<void>;
  readonly subscribe: (waiter: number) => Subscription<Notice>;
}

/** A request to a machine that may have to wait. */
export interface WaitRequest<Notice extends WaiterNotice, Response extends { readonly kind: string }> {
  /** The resource in error messages, such as `lock printer`. */
  readonly resource: string;
  /** Sends the request under a new ID. */
  readonly send: (
    session: WaiterSession<Notice>,
    requestId: number,
    options: CallOptions,
  ) => Promise<Response>;
  /** Withdraws the request, whether it was granted or not. Must be idempotent. */
  readonly withdraw: (session: WaiterSession<Notice>, requestId: number) => Promise<unknown>;
  /** The default for the option `signal`. */
  readonly signal?: AbortSignal | undefined;
  /** Whether the response grants something that no other client may get while the caller relies on it. */
  readonly isExclusive?: (response: Response | Notice) => boolean;
  /** Receives later notifications about the request, while the session lasts. */
  readonly onLaterNotice?: (notice: Notice) => void;
}

/** The response to a request, received at once or as a later notification. */
export interface WaitResult<Notice extends WaiterNotice, Response> {
  readonly session: WaiterSession<Notice>;
  readonly requestId: number;
  readonly response: Response | Notice;
  /** Set if the response is exclusive: see `Cluster.confirmSession`. */
  readonly certainty: AbortSignal | undefined;
  /** Removes the listener for later notifications. */
  readonly stop: () => void;
}

/**
 * Sends a request, and waits for a notification if the response is `waiting`. A cancelled request is
 * withdrawn in the background, so that nothing is granted to a caller that has left.
 */
export async function requestAndWait<Notice extends WaiterNotice, Response extends { readonly kind: string }>(
  sessions: WaiterSessions<Notice>,
  request: WaitRequest<Notice, Response>,
  options: WaitOptions,
): Promise<WaitResult<Notice, Response>> {
  checkWaitOptions(request.resource, options);
  const limit = new WaitLimit(request.resource, options.waitMs, options.signal ?? request.signal);
  // A registration that is repeated only leaves an unused waiter, until the session ends.
  const policy = { hasEnded: limit.hasEnded, shouldRetry: isRetryableOrUnknown };
  try {
    for (;;) {
      const session = await limit.race(
        retryUntilAnswered(sessions.cluster, () => sessions.current(), policy),
      );
      const result = await requestOnce(sessions, session, request, limit);
      if (result) return result;
      session.end(new DecoraftError('SessionExpired', `${request.resource}: the client's session has ended`));
    }
  } finally {
    limit.end();
  }
}

/** Returns `undefined` if the machine no longer knows the waiter. */
async function requestOnce<Notice extends WaiterNotice, Response extends { readonly kind: string }>(
  { cluster }: WaiterSessions<Notice>,
  session: WaiterSession<Notice>,
  { isExclusive, onLaterNotice, resource, send, withdraw }: WaitRequest<Notice, Response>,
  limit: WaitLimit,
): Promise<WaitResult<Notice, Response> | undefined> {
  const requestId = session.createRequestId();
  let hasResponse = false;
  const { promise: firstNotice, reject, resolve } = Promise.withResolvers<Notice>();
  // Subscribes before sending, because the notification may arrive before the response.
  const stop = session.listen(requestId, (notice) => {
    resolve(notice);
    if (hasResponse) onLaterNotice?.(notice);
    hasResponse = true;
  });
  const removeEndListener = session.onEnd(reject);
  firstNotice.catch(() => undefined);
  try {
    const first = await limit.race(
      retryUntilAnswered(cluster, () => send(session, requestId, limit.callOptions), limit),
    );
    if (first.kind === 'unknown-waiter') return undefined;
    const isWaiting = first.kind === 'waiting';
    if (isWaiting && !limit.canWait) throw createNotFreeError(resource, 'is not open');
    const response = isWaiting ? await cluster.trackWait(resource, limit.race(firstNotice)) : first;
    hasResponse = true;
    if (!isExclusive?.(response)) return { session, requestId, response, certainty: undefined, stop };
    // The grant may have been on its way for so long that the session has expired.
    const certainty = await cluster.confirmSession(limit.callOptions);
    if (session.reason) throw session.reason;
    return { session, requestId, response, certainty, stop };
  } catch (thrown) {
    stop();
    const hasEnded = (): boolean => session.reason !== undefined;
    if (!hasEnded() && !getResetReason(thrown))
      retryInBackground(cluster, () => withdraw(session, requestId), hasEnded);
    throw thrown;
  } finally {
    if (!onLaterNotice) stop();
    removeEndListener();
  }
}

function checkWaitOptions(resource: string, options: WaitOptions): void {
  checkOptionNames(resource, options, ['waitMs', 'signal']);
  const { waitMs } = options;
  if (waitMs === undefined || (typeof waitMs === 'number' && waitMs >= 0 && waitMs <= MAX_TIMER_MS)) return;
  const message = `waitMs must be a number from 0 to ${MAX_TIMER_MS}, got ${String(waitMs)}`;
  throw new DecoraftError('InvalidArgument', message);
}

/** The error for `waitMs: 0` when the resource is taken. */
export function createNotFreeError(resource: string, state = 'is taken'): DecoraftError {
  return new DecoraftError('DeadlineExceeded', `${resource} ${state}; set waitMs above 0 to wait for it`);
}

/** Time limit and abort signal of one wait. */
class WaitLimit {
  /** No timeout while waiting, and cancelled when the wait ends. */
  readonly callOptions: CallOptions;
  readonly canWait: boolean;
  readonly #signal: AbortSignal | undefined;
  readonly #timer: ReturnType<typeof setTimeout> | undefined;
  readonly #removeListeners: (() => void)[] = [];
  #rejectStep: ((reason: unknown) => void) | undefined;

  constructor(resource: string, waitMs: number | undefined, signal: AbortSignal | undefined) {
    this.canWait = waitMs !== 0;
    this.#signal = signal;
    if (waitMs) {
      const timed = new AbortController();
      this.#signal = timed.signal;
      this.#removeListeners.push(onAbort(signal, () => timed.abort(signal?.reason)));
      this.#timer = setTimeout(() => {
        const message = `${resource}: timed out after ${waitMs} ms; retry or raise waitMs`;
        timed.abort(new DecoraftError('DeadlineExceeded', message));
      }, waitMs);
    }
    this.#removeListeners.push(onAbort(this.#signal, () => this.#rejectStep?.(this.#signal?.reason)));
    this.callOptions = copyWith(
      this.canWait ? { timeoutMs: MAX_TIMER_MS } : {},
      this.#signal ? { signal: this.#signal } : {},
    );
  }

  /** Whether to stop retrying. */
  readonly hasEnded = (): boolean => this.#signal?.aborted || !this.canWait;

  /** Settles like `step`, or rejects when the wait is cancelled or times out. Takes one step at a time. */
  race<Result>(step: Promise<Result>): Promise<Result> {
    if (!this.#signal) return step;
    return new Promise((resolve, reject) => {
      this.#rejectStep = reject;
      step.then(resolve, reject);
      if (this.#signal?.aborted) reject(this.#signal.reason);
    });
  }

  end(): void {
    for (const remove of this.#removeListeners) remove();
    clearTimeout(this.#timer);
  }
}

/** The lifetime of everything that a session holds. */
export interface SessionLifetime {
  /** Why the session ended; `undefined` while it is active. */
  readonly reason: DecoraftError | undefined;
  /**
   * Calls `listener` once when the session ends, or now if it has ended. Returns a function that removes the
   * listener.
   */
  onEnd(listener: (reason: DecoraftError) => void): () => void;
}

/**
 * A client's registration as a waiter of one machine, with one subscription for all notifications. Ends with
 * the client's session, and so do all its requests.
 */
export class WaiterSession<Notice extends WaiterNotice> implements SessionLifetime {
  readonly id: number;
  readonly #listeners = new Map<number, (notice: Notice) => void>();
  readonly #endListeners = new Set<(reason: DecoraftError) => void>();
  #lastRequestId = 0;
  #reason: DecoraftError | undefined;

  constructor(id: number) {
    this.id = id;
  }

  get reason(): DecoraftError | undefined {
    return this.#reason;
  }

  createRequestId(): number {
    return ++this.#lastRequestId;
  }

  /**
   * Calls `listener` with every notification about a request. Returns a function that removes the listener.
   */
  listen(requestId: number, listener: (notice: Notice) => void): () => void {
    this.#listeners.set(requestId, listener);
    return () => void this.#listeners.delete(requestId);
  }

  onEnd(listener: (reason: DecoraftError) => void): () => void {
    if (this.#reason) listener(this.#reason);
    else this.#endListeners.add(listener);
    return () => void this.#endListeners.delete(listener);
  }

  notify(notice: Notice): void {
    this.#listeners.get(notice.requestId)?.(notice);
  }

  end(reason: DecoraftError): void {
    if (this.#reason) return;
    this.#reason = reason;
    for (const listener of this.#endListeners) listener(reason);
    this.#endListeners.clear();
    this.#listeners.clear();
  }
}

/**
 * Registers one connection with one machine, and again after a session has ended. All locks, queues and so on
 * of that machine share it.
 */
export class WaiterSessions<Notice extends WaiterNotice> {
  readonly cluster: Cluster;
  readonly #service: WaiterService<Notice>;
  #current: Promise<WaiterSession<Notice>> | undefined;

  constructor(cluster: Cluster, service: WaiterService<Notice>) {
    this.cluster = cluster;
    this.#service = service;
  }

  /**
   * Returns the active session, or starts one.
   *
   * @throws DecoraftError The errors of commands.
   */
  current(): Promise<WaiterSession<Notice>> {
    if (this.#current) return this.#current;
    // All callers share this registration, so the fence of one must not fail it.
    const current = this.cluster.leaveFences(() => this.#start());
    this.#current = current;
    current.then(
      (session) => session.onEnd(() => this.#forget(current)),
      () => this.#forget(current),
    );
    return current;
  }

  #forget(session: Promise<WaiterSession<Notice>>): void {
    if (this.#current === session) this.#current = undefined;
  }

  async #start(): Promise<WaiterSession<Notice>> {
    const session = new WaiterSession<Notice>(await this.#service.register());
    const { cluster } = this;
    // A loop, because a callback would subscribe again, for a waiter that has ended with its session.
    const notices = this.#service.subscribe(session.id);
    await notices.ready.catch((thrown: unknown) => {
      this.#unregister(session, thrown);
      throw thrown;
    });
    void this.#deliver(notices, session);
    const onStatusChanged = (): void => {
      if (cluster.status === 'closed') session.end(createClosedError());
    };
    cluster.on('statusChanged', onStatusChanged);
    session.onEnd(() => cluster.off('statusChanged', onStatusChanged));
    return session;
  }

  /** Passes the notices to the session, and ends it with them. Never rejects. */
  async #deliver(notices: Subscription<Notice>, session: WaiterSession<Notice>): Promise<void> {
    try {
      for await (const notice of notices) session.notify(notice);
      session.end(createClosedError());
    } catch (thrown) {
      session.end(DecoraftError.from(thrown));
      this.#unregister(session, thrown);
    }
  }

  /**
   * Removes a waiter that has no subscription. While the client's session is alive, the machine would keep
   * its locks, and grant further ones that no caller receives.
   */
  #unregister({ id }: WaiterSession<Notice>, reason: unknown): void {
    if (!hasCode(reason, 'SessionExpired') && !getResetReason(reason))
      retryInBackground(this.cluster, () => this.#service.unregister(id));
  }
}

function createClosedError(): DecoraftError {
  return new DecoraftError('Cancelled', 'the client was closed');
}

const sessionsByCluster = new WeakMap<Cluster, Map<string, unknown>>();

/**
 * Returns the waiter sessions that all callers of this connection and machine share.
 *
 * @param event The client's method that subscribes to the notices of a waiter.
 * @throws DecoraftError `InvalidArgument` for the option `actAs`.
 */
export function getWaiterSessions<Notice extends WaiterNotice, Event extends string>(
  cluster: Cluster,
  machine: string,
  Client: new (
    cluster: Cluster,
    machine: string,
    options: CallOptions,
  ) => Omit<WaiterService<Notice>, 'subscribe'> & Record<NoInfer<Event>, WaiterService<Notice>['subscribe']>,
  event: Event,
  options: CallOptions = {},
): WaiterSessions<Notice> {
  refuseActAs(machine, options);
  const byKey = sessionsByCluster.get(cluster) ?? new Map<string, unknown>();
  sessionsByCluster.set(cluster, byKey);
  // A client of another class must get the machine's error, not its sessions.
  const key = `${Client.name} ${machine}`;
  if (!byKey.has(key)) {
    const client = new Client(cluster, machine, { signal: OUTLIVE_STREAM });
    // The methods of generated clients are bound.
    const { register, unregister } = client;
    byKey.set(key, new WaiterSessions(cluster, { register, unregister, subscribe: client[event] }));
  }
  return byKey.get(key) as WaiterSessions<Notice>;
}

/**
 * Whether the call had no effect and may succeed later, for example because the cluster has no leader or is
 * overloaded.
 */
function isRetryable(thrown: unknown): boolean {
  return thrown instanceof DecoraftError && thrown.nextStep === 'try later';
}

/**
 * Like {@link isRetryable}, but also true if the outcome of the call is unknown. Only for idempotent calls.
 */
export function isRetryableOrUnknown(thrown: unknown): boolean {
  return isRetryable(thrown) || (thrown instanceof DecoraftError && thrown.nextStep === 'may have happened');
}

interface RetryPolicy {
  /** Whether to retry after this error. By default only if the call had no effect. */
  readonly shouldRetry?: (thrown: unknown) => boolean;
  /** Checked before each retry: whether the caller has stopped waiting. */
  readonly hasEnded?: () => boolean;
  /** Starts each attempt. By default, another user or cluster ends the retries. */
  readonly pin?: Pick<Pin, 'run'>;
}

const MIN_BACKOFF_MS = 50;
const MAX_BACKOFF_MS = 2_000;

/**
 * Retries until the call succeeds, without a time limit of its own.
 *
 * @throws The last error if it is permanent, the client is closed, or `hasEnded` returns true.
 */
export async function retryUntilAnswered<Result>(
  cluster: Cluster,
  call: () => Promise<Result>,
  { hasEnded = () => false, pin = cluster.pin(), shouldRetry = isRetryable }: RetryPolicy = {},
): Promise<Result> {
  for (let backoffMs = MIN_BACKOFF_MS; ; backoffMs = Math.min(2 * backoffMs, MAX_BACKOFF_MS)) {
    try {
      return await pin.run(call);
    } catch (thrown) {
      const isFinal = (): boolean => !shouldRetry(thrown) || cluster.status === 'closed' || hasEnded();
      if (!isFinal()) await sleep(backoffMs);
      if (isFinal()) throw unwrapRejection(thrown);
    }
  }
}

/** Retries an idempotent call that cleans up, in the background, until it succeeds or fails permanently. */
export function retryInBackground(
  cluster: Cluster,
  call: () => Promise<unknown>,
  hasEnded?: () => boolean,
): void {
  const policy = { shouldRetry: isRetryableOrUnknown, ...(hasEnded && { hasEnded }) };
  retryUntilAnswered(cluster, () => cluster.bypassFences(call), policy).catch(() => undefined);
}
