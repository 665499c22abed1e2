import { type BetterFetchError, createAuthClient } from 'better-auth/client';
import { organizationClient } from 'better-auth/client/plugins';
import type { DecoraftError } from 'decoraft/client';

/** Calls the open routes: see `src/server/web.ts`. Better Auth calls a team an organization. */
export const auth = createAuthClient({ plugins: [organizationClient()], fetchOptions: { throw: true } });

export interface InvitationLink {
  id: string;
  email: string;
  teamName: string;
}

/** Returns `null` if the invitation was used or withdrawn, or has expired. */
export function fetchInvitation(id: string) {
  return post<InvitationLink | null>('/links/invitation', { id });
}

export async function isResetLinkValid(token: string) {
  return (await post<{ isValid: boolean }>('/links/reset', { token })).isValid;
}

async function post<Result>(route: string, body: object): Promise<Result> {
  const result: unknown = await auth.$fetch(route, { method: 'POST', body });
  return result as Result;
}

/** Returns the text for the user. An error of Better Auth is the cause of the error that `useAction` returns. */
export function getMessage({ cause, plainMessage }: DecoraftError): string {
  const response = cause as Partial<BetterFetchError> | undefined;
  if (!response?.status) return plainMessage;
  return response.error?.message ?? 'The server has not confirmed the request. Please try again.';
}

export const hasCode = (thrown: unknown, code: string) => (thrown as BetterFetchError).error?.code === code;

interface Login {
  user: { id: string; name: string; email: string };
  token: string;
}

/** Returns the user, and the option `token` of `connect`; `undefined` if no user is logged in. */
export async function fetchLogin() {
  const login = (await (await sendCookie('/api/login'))?.json()) as Login | undefined;
  if (!login) return undefined;
  const unusedTokens = [login.token];
  return { user: login.user, token: () => unusedTokens.pop() ?? fetchToken() };
}

/** Exchanges the cookie of the login for a token, which the nodes accept. */
export async function fetchToken(): Promise<string | undefined> {
  return (await sendCookie('/api/token'))?.text();
}

/** Returns `undefined` if no user is logged in. */
async function sendCookie(path: string): Promise<Response | undefined> {
  const response = await fetch(path, { method: 'POST' });
  if (response.status === 401) return undefined;
  if (!response.ok) throw new Error(`${path}: HTTP ${response.status}`);
  return response;
}
