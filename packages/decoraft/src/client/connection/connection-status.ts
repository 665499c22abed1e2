import type { DecoraftError } from '../../base/index.js';
import { onAbort } from '../../base/index.js';
import type { ChannelPool } from '../../rpc/index.js';
import type { NodeRouter } from './nodes.js';
import { StatusTracker } from './status-tracker.js';

/**
 * The status of a connection to a cluster.
 *
 * - `connected`: at least one node is connected.
 * - `reconnecting`: no node is connected. The client keeps trying all of them; calls wait.
 * - `draining`: new calls are rejected and pending ones complete.
 * - `closed`: final.
 */
export type ConnectionStatus = 'connected' | 'reconnecting' | 'draining' | 'closed';

export interface StatusChange {
  readonly status: ConnectionStatus;
  readonly previous: ConnectionStatus;
  /** Why the last connection was lost, if `status` is `reconnecting`. */
  readonly reason?: DecoraftError;
}

export interface ConnectionMonitorOptions {
  readonly pool: ChannelPool;
  readonly nodes: NodeRouter;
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
    // The pool outlives the connections to further groups.
    onAbort(
      options.closed,
      options.pool.onChange((lost) => this.#update(lost)),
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

  #update(reason: DecoraftError | undefined): void {
    if (this.#options.nodes.isConnected) return this.become('connected');
    this.become('reconnecting', reason);
    void this.#reconnect();
  }

  /** Retries without a delay of its own: the pool limits how often each address is dialled. */
  async #reconnect(): Promise<void> {
    if (this.#isReconnecting) return;
    this.#isReconnecting = true;
    const { closed, nodes } = this.#options;
    while (!closed.aborted && !nodes.isConnected) await nodes.toAny(closed).catch(() => undefined);
    this.#isReconnecting = false;
  }
}
