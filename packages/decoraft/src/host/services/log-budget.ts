/**
 * Every node must apply the log in order. Once a backend has appended 2,000 commands of 25 ms, the next command of any
 * other client waits for 50 s. So the leader estimates the time that its unapplied commands will take, from the
 * recent runs of the same operations. Commands beyond a budget wait before the log, where others can pass them.
 *
 * The estimates only decide when a command is appended, never what it does.
 */
import type { Call, SessionId } from '../../protocol/index.js';
import type { TimedApplied } from '../node/pending-proposals.js';

/** Enough to keep the leader busy while the next entries are replicated. */
const BUDGET_MS = 200;
/** Smaller than the budget, so that one entry is applied while the next one commits. */
const ENTRY_MS = 50;
/** The estimate before the first run. Without it, the first burst of a slow method would enter the log whole. */
const UNKNOWN_MS = 1;
/** The weight that the earlier runs of an operation keep after each entry. */
const DECAY = 0.5;

/** The recent runs of an operation. */
interface Runs {
  count: number;
  durationMs: number;
}

/** The unapplied entries of a session. */
interface Usage {
  estimatedMs: number;
  entryCount: number;
  onRelease: (() => void) | undefined;
}

export class LogBudget {
  /** Only valid calls are logged, so a caller cannot make up keys. */
  readonly #runs = new Map<number, Runs>();
  readonly #usages = new Map<SessionId, Usage>();
  #estimatedMs = 0;

  /**
   * Returns how many of its next calls a session may append now. It may use the free budget, or an equal share of
   * the whole budget. A session without an unapplied entry may always append one call.
   */
  countAllowed(session: SessionId, calls: readonly Call[]): number {
    const usage = this.#usages.get(session);
    const shareMs = BUDGET_MS / (this.#usages.size + 1) - (usage?.estimatedMs ?? 0);
    const roomMs = Math.max(BUDGET_MS - this.#estimatedMs, shareMs);
    let count = 0;
    let entryMs = 0;
    for (const call of calls) {
      entryMs += this.#estimateMs(call);
      if (entryMs > roomMs) break;
      count += 1;
      if (entryMs >= ENTRY_MS) break;
    }
    return usage ? count : Math.max(1, count);
  }

  /** Resolves when the next entry of a session has been applied or has failed. For one caller per session. */
  whenReleased(session: SessionId): Promise<void> | undefined {
    const usage = this.#usages.get(session);
    return usage && new Promise((resolve) => (usage.onRelease = resolve));
  }

  /** Counts an entry until it has been applied or has failed. */
  add(session: SessionId, calls: readonly Call[], applying: Promise<TimedApplied>): void {
    const usage = this.#usages.get(session) ?? { estimatedMs: 0, entryCount: 0, onRelease: undefined };
    const estimatedMs = calls.reduce((sum, call) => sum + this.#estimateMs(call), 0);
    this.#usages.set(session, usage);
    this.#estimatedMs += estimatedMs;
    usage.estimatedMs += estimatedMs;
    usage.entryCount += 1;
    this.#releaseAfter(applying, { session, usage, estimatedMs, keys: calls.map(getKey) });
  }

  /** Apart from {@link add}, so that its closures do not keep the arguments of the calls. */
  #releaseAfter(
    applying: Promise<TimedApplied>,
    entry: { session: SessionId; usage: Usage; estimatedMs: number; keys: readonly number[] },
  ): void {
    const { estimatedMs, keys, session, usage } = entry;
    const release = (): void => {
      this.#estimatedMs -= estimatedMs;
      usage.estimatedMs -= estimatedMs;
      usage.entryCount -= 1;
      if (usage.entryCount === 0) this.#usages.delete(session);
      usage.onRelease?.();
    };
    applying.then(({ durationMs }) => {
      if (durationMs !== undefined) this.#record(keys, durationMs);
      return release();
    }, release);
  }

  /** Divides the time of an entry equally among its calls. */
  #record(keys: readonly number[], durationMs: number): void {
    for (const key of new Set(keys)) {
      const earlier = this.#runs.get(key) ?? { count: 0, durationMs: 0 };
      this.#runs.set(key, {
        count: DECAY * earlier.count + keys.length,
        durationMs: DECAY * earlier.durationMs + durationMs,
      });
    }
  }

  #estimateMs(call: Call): number {
    const runs = this.#runs.get(getKey(call));
    return runs ? runs.durationMs / runs.count : UNKNOWN_MS;
  }
}

/** Both IDs are hashes. After a collision, two operations only share an estimate. */
function getKey({ machine, operation }: Call): number {
  return machine ^ operation;
}
