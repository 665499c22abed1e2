/** Requests with bodies and responses that stream, for Node's HTTP server and for `fetch` handlers. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { DecoraftError } from '../../base/index.js';
import { type ClientCertificate, formatAddress } from '../connection.js';
import type { Intake } from '../security/gate.js';
import type { Seat } from '../security/seats.js';
import type { HttpRequest } from './http-routes.js';

export interface ApiRequest extends HttpRequest {
  /** Without the question mark. */
  readonly query: string;
  readonly certificate: ClientCertificate | undefined;
  /** Aborts when the response has been sent, or the client has gone. Created on first use. */
  readonly ended: AbortSignal;
  /** The seat of its socket, on the server's own port. */
  readonly seat?: Seat | undefined;
  /** May be called once. Returns `undefined` above `intake.maxBytes`. Throws like `intake.hold`. */
  readBody(intake: Intake): Promise<Uint8Array | undefined>;
  /** Closes the connection without the rest of the response. A handler of the Fetch standard cannot do that. */
  disconnect?(): void;
}

export interface ApiResponse {
  readonly status: number;
  /** Names are in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  /** The next chunk is requested when the client has taken the previous one. Must end after `ended`. */
  readonly body: string | Uint8Array | AsyncIterable<string>;
}

/** Never rejects. */
export type ApiHandler = (request: ApiRequest) => Promise<ApiResponse>;

/** A client that leaves a response unread for this long loses its connection. */
const WRITE_TIMEOUT_MS = 30_000;
/** The kernel takes a smaller body at once. */
const SMALL_BODY_LENGTH = 16_384;

/** The heap that a chunk takes. A client can send each byte as one. */
const CHUNK_BYTES = 256;

class Body {
  readonly #intake: Intake;
  readonly #chunks: Uint8Array[] = [];
  #length = 0;

  constructor(intake: Intake) {
    this.#intake = intake;
  }

