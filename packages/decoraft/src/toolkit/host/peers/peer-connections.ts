import { type Clock, getDetail, getErrorMessage, type Logger } from '../../base/index.js';
import { GROUP_METHOD } from '../../protocol/index.js';
import { type Channel, type ChannelPool, methodId, serviceId } from '../../rpc/index.js';
import {
  encodeGroupMessages,
  type GroupMessage,
  PEER_SERVICE_METHOD,
  PEER_SERVICE_NAME,
} from './raft-messages.js';

const STEP = methodId(GROUP_METHOD.step);
const PEER_SERVICE = serviceId(PEER_SERVICE_NAME);
const MESSAGES = methodId(PEER_SERVICE_METHOD.messages);
/**
 * How many refused reconnects are reported to the {@link PeerConnections.onStopped} listeners. More than one,
 * because a late message from the stopped peer may arrive after the first report.
 */
const REPORTED_REFUSALS = 3;

export interface PeerConnectionsOptions {
  readonly channels: Pick<ChannelPool, 'channel' | 'peek' | 'release' | 'skipBackoff'>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** See `HostPorts.soon`. */
  readonly soon: (callback: () => void) => void;
}

/** A Raft message that must survive the loss of a connection. */
export interface KeptMessage extends GroupMessage {
  /** Only the newest message of each kind is kept for each group. */
  readonly kind: string;
  /** Maximum age; older messages are dropped. */
  readonly maxAgeMs: number;
}

/**
 * Connections to the other members. All groups of a server share one connection to each address. It stays
 * open as long as any group has a member there, and a lost connection is reopened in the background with the
 * pool's backoff.
 *
 * Without a connection, messages are dropped, because Raft repeats them. {@link sendReliably} is for the
 * exceptions.
 */
export class PeerConnections {
  readonly #options: PeerConnectionsOptions;
  /** Addresses of the other members of each group, by the group's service. */
  readonly #members = new Map<number, ReadonlySet<string>>();
  readonly #stopListeners = new Map<number, (address: string) => void>();
  /** Addresses for which {@link #keepConnected} runs. */
  readonly #maintained = new Set<string>();
  /** Messages to send again on the next connection: by address, then by group and kind. */
  readonly #kept = new Map<string, Map<string, KeptMessage & { readonly sentMs: number }>>();
  /** Heartbeats and their responses to send at the end of this event loop turn, by address. */
  readonly #heartbeats = new Map<string, GroupMessage[]>();

  constructor(options: PeerConnectionsOptions) {
    this.#options = options;
  }

  setMembers(service: number, addresses: ReadonlySet<string>): void {
    const previous = this.#members.get(service) ?? [];
    this.#members.set(service, addresses);
    for (const address of addresses) this.connect(address);
    for (const address of previous) this.#releaseUnused(address);
  }

  /**
   * Sets the listener of a group for servers that have probably stopped: their connection has closed, and
   * their port refuses a new one. Not called for a silent server, nor behind a proxy that accepts
   * connections.
   */
  onStopped(service: number, listener: (address: string) => void): void {
    this.#stopListeners.set(service, listener);
  }

  /** Removes a group and closes connections that no other group needs. */
  removeGroup(service: number): void {
    const previous = this.#members.get(service) ?? [];
    this.#members.delete(service);
    this.#stopListeners.delete(service);
    for (const address of previous) this.#releaseUnused(address);
  }

  /** Starts to open a connection unless there is one. Returns it if it is open now. */
  connect(address: string): Channel | undefined {
    if (!this.#maintained.has(address)) void this.#keepConnected(address);
    return this.#options.channels.peek(address);
  }

  send(address: string, service: number, method: number, payload: Uint8Array): void {
    this.connect(address)?.send(service, method, payload);
  }

  /**
   * Sends a Raft message now if the connection is open, and once more on the next connection if that opens
   * within `maxAgeMs`: a connection to a node that lost power swallows messages until it is closed.
   */
  sendReliably(address: string, message: KeptMessage): void {
    this.send(address, message.service, STEP, message.payload);
    // Reconnect at once, as the peer may just have restarted. Not for pre-votes: a group without a majority
    // repeats them forever, which would defeat the backoff.
    if (!message.kind.startsWith('pre-vote')) this.#options.channels.skipBackoff(address);
    let kept = this.#kept.get(address);
    if (!kept) this.#kept.set(address, (kept = new Map()));
    const sentMs = this.#options.clock.monotonicMs();
    // A copy, because the payload may be a small part of a large buffer.
    const payload = message.payload.slice();
    kept.set(`${message.service} ${message.kind}`, { ...message, payload, sentMs });
  }

  /** Sends a heartbeat or its response at the end of this turn, in one message with those of other groups. */
  sendHeartbeat(address: string, message: GroupMessage): void {
    if (this.#members.size < 2) return this.send(address, message.service, STEP, message.payload);
    if (this.#heartbeats.size === 0) this.#options.soon(() => this.#flushHeartbeats());
    const queued = this.#heartbeats.get(address);
    if (queued) queued.push(message);
    else this.#heartbeats.set(address, [message]);
  }

  #flushHeartbeats(): void {
    const all = [...this.#heartbeats];
    this.#heartbeats.clear();
    for (const [address, messages] of all) {
      const [first] = messages;
      if (first && messages.length === 1) this.send(address, first.service, STEP, first.payload);
      else this.send(address, PEER_SERVICE, MESSAGES, encodeGroupMessages(messages));
    }
  }

  #isUsed(address: string): boolean {
    for (const addresses of this.#members.values()) if (addresses.has(address)) return true;
    return false;
  }

  #releaseUnused(address: string): void {
    if (this.#isUsed(address)) return;
    this.#kept.delete(address);
    this.#options.channels.release(address);
  }

  /** Opens a connection, and reopens it after every failure, as long as a group has a member there. */
  async #keepConnected(address: string): Promise<void> {
    const { channels, logger } = this.#options;
    this.#maintained.add(address);
    let reportsLeft = 0;
    do {
      try {
        const channel = await channels.channel(address);
        this.#sendKept(address);
        await channel.closed;
        reportsLeft = REPORTED_REFUSALS;
      } catch (thrown) {
        logger.log('debug', 'peer is unreachable', { address, reason: getErrorMessage(thrown) });
        if (getDetail(thrown, 'isRefused') === true && reportsLeft-- > 0)
          for (const listener of this.#stopListeners.values()) listener(address);
      }
    } while (this.#isUsed(address));
    this.#maintained.delete(address);
  }

  #sendKept(address: string): void {
    const kept = this.#kept.get(address);
    if (!kept) return;
    this.#kept.delete(address);
    const nowMs = this.#options.clock.monotonicMs();
    for (const { maxAgeMs, payload, sentMs, service } of kept.values()) {
      if (nowMs - sentMs <= maxAgeMs) this.send(address, service, STEP, payload);
    }
  }
}
