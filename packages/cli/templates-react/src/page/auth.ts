import { type BetterFetchError, createAuthClient } from 'better-auth/client';
import { organizationClient } from 'better-auth/client/plugins';

/** Calls the routes that `src/server/web.ts` opens. Better Auth calls a team an organization. */
export const auth = createAuthClient({ plugins: [organizationClient()], fetchOptions: { throw: true } });

/** Returns `undefined` if no user is logged in. */
export async function fetchUser() {
  try {
    return (await auth.getSession())?.user;
  } catch (error) {
    if ((error as BetterFetchError).status === 401) return undefined;
    throw error;
  }
}

/** Exchanges the cookie of the login for a token, which the nodes accept. */
export async function fetchToken(): Promise<string | undefined> {
  const response = await fetch('/api/token', { method: 'POST' });
  if (response.status === 401) return undefined;
  if (!response.ok) throw new Error(`no token: HTTP ${response.status}`);
  return response.text();
}
