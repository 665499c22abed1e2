/** Stands in for the login of an application while its dev server runs. */
import { isLocalRequest } from 'decoraft/internal/rpc/server';
import { createToken, type TokenOptions } from 'decoraft/server';

const TOKEN_PATH = '/@decoraft/token/';
const TOKEN_TTL_MS = 24 * 3_600_000;

/** An ID alone has no roles. */
export type DevUser = string | Pick<TokenOptions, 'id' | 'roles'>;

/** The parts of a request of Vite's server that a login reads. */
interface DevRequest extends Pick<Parameters<typeof isLocalRequest>[0], 'headers'> {
  readonly url?: string | undefined;
  readonly socket: { readonly remoteAddress?: string | undefined; readonly remotePort?: number | undefined };
}

interface DevResponse {
  writeHead(status: number): DevResponse;
  end(body: string): unknown;
}

export type Middleware = (
  request: DevRequest,
  response: DevResponse,
  next: (error?: unknown) => void,
) => void;

/** Serves the tokens of `users`, but not through `vite --host` or a tunnel: no password protects them. */
export function serveTokens(users: readonly DevUser[], secret: TokenOptions['secret']): Middleware {
  const principals = users.map((user) => (typeof user === 'string' ? { id: user } : user));
  return ({ headers, socket: { remoteAddress, remotePort }, url }, response, next) => {
    if (!url?.startsWith(TOKEN_PATH)) return next();
    const user = principals.find(({ id }) => url === TOKEN_PATH + encodeURIComponent(id));
    if (!user || !isLocalRequest({ headers, remoteAddress: `[${remoteAddress}]:${remotePort}` }))
      response
        .writeHead(403)
        .end('Only the `users` in the Vite configuration get tokens, and only on this computer.');
    else createToken({ ...user, secret, ttlMs: TOKEN_TTL_MS }).then((token) => response.end(token), next);
  };
}
