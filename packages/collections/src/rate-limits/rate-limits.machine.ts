import { cmd, DecoraftError, qry, StateMachine } from 'decoraft';
import { checkInteger, checkKey } from '../support/checks.js';
import { ExpiryIndex } from '../support/entry-ends.js';
import { getFirst } from '../support/removal.js';

/** A sliding window counts in this many slots, so that its memory does not depend on the limit. */
const SLOTS = 32;
const MAX_PERIOD_MS = 1e12;
/** Every limiter may have this many keys, even if others have filled the machine. */
const KEYS_PER_LIMITER = 250_000;
/** Number of keys at which the machine is full. */
const MAX_KEYS = 1_000_000;
/** `RateLimiter` starts its keys with its name and window, as JSON. */
const LIMITER = /^\["(?:[^"\\]|\\.)*",\d+\]/;

export interface RatePolicy {
  readonly algorithm: 'sliding-window' | 'token-bucket';
  readonly limit: number;
  readonly windowMs: number;
}

/** Response to `take`. */
export interface RateGrant {
  /** Number of permits taken; 0 if the request is refused. */
  readonly granted: number;
  readonly remaining: number;
  /** Milliseconds until a refused request could succeed; otherwise 0. */
  readonly retryAfterMs: number;
}

interface Usage {
  /** Sliding window: permits in use, by the log time at which they become free. */
  readonly slots: { readonly freeAtMs: number; readonly count: number }[];
  /**
   * Token bucket: missing tokens at `updatedAtMs`, multiplied by the window so that they are integers. A
   * bigint if that product can exceed 2^53.
   */
  debt: number | bigint;
  updatedAtMs: number;
  /** Log time until which all requests are refused. */
  blockedUntilMs: number;
  /** Log time from which the key equals an unused one. */
  expiresAtMs: number;
}

/**
 * Rate limits in log time. Above 1,000,000 active keys, only limiters with fewer than 250,000 can add more.
 * Needs no timers: each new key deletes expired ones.
 *
 * On the nodes: `machines: { limits: new RateLimits() }`. In a client:
 * `new RateLimiter(cluster, 'limits', …)`.
 */
export class RateLimits extends StateMachine {
  /** Callers choose key and policy, so the token of a user is not enough. */
  static override readonly roles: readonly string[] = ['decoraft:backend'];

  /** Every command checks its conditions before its first visible change. */
  protected static readonly $withoutRollback = true;
  protected static readonly $commandsThatClaim = ['take', 'block'];
  static override readonly commandsThatAddData: readonly string[] = [];

  private readonly usages = new Map<string, Usage>();
  readonly #expiries = new ExpiryIndex();
  readonly #keyCounts = new Map<string, number>();

  protected $shallowCollections(): Iterable<object> {
    return [this.usages];
  }

  protected $rebuildIndexes(): void {
    this.#expiries.reset(Array.from(this.usages, ([key, { expiresAtMs }]) => [key, expiresAtMs]));
    this.#keyCounts.clear();
    for (const key of this.usages.keys()) this.count(key, 1);
  }

  /**
   * Takes `cost` permits or none, and up to `extra` more. Extra permits are at most half of the remaining
   * ones.
   *
   * @throws DecoraftError `Overloaded` if there is no room for a new key; `InvalidArgument`
   */
  @cmd take(key: string, policy: RatePolicy, cost: number, extra: number): RateGrant {
    const { algorithm, limit, windowMs } = policy;
    checkKey(key);
    checkInteger('cost', cost, 1);
    checkInteger('extra', extra);
    checkInteger('limit', limit, cost);
    checkPeriod('windowMs', windowMs);
    const { time } = this.context;
    const usage = this.replace(key) ?? this.add(key);
    if (usage.blockedUntilMs > time) return refuse(0, usage.blockedUntilMs - time);
    // Keeps the key longer than necessary, so that the index changes only once per window.
    if (usage.expiresAtMs <= time + 2 * windowMs) this.keep(key, usage, time + 3 * windowMs);
    if (algorithm !== 'token-bucket') return takeFromWindow(usage, policy, time, cost, extra);
    return (this.isLargeBucket(policy) ? takeFromLargeBucket : takeFromBucket)(
      usage,
      policy,
      time,
      cost,
      extra,
    );
  }

