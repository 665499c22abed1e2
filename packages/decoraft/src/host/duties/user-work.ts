import type { Clock, Principal, Timer } from '../../base/index.js';
import { encodeProposal, LEADER_ENTRY_BYTES } from '../../protocol/index.js';
import type { Account } from '../../rpc/index.js';
import type { UserRuns } from '../../state-machine/index.js';
import type { RaftNode } from '../node/raft-node.js';
import type { Duty } from './duty.js';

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

type GetAccount = (principal: Principal) => Account | undefined;

/**
 * On the leader, charges each user the time of its commands and its deferred work, and appends its next turn
 * when that time is paid for. See `state-machine/replica/quotas/`.
 */
export class UserWork implements Duty {
  readonly #clock: Clock;
  readonly #getAccount: GetAccount;
  /** The time at which a number of runs is paid for. */
  readonly #debts = new WeakMap<UserRuns, { readonly runs: number; readonly paidMs: number }>();
  #leader: RaftNode | undefined;
  #payer: Account | undefined;
  #paysSinceMs = 0;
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
    this.#paysSinceMs = this.#payer?.spendSince(this.#paysSinceMs) ?? this.#clock.monotonicMs();
    this.#payer = user && this.#getAccount(user);
    if (!this.#payer || replica.principal || replica.visibleIndex === this.#chargedIndex) return;
    // The leader appends entries so that timers and messages run. The first user with work in one pays for it.
    this.#chargedIndex = replica.visibleIndex;
    this.#payer.countLogged(LEADER_ENTRY_BYTES, 'turns');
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
    await this.#leader!.proposer.proposeStamped(turn, { principal, account }, 'turns').catch(() => this.#retryLater());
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
