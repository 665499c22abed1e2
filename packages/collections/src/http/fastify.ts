/** # Rate limits, idempotency and sessions for Fastify */
import type { IdempotencyKeys } from '../idempotency-keys.js';
import type { RateLimiter } from '../rate-limiter.js';
import {
  checkIdempotentOptions,
  type Exchange,
  type HttpRequest,
  type HttpResponse,
  type IdempotentOptions,
  limitRate,
  type RateLimitOptions,
  type RawResponse,
  runOnce,
} from './policies.js';

export { createSessionStore } from './sessions.js';

interface Reply {
  readonly raw: RawResponse;
  code(status: number): unknown;
  headers(values: Record<string, string>): unknown;
  send(body?: unknown): unknown;
}

type Hook<Request> = (request: Request, reply: Reply, done: (error?: Error) => void) => void;

/** Returns an `onRequest` hook that responds with 429 and `Retry-After` above the limit. */
export function rateLimit<Request extends HttpRequest = HttpRequest>(
  limiter: RateLimiter,
  options: RateLimitOptions<Request> = {},
): Hook<NoInfer<Request>> {
  return toHook((exchange) => limitRate(limiter, options, exchange));
}

/** Returns a `preHandler` hook that runs a route once per `Idempotency-Key`. Add it after authentication. */
export function idempotent<Request extends HttpRequest = HttpRequest>(
  keys: IdempotencyKeys,
  options: IdempotentOptions<Request>,
): Hook<NoInfer<Request>> {
  checkIdempotentOptions(options);
  return toHook((exchange) => runOnce(keys, options, exchange));
}

function toHook<Request>(handle: (exchange: Exchange<Request>) => Promise<void>): Hook<Request> {
  return (request, reply, next) => {
    const respond = ({ body, headers, status }: HttpResponse): void => {
      reply.code(status);
      reply.headers(headers);
      reply.send(body.length > 0 ? Buffer.from(body) : undefined);
    };
    handle({ request, raw: reply.raw, respond, next }).catch(next);
  };
}
