import type { Clock, Timer } from '../../toolkit/base/index.js';
import { type ApiRequest, type Intake, LAST_BODY_MS } from '../../toolkit/rpc/server/index.js';
import { createClosingError } from './callers.js';

/** Reads the bodies of requests. A client that never finishes its body must not delay a shutdown. */
export class Bodies {
  readonly #clock: Clock;
  /** The function that fails each unfinished read, with its timer during a shutdown. */
  readonly #reads = new Map<(reason: unknown) => void, Timer | undefined>();
  #isStopping = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Like `ApiRequest.readBody`. Also rejects with `Unavailable` after {@link stop}. */
  async read(request: ApiRequest, intake: Intake): Promise<Uint8Array | undefined> {
    const { promise, reject, resolve } = Promise.withResolvers<Uint8Array | undefined>();
    this.#reads.set(reject, this.#isStopping ? this.#limit(reject) : undefined);
    request.readBody(intake).then(resolve, reject);
    try {
      return await promise;
    } finally {
      this.#reads.get(reject)?.cancel();
      this.#reads.delete(reject);
    }
  }

  /** Limits the time of the present reads, and of all later ones. */
  stop(): void {
    this.#isStopping = true;
    for (const [reject, timer] of this.#reads) this.#reads.set(reject, timer ?? this.#limit(reject));
  }

  #limit(reject: (reason: unknown) => void): Timer {
    return this.#clock.after(LAST_BODY_MS, () => reject(createClosingError()));
  }
}
