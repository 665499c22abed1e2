import { PEER_SERVICE_METHOD, PEER_SERVICE_NAME } from 'decoraft/internal/host';
import { type Dialer, methodId, readFrames, serviceId } from 'decoraft/internal/rpc';

const PEER_SERVICE = serviceId(PEER_SERVICE_NAME);
const QUIET_METHODS = [PEER_SERVICE_METHOD.quiescence, PEER_SERVICE_METHOD.quiescenceResponse].map((name) =>
  methodId(name),
);

/** One-way messages between nodes: Raft messages and shared heartbeats. */
export interface Sent {
  /** Number of messages. */
  messages: number;
  /** Number of messages about quiescent groups. */
  quiet: number;
}

/** Counts the messages between the nodes of a `VirtualCluster`, and can isolate nodes. */
export class CountingNetwork {
  /** Isolated nodes. */
  readonly cutOff = new Set<string>();
  sent: Sent = { messages: 0, quiet: 0 };

  readonly dialer = (id: string, network: Dialer): Dialer => ({
    dial: async (address, events, options) => {
      const isCut = (): boolean => this.cutOff.has(id) || this.cutOff.has(address.slice('host-'.length, -2));
      const connection = await network.dial(
        address,
        { ...events, message: (message) => void (isCut() || events.message(message)) },
        options,
      );
      return {
        get bufferedBytes() {
          return connection.bufferedBytes;
        },
        send: (message) => {
          if (isCut()) return;
          this.#count(message);
          connection.send(message);
        },
        close: (code, reason) => connection.close(code, reason),
      };
    },
  });

  #count(message: Uint8Array): void {
    // The initial hello is not one of these frames.
    try {
      readFrames(message, (frame) => {
        if (frame.kind !== 'send') return true;
        this.sent.messages++;
        if (frame.service === PEER_SERVICE && QUIET_METHODS.includes(frame.method)) this.sent.quiet++;
        return true;
      });
    } catch {
      return;
    }
  }
}
