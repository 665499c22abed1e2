/** # Rate limits, idempotency and sessions for Fastify */
import { subscribe } from 'node:diagnostics_channel';
import type { RateLimiter } from '../rate-limits/rate-limiter.js';
import type { IdempotencyKeys } from '../results/idempotency-keys.js';
import type { Exchange, HttpRequest, HttpResponse, RawResponse } from './exchange.js';
import { createIdempotent, type IdempotentOptions } from './idempotent.js';
import { createRateLimit, type RateLimitOptions } from './rate-limit.js';

export { createSessionStore } from './sessions.js';

interface Reply {
  readonly raw: RawResponse;
  code(status: number): unknown;
  headers(values: Record<string, string>): unknown;
  send(body?: unknown): unknown;
  then(...args: never[]): unknown;
}

type Hook<Request> = (request: Request, reply: Reply, done: (error?: Error) => void) => void;

/** Returns an `onRequest` hook that sets `RateLimit`, and responds with 429 above the limit. */
export function rateLimit<Request extends HttpRequest = HttpRequest>(
  limiter: RateLimiter,
  options: RateLimitOptions<Request> = {},
): Hook<NoInfer<Request>> {
  return toHook(createRateLimit(limiter, options));
}

/** Returns a `preHandler` hook that runs a route once per `Idempotency-Key`. Add it after authentication. */
export function idempotent<Request extends HttpRequest = HttpRequest>(
  keys: IdempotencyKeys,
  options: IdempotentOptions<Request>,
): Hook<NoInfer<Request>> {
  watchHandlers();
  return toHook(createIdempotent(keys, options));
}

function toHook<Request>(handle: (exchange: Exchange<Request>) => Promise<void>): Hook<Request> {
  return (request, reply, next) => {
    const respond = ({ body, headers, status }: HttpResponse): void => {
      reply.code(status);
      reply.headers(headers);
      reply.send(body.length > 0 ? Buffer.from(body) : undefined);
    };
    handle({ request, raw: reply.raw, respond, next, onRecord: () => sendAfterHandler(reply) }).catch(next);
  };
}

/** Recorded replies that their handler has neither sent, returned nor awaited. */
const unsent = new WeakSet<Reply>();
let isWatching = false;

/**
 * If a handler returns nothing, Fastify sends the reply only to a caller that is still connected. The retry
 * of a caller that has left needs it too.
 */
function watchHandlers(): void {
  if (isWatching) return;
  isWatching = true;
  subscribe('tracing:fastify.request.handler:asyncEnd', (message) => {
    const { reply } = message as { readonly reply: Reply };
    if (unsent.has(reply) && reply.raw.destroyed) reply.send();
  });
}

function sendAfterHandler(reply: Reply): void {
  unsent.add(reply);
  for (const method of ['send', 'then'] as const) {
    const original = reply[method].bind(reply) as (...args: unknown[]) => unknown;
    reply[method] = (...args: unknown[]) => {
      unsent.delete(reply);
      return original(...args);
    };
  }
}
