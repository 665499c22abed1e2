import { DecoraftError, EventEmitter, getErrorMessageWithoutCode } from '../../base/index.js';
import {
  decodeToken,
  encodeClientProposal,
  encodeToken,
  MAX_SHARDS,
  type ReadToken,
  type Reply,
  type RequestId,
  type SessionId,
} from '../../protocol/index.js';
import { getReplyValue } from '../connection/group-call.js';
import { isTransient } from '../connection/retry.js';

/**
 * The client's side of a session: numbers requests and tracks which replies have arrived, so that replicas
 * can drop them (thesis §6.3).
 */
export class Session {
  readonly id: SessionId;
  #lastSequence = 0;
  #acknowledged = 0;
  readonly #settledAhead = new Set<number>();

  constructor(id: SessionId) {
    this.id = id;
  }

  /** All requests up to this sequence number are settled. */
  get acknowledged(): number {
    return this.#acknowledged;
  }

  /** The sequence number of the last request; 0 before the first. */
  get lastSequence(): number {
    return this.#lastSequence;
  }

  /** Numbers a new request. All its retries use the same number. */
  next(): RequestId {
    return { session: this.id, sequence: ++this.#lastSequence, acknowledged: this.#acknowledged };
  }

  /** Marks a request as settled: it was answered, or cancelled and is never sent again. */
  settle({ sequence }: RequestId): void {
    if (sequence === this.#acknowledged + 1) this.#acknowledged++;
    else this.#settledAhead.add(sequence);
    while (this.#settledAhead.delete(this.#acknowledged + 1)) this.#acknowledged++;
  }
}

const TOKEN_SEPARATOR = '-';

function decodeParts(token: string): readonly ReadToken[] {
  return (typeof token === 'string' ? token.split(TOKEN_SEPARATOR, MAX_SHARDS) : [token]).map(decodeToken);
}

/** A log index and the cluster that it belongs to. */
export interface SeenPosition {
  readonly cluster: number;
  readonly index: number;
}

/**
 * The highest log index that this client has seen in replies, events and tokens: session reads are never
 * older. Also remembers the cluster and rejects replies from any other.
 */
export class LastSeenIndex {
  /** The ID of the group's RPC service. */
  readonly #service: number;
  /** For the root of a split group: those of its descendants by their services. `undefined` for a descendant. */
  readonly #descendants: Map<number, LastSeenIndex> | undefined;
  /** 0 until a reply or token has identified the cluster. */
  #cluster = 0;
  #index = 0;

  /**
   * @param token The initial read token.
   * @throws DecoraftError See {@link read}.
   */
  constructor(service: number, token?: string, isRoot = true) {
    this.#service = service;
    this.#descendants = isRoot ? new Map() : undefined;
    if (token !== undefined) this.observe(token);
  }

  /** Returns the index of a group that a split of this one has created. */
  ofDescendant(service: number): LastSeenIndex {
    const seen = this.#descendants?.get(service) ?? new LastSeenIndex(service, undefined, false);
    this.#descendants?.set(service, seen);
    return seen;
  }

  get cluster(): number {
    return this.#cluster;
  }

  get value(): number {
    return this.#index;
  }

  /** Records the index of an event. Its session already belongs to the known cluster. */
  noteIndex(index: number): void {
    if (index > this.#index) this.#index = index;
  }

  /**
   * Records an index from a reply or token.
   *
   * @throws DecoraftError `ClusterMismatch` if it comes from another cluster.
   */
  note(seen: SeenPosition): void {
    const mismatch = this.checkCluster(seen);
    if (mismatch) throw mismatch;
    if (seen.cluster !== 0) this.#cluster = seen.cluster;
    this.noteIndex(seen.index);
  }

  /** Accepts another cluster after the session has expired; indexes of the old one are meaningless there. */
  switchCluster(cluster: number): void {
    if (cluster === this.#cluster) return;
    for (const seen of this.#descendants?.values() ?? []) seen.switchCluster(0);
    this.#index = 0;
    this.#cluster = cluster;
  }

  /** Returns a `ClusterMismatch` error if `cluster` is another one than this client's. */
  checkCluster({ cluster }: Pick<SeenPosition, 'cluster'>): DecoraftError | undefined {
    if (cluster === this.#cluster || cluster === 0 || this.#cluster === 0) return undefined;
    const message =
      'this client or its read token belongs to another cluster; connect again, without the token';
    return new DecoraftError('ClusterMismatch', message);
  }

  /** Returns the read token for other clients. It has a further part for each descendant that was used. */
  token(): string {
    const used = [...(this.#descendants?.values() ?? [])].filter(({ value }) => value > 0);
    return [this, ...used]
      .map((seen) => encodeToken({ cluster: seen.#cluster, service: seen.#service, index: seen.#index }))
      .join(TOKEN_SEPARATOR);
  }

  /** Records all parts of a read token. @throws DecoraftError See {@link read}. */
  observe(token: string): void {
    this.note(this.read(token));
    for (const part of decodeParts(token).slice(1)) {
      // A token may be forged, and must not grow the map without a limit.
      if (this.#descendants && (this.#descendants.has(part.service) || this.#descendants.size < MAX_SHARDS))
        this.ofDescendant(part.service).note(part);
    }
  }

  /**
   * Returns the part of a read token for this group.
   *
   * @throws DecoraftError `InvalidArgument` for an invalid token, `ClusterMismatch` for one from another
   *   cluster or group.
   */
  read(token: string): SeenPosition {
    const parts = decodeParts(token);
    const own = this.#descendants ? parts[0] : parts.find((part) => part.service === this.#service);
    if (!own) return { cluster: 0, index: 0 };
    const { cluster, index, service } = own;
    if (service !== this.#service) {
      throw new DecoraftError('ClusterMismatch', 'the read token belongs to another group');
    }
    const mismatch = this.checkCluster({ cluster });
    if (mismatch) throw mismatch;
    return { cluster, index };
  }
}

/**
 * Behaviour after the cluster has expired this client's session. `fail`: calls that need a session reject
 * with `SessionExpired` until `cluster.renewSession()` is called. `renew`: the next such call opens a new
 * session.
 */
export type OnSessionExpired = 'fail' | 'renew';

/**
 * A client's session has expired, which ends its subscriptions and drops the replies stored for its retries.
 */
export interface SessionExpired {
  /** The ID of the session: the log index at which it was opened. */
  readonly session: number;
  /** Its code is `SessionExpired`. */
  readonly error: DecoraftError;
}

export interface SessionManagerOptions {
  readonly timeoutMs: number;
  readonly onExpired: OnSessionExpired;
  /** For the child of a split group: it numbers its requests itself, but in the session of the root. */
  readonly root?: SessionManager | undefined;
  /** Commits a proposal outside any session, with retries. */
  readonly propose: (payload: Uint8Array) => Promise<Reply>;
}

type State =
  | { readonly kind: 'none' }
  | { readonly kind: 'opening'; readonly session: Promise<Session> }
  | { readonly kind: 'open'; readonly session: Session }
  | { readonly kind: 'expired'; readonly error: DecoraftError };

const NONE: State = { kind: 'none' };

/**
 * Manages the client's single session: opens it when it is first needed. After it has expired, opens another
 * one as {@link OnSessionExpired} says.
 */
export class SessionManager {
  readonly #options: SessionManagerOptions;
  readonly #events = new EventEmitter<{ expired: (event: SessionExpired) => void }>();
  #state: State = NONE;

  constructor(options: SessionManagerOptions) {
    this.#options = options;
    options.root?.onExpired(({ error, session }) => this.#end(session as SessionId, error));
  }

  /** The open session, if any. */
  get session(): Session | undefined {
    return this.#state.kind === 'open' ? this.#state.session : undefined;
  }

  /** The expiry error, while no new session may be opened. */
  get expired(): DecoraftError | undefined {
    return this.#state.kind === 'expired' ? this.#state.error : this.#options.root?.expired;
  }

  /** Calls `listener` for each session that the cluster has expired. */
  onExpired(listener: (event: SessionExpired) => void): void {
    this.#events.on('expired', listener);
  }

  /**
   * Returns the open session, or opens one; concurrent calls share it.
   *
   * @throws DecoraftError `SessionExpired`, `Unavailable` or `Overloaded`
   */
  open(): Promise<Session> {
    switch (this.#state.kind) {
      case 'open':
      case 'opening':
        return Promise.resolve(this.#state.session);
      case 'expired':
        return Promise.reject(this.#state.error);
      default:
        return this.#open();
    }
  }

  /** Allows a new session after the last one has expired. */
  allowNew(): void {
    if (this.#state.kind === 'expired') this.#state = NONE;
  }

  /** Handles the expiry of a session, unless it is no longer the current one. */
  expire(session: SessionId, error: DecoraftError): void {
    this.#options.root?.expire(session, error);
    this.#end(session, error);
  }

  #end(session: SessionId, error: DecoraftError): void {
    if (this.session?.id !== session) return;
    const { onExpired, root } = this.#options;
    this.#state = onExpired === 'fail' && !root ? { kind: 'expired', error } : NONE;
    this.#events.emit('expired', { session, error });
  }

  /** Forgets the session without notifying listeners, and returns it. */
  release(): Session | undefined {
    const { session } = this;
    this.#state = NONE;
    return session;
  }

  #open(): Promise<Session> {
    const opening = this.#requestSession();
    const state: State = { kind: 'opening', session: opening };
    this.#state = state;
    const transition = (next: State): void => {
      if (this.#state === state) this.#state = next;
    };
    opening.then(
      (session) => transition({ kind: 'open', session }),
      () => transition(NONE),
    );
    return opening;
  }

  async #requestSession(): Promise<Session> {
    const { propose, root, timeoutMs } = this.#options;
    if (root) return new Session((await root.open()).id);
    const proposal = encodeClientProposal({ kind: 'open-session', timeoutMs });
    const reply = await propose(proposal).catch((cause: unknown) => {
      const { code, data: details } = DecoraftError.from(cause);
      if (code === 'ClusterMismatch') throw cause;
      // Whether or not the session was opened, the command that needs it was not sent.
      const isTransientFailure = code === 'Indeterminate' || code === 'Cancelled' || isTransient(cause);
      const data = { ...(details as object | undefined), appended: false };
      if (isTransientFailure && code !== 'Overloaded') {
        throw new DecoraftError('Unavailable', 'could not open a session', { cause, data });
      }
      // Keep the code of permanent errors, so that callers do not retry.
      throw new DecoraftError(code, `could not open a session: ${getErrorMessageWithoutCode(cause)}`, {
        cause,
        data,
      });
    });
    getReplyValue(reply);
    return new Session(reply.index as SessionId);
  }
}
