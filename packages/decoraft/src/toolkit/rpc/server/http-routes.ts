import { DecoraftError, getErrorMessage, type Logger } from '../../base/index.js';
import { isLoopback } from '../connection.js';
import type { ApiHandler } from './http-exchange.js';

/** A plain HTTP request on the port of a server. Its body is ignored. */
export interface HttpRequest {
  readonly method: string;
  /** Without the query. */
  readonly path: string;
  /** Names are in lower case. */
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  /** `host:port` of the caller. */
  readonly remoteAddress: string;
  /** Whether the request arrived over TLS. */
  readonly isEncrypted: boolean;
}

export interface HttpResponse {
  readonly status: number;
  readonly body: string | Uint8Array;
  /** Names are in lower case. The `content-type` is plain text by default. */
  readonly headers?: Readonly<Record<string, string>>;
}

/** Responds to `GET` and `HEAD`. An error is logged, and the caller receives status 500. */
export type HttpHandler = (request: HttpRequest) => HttpResponse | Promise<HttpResponse>;

/**
 * Whether a request comes from this machine and names it. A foreign page can make its own host name resolve
 * to loopback (DNS rebinding), but cannot change the `Host` header. Not an authentication: a local proxy may
 * hide its clients.
 */
export function isLocalRequest({
  headers,
  remoteAddress,
}: Pick<HttpRequest, 'headers' | 'remoteAddress'>): boolean {
  if (isProxied({ headers })) return false;
  return [remoteAddress, String(headers['host'])].every((address) =>
    isLoopback(address.replace(/:\d+$/, '').replace(/^\[(?:::ffff:)?(.*)\]$/, '$1')),
  );
}

/** Whether a proxy has added one of its usual headers. */
export function isProxied({ headers }: Pick<HttpRequest, 'headers'>): boolean {
  return ['forwarded', 'x-forwarded-for', 'x-real-ip'].some((name) => name in headers);
}

/** Node.js joins repeated headers with commas, in their order. */
export function getForwardedFor({ headers }: Pick<HttpRequest, 'headers'>): string | undefined {
  return headers['x-forwarded-for']?.toString();
}

const HEADERS = {
  'content-type': 'text/plain; charset=utf-8',
  'cache-control': 'no-store',
  connection: 'close',
};

/** Handlers of plain HTTP requests by path. Their callers remain strangers to the gate. */
export class HttpRoutes {
  /** See `RpcServer.acceptOwnPages`. */
  acceptsOwnPage: ((request: HttpRequest) => boolean) | undefined;
  /** See `RpcServer.serveApi`. */
  api: { readonly prefix: string; readonly handle: ApiHandler } | undefined;
  readonly #handlers = new Map<string, HttpHandler>();
  readonly #logger: Logger;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  add(path: string, handler: HttpHandler): void {
    if (!path.startsWith('/'))
      throw new DecoraftError('InvalidArgument', `the path ${path} must start with /`);
    if (this.#handlers.has(path)) {
      throw new DecoraftError(
        'InvalidArgument',
        `the path ${path} already has a handler; choose another path`,
      );
    }
    this.#handlers.set(path, handler);
  }

  /** Whether a WebSocket comes from a page of this server that may connect. */
  isFromOwnPage(request: HttpRequest): boolean {
    const { host, origin } = request.headers;
    const own = `${request.isEncrypted ? 'https' : 'http'}://${String(host)}`;
    return origin === own && this.acceptsOwnPage?.(request) === true;
  }

  readonly handle: ApiHandler = async (request) => {
    const { body, headers, status } = await this.#respond(request);
    return { status, body, headers: { ...HEADERS, ...headers } };
  };

  async #respond(request: HttpRequest): Promise<HttpResponse> {
    const { method, path } = request;
    const handler = this.#handlers.get(path);
    if (!handler && path.endsWith('/') && this.#handlers.has(path.slice(0, -1))) {
      // The target is relative, because a proxy may serve this port below a path of its own.
      return { status: 308, body: '', headers: { location: `../${path.split('/').at(-2)}` } };
    }
    if (!handler) {
      const served = [
        'Decoraft clients over WebSocket',
        ...this.#handlers.keys(),
        ...(this.api ? [this.api.prefix] : []),
      ].join(', ');
      return { status: path === '/' ? 200 : 404, body: `This port serves ${served}\n` };
    }
    if (method !== 'GET' && method !== 'HEAD') {
      return { status: 405, body: `${path} only accepts GET and HEAD\n`, headers: { allow: 'GET, HEAD' } };
    }
    try {
      return await handler(request);
    } catch (err) {
      this.#logger.log('error', `${method} ${path} failed: ${getErrorMessage(err)}`, { err });
      return { status: 500, body: `${path} failed; see the log of the server\n` };
    }
  }
}
