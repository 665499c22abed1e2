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
  type PermitHolder,
  type PermitQueue,
  removeClaim,
  removeClaims,
} from '../support/wait-line.js';

/** A waiting candidate was elected. */
export interface Election {
  /** ID of the successful campaign. */
  readonly requestId: number;
  readonly term: number;
}

/** Response to `campaign`. `unknown-waiter`: the waiter's session has ended; register again. */
export type CampaignResponse =
  | { readonly kind: 'elected'; readonly term: number }
  | { readonly kind: 'waiting' }
  | { readonly kind: 'busy' }
  | { readonly kind: 'unknown-waiter' };

/** The leader of an election. */
export interface Leader {
  /** Fencing token: unique, and greater than the term of every earlier leader. */
  readonly term: number;
  /** The value that the leader publishes, such as its address. */
  readonly value: string;
  /** ID of the client session that leads. */
  readonly session: number;
  /** When the leader was elected: log time, in milliseconds since 1970. */
  readonly sinceMs: number;
}

/**
 * `led`: there is a new leader, or the leader has a new value. `vacant`: there is no leader until the next
 * campaign.
 */
export type LeaderChange = { readonly kind: 'led'; readonly leader: Leader } | { readonly kind: 'vacant' };

export interface Campaign {
  readonly waiter: number;
  /** Unique among the requests of this waiter. */
  readonly requestId: number;
  /** The value that the candidate publishes when it leads. */
  readonly value: string;
  /** Whether to wait while another candidate leads. */
  readonly shouldWait: boolean;
}

/**
 * Any number of named elections. Names need not be created. The first candidate leads. When it resigns or its
 * session ends, the next one leads, in order of arrival. Every leader has a term greater than all earlier
 * ones.
 *
 * On the nodes: `machines: { elections: new Elections() }`. In a client:
 * `new LeaderElection(cluster, 'elections', 'scheduler')`.
 */
export class Elections extends StateMachine {
  /** Every command checks its conditions before its first change. */
  protected static readonly $withoutRollback = true;
  protected static readonly $commandsThatClaim = ['register', 'campaign', 'proclaim'];
  static override readonly commandsThatAddData: readonly string[] = [];

  private readonly queues = createPermitQueues();

  /** Notifies a waiter that one of its waiting candidates was elected. */
  @sub onElected = event<(waiter: number) => Election>();

  /** Notifies of a new leader, a new value of the same leader, or no leader. */
  @sub onLeaderChanged = event<(name: string) => LeaderChange>();

  /** Registers the client's session as a waiter, until the session ends. @returns The waiter's ID. */
  @cmd register(): number {
    return addWaiter(this.queues.waiters, this.context.session);
  }

  /**
   * Becomes a candidate, and the leader if there is none.
   *
   * @throws DecoraftError `Overloaded` if 10,000 candidates wait and this session has 100.
   */
  @cmd campaign(name: string, campaign: Campaign): CampaignResponse {
    const { context, queues } = this;
    const { shouldWait, requestId, value, waiter } = campaign;
    const known = findWaiter(queues.waiters, waiter, context.session);
    if (!known) return { kind: 'unknown-waiter' };
    const queue = getPermitQueue(queues, name, 1);
    const claim = { waiter, requestId, permits: 1, value };
    if (!shouldWait && !isFree(queue, 1)) return { kind: 'busy' };
    addClaim(queues, name, queue, known, claim);
    if (grantPermits(queues, queue, context).length > 0) this.notifyLeader(name, queue);
    const holder = findHolder(queue, claim);
    return holder ? { kind: 'elected', term: holder.token } : { kind: 'waiting' };
  }

  /** Resigns as leader, or withdraws a candidate. @returns Whether the campaign was known. */
  @cmd resign(waiter: number, requestId: number): boolean {
    if (!findWaiter(this.queues.waiters, waiter, this.context.session)) return false;
    const name = removeClaim(this.queues, waiter, requestId);
    if (name === undefined) return false;
    this.grantNext(name);
    return true;
  }

  /** Publishes another value for the leader. @returns Whether the campaign leads. */
  @cmd proclaim(waiter: number, requestId: number, value: string): boolean {
    const { queues } = this;
    const name = findWaiter(queues.waiters, waiter, this.context.session)?.requests.get(requestId);
    const queue = name === undefined ? undefined : queues.byName.get(name);
    const [entry] = queue?.holders ?? [];
    if (name === undefined || !queue || !entry) return false;
    const [key, holder] = entry;
    if (holder.waiter !== waiter || holder.requestId !== requestId) return false;
    queue.holders.set(key, { ...holder, value });
    this.notifyLeader(name, queue);
    return true;
  }

  /** Resigns from all elections of this waiter, withdraws its candidates and removes it. */
  @cmd unregister(waiter: number): void {
    if (findWaiter(this.queues.waiters, waiter, this.context.session)) this.releaseAll([waiter]);
  }

  /** Returns the leader; `undefined` if there is none. */
  @qry({ consistency: 'linearizable' }) leaderOf(name: string): Leader | undefined {
    const holder = this.queues.byName.get(name)?.holders.values().next().value;
    return holder && this.toLeader(holder);
  }

  /** Returns the number of waiting candidates, without the leader. */
  @qry({ consistency: 'linearizable' }) candidatesOf(name: string): number {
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
    const queue = this.queues.byName.get(name);
    if (!queue) return;
    // If there is a leader, a waiting candidate has withdrawn, and nothing changed for subscribers.
    if (queue.holders.size === 0) {
      for (const { requestId, token, waiter } of grantPermits(this.queues, queue, this.context)) {
        this.onElected(waiter).notify({ requestId, term: token });
      }
      this.notifyLeader(name, queue);
    }
    if (isUnusedQueue(queue)) this.queues.byName.delete(name);
  }

  private notifyLeader(name: string, { holders }: PermitQueue): void {
    const holder = holders.values().next().value;
    this.onLeaderChanged(name).notify(
      holder ? { kind: 'led', leader: this.toLeader(holder) } : { kind: 'vacant' },
    );
  }

  private toLeader({ sinceMs, token, value = '', waiter }: PermitHolder): Leader {
    return {
      term: token,
      value,
      session: this.queues.waiters.byId.get(waiter)?.session ?? 0,
      sinceMs,
    };
  }
}
