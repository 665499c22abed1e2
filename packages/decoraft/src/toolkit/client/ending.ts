import type { DecoraftError } from '../base/index.js';
import type { Cluster } from './cluster.js';

/** The end of a callback, an observer or a ring. An error causes a warning, unless the application awaits it. */
export class Ending {
  readonly #cluster: Cluster;
  readonly #warning: string;
  readonly #reason = Promise.withResolvers<DecoraftError | undefined>();
  #isAwaited = false;

  /** @param warning Names the object, and how the application can handle its end. */
  constructor(cluster: Cluster, warning: string) {
    this.#cluster = cluster;
    this.#warning = warning;
  }

  /** Resolves to the error, or to `undefined` if the object or its connection was closed. */
  get reason(): Promise<DecoraftError | undefined> {
    return this.#reason.promise;
  }

  /** Returns {@link reason} to the application, which then needs no warning. */
  handOver(): Promise<DecoraftError | undefined> {
    this.#isAwaited = true;
    return this.reason;
  }

  /** Must be called at most once. */
  report(reason: DecoraftError | undefined): void {
    // Each call of a streaming method ends what it has opened with `Cancelled`, so that needs no warning.
    if (reason && reason.code !== 'Cancelled' && !this.#isAwaited) this.#cluster.warn(this.#warning, reason);
    this.#reason.resolve(reason);
  }
}
