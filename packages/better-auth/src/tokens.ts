/** Turns a session of Better Auth into a token of the cluster, and revokes that token when the session ends. */
import type { BetterAuthOptions } from 'better-auth';
import { type Cluster, DecoraftError } from 'decoraft/client';
import { createToken, type NodeOptions, type TokenOptions } from 'decoraft/server';
import { AuthLogoutsClient } from './store/generated/auth-logouts.client.js';
import { TOKEN_TTL_MS } from './store/limits.js';

/** The ID of a token is this prefix and the ID of its session. */
const TOKEN_PREFIX = 'better-auth:';

interface Login {
  readonly session: { readonly id: string; readonly expiresAt: Date };
  readonly user: { readonly id: string };
}

/** The parts of the result of `betterAuth()` that a token needs. */
interface Auth<Found extends Login> {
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
 * Creates a token for the user who has sent a request. Returns `undefined` if no user is logged in. The token lasts
 * for five minutes, or until its session expires. With {@link Logouts}, it also ends when its session is deleted.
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
  /** The IDs of the ended sessions; `undefined` while they are unknown. */
  #sessions: ReadonlySet<string> | undefined;

  /** The option of `startNode`. Refuses all tokens of logins until {@link follow} has resolved, and no other token. */
  readonly isRevoked: NonNullable<NodeOptions['isRevoked']> = (_principal, token) => {
    if (!token?.id?.startsWith(TOKEN_PREFIX)) return false;
    if (!this.#sessions)
      throw new Error(
        'the logouts are not loaded; call logouts.follow(cluster), and keep that connection open',
      );
    return this.#sessions.has(token.id.slice(TOKEN_PREFIX.length));
  };

  /**
   * Loads the latest logouts, and keeps them current until the connection is closed.
   *
   * @param cluster A connection with the secret, or with the role `decoraft:backend`.
   * @throws DecoraftError `NotFound` if the nodes lack `authMachines`; `PermissionDenied`.
   */
  follow(cluster: Cluster): Promise<void> {
    return new Promise((resolve, reject) => {
      // With a signal of its own, the query outlives a stream of a service that calls this method.
      new AuthLogoutsClient(cluster, 'authLogouts', { signal: new AbortController().signal }).live
        .listLogouts()
        .subscribe(({ error, status, value }) => {
          this.#sessions = value && new Set(value);
          if (status === 'live') resolve();
          if (status === 'failed') reject(error);
        });
    });
  }
}
