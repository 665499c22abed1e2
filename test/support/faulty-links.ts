import { type Clock, DecoraftError } from 'decoraft/internal/base';
import type { Connection, Dialer } from 'decoraft/internal/rpc';

/** The paths from one process to the addresses that it dials. They can be slow, silent or refused. */
export class FaultyLinks implements Dialer {
  /** The speed of each direction of each connection. */
  bytesPerSecond = Infinity;
  /** The delay of each direction. It must not shrink, or messages overtake each other. */
  latencyMs = 0;
  sentBytes = 0;
  /** Sees each message that this process sends. */
  onSend: ((message: Uint8Array) => void) | undefined;
  readonly #network: Dialer;
  readonly #clock: Clock;
  /** The deliveries that wait for each silent address. */
  readonly #silent = new Map<string, (() => void)[]>();
  readonly #refused = new Set<string>();
  readonly #connections: [string, Connection][] = [];

  constructor(network: Dialer, clock: Clock) {
    this.#network = network;
    this.#clock = clock;
  }

  /** Holds back everything from and to these addresses, as when packets are dropped. */
  silence(...addresses: readonly string[]): void {
    for (const address of addresses) this.#silent.set(address, this.#silent.get(address) ?? []);
  }

  /** Closes the connections to an address and refuses new ones, like the host of a killed process. */
  refuse(address: string): void {
    this.#refused.add(address);
    for (const [to, connection] of this.#connections) if (to === address) connection.close(1_001, '');
  }

  heal(): void {
    const deliveries = [...this.#silent.values()].flat();
    this.#silent.clear();
    this.#refused.clear();
    for (const deliver of deliveries) deliver();
  }

  readonly dial: Dialer['dial'] = async (address, events, options) => {
    if (this.#refused.has(address))
      throw new DecoraftError('Unavailable', `${address} refuses`, { data: { isRefused: true } });
    const [up, down] = [this.#createWire(address), this.#createWire(address)];
    const connection = await this.#network.dial(
      address,
      {
        message: (message) => down(message.length, () => events.message(message)),
        drained: () => events.drained(),
        closed: (code, reason) => down(0, () => events.closed(code, reason)),
      },
      options,
    );
    this.#connections.push([address, connection]);
    return {
      bufferedBytes: 0,
      send: (message) => {
        this.onSend?.(message);
        up(message.length, () => connection.send(message));
      },
      close: (code, reason) => up(0, () => connection.close(code, reason)),
    };
  };

  /** One direction of a connection. */
  #createWire(address: string): (bytes: number, deliver: () => void) => void {
    let freeMs = 0;
    return (bytes, deliver) => {
      const arrive = (): void => {
        const held = this.#silent.get(address);
        if (held) held.push(deliver);
        else deliver();
      };
      this.sentBytes += bytes;
      if (this.bytesPerSecond === Infinity && this.latencyMs === 0) return arrive();
      const nowMs = this.#clock.monotonicMs();
      freeMs = Math.max(freeMs, nowMs) + 0.001 + (1_000 * bytes) / this.bytesPerSecond;
      this.#clock.after(freeMs - nowMs + this.latencyMs, arrive);
    };
  }
}
