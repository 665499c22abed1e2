import { createRefusal, DecoraftError, getErrorMessageWithoutCode, onAbort } from '../base/index.js';
import { GROUP_METHOD, type GroupInfo } from '../protocol/index.js';
import { decodeValue, methodId } from '../rpc/index.js';
import type { SessionExpired } from './commands/session.js';
import { findRoutes } from './connection/known-routes.js';
import type { LastSeenIndex } from './connection/last-seen-index.js';
import type { Route } from './connection/nodes.js';
import type { CallOptions } from './connection/options.js';
import type { Reset } from './connection/reset.js';
import { ATTEMPT_TIMEOUT_MS } from './connection/retry.js';
import { GroupClient, type GroupClientOptions } from './group-client.js';

const INFO = methodId(GROUP_METHOD.info);
/** How long `close` waits for the cluster to close the session. */
const CLOSE_TIMEOUT_MS = 2_000;

export interface EpochOptions extends Omit<GroupClientOptions, 'confirmNode' | 'ended' | 'verifyCluster'> {
  readonly onNewCluster: (cluster: number) => void;
  /** Not called for the session that ends with the epoch. */
  readonly onExpired: (event: SessionExpired) => void;
}

/**
 * The state of a connection that holds for one user and one cluster: the session, pending commands,
 * subscriptions, and the parts of a split group. A {@link Reset} replaces the whole epoch. Each call belongs to
 * the epoch in which it was made, so no retry and no late reply can cross into the next one.
 */
export class Epoch {
  readonly root: GroupClient;
  readonly seen: LastSeenIndex;
  /** See `GroupCallContext.user`. */
  readonly user: string | undefined;
  /** The reason of {@link ended}. Every call reads it, and a field is faster than a signal. */
  error: DecoraftError | undefined;
  readonly #options: EpochOptions;
  readonly #ended = new AbortController();
  /** Aborts when the epoch ends or the connection closes. */
  readonly #stopped = new AbortController();
  /** The latest check of the cluster. */
  #verifying = Promise.resolve();
  /** Whether that check still waits for the one before it. */
  #isVerificationQueued = false;

  constructor(options: EpochOptions) {
    this.#options = options;
    this.seen = options.seen;
    this.user = options.user;
    const removeListener = onAbort(options.ports.closed, () => this.#stopped.abort());
    onAbort(this.#stopped.signal, removeListener);
    this.root = new GroupClient({
      ...options,
      ports: { ...options.ports, closed: this.#stopped.signal },
      ended: this.ended,
      verifyCluster: () => this.verifyCluster(),
      confirmNode: (route) => this.#confirmNode(route),
      onNewCluster: (cluster) => this.#reportNewCluster(cluster),
    });
    this.root.commands.onExpired((event) => {
      if (this.ended.aborted) return;
      void this.verifyCluster();
      options.onExpired(event);
    });
  }

  /** Aborts with the error of the reset. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  /** Fails the pending commands, and ends the session with its subscriptions and locks. Returns that session. */
  end(reset: Reset): SessionExpired | undefined {
    const { error: cause, reason } = reset;
    const { all, commands } = this.root;
    const { session } = commands;
    if (reason !== 'clusterChanged') commands.sendCloseSession();
    this.error = cause;
    this.#ended.abort(cause);
    for (const group of all) group.commands.interrupt(reset);
    const message = `the session has ended: ${getErrorMessageWithoutCode(cause)}`;
    const error = new DecoraftError('SessionExpired', message, { cause, data: cause.data });
    for (const group of all) group.commands.expireBriefSession(error);
    if (session !== undefined) commands.expireSession(session, error);
    this.#stopped.abort();
    for (const { events } of all) events.close();
    return session === undefined ? undefined : { session, error };
  }

  /** Stops all work, and closes the sessions. Never rejects. */
  async close(): Promise<void> {
    this.#stopped.abort();
    for (const { events } of this.root.all) events.close();
    await Promise.allSettled(this.root.all.map(({ commands }) => commands.closeSession(CLOSE_TIMEOUT_MS)));
  }

  async fetchInfo(address: string | undefined, options: CallOptions): Promise<GroupInfo> {
    return decodeValue(await this.root.queries.callNode(address, INFO, 'info', options)) as GroupInfo;
  }

  /** See `GroupCallContext.verifyCluster`. A check that is already running may have found no node that serves. */
  verifyCluster(): Promise<void> {
    if (this.#isVerificationQueued) return this.#verifying;
    this.#isVerificationQueued = true;
    return (this.#verifying = this.#verifying.then(() => {
      this.#isVerificationQueued = false;
      return this.#verifyCluster();
    }));
  }

  /** See `CommandExecutorOptions.confirmNode`. */
  async #confirmNode({ address, channel }: Route): Promise<void> {
    const { cluster } =
      findRoutes(channel, this.#options.service) ??
      (await this.fetchInfo(address, { timeoutMs: ATTEMPT_TIMEOUT_MS }));
    if (cluster === 0) throw createRefusal('Unavailable', `${address} belongs to no cluster yet`);
    if (this.seen.checkCluster({ cluster })) await this.verifyCluster();
    this.seen.note({ cluster, index: 0 });
  }

  async #verifyCluster(): Promise<void> {
    // If only a read token has named the cluster, a mismatch is the fault of that token.
    if (!this.seen.isConfirmed) return;
    const fetching = this.root.nodes.connectedAddresses.map((address) =>
      this.fetchInfo(address, { timeoutMs: ATTEMPT_TIMEOUT_MS }).catch(() => undefined),
    );
    const infos = await Promise.all(fetching);
    const clusters = infos.flatMap((info) => (info && info.commitIndex > 0 ? [info.cluster] : []));
    // One node of another cluster, for example at a reused address, must not take the client from its own.
    if (clusters.length > 0 && !clusters.includes(this.seen.cluster)) this.#reportNewCluster(clusters[0]!);
  }

  #reportNewCluster(cluster: number): void {
    if (!this.#stopped.signal.aborted) this.#options.onNewCluster(cluster);
  }
}
