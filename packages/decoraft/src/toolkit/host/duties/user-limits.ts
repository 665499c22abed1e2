/**
 * Connects the accounts of users on a leader to its group. {@link SessionQuotas} admits their requests to the
 * log, and {@link UserWork} charges and paces the work that follows from them.
 */
import { type Clock, getDetail, NO_BYTES, type Principal, type Timer } from '../../base/index.js';
import {
  countCallBytes,
  encodeProposal,
  getCalls,
  getSession,
  getWeight,
  isBriefSession,
  LEADER_ENTRY_BYTES,
  NOT_LOGGED,
  type Outcome,
  type Proposal,
  type RequestId,
  type SessionId,
} from '../../protocol/index.js';
import { type Account, type CallContext, withoutReserve } from '../../rpc/index.js';
import type { Applied, Replica, Session, UserRuns } from '../../state-machine/index.js';
import { assertOwnSession } from '../common/access.js';
import { toLoggedQuotas } from '../common/user-space.js';
import type { RaftNode } from '../node/raft-node.js';
import type { Duty } from './duty.js';
import {
  countKeptBytes,
  countKeptEventBytes,
  countKeptReplyBytes,
  countPublishedBytes,
  selectLargest,
  type SessionMemory,
} from './session-memory.js';

/** Estimates of the work of all nodes to replicate and store an entry. Applying it is measured. */
const ENTRY_WORK_MS = 0.25;
const BYTE_WORK_MS = 40 / (1 << 20);
/** Even a user who may call nothing can open sessions, so they cost more. */
const SESSION_WORK_MS = 5;
/** This charge also bounds the brief sessions that a user can open before the oldest may end: see `surplus-sessions.ts`. */
const BRIEF_SESSION_WORK_MS = 1;
/** For a user far above a quota, this many sessions cost the `loggedBytes` of an hour. */
const SESSIONS_IN_DEBT = 60;

/**
 * A user above `keptBytes` at two checks in a row loses sessions. Clients acknowledge events every second.
 */
const CHECK_MS = 5_000;

/** The leader keeps this part of the room for leases free, so that each user can open a first one. */
const FREE_SESSIONS_SHARE = 1 / 50;

/** Operators see these refusals. After the others, a retry succeeds within moments. */
const LASTING_QUOTAS = ['loggedBytes', 'sessions', 'subscriptions'] as const;

export interface UserProposal {
  /** The leader. */
  readonly node: RaftNode;
  readonly proposal: Proposal;
  readonly account: Account;
  readonly context: CallContext;
  /** See `CommandRequest.isOpening`. */
  readonly isOpening?: boolean | undefined;
}

type GetAccount = (principal: Principal) => Account | undefined;
type Append = (proposal: Proposal) => Promise<Applied>;

/**
 * The quotas of what a group keeps for a user: sessions, subscriptions, replies and events.
 *
 * The leader enforces them before the log, so a refusal costs no entry, and a log means the same under all
 * quotas. After a change of leader, entries that are not applied yet may take a user above a quota, by at
 * most `commands`.
 */
export class SessionQuotas {
  readonly #getAccount: GetAccount;
  readonly #memory: SessionMemory;
  /** Appended for all users, and not applied yet. */
  readonly #pending = { sessions: 0, subscriptions: 0 };
  /** The part of all published events that was not kept for a user at the last visit. */
  readonly #notKeptBytes = new WeakMap<Account, number>();
  /** The users that were above `keptBytes` at the last check. */
  #aboveQuota: ReadonlySet<string> = new Set();
  #checkedMs = 0;

  constructor(getAccount: GetAccount, memory: SessionMemory) {
    this.#memory = memory;
    this.#getAccount = getAccount;
  }

