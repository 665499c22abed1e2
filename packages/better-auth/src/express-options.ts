/** The options of `startWebServer`. A wrong one stops the start, because it would leave a route open or broken. */
import type { BetterAuthOptions } from 'better-auth';
import { DecoraftError } from 'decoraft/client';
import { createToken, type DecoraftNode } from 'decoraft/server';
import type { RequestHandler } from 'express';
import { isIP } from 'node:net';
import type { Auth, Login, LoginTokenOptions } from './tokens.js';

const BASE_PATH = '/api/auth';

/** Options of {@link startWebServer}. */
export interface WebServerOptions<Found extends Login> extends Omit<LoginTokenOptions<Found>, 'headers'> {
  /** The result of `betterAuth()`, with `decoraftAdapter` as its database, and the page's origin as its `baseURL`. */
  readonly auth: Auth<Found> & {
    readonly handler: (request: globalThis.Request) => Promise<globalThis.Response>;
  };
  /** Takes all WebSockets. Its option `origins` must have the page's origin. */
  readonly node: DecoraftNode;
  /** The port, which other computers can reach only with `NODE_ENV=production`. */
  readonly port: number;
  /** Receives all other requests: the page, and your own routes. */
  readonly routes: RequestHandler;
  /** The addresses or networks of the proxies whose header `X-Forwarded-For` counts; none by default. */
  readonly trustedProxies?: readonly string[];
  /** Further routes of Better Auth that need a login, such as `organization/leave`. */
  readonly userRoutes?: readonly string[];
  /** Further routes of Better Auth that need no login, or check a password, such as `callback/:id`. */
  readonly visitorRoutes?: readonly string[];
}

/** @throws DecoraftError `InvalidArgument` */
export async function checkWebServerOptions<Found extends Login>(
  options: WebServerOptions<Found>,
): Promise<void> {
  for (const name of ['auth', 'node', 'port', 'routes'] as const)
    if (options[name] === undefined) throw createError(`the option ${name} is missing; pass it`);
  const { auth, port, secret } = options;
  if (!Number.isInteger(port) || port < 0 || port > 65_535)
    throw createError(`port must be an integer from 0 to 65535, got ${port}; check the variable PORT`);
  // Otherwise an invalid secret would only fail the first login.
  await createToken({ secret, id: 'startWebServer' });
  checkAuthOptions(auth.options);

  const paths = new Set(Object.values(auth.api).map((endpoint) => (endpoint as { path?: string }).path));
  for (const name of ['userRoutes', 'visitorRoutes'] as const) {
    const remedy =
      "name a route of Better Auth or of your plug-ins, such as 'list-sessions' or 'callback/:id'";
    checkList(name, options[name], (route) => paths.has(`/${route}`), remedy);
  }
  checkList('trustedProxies', options.trustedProxies, isNetwork, "write it like '10.0.0.9' or '10.0.0.0/8'");
}

/** @throws DecoraftError `InvalidArgument` unless `baseURL` is an origin. */
export function getBaseUrl({ baseURL }: BetterAuthOptions): URL {
  const url = typeof baseURL === 'string' ? URL.parse(baseURL) : null;
  if (url?.host && (url.pathname === '/' || url.pathname === BASE_PATH)) return url;
  const remedy = "set it to the page's origin, such as https://app.example.org";
  throw createError(`the baseURL of Better Auth is ${JSON.stringify(baseURL)}; ${remedy}`);
}

function checkAuthOptions({ basePath = BASE_PATH, disabledPaths }: BetterAuthOptions): void {
  if (basePath !== BASE_PATH)
    throw createError(`the basePath of Better Auth is ${JSON.stringify(basePath)}; remove that option`);
  // Better Auth ignores an entry without the slash, so that route would stay open.
  const remedy = "begin it with a slash, as in '/sign-up/email'";
  checkList("Better Auth's disabledPaths", disabledPaths, (path) => path.startsWith('/'), remedy);
}

const isNetwork = (proxy: string): boolean => isIP(proxy.replace(/\/\d+$/, '')) !== 0;

function checkList(
  name: string,
  list: readonly string[] | undefined,
  isValid: (item: string) => boolean,
  remedy: string,
): void {
  if (list !== undefined && !Array.isArray(list))
    throw createError(`${name} is ${JSON.stringify(list)}; pass an array`);
  for (const item of list ?? [])
    if (typeof item !== 'string' || !isValid(item))
      throw createError(`${name} has ${JSON.stringify(item)}; ${remedy}`);
}

/** Has no stack, because an operator would take one for a bug. */
export function createError(message: string): DecoraftError {
  const error = new DecoraftError('InvalidArgument', `startWebServer: ${message}`);
  error.stack = String(error);
  return error;
}
