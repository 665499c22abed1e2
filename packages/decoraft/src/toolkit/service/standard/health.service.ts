import { type Clock, DecoraftError, systemClock, type Timer } from '../../base/index.js';
import { rpc, RpcService } from '../index.js';
import type { HealthStatus } from './records.js';

/** Interval at which {@link Health.watch} checks for changes. */
const POLL_INTERVAL_MS = 100;

export interface HealthOptions {
  /**
   * Returns the status of a service, or of the server if the name is empty. {@link Health.set} overrides it.
   */
  readonly statusOf: (service: string) => HealthStatus;
  readonly clock?: Clock;
}

/** Reports whether the services of a server can be called, for load balancers and startup scripts. */
export class Health extends RpcService {
  static override readonly roles = ['*'];

  readonly #getStatus: HealthOptions['statusOf'];
  readonly #clock: Clock;
  readonly #overrides = new Map<string, HealthStatus>();
  #isDraining = false;
  /** Shared by all watches. */
  #waiting: { readonly due: PromiseWithResolvers<void>; readonly timer: Timer } | undefined;

  constructor({ clock = systemClock, statusOf }: HealthOptions) {
    super();
    this.#getStatus = statusOf;
    this.#clock = clock;
  }

  override get ignoresContext(): boolean {
    return true;
  }

  /** @internal Whether the program has taken the server out of service, by {@link set} or {@link drain}. */
  get isWithdrawn(): boolean {
    return this.#isDraining || this.#overrides.get('') === 'not-serving';
  }

  /**
   * Returns the current status of a service.
   *
   * @param service Registered name of a service or machine. Empty (the default) for the server as a whole.
   */
  @rpc check(service = ''): HealthStatus {
    const known = this.#getStatus(service);
    if (this.#isDraining && known !== 'unknown') return 'not-serving';
    return this.#overrides.get(service) ?? known;
  }

  /**
   * Yields the current status of a service and then every change, within 100 ms. Ends when the server closes.
   */
  @rpc watch(service = ''): AsyncIterable<HealthStatus> {
    let last: HealthStatus | undefined;
    let hasEnded = false;
    // Not a generator: its `return()` would wait for the next change, long after the caller has gone.
    const iterator: AsyncIterator<HealthStatus> = {
      next: async () => {
        for (;;) {
          if (hasEnded) return { done: true, value: undefined };
          const status = this.check(service);
          if (status !== last) return { done: false, value: (last = status) };
          await this.#nextCheck();
        }
      },
      return: async () => {
        hasEnded = true;
        return { done: true, value: undefined };
      },
    };
    return { [Symbol.asyncIterator]: () => iterator };
  }

  /**
   * Overrides the status of a service, for example while its database is down.
   *
   * @param service Registered name of the service. Empty for the server as a whole.
   * @param status `undefined` removes the override.
   * @throws DecoraftError `InvalidArgument` for an unknown status.
   */
  set(service: string, status: 'serving' | 'not-serving' | undefined): void {
    if (status === undefined) this.#overrides.delete(service);
    else if (status === 'serving' || status === 'not-serving') this.#overrides.set(service, status);
    else {
      throw new DecoraftError(
        'InvalidArgument',
        `status must be 'serving', 'not-serving' or undefined, got ${String(status)}`,
      );
    }
    this.#notify();
  }

  /** Reports all services as not serving, because the server is about to close. */
  drain(): void {
    this.#isDraining = true;
    this.#notify();
  }

  #nextCheck(): Promise<void> {
    this.#waiting ??= {
      due: Promise.withResolvers(),
      timer: this.#clock.after(POLL_INTERVAL_MS, () => this.#notify()),
    };
    return this.#waiting.due.promise;
  }

  #notify(): void {
    this.#waiting?.timer.cancel();
    this.#waiting?.due.resolve();
    this.#waiting = undefined;
  }
}
