/**
 * # Quotas
 *
 * A user is a principal without a role of the cluster. Each has one {@link Account} on a server, whatever
 * the number of its connections. The account counts four things:
 *
 * - Resources that the user holds. By the rule in `base/ledger.ts`, a request for too many is refused with
 *   `Overloaded`.
 * - Processor time that the server spends on the user. Above its quota, the user's requests wait. Only those that
 *   another node forwards are refused, with a time to retry.
 * - Bytes that the user adds to the Raft logs of the groups that this node leads, and so to their backups.
 *   Above its quota, the user's commands are refused, and the work that was accepted slows down.
 * - Lines in the server's log. Above its quota, they are dropped.
 *
 * Nodes, administrators and backends have no account, and users leave them a tenth of every shared limit.
 */
import {
  assertSynchronous,
  BACKEND_ROLE,
  type Clock,
  createChildLogger,
  createRefusal,
  findExcess,
  getAccountHolder,
  getErrorMessage,
  is,
  Ledger,
  type LimitName,
  LIMITS,
  type Logger,
  parseOptions,
  type Principal,
  type SharedRoom,
  sleep,
  type StoredQuotas,
  ThrottledLogger,
} from '../../base/index.js';
import { getCpuMs, type WorkStart, WorkTimer } from './work-timer.js';

/** The limits of one user on one node. Each is a positive integer, or Infinity. */
export interface Quotas extends StoredQuotas {
  /** Open connections, including those of HTTP while they carry a request. */
  readonly connections: number;
  /**
   * The encoded arguments of one call, and the number of values in them. A whole request may have twice this
   * size, and at least 1 MiB.
   */
  readonly argumentBytes: number;
  /** Running requests and streams. */
  readonly calls: number;
  /** Open sessions, per group. */
  readonly sessions: number;
  /** The longest timeout of a session. A longer one is shortened. */
  readonly sessionTimeoutMs: number;
  /** Subscriptions, per group; separately, live queries. Large parameters count as several. */
  readonly subscriptions: number;
  /** The results of live queries; separately, the unacknowledged replies and events of each group. */
  readonly keptBytes: number;
  /** Milliseconds of processor time per second that the node spends on the user, averaged over about five seconds. */
  readonly workMs: number;
  /** Bytes per hour that the node appends to the log for the user. An idle user may use them all at once. */
  readonly loggedBytes: number;
}

/**
 * Quotas that replace the defaults: for all users, or for each one. The function must be synchronous and
 * fast. If it returns `unlimited`, the principal is trusted like an administrator, but gains no permission.
 * A principal with the role `decoraft:backend` has quotas only if the function returns some for it.
 */
export type QuotasOption =
  | Partial<Quotas>
  | ((principal: Principal) => Partial<Quotas> | 'unlimited' | undefined);

export const DEFAULT_QUOTAS: Quotas = {
  connections: 64,
  argumentBytes: 64 << 10,
  calls: 512,
  sessions: 64,
  sessionTimeoutMs: 600_000,
  subscriptions: 2_000,
  keptBytes: 16 << 20,
  workMs: 100,
  loggedBytes: 12 << 20,
  entities: 10_000,
  storedBytes: 8 << 20,
  timers: 1_000,
  messages: 1_000,
};

/** Commands and other proposals of one user that are not applied yet. Its client retries further ones. */
const MAX_COMMANDS = 256;
/** Lines that one user can cause in the node's log per ten seconds. */
const MAX_LOG_LINES = 10;

/** Leaves room for a full batch of valid calls. */
const MIN_MESSAGE_BYTES = 1 << 20;

/** The limits of things that a user acquires and releases. */
export type Resource = Extract<
  LimitName,
  'calls' | 'commands' | 'connections' | 'keptBytes' | 'liveQueries' | 'sessions' | 'subscriptions'
>;

export interface AcquireOptions {
  /** The user's holdings that the account does not count, such as those in the replicated state. */
  readonly held?: number;
  /** The whole limit, including the reserve. */
  readonly shared?: SharedRoom | undefined;
}

/**
 * Returns the part of a shared limit that users may fill. The rest is the reserve of nodes and
 * administrators.
 */
export function withoutReserve(limit: number): number {
  return Math.max(1, Math.floor(limit * 0.9));
}

/** An idle user may work ahead of its quota by this time. */
const BURST_MS = 5_000;
/** Even then, it gets half of the event loop, in slices of half this time. Far below an election timeout. */
const SLICE_MS = 20;
/**
 * Longer work counts as this long: the process may have been suspended, and the user's connections must
 * survive.
 */
