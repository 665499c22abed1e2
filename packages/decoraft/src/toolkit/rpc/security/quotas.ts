/**
 * # Quotas
 *
 * A user is a principal without a role of the cluster. Each has one {@link Account} on a server, whatever
 * the number of its connections. The account counts four things:
 *
 * - Resources that the user holds. By the rule in `base/ledger.ts`, a request for too many is refused with
 *   `Overloaded`.
 * - Time that the `WorkScheduler` cannot share: the user's work in the log, which every replica repeats in order; its
 *   bytes on the network; and its overruns, if a lighter caller has had to wait for them. Above its quota, the user's
 *   requests wait. Only those that another node forwards are refused, with a time to retry.
 * - Bytes that the user adds to the Raft logs of the groups that this node leads, and so to their backups.
 *   Above its quota, the user's commands are refused, and the work that was accepted slows down.
 * - Lines in the server's log. Above its quota, they are dropped.
 *
 * The visitors from one address have an account too. `../visitors/` limits all of them together, and
 * `room.ts` limits the memory of all accounts together.
 *
 * Nodes, administrators and backends have no account, and users leave them a tenth of every shared limit.
 */
import {
  assertSynchronous,
  BACKEND_ROLE,
  captureContext,
  type Clock,
  createChildLogger,
  createRefusal,
  findExcess,
  getErrorMessage,
  is,
  isVisitor,
  type LimitName,
  LIMITS,
  type Logger,
  parseOptions,
  type Principal,
  type SharedRoom,
  sleep,
  type StoredQuotas,
  ThrottledLogger,
  toHolder,
} from '../../base/index.js';
import { defaultLimits, type RpcLimits } from '../limits.js';
import type { Overrun } from '../overruns.js';
import { VisitorRoom } from '../visitors/room.js';
import { PAUSE_CHECK_MS, type WorkScheduler } from '../work-scheduler.js';
import { createUserMemory, Holder, type Room } from './room.js';

/**
 * The option `quotas`: the limits of one user. Each is a positive integer, or `Infinity`. `entities`, `storedBytes`
 * and `timers` have their lowest defaults here: unless you set them, they grow with the free space.
 */
export interface Quotas extends StoredQuotas {
  /** Open connections to one node. With HTTP, tokens and running requests count. */
  readonly connections: number;
  /**
   * The encoded arguments of one call or the body of an HTTP request, and the number of values in them. A whole
   * request may have twice this size, and at least 1 MiB.
   */
  readonly argumentBytes: number;
  /** Running requests and streams on one node. A cancelled call counts while its method still runs. */
  readonly calls: number;
  /** Open sessions, per group. Further brief sessions are not refused: the least recently used ones end. */
  readonly sessions: number;
  /** The longest timeout of a session. A longer one is shortened. A brief session may be idle for four times as long. */
  readonly sessionTimeoutMs: number;
  /**
   * Subscriptions, per group; separately, live queries on one node. For both, large parameters count as several.
   * Separately, subscriptions to the services of one node.
   */
  readonly subscriptions: number;
  /** Decoded arguments, HTTP bodies and the results of live queries; separately, the unacknowledged replies and events of each group. */
  readonly keptBytes: number;
  /**
   * Milliseconds per second, averaged over about five seconds, for the user's commands, timers and messages, and for
   * its traffic. Any other call only counts with its time above 10 ms, and only if a caller with less usage has
   * waited for it.
   */
  readonly workMs: number;
  /**
   * Bytes per hour that the node appends to the log for the user, even for refused commands. An idle user may use
   * them all at once.
   */
  readonly loggedBytes: number;
}

/**
 * Quotas that replace the defaults: for all users, or for each one. The function must be synchronous and
 * fast. If it returns `unlimited`, the principal is trusted like an administrator, but gains no permission.
 * A principal with the role `decoraft:backend` has quotas only if the function returns some for it. For the
 * visitors from one address, it receives the ID `decoraft:visitor:ADDRESS`, and `unlimited` means the defaults.
 */
export type QuotasOption =
  | Partial<Quotas>
  | ((principal: Principal) => Partial<Quotas> | 'unlimited' | undefined);

/** For `entities`, `storedBytes` and `timers`, these are the lowest defaults: they grow with the free room. */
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

