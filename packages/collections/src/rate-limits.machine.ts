import { cmd, DecoraftError, derived, qry, StateMachine } from 'decoraft';
import { checkInteger } from './checks.js';
import { ExpiryIndex } from './entry-ends.js';
import { checkKey, MAX_ENTRIES } from './map-index.js';
import { getFirst } from './removal.js';

/** A sliding window counts in this many slots, so that its memory does not depend on the limit. */
const SLOTS = 32;
const MAX_WINDOW_MS = 1e12;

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
  readonly slots: { readonly freeAtMs: number; count: number }[];
  /** Token bucket: missing tokens at `updatedAtMs`, multiplied by the window so that they are integers. */
  debt: number;
  updatedAtMs: number;
  /** Log time from which the key equals an unused one. */
  expiresAtMs: number;
}

/**
 * Rate limits for up to 1,000,000 active keys, in log time. Needs no timers: each new key deletes expired ones.
 *
 * On the nodes: `machines: { limits: new RateLimits() }`. In a client: `new RateLimiter(cluster, 'limits', …)`.
 */
export class RateLimits extends StateMachine {
  /** Every command checks its conditions before its first visible change. */
  static override readonly transactional: boolean = false;

  private readonly usages = new Map<string, Usage>();
  @derived private readonly expiries = new ExpiryIndex();

  override restored(): void {
    this.expiries.reset(Array.from(this.usages, ([key, { expiresAtMs }]) => [key, expiresAtMs]));
  }

  /**
   * Takes `cost` permits or none, and up to `extra` more. Extra permits are at most half of the remaining ones.
   *
   * @throws DecoraftError `Overloaded` for a new key if 1,000,000 are active; `InvalidArgument`
   */
  @cmd take(key: string, policy: RatePolicy, cost: number, extra: number): RateGrant {
    const { algorithm, limit, windowMs } = policy;
    checkKey(key);
    checkInteger('cost', cost, 1);
    checkInteger('extra', extra);
    checkInteger('limit', limit, cost);
    checkInteger('windowMs', windowMs, 1);
    if (windowMs > MAX_WINDOW_MS) {
      throw new DecoraftError(
        'InvalidArgument',
        `windowMs must be at most ${MAX_WINDOW_MS}, got ${windowMs}`,
      );
    }
    const { time } = this.context;
    const usage = this.usages.get(key) ?? this.add(key);
    if (usage.expiresAtMs <= time + 2 * windowMs) {
      // Keeps the key longer than necessary, so that the index changes only once per window.
      this.expiries.delete(key, usage.expiresAtMs);
      usage.expiresAtMs = Math.ceil(time) + 3 * windowMs;
      this.expiries.add(key, usage.expiresAtMs);
    }
    return algorithm === 'token-bucket'
      ? takeFromBucket(usage, policy, time, cost, extra)
      : takeFromWindow(usage, policy, time, cost, extra);
  }

  /** Returns all permits of a key. */
  @cmd reset(key: string): void {
    this.expiries.delete(key, this.usages.get(key)?.expiresAtMs ?? 0);
    this.usages.delete(key);
  }

  /** Returns the number of stored keys. */
  @qry size(): number {
    return this.usages.size;
  }

  private add(key: string): Usage {
    for (const expired of getFirst(this.expiries.through(this.context.time), 8)) this.reset(expired);
    if (this.usages.size >= MAX_ENTRIES) {
      throw new DecoraftError('Overloaded', `${MAX_ENTRIES} rate limit keys are active; use shorter windows`);
    }
    const usage = { slots: [], debt: 0, updatedAtMs: 0, expiresAtMs: 0 };
    this.usages.set(key, usage);
    return usage;
  }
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
  usage.debt = Math.max(0, Math.min(usage.debt, limit * windowMs) - (nowMs - usage.updatedAtMs) * limit);
  usage.updatedAtMs = nowMs;
  const free = limit - Math.ceil(usage.debt / windowMs);
  if (free < cost) return refuse(free, (usage.debt - (limit - cost) * windowMs) / limit);
  const result = grant(free, cost, extra);
  usage.debt += result.granted * windowMs;
  return result;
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
  if (last && last.freeAtMs >= freeAtMs) last.count += result.granted;
  else slots.push({ freeAtMs, count: result.granted });
  return result;
}
