import type { Message } from '../../../../src/toolkit/raft/index.js';
import type { Server } from '../support/server.js';

/** A fact that must always hold. Each method throws if it does not. */
export interface Fact {
  /** Called after a server took a ready: its stored log now equals the core's log. */
  taken?(server: Server, servers: readonly Server[]): void;
  /** Called before a server sends a message. */
  sent?(server: Server, message: Message): void;
  /** Called after every step of a server. */
  stepped?(server: Server, servers: readonly Server[]): void;
  /** Called when a server accepts a read. */
  readRequested?(server: Server, context: number, servers: readonly Server[]): void;
}

export function assertFact(condition: boolean, fact: string): asserts condition {
  if (!condition) throw new Error(`broken: ${fact}`);
}
