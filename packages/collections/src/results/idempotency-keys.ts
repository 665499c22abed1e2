import { type Cluster, DecoraftError } from 'decoraft/client';
import { checkPositive, describeError, hasCode, MAX_TIMER_MS } from '../support/calls.js';
import { isRetryableOrUnknown } from '../support/waiting.js';
import { type Claim, type Flight, SingleFlight, type StoreOptions } from './single-flight.js';
import { addScope } from './store-scopes.js';

/** Options of {@link IdempotencyKeys}. */
export interface IdempotencyOptions extends StoreOptions {
  /** How long a result is kept, in milliseconds; 24 hours by default. */
  readonly ttlMs?: number;
  /** How long a duplicate waits for the first call to finish, in milliseconds; 0 by default. */
  readonly waitMs?: number;
  /** Time limit of the work, in milliseconds; 600,000 by default. Its `signal` aborts then. */
  readonly timeoutMs?: number;
}

/** Options of {@link IdempotencyKeys.run}. */
interface RunOptions extends Pick<IdempotencyOptions, 'timeoutMs'> {
  /** Describes the request, to detect a key that is used for another one. */
  readonly fingerprint?: string;
  /**
   * Names the caller. The keys of a scope may fill half of the space that other scopes leave free. Counts as a part
   * of the fingerprint, not of the key.
   */
  readonly scope?: string;
}

const CONFLICTS = {
  pending: ['Unavailable', 'is in use; retry later'],
  mismatch: ['InvalidArgument', 'belongs to another request; use a new key'],
  quota: ['Overloaded', 'is refused, because its scope has too many; raise maxEntries or maxBytes'],
} as const;

/** The property of a stored value that replaces a result that could not be stored. Holds the reason. */
const UNSTORABLE = 'decoraft.unstorable';

/**
 * Thrown by `IdempotencyKeys` if the work did not start. `pending`, code `Unavailable`: an earlier call with this
 * key is in flight. `mismatch`, code `InvalidArgument`: the key was used with another fingerprint. `quota`, code
 * `Overloaded`: the scope holds as much as is still free.
 */
export class IdempotencyConflict extends DecoraftError {
  override name = 'IdempotencyConflict';
  readonly reason: 'pending' | 'mismatch' | 'quota';

  constructor(key: string, reason: IdempotencyConflict['reason']) {
    const [code, problem] = CONFLICTS[reason];
    super(code, `idempotency key ${key} ${problem}`);
    this.reason = reason;
  }
}

/**
 * Runs work once for each key, and returns the stored result to duplicates. Nodes need
 * `machines: { payments: new ResultStore() }`.
 *
 * @example
 * ```ts
 * const payments = new IdempotencyKeys(cluster, 'payments');
 * const receipt = await payments.run(order.id, () => charge(order), { fingerprint: `${order.total}` });
 * ```
 */
export class IdempotencyKeys {
  readonly #flights: SingleFlight;
  readonly #waitMs: number;
  readonly #timeoutMs: number;

  /**
   * @param machine The name of a `ResultStore` that serves only these keys.
   * @throws DecoraftError `InvalidArgument` for numbers that are not positive integers, and for `actAs`.
   */
  constructor(cluster: Cluster, machine: string, options: IdempotencyOptions = {}) {
    const { maxEntries = 1_000_000, timeoutMs = 600_000, ttlMs = 86_400_000, waitMs = 0 } = options;
    if (waitMs !== 0) checkPositive({ waitMs });
    checkPositive({ timeoutMs }, MAX_TIMER_MS);
    this.#flights = new SingleFlight(cluster, machine, { ...options, maxEntries, ttlMs, mayEvict: false });
    this.#waitMs = waitMs;
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Returns the stored result of `key`, or runs `work` and stores its result. If `work` throws, the key is
   * free again.
   *
   * @param key At most 1,024 characters.
   * @param work Returns plain data or nothing.
   * @throws IdempotencyConflict; the error of `work`; DecoraftError `Overloaded` if the store is full;
   *   `DeadlineExceeded` after `timeoutMs`; `InvalidArgument`, also for duplicates, if the work ran but
   *   returned a value that cannot be stored; `Indeterminate` if the work ran but its result may not be
   *   stored; the errors of commands.
   */
  async run<Result>(
    key: string,
    work: (flight: Flight) => Result | Promise<Result>,
    { fingerprint = '', scope, timeoutMs = this.#timeoutMs }: RunOptions = {},
  ): Promise<Result> {
    checkPositive({ timeoutMs }, MAX_TIMER_MS);
    const claim = await this.#flights
      .claim(key, addScope(fingerprint, scope), this.#waitMs)
      .catch((thrown: unknown) => {
        const isQuota = hasCode(thrown, 'Overloaded') && (thrown as DecoraftError).data === 'scope';
        throw isQuota ? new IdempotencyConflict(key, 'quota') : thrown;
      });
    if (claim.kind === 'stored') return readResult(key, claim.value) as Result;
    if (claim.kind !== 'claimed') throw new IdempotencyConflict(key, claim.kind);
    // A shutdown must wait until the result is stored, or a retry would repeat the work.
    return this.#flights.cluster.workers.run('work with an idempotency key', async () => {
      const result = await this.#flights.hold(key, claim, work, timeoutMs);
      return readResult(key, await this.#store(key, claim, result)) as Result;
    });
  }

  /** Deletes a key, so that its work can run again. @returns Whether the key was known. */
  forget(key: string): Promise<boolean> {
    return this.#flights.call((store) => store.delete(key));
  }

  /** Returns the stored value: the result, or the reason why no retry could store it. */
  async #store(key: string, claim: Claim, result: unknown): Promise<unknown> {
    const what = `idempotency key ${key}: the work ran, but`;
    let value = result;
    const isStored = await this.#flights
      .complete(key, claim, result)
      .catch((thrown: unknown) => {
        if (isRetryableOrUnknown(thrown)) throw thrown;
        value = { [UNSTORABLE]: describeError(thrown).slice(0, 1_000) };
        return this.#flights.complete(key, claim, value);
      })
      .catch((cause: unknown) => {
        const message = `${what} storing its result failed: ${describeError(cause)}`;
        throw new DecoraftError('Indeterminate', message, { cause });
      });
    if (isStored) return value;
    throw new DecoraftError(
      'Indeterminate',
      `${what} its claim had ended; check its effects, or raise leaseMs`,
    );
  }
}

function readResult(key: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || !(UNSTORABLE in value)) return value;
  const message = `idempotency key ${key}: the work ran, but its result cannot be stored; return plain data`;
  throw new DecoraftError('InvalidArgument', `${message}: ${String(value[UNSTORABLE])}`);
}