/** The quotas of an account. Each group has its own defaults for those that are missing. */
export type AccountQuotas = Omit<Quotas, GrowingQuota> & {
  readonly [Name in GrowingQuota]: number | undefined;
};

type GrowingQuota = 'entities' | 'storedBytes' | 'timers';

const ACCOUNT_DEFAULTS: AccountQuotas = {
  ...DEFAULT_QUOTAS,
  entities: undefined,
  storedBytes: undefined,
  timers: undefined,
};

/** Commands and other proposals of one user that are not applied yet. Its client retries further ones. */
const MAX_COMMANDS = 256;
/** Lines that one user can cause in the node's log per ten seconds. */
const MAX_LOG_LINES = 10;

/**
 * An evicted user only gets memory that is free, until none was refused for this time. Its client returns at once, and
 * would otherwise evict the next user, whose client does the same.
 */
const EVICTED_MS = 60_000;

/** Leaves room for a full batch of valid calls. */
const MIN_MESSAGE_BYTES = 1 << 20;
/** Each of thousands of connections may hold one incomplete message. */
const MIN_VISITOR_MESSAGE_BYTES = 64 << 10;

/** The limits of things that a user acquires and releases. */
export type Resource = Extract<
  LimitName,
  | 'calls'
  | 'commands'
  | 'connections'
  | 'keptBytes'
  | 'liveQueries'
  | 'serviceSubscriptions'
  | 'sessions'
  | 'subscriptions'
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
/**
 * Longer work counts as this long: the process may have been suspended, and the user's connections must
 * survive.
 */
const MAX_WORK_MS = 1_500;
/** For one second per minute, longer work counts as this long: it may have met a garbage collection, or cold code. */
const EXCUSED_WORK_MS = 100;
const EXCUSE_MS = 1_000;
const EXCUSE_PERIOD_MS = 60_000;
/** Reading the processor time is a system call. So a reading serves for this long, and shorter work needs none. */
const CPU_RESOLUTION_MS = 5;
/** Work counts for at least this part of the elapsed time. A tenth of a core may be all that a starved process gets. */
const MIN_ELAPSED_SHARE = 1 / 3;
/** An estimate of work that the scheduler does not see: sockets, TLS and garbage. */
const BYTE_WORK_MS = 10 / (1 << 20);
/** The kind of work for the scheduler. */
const REQUESTS = 'requests of users';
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

/** Work that a quota pays for over time (the generic cell rate algorithm, ITU-T I.371). */
class WorkDebt {
  #paidMs = -Infinity;
  #excusedAtMs = -Infinity;

