/**
 * Shares `limits.maxConnections` between the connections of all transports. At the limit, a new connection
 * displaces one that no identified caller has claimed. Users cannot claim the last tenth, so nodes, backends
 * and probes always get in.
 */
import type { Account } from './quotas.js';

/** The place of one connection. */
export interface Seat {
  /** The remote address without its port. */
  readonly host: string;
  /** Closes the connection at once. */
  readonly close: () => void;
}

export class Seats {
  readonly #limit: number;
  readonly #open = new Set<Seat>();
  /** Handshakes, public routes and idle HTTP connections. The oldest first, also for each host. */
  readonly #unclaimed = new Set<Seat>();
  readonly #unclaimedByHost = new Map<string, Set<Seat>>();
  /** The largest of those sets, as of the last addition. */
  #crowd = new Set<Seat>();
  #claims = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** Seats a connection until {@link leave}. Calls its `close` at once if all seats are claimed. */
  take(remoteAddress: string, close: () => void): Seat {
    const seat = { host: remoteAddress.replace(/:\d+$/, ''), close };
    this.#open.add(seat);
    this.#expose(seat);
    if (this.#open.size <= this.#limit) return seat;
    // A flood from one host must not end the handshakes of the others.
    const [oldest] = 2 * this.#crowd.size > this.#unclaimed.size ? this.#crowd : this.#unclaimed;
    this.displace(oldest!);
    return seat;
  }

  /**
   * Protects a seat, and counts it as a connection of the account, until the returned function is called.
   *
   * @throws DecoraftError `Overloaded`
   */
  claim(seat: Seat, account: Account | undefined): () => void {
    account?.acquire('connections', 1, { shared: { limit: this.#limit, used: this.#claims } });
    this.#claims += 1;
    this.#protect(seat);
    return () => {
      account?.release('connections');
      this.#claims -= 1;
      if (this.#open.has(seat)) this.#expose(seat);
    };
  }

  displace(seat: Seat): void {
    this.leave(seat);
    seat.close();
  }

  /** May be called repeatedly. */
  leave(seat: Seat): void {
    this.#open.delete(seat);
    this.#protect(seat);
  }

  #expose(seat: Seat): void {
    const ofHost = this.#unclaimedByHost.get(seat.host) ?? new Set();
    this.#unclaimedByHost.set(seat.host, ofHost.add(seat));
    this.#unclaimed.add(seat);
    if (ofHost.size > this.#crowd.size) this.#crowd = ofHost;
  }

  #protect(seat: Seat): void {
    if (!this.#unclaimed.delete(seat)) return;
    const ofHost = this.#unclaimedByHost.get(seat.host)!;
    ofHost.delete(seat);
    if (ofHost.size === 0) this.#unclaimedByHost.delete(seat.host);
  }
}
