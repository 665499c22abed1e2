/** The parts of Express and Fastify that the middleware uses, and its own responses. */
import { describeError } from '../support/calls.js';
import { isRetryableOrUnknown } from '../support/waiting.js';

type HeaderValue = string | number | string[] | undefined;

/** The parts of a request that Express and Fastify have in common. */
export interface HttpRequest {
  readonly method: string;
  readonly originalUrl: string;
  readonly ip: string | undefined;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
}

/** The parts of Node's `IncomingMessage` that the adapters use. */
export interface RawRequest extends AsyncIterable<unknown> {
  readonly readableDidRead: boolean;
  readonly readableFlowing: boolean | null;
  readonly readableEnded: boolean;
  readonly readableEncoding: string | null;
  emit(event: string, ...args: never[]): boolean;
}

/** The parts of Node's `ServerResponse` that the adapters use. */
export interface RawResponse {
  statusCode: number;
  readonly req: RawRequest;
  readonly destroyed: boolean;
  getHeaders(): Readonly<Record<string, HeaderValue>>;
  setHeader(name: string, value: string): unknown;
  writeHead(...args: never[]): unknown;
  write(...args: never[]): boolean;
  end(...args: never[]): unknown;
  destroy(...args: never[]): unknown;
  on(event: 'close' | 'pipe', listener: () => void): unknown;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
}

/** One request, independent of the framework. */
export interface Exchange<Request> {
  readonly request: Request;
  readonly raw: RawResponse;
  /** Responds instead of the route. */
  readonly respond: (response: HttpResponse) => void;
  /** Continues with the route, or with the error handler. */
  readonly next: (error?: Error) => void;
  /** Called before a route whose response is recorded. */
  readonly onRecord?: () => void;
}

/** RFC 9457. @param type The URL of a page that describes the problem. */
export function createProblem(
  status: number,
  title: string,
  { retryAfterMs = 0, type }: { readonly retryAfterMs?: number; readonly type?: string | undefined } = {},
): HttpResponse {
  const headers = {
    'content-type': 'application/problem+json',
    ...(retryAfterMs > 0 && { 'retry-after': `${Math.ceil(retryAfterMs / 1_000)}` }),
  };
  return { status, headers, body: new TextEncoder().encode(JSON.stringify({ type, status, title })) };
}

/** Fastify sends the message to the caller, so it must not name nodes. */
export function toHttpError(cause: unknown): Error {
  if (isRetryableOrUnknown(cause))
    return Object.assign(new Error('Service Unavailable', { cause }), { statusCode: 503 });
  return cause instanceof Error ? cause : new Error(describeError(cause));
}

/** Converts a chunk of a stream, without a copy. Anything else, such as a callback, has no bytes. */
export function toBytes(chunk: unknown, encoding: unknown): Uint8Array {
  if (typeof chunk !== 'string') return chunk instanceof Uint8Array ? chunk : new Uint8Array();
  return Buffer.from(chunk, typeof encoding === 'string' && Buffer.isEncoding(encoding) ? encoding : 'utf8');
}
