import {
  type Consistency,
  encodeQuery,
  groupServiceName,
  machineId,
  type OperationId,
} from 'decoraft/internal/protocol';
import { stableHash } from 'decoraft/internal/base';
import {
  type Channel,
  encodeValue,
  methodId,
  openChannel,
  serviceId,
  webSocketDialer,
} from 'decoraft/internal/rpc';
import { WebSocket } from 'ws';

const SERVICE = serviceId(groupServiceName('main'));

/** A raw connection without the client library: no retries and no limits on the client side. */
export class RawConnection {
  readonly #channel: Channel;
  readonly #socket: WebSocket | undefined;

  private constructor(channel: Channel, socket: WebSocket | undefined) {
    this.#channel = channel;
    this.#socket = socket;
  }

  static async open(address: string): Promise<RawConnection> {
    const opened: WebSocket[] = [];
    class Noted extends WebSocket {
      constructor(...given: ConstructorParameters<typeof WebSocket>) {
        super(...given);
        opened.push(this);
      }
    }
    const channel = await openChannel(address, { transport: webSocketDialer({ WebSocket: Noted }) });
    return new RawConnection(channel, opened[0]);
  }

  /** Stops reading from the socket. */
  stopReading(): void {
    this.#socket?.pause();
  }

  /** Requests `count` results of `characters` characters without waiting for them. */
  ask(count: number, length: number, consistency: Consistency): void {
    const query = { machine: machineId('tally'), operation: stableHash('text') as OperationId };
    const payload = encodeQuery({
      calls: [{ ...query, args: encodeValue([length]) }],
      consistency,
      cluster: 0,
      minIndex: 0,
    });
    for (let left = count; left > 0; left--) this.#call('query', payload);
  }

  /** Sends `count` proposals without waiting for the results. */
  propose(count: number, payload: Uint8Array): void {
    for (let left = count; left > 0; left--) this.#call('propose', payload);
  }

  close(): void {
    this.#socket?.terminate();
    this.#channel.close();
  }

  #call(method: string, payload: Uint8Array): void {
    this.#channel.call(SERVICE, methodId(method), payload).catch(() => undefined);
  }
}
