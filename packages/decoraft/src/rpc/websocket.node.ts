import type { ClientRequest } from 'node:http';
import { connect } from 'node:net';
import { WebSocket } from 'ws';
import { BufferPool } from './buffer-pool.js';
import { connectWithRing } from './read-ring.js';
import type * as ClientTls from './security/client-tls.js';
import type { PrepareSocket, WebSocketConstructor, WebSocketOptions } from './websocket-dialer.js';

/**
 * The WebSocket of `ws`: Node 20 has none, and Node 22's supports no limits.
 *
 * Masks frames with zeros, which costs nothing on either side. Unpredictable masks keep scripts of a web page
 * from choosing the bytes that a proxy sees (RFC 6455, section 10.3); a Node program can open sockets and
 * choose them anyway.
 */
class UnmaskedWebSocket extends WebSocket {
  constructor(url: string, protocols: string[], { earlyMessage, ...options }: NodeWebSocketOptions) {
    super(url, protocols, {
      ...options,
      generateMask: (mask) => void mask.writeInt32LE(0),
      ...(earlyMessage && {
        finishRequest: (request: ClientRequest) => endWithMessage(request, earlyMessage),
      }),
    });
    if (!earlyMessage) return;
    // Hides the method for one call.
    this.send = () => void Reflect.deleteProperty(this, 'send');
    // The response to the message may be in the same packet as the upgrade, before `dial` has resolved.
    this.once('open', () => {
      this.pause();
      setImmediate(() => this.resume());
    });
  }
}

interface NodeWebSocketOptions extends WebSocketOptions {
  /** Sent directly after the upgrade request, in place of the first `send`. */
  readonly earlyMessage?: Uint8Array | undefined;
}

const FINAL_BINARY_FRAME = 0x82;
const MASKED = 0x80;
/** In place of a length: the next two bytes contain it. */
const LONG_LENGTH = 126;
const MAX_EARLY_BYTES = 0xffff;

/**
 * Sends a message without waiting for the upgrade, which saves a round trip. RFC 6455 does not allow that, and
 * a proxy may drop the message. So the other side must be a node.
 */
function endWithMessage(request: ClientRequest, message: Uint8Array): void {
  const { length } = message;
  const lengthBytes =
    length < LONG_LENGTH ? [MASKED | length] : [MASKED | LONG_LENGTH, length >> 8, length & 0xff];
  const mask = [0, 0, 0, 0];
  const frame = Buffer.concat([Uint8Array.of(FINAL_BINARY_FRAME, ...lengthBytes, ...mask), message]);
  request.end(() => request.socket?.write(frame));
}

/** Bun and Deno have HTTP clients of their own, which do not share their socket. */
const IS_NODE = !process.versions['bun'] && !process.versions['deno'];

export const PlatformWebSocket: WebSocketConstructor | undefined = UnmaskedWebSocket;

/** Shared by all WebSockets of the process, dialled or accepted. */
export const buffers: BufferPool | undefined = new BufferPool();

let clientTls: Promise<typeof ClientTls> | undefined;

export const prepareSocket: PrepareSocket = async (
  { hostname, port },
  credentials,
  { firstMessage, isUrl, ringBytes, signal },
) => {
  const address = { host: hostname.replaceAll(/[[\]]/g, ''), port: Number(port || (credentials ? 443 : 80)) };
  if (!credentials)
    return { createConnection: () => connectWithRing(ringBytes, (ring) => connect({ ...address, ...ring })) };
  const { connectTls, endsAtNode } = await (clientTls ??= import('./security/client-tls.js'));
  const socket = await connectTls({ ...address, ringBytes, signal }, credentials, isUrl);
  const isEarly =
    IS_NODE && !ringBytes && endsAtNode(socket) && (firstMessage?.length ?? 0) <= MAX_EARLY_BYTES;
  return { createConnection: () => socket, earlyMessage: isEarly ? firstMessage : undefined };
};
