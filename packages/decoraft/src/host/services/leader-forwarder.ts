import {
  createRefusal,
  DecoraftError,
  getErrorMessageWithoutCode,
  isOutOfService,
} from '../../base/index.js';
import { type CallContext, type Channel, methodId } from '../../rpc/index.js';
import type { Channels } from '../common/ports.js';
import type { Duty } from '../duties/duty.js';

/** The address of the leader, if this server has one. */
export interface LeaderView {
  readonly leaderAddress: string | undefined;
}

/**
 * Forwards requests for the leader that clients sent to this server, over at most one hop: forwarded requests
 * use other method names and are never forwarded again.
 */
export class LeaderForwarder implements Duty {
  readonly #service: number;
  readonly #channels: Channels;
  readonly #metadata: CallContext['metadata'] | undefined;
  /** Forwarded streams, by the address that serves them. */
  readonly #streams = new Map<AbortController, string>();

  /** @param metadata Added to that of each request. */
  constructor(service: number, channels: Channels, metadata?: CallContext['metadata']) {
    this.#metadata = metadata;
    this.#service = service;
    this.#channels = channels;
  }

  /** Whether there is an open connection to a known leader. */
  isConnected({ leaderAddress }: LeaderView): boolean {
    return leaderAddress !== undefined && this.#channels.peek(leaderAddress) !== undefined;
  }

  /**
   * @throws DecoraftError `NoLeader` if no leader is known; `Unavailable`, `Overloaded`, or the leader's own
   *   error.
   */
  async call(
    leader: LeaderView,
    method: string,
    payload: Uint8Array,
    call: CallContext,
  ): Promise<Uint8Array> {
    const { remainingMs, signal } = call;
    const metadata = this.#getMetadata(call);
    const address = getLeaderAddress(leader);
    try {
      const channel = await this.#channel(address, signal);
      return await channel.call(this.#service, methodId(method), payload, {
        signal,
        metadata,
        ...(remainingMs === undefined ? {} : { timeoutMs: remainingMs }),
      });
    } catch (thrown) {
      throw toForwardingError(thrown);
    }
  }

  /** Ends when either side ends it, or when another server becomes leader. Throws like {@link call}. */
  async *stream(
    leader: LeaderView,
    method: string,
    payload: Uint8Array,
    call: CallContext,
  ): AsyncGenerator<Uint8Array> {
    const address = getLeaderAddress(leader);
    const channel = await this.#channel(address, call.signal);
    const ending = new AbortController();
    const { signal } = ending;
    const end = (): void => ending.abort();
    call.signal.addEventListener('abort', end);
    this.#streams.set(ending, address);
    try {
      yield* channel.stream(this.#service, methodId(method), payload, {
        signal,
        metadata: this.#getMetadata(call),
      });
    } catch (thrown) {
      throw toForwardingError(thrown);
    } finally {
      this.#streams.delete(ending);
      call.signal.removeEventListener('abort', end);
    }
  }

  /** Ends the streams served by any server but the current leader. Their clients open new ones. */
  maintain({ leaderAddress }: LeaderView): void {
    for (const [ending, address] of this.#streams) if (address !== leaderAddress) ending.abort();
  }

  removed(): void {
    this.maintain({ leaderAddress: undefined });
  }

  hasStreams(address: string): boolean {
    return [...this.#streams.values()].includes(address);
  }

  /** Ends the streams that one server serves. */
  endStreams(address: string): void {
    for (const [ending, other] of this.#streams) if (other === address) ending.abort();
  }

  /** Names the original caller: the leader would otherwise grant the call the rights of this node. */
  #getMetadata({ caller, metadata }: CallContext): CallContext['metadata'] {
    const all = this.#metadata ? { ...metadata, ...this.#metadata } : metadata;
    return caller?.toForwarded(all) ?? all;
  }

  async #channel(address: string, signal: AbortSignal): Promise<Channel> {
    return this.#channels.peek(address) ?? this.#channels.channel(address, { signal });
  }
}

function getLeaderAddress({ leaderAddress }: LeaderView): string {
  if (leaderAddress === undefined) {
    throw createRefusal('NoLeader', 'no leader is known because an election is in progress; retry later');
  }
  return leaderAddress;
}

/**
 * Converts an error of a forwarded call. A request that was never sent is not in any log; other errors stay
 * unchanged.
 */
function toForwardingError(thrown: unknown): unknown {
  // Unchanged, the error would tell the client that this node has stopped.
  if (isOutOfService(thrown))
    return createRefusal('NoLeader', `the leader has stopped: ${getErrorMessageWithoutCode(thrown)}`);
  if (!(thrown instanceof DecoraftError) || thrown.mayHaveHappened) return thrown;
  const { retryAfterMs } = thrown;
  // The leader has refused this node's credentials, not those of the client.
  const code = thrown.code === 'Unauthenticated' ? 'Unavailable' : thrown.code;
  if (code !== 'Overloaded' && code !== 'Unavailable') return thrown;
  const message = `could not forward the request to the leader: ${getErrorMessageWithoutCode(thrown)}`;
  return createRefusal(code, message, retryAfterMs === undefined ? {} : { retryAfterMs });
}
