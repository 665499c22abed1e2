/**
 * # Repeated faults
 *
 * Each fault takes the event loop for a whole time limit, and one in the log pauses the group. Three rules keep a
 * caller from causing one after another:
 *
 * 1. After its second fault, a culprit is refused before its call runs or enters the log: see `getCulprit`.
 * 2. After its third fault, a method gets a shorter time limit. That covers timers, messages and migrations, which
 *    cannot be refused, and callers that change their keys. The faults of users count together, but only shorten the
 *    limit of the users that have had one. A timer or message that exceeds only that limit gets another try: see
 *    `UserCall.hasFullLimit`.
 * 3. After ten faults, a trusted client must pause that method for a second after each further one.
 *
 * Every node reads the verdicts, so a new leader continues with the same counts. The faults of queries stay on their node.
 */
import { type CallIdentity, type Clock, createRefusal, type DecoraftError } from '../../base/index.js';
import { describeFault, type FailedCall, getCulprit } from '../../protocol/index.js';

const FAULTS_UNTIL_REFUSAL = 2;
/** Each further fault of the culprit doubles this time. */
const FIRST_REFUSAL_MS = 10_000;
const MAX_REFUSAL_MS = 600_000;
const FAULTS_UNTIL_SHORT_LIMIT = 3;
const SHORT_LIMIT_FRACTION = 1 / 10;
/** The watchdog cannot measure less. */
const MIN_LIMIT_MS = 30;
const FAULTS_UNTIL_PAUSE = 10;
const PAUSE_MS = 1_000;
/** The faults of a method or client are forgotten after this time without one. */
const MEMORY_MS = 60_000;
/** Longer than the longest refusal, so that a culprit does not start over after it. */
const CULPRIT_MEMORY_MS = 2 * MAX_REFUSAL_MS;
/** A call that has ended a process counts as this many faults of its culprit. */
const WEIGHT_OF_CRASH = 6;
const MAX_COUNTERS = 10_000;

interface Counter {
  readonly count: number;
  readonly last: FailedCall;
}

/** Counts faults by some name, and forgets a name after a time without one. */
class Counters {
  readonly #counters = new Map<string, Counter>();
  readonly #clock: Pick<Clock, 'now'>;
  readonly #memoryMs: number;

  constructor(clock: Pick<Clock, 'now'>, memoryMs: number) {
    this.#clock = clock;
    this.#memoryMs = memoryMs;
  }

