/**
 * Shares `limits.maxConnections` between the connections of all transports. At the limit, a new connection
 * displaces one that no identified caller has claimed. Users cannot claim the last tenth, so nodes, backends
 * and probes always get in. Backends cannot claim the last twentieth.
 *
 * Storage and the application need file descriptors too. When few are free, the same rules apply
 * below the limit.
 */
import { createRefusal } from '../../base/index.js';
import { getNetwork } from '../visitors/network.js';
import type { Account } from './quotas.js';

/** With fewer free descriptors, a new connection displaces an unclaimed one. */
const SCARCE_DESCRIPTORS = 128;
/** A connection that has arrived with fewer free descriptors is refused if it is a user's. */
const RESERVED_DESCRIPTORS = 64;
/** This many handshakes may always run, so that those of nodes and probes do not displace each other. */
const MIN_UNCLAIMED = 32;

/** The place of one connection. */
export interface Seat {
  /** The remote IPv4 address or IPv6 network. */
  readonly host: string;
  /** Closes the connection at once. */
  readonly close: () => void;
  /** Whether the connection has one of the last descriptors, and they are still scarce. */
  readonly isInReserve: () => boolean;
}

export class Seats {
  /** Connections that were closed to make room for another. */
  displacedCount = 0;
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

  /**
   * Seats a connection until {@link leave}. Calls its `close` at once if all seats are claimed.
   *
   * @param countFree Returns the free file descriptors. Only for a connection that uses one.
   */
  take(remoteAddress: string, close: () => void, countFree = () => Infinity): Seat {
    const free = countFree();
    const isInReserve = (): boolean => free < RESERVED_DESCRIPTORS && countFree() < RESERVED_DESCRIPTORS;
    const seat = { host: getNetwork(remoteAddress), close, isInReserve };
    this.#open.add(seat);
    this.#expose(seat);
    const needsDescriptor = free < SCARCE_DESCRIPTORS && this.#unclaimed.size > MIN_UNCLAIMED;
    if (this.#open.size <= this.#limit && !needsDescriptor) return seat;
    // A flood from one host must not end the handshakes of the others.
    const [oldest] = 2 * this.#crowd.size > this.#unclaimed.size ? this.#crowd : this.#unclaimed;
    this.displace(oldest!);
    return seat;
  }

  /**
   * Protects a seat, and counts it as a connection of the account, until the returned function is called.
   *
   * @param isClient Whether the caller is known not to be a node.
   * @throws DecoraftError `Overloaded`
   */
  claim(seat: Seat, account: Account | undefined, isClient = false): () => void {
    if (account && seat.isInReserve())
      throw createRefusal('Overloaded', 'this node is nearly out of file descriptors; retry later');
    if (isClient && !account && this.#claims >= Math.ceil(0.95 * this.#limit)) {
      const message = `this node keeps the last of ${this.#limit} connections for other nodes; retry later`;
      throw createRefusal('Overloaded', message);
    }
    account?.acquire('connections', 1, { shared: { limit: this.#limit, used: this.#claims } });
    const removeClosable = account?.holder.addClosable(() => seat.close());
    this.#claims += 1;
    this.#protect(seat);
    return () => {
      removeClosable?.();
      account?.release('connections');
      this.#claims -= 1;
      if (this.#open.has(seat)) this.#expose(seat);
    };
  }

  displace(seat: Seat): void {
    this.displacedCount += 1;
    this.leave(seat);
    seat.close();
  }

  /** May be called repeatedly. */
  leave(seat: Seat): void {
    this.#open.delete(seat);
    this.#protect(seat);
  }

  #expose(seat: Seat): void {
    const ofHost = this.#unclaimedByHost.getOrInsertComputed(seat.host, () => new Set());
    ofHost.add(seat);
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
