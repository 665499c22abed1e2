/** # Rate limits, idempotency and sessions for Express */
import type { Cluster } from 'decoraft/client';
import type { RateLimiter } from '../rate-limits/rate-limiter.js';
import type { IdempotencyKeys } from '../results/idempotency-keys.js';
import type { Exchange, HttpRequest, HttpResponse, RawResponse } from './exchange.js';
import { createIdempotent, type IdempotentOptions } from './idempotent.js';
import { createRateLimit, type RateLimitOptions } from './rate-limit.js';
import { createSessionStore as createStore, type SessionStoreOptions } from './sessions.js';

type Response = RawResponse & { end(body: Uint8Array): unknown };
type Middleware<Request> = (request: Request, response: Response, next: (error?: unknown) => void) => void;

/** Returns middleware that sets `RateLimit`, and responds with 429 above the limit. */
export function rateLimit<Request extends HttpRequest>(
  limiter: RateLimiter,
  options: RateLimitOptions<Request> = {},
): Middleware<Request> {
  return toMiddleware(createRateLimit(limiter, options));
}

/**
 * Returns middleware that runs a route once per `Idempotency-Key`. Add it after authentication.
 */
export function idempotent<Request extends HttpRequest>(
  keys: IdempotencyKeys,
  options: IdempotentOptions<Request>,
): Middleware<Request> {
  return toMiddleware(createIdempotent(keys, options));
}

/**
 * Returns a store for `express-session`.
 *
 * @param session The default export of `express-session`.
 * @param machine The name of a `ReplicatedMap` that holds only sessions.
 */
export function createSessionStore<Store extends object>(
  session: { readonly Store: abstract new () => Store },
  cluster: Cluster,
  machine: string,
  options?: SessionStoreOptions,
): Store {
  return Object.assign(Reflect.construct(session.Store, []) as Store, createStore(cluster, machine, options));
}

function toMiddleware<Request>(handle: (exchange: Exchange<Request>) => Promise<void>): Middleware<Request> {
  return (request, raw, next) => {
    const respond = ({ body, headers, status }: HttpResponse): void => {
      raw.statusCode = status;
      for (const [name, value] of Object.entries(headers)) raw.setHeader(name, value);
      raw.end(Buffer.from(body));
    };
    handle({ request, raw, respond, next }).catch(next);
  };
}
