import type { Clock, Logger } from '@decoraft/base';
import { GROUP_METHOD } from '@decoraft/protocol';
import type { Message, NodeId } from '@decoraft/raft';
import { methodId } from '@decoraft/rpc';
import { LargeAppends } from './large-appends.js';
import type { MemberDirectory } from './members.js';
import type { PeerConnections } from './peer-connections.js';
import type { Channels } from './ports.js';
import { type AddressedMessage, encodeMessage } from './raft-messages.js';

const STEP = methodId(GROUP_METHOD.step);

/**
 * Messages that are sent again on the next connection, see {@link PeerConnections.sendReliably}. Losing one costs an
 * election timeout; Raft repeats all others within a heartbeat interval.
 */
const SENT_RELIABLY: ReadonlySet<Message['kind']> = new Set([
  'pre-vote-request',
  'pre-vote-response',
  'vote-request',
  'vote-response',
  'timeout-now',
  'transfer-request',
]);

/** The node that sends the messages. */
export interface SendingNode {
  readonly id: NodeId;
  readonly members: Pick<MemberDirectory, 'findAddress'>;
  /** Adds this node's cluster, disk and address, by which the recipient checks the sender. */
  addSender<Sent extends Message>(message: Sent): AddressedMessage & { readonly message: Sent };
}

export interface PeerMessengerOptions {
  readonly node: SendingNode;
  readonly service: number;
  readonly channels: Channels;
  /** Shared by all groups of this server. */
  readonly connections: PeerConnections;
  /** Age at which kept messages are dropped. */
  readonly electionTimeoutMs: number;
  readonly logger: Logger;
}

/** Sends the Raft messages of one group and keeps connections to all its other members open. */
export class PeerMessenger {
  readonly #options: PeerMessengerOptions;
  readonly #largeAppends: LargeAppends;
  #isClosed = false;

  constructor(options: PeerMessengerOptions) {
    this.#options = options;
    this.#largeAppends = new LargeAppends(options, (message) => this.#sendWhole(message));
  }

  close(): void {
    this.#isClosed = true;
    this.#largeAppends.cancelAll();
    this.#options.connections.removeGroup(this.#options.service);
  }

  /** Sets the members to stay connected to. Must be called again after members or their addresses have changed. */
  setMembers(ids: readonly string[]): void {
    if (this.#isClosed) return;
    const { connections, node, service } = this.#options;
    const others = ids.filter((id) => id !== node.id);
    const addresses = others
      .map((id) => node.members.findAddress(id))
      .filter((address) => address !== undefined);
    connections.setMembers(service, new Set(addresses));
  }

  send(message: Message): void {
    const { connections, node } = this.#options;
    const to = this.#isClosed ? undefined : node.members.findAddress(message.to);
    if (to === undefined) return;
    if (!connections.connect(to) && !SENT_RELIABLY.has(message.kind)) return;
    if (message.kind === 'append-request' && this.#largeAppends.take(message, to)) return;
    this.#sendWhole(message);
  }

  #sendWhole(message: Message): void {
    const { connections, electionTimeoutMs, node, service } = this.#options;
    const to = this.#isClosed ? undefined : node.members.findAddress(message.to);
    if (to === undefined) return;
    const { kind } = message;
    const payload = encodeMessage(node.addSender(message));
    if (SENT_RELIABLY.has(kind)) {
      connections.sendReliably(to, { service, payload, kind, maxAgeMs: electionTimeoutMs });
    } else if (kind === 'heartbeat' || kind === 'heartbeat-response') {
      connections.sendHeartbeat(to, { service, payload });
    } else {
      connections.send(to, service, STEP, payload);
    }
  }
}

/** Minimum time between two equal warnings about one sender. */
const REPEAT_INTERVAL_MS = 10_000;
/** Maximum number of remembered warnings, so that forged sender names cannot exhaust memory. */
const MAX_WARNINGS = 256;

/** Logs rejected peer messages, at most once per 10 s for each sender and reason. */
export class PeerWarnings {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #lastLoggedMs = new Map<string, number>();

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  about(sender: string, message: string, fields: Readonly<Record<string, unknown>>): void {
    const key = `${sender}: ${message}`;
    const nowMs = this.#clock.monotonicMs();
    const lastMs = this.#lastLoggedMs.get(key);
    if (lastMs !== undefined && nowMs - lastMs < REPEAT_INTERVAL_MS) return;
    if (this.#lastLoggedMs.size >= MAX_WARNINGS) this.#lastLoggedMs.clear();
    this.#lastLoggedMs.set(key, nowMs);
    this.#logger.log('error', message, { from: sender, ...fields });
  }
}
