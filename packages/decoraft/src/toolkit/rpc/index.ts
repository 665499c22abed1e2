/**
 * # RPC
 *
 * Many services over one connection: unary calls, streams in both directions and one-way messages. Payloads
 * are bytes. A lost connection fails all pending calls, and `DecoraftError.mayHaveHappened` tells whether a
 * handler may have run. This layer never retries, never picks another server and is independent of Raft.
 *
 * 1. `channel.ts`, `service.ts`, `limits.ts`: the API of clients and services.
 * 2. `frames.ts`, `values.ts`, `msgpack*.ts`: the wire format, and plain data as MessagePack.
 * 3. `connection.ts`: the transport port, implemented by `websocket-dialer.ts` and `memory-transport.ts`.
 *    `buffer-pool.ts` and `read-ring.ts` recycle buffers, and `parts.ts` splits messages for slow links.
 *    `short-frames.ts` writes a short message as one buffer.
 * 4. `open-channel.ts`, `credentials.ts`, `client-channel.ts`, `client-requests.ts`, `streams.ts`,
 *    `channel-pool.ts`: the client. `pulses.ts` explains why the connection of an idle user costs little.
 * 5. `server/index.ts`: the server and `security/`, for Node only. Everything else also runs in browsers.
 */
export { ChannelPool, type ChannelPoolOptions } from './channel-pool.js';
export type { CallOptions, Channel, ChannelOptions, Probe } from './channel.js';
export {
  type AcceptedConnection,
  type BoundListener,
  type Connection,
  type ConnectionEvents,
  type Dialer,
  type DialOptions,
  formatAddress,
  isLoopback,
  type Listener,
  parseAddress,
} from './connection.js';
export { type ClientCredentials, type ClusterSecret, resolveToken, type TlsFiles } from './credentials.js';
export {
  type Frame,
  type RawFrame,
  readFrames,
  splitFrames,
  WHOLE_PAYLOAD_BYTES,
  writeHello,
  writeRequest,
} from './frames.js';
export {
  checkConnectionLimits,
  type ConnectionLimits,
  defaultLimits,
  resolveLimits,
  type RpcLimits,
  toSharedLimits,
} from './limits.js';
export { memoryNetwork, type MemoryNetwork } from './memory-transport.js';
export { openChannel } from './open-channel.js';
export {
  type AcceptedWork,
  type Account,
  type AccountQuotas,
  DEFAULT_QUOTAS,
  withoutReserve,
} from './security/quotas.js';
export type { Holder } from './security/room.js';
export {
  type BidirectionalStreamMethod,
  type CallContext,
  type Caller,
  callFunction,
  type ClientStreamMethod,
  type ConnectionInfo,
  createFunctionService,
  type FunctionHandlers,
  type Method,
  methodId,
  type OneWayMethod,
  type Service,
  isBuiltInService,
  Refusal,
  serviceId,
  toUrgentService,
  type StreamMethod,
  type UnaryMethod,
  withContext,
} from './service.js';
export { decodeValue, encodeValue } from './values.js';
export {
  dialGuard,
  type WebSocketConstructor,
  webSocketDialer,
  type WebSocketDialerOptions,
  type WebSocketEventLike,
  type WebSocketLike,
  type WebSocketOptions,
} from './websocket-dialer.js';
export { createNoTimeError, getMaxWaitMs, LONG_SLICE_MS, type WorkScheduler } from './work-scheduler.js';
export { isPart, PartJoiner } from './parts.js';
export { getTransferMs } from './parts.js';