  /** Returns false if the body is too large. */
  add(chunk: Uint8Array): boolean {
    if ((this.#length += chunk.length) > this.#intake.maxBytes) return false;
    this.#intake.hold(CHUNK_BYTES + chunk.length);
    this.#chunks.push(chunk);
    return true;
  }

  /** Returns the bytes and keeps none. */
  take(): Uint8Array {
    return this.#chunks.length === 1 ? this.#chunks.pop()! : Buffer.concat(this.#chunks.splice(0));
  }
}

export function getRemoteAddress({ socket }: Pick<IncomingMessage, 'socket'>): string {
  // A socket that listens on `::` reports IPv4 clients as mapped IPv6 addresses.
  const host = socket.remoteAddress?.replace(/^::ffff:(?=\d+\.)/, '') ?? 'unknown';
  return formatAddress({ host, port: socket.remotePort ?? 0 });
}

export class NodeRequest implements ApiRequest {
  readonly method: string;
  readonly path: string;
  readonly query: string;
  readonly headers: HttpRequest['headers'];
  readonly remoteAddress: string;
  readonly isEncrypted: boolean;
  certificate: ClientCertificate | undefined;
  seat: Seat | undefined;
  readonly #request: IncomingMessage;
  readonly #response: ServerResponse | undefined;
  #ended: AbortSignal | undefined;

  constructor(request: IncomingMessage, response?: ServerResponse) {
    const { url = '/' } = request;
    const at = url.indexOf('?');
    this.method = request.method ?? 'GET';
    this.path = at < 0 ? url : url.slice(0, at);
    this.query = at < 0 ? '' : url.slice(at + 1);
    this.headers = request.headers;
    this.remoteAddress = getRemoteAddress(request);
    this.isEncrypted = 'encrypted' in request.socket;
    this.#request = request;
    this.#response = response;
  }

  get ended(): AbortSignal {
    if (this.#ended) return this.#ended;
    const controller = new AbortController();
    if (this.#response?.destroyed) controller.abort();
    else this.#response?.once('close', () => controller.abort());
    return (this.#ended = controller.signal);
  }

  disconnect(): void {
    this.#response?.destroy();
  }

  readBody(intake: Intake): Promise<Uint8Array | undefined> {
    const request = this.#request;
    const body = new Body(intake);
    const { promise, reject, resolve } = Promise.withResolvers<Uint8Array | undefined>();
    const add = (chunk: Uint8Array): void => {
      try {
        if (!body.add(chunk)) resolve(undefined);
      } catch (thrown) {
        reject(thrown);
      }
    };
    const end = (): void => resolve(body.take());
    const close = (): void => {
      if (!request.readableEnded) reject(new DecoraftError('Cancelled', 'the client has disconnected'));
    };
    if (request.readableEnded) {
      add(getParsedBody(request));
      end();
    }
    if (request.destroyed) close();
    request.on('data', add).on('end', end).on('close', close);
    // The rest of a refused body is dropped, so that the client can read the response.
    return promise.finally(() => request.off('data', add).off('end', end).off('close', close));
  }
}

/** Returns the body that a middleware such as `express.json()` has already read. */
function getParsedBody(request: IncomingMessage): Uint8Array {
  const { body = '' } = request as { readonly body?: unknown };
  if (body instanceof Uint8Array) return body;
  return Buffer.from(typeof body === 'string' ? body : JSON.stringify(body));
}

const isWhole = (body: ApiResponse['body']) => typeof body === 'string' || body instanceof Uint8Array;

/** Serves a request of Node's HTTP server. Never throws. */
export function serveNode(handler: ApiHandler, request: NodeRequest, response: ServerResponse): void {
  handler(request)
    .then((result) => writeResponse(response, result))
    .catch(() => response.destroy());
}

function writeResponse(
  response: ServerResponse,
  { body, headers, status }: ApiResponse,
): Promise<void> | void {
  if (!isWhole(body)) return writeChunks(response.writeHead(status, headers), body);
  response.writeHead(status, { ...headers, 'content-length': Buffer.byteLength(body) }).end(body);
  if (body.length > SMALL_BODY_LENGTH) return waitFor(response, 'finish');
}

async function writeChunks(response: ServerResponse, chunks: AsyncIterable<string>): Promise<void> {
  for await (const chunk of chunks) if (!response.write(chunk)) await waitFor(response, 'drain');
  response.end();
}

async function waitFor(response: ServerResponse, event: 'drain' | 'finish'): Promise<void> {
  if (response.destroyed) return;
  const { promise, resolve } = Promise.withResolvers<void>();
  const timer = setTimeout(() => response.destroy(), WRITE_TIMEOUT_MS);
  response.on(event, resolve).on('close', resolve);
  await promise;
  response.off(event, resolve).off('close', resolve);
  clearTimeout(timer);
}

/** Serves a request of the Fetch standard. Never rejects. */
export async function serveFetch(handler: ApiHandler, request: Request): Promise<Response> {
  const { host, pathname, protocol, search } = new URL(request.url);
  const ended = new AbortController();
  // Refers to the request, whose signal stops following its source once the request is collected.
  const end = (): void => ended.abort(request.signal.reason);
  if (request.signal.aborted) end();
  request.signal.addEventListener('abort', end, { signal: ended.signal });
  const { body, headers, status } = await handler({
    method: request.method,
    path: pathname,
    query: search.slice(1),
    headers: { host, ...Object.fromEntries(request.headers) },
    remoteAddress: 'unknown:0',
    isEncrypted: protocol === 'https:',
    certificate: undefined,
    ended: ended.signal,
    async readBody(intake) {
      const received = new Body(intake);
      for await (const chunk of (request.body ?? []) as AsyncIterable<Uint8Array>)
        if (!received.add(chunk)) return undefined;
      return received.take();
    },
  });
  if (!isWhole(body)) return new Response(toStream(body, end), { status, headers });
  end();
  return new Response(body || null, { status, headers });
}

function toStream(chunks: AsyncIterable<string>, end: () => void): ReadableStream<Uint8Array> {
  const iterator = chunks[Symbol.asyncIterator]();
  let isCancelled = false;
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await iterator.next();
      if (isCancelled) return;
      if (!done) return controller.enqueue(Buffer.from(value));
      controller.close();
      end();
    },
    cancel() {
      isCancelled = true;
      end();
      void iterator.return?.();
    },
  });
}
