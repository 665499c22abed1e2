import { DecoraftError } from 'decoraft/client';

/**
 * The values that collections store: everything that can be sent to a machine. Plain objects, arrays, Maps
 * and Sets may be nested up to 60 levels. Class instances, functions and symbols are rejected. A property
 * that is `undefined` equals a missing one.
 *
 * Collections check this before a command is logged. They do not check type parameters, as in `new
 * ValueClient<Settings>(…)`: a client of an older build may have stored another type.
 */
export type Data =
  | null
  | boolean
  | number
  | bigint
  | string
  | Date
  | Uint8Array
  | readonly Data[]
  | { readonly [name: string]: Data | undefined }
  | ReadonlyMap<Data, Data>
  | ReadonlySet<Data>;

/**
 * The receipt of a queue delivery is no longer valid, because its visibility timeout or its receiver's
 * session has ended, or the user or the cluster has changed. Another receiver may have the item. Code `NotFound`.
 */
export class StaleReceipt extends DecoraftError {
  override name = 'StaleReceipt';
  readonly receipt: number;

  constructor(receipt: number, cause?: unknown) {
    super('NotFound', `receipt ${receipt} is no longer valid: another receiver may have the item`, {
      cause,
    });
    this.receipt = receipt;
  }
}

/**
 * The session of a party ended, so its generation of the barrier can never open, or never leave together.
 * Later arrivals form a new generation. Code `Unavailable`.
 */
export class BrokenBarrier extends DecoraftError {
  override name = 'BrokenBarrier';
  readonly generation: number;

  constructor(barrier: string, generation: number) {
    const message = `barrier ${barrier}: the session of a party in generation ${generation} has ended`;
    super('Unavailable', message, { data: { generation } });
    this.generation = generation;
  }
}

/**
 * Throw it from a handler of `Queue.consume` to move the item to the failed list without further attempts.
 */
export class UnrecoverableError extends Error {
  override name = 'UnrecoverableError';
}

/** Shortens the reason of a failure, and replaces unpaired surrogates, which the cut may leave. */
export function truncateReason(reason: string): string {
  return reason.slice(0, 1_000).replaceAll(/\p{Surrogate}/gu, '\uFFFD');
}
