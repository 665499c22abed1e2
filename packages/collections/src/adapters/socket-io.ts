/** # An adapter for Socket.IO 4, in place of `@socket.io/redis-adapter` */
import { type Cluster, DecoraftError } from 'decoraft/client';
import {
  type Adapter,
  type BroadcastOptions,
  ClusterAdapterWithHeartbeat,
  type ClusterMessage,
  type ClusterResponse,
  MessageType,
} from 'socket.io-adapter';
import { checkOptionNames, checkPositive, MAX_TIMER_MS } from '../support/calls.js';
import { decodeEnvelope, type Envelope } from './envelope.js';
import { type Receiver, Relay } from './relay.js';

/** Options of {@link createAdapter}. */
export interface AdapterOptions {
  /** Servers with the same channel form one Socket.IO cluster; `socket.io` by default. */
  readonly channel?: string;
  /**
   * Milliseconds of silence after which the other servers stop waiting for this one; 10,000 by default. An
   * idle namespace sends two heartbeats in that time. Use the same value on all servers.
   */
  readonly heartbeatTimeoutMs?: number;
}

/** The parts of a Socket.IO namespace that the adapter reads. */
interface Namespace {
  readonly name: string;
  readonly server: { readonly _opts: { readonly connectionStateRecovery?: unknown } };
}

/** Socket.IO does not count the sender with this ID as a server. */
const EMITTER_ID = 'emitter';

/**
 * Returns an adapter that connects Socket.IO servers through a cluster. Every message between servers is a
 * durable command. Local clients never wait for the cluster. A message that cannot be sent within 10 seconds
 * is dropped, with a warning to the `logger` of `connect`.
 *
 * @param machine The name of a `Channels` machine.
 * @throws DecoraftError `InvalidArgument` for invalid options. Socket.IO throws the same if the server has
 *   `connectionStateRecovery`, which the adapter does not support.
 *
 * @example
 * ```ts
 * const io = new Server(3000, { adapter: createAdapter(cluster, 'sockets') });
 * ```
 */
export function createAdapter(
  cluster: Cluster,
  machine: string,
  options: AdapterOptions = {},
): (namespace: Namespace) => Adapter {
  checkOptionNames('createAdapter', options, ['channel', 'heartbeatTimeoutMs']);
  const { channel = 'socket.io', heartbeatTimeoutMs = 10_000 } = options;
  checkPositive({ heartbeatTimeoutMs }, MAX_TIMER_MS);
  const relay = new Relay(cluster, machine, channel);
  // Socket.IO calls this with `new`, which an arrow function does not allow.
  return function (namespace) {
    // oxlint-disable-next-line no-underscore-dangle -- Socket.IO has no other accessor.
    if (namespace.server._opts.connectionStateRecovery) {
      const message = 'createAdapter: connectionStateRecovery is not supported; remove that server option';
      throw new DecoraftError('InvalidArgument', message);
    }
    return new ChannelAdapter(namespace, relay, heartbeatTimeoutMs);
  };
}

/**
 * The base class acts locally only after it has published. This class acts at once, like the default adapter,
 * so that `io.emit(…)` is not overtaken by a later `socket.emit(…)` or `socket.disconnect()`.
 */
class ChannelAdapter extends ClusterAdapterWithHeartbeat implements Receiver {
  readonly #namespace: string;
  readonly #relay: Relay;
  #isClosed = false;

  constructor(namespace: Namespace, relay: Relay, heartbeatTimeout: number) {
    super(namespace, { heartbeatInterval: heartbeatTimeout / 2, heartbeatTimeout });
    this.#namespace = namespace.name;
    this.#relay = relay;
  }

  override init(): void {
    this.#relay.add(this.#namespace, this);
  }

  /** `io.close()` awaits the result, although the base class declares none. */
  // oxlint-disable-next-line typescript/no-misused-promises
  override close(): Promise<void> {
    super.close();
    this.#isClosed = true;
    this.#relay.delete(this.#namespace, this);
    return this.#relay.flush();
  }

  announce(): void {
    super.init();
  }

  receive(envelope: Envelope): void {
    const { from, to = this.uid } = envelope;
    if (from !== this.uid && to === this.uid) this.onMessage(decodeEnvelope(envelope));
  }

  override broadcast(packet: unknown, options: BroadcastOptions): Promise<void> {
    return super.broadcast(packet, this.#share(MessageType.BROADCAST, options, { packet }));
  }

  override addSockets(options: BroadcastOptions, rooms: string[]): Promise<void> {
    return super.addSockets(this.#share(MessageType.SOCKETS_JOIN, options, { rooms }), rooms);
  }

  override delSockets(options: BroadcastOptions, rooms: string[]): Promise<void> {
    return super.delSockets(this.#share(MessageType.SOCKETS_LEAVE, options, { rooms }), rooms);
  }

  override disconnectSockets(options: BroadcastOptions, close: boolean): Promise<void> {
    return super.disconnectSockets(this.#share(MessageType.DISCONNECT_SOCKETS, options, { close }), close);
  }

  protected override async doPublish(message: ClusterMessage): Promise<string> {
    // A `disconnect` handler may broadcast after the close. Other servers must not wait for this one again.
    this.#relay.send(this.#isClosed ? { ...message, uid: EMITTER_ID } : message);
    return '';
  }

  protected override async doPublishResponse(requester: string, response: ClusterResponse): Promise<void> {
    this.#relay.send(this.#isClosed ? { ...response, uid: EMITTER_ID } : response, requester);
  }

  /** Sends an operation to the other servers. @returns The options for its local part. */
  #share(type: MessageType, options: BroadcastOptions, data: object): BroadcastOptions {
    const { except = [], flags, rooms } = options;
    if (flags?.local) return options;
    const opts = { rooms: [...rooms], except: [...except], flags };
    this.publish({ type, data: { ...data, opts } } as ClusterMessage);
    return { ...options, flags: { ...flags, local: true } };
  }
}
