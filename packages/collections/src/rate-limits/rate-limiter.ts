import type { Cluster } from 'decoraft/client';
import { callInSession, checkPositive, refuseActAs } from '../support/calls.js';
import { RateLimitsClient } from './generated/rate-limits.client.js';
import type { RatePolicy } from './rate-limits.machine.js';

/** Options of a {@link RateLimiter}. */
export interface RateLimiterOptions {
  /** Permits per key and window, for all processes together. */
  readonly limit: number;
  /** Length of the window, in milliseconds. */
  readonly windowMs: number;
  /**
   * `sliding-window`, the default, grants at most `limit` permits in any window. `token-bucket` allows a
   * burst of `limit`, and refills evenly within a window.
   */
  readonly algorithm?: RatePolicy['algorithm'];
  /**
   * Maximum number of permits that this process takes in advance for a hot key; 0 by default. They save
   * commits, and expire after a second or a tenth of the window, whichever is shorter.
   */
  readonly reserve?: number;
  /** Time limit of a call to the cluster, in milliseconds; 5,000 by default. */
  readonly timeoutMs?: number;
}

export interface RateLimitResult {
  readonly isAllowed: boolean;
  /** Permits left at the latest response of the cluster, plus those that this process has in reserve. */
  readonly remaining: number;
  /** Milliseconds until a refused request could succeed; otherwise 0. */
  readonly retryAfterMs: number;
}

/** The latest responses for a key. Times are local and monotonic. */
interface LocalKey {
  remaining: number;
  reserved: number;
  reservedUntilMs: number;
  /** Permits requested since `sinceMs`. A key reserves no more than that. */
  demand: number;
  sinceMs: number;
  refusal?: { readonly cost: number; readonly retryAtMs: number; readonly untilMs: number };
  pending?: Promise<unknown> | undefined;
}

const MAX_LOCAL_KEYS = 10_000;
const MAX_LOCAL_MS = 1_000;

/**
 * A rate limit for all processes together. Nodes need `machines: { limits: new RateLimits() }`.
 *
 * A refusal is remembered for up to a second, so a flood on one key causes few commits.
 *
 * @example
 * ```ts
 * const logins = new RateLimiter(cluster, 'limits', 'logins', { limit: 5, windowMs: 60_000 });
 * const { isAllowed, retryAfterMs } = await logins.consume(userId);
 * ```
 */
export class RateLimiter {
  readonly name: string;
  readonly limit: number;
  readonly windowMs: number;
  readonly #cluster: Cluster;
  readonly #limits: RateLimitsClient;
  readonly #prefix: string;
  readonly #policy: RatePolicy;
  readonly #reserve: number;
  readonly #reserveMs: number;
  readonly #keys = new Map<string, LocalKey>();

  /**
   * @param machine The name under which `RateLimits` is registered on the nodes.
   * @param name Limiters with equal name, algorithm and window share their counts.
   * @throws DecoraftError `InvalidArgument` for numbers that are not positive integers, and for `actAs`.
   */
  constructor(cluster: Cluster, machine: string, name: string, options: RateLimiterOptions) {
    const { algorithm = 'sliding-window', limit, reserve = 0, timeoutMs = 5_000, windowMs } = options;
    checkPositive({ limit, windowMs, ...(reserve !== 0 && { reserve }) }, 1e12);
    refuseActAs(machine, options);
    this.name = name;
    this.limit = limit;
    this.windowMs = windowMs;
    this.#cluster = cluster;
    this.#limits = new RateLimitsClient(cluster, machine, { timeoutMs });
    this.#prefix = JSON.stringify([name, windowMs]);
    this.#policy = { algorithm, limit, windowMs };
    this.#reserve = reserve;
    this.#reserveMs = Math.min(MAX_LOCAL_MS, windowMs / 10);
  }

