import {
  ADMIN_ROLE,
  createRefusal,
  DecoraftError,
  Heap,
  type LoggedPrincipal,
  SequenceMap,
} from '../../base/index.js';
import {
  createLeaseError,
  DEFAULT_GROUP_LIMITS,
  type GroupLimits,
  isBriefSession,
  type OpenSessionProposal,
  type Outcome,
  type Reply,
  type RequestId,
  type SessionId,
  type SetGroupLimitsProposal,
} from '../../protocol/index.js';
import type { SemanticsSource } from '../semantics/versions.js';
import { createSection, type Section } from '../sections/sections.js';

/** The limits that the group has committed. Part of the replicated state: only `apply` changes them. */
export class AgreedLimits {
  #agreed: Partial<GroupLimits> | undefined;
  #current: GroupLimits = DEFAULT_GROUP_LIMITS;

  /** All limits; those that were never set have their defaults from `DEFAULT_GROUP_LIMITS`. */
  get current(): GroupLimits {
    return this.#current;
  }

  /** The limits that were set; `undefined` if none ever was. */
  get agreed(): Partial<GroupLimits> | undefined {
    return this.#agreed;
  }

  /** Changes limits. They apply to new items only: existing ones stay even if they exceed a limit. */
  configure({ limits, onlyFirst }: SetGroupLimitsProposal): void {
    if (onlyFirst && this.#agreed) return;
    this.restore({ ...this.#agreed, ...limits });
  }

  restore(agreed: Partial<GroupLimits> | undefined): void {
    this.#agreed = agreed;
    this.#current = { ...DEFAULT_GROUP_LIMITS, ...agreed };
  }
}

/** A replica, for its parts that only check limits. */
export interface LimitsSource extends SemanticsSource {
  readonly limits: AgreedLimits;
}

/** Marks an ended session that still holds subscriptions or items in machines. No client can request this timeout. */
const ENDED_SESSION_TIMEOUT_MS = 0;

export interface Session {
  readonly id: SessionId;
  /** The principal that opened it. */
  principal?: LoggedPrincipal;
  /** Time without a heartbeat after which it expires; {@link ENDED_SESSION_TIMEOUT_MS} once it has ended. */
  readonly timeoutMs: number;
  /** The client has received, or no longer needs, all replies up to this sequence number; 0 before the first. */
  acknowledged: number;
  /** After its end: the ID of the last machine that has released everything it held; 0 before the first. */
  releasedBy: number;
  /** The last applied sequence number; 0 before the first. */
  lastApplied: number;
  /** Replies after `acknowledged`, by sequence number. */
  readonly replies: SequenceMap<Reply>;
  /** Total size of `replies`. */
  replyBytes: number;
}

/** Whether `sessionEnded()` may run for this principal now. If not, the user waits for a `user-turns` entry. */
type MayRelease = (principal: LoggedPrincipal | undefined) => boolean;

/**
 * The sessions of a group with their cached replies, which make retries safe (thesis §6.3). Part of the
 * replicated state: only `apply` changes it. A *brief* session only filters retries, while a *lease* also
 * holds locks and subscriptions: see `protocol/brief-sessions.ts`.
 */
export class Sessions {
  readonly section: Section = createSection<readonly SessionId[]>({
    name: 'sealed-sessions',
    save: () => (this.#sealed.size > 0 ? [...this.#sealed] : undefined),
    restore: (sealed) => (this.#sealed = new Set(sealed)),
  });
  readonly #core: LimitsSource;
  /** Two maps, so that both stay sorted by ID: in a split group, the IDs of leases come from the root's log. */
  readonly #leases = new Map<SessionId, Session>();
  readonly #brief = new Map<SessionId, Session>();
  /** The brief sessions that run no further request. */
  #sealed = new Set<SessionId>();
  /** The sessions that have not ended, by the ID of their principal. */
  readonly #byPrincipal = new Map<string, Set<Session>>();
  /** The number of leases that have not ended, by the ID of their principal. */
  readonly #leaseCounts = new Map<string, number>();
  /** Ended sessions that still hold subscriptions or items in machines. */
  #ended = createIdHeap();
  /** Ended sessions that are not in `#ended` because their user waits for a `user-turns` entry, by user ID. */
  readonly #held = new Map<string, SessionId[]>();
  readonly #mayRelease: MayRelease;

  constructor(core: LimitsSource, mayRelease: MayRelease = () => true) {
    this.#mayRelease = mayRelease;
    this.#core = core;
  }

  /** @throws DecoraftError `Overloaded` if the group's limit of leases is reached. */
  open(id: SessionId, { isReserved, timeoutMs }: OpenSessionProposal, principal?: LoggedPrincipal): Session {
    const { sessions: limit } = this.#core.limits.current;
    const mayUseReserve = isReserved && (principal?.roles.includes(ADMIN_ROLE) ?? true);
    const reserved = mayUseReserve ? this.#core.semantics.sessions.reserved : 0;
    if (!isBriefSession(id) && this.size >= limit + reserved) {
      throw new DecoraftError(
        'Overloaded',
        `the group has reached its limit of ${limit} sessions; close some, or raise the limit \`sessions\``,
      );
    }
    return this.insert(id, timeoutMs, principal);
  }

  /** Like {@link open}, whatever the limit: for a session that another group has opened. */
  insert(id: SessionId, timeoutMs: number, principal: LoggedPrincipal | undefined): Session {
    const session: Session = {
      id,
      timeoutMs: Math.max(timeoutMs, ENDED_SESSION_TIMEOUT_MS + 1),
      acknowledged: 0,
      releasedBy: 0,
      lastApplied: 0,
      replies: new SequenceMap(),
      replyBytes: 0,
      ...(principal && { principal }),
    };
    this.#getMap(id).set(id, session);
    this.#addToPrincipal(session);
    return session;
  }

  #getMap(id: SessionId): Map<SessionId, Session> {
    return isBriefSession(id) ? this.#brief : this.#leases;
  }

  /** The number of leases, which count towards the group's limit. */
  get size(): number {
    return this.#leases.size;
  }

  get briefCount(): number {
    return this.#brief.size;
  }

  /** Makes a brief session refuse all requests that it has not run. */
  seal(id: SessionId): void {
    if (this.#brief.has(id)) this.#sealed.add(id);
  }

  isSealed(id: SessionId): boolean {
    return this.#sealed.has(id);
  }

  /** The sessions of a principal that have not ended, by ID. */
  ofPrincipal(id: string): readonly Session[] {
    return [...(this.#byPrincipal.get(id) ?? [])];
  }

  principals(): Iterable<string> {
    return this.#byPrincipal.keys();
  }

  /** The number of principals that have leases. */
  get principalCount(): number {
    return this.#leaseCounts.size;
  }

  #addToPrincipal(session: Session): void {
    if (!session.principal) return;
    const { id } = session.principal;
    this.#byPrincipal.getOrInsertComputed(id, () => new Set()).add(session);
    this.#countLease(id, session, 1);
  }

  #removeFromPrincipal(session: Session): void {
    if (!session.principal) return;
    const { id } = session.principal;
    const own = this.#byPrincipal.get(id);
    if (own?.delete(session) && own.size === 0) this.#byPrincipal.delete(id);
    this.#countLease(id, session, -1);
  }

  #countLease(principal: string, { id }: Session, change: 1 | -1): void {
    if (isBriefSession(id)) return;
    const count = (this.#leaseCounts.get(principal) ?? 0) + change;
    if (count > 0) this.#leaseCounts.set(principal, count);
    else this.#leaseCounts.delete(principal);
  }

  get(id: SessionId): Session | undefined {
    const session = this.#getMap(id).get(id);
    return session && hasEnded(session) ? undefined : session;
  }

  /** Whether another principal has opened the session. Session IDs are easy to guess. */
  isForeign(id: SessionId, principal: LoggedPrincipal): boolean {
    const session = this.get(id);
    return session !== undefined && session.principal?.id !== principal.id;
  }

  *alive(): Iterable<Session> {
    for (const session of this.all()) if (!hasEnded(session)) yield session;
  }

  /** All sessions by ID, including ended ones that are not removed yet. */
  *all(): Iterable<Session> {
    yield* this.#leases.values();
    yield* this.#brief.values();
  }

  /** Like {@link all}, without the brief sessions. */
  leases(): Iterable<Session> {
    return this.#leases.values();
  }

  restore(sessions: readonly Session[]): void {
    this.#leases.clear();
    this.#brief.clear();
    for (const session of sessions) this.#getMap(session.id).set(session.id, session);
    this.#byPrincipal.clear();
    this.#leaseCounts.clear();
    for (const session of this.alive()) this.#addToPrincipal(session);
    this.#ended = createIdHeap();
    this.#held.clear();
    for (const session of sessions) if (hasEnded(session)) this.#ended.push(session.id);
  }

  /** Ends a session: its commands are rejected from now on. It is kept until {@link removeEnded}. */
  end(id: SessionId): void {
    const session = this.get(id);
    if (!session) return;
    this.#removeFromPrincipal(session);
    this.#getMap(id).set(id, toEnded(session));
    this.#ended.push(id);
  }

  /**
   * The ended session with the lowest ID, among those whose principal may run. The order depends only on the
   * state, so a restored replica keeps it.
   */
  get firstEnded(): Session | undefined {
    for (; this.#ended.first !== undefined; this.#ended.take()) {
      const session = this.#getMap(this.#ended.first).get(this.#ended.first);
      if (!session) continue;
      if (isBriefSession(session.id) || this.#mayRelease(session.principal)) return session;
      const { id: user } = session.principal!;
      this.#held.set(user, [...(this.#held.get(user) ?? []), session.id]);
    }
    return undefined;
  }

  /** Requeues the ended sessions of a user. Must be called when a `user-turns` entry lets the user's work run again. */
  resume(user: string): void {
    for (const id of this.#held.get(user) ?? []) this.#ended.push(id);
    this.#held.delete(user);
  }

  /** Returns the number of a user's ended sessions that wait for {@link resume}. */
  countHeld(user: string): number {
    return this.#held.get(user)?.length ?? 0;
  }

  /** Removes an ended session after it has released everything. */
  removeEnded(id: SessionId): void {
    this.#getMap(id).delete(id);
    this.#sealed.delete(id);
  }

  /**
   * Runs a request exactly once and in order. The first time, calls `execute` and caches its reply; later
   * calls return the cached reply. If this method or `execute` throws, nothing is cached and the request can
   * be retried.
   *
   * @throws DecoraftError `SessionExpired` if the session does not exist or is sealed, `Overloaded` if it has too
   *   many unacknowledged replies, `Unavailable` if an earlier request is missing, `InvalidArgument` if the reply
   *   was already acknowledged.
   */
  once(origin: RequestId, execute: () => Reply): Reply {
    const admitted = this.admit(origin);
    return admitted.reply ?? this.keepReply(admitted.session, origin.sequence, execute());
  }

  /** Checks a request and throws like {@link once}. Returns the cached reply, or none if the request must run now. */
  admit(origin: RequestId): { readonly session: Session; readonly reply: Reply | undefined } {
    const session = this.get(origin.session);
    if (!session) {
      throw new DecoraftError(
        'SessionExpired',
        `session ${origin.session} has expired; the next command opens a new one`,
      );
    }
    forgetAcknowledged(session, origin.acknowledged);
    const given = session.replies.get(origin.sequence);
    if (given) return { session, reply: given };
    if (origin.sequence <= session.acknowledged) {
      throw new DecoraftError(
        'InvalidArgument',
        `the reply to request ${origin.sequence} was already acknowledged`,
      );
    }
    if (this.#sealed.has(session.id)) throw createLeaseError();
    this.#assertAcceptable(session, origin);
    return { session, reply: undefined };
  }

  /** Caches the reply of a request that {@link admit} has let run, unless the client must repeat the request. */
  keepReply(session: Session, sequence: number, reply: Reply): Reply {
    // Do not cache this: the contract changed after the leader's check, and the client retries with the new one.
    if (reply.outcome.kind === 'error' && reply.outcome.code === 'SchemaMismatch') return reply;
    if (needsLease(reply.outcome, session.id)) {
      this.seal(session.id);
      return reply;
    }
    session.replies.set(sequence, reply);
    session.replyBytes += countReplyBytes(reply);
    session.lastApplied = sequence;
    return reply;
  }

  #assertAcceptable(session: Session, { sequence }: RequestId): void {
    checkSequence(sequence);
    const { acknowledged, lastApplied, replies, replyBytes: bytes } = session;
    if (sequence - 1 > Math.max(lastApplied, acknowledged)) {
      const message = `request ${sequence} arrived before request ${Math.max(lastApplied, acknowledged) + 1}`;
      throw createRefusal('Unavailable', message, { outOfOrder: true });
    }
    const { cachedReplies, cachedReplyBytes } = this.#core.limits.current;
    if (replies.size < cachedReplies && bytes < cachedReplyBytes) return;
    const message = `the session has ${replies.size} unacknowledged replies (${bytes} bytes); retry after receiving some of them`;
    throw createRefusal('Overloaded', message);
  }
}

/** @throws DecoraftError `InvalidArgument` for a sequence number that a snapshot cannot store. */
export function checkSequence(sequence: number): void {
  if (Number.isSafeInteger(sequence)) return;
  throw new DecoraftError('InvalidArgument', 'sequence numbers end at 2^53 - 1; open a new session');
}

/** Whether a command was rolled back because its session is brief. The errors of a method have another code. */
export function needsLease(outcome: Outcome, session: SessionId): boolean {
  return outcome.kind === 'error' && outcome.code === 'SessionExpired' && isBriefSession(session);
}

const createIdHeap = (): Heap<SessionId> => new Heap((left, right) => left < right);

const hasEnded = ({ timeoutMs }: Session): boolean => timeoutMs === ENDED_SESSION_TIMEOUT_MS;

export function toEnded(session: Session): Session {
  if (hasEnded(session)) return session;
  const timeoutMs = ENDED_SESSION_TIMEOUT_MS;
  return {
    ...session,
    timeoutMs,
    acknowledged: 0,
    lastApplied: 0,
    replies: new SequenceMap(),
    replyBytes: 0,
  };
}

/** Errors up to this size all count the same: their texts may differ between builds, and the limit must not. */
const MIN_ERROR_BYTES = 4_096;

/** The size of a reply, as counted by the limit of cached replies. */
export function countReplyBytes({ outcome }: Reply): number {
  if (outcome.kind === 'value') return outcome.value.length;
  return Math.max(MIN_ERROR_BYTES, outcome.message.length + outcome.data.length);
}

function forgetAcknowledged(session: Session, acknowledged: number): void {
  if (acknowledged <= session.acknowledged) return;
  session.acknowledged = acknowledged;
  const { replies } = session;
  while (replies.firstKey <= acknowledged)
    session.replyBytes -= countReplyBytes(replies.take(replies.firstKey)!);
}