  /** The time from which a new debt would be equal to this one. */
  get endMs(): number {
    return Math.max(this.#paidMs, this.#excusedAtMs + EXCUSE_PERIOD_MS);
  }

  add(workMs: number, quotas: AccountQuotas, nowMs: number): void {
    const countedMs = Math.min(workMs, MAX_WORK_MS);
    // The work has happened before now, and that time has paid for a part of it.
    this.#paidMs = Math.max(this.#paidMs, nowMs - countedMs) + (countedMs * 1_000) / quotas.workMs;
  }

  addMeasured(workMs: number, quotas: AccountQuotas, nowMs: number): void {
    if (workMs > EXCUSED_WORK_MS && nowMs >= this.#excusedAtMs + EXCUSE_PERIOD_MS) this.#excusedAtMs = nowMs;
    const isExcused = nowMs < this.#excusedAtMs + EXCUSE_MS;
    this.add(isExcused ? Math.min(workMs, EXCUSED_WORK_MS) : workMs, quotas, nowMs);
  }

  getDelayMs(nowMs: number): number {
    return Math.max(0, Math.ceil(this.#paidMs - BURST_MS - nowMs));
  }
}

/** Shared by all accounts of a server. */
interface AccountScope {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly scheduler: WorkScheduler;
  readonly memory: Room;
  readonly visitors: VisitorRoom;
  /** All visitors share the lines of one user. */
  readonly visitorLogger: ThrottledLogger;
  /** Returns a recent reading of the processor time. */
  readonly readCpuMs: (nowMs: number) => number;
}

/** The usage of one user. */
export class Account {
  /** The ID of the principal. */
  readonly id: string;
  /** For all lines that the user can cause. */
  readonly logger: ThrottledLogger;
  /** Counts all bytes that the user makes this node hold. @internal */
  readonly holder: Holder;
  quotas = ACCOUNT_DEFAULTS;
  /** Set for a visitor. */
  readonly #visitors: VisitorRoom | undefined;
  readonly #clock: Clock;
  readonly #scope: AccountScope;
  readonly #held = new Map<Resource, number>();
  readonly #debt = new WorkDebt();
  /** For work that others may have caused, such as the later runs of live queries. Each only delays its kind. */
  readonly #backgroundDebts = new Map<Overrun['kind'], WorkDebt>();
  /** The time at which all logged bytes are paid for. */
  #logPaidMs = -Infinity;
  readonly #pausedUntilMs = { acknowledgements: -Infinity, steps: -Infinity, turns: -Infinity };
  #waiting: Promise<void> | undefined;
  #loggedDelayEndMs = -Infinity;
  #mayEvictFromMs = -Infinity;

  constructor(id: string, scope: AccountScope) {
    const { clock, logger } = scope;
    this.id = id;
    this.#scope = scope;
    this.#clock = clock;
    this.#visitors = isVisitor(id) ? scope.visitors : undefined;
    const rooms = this.#visitors ? [this.#visitors.memory, scope.memory] : [scope.memory];
    this.holder = new Holder(rooms, {
      onEvicted: (heldBytes) => this.#noteEviction(heldBytes),
      onRefused: () => {
        if (!this.holder.mayEvict) this.#mayEvictFromMs = clock.monotonicMs() + EVICTED_MS;
      },
      mayEvict: () => clock.monotonicMs() >= this.#mayEvictFromMs,
    });
    this.logger = this.isVisitor
      ? scope.visitorLogger
      : new ThrottledLogger(createChildLogger(logger, { principal: id }), clock, MAX_LOG_LINES);
  }

  get isVisitor(): boolean {
    return this.#visitors !== undefined;
  }

  /** The size of the largest request that the user may send. */
  get maxMessageBytes(): number {
    const { argumentBytes } = this.quotas;
    if (this.isVisitor) return Math.max(MIN_VISITOR_MESSAGE_BYTES, argumentBytes);
    return Math.max(MIN_MESSAGE_BYTES, 2 * argumentBytes);
  }

  /** Whether a new account would be equal to this one. */
  get isIdle(): boolean {
    const debts = [this.#debt, ...this.#backgroundDebts.values()];
    const paidMs = Math.max(this.#logPaidMs, this.#mayEvictFromMs, ...debts.map(({ endMs }) => endMs));
    const isLogIdle = this.isVisitor || this.logger.isIdle;
    return this.#held.size === 0 && this.holder.isEmpty && isLogIdle && paidMs <= this.#clock.monotonicMs();
  }

  /**
   * Counts a resource until {@link release}.
   *
   * @throws DecoraftError `Overloaded`, with the resource in `data.quota`; nothing is counted then.
   */
  acquire(resource: Resource, amount = 1, { held = 0, shared }: AcquireOptions = {}): void {
    const counted = this.getHeld(resource);
    this.check(resource, amount, { held: counted + held, shared });
    this.#visitors?.counts.get(resource)?.makeRoom(this.holder, amount);
    this.#setHeld(resource, counted + amount);
  }

  /** Counts a resource that cannot be refused, until {@link release}. */
  add(resource: Resource): void {
    this.#setHeld(resource, this.getHeld(resource) + 1);
  }

  getHeld(resource: Resource): number {
    return this.#held.get(resource) ?? 0;
  }

  release(resource: Resource, amount = 1): void {
    this.#setHeld(resource, Math.max(0, this.getHeld(resource) - amount));
  }

  #setHeld(resource: Resource, amount: number): void {
    this.#visitors?.counts.get(resource)?.count(this.holder, amount);
    if (amount > 0) this.#held.set(resource, amount);
    else this.#held.delete(resource);
  }

  /** Throws like {@link acquire}, but only considers the given amounts, and counts nothing. */
  check(name: Resource, added: number, { held = 0, shared }: AcquireOptions = {}): void {
    const quota = name === 'commands' ? MAX_COMMANDS : this.quotas[LIMITS[name].setting];
    const room = shared && { limit: withoutReserve(shared.limit), used: shared.used };
    const excess = findExcess({ user: this.id, name, held, added, quota, shared: room });
    if (!excess) return;
    if (this.#visitors) this.#visitors.addressRefusalCount += 1;
    if (excess.data.retryAfterMs === undefined)
      this.logger.log('warn', `refused a request: ${excess.message}`);
    throw createRefusal('Overloaded', excess.message, excess.data);
  }

  #noteEviction(heldBytes: number): void {
    // Visitors have a metric instead.
    if (this.isVisitor) return;
    this.#mayEvictFromMs = this.#clock.monotonicMs() + EVICTED_MS;
    const problem = `users hold all ${this.#scope.memory.limit} bytes that this node has for them`;
    const message = `closing the user that holds the most memory, because ${problem}; if it is honest, raise the heap limit`;
    this.logger.log('warn', message, { heldBytes });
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

  /** Adds an estimate of work that cannot be measured here. */
  spend(workMs: number): void {
    this.#debt.add(workMs, this.quotas, this.#clock.monotonicMs());
  }

  /** Adds the size of a request or of a result. */
  spendBytes(bytes: number): void {
    const workMs = bytes * BYTE_WORK_MS;
    this.spend(workMs);
    if (this.isVisitor) this.#scope.scheduler.charge(REQUESTS, this.id, workMs);
  }

  /**
   * Begins work for the log. Returns a function that spends the processor time until its call. On an overloaded host,
   * the process is suspended for most of the elapsed time, and no user has caused that.
   */
  startWork(): () => void {
    const { clock, readCpuMs } = this.#scope;
    const startMs = clock.monotonicMs();
    const startCpuMs = readCpuMs(startMs);
    return () => {
      const nowMs = clock.monotonicMs();
      const elapsedMs = nowMs - startMs;
      const cpuMs = elapsedMs < CPU_RESOLUTION_MS ? elapsedMs : readCpuMs(nowMs) - startCpuMs;
      // The processor time includes other threads.
      const ownMs = Math.min(elapsedMs, cpuMs);
      this.#debt.addMeasured(Math.max(ownMs, elapsedMs * MIN_ELAPSED_SHARE), this.quotas, nowMs);
    };
  }

  /** Spends work that has delayed another caller. */
  spendOverrun({ durationMs, kind }: Overrun): void {
    const nowMs = this.#clock.monotonicMs();
    if (kind === undefined) return this.#debt.addMeasured(durationMs, this.quotas, nowMs);
    const debt = this.#backgroundDebts.get(kind) ?? new WorkDebt();
    this.#backgroundDebts.set(kind, debt);
    debt.addMeasured(durationMs, this.quotas, nowMs);
    const delayMs = debt.getDelayMs(nowMs);
    this.#scope.scheduler.pause(kind, this.id, delayMs);
    this.#logDelay(delayMs, kind);
  }

  /** Runs synchronous work that the user has requested. An overrun may delay its later requests. */
  measure<Result>(work: () => Result): Result {
    return this.#scope.scheduler.runRequested(this.id, work);
  }

  /** Like {@link measure}, but in the user's next turn, which may be now. So it may throw or reject. */
  runInTurn<Result>(work: () => Result | Promise<Result>): Result | Promise<Result> {
    const runInContext = captureContext();
    return this.#scope.scheduler.run(REQUESTS, this.id, () => runInContext(() => this.measure(work)));
  }

  /** Like {@link runInTurn}, and also waits for the quota. */
  runWhenReady<Result>(work: () => Result): Result | Promise<Result> {
    return this.runInTurn(() => this.whenReady()?.then(() => this.runWhenReady(work)) ?? work());
  }

  /** Returns the time until the server may work for the user again; 0 if it may now. */
  getDelayMs(): number {
    return this.#debt.getDelayMs(this.#clock.monotonicMs());
  }

  /**
   * Resolves after {@link getDelayMs}; `undefined` without a delay. Other work may come first, so call it
   * again.
   */
  whenReady(): Promise<void> | undefined {
    const delayMs = this.getDelayMs();
    if (delayMs === 0) return undefined;
    this.#logDelay(delayMs, REQUESTS);
    return (this.#waiting ??= sleep(this.#clock, Math.min(delayMs, PAUSE_CHECK_MS)).then(
      () => (this.#waiting = undefined),
    ));
  }

  /** Logs each delay once, although the waiting requests check it again every 100 ms. */
  #logDelay(delayMs: number, kind: Overrun['kind']): void {
    const nowMs = this.#clock.monotonicMs();
    if (delayMs < NOTICEABLE_DELAY_MS || nowMs < this.#loggedDelayEndMs) return;
    this.#loggedDelayEndMs = nowMs + delayMs;
    this.logger.log(
      'warn',
      `a user waits ${delayMs} ms, because its commands, traffic or slow calls exceed its quota of ${this.quotas.workMs} workMs; make its slowest calls cheaper, or raise quotas.workMs in startNode`,
      { kind },
    );
  }
}

/** The accounts of one server. */
export class Accounts {
  /** Counts the bytes of all accounts, and of the connections that are not identified yet. */
  readonly memory: Room;
  readonly visitors: VisitorRoom;
  readonly #accounts = new Map<string, Account>();
  readonly #scope: AccountScope;
  readonly #getQuotas: (principal: Principal) => AccountQuotas | 'unlimited';

  /** @throws DecoraftError `InvalidArgument` */
  constructor(
    option: QuotasOption | undefined,
    clock: Clock,
    logger: Logger,
    scheduler: WorkScheduler,
    limits: RpcLimits = defaultLimits,
  ) {
    this.memory = createUserMemory(limits.maxUserHeapBytes);
    this.visitors = new VisitorRoom(limits);
    const { memory, visitors } = this;
    const visitorLogger = new ThrottledLogger(logger, clock, MAX_LOG_LINES);
    this.#scope = {
      clock,
      logger,
      scheduler,
      memory,
      visitors,
      visitorLogger,
      readCpuMs: createCpuReader(clock),
    };
    scheduler.overruns.onWaitedFor = (overrun) => {
      if (typeof overrun.source === 'string') this.#accounts.get(overrun.source)?.spendOverrun(overrun);
    };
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
    if (!account) this.#accounts.set(id, (account = new Account(id, this.#scope)));
    account.quotas = quotas;
    return account;
  }

  /** Must be called regularly. */
  removeIdle(): void {
    for (const [id, account] of this.#accounts) if (account.isIdle) this.#accounts.delete(id);
  }

  #callOption(option: Extract<QuotasOption, Function>, principal: Principal): AccountQuotas | 'unlimited' {
    try {
      const given = assertSynchronous(option(toHolder(principal)));
      if (given === undefined && isBackend(principal)) return 'unlimited';
      if (given !== 'unlimited') return resolveQuotas(given);
      // A function that was written for users must not lift the limits of all strangers.
      return isVisitor(principal.id) ? ACCOUNT_DEFAULTS : given;
    } catch (thrown) {
      this.#scope.logger.log('error', `quotas() failed, so the defaults apply: ${getErrorMessage(thrown)}`);
      return isBackend(principal) ? 'unlimited' : ACCOUNT_DEFAULTS;
    }
  }
}

function createCpuReader(clock: Clock): (nowMs: number) => number {
  let readAtMs = -Infinity;
  let cpuMs = 0;
  return (nowMs) => {
    if (nowMs - readAtMs < CPU_RESOLUTION_MS) return cpuMs;
    readAtMs = nowMs;
    cpuMs = clock.cpuMs?.() ?? nowMs;
    return cpuMs;
  };
}

const isBackend = (principal: Principal): boolean => toHolder(principal).roles.includes(BACKEND_ROLE);

const QUOTAS = is.numbers(
  DEFAULT_QUOTAS,
  is.either(
    'an integer of at least 1, or Infinity',
    is.integer(1),
    is.matching('Infinity', (value) => value === Infinity),
  ),
);

function resolveQuotas(given: unknown = {}): AccountQuotas {
  const quotas = parseOptions('quotas', QUOTAS, given);
  const { entities, storedBytes, timers } = given as Partial<Quotas>;
  return { ...quotas, entities, storedBytes, timers };
}
