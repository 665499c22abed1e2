import { DecoraftError } from '../base/index.js';
import type { BufferPool } from './buffer-pool.js';
import type { PrepareSocket, WebSocketConstructor } from './websocket-dialer.js';

/** The platform's WebSocket; `undefined` if there is none and the dialer needs one as an option. */
export const PlatformWebSocket: WebSocketConstructor | undefined = (
  globalThis as { readonly WebSocket?: WebSocketConstructor }
).WebSocket;

/** Browsers open and verify TLS connections themselves. */
export const prepareSocket: PrepareSocket = async (_url, { pin, secret, tls } = {}) => {
  if ((secret ?? tls ?? pin) === undefined) return {};
  throw new DecoraftError('InvalidArgument', 'secret, tls and pins need Node.js; give a browser a token');
};

/** Browsers do not report when they have written a message. */
export const buffers: BufferPool | undefined = undefined;
