import { type Clock, createDeferred, sleep, systemClock } from '@decoraft/base';
import { DecoraftError } from '@decoraft/protocol';
import { rpc, RpcService } from '@decoraft/service';
import type { HealthStatus } from './records.js';

/** Interval at which {@link Health.watch} checks for changes. */
const POLL_INTERVAL_MS = 100;

export interface HealthOptions {
  /** Returns the status of a service, or of the server if the name is empty. {@link Health.set} overrides it. */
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
  /** Resolved and replaced whenever a status is set. */
  #changed = createDeferred<void>();

  constructor({ clock = systemClock, statusOf }: HealthOptions) {
    super();
    this.#getStatus = statusOf;
    this.#clock = clock;
  }

  override get ignoresContext(): boolean {
    return true;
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

  /** Yields the current status of a service and then every change, within 100 ms. Ends when the server closes. */
  @rpc async *watch(service = ''): AsyncGenerator<HealthStatus> {
    let last: HealthStatus | undefined;
    for (;;) {
      const status = this.check(service);
      if (status !== last) yield status;
      last = status;
      await Promise.race([sleep(this.#clock, POLL_INTERVAL_MS), this.#changed.promise]);
    }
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

  #notify(): void {
    this.#changed.resolve();
    this.#changed = createDeferred<void>();
  }
}
