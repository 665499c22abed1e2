import { type Clock, DecoraftError, type Random, withTimeout } from '../../base/index.js';
import { type ClientCredentials, resolveToken } from '../../rpc/index.js';

const TIMEOUT_MS = 10_000;
/** The delay after a failure doubles up to the maximum. That allows nine calls in the first minute, then six. */
const MIN_DELAY_MS = 1_000;
const MAX_DELAY_MS = 10_000;
/** Delays are longer by up to this share, so that clients that failed together do not return together. */
const JITTER = 0.2;

/** Takes the place of a token for a visitor. No real token is empty. */
export const VISITOR_TOKEN = '';

export interface TokenSourceOptions {
  /** Whether a function that has no token yields {@link VISITOR_TOKEN}, instead of an error. */
  readonly allowVisitor?: boolean | undefined;
  readonly token: NonNullable<ClientCredentials['token']>;
  readonly clock: Clock;
  readonly random: Random;
  readonly closed: AbortSignal;
  /** Receives each token before the callers of `fetch` do. */
  readonly onToken: (token: string) => void;
}

/** Calls the token function for all connections of a client: once at a time, with a timeout and a backoff. */
export class TokenSource {
  readonly #options: TokenSourceOptions;
  #pending: PromiseWithResolvers<string> | undefined;
  #calledMs = -Infinity;
  #failureCount = 0;
  #backoff: { readonly error: DecoraftError; readonly untilMs: number } | undefined;

  constructor(options: TokenSourceOptions) {
    this.#options = options;
  }

  /** The number of delays since the last success. */
  get failureCount(): number {
    return this.#failureCount;
  }

  /** The last failure, until the delay after it has passed. */
  get recentFailure(): DecoraftError | undefined {
    const backoff = this.#backoff;
    return backoff && this.#options.clock.monotonicMs() < backoff.untilMs ? backoff.error : undefined;
  }

  /** Whether the last call is longer ago than the maximum delay. */
  get isIdle(): boolean {
    return this.#options.clock.monotonicMs() - this.#calledMs >= MAX_DELAY_MS;
  }

  /** Joins the call in flight, or makes a call. Throws {@link recentFailure}, or like {@link fetchNow}. */
  async fetch(): Promise<string> {
    if (this.#pending) return this.#pending.promise;
    const { recentFailure } = this;
    if (recentFailure) throw recentFailure;
    return this.fetchNow();
  }

  /**
   * Calls the function despite a backoff. A call in flight may return the token of the former user, so its
   * callers receive the result of this call instead.
   *
   * @throws DecoraftError `Unavailable` if the function throws or times out, `Unauthenticated` if it has no token.
   */
  fetchNow(): Promise<string> {
    const call = Promise.withResolvers<string>();
    if (this.#pending) call.promise.then(this.#pending.resolve, this.#pending.reject);
    this.#pending = call;
    void this.#call(call);
    return call.promise;
  }

  /** Starts a delay. The failures of several connections during one delay count once. */
  noteFailure(error: DecoraftError): void {
    if (this.recentFailure) return;
    const { clock, random } = this.#options;
    const delayMs = Math.min(MIN_DELAY_MS * 2 ** this.#failureCount, MAX_DELAY_MS);
    this.#failureCount += 1;
    this.#backoff = { error, untilMs: clock.monotonicMs() + delayMs * (1 + JITTER * random()) };
  }

  resetBackoff(): void {
    this.#failureCount = 0;
    this.#backoff = undefined;
  }

  async #call(call: PromiseWithResolvers<string>): Promise<void> {
    const { clock, closed, onToken } = this.#options;
    this.#calledMs = clock.monotonicMs();
    const fetching = withTimeout(clock, TIMEOUT_MS, this.#resolve(), createTimeoutError, closed);
    const result = await fetching.catch((thrown: unknown) => DecoraftError.from(thrown));
    if (this.#pending !== call) return;
    this.#pending = undefined;
    if (result instanceof DecoraftError) return call.reject(result);
    onToken(result);
    call.resolve(result);
  }

  #resolve(): Promise<string> {
    const { allowVisitor, token } = this.#options;
    return resolveToken(token, allowVisitor ? VISITOR_TOKEN : undefined);
  }
}

function createTimeoutError(): DecoraftError {
  return new DecoraftError('Unavailable', `the token function has not returned within ${TIMEOUT_MS} ms`);
}
