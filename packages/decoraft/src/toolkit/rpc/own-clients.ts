/** Lets a server recognise the clients of its own process, which it serves longest during a shutdown. */
import type { Socket } from 'node:net';
import { formatAddress } from './connection.js';

/** Begins the `remoteAddress` of a client that has reached a server of its own process without a socket. */
export const IN_PROCESS = 'in-process';

/** The local `host:port` of each open WebSocket that this process has dialled. */
const addresses = new Set<string>();

/** Records a connected socket until it closes. */
export function addOwnClient(socket: Socket): void {
  const address = formatAddress({ host: socket.localAddress ?? 'unknown', port: socket.localPort ?? 0 });
  addresses.add(address);
  socket.once('close', () => addresses.delete(address));
}

export function isOwnClient(remoteAddress: string): boolean {
  return remoteAddress.startsWith(IN_PROCESS) || addresses.has(remoteAddress);
}
