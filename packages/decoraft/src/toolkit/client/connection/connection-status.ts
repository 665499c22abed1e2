import { type Clock, type DecoraftError, onAbort, sleep } from '../../base/index.js';
import type { ChannelPool } from '../../rpc/index.js';
import type { Login } from './login.js';
import type { NodeRouter } from './nodes.js';
import { StatusTracker } from './status-tracker.js';

/**
 * The status of a connection to a cluster.
 *
 * - `connected`: at least one node is connected.
 * - `reconnecting`: no node is connected. The client keeps trying all of them; calls wait.
 * - `unauthenticated`: the user is not logged in, or the nodes refuse the token. Calls reject with
 *   `Unauthenticated`. The client keeps calling the `token` function, about every 10 s.
 * - `draining`: new calls are rejected and pending ones complete.
 * - `closed`: final.
 */
export type ConnectionStatus = 'connected' | 'reconnecting' | 'unauthenticated' | 'draining' | 'closed';

export interface StatusChange {
  readonly status: ConnectionStatus;
  readonly previous: ConnectionStatus;
  /** Why the last connection was lost, if `status` is `reconnecting` or `unauthenticated`. */
  readonly reason?: DecoraftError;
}

export interface ConnectionMonitorOptions {
  readonly clock: Clock;
  readonly pool: ChannelPool;
  readonly nodes: NodeRouter;
  readonly login: Login | undefined;
  /** Aborted when the cluster connection is closed. */
  readonly closed: AbortSignal;
  readonly onChange: (change: StatusChange) => void;
}

/**
 * Keeps the status of a connection up to date, and reconnects in the background, also while no call is
 * pending: events and the next call need a connection.
 */
export class ConnectionMonitor {
  readonly status = new StatusTracker<ConnectionStatus>({
    first: 'connected',
    isFinal: (status) => status === 'closed',
    backlog: 64,
  });
  readonly #options: ConnectionMonitorOptions;
  #isReconnecting = false;

  constructor(options: ConnectionMonitorOptions) {
    this.#options = options;
    if (options.login?.refusal) this.status.become('unauthenticated');
    // The pool outlives the connections to further groups.
    onAbort(
      options.closed,
      options.pool.onChange((lost) => this.update(lost)),
    );
  }

  /**
   * Changes the status if the transition is valid: only `closed` follows `draining`, and nothing follows
   * `closed`.
   */
  become(status: ConnectionStatus, reason?: DecoraftError): void {
    const previous = this.status.current;
    if (previous === 'draining' && status !== 'closed') return;
    if (this.status.become(status)) this.#options.onChange({ status, previous, ...(reason && { reason }) });
  }

  /** Derives the status from the channels and the login. */
  update(reason: DecoraftError | undefined): void {
    const { login, nodes } = this.#options;
    if (nodes.isConnected) return this.become('connected');
    if (login?.refusal) this.become('unauthenticated', login.refusal);
    else this.become('reconnecting', reason);
    void this.#reconnect();
  }

  /** Needs no delay between its attempts: the pool limits how often each address is dialled. */
  async #reconnect(): Promise<void> {
    if (this.#isReconnecting) return;
    this.#isReconnecting = true;
    const { clock, closed, nodes } = this.#options;
    if (nodes.returnDelayMs > 0) await sleep(clock, nodes.returnDelayMs, closed);
    while (!closed.aborted && !nodes.isConnected) await nodes.toAny(closed).catch(() => undefined);
    this.#isReconnecting = false;
  }
}
