/**
 * # RPC server
 *
 * For Node only. Reading order:
 *
 * 1. `rpc-server.ts`: listens, accepts connections, shuts down. `options.ts` has its defaults and checks.
 *    `service-drain.ts` lets the services of the application end first.
 * 2. `connection.ts`: hello, frames, backpressure and keep-alive of one connection.
 * 3. `dispatcher.ts`, `streams.ts`: pass requests to handlers and send the results; limits and deadlines.
 *    On a busy server, requests wait in `waiting-requests.ts` for their turn in `../work-scheduler.ts`.
 * 4. `service-registry.ts`: registered services, their limits and interceptors.
 * 5. `websocket-listener.ts`, `websocket-handshakes.ts`, `message-limit.ts`: the only users of Node's HTTP server
 *    and `ws`.
 * 6. `http-routes.ts`, `http-exchange.ts`: plain HTTP on the same port.
 * 7. `../security/`: `gate.ts` identifies, counts and admits the callers of every transport, and `seats.ts`
 *    limits their connections.
 * 8. There, `server-security.ts` combines TLS (`keys.ts`, `certificates.ts`, `server-tls.ts`,
 *    `client-tls.ts`) and authentication (`authenticator.ts`, `tokens.ts`, `open-id.ts`). `access.ts` decides on every
 *    call, `quotas.ts` counts what each user costs, and `room.ts` limits the memory of all users together.
 * 9. `../visitors/`: callers without a token. `address.ts` and `network.ts` tell them apart; `room.ts` and
 *    `time.ts` limit them all.
 *
 * Input is never trusted: every length, count and kind is checked before use. Handlers' exceptions end at the
 * dispatcher.
 */
export type { HttpHandler, HttpRequest, HttpResponse } from './http-routes.js';
export { type RpcServerOptions, SERVER_TYPES, type SimulatedHost, simulation } from './options.js';
export { isRpcHttpServer } from './websocket-listener.js';
export { type HandlerWrapper, RpcServer } from './rpc-server.js';
export { LAST_BODY_MS, RunningWork } from './service-drain.js';
export { stderrLogger } from './stderr-logger.js';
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
export { type Authenticate, type Credentials, type SecurityOptions } from '../security/authenticator.js';
export type { Intake, Pass, IdentifiedConnection } from '../security/gate.js';
export { createSecret, getPin } from '../security/keys.js';
export type { OpenIdOptions } from '../security/open-id.js';
export { createToken, type TokenOptions } from '../security/tokens.js';
export {
  type AccessRules,
  ACT_AS,
  AuthenticatedCaller,
  resolveRoles,
  takesConfiguredRoles,
  type TokenInfo,
} from '../security/access.js';
export { DEFAULT_QUOTAS, type Quotas, type QuotasOption } from '../security/quotas.js';
export { getForwardedFor, isLocalRequest, isProxied } from './http-routes.js';
export { type ApiRequest, type ApiResponse, NodeRequest, serveFetch, serveNode } from './http-exchange.js';
