import { check, sum } from './feature.js';

/** One grant of a resource. Its times are positions among all steps of its {@link Holds}. */
interface Hold {
  readonly token: number;
  readonly permits: number;
  readonly grantedAt: number;
  /** When the holder called a release that succeeded. Until then, it certainly had the resource. */
  certainUntil: number | undefined;
}

interface Grant {
  readonly token: number;
  release(): Promise<boolean>;
}

/**
 * Records who has held one lock, leadership or semaphore, and checks mutual exclusion and fencing. A holder may
 * lose its resource without noticing, so only holds that ended with a successful release must not overlap.
 */
export class Holds {
  readonly #name: string;
  readonly #capacity: number;
  readonly #holds: Hold[] = [];
  #steps = 0;

  /** @param capacity The number of permits that may be held at the same time. */
  constructor(name: string, capacity = 1) {
    this.#name = name;
    this.#capacity = capacity;
  }

  /** The greatest token that any client has received. A request that begins now must get a greater one. */
  get lastToken(): number {
    return Math.max(0, ...this.#holds.map(({ token }) => token));
  }

  /**
   * Records a grant that has just arrived.
   *
   * @param tokenBefore {@link lastToken} before the request was sent.
   * @returns The function that releases the grant.
   */
  add(grant: Grant, tokenBefore: number, permits = 1): () => Promise<void> {
    const { token } = grant;
    const isNew = token > tokenBefore && this.#holds.every((other) => other.token !== token);
    check(isNew, 'tokens-rise', `${this.#name} granted the token ${token} twice, or after ${tokenBefore}`);
    const hold: Hold = { token, permits, grantedAt: ++this.#steps, certainUntil: undefined };
    this.#holds.push(hold);
    return async () => {
      const releasedAt = ++this.#steps;
      if (await grant.release()) hold.certainUntil = releasedAt;
    };
  }

  /** Call it after the run. */
  assertExclusive(): void {
    const certain = this.#holds.filter(({ certainUntil }) => certainUntil !== undefined);
    for (const [at, hold] of certain.entries()) {
      const earlier = certain.slice(0, at);
      const current = [...earlier.filter(({ certainUntil = 0 }) => certainUntil > hold.grantedAt), hold];
      check(
        sum(current.map(({ permits }) => permits)) <= this.#capacity,
        'mutual-exclusion',
        `${this.#name} had these holders at the same time: ${JSON.stringify(current)}`,
      );
      // The holders of a semaphore may receive their grants in any order.
      const previousToken = this.#capacity === 1 ? (earlier.at(-1)?.token ?? 0) : 0;
      const finding = `${this.#name} granted the token ${hold.token} after ${previousToken}`;
      check(hold.token > previousToken, 'tokens-rise', finding);
    }
  }
}
