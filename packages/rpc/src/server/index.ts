/**
 * # RPC server
 *
 * For Node only. Reading order:
 *
 * 1. `rpc-server.ts`: listens, accepts connections, shuts down.
 * 2. `connection.ts`: hello, frames, backpressure and keep-alive of one connection.
 * 3. `dispatcher.ts`, `streams.ts`: pass requests to handlers and send the results; limits and deadlines.
 * 4. `service-registry.ts`: registered services, their limits and interceptors.
 * 5. `websocket-listener.ts`: the only user of Node's HTTP server and `ws`.
 *
 * Input is never trusted: every length, count and kind is checked before use. Handlers' exceptions end at the dispatcher.
 */
export { type HandlerWrapper, RpcServer, type RpcServerOptions } from './rpc-server.js';
export type {
  MethodDescription,
  ServerHandler,
  ServerInterceptor,
  ServerRequest,
  ServerResponse,
  ServiceDescription,
  ServiceLimits,
  ServiceOptions,
} from './service-registry.js';