  find(name: string): Counter | undefined {
    const counter = this.#counters.get(name);
    if (!counter || this.#clock.now() < counter.last.timeMs + this.#memoryMs) return counter;
    this.#counters.delete(name);
    return undefined;
  }

  add(name: string, last: FailedCall, weight = 1): void {
    const count = (this.find(name)?.count ?? 0) + weight;
    this.#counters.delete(name);
    this.#counters.set(name, { count, last });
    const [oldest = name] = this.#counters.keys();
    if (this.#counters.size > MAX_COUNTERS) this.#counters.delete(oldest);
  }

  clear(): void {
    this.#counters.clear();
  }
}

export class Quarantine {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #culprits: Counters;
  readonly #methods: Counters;
  readonly #clients: Counters;
  /** The methods that have ended a process of this node. */
  readonly #crashes: Counters;
  /** The time at which all counters are forgotten; 0 if they are. */
  #activeUntilMs = 0;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
    this.#culprits = new Counters(clock, CULPRIT_MEMORY_MS);
    this.#methods = new Counters(clock, MEMORY_MS);
    this.#clients = new Counters(clock, MEMORY_MS);
    this.#crashes = new Counters(clock, CULPRIT_MEMORY_MS);
  }

  /** Whether there were faults recently. If not, callers can skip all other methods. */
  get isActive(): boolean {
    if (this.#activeUntilMs !== 0 && this.#clock.now() >= this.#activeUntilMs) this.clear();
    return this.#activeUntilMs !== 0;
  }

  add(failed: FailedCall): void {
    const { cause, hasEndedProcess, method, timeMs, user } = failed;
    // A process may also have ended for another reason, such as `kill -9`.
    const isCertain = cause !== 'crash' || failed.index !== undefined || this.isRepeat(failed);
    this.#culprits.add(getCulprit(failed), failed, hasEndedProcess && isCertain ? WEIGHT_OF_CRASH : 1);
    // Otherwise honest calls that need more than the short limit would keep it in force forever.
    if (cause !== 'stack' && !failed.hadShortLimit) this.#methods.add(getLimitScope(failed), failed);
    if (user === undefined) this.#clients.add(getClient(failed, failed.session), failed);
    if (hasEndedProcess && cause === 'time') this.#crashes.add(method, failed);
    this.#activeUntilMs = Math.max(this.#activeUntilMs, timeMs + CULPRIT_MEMORY_MS);
  }

  /** Forgets all faults. New code deserves a new chance. */
  clear(): void {
    for (const counters of [this.#culprits, this.#methods, this.#clients, this.#crashes]) counters.clear();
    this.#activeUntilMs = 0;
  }

  /** Whether the culprit of this call has had a fault. */
  isRepeat(call: CallIdentity): boolean {
    return this.#culprits.find(getCulprit(call)) !== undefined;
  }

  /** See `LimitedRun.isSuspect`. */
  isSuspect(call: CallIdentity): boolean {
    return this.isRepeat(call) || this.#crashes.find(call.method) !== undefined;
  }

  getLimitMs(call: CallIdentity, usualMs: number): number {
    if (call.user !== undefined && !this.isRepeat(call)) return usualMs;
    if ((this.#methods.find(getLimitScope(call))?.count ?? 0) < FAULTS_UNTIL_SHORT_LIMIT) return usualMs;
    return Math.min(usualMs, Math.max(MIN_LIMIT_MS, Math.round(usualMs * SHORT_LIMIT_FRACTION)));
  }

  /**
   * Returns the error for a new call that must not run now. `data.hasEndedProcess` is true if the last fault
   * of its culprit has ended a process.
   */
  findRefusal(call: CallIdentity, session?: number): DecoraftError | undefined {
    const culprit = getCulprit(call);
    const own = this.#culprits.find(culprit);
    if (own && own.count >= FAULTS_UNTIL_REFUSAL) {
      const durationMs = Math.min(FIRST_REFUSAL_MS * 2 ** (own.count - FAULTS_UNTIL_REFUSAL), MAX_REFUSAL_MS);
      const subject = culprit.replace(/the arguments #\d+$/, 'these arguments');
      const details = own.last.hasEndedProcess ? { hasEndedProcess: true } : {};
      const refusal = this.#refuse(subject, own.last, durationMs, details);
      if (refusal) return refusal;
    }
    const client = call.user === undefined ? this.#clients.find(getClient(call, session)) : undefined;
    return client && client.count >= FAULTS_UNTIL_PAUSE
      ? this.#refuse(call.method, client.last, PAUSE_MS)
      : undefined;
  }

  #refuse(
    subject: string,
    last: FailedCall,
    durationMs: number,
    details?: object,
  ): DecoraftError | undefined {
    const { cause: resource, method, timeMs } = last;
    const retryAfterMs = Math.ceil(timeMs + durationMs - this.#clock.now());
    if (retryAfterMs <= 0) return undefined;
    const message = `calls of ${subject} are refused for ${Math.ceil(retryAfterMs / 1_000)} s, because earlier ones have failed: ${describeFault(method, last)}`;
    return createRefusal('ResourceExhausted', message, { method, resource, retryAfterMs, ...details });
  }
}

/** The faults of users must not shorten the time of trusted callers. */
const getLimitScope = (call: CallIdentity): string =>
  call.user === undefined ? call.method : `${call.method} of users`;

/** Queries have no session, so all trusted clients of a query count as one. */
const getClient = ({ method }: CallIdentity, session: number | undefined): string =>
  `${session ?? 0} ${method}`;
