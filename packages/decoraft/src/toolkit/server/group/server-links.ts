import {
  type Clock,
  DecoraftError,
  getErrorMessage,
  type Logger,
  MAX_INT32,
  type Random,
  Semaphore,
  ThrottledLogger,
} from '../../base/index.js';
import {
  type Channels,
  decodeGroupMessages,
  ElectionPacer,
  type HostSettings,
  logRejection,
  PEER_SERVICE_METHOD,
  PEER_SERVICE_NAME,
  PeerConnections,
  PeerWatch,
  type SharedServerParts,
  SharedTicker,
} from '../../host/index.js';
import { DEFAULT_GROUP, groupServiceName } from '../../protocol/index.js';
import {
  type CallContext,
  type Channel,
  ChannelPool,
  type Dialer,
  type Method,
  openChannel,
  serviceId,
  toUrgentService,
} from '../../rpc/index.js';
import type { RpcServer } from '../../rpc/server/index.js';

/** Short, because elections need a reconnecting peer quickly. */
const PEER_BACKOFF = { baseMs: 20, maxMs: 250 } as const;
const MAIN_SERVICE = serviceId(groupServiceName(DEFAULT_GROUP));

export interface PeerLinksOptions {
  readonly server: RpcServer;
  /** The ID that this server's certificate names. */
  readonly node: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** See `HostPorts.soon`. */
  readonly soon: (callback: () => void) => void;
  readonly transport: Dialer | undefined;
}

/** Handles a Raft message for one group. */
export type ReceiveRaftMessage = (payload: Uint8Array, call: CallContext) => void;

/** Concurrent downloads from one server, and the bytes that each may have in flight. */
const MAX_DOWNLOADS = 4;
const DOWNLOAD_LIMITS = { streamWindowBytes: 4 * 2 ** 20 };
/** The window keeps the sender from overwriting unread items. The margin is for headers and pings. */
const RING_BYTES = 1.25 * DOWNLOAD_LIMITS.streamWindowBytes;

const LINKS = new WeakMap<RpcServer, SharedPeerLinks>();

/**
 * Objects shared by all groups of one server: one connection to each other server, and one ticker.
 * Created with the first running group and closed with the last.
 */
export class SharedPeerLinks {
  readonly channels: ChannelPool;
  readonly connections: PeerConnections;
  readonly pacer: ElectionPacer;
  readonly #options: PeerLinksOptions;
  readonly #transport: Dialer;
  /** By address. */
  readonly #downloads = new Map<string, Semaphore>();
  readonly #tickers = new Map<string, SharedTicker>();
  readonly #receivers = new Map<number, ReceiveRaftMessage>();
  readonly #rejections: ThrottledLogger;
  #watch: PeerWatch | undefined;

