import { compareText, DecoraftError } from '../../base/index.js';
import type {
  GroupLimits,
  GroupMember,
  MachineId,
  NamedSubscriptionRecord,
  OldestEventRecord,
  OperationId,
  SessionId,
} from '../../protocol/index.js';
import { qry, StateMachine } from '../../state-machine/index.js';
import type { KnownMachine } from './master.machine.js';
import type {
  EventSubscriptions,
  SessionRecord,
  SessionsPage,
  SessionsQuestion,
  SubscriptionCounts,
  SubscriptionsQuestion,
  UsageList,
  UsageRecord,
} from './records.js';

const PAGE_LIMIT = 1_000;
const HOLDINGS = ['storedBytes', 'machineBytes', 'keyBytes', 'entities', 'timers', 'messages'] as const;
const USERS_PER_HOLDING = 20;

interface KnownSession {
  readonly id: SessionId;
  readonly principal?: { readonly id: string };
  readonly timeoutMs: number;
  readonly replies: { readonly size: number };
  readonly replyBytes: number;
}

interface CountedEvent {
  readonly machine: MachineId;
  readonly operation: OperationId;
  readonly count: number;
}

/** The part of a group's replica that this machine reads. Implemented by `Replica`. */
export interface KnownReplica {
  readonly machines: { registered(): Iterable<KnownMachine> };
  readonly sessions: { alive(): Iterable<KnownSession>; ofPrincipal(id: string): readonly KnownSession[] };
  readonly subscriptions: {
    ofSession(session: SessionId): Iterable<{ readonly pendingCount: number }>;
    counts(session?: SessionId): readonly CountedEvent[];
  };
  readonly quotas: {
    getUsed(user: string, holding: (typeof HOLDINGS)[number]): number;
    listUsers(): { readonly users: Iterable<string>; readonly isComplete: boolean };
  };
  readonly limits: { readonly current: GroupLimits };
}

export interface KnownGroup {
  readonly named: {
    list(): readonly NamedSubscriptionRecord[];
    describeOldest(name: string): OldestEventRecord | undefined;
  };
  readonly replica: KnownReplica;
  /** Members as applied by the replica, sorted by ID. */
  readonly members: () => readonly GroupMember[];
}

/**
 * Members of a group, and the state that it keeps for its clients, as agreed on through the log. Has no state
 * of its own: reads the replica of the node that replies. Registered as `CONFIGURATION_NAME` in every group.
 */
export class Configuration extends StateMachine {
  /** It has no commands. */
  protected static readonly $withoutRollback = true;
  static override readonly roles = ['decoraft:admin'];

  readonly #group: KnownGroup;

  constructor(group: KnownGroup) {
    super();
    this.#group = group;
  }

  /**
   * Servers of the group, sorted by ID, with addresses and roles. Does not include who leads, which is not in
   * the log.
   */
  @qry members(): readonly GroupMember[] {
    return this.#group.members();
  }

  /**
   * Sessions of the group's clients, in pages.
   *
   * @throws DecoraftError `CommandRejected` with `data.code` `InvalidArgument` for an invalid limit.
   */
  @qry sessions(question: SessionsQuestion = {}): SessionsPage {
    const { after = 0, limit = PAGE_LIMIT, principal } = question;
    if (!Number.isInteger(limit) || limit < 1 || limit > PAGE_LIMIT) {
      throw new DecoraftError(
        'InvalidArgument',
        `limit must be an integer from 1 to ${PAGE_LIMIT}, got ${limit}`,
      );
    }
    const { sessions } = this.#group.replica;
    const alive = principal === undefined ? [...sessions.alive()] : sessions.ofPrincipal(principal);
    const following = alive.filter(({ id }) => id > after).toSorted((left, right) => left.id - right.id);
    return {
      count: alive.length,
      sessions: following.slice(0, limit).map((session) => this.toRecord(session)),
      hasMore: following.length > limit,
    };
  }

  /** Number of subscriptions by machine and event; 0 for an unknown session. */
  @qry subscriptions(question: SubscriptionsQuestion = {}): SubscriptionCounts {
    const { machines, subscriptions } = this.#group.replica;
    const known = new Map(Array.from(machines.registered(), (machine) => [machine.id, machine]));
    const counts = subscriptions.counts(question.session as SessionId | undefined);
    return {
      count: counts.reduce((sum, { count }) => sum + count, 0),
      events: counts
        .map((one) => toEvent(one, known.get(one.machine)))
        .toSorted(
          (left, right) => compareText(left.machine, right.machine) || compareText(left.event, right.event),
        ),
    };
  }

  /** The named subscriptions of the group with their lag, sorted by name. */
  @qry({ roles: ['decoraft:backend'] }) namedSubscriptions(): readonly NamedSubscriptionRecord[] {
    return this.#group.named.list();
  }

  /** The event that a named subscription delivers next; `undefined` if there is none. */
  @qry oldestEvent(subscription: string): OldestEventRecord | undefined {
    return this.#group.named.describeOldest(subscription);
  }

  /** Current limits of the group for its clients' state: the agreed ones, and defaults for all others. */
  @qry limits(): GroupLimits {
    return this.#group.replica.limits.current;
  }

  /** The ledger of one user; by default, those of the 20 users that hold the most of each limit. */
  @qry usage(principal?: string): UsageList {
    if (principal !== undefined) return { users: [this.toUsage(principal)], isComplete: true };
    const { isComplete, users } = this.#group.replica.quotas.listUsers();
    const records = Array.from(users, (user) => this.toUsage(user));
    const largest = HOLDINGS.flatMap((holding) =>
      records
        .filter((record) => record[holding] > 0)
        .toSorted((left, right) => right[holding] - left[holding])
        .slice(0, USERS_PER_HOLDING),
    );
    return { users: [...new Set(largest)], isComplete };
  }

  private toUsage(principal: string): UsageRecord {
    const { quotas } = this.#group.replica;
    const amounts = HOLDINGS.map((holding) => [holding, quotas.getUsed(principal, holding)]);
    return { principal, ...Object.fromEntries(amounts) } as UsageRecord;
  }

  private toRecord({ id, principal, replies, replyBytes, timeoutMs }: KnownSession): SessionRecord {
    const subscriptions = [...this.#group.replica.subscriptions.ofSession(id)];
    return {
      id,
      ...(principal && { principal: principal.id }),
      timeoutMs,
      keptReplies: replies.size,
      keptReplyBytes: replyBytes,
      subscriptions: subscriptions.length,
      pendingEvents: subscriptions.reduce((sum, { pendingCount }) => sum + pendingCount, 0),
    };
  }
}

function toEvent(
  { count, machine, operation }: CountedEvent,
  known: KnownMachine | undefined,
): EventSubscriptions {
  const event = known?.operations.get(operation)?.name ?? `#${operation}`;
  return { machine: known?.name ?? `#${machine}`, event, count };
}
