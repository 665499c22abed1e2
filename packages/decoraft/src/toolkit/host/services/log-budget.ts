/**
 * Every node must apply the log in order. Once a backend has appended 2,000 commands of 25 ms, the next command of any
 * other client waits for 50 s. So the leader estimates the time that its unapplied commands will take, from the
 * recent runs of the same operations. Commands beyond a budget wait before the log, where others can pass them.
 *
 * All sessions of a user have one share of the budget. Twenty users with one slow command each would still
 * fill the log for seconds, so the commands of all *slow users* together must also fit into the budget.
 *
 * The estimates only decide when a command is appended, never what it does.
 */
import type { Call, SessionId } from '../../protocol/index.js';
import type { Account } from '../../rpc/index.js';
import type { TimedApplied } from '../node/pending-proposals.js';

/** The limit for all unapplied commands. Enough to keep the leader busy while the next entries replicate. */
const BUDGET_MS = 200;
/** The limit for one entry. Below the budget, so that one entry is applied while the next one commits. */
const ENTRY_MS = 50;
/** The estimate before the first run. Without it, the first burst of a slow method would enter the log whole. */
const UNKNOWN_MS = 1;
/** The weight that the earlier runs of an operation keep after each entry. */
const DECAY = 0.5;
/** A user is slow while its recent commands have taken longer than this on average. */
const SLOW_MS = 10;

/** A user, or the session of a trusted client. */
export type Sender = Account | SessionId;

/** The recent runs of an operation, or of a user. */
interface Runs {
  count: number;
  durationMs: number;
}

/** The estimated time of a set of unapplied entries: of one sender, of all slow users, or of all senders. */
class Usage {
  estimatedMs = 0;
  entryCount = 0;
  #released: PromiseWithResolvers<void> | undefined;

  add(estimatedMs: number): void {
    this.estimatedMs += estimatedMs;
    this.entryCount += 1;
  }

  release(estimatedMs: number): void {
    this.estimatedMs -= estimatedMs;
    this.entryCount -= 1;
    this.#released?.resolve();
    this.#released = undefined;
  }

  whenReleased(): Promise<void> {
    this.#released ??= Promise.withResolvers();
    return this.#released.promise;
  }
}

export class LogBudget {
  readonly #onApplied: (user: Account, durationMs: number) => void;
  /** By operation. The map stays small: only valid calls are logged, so a caller cannot make up keys. */
  readonly #runs = new Map<number, Runs>();
  /** By user, because the arguments of one user may make an operation slow that is fast for all others. */
  readonly #userRuns = new WeakMap<Account, Runs>();
  readonly #usages = new Map<Sender, Usage>();
  readonly #total = new Usage();
  readonly #ofSlowUsers = new Usage();

  constructor(onApplied: (user: Account, durationMs: number) => void) {
    this.#onApplied = onApplied;
  }

  /**
   * Returns how many of its next calls a sender may append now. It may use the free budget, or an equal share of
   * the whole budget. A sender without an unapplied entry may append one call in any case, unless it is a slow user.
   */
  countAllowed(sender: Sender, calls: readonly Call[]): number {
    const slowMs = this.#getSlowMs(sender);
    if (slowMs > 0 && this.#ofSlowUsers.estimatedMs >= BUDGET_MS) return 0;
    const usage = this.#usages.get(sender);
    const shareMs = BUDGET_MS / (this.#usages.size + 1) - (usage?.estimatedMs ?? 0);
    const roomMs = Math.max(BUDGET_MS - this.#total.estimatedMs, shareMs);
    let count = 0;
    let entryMs = 0;
    for (const call of calls) {
      entryMs += Math.max(slowMs, this.#estimateMs(call));
      if (entryMs > roomMs) break;
      count += 1;
      if (entryMs >= ENTRY_MS) break;
    }
    return usage ? count : Math.max(1, count);
  }

  /** Call after {@link countAllowed} has returned 0. Resolves when a blocking entry is applied or fails. */
  whenReleased(sender: Sender): Promise<void> {
    return (this.#usages.get(sender) ?? this.#ofSlowUsers).whenReleased();
  }

  /** Counts an entry until it has been applied or has failed. */
  add(sender: Sender, calls: readonly Call[], applying: Promise<TimedApplied>): void {
    const own = this.#usages.get(sender) ?? new Usage();
    const slowMs = this.#getSlowMs(sender);
    const estimatedMs = calls.reduce((sum, call) => sum + Math.max(slowMs, this.#estimateMs(call)), 0);
    const usages = slowMs > 0 ? [this.#total, this.#ofSlowUsers, own] : [this.#total, own];
    this.#usages.set(sender, own);
    for (const usage of usages) usage.add(estimatedMs);
    this.#releaseAfter(applying, { sender, usages, estimatedMs, keys: calls.map(getKey) });
  }

  /** Separate from {@link add}, so that these closures do not keep the arguments of the calls in memory. */
  #releaseAfter(
    applying: Promise<TimedApplied>,
    entry: { sender: Sender; usages: readonly Usage[]; estimatedMs: number; keys: readonly number[] },
  ): void {
    const { estimatedMs, keys, sender, usages } = entry;
    const release = (): void => {
      for (const usage of usages) usage.release(estimatedMs);
      if (this.#usages.get(sender)?.entryCount === 0) this.#usages.delete(sender);
    };
    applying.then(({ durationMs }) => {
      if (durationMs !== undefined) this.#record(sender, keys, durationMs);
      return release();
    }, release);
  }

  /** Divides the time of an entry equally among its calls. */
  #record(sender: Sender, keys: readonly number[], durationMs: number): void {
    const addTo = (earlier: Runs = { count: 0, durationMs: 0 }): Runs => ({
      count: DECAY * earlier.count + keys.length,
      durationMs: DECAY * earlier.durationMs + durationMs,
    });
    for (const key of keys.length > 1 ? new Set(keys) : keys) this.#runs.set(key, addTo(this.#runs.get(key)));
    if (typeof sender === 'number') return;
    this.#userRuns.set(sender, addTo(this.#userRuns.get(sender)));
    this.#onApplied(sender, durationMs);
  }

  #estimateMs(call: Call): number {
    const runs = this.#runs.get(getKey(call));
    return runs ? runs.durationMs / runs.count : UNKNOWN_MS;
  }

  /** Returns the average time of the commands of a slow user; 0 for any other sender. */
  #getSlowMs(sender: Sender): number {
    const runs = typeof sender === 'number' ? undefined : this.#userRuns.get(sender);
    const averageMs = runs ? runs.durationMs / runs.count : 0;
    return averageMs > SLOW_MS ? averageMs : 0;
  }
}

/** Both IDs are hashes. After a collision, two operations only share an estimate. */
function getKey({ machine, operation }: Call): number {
  return machine ^ operation;
}
