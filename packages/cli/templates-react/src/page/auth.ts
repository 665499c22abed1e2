import { createAuthClient } from 'better-auth/client';
import { organizationClient } from 'better-auth/client/plugins';

/** Calls the routes of `src/server/auth.ts`. Better Auth calls a team an organization. */
export const auth = createAuthClient({ plugins: [organizationClient()], fetchOptions: { throw: true } });

/** Exchanges the cookie of the login for a token, which the nodes accept. */
export async function fetchToken(): Promise<string | undefined> {
  const response = await fetch('/api/token', { method: 'POST' });
  if (response.status === 401) return undefined;
  if (!response.ok) throw new Error(`no token: HTTP ${response.status}`);
  return response.text();
}