  /**
   * Appends a proposal if it is within the user's quotas. A proposal without effect gets a reply, but no
   * entry.
   *
   * @param append Receives the proposal, or a copy with a shorter timeout. Called synchronously, in the order
   *   of the requests, unless the proposal names a session or subscription that this node has not applied.
   * @returns Rejects with `Overloaded`, and like `append`.
   */
  async admit(request: UserProposal, append: Append): Promise<Applied> {
    const { account, context, node, proposal } = request;
    const count = Math.max(1, getCalls(proposal).length);
    account.acquire('commands', count);
    try {
      if (!request.isOpening && findNoEffect(node.replica, proposal)) {
        // A new leader must first apply the entries of its predecessors.
        await node.reads.linearize('round', context);
        assertOwnSession(node.replica, getSession(proposal), context);
        const outcome = findNoEffect(node.replica, proposal);
        const reply = outcome && { index: NOT_LOGGED, term: 0, outcome };
        if (reply) return { ...reply, replies: Array.from({ length: count }, () => reply) };
      }
      // A user at its quota must still be able to release its locks, and to learn the outcomes of its commands.
      const isRelease = proposal.kind === 'close-session' || proposal.kind === 'unsubscribe';
      account.checkLogged(isRelease || isRetry(node.replica, proposal, count));
      const applied = await this.#admitByKind(request, count, (admitted) => {
        const applying = append(admitted);
        account.spend(ENTRY_WORK_MS + countCallBytes(getCalls(admitted)) * BYTE_WORK_MS);
        return applying;
      });
      this.#memory.recordReplies(applied);
      return applied;
    } catch (thrown) {
      const quota = LASTING_QUOTAS.find((name) => name === getDetail(thrown, 'quota'));
      if (quota) node.replica.quotas.warnings.noteRefusal(account.id, quota, node.logClock.now());
      throw thrown;
    } finally {
      account.release('commands', count);
    }
  }

  #admitByKind(request: UserProposal, count: number, append: Append): Promise<Applied> {
    const { account, node, proposal } = request;
    const { replica } = node;
    const own = replica.sessions.ofPrincipal(account.id);
    if (proposal.kind === 'open-session') {
      const timeoutMs = Math.min(proposal.timeoutMs, account.quotas.sessionTimeoutMs);
      if (proposal.isBrief) account.spend(BRIEF_SESSION_WORK_MS);
      // The session of a repeat is already counted.
      if (proposal.isBrief || replica.tickets.isRepeat(proposal)) return append({ ...proposal, timeoutMs });
      const held = own.filter(isLease).length + replica.sessions.countHeld(account.id);
      return this.#hold(request, 'sessions', { amount: 1, held }, () => {
        account.spend(SESSION_WORK_MS);
        chargeSessionInDebt(node, account);
        return append({ ...proposal, timeoutMs });
      });
    }
    if (!('origin' in proposal) || proposal.kind === 'unsubscribe') return append(proposal);
    const { origin } = proposal;
    if (isRetry(replica, proposal, count)) return append(proposal);
    this.#checkKeptBytes(request, own, origin);
    if (proposal.kind !== 'subscribe') return append(proposal);
    let held = 0;
    for (const { id } of own) held += replica.subscriptions.getWeight(id);
    const amount = getWeight(proposal.args.length);
    return this.#hold(request, 'subscriptions', { amount, held }, () => append(proposal));
  }

  /**
   * Visits the user's subscriptions only if all events since the last visit could take it above the quota.
   */
  #checkKeptBytes(
    { account, node: { replica } }: UserProposal,
    own: readonly Session[],
    origin: RequestId,
  ): void {
    const publishedBytes = countPublishedBytes(replica);
    const replyBytes = countKeptReplyBytes(own, origin);
    const mostBytes = replyBytes + publishedBytes - (this.#notKeptBytes.get(account) ?? -Infinity);
    if (mostBytes <= account.quotas.keptBytes) return;
    const eventBytes = countKeptEventBytes(replica, own);
    this.#notKeptBytes.set(account, publishedBytes - eventBytes);
    account.check('keptBytes', 0, { held: replyBytes + eventBytes });
  }

  /** Counts a new session or subscription until the replica does. */
  async #hold(
    { account, node: { replica } }: UserProposal,
    resource: 'sessions' | 'subscriptions',
    { amount, held }: { readonly amount: number; readonly held: number },
    append: () => Promise<Applied>,
  ): Promise<Applied> {
    const used = replica[resource].size + this.#pending[resource];
    account.acquire(resource, amount, { held, shared: { limit: replica.limits.current[resource], used } });
    this.#pending[resource] += 1;
    try {
      return await append();
    } finally {
      this.#pending[resource] -= 1;
      account.release(resource, amount);
    }
  }

  /**
   * Must be called regularly on the leader. Returns the sessions to end: the largest of each user that stays
   * above `keptBytes`. Refusing its commands is not enough, because events also come from other clients.
   */
  findExcess(replica: Replica, nowMs: number): readonly SessionId[] {
    if (nowMs - this.#checkedMs < CHECK_MS) return [];
    this.#checkedMs = nowMs;
    const excess: SessionId[] = [];
    const aboveQuota = new Set<string>();
    for (const id of replica.sessions.principals()) {
      const own = replica.sessions.ofPrincipal(id);
      const account = this.#getAccount(own.at(-1)!.principal!);
      if (!account || countKeptBytes(replica, own) <= account.quotas.keptBytes) continue;
      if (this.#aboveQuota.has(id)) excess.push(...selectExcess(replica, own, account));
      else aboveQuota.add(id);
    }
    this.#aboveQuota = aboveQuota;
    return excess;
  }

  /**
   * Must be called regularly on the leader of a root. Returns the leases to end, so that a user without one can open
   * one. Shares alone cannot ensure that: the first users may take many sessions while the group is still empty.
   *
   * The users with the most sessions lose their newest (max-min fairness), and no user loses the only one.
   */
  selectDisplaced({ limits, sessions }: Replica): readonly SessionId[] {
    const room = withoutReserve(limits.current.sessions);
    const maxOpen = room - Math.ceil(room * FREE_SESSIONS_SHARE);
    if (sessions.size <= maxOpen) return [];
    const spare = [...sessions.principals()].flatMap((user) => {
      const own = sessions.ofPrincipal(user).filter(isLease);
      const account = own.length > 1 && this.#getAccount(own.at(-1)!.principal!);
      return account ? own.map(({ id }, rank) => ({ account, id, rank })).slice(1) : [];
    });
    // `size` includes the sessions that have ended, and are about to be removed.
    const missing = Math.max(0, [...sessions.alive()].filter(isLease).length - maxOpen);
    const displaced = spare.toSorted((left, right) => right.rank - left.rank).slice(0, missing);
    for (const { account, id } of displaced)
      account.logger.log('warn', 'ending a session of a user to make room; raise the limit sessions', { id });
    return displaced.map(({ id }) => id);
  }
}

const isLease = ({ id }: Session): boolean => !isBriefSession(id);

/**
 * The end of each session may add data to single machines, and no quota refuses that. A user far above a
 * quota still needs a session to delete data, so it gets new ones slowly.
 */
function chargeSessionInDebt({ proposer, replica }: RaftNode, account: Account): void {
  const { id, quotas } = account;
  const principal = { id, roles: [], quotas: toLoggedQuotas(quotas, proposer.userSpace) };
  const debt = replica.quotas.findSessionDebt({ cause: 'client', principal });
  if (debt && quotas.loggedBytes < Infinity) account.countLogged(quotas.loggedBytes / SESSIONS_IN_DEBT);
}

/** Whether a proposal with `count` calls only fetches replies that are already kept. */
function isRetry({ sessions }: Replica, proposal: Proposal, count: number): boolean {
  if (!('origin' in proposal)) return false;
  const { sequence, session } = proposal.origin;
  return sequence + count - 1 <= (sessions.get(session)?.lastApplied ?? 0);
}

/** Returns the outcome of a proposal that names an unknown session or subscription. */
function findNoEffect(replica: Replica, proposal: Proposal): Outcome | undefined {
  const { sessions, subscriptions } = replica;
  const session = getSession(proposal);
  if (session !== undefined && !sessions.get(session)) {
    const message = `session ${session} has expired; the next command opens a new one`;
    return { kind: 'error', code: 'SessionExpired', message, data: NO_BYTES };
  }
  if (proposal.kind !== 'unsubscribe') return undefined;
  const known = subscriptions.get(proposal.subscription) ?? subscriptions.ended(proposal.subscription);
  return known?.session === session ? undefined : replica.unknownSubscriptionOutcome;
}

/** Returns the largest sessions, without which the user is within its quota. */
function selectExcess(replica: Replica, own: readonly Session[], account: Account): readonly SessionId[] {
  const { keptBytes } = account.quotas;
  const ended = selectLargest(replica, own, keptBytes);
  const reason = `their unacknowledged replies and events exceed the quota of ${keptBytes} keptBytes`;
  account.logger.log('warn', `ending sessions of a user: ${reason}`, { sessions: ended });
  return ended;
}

/** Users with little deferred work share one entry at this interval. */
const SHARED_TURN_MS = 1_000;
/** Keeps that entry far below the smallest limit of a message. */
const MAX_ID_CHARACTERS = 32_768;
/** The pause while every urgent user is above its quota, and after an entry has failed. */
const RETRY_MS = 20;
/** An estimate of the work of all nodes to replicate a turn, and to queue its messages. */
const TURN_WORK_MS = 1;
/**
 * The longest that a turn waits for `loggedBytes`. The turn also releases the user's locks, and the messages of
 * other users that must keep their order.
 */
const MAX_LOG_PAUSE_MS = 10_000;

/**
 * On the leader, charges each user the time of its commands and its deferred work, and appends its next turn
 * when that time is paid for. See `state-machine/messages/group-ledger.ts`.
 */
export class UserWork implements Duty {
  readonly #clock: Clock;
  readonly #getAccount: GetAccount;
  /** The time at which a number of runs is paid for. */
  readonly #debts = new WeakMap<UserRuns, { readonly runs: number; readonly paidMs: number }>();
  #leader: RaftNode | undefined;
  /** Charges the current payer the time since it became the payer. */
  #chargePayer: (() => void) | undefined;
  /** The last entry of the leader for which a user has paid. */
  #chargedIndex = 0;
  /** One turn at a time, so that the commands of clients run between any two. */
  #isProposing = false;
  #pause: Timer | undefined;
  #sharedTurnMs = 0;

  constructor(clock: Clock, getAccount: GetAccount) {
    this.#clock = clock;
    this.#getAccount = getAccount;
  }

  leadershipChanged(node: RaftNode): void {
    this.#leader = node.isLeader ? node : undefined;
    node.replica.quotas.onPayer = node.isLeader ? (user) => this.#switchPayer(node, user) : undefined;
    node.replica.quotas.onForward = node.isLeader
      ? (user, bytes) => this.#getAccount(user)?.countLogged(bytes, 'turns')
      : undefined;
  }

  applied(): void {
    const urgent = this.#leader?.replica.quotas.urgent;
    if (!urgent?.size || this.#isProposing || this.#pause) return;
    for (const user of urgent) if (this.#hasPaid(user)) return void this.#giveTurn(user.principal);
    this.#retryLater();
  }

  maintain(node: RaftNode): void {
    this.applied();
    const { active, urgent } = node.replica.quotas;
    if (!node.isLeader || active.size === 0 || this.#clock.monotonicMs() < this.#sharedTurnMs) return;
    this.#sharedTurnMs = this.#clock.monotonicMs() + SHARED_TURN_MS;
    const entries: string[][] = [];
    let characters = 0;
    for (const [id, user] of active) {
      if (urgent.has(user) || !this.#hasPaid(user)) continue;
      this.#getAccount(user.principal)?.countLogged(LEADER_ENTRY_BYTES + id.length, 'turns');
      (entries[Math.floor((characters += id.length) / MAX_ID_CHARACTERS)] ??= []).push(id);
    }
    // The next interval repeats an entry that fails.
    for (const users of entries)
      node.proposer.proposeOwn({ kind: 'user-turns', users }).catch(() => undefined);
  }

  stopped(): void {
    this.#leader = undefined;
    this.#pause?.cancel();
  }

  #switchPayer({ replica }: RaftNode, user: Principal | undefined): void {
    this.#chargePayer?.();
    const payer = user && this.#getAccount(user);
    this.#chargePayer = payer?.startWork();
    if (!payer || replica.principal || replica.visibleIndex === this.#chargedIndex) return;
    // The leader appends entries so that timers and messages run. The first user with work in one pays for it.
    this.#chargedIndex = replica.visibleIndex;
    payer.countLogged(LEADER_ENTRY_BYTES, 'turns');
  }

  /** Requests after the last run do not postpone the turn: a busy user is never free of debt. */
  #hasPaid(user: UserRuns): boolean {
    const nowMs = this.#clock.monotonicMs();
    const runs = user.calls + user.releases;
    if (this.#debts.get(user)?.runs !== runs) {
      const account = this.#getAccount(user.principal);
      const pauseMs = Math.min(account?.getLogPauseMs('turns') ?? 0, MAX_LOG_PAUSE_MS);
      const delayMs = Math.max(account?.getDelayMs() ?? 0, pauseMs);
      // Waiting requests go first, so that endless timers cannot starve them either.
      this.#debts.set(user, { runs, paidMs: nowMs + (delayMs > 0 ? delayMs + RETRY_MS : 0) });
    }
    return this.#debts.get(user)!.paidMs <= nowMs;
  }

  /** The entry is the user's own, so it has the current quotas. */
  async #giveTurn({ id, roles }: Principal): Promise<void> {
    const principal = { id, roles };
    const account = this.#getAccount(principal);
    const turn = encodeProposal({ kind: 'user-turns', users: [id] });
    account?.spend(TURN_WORK_MS);
    this.#isProposing = true;
    await this.#leader!.proposer.proposeStamped(turn, { principal, account }, 'turns').catch(() =>
      this.#retryLater(),
    );
    this.#isProposing = false;
    this.applied();
  }

  #retryLater(): void {
    if (!this.#leader) return;
    this.#pause = this.#clock.after(RETRY_MS, () => {
      this.#pause = undefined;
      this.applied();
    });
  }
}