const MAX_WORK_MS = 1_500;
/** The longest delay that only a crowd causes. Below the timeout of a call, which may have paid for a pause. */
const MAX_CROWD_DELAY_MS = 4_000;
/** A delay of this length is logged. */
const NOTICEABLE_DELAY_MS = 1_000;

/** The period of `loggedBytes`. */
const LOG_PERIOD_MS = 3_600_000;
/** Requests that only finish earlier ones may exceed `loggedBytes` by the bytes of this time. */
const LOG_OVERDRAFT_MS = 120_000;
/** Above `loggedBytes`, each kind of {@link AcceptedWork} gets this part of the rate. Commands get the rest. */
const ACCEPTED_SHARE = 1 / 4;

/** The causes of log entries that cannot be refused, and therefore wait. */
export type AcceptedWork = 'acknowledgements' | 'steps' | 'turns';

/** The usage of one user. */
export class Account {
  /** The ID of the principal. */
  readonly id: string;
  /** For all lines that the user can cause. */
  readonly logger: ThrottledLogger;
  quotas = DEFAULT_QUOTAS;
  readonly #clock: Clock;
  readonly #shared: UserLoad;
  readonly #held = new Map<Resource, number>();
  /**
   * The times at which all work is paid for, at the two rates (the generic cell rate algorithm, ITU-T I.371).
   */
  #paidMs = -Infinity;
  #slicePaidMs = -Infinity;
  /** The time at which all logged bytes are paid for. */
  #logPaidMs = -Infinity;
  readonly #pausedUntilMs = { acknowledgements: -Infinity, steps: -Infinity, turns: -Infinity };
  /** Set during {@link measure}. */
  #workStart: WorkStart | undefined;
  #waiting: Promise<void> | undefined;
  #loggedDelayEndMs = -Infinity;

  constructor(id: string, clock: Clock, logger: Logger, shared: UserLoad) {
    this.id = id;
    this.#shared = shared;
    this.#clock = clock;
    this.logger = new ThrottledLogger(createChildLogger(logger, { principal: id }), clock, MAX_LOG_LINES);
  }

  /** The size of the largest request that the user may send. */
  get maxMessageBytes(): number {
    return Math.max(MIN_MESSAGE_BYTES, 2 * this.quotas.argumentBytes);
  }