  private constructor(options: PeerLinksOptions) {
    const { clock, logger, node, random, server, soon } = options;
    const transport = (this.#transport = server.dialAsNode(node, options.transport));
    this.#options = options;
    this.#rejections = new ThrottledLogger(logger, clock);
    // Forwarded streams are limited by the peer alone.
    const limits = { maxStreams: MAX_INT32 };
    const onSilent = (address: string, responsive: readonly string[]): void => {
      logger.log('info', 'a peer has stopped responding; its callers move to other nodes', { address });
      void server.reportSilence(responsive);
    };
    this.channels = new ChannelPool({ clock, random, backoff: PEER_BACKOFF, limits, transport, onSilent });
    this.connections = new PeerConnections({ channels: this.channels, clock, logger, soon });
    this.pacer = new ElectionPacer(clock);
    const messages: Method = {
      kind: 'one-way',
      name: PEER_SERVICE_METHOD.messages,
      access: 'node',
      handle: (bytes, call) => this.#receive(bytes, call),
    };
    server.register(PEER_SERVICE_NAME, toUrgentService({ methods: [messages], ignoresContext: true }));
  }

  /**
   * Adds a group.
   *
   * @throws DecoraftError `InvalidArgument` if the group uses another transport or clock than the others.
   */
  static enter(options: PeerLinksOptions, service: number, receive: ReceiveRaftMessage): SharedPeerLinks {
    const { clock, server, transport } = options;
    const links = LINKS.get(server) ?? new SharedPeerLinks(options);
    if (links.#options.transport !== transport || links.#options.clock !== clock) {
      throw new DecoraftError(
        'InvalidArgument',
        'all groups of one server must use the same transport and clock',
      );
    }
    if (server.certificateExpiresAtMs !== undefined && links.#options.node !== options.node) {
      throw new DecoraftError(
        'InvalidArgument',
        `all groups of a server with TLS must use one id, got ${links.#options.node} and ${options.node}`,
      );
    }
    LINKS.set(server, links);
    links.#receivers.set(service, receive);
    return links;
  }

  leave(service: number): void {
    this.#receivers.delete(service);
    this.pacer.leave(service);
    if (this.#receivers.size > 0) return;
    const { server } = this.#options;
    LINKS.delete(server);
    server.unregister(PEER_SERVICE_NAME);
    this.channels.close();
  }

  readonly withOwnChannel: Channels['withOwnChannel'] = (address, signal, download) => {
    const turns = this.#downloads.get(address) ?? new Semaphore(MAX_DOWNLOADS);
    this.#downloads.set(address, turns);
    return turns.run(async () => {
      const { clock } = this.#options;
      const channel = await openChannel(address, {
        clock,
        limits: DOWNLOAD_LIMITS,
        signal,
        transport: {
          dial: (to, events, options) =>
            this.#transport.dial(to, events, { ...options, ringBytes: RING_BYTES }),
        },
      });
      await download(channel).finally(() => channel.close());
    });
  };

  get watch(): PeerWatch | undefined {
    return this.#watch;
  }

  /** The settings of the first group apply to all. */
  startWatch(settings: HostSettings): void {
    if (this.#watch) return;
    this.#watch = new PeerWatch(this.channels, settings);
    this.ticker(settings).observe(this.#watch);
  }

  ticker({ electionTicks, tickMs }: HostSettings): SharedTicker {
    const key = `${electionTicks} of ${tickMs}`;
    let ticker = this.#tickers.get(key);
    if (!ticker) {
      ticker = new SharedTicker({ clock: this.#options.clock, tickMs, maxGapMs: electionTicks * tickMs });
      this.#tickers.set(key, ticker);
    }
    return ticker;
  }

  /** Drops malformed messages, because peers repeat them. */
  #receive(bytes: Uint8Array, call: CallContext): void {
    try {
      for (const { payload, service } of decodeGroupMessages(bytes))
        this.#receivers.get(service)?.(payload, call);
    } catch (thrown) {
      const reason = getErrorMessage(thrown);
      logRejection(this.#rejections, call.connection.remoteAddress, 'dropped an unreadable message', {
        reason,
      });
    }
  }
}

/** One group's access to the shared links, from {@link open} to {@link close}. */
export class GroupPeerLinks {
  readonly #options: PeerLinksOptions;
  readonly #service: number;
  #links: SharedPeerLinks | undefined;

  /** @param service ID of the group's RPC service. */
  constructor(options: PeerLinksOptions, service: number) {
    this.#options = options;
    this.#service = service;
  }

  /**
   * @param receive Handles Raft messages that arrive together with those of other groups.
   * @throws DecoraftError `InvalidArgument` if other groups of this server use another transport or clock.
   */
  open(receive: ReceiveRaftMessage): void {
    this.#links = SharedPeerLinks.enter(this.#options, this.#service, receive);
  }

  close(): void {
    this.#links?.leave(this.#service);
    this.#links = undefined;
  }

  /** See `ChannelPool.peek`. */
  peek(address: string): Channel | undefined {
    return this.#links?.channels.peek(address);
  }

  /** See `ChannelPool.lastError`. */
  lastError(address: string): DecoraftError | undefined {
    return this.#links?.channels.lastError(address);
  }

  /** See `ChannelPool.channel`. */
  async channel(
    address: string,
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): Promise<Channel> {
    return this.#getOpenLinks().channels.channel(address, options);
  }

  readonly withOwnChannel: Channels['withOwnChannel'] = async (address, signal, download) =>
    this.#getOpenLinks().withOwnChannel(address, signal, download);

  get watch(): PeerWatch | undefined {
    return this.#links?.watch;
  }

  /** `undefined` for the main group, which others may depend on, and after {@link close}. */
  get pacer(): ElectionPacer | undefined {
    return this.#service === MAIN_SERVICE ? undefined : this.#links?.pacer;
  }

  /** Returns the shared objects for a group with these settings. */
  shared(settings: HostSettings): SharedServerParts {
    const links = this.#getOpenLinks();
    links.startWatch(settings);
    return {
      ticker: links.ticker(settings),
      connections: links.connections,
      pacer: this.pacer,
    };
  }

  #getOpenLinks(): SharedPeerLinks {
    if (this.#links) return this.#links;
    throw new DecoraftError('Unavailable', 'the group is not running on this server');
  }
}
