import { ByteWriter, type Clock, type ThrottledLogger, type Timer } from '../../base/index.js';
import { GROUP_METHOD } from '../../protocol/index.js';
import type { Message, NodeId } from '../../raft/index.js';
import { methodId } from '../../rpc/index.js';
import type { NodeView } from '../common/node-view.js';
import { LargeAppends, type LargeAppendsOptions } from './large-appends.js';
import type { PeerConnections } from './peer-connections.js';
import { encodeMessage } from './raft-messages.js';

const STEP = methodId(GROUP_METHOD.step);

/**
 * Messages that are sent again on the next connection, see {@link PeerConnections.sendReliably}. Losing one
 * costs an election timeout; Raft repeats all others within a heartbeat interval.
 */
const SENT_RELIABLY: ReadonlySet<Message['kind']> = new Set([
  'pre-vote-request',
  'pre-vote-response',
  'vote-request',
  'vote-response',
  'timeout-now',
  'transfer-request',
]);

/**
 * Reused for all AppendRequests: the channel copies them at once, and short-lived buffers of their size cause
 * major garbage collections. Grows to at most twice the size that `large-appends.ts` lets through.
 */
const appendWriter = new ByteWriter();

export interface PeerMessengerOptions extends LargeAppendsOptions {
  readonly node: Pick<NodeView, 'id' | 'members'>;
  /** Shared by all groups of this server. */
  readonly connections: PeerConnections;
  /** Also the age after which a message is no longer resent on a new connection. */
  readonly electionTimeoutMs: number;
  readonly clock: Clock;
}

/** How long a request with only a commit index is delayed, in case a request with entries replaces it. */
const COMMIT_DELAY_MS = 4;
/** A peer is busy while entries for it follow each other within this time. */
const BUSY_MS = 20;
/** How long a peer counts as serving reads after it has requested a read index. */
const READING_MS = 1_000;
/** Bounds the peers that the outbox tracks, because the Raft core also responds to non-members. */
const MAX_PEERS = 1_024;

/** The recent messages to one peer. Times are monotonic. */
interface Traffic {
  acknowledged: { readonly term: number; readonly matchIndex: number } | undefined;
  entriesMs: number;
  readMs: number;
  mayDelay: boolean;
  /** The last request, if it carried only a commit index. */
  notice: Message | undefined;
}

/**
 * Leaves out messages to peers that would wake both sides for nothing. Safe, because Raft tolerates lost
 * and late messages. With one command in flight, this halves the messages between the nodes.
 *
 * - A request that carries only a commit index waits briefly for the next entries, which replace it. It
 *   leaves at once if the group is idle, or if reads on the peer may be waiting for it.
 * - An acknowledgement that repeats the previous message is dropped. If that one was lost, the leader repeats
 *   its request after the next heartbeat response, which lets the acknowledgement through.
 */
export class PeerOutbox {
  readonly #clock: Clock;
  readonly #send: (message: Message) => void;
  readonly #traffic = new Map<NodeId, Traffic>();
  readonly #delayed = new Map<NodeId, Message>();
  /** Set while there are delayed messages. */
  #timer: Timer | undefined;

  constructor(clock: Clock, send: (message: Message) => void) {
    this.#clock = clock;
    this.#send = send;
  }