  /** Returns the number of free permits. A command, because queries have no clock. */
  @cmd countFree(key: string, policy: RatePolicy): number {
    const { time } = this.context;
    const usage = this.usages.get(key);
    if (!usage) return policy.limit;
    if (usage.blockedUntilMs > time) return 0;
    if (this.isLargeBucket(policy)) return countFreeInLargeBucket(getLargeDebt(usage, policy, time), policy);
    const used =
      policy.algorithm === 'token-bucket'
        ? Math.ceil(getDebt(usage, policy, time) / policy.windowMs)
        : usage.slots.reduce((sum, { count, freeAtMs }) => (freeAtMs > time ? sum + count : sum), 0);
    return Math.max(0, policy.limit - used);
  }

  /** Refuses all requests for a key during `durationMs`. Throws like `take`. */
  @cmd block(key: string, durationMs: number): void {
    checkKey(key);
    checkPeriod('durationMs', durationMs);
    const usage = this.replace(key) ?? this.add(key);
    usage.blockedUntilMs = this.context.time + durationMs;
    if (usage.expiresAtMs < usage.blockedUntilMs) this.keep(key, usage, usage.blockedUntilMs);
  }

  /** Frees all permits of a key, and ends its block. */
  @cmd reset(key: string): void {
    this.#expiries.delete(key, this.usages.get(key)?.expiresAtMs ?? 0);
    if (this.usages.delete(key)) this.count(key, -1);
  }

  /** Returns the number of stored keys. */
  @qry size(): number {
    return this.usages.size;
  }

  private isLargeBucket({ algorithm, limit, windowMs }: RatePolicy): boolean {
    return algorithm === 'token-bucket' && limit * windowMs > Number.MAX_SAFE_INTEGER;
  }

