/** Turns a session of Better Auth into a token of the cluster, and revokes that token when the session ends. */
import type { BetterAuthOptions } from 'better-auth';
import { type Cluster, DecoraftError } from 'decoraft/client';
import { createToken, type NodeOptions, type TokenOptions } from 'decoraft/server';
import { setTimeout as sleep } from 'node:timers/promises';
import { type AuthContext, findSessionUser } from './sessions.js';
import { AuthLogoutsClient } from './store/generated/auth-logouts.client.js';
import { KEEP_LOGOUT_MS, TOKEN_TTL_MS } from './store/limits.js';

/** The ID of a token is this prefix and the ID of its session. */
const TOKEN_PREFIX = 'better-auth:';

const POLL_MS = 500;
/** A poll that has reached a leader which hangs must not hold up the next one. */
const POLL_TIMEOUT_MS = 2_000;
/** A node trusts its logouts for this long after the start of its last successful poll. Elections are shorter. */
const MAX_AGE_MS = 8_000;

interface Login {
  readonly session: { readonly id: string; readonly expiresAt: Date };
  readonly user: { readonly id: string };
}

/** The parts of the result of `betterAuth()` that a token needs. */
interface Auth<Found extends Login> extends AuthContext {
  readonly $Infer: { readonly Session: Found };
  readonly options: object;
  readonly api: {
    getSession(request: {
      headers: Headers;
      query: { disableCookieCache: true; disableRefresh: true };
    }): Promise<NoInfer<Found> | null>;
  };
}

export interface LoginTokenOptions<Found> extends Pick<TokenOptions, 'secret'> {
  /** The headers of the request, with its cookie. */
  readonly headers: Headers;
  /** Returns the roles of the token; none by default. A token keeps its roles until it expires. */
  readonly getRoles?: (login: Found) => readonly string[];
}

/**
 * Creates a token for the user who has sent a request. Returns `undefined` if no user is logged in, also for a
 * session that a plug-in has made up for an API key. The token lasts for five minutes,
 * or until its session expires. With {@link Logouts}, it also ends when its session is deleted.
 *
 * @param auth The result of `betterAuth()`, with `decoraftAdapter` as its database.
 * @throws DecoraftError `InvalidArgument` if Better Auth has a `secondaryStorage`.
 */
export async function createLoginToken<Found extends Login>(
  auth: Auth<Found>,
  { getRoles, headers, secret }: LoginTokenOptions<Found>,
): Promise<string | undefined> {
  if ((auth.options as BetterAuthOptions).secondaryStorage)
    throw new DecoraftError(
      'InvalidArgument',
      'Better Auth keeps its sessions in `secondaryStorage`, where the nodes cannot see a logout; remove that option',
    );
  // A cached cookie outlives its session. A refresh would extend the session, but not the browser's cookie.
  const login = await auth.api.getSession({
    headers,
    query: { disableCookieCache: true, disableRefresh: true },
  });
  if (!login) return undefined;
  const { session, user } = login;
  // The nodes only learn of the end of a session that is stored.
  if ((await findSessionUser(auth, 'id', session.id)) !== user.id) return undefined;
  const ttlMs = Math.min(TOKEN_TTL_MS, session.expiresAt.getTime() - Date.now());
  if (ttlMs <= 0) return undefined;
  return createToken({
    secret,
    id: user.id,
    roles: getRoles?.(login) ?? [],
    tokenId: TOKEN_PREFIX + session.id,
    ttlMs,
  });
}

/**
 * Makes a node refuse the tokens of {@link createLoginToken} whose sessions have ended: by a logout, a revocation,
 * a ban, or the deletion or erasure of the user. Every node needs its own instance.
 *
 * @example
 * ```ts
 * const logouts = new Logouts();
 * const node = await startNode({ machines: { ...machines, ...authMachines }, isRevoked: logouts.isRevoked });
 * await logouts.follow(await connect([node.address], { secret }));
 * ```
 */
export class Logouts {
  /** The time at which each session has ended, by its ID. The oldest comes first. */
  readonly #sessions = new Map<string, number>();
  #latestMs = 0;
  /** `performance.now()` at the start of the last successful poll. */
  #polledAtMs: number | undefined;

  /**
   * The option of `startNode`. For the token of a login, it throws until {@link follow} has resolved, and while the node
   * has received no logouts for eight seconds. The node then answers with `Unavailable`. Other tokens always pass.
   */
  readonly isRevoked: NonNullable<NodeOptions['isRevoked']> = (_principal, token) => {
    if (!token?.id?.startsWith(TOKEN_PREFIX)) return false;
    if (this.#sessions.has(token.id.slice(TOKEN_PREFIX.length))) return true;
    if (this.#polledAtMs === undefined)
      throw new Error(
        'the logouts are not loaded; call logouts.follow(cluster), and keep that connection open',
      );
    if (performance.now() - this.#polledAtMs > MAX_AGE_MS)
      throw new Error(
        'the logouts are outdated, because the connection of logouts.follow is closed or reaches no majority',
      );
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
    // With a signal of its own, the client outlives a stream of a service that calls this method.
    const options = { signal: new AbortController().signal, timeoutMs: POLL_TIMEOUT_MS };
    const client = new AuthLogoutsClient(cluster, 'authLogouts', options);
    while (this.#polledAtMs === undefined) await this.#poll(client).catch(rethrowUnlessTemporary);
    void this.#keepPolling(cluster, client);
  }

  /** A live query would not do: its silence may also mean that this node is cut off. */
  async #keepPolling(cluster: Cluster, client: AuthLogoutsClient): Promise<void> {
    while (cluster.status !== 'closed') {
      await sleep(POLL_MS, undefined, { ref: false });
      // `isRevoked` reports a failure that lasts.
      await this.#poll(client).catch(() => undefined);
    }
  }

  async #poll(client: AuthLogoutsClient): Promise<void> {
    const startMs = performance.now();
    for (const [session, endedMs] of await client.listLogouts(this.#latestMs)) {
      this.#sessions.set(session, endedMs);
      this.#latestMs = endedMs;
    }
    for (const [session, endedMs] of this.#sessions) {
      if (endedMs + KEEP_LOGOUT_MS > this.#latestMs) break;
      this.#sessions.delete(session);
    }
    this.#polledAtMs = startMs;
  }
}

async function rethrowUnlessTemporary(error: DecoraftError): Promise<void> {
  if (error.nextStep !== 'try later') throw error;
  await sleep(POLL_MS);
}
