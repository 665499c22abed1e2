import { crc32 } from 'node:zlib';
import type { Call } from '../../protocol/index.js';
import type { Account } from '../../rpc/index.js';

/** A smaller result costs too little to be worth an entry. */
const MIN_BYTES = 4 << 10;
/** After this time, the query runs again, because its result may have shrunk. */
const MAX_AGE_MS = 10_000;

interface Refusal {
  readonly bytes: number;
  readonly untilMs: number;
}

const byAccount = new WeakMap<Account, RefusedResults>();

/**
 * The sizes of the large live results for which one user had no room. They outlast her connections. Otherwise the node
 * would compute each result again in every second and at every reconnection, only to refuse it.
 */
export class RefusedResults {
  readonly #account: Account;
  /** By the checksum of the call, the oldest first. A collision can only delay a query of a user without room. */
  readonly #refusals = new Map<number, Refusal>();

  private constructor(account: Account) {
    this.#account = account;
  }

  static of(account: Account): RefusedResults {
    return byAccount.getOrInsertComputed(account, () => new RefusedResults(account));
  }

  add(call: Call, bytes: number, nowMs: number): void {
    if (bytes < MIN_BYTES) return;
    const key = toKey(call);
    this.#refusals.delete(key);
    this.#refusals.set(key, { bytes, untilMs: nowMs + MAX_AGE_MS });
  }

  /** @throws DecoraftError `Overloaded` if the last result of this call was refused, and would still not fit. */
  assertFits(call: Call, nowMs: number): void {
    for (const [key, { untilMs }] of this.#refusals) {
      if (untilMs > nowMs) break;
      this.#refusals.delete(key);
    }
    const bytes = this.#refusals.size > 0 ? this.#refusals.get(toKey(call))?.bytes : undefined;
    if (bytes === undefined) return;
    const account = this.#account;
    account.check('keptBytes', bytes, { held: account.getHeld('keptBytes') });
    account.holder.acquire(bytes);
    account.holder.release(bytes);
  }
}

const toKey = ({ args, machine, operation }: Call): number => crc32(args, (machine ^ operation) >>> 0);
