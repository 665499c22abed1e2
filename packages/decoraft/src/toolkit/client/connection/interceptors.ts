import type { CallOptions } from './options.js';

/** A call made by the user of this client, before it is sent. Retries belong to the same request. */
export interface ClientRequest {
  /**
   * `live` starts a live query; `subscription` registers a subscription; `service` calls a service method;
   * `stream` calls one that returns a stream.
   */
  readonly kind: 'command' | 'query' | 'live' | 'subscription' | 'service' | 'stream';
  /** The registered name of the machine or service. */
  readonly target: string;
  /** The name of the method or event. */
  readonly method: string;
  /** A copy of the arguments, except a stream sent by the caller: see {@link source}. */
  readonly args: readonly unknown[];
  /** The stream sent by the caller, if a service method takes one. */
  readonly source?: AsyncIterable<unknown>;
  readonly options: CallOptions;
  /** An interceptor may set it for a service. Called with the address of the server before each attempt. */
  readonly onSend?: (address: string) => void;
}

/**
 * Makes the call and returns its result. A `subscription` resolves to `undefined` once it is registered; a
 * `stream` resolves to an `AsyncIterable` whose items arrive while the caller reads them. A `live` request
 * resolves to `undefined` at once.
 */
export type ClientHandler = (request: ClientRequest) => Promise<unknown>;

/**
 * Wraps every call of a connection, like middleware: receives the next handler and returns a replacement. The
 * replacement may call `next` any number of times, change `args`, `source` and `options`, and return another
 * result or throw another error. Changes to `kind`, `target` and `method` are ignored. The first interceptor
 * of a list is the outermost. A call keeps its option `actAs`; setting another fails with `InvalidArgument`.
 *
 * Requests that the client makes on its own (session, heartbeats, event stream) are not intercepted; set
 * their metadata in `connect`.
 *
 * ```ts
 * const timed: Interceptor = (next) => async (request) => {
 *   const started = performance.now();
 *   try {
 *     return await next(request);
 *   } finally {
 *     console.log(request.target, request.method, performance.now() - started);
 *   }
 * };
 * ```
 */
export type Interceptor = (next: ClientHandler) => ClientHandler;

/** Returns `handler` wrapped in all interceptors. */
export function applyInterceptors(
  interceptors: readonly Interceptor[],
  handler: ClientHandler,
): ClientHandler {
  return interceptors.reduceRight((next, interceptor) => interceptor(next), handler);
}