  add(message: Message): void {
    const { kind, to } = message;
    const traffic = this.#traffic.get(to) ?? this.#addPeer(to);
    const previous = traffic.acknowledged;
    const current = (traffic.acknowledged =
      kind === 'append-response' && !message.rejected ? message : undefined);
    if (current && current.term === previous?.term && current.matchIndex === previous.matchIndex) return;
    if (kind === 'append-request') traffic.notice = message.entries.length === 0 ? message : undefined;
    if (kind === 'read-index-response') {
      traffic.readMs = this.#clock.monotonicMs();
      traffic.mayDelay = false;
    } else if (kind === 'append-request' && message.entries.length > 0) {
      const nowMs = this.#clock.monotonicMs();
      traffic.mayDelay = nowMs - traffic.entriesMs < BUSY_MS && nowMs - traffic.readMs > READING_MS;
      traffic.entriesMs = nowMs;
      this.#delayed.delete(to);
    } else if (kind === 'append-request' && traffic.mayDelay) {
      this.#delayed.set(to, message);
      this.#timer ??= this.#clock.after(COMMIT_DELAY_MS, () => this.#flush());
      return;
    }
    if (this.#timer && (this.#delayed.size === 0 || this.#delayed.has(to))) this.#flush();
    this.#send(message);
  }

  /** Repeats this term's requests with only a commit index, so that peers learn this node's applied index. */
  repeatNotices(term: number): void {
    for (const { notice } of this.#traffic.values()) if (notice?.term === term) this.add(notice);
  }

  /** Sends the delayed messages, and forgets all peers. */
  reset(): void {
    this.#flush();
    this.#traffic.clear();
  }

  #flush(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const message of this.#delayed.values()) this.#send(message);
    this.#delayed.clear();
  }

  #addPeer(id: NodeId): Traffic {
    const traffic = {
      acknowledged: undefined,
      entriesMs: -Infinity,
      readMs: -Infinity,
      mayDelay: false,
      notice: undefined,
    };
    if (this.#traffic.size >= MAX_PEERS) this.#traffic.clear();
    this.#traffic.set(id, traffic);
    return traffic;
  }
}

/** Sends the Raft messages of one group and keeps connections to all its other members open. */
export class PeerMessenger {
  readonly #options: PeerMessengerOptions;
  readonly #largeAppends: LargeAppends;
  readonly #outbox: PeerOutbox;
  #isClosed = false;

  constructor(options: PeerMessengerOptions) {
    this.#options = options;
    this.#largeAppends = new LargeAppends(options, (message, to) => this.#sendWhole(message, to));
    this.#outbox = new PeerOutbox(options.clock, (message) => this.#sendNow(message));
  }

  close(): void {
    this.#outbox.reset();
    this.#isClosed = true;
    this.#largeAppends.cancelAll();
    this.#options.connections.removeGroup(this.#options.service);
  }

  /** Sets the members to stay connected to. Must be called again when members or their addresses change. */
  setMembers(ids: readonly string[]): void {
    if (this.#isClosed) return;
    // Flush delayed messages: a member that leaves must still receive the commit index of its removal.
    this.#outbox.reset();
    const { connections, node, service } = this.#options;
    const others = ids.filter((id) => id !== node.id);
    const addresses = others
      .map((id) => node.members.findAddress(id))
      .filter((address) => address !== undefined);
    connections.setMembers(service, new Set(addresses));
  }

  send(message: Message): void {
    if (!this.#isClosed) this.#outbox.add(message);
  }

  /** See {@link PeerOutbox.repeatNotices}. */
  repeatNotices(term: number): void {
    if (!this.#isClosed) this.#outbox.repeatNotices(term);
  }

  #sendNow(message: Message): void {
    const { connections, node } = this.#options;
    const to = node.members.findAddress(message.to);
    if (to === undefined) return;
    if (!connections.connect(to) && !SENT_RELIABLY.has(message.kind)) return;
    if (message.kind === 'append-request' && this.#largeAppends.take(message, to)) return;
    this.#sendWhole(message, to);
  }

  #sendWhole(message: Message, to: string): void {
    const { addSender, connections, electionTimeoutMs, service } = this.#options;
    const { kind } = message;
    const isAppend = kind === 'append-request';
    const payload = encodeMessage(addSender(message), isAppend ? appendWriter.reset() : undefined);
    if (SENT_RELIABLY.has(kind)) {
      connections.sendReliably(to, { service, payload, kind, maxAgeMs: electionTimeoutMs });
    } else if (kind === 'heartbeat' || kind === 'heartbeat-response') {
      connections.sendHeartbeat(to, { service, payload });
    } else {
      connections.send(to, service, STEP, payload);
    }
  }
}

/** Logs a rejected message of a peer, at most once per period of the logger for each sender and reason. */
export function logRejection(
  logger: ThrottledLogger,
  from: string,
  message: string,
  fields: Readonly<Record<string, unknown>> = {},
): void {
  logger.logOnce(`${from}: ${message}`, 'error', message, { from, ...fields });
}
