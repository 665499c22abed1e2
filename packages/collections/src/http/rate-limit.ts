import { DecoraftError } from 'decoraft/client';
import { getNetwork } from 'decoraft/generated/server';
import type { RateLimiter, RateLimitResult } from '../rate-limits/rate-limiter.js';
import { checkOptionNames, checkPositive } from '../support/calls.js';
import { isRetryableOrUnknown } from '../support/waiting.js';
import { createProblem, type Exchange, type HttpRequest, type RawResponse, toHttpError } from './exchange.js';
import { hashJson } from './fingerprint.js';

/** Options of `rateLimit`. */
export interface RateLimitOptions<Request> {
  /**
   * Returns the key of a request, or `undefined` for no limit. By default the IPv4 address or IPv6 network.
   */
  readonly key?: (request: Request) => string | undefined;
  /** Prefix length of the IPv6 networks that share the default key, 1 to 128 bits; 56 by default. */
  readonly ipv6Subnet?: number;
  /** Whether requests pass while the cluster is unavailable. By default they fail with status 503. */
  readonly failOpen?: boolean;
}

const MAX_KEY_LENGTH = 255;

/** @throws DecoraftError `InvalidArgument` for an invalid option. */
export function createRateLimit<Request extends HttpRequest>(
  limiter: RateLimiter,
  options: RateLimitOptions<Request>,
): (exchange: Exchange<Request>) => Promise<void> {
  if (typeof limiter?.consume !== 'function')
    throw new DecoraftError(
      'InvalidArgument',
      'rateLimit takes a RateLimiter first; that has the limit and windowMs',
    );
  checkOptionNames('rateLimit', options, ['key', 'ipv6Subnet', 'failOpen']);
  const {
    failOpen = false,
    ipv6Subnet = 56,
    key: getKey = ({ ip = '' }) => getNetwork(ip, ipv6Subnet),
  } = options;
  checkPositive({ ipv6Subnet }, 128);
  return async ({ next, raw, request, respond }) => {
    try {
      const key = getKey(request);
      if (key !== undefined) {
        const result = await limiter.consume(key.length > MAX_KEY_LENGTH ? hashJson(key) : key);
        setHeaders(raw, limiter, result);
        if (!result.isAllowed) return respond(createProblem(429, 'Too many requests', result));
      }
    } catch (thrown) {
      if (!failOpen || !isRetryableOrUnknown(thrown)) return next(toHttpError(thrown));
    }
    next();
  };
}

/** draft-ietf-httpapi-ratelimit-headers-11, and two fields of its first versions. */
function setHeaders(raw: RawResponse, { limit, name, windowMs }: RateLimiter, result: RateLimitResult): void {
  const before = raw.getHeaders();
  // A string of RFC 9651 has only printable ASCII characters.
  const policy = JSON.stringify(name.replaceAll(/[^ -~]/gu, '?'));
  const append = (field: string, parameters: string): void =>
    void raw.setHeader(field, [before[field] ?? [], policy + parameters].flat().join(', '));
  append('ratelimit-policy', `;q=${limit}${windowMs % 1_000 === 0 ? `;w=${windowMs / 1_000}` : ''}`);
  append(
    'ratelimit',
    `;r=${result.remaining}${result.isAllowed ? '' : `;t=${Math.ceil(result.retryAfterMs / 1_000)}`}`,
  );
  // These fields describe one limit: the one that is closest to refusing.
  if (result.remaining > Number(before['ratelimit-remaining'] ?? Infinity)) return;
  raw.setHeader('ratelimit-limit', `${limit}`);
  raw.setHeader('ratelimit-remaining', `${result.remaining}`);
}