  /** Whether a new account would be equal to this one. */
  get isIdle(): boolean {
    const paidMs = Math.max(this.#paidMs, this.#logPaidMs);
    return this.#held.size === 0 && this.logger.isIdle && paidMs <= this.#clock.monotonicMs();
  }

  /**
   * Counts a resource until {@link release}.
   *
   * @throws DecoraftError `Overloaded`, with the resource in `data.quota`; nothing is counted then.
   */
  acquire(resource: Resource, amount = 1, { held = 0, shared }: AcquireOptions = {}): void {
    const counted = this.getHeld(resource);
    this.check(resource, amount, { held: counted + held, shared });
    this.#held.set(resource, counted + amount);
  }

  getHeld(resource: Resource): number {
    return this.#held.get(resource) ?? 0;
  }

  release(resource: Resource, amount = 1): void {
    const left = this.getHeld(resource) - amount;
    if (left > 0) this.#held.set(resource, left);
    else this.#held.delete(resource);
  }

  /** Throws like {@link acquire}, but only considers the given amounts, and counts nothing. */
  check(name: Resource, added: number, { held = 0, shared }: AcquireOptions = {}): void {
    const quota = name === 'commands' ? MAX_COMMANDS : this.quotas[LIMITS[name].setting];
    const room = shared && { limit: withoutReserve(shared.limit), used: shared.used };
    const excess = findExcess({ user: this.id, name, held, added, quota, shared: room });
    if (!excess) return;
    if (excess.data.retryAfterMs === undefined)
      this.logger.log('warn', `refused a request: ${excess.message}`);
    throw createRefusal('Overloaded', excess.message, excess.data);
  }

  /** Counts bytes that were appended to a log. @param cause Absent for a request. */
  countLogged(bytes: number, cause?: AcceptedWork): void {
    const nowMs = this.#clock.monotonicMs();
    const costMs = (bytes * LOG_PERIOD_MS) / this.quotas.loggedBytes;
    this.#logPaidMs = Math.max(this.#logPaidMs, nowMs) + costMs;
    if (!cause || this.#logPaidMs - nowMs <= LOG_PERIOD_MS) return;
    // The pause depends only on these bytes, so a user's requests cannot starve its accepted work.
    this.#pausedUntilMs[cause] = Math.max(this.#pausedUntilMs[cause], nowMs) + costMs / ACCEPTED_SHARE;
    this.logger.log('warn', `slowing down the ${cause} of a user that ${this.#describeLogQuota()}`);
  }

  /** Returns the time until this kind of work may append its next entry; 0 if it may now. */
  getLogPauseMs(cause: AcceptedWork): number {
    return Math.max(0, Math.ceil(this.#pausedUntilMs[cause] - this.#clock.monotonicMs()));
  }

  /**
   * Checks that a request may append an entry, whatever its size: the next request waits for it.
   *
   * @throws DecoraftError `Overloaded`, with `retryAfterMs`.
   */
  checkLogged(mayOverdraw: boolean): void {
    const creditMs = LOG_PERIOD_MS + (mayOverdraw ? LOG_OVERDRAFT_MS : 0);
    const retryAfterMs = Math.ceil(this.#logPaidMs - creditMs - this.#clock.monotonicMs());
    if (retryAfterMs <= 0) return;
    const message = `${JSON.stringify(this.id)} ${this.#describeLogQuota()}, or retry in ${retryAfterMs} ms`;
    this.logger.log('warn', `refused a request: ${message}`);
    throw createRefusal('Overloaded', message, { quota: 'loggedBytes', retryAfterMs });
  }

  #describeLogQuota(): string {
    const quota = `${this.quotas.loggedBytes} loggedBytes per hour`;
    return `has used its quota of ${quota}; raise quotas.loggedBytes in startNode`;
  }

  /** Adds work that cannot be measured here, or that other nodes repeat. */
  spend(workMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    const countedMs = Math.min(workMs, MAX_WORK_MS);
    // The work has happened before now, and that time has paid for a part of it.
    const startMs = nowMs - countedMs;
    const fromMs = Math.max(this.#paidMs, startMs);
    const costMs = (countedMs * 1_000) / this.quotas.workMs;
    const inCrowdMs = Math.min(fromMs + costMs * this.#shared.price, nowMs + BURST_MS + MAX_CROWD_DELAY_MS);
    this.#paidMs = Math.max(fromMs + costMs, inCrowdMs);
    const sliceRate = Math.max(0.5, this.quotas.workMs / 1_000);
    this.#slicePaidMs = Math.max(this.#slicePaidMs, startMs) + countedMs / sliceRate;
  }

  /** Returns a function that spends the time from now until its call. */
  startWork(): () => void {
    const start = this.#shared.timer.start();
    return () => void this.#spendSince(start);
  }

  /** Adds work that has occupied the event loop until now. Returns the start of the next work. */
  #spendSince(start: WorkStart): WorkStart {
    const end = this.#shared.timer.start();
    const elapsedMs = Math.min(end.timeMs - start.timeMs, MAX_WORK_MS);
    const workMs = Math.min(getCpuMs(start, end), MAX_WORK_MS);
    this.#shared.add(this.id, workMs, elapsedMs, end.timeMs);
    this.spend(workMs);
    return end;
  }

  /** Runs synchronous work and spends its duration. Nested calls count once. */
  measure<Result>(work: () => Result): Result {
    if (this.#workStart) return work();
    this.#workStart = this.#shared.timer.start();
    try {
      return work();
    } finally {
      this.#spendMeasured();
      this.#workStart = undefined;
    }
  }

  /** Returns the time until the server may work for the user again; 0 if it may now. */
  getDelayMs(): number {
    this.#spendMeasured();
    const nowMs = this.#clock.monotonicMs();
    // A user that has hardly worked passes the busy ones.
    const sharedMs = this.#shared.paidMs - (this.#paidMs - nowMs > SLICE_MS ? 1 : 2) * SLICE_MS;
    const readyMs = Math.max(this.#paidMs - BURST_MS, this.#slicePaidMs - SLICE_MS, sharedMs);
    return Math.max(0, Math.ceil(readyMs - nowMs));
  }

  /**
   * Resolves after {@link getDelayMs}; `undefined` without a delay. Other work may come first, so call it
   * again.
   */
  whenReady(): Promise<void> | undefined {
    const delayMs = this.getDelayMs();
    if (delayMs === 0) return undefined;
    if (delayMs >= NOTICEABLE_DELAY_MS) this.#logDelay(delayMs);
    // Short, so that no timer outlasts a closed server for long.
    return (this.#waiting ??= sleep(this.#clock, Math.min(delayMs, 100)).then(
      () => (this.#waiting = undefined),
    ));
  }

  /** Logs each delay once, although the waiting requests check it again every 100 ms. */
  #logDelay(delayMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < this.#loggedDelayEndMs) return;
    this.#loggedDelayEndMs = nowMs + delayMs;
    this.logger.log(
      'warn',
      `a user waits ${delayMs} ms for its quota of ${this.quotas.workMs} workMs; raise quotas.workMs in startNode if its calls are honest`,
    );
  }

  #spendMeasured(): void {
    if (this.#workStart) this.#workStart = this.#spendSince(this.#workStart);
  }
}

/** The slices of many users add up, so together they leave the rest of the event loop to heartbeats and probes. */
const SHARED_RATE = 0.8;
const PRICE_PERIOD_MS = 1_000;
/** The price falls while the measured work of users takes less than this part of a period. */
const CALM = 0.2;
/** The price rises above this part. Sockets, replication and garbage take about as much time again. */
const CROWDED = 1 / 3;
/** One user counts with at most this part, so that neither a burst nor a raised quota makes a crowd. */
const MAX_SHARE = 0.125;
const RISE = 4;
const FALL = 1.25;
const MAX_PRICE = 32;

/** The work of all users of a server. Twenty users within their quotas would take all of its time. */
class UserLoad {
  readonly timer: WorkTimer;
  /** The time at which all measured work is paid for, at {@link SHARED_RATE}. */
  paidMs = -Infinity;
  /** Divides every quota of work. The busiest users reach theirs first, so the shares are max-min fair. */
  price = 1;
  #sinceMs: number;
  #workMs = new Ledger();

  constructor(clock: Clock) {
    this.timer = new WorkTimer(clock);
    this.#sinceMs = clock.monotonicMs();
  }

  /** Heartbeats need the event loop on a slow host too, so the shared rate counts the elapsed time. */
  add(user: string, workMs: number, elapsedMs: number, nowMs: number): void {
    this.paidMs = Math.max(this.paidMs, nowMs - elapsedMs) + elapsedMs / SHARED_RATE;
    this.#workMs.add(user, workMs);
    if (nowMs - this.#sinceMs >= PRICE_PERIOD_MS) this.#endPeriod(nowMs - this.#sinceMs);
  }

  #endPeriod(durationMs: number): void {
    let load = 0;
    for (const [, workMs] of this.#workMs.entries()) load += Math.min(workMs / durationMs, MAX_SHARE);
    if (load > CROWDED) this.price = Math.min(this.price * RISE, MAX_PRICE);
    else if (load < CALM) this.price = Math.max(this.price / FALL ** (durationMs / PRICE_PERIOD_MS), 1);
    this.#workMs = new Ledger();
    this.#sinceMs += durationMs;
  }
}

/** The accounts of one server. */
export class Accounts {
  readonly #accounts = new Map<string, Account>();
  readonly #shared: UserLoad;
  readonly #getQuotas: (principal: Principal) => Quotas | 'unlimited';
  readonly #clock: Clock;
  readonly #logger: Logger;

  /** @throws DecoraftError `InvalidArgument` */
  constructor(option: QuotasOption | undefined, clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
    this.#shared = new UserLoad(clock);
    if (typeof option === 'function') {
      this.#getQuotas = (principal) => this.#callOption(option, principal);
    } else {
      const quotas = resolveQuotas(option);
      this.#getQuotas = (principal) => (isBackend(principal) ? 'unlimited' : quotas);
    }
  }

  /** Returns `undefined` for a principal without quotas. Never throws. */
  get(principal: Principal): Account | undefined {
    const quotas = principal.roles.includes('decoraft:admin') ? 'unlimited' : this.#getQuotas(principal);
    if (quotas === 'unlimited') return undefined;
    const { id } = principal;
    let account = this.#accounts.get(id);
    if (!account)
      this.#accounts.set(id, (account = new Account(id, this.#clock, this.#logger, this.#shared)));
    account.quotas = quotas;
    return account;
  }

  /** Must be called regularly. */
  removeIdle(): void {
    for (const [id, account] of this.#accounts) if (account.isIdle) this.#accounts.delete(id);
  }

  #callOption(option: Extract<QuotasOption, Function>, principal: Principal): Quotas | 'unlimited' {
    try {
      const given = assertSynchronous(option({ id: getAccountHolder(principal.id), roles: principal.roles }));
      if (given === undefined && isBackend(principal)) return 'unlimited';
      return given === 'unlimited' ? given : resolveQuotas(given);
    } catch (thrown) {
      this.#logger.log('error', `quotas() failed, so the defaults apply: ${getErrorMessage(thrown)}`);
      return isBackend(principal) ? 'unlimited' : DEFAULT_QUOTAS;
    }
  }
}

const isBackend = ({ roles }: Principal): boolean => roles.includes(BACKEND_ROLE);

const QUOTAS = is.numbers(
  DEFAULT_QUOTAS,
  is.either(
    'an integer of at least 1, or Infinity',
    is.integer(1),
    is.matching('Infinity', (value) => value === Infinity),
  ),
);

function resolveQuotas(given: unknown = {}): Quotas {
  return parseOptions('quotas', QUOTAS, given);
}