  /**
   * Takes `cost` permits, or none if fewer are left.
   *
   * @param key At most 1,000 characters, together with the limiter's name.
   * @throws DecoraftError `InvalidArgument` unless `cost` is 1 to `limit`; `Overloaded` if the machine has
   *   1,000,000 active keys and this limiter 250,000; the errors of commands.
   */
  async consume(key: string, cost = 1): Promise<RateLimitResult> {
    checkPositive({ cost }, this.limit);
    const local = this.#recordDemand(key, cost);
    // Waits for a pending reservation, but not forever: other callers may use it up.
    for (let waits = 0; ; waits++) {
      const result = checkLocally(local, cost);
      if (result) return result;
      if (!local.pending || waits === 2) break;
      await local.pending;
    }
    if (this.#reserve === 0 || local.pending) return this.#take(key, local, cost, 0);
    const extra = Math.max(0, Math.min(this.#reserve - local.reserved, local.demand - cost));
    const taken = this.#take(key, local, cost, extra).finally(() => (local.pending = undefined));
    local.pending = taken;
    return taken;
  }

  /**
   * Returns the number of free permits without taking any. Reserved permits count as used. Costs a commit.
   */
  remaining(key: string): Promise<number> {
    return callInSession(this.#cluster, () => this.#limits.countFree(this.#prefix + key, this.#policy));
  }

  /**
   * Refuses a key for `durationMs` milliseconds from now on. Other processes may use their reserve for one
   * more second.
   *
   * @throws DecoraftError `InvalidArgument` unless `durationMs` is a positive integer; the errors of
   *   {@link consume}.
   */
  async block(key: string, durationMs: number): Promise<void> {
    await callInSession(this.#cluster, () => this.#limits.block(this.#prefix + key, durationMs));
    this.#keys.delete(key);
  }

  /** Frees all permits of a key, and ends its block. Other processes may refuse it for one more second. */
  async reset(key: string): Promise<void> {
    await callInSession(this.#cluster, () => this.#limits.reset(this.#prefix + key));
    this.#keys.delete(key);
  }

  #recordDemand(key: string, cost: number): LocalKey {
    const nowMs = performance.now();
    let local = this.#keys.get(key);
    if (!local) {
      if (this.#keys.size >= MAX_LOCAL_KEYS) this.#keys.clear();
      local = { remaining: 0, reserved: 0, reservedUntilMs: 0, demand: 0, sinceMs: nowMs };
      this.#keys.set(key, local);
    }
    if (nowMs - local.sinceMs > this.#reserveMs) Object.assign(local, { demand: 0, sinceMs: nowMs });
    local.demand += cost;
    return local;
  }

  async #take(key: string, local: LocalKey, cost: number, extra: number): Promise<RateLimitResult> {
    // Counts from before the call, so that local knowledge ends early rather than late.
    const sentAtMs = performance.now();
    const { granted, remaining, retryAfterMs } = await callInSession(this.#cluster, () =>
      this.#limits.take(this.#prefix + key, this.#policy, cost, extra),
    );
    local.remaining = remaining;
    if (granted === 0) {
      const untilMs = sentAtMs + Math.min(retryAfterMs, MAX_LOCAL_MS);
      local.refusal = { cost, retryAtMs: performance.now() + retryAfterMs, untilMs };
    } else if (granted > cost) {
      local.reserved += granted - cost;
      local.reservedUntilMs = sentAtMs + this.#reserveMs;
    }
    return { isAllowed: granted > 0, remaining: remaining + local.reserved, retryAfterMs };
  }
}

/** Returns `undefined` if the cluster must decide. */
function checkLocally(local: LocalKey, cost: number): RateLimitResult | undefined {
  const nowMs = performance.now();
  const { refusal, remaining } = local;
  if (nowMs >= local.reservedUntilMs) local.reserved = 0;
  if (local.reserved >= cost) {
    local.reserved -= cost;
    return { isAllowed: true, remaining: remaining + local.reserved, retryAfterMs: 0 };
  }
  if (!refusal || cost < refusal.cost || nowMs >= refusal.untilMs) return undefined;
  return { isAllowed: false, remaining, retryAfterMs: Math.ceil(refusal.retryAtMs - nowMs) };
}
