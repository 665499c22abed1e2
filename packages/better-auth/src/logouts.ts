/** Refuses the tokens of ended sessions, and the users whose copies as members grant more than their records. */
import type { CallOptions, Cluster, DecoraftError } from 'decoraft/client';
import { LOGIN_TOKEN_PREFIX } from 'decoraft/generated/server';
import type { NodeOptions } from 'decoraft/server';
import { hasCopies } from './adapter/copies.js';
import { type Clock, systemClock } from './clock.js';
import type { Logout } from './store/auth-logouts.machine.js';
import { AuthLogoutsClient } from './store/generated/auth-logouts.client.js';
import { AuthStoreClient } from './store/generated/auth-store.client.js';
import { parseCopyKey } from './store/keys.js';
import { CONFIRM_MS, KEEP_LOGOUT_MS } from './store/limits.js';

const POLL_MS = 500;
/** A poll that has reached a leader which hangs must not hold up the next one. */
const POLL_TIMEOUT_MS = 2_000;
/** A node trusts its logouts for this long after the start of its last successful poll. Elections are shorter. */
const MAX_AGE_MS = 8_000;

interface Clients {
  readonly logouts: AuthLogoutsClient;
  readonly store: AuthStoreClient;
  readonly cluster: Cluster;
}

/**
 * Makes a server refuse the tokens of `createLoginToken` whose sessions have ended: by a logout, a revocation,
 * a ban, or the deletion or erasure of the user. A node with `authMachines` does that by itself. Use this class
 * for another server that accepts these tokens, with one instance for each server. Such a server refuses them all
 * unless it has the option `isRevoked`.
 *
 * It also refuses a user who has lost a membership or a role, if the partition of that organisation has not confirmed
 * the loss within five seconds. That lasts until the confirmation, and affects all her calls.
 *
 * @example
 * ```ts
 * const logouts = new Logouts();
 * const server = await startNode({ machines: false, services, secret, isRevoked: logouts.isRevoked });
 * await logouts.follow(await connect(nodeAddresses, { secret }));
 * ```
 */
export class Logouts {
  readonly #clock: Clock;
  /** The time at which each session has ended, by its ID. The oldest comes first. */
  readonly #sessions = new Map<string, number>();
  #latestMs = 0;
  /** The monotonic time at the start of the last successful poll. */
  #polledAtMs: number | undefined;
  /** For each unconfirmed revocation, by the key of its copy, a time before it. */
  #revokedAfterMs = new Map<string, number>();
  /** The earliest of those times for each user. */
  #users = new Map<string, number>();

  /** @param clock Only for simulations. */
  constructor(clock: Clock = systemClock) {
    this.#clock = clock;
  }

  /**
   * The server's option of that name. For the token of a login, it throws until {@link follow} has resolved, and while the node
   * has received no logouts for eight seconds. The node then answers with `Unavailable`. It also throws for
   * any token of a user with an overdue revocation. Her pages then stay logged in, and reconnect.
   */
  readonly isRevoked: NonNullable<NodeOptions['isRevoked']> = ({ id, roles }, token) => {
    const isOverdue = this.#clock.monotonicMs() - (this.#users.get(id) ?? Infinity) > CONFIRM_MS;
    // The adapter calls with that role at the expense of a user. No access rule applies to it.
    if (isOverdue && !roles.includes('decoraft:backend'))
      throw new Error(
        `${id} has lost a role in a team whose part has not confirmed that; start its nodes, or resume the paused machines`,
      );
    if (!token?.id?.startsWith(LOGIN_TOKEN_PREFIX)) return false;
    if (this.#sessions.has(token.id.slice(LOGIN_TOKEN_PREFIX.length))) return true;
    if (this.#polledAtMs === undefined)
      throw new Error(
        'the logouts are not loaded; wait for a majority of the nodes, and call logouts.follow(cluster) if you have created them with new Logouts()',
      );
    if (this.#clock.monotonicMs() - this.#polledAtMs > MAX_AGE_MS)
      throw new Error('the logouts are outdated, because their connection is closed or reaches no majority');
    return false;
  };

  /**
   * Loads the latest logouts, and keeps them current until the connection is closed. Waits while the cluster has no
   * majority.
   *
   * @param cluster A connection with the secret, or with the role `decoraft:backend`.
   * @throws DecoraftError `NotFound` if the nodes lack `authMachines`; `PermissionDenied`.
   */
  async follow(cluster: Cluster): Promise<void> {
    const options = createPollOptions();
    const clients = {
      logouts: new AuthLogoutsClient(cluster, 'authLogouts', options),
      store: new AuthStoreClient(cluster, 'authStore', options),
      cluster,
    };
    while (this.#polledAtMs === undefined)
      await this.#poll(clients).catch((error: DecoraftError) => {
        if (error.nextStep !== 'try later') throw error;
        return this.#clock.sleep(POLL_MS);
      });
    void this.#keepPolling(clients);
  }

  /** A live query would not do: its silence may also mean that this node is cut off. */
  async #keepPolling(clients: Clients): Promise<void> {
    while (clients.cluster.status !== 'closed') {
      await this.#clock.sleep(POLL_MS);
      // `isRevoked` reports a failure that lasts.
      await this.#poll(clients).catch(() => undefined);
    }
  }

  async #poll({ cluster, logouts, store }: Clients): Promise<void> {
    const startMs = this.#clock.monotonicMs();
    // This query is linearizable, so the node has applied the switch to the copies before it reports its release.
    const ended = await logouts.listLogouts(this.#latestMs);
    const revoked = (await hasCopies(cluster, createPollOptions())) ? await listRevocations(store) : [];
    this.#addLogouts(ended);
    this.#setRevocations(revoked);
    this.#polledAtMs = startMs;
  }

  #addLogouts(logouts: readonly Logout[]): void {
    for (const [session, endedMs] of logouts) {
      this.#sessions.set(session, endedMs);
      this.#latestMs = endedMs;
    }
    for (const [session, endedMs] of this.#sessions) {
      if (endedMs + KEEP_LOGOUT_MS > this.#latestMs) break;
      this.#sessions.delete(session);
    }
  }

  /** A new revocation may have directly followed the previous poll. So this needs no clock of another server. */
  #setRevocations(keys: readonly string[]): void {
    const previousMs = this.#polledAtMs ?? -Infinity;
    this.#revokedAfterMs = new Map(keys.map((key) => [key, this.#revokedAfterMs.get(key) ?? previousMs]));
    this.#users = new Map();
    for (const [key, afterMs] of this.#revokedAfterMs) {
      const { userId } = parseCopyKey(key);
      this.#users.set(userId, Math.min(afterMs, this.#users.get(userId) ?? Infinity));
    }
  }
}

/**
 * With a signal of its own, a call outlives the stream of a service that has started the polls. The connection may
 * also carry sign-ups, which must not delay a poll.
 */
function createPollOptions(): CallOptions {
  return { signal: new AbortController().signal, timeoutMs: POLL_TIMEOUT_MS, overtakeCommands: true };
}

/** Returns the keys of the copies. Also starts to copy the members from before the upgrade, if that is due. */
async function listRevocations(store: AuthStoreClient): Promise<readonly string[]> {
  let page = await store.listRevocations(undefined);
  // The next poll repeats a call that fails.
  if (page.isFilling) store.beginFilling().catch(() => undefined);
  const keys = [...page.keys];
  while (page.next !== undefined) {
    page = await store.listRevocations(page.next);
    keys.push(...page.keys);
  }
  return keys;
}
