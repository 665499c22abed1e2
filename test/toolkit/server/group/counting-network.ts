import { type Dialer, readFrames } from 'decoraft/internal/rpc';

/** Counts the messages between the nodes of a `VirtualCluster`, and can isolate nodes. */
export class CountingNetwork {
  /** Isolated nodes. */
  readonly cutOff = new Set<string>();
  /** Only one-way messages count, such as those of Raft. */
  messageCount = 0;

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
        if (frame.kind === 'send') this.messageCount++;
        return true;
      });
    } catch {
      return;
    }
  }
}
