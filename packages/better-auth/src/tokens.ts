/** Turns a session of Better Auth into a token of the cluster. */
import type { BetterAuthOptions } from 'better-auth';
import { DecoraftError } from 'decoraft/client';
import { LOGIN_TOKEN_PREFIX } from 'decoraft/generated/server';
import { createToken, type TokenOptions } from 'decoraft/server';
import { withOneRound } from './adapter/login-reads.js';
import { type AuthContext, findSessionUser } from './sessions.js';
import { TOKEN_TTL_MS } from './store/limits.js';

export interface Login {
  readonly session: { readonly id: string; readonly expiresAt: Date };
  readonly user: { readonly id: string };
}

/** The parts of the result of `betterAuth()` that a token needs. */
export interface Auth<Found extends Login> extends AuthContext {
  readonly $Infer: { readonly Session: Found };
  readonly options: object;
  readonly api: {
    getSession(request: {
      headers: Headers;
      query: { disableCookieCache: true; disableRefresh: boolean };
      returnHeaders: true;
    }): Promise<{ readonly headers?: Headers; readonly response: NoInfer<Found> | null }>;
  };
}

interface CheckedCookie<Found extends Login> {
  /** The values for the header `Set-Cookie` of the response. */
  readonly cookies: string[];
  /** `undefined` if no user is logged in. */
  readonly login: { readonly user: Found['user']; readonly token: string } | undefined;
}

/** Options of {@link createLoginToken}. */
export interface LoginTokenOptions<Found> extends Pick<TokenOptions, 'secret'> {
  /** The headers of the request, with its cookie. */
  readonly headers: Headers;
  /** Returns the roles of the token; none by default. A token keeps its roles until it expires. */
  readonly getRoles?: (login: Found) => readonly string[];
}

/**
 * Creates a token for the user who has sent a request. Returns `undefined` if no user is logged in, also for a
 * session that a plug-in has made up for an API key. The token lasts for five minutes,
 * or until its session expires. It also ends when its session is deleted.
 *
 * @param auth The result of `betterAuth()`, with `decoraftAdapter` as its database.
 * @throws DecoraftError `InvalidArgument` if Better Auth has a `secondaryStorage`.
 */
export async function createLoginToken<Found extends Login>(
  auth: Auth<Found>,
  options: LoginTokenOptions<Found>,
): Promise<string | undefined> {
  // Do not extend the session: this function returns no cookie, so the browser's would not be extended.
  return (await checkCookie(auth, options, { disableRefresh: true })).login?.token;
}

/** Like {@link createLoginToken}, but also returns the user, and extends her login if that is due. */
export function resumeLogin<Found extends Login>(
  auth: Auth<Found>,
  options: LoginTokenOptions<Found>,
): Promise<CheckedCookie<Found>> {
  return checkCookie(auth, options, { disableRefresh: false });
}

async function checkCookie<Found extends Login>(
  auth: Auth<Found>,
  options: LoginTokenOptions<Found>,
  { disableRefresh }: { readonly disableRefresh: boolean },
): Promise<CheckedCookie<Found>> {
  if ((auth.options as BetterAuthOptions).secondaryStorage)
    throw new DecoraftError(
      'InvalidArgument',
      'Better Auth keeps its sessions in `secondaryStorage`, where the nodes cannot see a logout; remove that option',
    );
  return withOneRound(async () => {
    // Bypass the cookie cache, which still reports a session after its deletion.
    const query = { disableCookieCache: true, disableRefresh } as const;
    const { headers, response: found } = await auth.api.getSession({
      headers: options.headers,
      query,
      returnHeaders: true,
    });
    const token = found && (await signToken(auth, found, options));
    return { cookies: headers?.getSetCookie() ?? [], login: token ? { user: found.user, token } : undefined };
  });
}

async function signToken<Found extends Login>(
  auth: AuthContext,
  login: Found,
  { getRoles, secret }: LoginTokenOptions<Found>,
): Promise<string | undefined> {
  const { session, user } = login;
  // Sign only for a stored session: the nodes cannot see the end of one that a plug-in has made up.
  if ((await findSessionUser(auth, 'id', session.id)) !== user.id) return undefined;
  const ttlMs = Math.min(TOKEN_TTL_MS, session.expiresAt.getTime() - Date.now());
  if (ttlMs <= 0) return undefined;
  return createToken({
    secret,
    id: user.id,
    roles: getRoles?.(login) ?? [],
    tokenId: LOGIN_TOKEN_PREFIX + session.id,
    ttlMs,
  });
}
