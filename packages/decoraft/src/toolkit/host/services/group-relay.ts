import {
  ByteReader,
  createRefusal,
  DecoraftError,
  getDetail,
  hasCode,
  NO_BYTES,
  sleep,
} from '../../base/index.js';
import {
  decodeQuery,
  decodeResponse,
  decodeWatchRequest,
  encodeResponse,
  GROUP_METHOD,
} from '../../protocol/index.js';
import type { CallContext, Method } from '../../rpc/index.js';
import { addAccess } from '../common/access.js';
import type { HostPorts } from '../common/ports.js';
import { callPeer } from '../peers/call-peer.js';
import { isLost } from '../peers/peer-errors.js';
import { LeaderForwarder } from './leader-forwarder.js';

/** A key in the metadata of a relayed call, which is never relayed again. */
const RELAYED = 'decoraft-relayed';
/** The interval and the timeout of the checks of a member that serves streams. */
const PROBE_MS = 1_000;
/** How long a follower gets no new viewers after a failure. By then, one that is cut off refuses them itself. */
const AVOID_FOLLOWER_MS = 5_000;

export interface GroupRelayOptions {
  readonly group: string;
  readonly service: number;
  readonly ports: Pick<HostPorts, 'channels' | 'clock'>;
  /** Returns the addresses of the other nodes that may host the group, the probable leader first. */
  readonly findHosts: () => readonly string[];
  /** Returns the addresses of the followers for live queries, the preferred one first. Without any, the leader serves. */
  readonly findFollowers?: () => readonly string[];
  /** Further server streams of the group's service. */
  readonly streams: readonly string[];
}

/**
 * Serves the clients of a group on a node that cannot: it passes their calls to a member, in their name. The
 * replies name the leader, so a client that can reach it sends its next command there.
 *
 * Live queries go to a follower, because the leader has the most work with each command. All streams of one relay go to
 * the same follower, so their viewers share its runs, and the results of one command arrive in one message. A client
 * names the last entry that it has seen, so no member returns an older result.
 */
export class GroupRelay {
  readonly methods: readonly Method[];
  readonly #options: GroupRelayOptions;
  readonly #forwarder: LeaderForwarder;
  /** The address that serves each stream of live queries, by {@link toLiveKey}. */
  readonly #liveStreams = new Map<string, string>();
  readonly #watched = new Set<string>();
  /** The members that have failed to serve live queries, with the monotonic time until which they get no new ones. */
  readonly #avoidedUntilMs = new Map<string, number>();
  /** The member that receives all calls, until one fails or a reply names the leader. */
  #address: string | undefined;
  #failures = 0;

