/**
 * # The ledger
 *
 * A user is a principal with quotas. {@link LIMITS} lists everything that a user can fill, a {@link Ledger}
 * counts how much of it each user holds, and {@link findExcess} decides whether a user may have more.
 *
 * Each node counts what ends with its process, such as connections. Each group counts what it replicates:
 * see `state-machine/messages/group-ledger.ts`. Groups take these functions from their semantics, so a
 * changed rule must be a new function in a new version: see `state-machine/semantics/versions.ts`.
 */

interface Limit {
  /** `group` if all replicas count it while they apply the log; `node` if one node does, before the log. */
  readonly keptBy: 'group' | 'node';
  /** The field of the option `quotas` from which the quota of one user follows, if there is one. */
  readonly setting?: string;
  /** Set if room becomes free by itself, so that a client retries. */
  readonly retryAfterMs?: number;
}

/** Every limit that a user can reach. `error.data.quota` has one of these names. */
export const LIMITS = {
  connections: { keptBy: 'node', setting: 'connections' },
  calls: { keptBy: 'node', setting: 'calls', retryAfterMs: 10 },
  commands: { keptBy: 'node', retryAfterMs: 10 },
  sessions: { keptBy: 'node', setting: 'sessions' },
  subscriptions: { keptBy: 'node', setting: 'subscriptions' },
  liveQueries: { keptBy: 'node', setting: 'subscriptions' },
  /** The subscriptions to the events of services. */
  serviceSubscriptions: { keptBy: 'node', setting: 'subscriptions' },
  keptBytes: { keptBy: 'node', setting: 'keptBytes', retryAfterMs: 100 },
  workMs: { keptBy: 'node', setting: 'workMs' },
  loggedBytes: { keptBy: 'node', setting: 'loggedBytes' },
  /** The size of one call, and of one request. */
  argumentBytes: { keptBy: 'node', setting: 'argumentBytes' },
  /** The running calls of one service, by clients or by the steps of workflows. */
  serviceCalls: { keptBy: 'node' },

  /** The entities and runs that the user has created. */
  entities: { keptBy: 'group', setting: 'entities' },
  /** Data on disk: entities, runs, index entries, and the rows of all tables. */
  storedBytes: { keptBy: 'group', setting: 'storedBytes' },
  /** Data in the heap: the fields of single machines, including the collections. */
  machineBytes: { keptBy: 'group', setting: 'storedBytes' },
  /** The user's part of the fields of one entity. */
  entityBytes: { keptBy: 'group' },
  /** The data that one command adds, with its events and its result. */
  commandBytes: { keptBy: 'group' },
  /** Idempotency keys with their results. The quota is half of the setting. */
  keyBytes: { keptBy: 'group', setting: 'storedBytes' },
  /** Pending messages, replies and dead letters. */
  messages: { keptBy: 'group', setting: 'messages' },
  /** Pending and failed timers. */
  timers: { keptBy: 'group', setting: 'timers' },
  /** The timers of one entity. */
  entityTimers: { keptBy: 'group' },
  /** The timers of all single machines. */
  machineTimers: { keptBy: 'group' },
  /** Timers that are due and wait, or have failed. Further timers of the user stay in their entities. */
  dueTimers: { keptBy: 'group' },
  /** The signals of one name that one run has not received yet. */
  signals: { keptBy: 'group' },
} as const satisfies Record<string, Limit>;

export type LimitName = keyof typeof LIMITS;

/** Room that a user shares with others. */
export interface SharedRoom {
  readonly limit: number;
  /** The use by all callers, including the user. */
  readonly used: number;
}

/** The request of a user for more of a limit. */
export interface Claim {
  readonly user: string;
  readonly name: LimitName;
  readonly held: number;
  readonly added: number;
  /** The most that this user may hold, however much is free. */
  readonly quota?: number | undefined;
  readonly shared?: SharedRoom | undefined;
  /** The multiple of its quota that the user may fill, 1 by default. Accepted work needs room to finish. */
  readonly overdraft?: number;
}

/** The reason why a claim is refused. */
export interface Excess {
  /** Whether the claim would also be refused if nothing else counted towards the limit. */
  readonly isTooLarge: boolean;
  /** Names the user, the limit and the next step. */
  readonly message: string;
  /** For `DecoraftError.data`. */
  readonly data: { readonly quota: LimitName; readonly retryAfterMs?: number };
}

/** Small, because the shares of all other users fall steeply with the free room. */
const MAX_SHARE_OVERDRAFT = 1.2;

/**
 * Returns how much of a shared room one user may hold. A user that is alone gets half. If each further user
 * got half of the rest, twenty users would leave a millionth. So the part shrinks as the room fills: twenty
 * greedy users leave a fifth, and a thousand leave 3%.
 */
function getShare({ limit, used }: SharedRoom, held: number): number {
  if (limit === Infinity) return Infinity;
  const free = limit - Math.max(0, used - held);
  if (free < 1) return 0;
  const freeFraction = free / limit;
  return Math.max(1, (free / 2) * freeFraction * freeFraction);
}

/** Returns the most that the user of a claim may hold now: its quota or its share, whichever is less. */
export function getCeiling({ held, overdraft = 1, quota = Infinity, shared }: Claim): number {
  const share = shared ? getShare(shared, held) : Infinity;
  return Math.min(overdraft * quota, Math.min(overdraft, MAX_SHARE_OVERDRAFT) * share);
}

/** The one rule for all limits. Returns `undefined` if the user may have what it claims. */
export function findExcess(claim: Claim): Excess | undefined {
  const { added, held, name, overdraft = 1, quota = Infinity, shared, user } = claim;
  if (held + added <= getCeiling(claim)) return undefined;
  const { retryAfterMs, setting }: Limit = LIMITS[name];
  const isTooLarge = added > getCeiling({ ...claim, held: 0, shared: shared && { ...shared, used: 0 } });
  const raise = `${isTooLarge ? '' : 'release some, or '}raise quotas.${setting} in startNode`;
  const problem =
    shared && held + added <= overdraft * quota
      ? `has used its share of all ${shared.limit} ${name}; release some`
      : `would exceed its quota of ${quota} ${name}; ${setting ? raise : 'retry later'}`;
  return {
    isTooLarge,
    message: `${JSON.stringify(user)} ${problem}`,
    data: { quota: name, ...(retryAfterMs && { retryAfterMs }) },
  };
}

/** Counts how much of one limit each user holds. A user that holds nothing takes no memory. */
export class Ledger {
  readonly #amounts = new Map<string, number>();
  #total = 0;

  /** The sum over all users. */
  get total(): number {
    return this.#total;
  }

  get(user: string): number {
    return this.#amounts.get(user) ?? 0;
  }

  /** Charges a user, or relieves it of at most what it holds. Returns the change. */
  add(user: string, amount: number): number {
    const before = this.get(user);
    const after = Math.max(0, before + amount);
    if (after > 0) this.#amounts.set(user, after);
    else this.#amounts.delete(user);
    this.#total += after - before;
    return after - before;
  }

  /** Lists the users with their amounts, in the order of their first charges. */
  entries(): Iterable<readonly [user: string, amount: number]> {
    return this.#amounts.entries();
  }
}
