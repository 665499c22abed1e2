/**
 * # Hosts that vanish
 *
 * A host that loses power closes no connection, and a caller cannot tell it from a slow call or a slow link.
 * Its peers can, because its heartbeats stop. So they detect the silence for all callers:
 *
 * 1. {@link PeerWatch} pings a peer whose Raft messages have stopped. Without a response, it marks the
 *    channel as silent, which fails the calls and streams that this node has forwarded there.
 * 2. `RpcServer.reportSilence` sends one frame to each client, including the other nodes.
 * 3. `ChannelPool` in the client pings that peer too, and without a response marks its channel as silent.
 *    Its repeatable requests fail, and their retries avoid the channel until it receives a message.
 *
 * Nothing is sent while all nodes respond, however many clients and groups there are. Elections do not depend
 * on any of this.
 */
import type { ChannelPool, Probe } from '../../rpc/index.js';
import { getElectionTimeoutMs, type HostSettings } from '../common/settings.js';
import type { TickListener } from '../common/ticker.js';

interface WatchedPeer {
  /** Time since its last Raft message, without the pauses of this process. */
  quietMs: number;
  probe: Probe | undefined;
}

/** Finds the peers of one server that have gone silent. All its groups share one. */
export class PeerWatch implements TickListener {
  readonly #channels: Pick<ChannelPool, 'probe'>;
  /** By address. */
  readonly #peers = new Map<string, WatchedPeer>();
  readonly #tickMs: number;
  readonly #electionMs: number;
  /** Leaves time for the longest permitted call of a machine, which blocks the process of its node. */
  readonly #maxQuietMs: number;

  constructor(channels: Pick<ChannelPool, 'probe'>, settings: HostSettings) {
    const { callTimeoutMs, heartbeatTicks, tickMs } = settings;
    this.#channels = channels;
    this.#tickMs = tickMs;
    this.#electionMs = getElectionTimeoutMs(settings);
    this.#maxQuietMs = Math.max(2 * this.#electionMs, callTimeoutMs) + heartbeatTicks * tickMs;
  }

  /** Must be called for each Raft message. */
  noteMessage(address: string): void {
    if (this.#peers.get(address)?.quietMs !== 0) this.#peers.set(address, { quietMs: 0, probe: undefined });
  }

  /** Must be called when a group has another leader. Ends the wait for the last one, if that is quiet. */
  noteReplaced(address: string): void {
    const peer = this.#peers.get(address);
    // The winner of the election may have counted a tick more.
    if (peer && peer.quietMs + this.#tickMs >= this.#electionMs) this.#conclude(address, peer);
  }

  tick(count: number): void {
    for (const [address, peer] of this.#peers) {
      peer.quietMs += count * this.#tickMs;
      if (peer.quietMs >= this.#maxQuietMs) this.#conclude(address, peer);
      // The peer may just have nothing to send: two followers exchange no messages.
      else if (2 * peer.quietMs > this.#electionMs) peer.probe ??= this.#channels.probe(address);
    }
  }

  /** Messages may have arrived during the pause that are not handled yet. */
  paused(): void {
    for (const address of this.#peers.keys()) this.noteMessage(address);
  }

  #conclude(address: string, { probe }: WatchedPeer): void {
    this.#peers.delete(address);
    probe?.conclude();
  }
}
