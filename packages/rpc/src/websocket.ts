import type { WebSocketConstructor } from './websocket-dialer.js';

/** The platform's WebSocket; `undefined` if there is none and the dialer needs one as an option. */
export const PlatformWebSocket: WebSocketConstructor | undefined = (
  globalThis as { readonly WebSocket?: WebSocketConstructor }
).WebSocket;