  private count(key: string, change: number): void {
    const limiter = getLimiter(key);
    const count = (this.#keyCounts.get(limiter) ?? 0) + change;
    if (count === 0) this.#keyCounts.delete(limiter);
    else this.#keyCounts.set(limiter, count);
  }

  private keep(key: string, usage: Usage, untilMs: number): void {
    this.#expiries.delete(key, usage.expiresAtMs);
    usage.expiresAtMs = Math.ceil(untilMs);
    this.#expiries.add(key, usage.expiresAtMs);
  }

  /** Returns a copy to change, so that a snapshot can still read the original. */
  private replace(key: string): Usage | undefined {
    const usage = this.usages.get(key);
    if (!usage) return undefined;
    // A spread is slow for fields that hold large numbers.
    const { blockedUntilMs, debt, expiresAtMs, slots, updatedAtMs } = usage;
    const copy = { slots: slots.slice(), debt, updatedAtMs, blockedUntilMs, expiresAtMs };
    this.usages.set(key, copy);
    return copy;
  }

  private add(key: string): Usage {
    for (const expired of getFirst(this.#expiries.through(this.context.time), 8)) this.reset(expired);
    if (this.usages.size >= MAX_KEYS) this.checkRoom(getLimiter(key));
    const usage = { slots: [], debt: 0, updatedAtMs: 0, blockedUntilMs: 0, expiresAtMs: 0 };
    this.usages.set(key, usage);
    this.count(key, 1);
    return usage;
  }

  private checkRoom(limiter: string): void {
    const count = this.#keyCounts.get(limiter) ?? 0;
    const hasExpiredKeys = this.#expiries.after(0) <= this.context.time;
    if (count < KEYS_PER_LIMITER || hasExpiredKeys) return;
    const message = `rate limiter ${limiter} has ${count} of ${this.usages.size} active keys; use a shorter window`;
    throw new DecoraftError('Overloaded', message);
  }
}

function getLimiter(key: string): string {
  return LIMITER.exec(key)?.[0] ?? '';
}

function checkPeriod(name: string, periodMs: number): void {
  checkInteger(name, periodMs, 1);
  if (periodMs <= MAX_PERIOD_MS) return;
  throw new DecoraftError('InvalidArgument', `${name} must be at most ${MAX_PERIOD_MS}, got ${periodMs}`);
}

function getDebt({ debt, updatedAtMs }: Usage, { limit, windowMs }: RatePolicy, nowMs: number): number {
  return Math.max(0, Math.min(Number(debt), limit * windowMs) - (nowMs - updatedAtMs) * limit);
}

function grant(free: number, cost: number, extra: number): RateGrant {
  const granted = cost + Math.min(extra, Math.floor((free - cost) / 2));
  return { granted, remaining: free - granted, retryAfterMs: 0 };
}

function refuse(free: number, waitMs: number): RateGrant {
  return { granted: 0, remaining: Math.max(0, free), retryAfterMs: Math.ceil(waitMs) };
}

function takeFromBucket(
  usage: Usage,
  policy: RatePolicy,
  nowMs: number,
  cost: number,
  extra: number,
): RateGrant {
  const { limit, windowMs } = policy;
  const debt = (usage.debt = getDebt(usage, policy, nowMs));
  usage.updatedAtMs = nowMs;
  const free = limit - Math.ceil(debt / windowMs);
  if (free < cost) return refuse(free, (debt - (limit - cost) * windowMs) / limit);
  const result = grant(free, cost, extra);
  usage.debt = debt + result.granted * windowMs;
  return result;
}

function getLargeDebt({ debt, updatedAtMs }: Usage, { limit, windowMs }: RatePolicy, nowMs: number): bigint {
  const stored = typeof debt === 'bigint' ? debt : BigInt(Math.ceil(debt));
  const capacity = BigInt(limit) * BigInt(windowMs);
  const refill = BigInt(Math.floor(nowMs) - Math.floor(updatedAtMs)) * BigInt(limit);
  const left = (stored < capacity ? stored : capacity) - refill;
  return left > 0n ? left : 0n;
}

function countFreeInLargeBucket(debt: bigint, { limit, windowMs }: RatePolicy): number {
  return limit - divideUp(debt, windowMs);
}

/** Like {@link takeFromBucket}, for numbers that floating point would round. */
function takeFromLargeBucket(
  usage: Usage,
  policy: RatePolicy,
  nowMs: number,
  cost: number,
  extra: number,
): RateGrant {
  const { limit, windowMs } = policy;
  const debt = (usage.debt = getLargeDebt(usage, policy, nowMs));
  usage.updatedAtMs = nowMs;
  const free = countFreeInLargeBucket(debt, policy);
  if (free < cost) return refuse(free, divideUp(debt - BigInt(limit - cost) * BigInt(windowMs), limit));
  const result = grant(free, cost, extra);
  usage.debt = debt + BigInt(result.granted) * BigInt(windowMs);
  return result;
}

function divideUp(dividend: bigint, divisor: number): number {
  return Number((dividend + BigInt(divisor - 1)) / BigInt(divisor));
}

function takeFromWindow(
  { slots }: Usage,
  policy: RatePolicy,
  nowMs: number,
  cost: number,
  extra: number,
): RateGrant {
  while ((slots[0]?.freeAtMs ?? Infinity) <= nowMs) slots.shift();
  const free = slots.reduce((left, { count }) => left - count, policy.limit);
  if (free < cost) {
    let missing = cost - free;
    const enough = slots.find(({ count }) => (missing -= count) <= 0);
    return refuse(free, (enough?.freeAtMs ?? nowMs) - nowMs);
  }
  const result = grant(free, cost, extra);
  // Rounds up, so that a permit never becomes free early.
  const slotMs = Math.ceil(policy.windowMs / SLOTS);
  const freeAtMs = Math.ceil((nowMs + policy.windowMs) / slotMs) * slotMs;
  const last = slots.at(-1);
  if (last && last.freeAtMs >= freeAtMs)
    slots[slots.length - 1] = { freeAtMs: last.freeAtMs, count: last.count + result.granted };
  else slots.push({ freeAtMs, count: result.granted });
  return result;
}