  constructor(options: GroupRelayOptions) {
    this.#options = options;
    this.#forwarder = new LeaderForwarder(options.service, options.ports, { [RELAYED]: '1' });
    const { children, events, info, join, joinCheck, keepAlive, live, propose, query } = GROUP_METHOD;
    const { mayHold, relayEvents, relayKeepAlive, watch } = GROUP_METHOD;
    const unary = (name: string, sentAs = name): Method => ({
      kind: 'unary',
      name,
      handle: (payload, call) => this.#call(this.#choose(call), sentAs, payload, call),
    });
    const stream = (name: string, sentAs = name): Method => ({
      kind: 'stream',
      name,
      handle: (payload, call) => this.#stream(this.#choose(call), sentAs, payload, call),
    });
    const methods: readonly Method[] = [
      { kind: 'unary', name: propose, handle: (payload, call) => this.#callBatch('command', payload, call) },
      { kind: 'unary', name: query, handle: (payload, call) => this.#callBatch('query', payload, call) },
      { kind: 'stream', name: live, handle: (payload, call) => this.#live(payload, call) },
      { kind: 'unary', name: watch, handle: (payload, call) => this.#watch(payload, call) },
      unary(keepAlive, relayKeepAlive),
      stream(events, relayEvents),
      ...[relayKeepAlive, mayHold, info, children, join, joinCheck].map((name) => unary(name)),
      ...[relayEvents, ...options.streams].map((name) => stream(name)),
    ];
    this.methods = methods.map(addAccess);
  }

  /** Returns a method of a local replica that relays its calls while `isServing` returns false. */
  addTo(local: Method, isServing: () => boolean): Method {
    const relayed = this.methods.find(({ name }) => name === local.name);
    const isLocal = (payload: Uint8Array, call: CallContext): boolean =>
      local.name === GROUP_METHOD.watch
        ? !this.#liveStreams.has(toLiveKey(decodeWatchRequest(payload).stream, call))
        : isServing() || call.metadata[RELAYED] !== undefined;
    if (local.kind === 'unary' && relayed?.kind === 'unary')
      return {
        ...local,
        handle: (payload: Uint8Array, call: CallContext) =>
          (isLocal(payload, call) ? local : relayed).handle(payload, call),
      };
    if (local.kind === 'stream' && relayed?.kind === 'stream')
      return {
        ...local,
        handle: (payload: Uint8Array, call: CallContext) =>
          (isLocal(payload, call) ? local : relayed).handle(payload, call),
      };
    return local;
  }

  #choose({ metadata }: CallContext): string {
    const { findHosts, group, ports } = this.#options;
    if (metadata[RELAYED] !== undefined)
      throw createRefusal('Unavailable', `group ${group} does not run on this node; retry`);
    if (this.#address === undefined || isLost(ports.channels, this.#address)) {
      const all = findHosts();
      const reachable = all.filter((address) => !isLost(ports.channels, address));
      const hosts = reachable.length > 0 ? reachable : all;
      this.#address = hosts[this.#failures % hosts.length];
    }
    if (this.#address !== undefined) return this.#address;
    throw createRefusal('Unavailable', `group ${group} does not run on any node yet; retry`);
  }

  #chooseForViewer(call: CallContext): string {
    const { findFollowers, ports } = this.#options;
    if (!findFollowers || call.metadata[RELAYED] !== undefined) return this.#choose(call);
    for (const [address, untilMs] of this.#avoidedUntilMs)
      if (untilMs <= ports.clock.monotonicMs()) this.#avoidedUntilMs.delete(address);
    for (const address of findFollowers()) {
      if (this.#avoidedUntilMs.has(address)) continue;
      if (!isLost(ports.channels, address)) return address;
      // No other call may go to that follower, so it would count as lost even after its restart.
      ports.channels.channel(address).catch(() => undefined);
    }
    return this.#choose(call);
  }

  async #callBatch(kind: 'command' | 'query', payload: Uint8Array, call: CallContext): Promise<Uint8Array> {
    const address = this.#choose(call);
    const method = kind === 'command' ? GROUP_METHOD.propose : GROUP_METHOD.query;
    const response = decodeResponse(await this.#call(address, method, payload, call));
    // The leader does not name itself in the reply to a command.
    const leaderAddress = response.leaderAddress ?? (kind === 'command' ? address : undefined);
    if (this.#address === address) this.#address = leaderAddress ?? address;
    return encodeResponse({ ...response, leaderAddress }, kind, call.connection.maxResultBytes);
  }

  async *#live(payload: Uint8Array, call: CallContext): AsyncGenerator<Uint8Array> {
    const address = this.#chooseForViewer(call);
    let key: string | undefined;
    try {
      for await (const item of this.#stream(address, GROUP_METHOD.live, payload, call)) {
        if (key === undefined) this.#liveStreams.set((key = toLiveKey(item, call)), address);
        yield item;
      }
    } catch (thrown) {
      this.#noteViewerError(address, thrown);
      throw thrown;
    } finally {
      if (key !== undefined) this.#liveStreams.delete(key);
    }
  }

  /** The member cannot tell the clients of this node apart, so each may only change its own streams. */
  async #watch(payload: Uint8Array, call: CallContext): Promise<Uint8Array> {
    const address = this.#liveStreams.get(toLiveKey(decodeWatchRequest(payload).stream, call));
    if (address === undefined)
      throw createRefusal('Unavailable', 'the stream of live queries has ended; open another one');
    try {
      return await this.#call(address, GROUP_METHOD.watch, payload, call);
    } catch (thrown) {
      this.#noteViewerError(address, thrown);
      throw thrown;
    }
  }

  /** The client opens another stream after such an error, which must reach another member. */
  #noteViewerError(address: string, thrown: unknown): void {
    // All members of a new part refuse until its split has ended. Its viewers would arrive at the leader, and stay there.
    if (getDetail(thrown, 'isImporting') === true) return;
    const isFull = hasCode(thrown, 'Overloaded') && getDetail(thrown, 'retryAfterMs') === undefined;
    if (!isFull && !isFaultOfMember(thrown)) return;
    this.#avoidedUntilMs.set(address, this.#options.ports.clock.monotonicMs() + AVOID_FOLLOWER_MS);
  }

  async #call(
    leaderAddress: string,
    method: string,
    payload: Uint8Array,
    call: CallContext,
  ): Promise<Uint8Array> {
    // A query may itself block each member that runs it, so its retry waits for the result.
    const endsOnSilence = method !== GROUP_METHOD.query || !decodeQuery(payload).isRetry;
    try {
      return await this.#forwarder.call({ leaderAddress }, method, payload, call, endsOnSilence);
    } catch (thrown) {
      // The client cancels its attempt if a member hangs.
      if (isFaultOfMember(thrown) || hasCode(thrown, 'Cancelled')) this.#avoid(leaderAddress, thrown);
      throw thrown;
    }
  }

  async *#stream(
    leaderAddress: string,
    method: string,
    payload: Uint8Array,
    call: CallContext,
  ): AsyncGenerator<Uint8Array> {
    void this.#watchMember(leaderAddress);
    try {
      yield* this.#forwarder.stream({ leaderAddress }, method, payload, call);
    } catch (thrown) {
      if (isFaultOfMember(thrown)) this.#avoid(leaderAddress, thrown);
      throw thrown;
    }
  }

  #avoid(address: string, thrown: unknown): void {
    if (this.#address !== address) return;
    this.#address = DecoraftError.from(thrown).leaderAddress;
    if (this.#address === undefined) this.#failures += 1;
  }

  /** Ends the streams of a member when it stops responding. Its connection would time out much later. */
  async #watchMember(address: string): Promise<void> {
    const { ports, service } = this.#options;
    if (this.#watched.has(address)) return;
    this.#watched.add(address);
    const probe = { address, service, method: GROUP_METHOD.info, payload: NO_BYTES, timeoutMs: PROBE_MS };
    try {
      for (
        await sleep(ports.clock, PROBE_MS);
        this.#forwarder.hasStreams(address);
        await sleep(ports.clock, PROBE_MS)
      )
        await callPeer(ports, probe);
    } catch (thrown) {
      this.#avoid(address, thrown);
      this.#forwarder.endStreams(address);
    }
    this.#watched.delete(address);
  }
}

function isFaultOfMember(thrown: unknown): boolean {
  const isOutOfOrder = getDetail(thrown, 'outOfOrder') === true;
  return (
    !isOutOfOrder && hasCode(thrown, 'Unavailable', 'DeadlineExceeded', 'NotLeader', 'NoLeader', 'Behind')
  );
}

/** @param stream The first item of a stream of live queries. */
function toLiveKey(stream: Uint8Array, { connection }: CallContext): string {
  return `${connection.id}/${new ByteReader(stream).u53()}`;
}
