/** Follows draft-ietf-httpapi-idempotency-key-header. */
import { DecoraftError } from 'decoraft/client';
import { IdempotencyConflict, type IdempotencyKeys } from '../results/idempotency-keys.js';
import { checkPositive, MAX_TIMER_MS } from '../support/calls.js';
import {
  createProblem,
  type Exchange,
  type HttpRequest,
  type HttpResponse,
  toHttpError,
} from './exchange.js';
import { hashJson, hashRequest, StreamedBody } from './fingerprint.js';
import { record } from './record.js';

/** Options of `idempotent`. */
export interface IdempotentOptions<Request> {
  /**
   * Returns the ID of the authenticated caller, so that no caller receives the response of another, or fills
   * the store for all.
   */
  readonly scope: (request: Request) => string;
  /** Whether a request without `Idempotency-Key` fails with status 400; false by default. */
  readonly isRequired?: boolean;
  /**
   * Milliseconds after which a route that has not ended its response counts as failed; 600,000 by default.
   */
  readonly timeoutMs?: number;
  /** The URL of your page about idempotency keys. Refusals name it as their `type`. */
  readonly documentationUrl?: string;
  /** Called if a response was sent but not stored. By default, a warning goes to the console. */
  readonly onError?: (error: unknown) => void;
}

interface StoredResponse extends HttpResponse {
  /** The hash of the request's body, if the route has read it as a stream. */
  readonly bodyDigest?: string | undefined;
}

const MAX_KEY_LENGTH = 255;

const REFUSALS = {
  malformed: [400, `Idempotency-Key must be one string of 1 to ${MAX_KEY_LENGTH} characters`, 0],
  pending: [409, 'The first request is in flight', 1_000],
  mismatch: [422, 'Idempotency-Key was used for another request', 0],
  quota: [429, 'This caller has too many idempotency keys', 60_000],
} as const;

/** Frees the key, because a retry must run the route. */
class NothingToStore extends Error {}

/** @throws DecoraftError `InvalidArgument` for an invalid option. */
export function createIdempotent<Request extends HttpRequest>(
  keys: IdempotencyKeys,
  options: IdempotentOptions<Request>,
): (exchange: Exchange<Request>) => Promise<void> {
  checkOptions(options);
  const { documentationUrl, isRequired = false, scope, timeoutMs = 600_000 } = options;
  // oxlint-disable-next-line no-console -- The response is sent, so the failure would be invisible.
  const { onError = console.warn } = options;

  return async ({ next, onRecord, raw, request, respond }) => {
    const refuse = (reason: keyof typeof REFUSALS): void => {
      const [status, title, retryAfterMs] = REFUSALS[reason];
      respond(createProblem(status, title, { retryAfterMs, type: documentationUrl }));
    };
    const header = request.headers['idempotency-key'];
    const isSafe = ['GET', 'HEAD', 'OPTIONS'].includes(request.method);
    if (isSafe || (header === undefined && !isRequired)) return next();
    const key = parseKey(header);
    if (!key || key.length > MAX_KEY_LENGTH) return refuse('malformed');

    const streamed = StreamedBody.watch(raw.req, request);
    let hasRun = false;
    const runRoute = async (): Promise<StoredResponse> => {
      if (raw.destroyed) throw new NothingToStore();
      hasRun = true;
      const recorded = record(raw, timeoutMs);
      onRecord?.();
      next();
      const response = await recorded;
      if (!response) throw new NothingToStore();
      return { ...response, bodyDigest: streamed?.getDigest() };
    };
    try {
      const caller: unknown = scope(request);
      if (typeof caller !== 'string') throw new TypeError(`scope must return a string, got ${typeof caller}`);
      const { bodyDigest, ...stored } = await keys.run(hashJson([caller, key]), runRoute, {
        fingerprint: await hashRequest(request),
        scope: hashJson(caller).slice(0, 22),
        // `record` has the time limit.
        timeoutMs: MAX_TIMER_MS,
      });
      if (hasRun) return;
      if (bodyDigest !== undefined && bodyDigest !== (await streamed?.readDigest()))
        return refuse('mismatch');
      respond({ ...stored, headers: { ...stored.headers, 'idempotent-replayed': 'true' } });
    } catch (thrown) {
      if (thrown instanceof NothingToStore) return;
      if (hasRun) onError(thrown);
      else if (thrown instanceof IdempotencyConflict) refuse(thrown.reason);
      else next(toHttpError(thrown));
    }
  };
}

function checkOptions({ scope, timeoutMs = 1 }: Partial<IdempotentOptions<never>> = {}): void {
  checkPositive({ timeoutMs }, MAX_TIMER_MS);
  if (typeof scope === 'function') return;
  const message = "idempotent needs the option scope: (request) => the caller's ID";
  throw new DecoraftError('InvalidArgument', message);
}

/**
 * Reads a string of RFC 9651 and ignores its parameters. Also accepts a key without quotes, as Stripe does.
 * Returns `undefined` for several headers, which Node joins with a comma and a space.
 */
function parseKey(header: unknown): string | undefined {
  if (typeof header !== 'string') return undefined;
  if (!header.startsWith('"')) return header.includes(', ') ? undefined : header;
  const [, text] = /^"((?:[ !#-[\]-~]|\\["\\])*)"(?:;[^,]*)?$/.exec(header) ?? [];
  return text?.replaceAll(/\\(.)/g, '$1');
}
