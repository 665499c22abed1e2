import { type Clock, createRefusal } from '../../base/index.js';
import { type CallContext, defaultLimits, type Holder, methodId } from '../../rpc/index.js';
import type { Channels, HostPorts } from '../common/ports.js';
import type { Duty } from '../duties/duty.js';
import { reachPeer, toForwardingError } from '../peers/peer-errors.js';

/** If a user leaves an item unread this long, the leader has probably filled the flow-control window. */
const STALL_MS = 250;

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
  readonly #clock: Clock;
  readonly #metadata: CallContext['metadata'] | undefined;
  /** Forwarded streams, by the address that serves them. */
  readonly #streams = new Map<AbortController, string>();
  #lastLeaderAddress: string | undefined;

  /** @param metadata Added to the metadata of each forwarded request. */
  constructor(
    service: number,
    { channels, clock }: Pick<HostPorts, 'channels' | 'clock'>,
    metadata?: CallContext['metadata'],
  ) {
    this.#metadata = metadata;
    this.#service = service;
    this.#channels = channels;
    this.#clock = clock;
  }

  /** Whether the leader is known and connected, and has not stopped responding. */
  isConnected({ leaderAddress }: LeaderView): boolean {
    return leaderAddress !== undefined && this.#channels.peek(leaderAddress)?.isSilent === false;
  }

  /**
   * Never repeats the request: only the client can tell whether that is safe.
   *
   * @param endsOnSilence Whether to fail as soon as the leader is found to be silent.
   * @throws DecoraftError `NoLeader` if no leader is known; `Unavailable`, `Overloaded`, or the leader's own
   *   error.
   */
  async call(
    leader: LeaderView,
    method: string,
    payload: Uint8Array,
    call: CallContext,
    endsOnSilence = true,
  ): Promise<Uint8Array> {
    const { remainingMs, signal } = call;
    const metadata = this.#getMetadata(call);
    const address = getLeaderAddress(leader);
    const channel = await reachPeer(this.#channels, address, signal);
    try {
      return await channel.call(this.#service, methodId(method), payload, {
        signal,
        metadata,
        isRepeatable: endsOnSilence,
        ...(remainingMs === undefined ? {} : { timeoutMs: remainingMs }),
      });
    } catch (thrown) {
      throw toForwardingError(thrown, address, signal);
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
    const channel = await reachPeer(this.#channels, address, call.signal);
    const ending = new AbortController();
    const { signal } = ending;
    const end = (): void => ending.abort();
    call.signal.addEventListener('abort', end);
    this.#streams.set(ending, address);
    try {
      const items = channel.stream(this.#service, methodId(method), payload, {
        signal,
        metadata: this.#getMetadata(call),
        isRepeatable: true,
      });
      const holder = call.caller?.account?.holder;
      yield* holder ? countUnread(items, holder, this.#clock) : items;
    } catch (thrown) {
      throw toForwardingError(thrown, address, call.signal);
    } finally {
      this.#streams.delete(ending);
      call.signal.removeEventListener('abort', end);
    }
  }

  /** Ends the streams served by any server but the current leader. Their clients open new ones. */
  maintain({ leaderAddress }: LeaderView): void {
    for (const [ending, address] of this.#streams) if (address !== leaderAddress) ending.abort();
  }

  leaderFound({ leaderAddress }: LeaderView): void {
    const previous = this.#lastLeaderAddress;
    this.#lastLeaderAddress = leaderAddress;
    if (previous !== undefined && previous !== leaderAddress) this.#channels.watch?.noteReplaced(previous);
  }

  removed(): void {
    this.maintain({ leaderAddress: undefined });
  }

  hasStreams(address: string): boolean {
    return [...this.#streams.values()].includes(address);
  }

  endStreams(address: string): void {
    for (const [ending, other] of this.#streams) if (other === address) ending.abort();
  }

  /** Names the original caller: the leader would otherwise grant the call the rights of this node. */
  #getMetadata({ caller, metadata }: CallContext): CallContext['metadata'] {
    const all = this.#metadata ? { ...metadata, ...this.#metadata } : metadata;
    return caller?.toForwarded(all) ?? all;
  }
}

/** Charges a user for the memory of the items that pile up here while it does not read a forwarded stream. */
async function* countUnread(
  items: AsyncIterable<Uint8Array>,
  holder: Holder,
  clock: Clock,
): AsyncGenerator<Uint8Array> {
  for await (const item of items) {
    let unreadBytes = 0;
    const timer = clock.after(STALL_MS, () => {
      // Assume a full window, plus one item, because the last item sent may exceed the window.
      unreadBytes = defaultLimits.streamWindowBytes + item.length;
      holder.add(unreadBytes);
    });
    try {
      yield item;
    } finally {
      timer.cancel();
      holder.release(unreadBytes);
    }
  }
}

function getLeaderAddress({ leaderAddress }: LeaderView): string {
  if (leaderAddress === undefined) {
    throw createRefusal('NoLeader', 'no leader is known because an election is in progress; retry later');
  }
  return leaderAddress;
}
