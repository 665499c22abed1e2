import type { ThrottledLogger } from '../../base/index.js';
import { ByteWriter, type Clock, type Timer } from '../../base/index.js';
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
  /** Age at which kept messages are dropped. */
  readonly electionTimeoutMs: number;
  readonly clock: Clock;
}

/** How long a new commit index waits for entries to travel with. */
const COMMIT_DELAY_MS = 4;
/** A peer is busy while entries for it follow each other within this time. */
const BUSY_MS = 20;
/** How long a peer counts as serving reads after it has requested a read index. */
const READING_MS = 1_000;

/**
 * Leaves out messages to one peer that would wake both sides for nothing. Safe, because Raft tolerates lost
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
  #lastAcknowledged: { readonly term: number; readonly matchIndex: number } | undefined;
  #delayed: Message | undefined;
  #timer: Timer | undefined;
  #lastEntriesMs = -Infinity;
  #lastReadMs = -Infinity;
  #mayDelay = false;

  constructor(clock: Clock, send: (message: Message) => void) {
    this.#clock = clock;
    this.#send = send;
  }

  add(message: Message): void {
    if (this.#isRepeated(message)) return;
    if (message.kind === 'read-index-response') {
      this.#lastReadMs = this.#clock.monotonicMs();
      this.#mayDelay = false;
    } else if (message.kind === 'append-request' && message.entries.length > 0) {
      const nowMs = this.#clock.monotonicMs();
      this.#mayDelay = nowMs - this.#lastEntriesMs < BUSY_MS && nowMs - this.#lastReadMs > READING_MS;
      this.#lastEntriesMs = nowMs;
      this.#delayed = undefined;
    } else if (message.kind === 'append-request' && this.#mayDelay) {
      this.#delayed = message;
      this.#timer ??= this.#clock.after(COMMIT_DELAY_MS, () => this.flush());
      return;
    }
    this.flush();
    this.#send(message);
  }

  /** Sends the delayed message, if there is one. */
  flush(): void {
    const delayed = this.#delayed;
    this.#timer?.cancel();
    this.#delayed = this.#timer = undefined;
    if (delayed) this.#send(delayed);
  }

  #isRepeated(message: Message): boolean {
    const previous = this.#lastAcknowledged;
    const current = message.kind === 'append-response' && !message.rejected ? message : undefined;
    this.#lastAcknowledged = current;
    return !!current && current.term === previous?.term && current.matchIndex === previous.matchIndex;
  }
}

/** Sends the Raft messages of one group and keeps connections to all its other members open. */
export class PeerMessenger {
  readonly #options: PeerMessengerOptions;
  readonly #largeAppends: LargeAppends;
  readonly #outboxes = new Map<NodeId, PeerOutbox>();
  #isClosed = false;

  constructor(options: PeerMessengerOptions) {
    this.#options = options;
    this.#largeAppends = new LargeAppends(options, (message) => this.#sendWhole(message));
  }

  close(): void {
    this.#flushAll();
    this.#isClosed = true;
    this.#largeAppends.cancelAll();
    this.#options.connections.removeGroup(this.#options.service);
  }

  /**
   * Sets the members to stay connected to. Must be called again after members or their addresses have
   * changed.
   */
  setMembers(ids: readonly string[]): void {
    if (this.#isClosed) return;
    this.#flushAll();
    const { connections, node, service } = this.#options;
    const others = ids.filter((id) => id !== node.id);
    const addresses = others
      .map((id) => node.members.findAddress(id))
      .filter((address) => address !== undefined);
    connections.setMembers(service, new Set(addresses));
  }

  send(message: Message): void {
    const { clock, node } = this.#options;
    if (this.#isClosed || node.members.findAddress(message.to) === undefined) return;
    let outbox = this.#outboxes.get(message.to);
    if (!outbox)
      this.#outboxes.set(message.to, (outbox = new PeerOutbox(clock, (due) => this.#sendNow(due))));
    outbox.add(message);
  }

  /** A member that leaves must still receive the commit index of its removal. */
  #flushAll(): void {
    for (const outbox of this.#outboxes.values()) outbox.flush();
    this.#outboxes.clear();
  }

  #sendNow(message: Message): void {
    const { connections, node } = this.#options;
    const to = this.#isClosed ? undefined : node.members.findAddress(message.to);
    if (to === undefined) return;
    if (!connections.connect(to) && !SENT_RELIABLY.has(message.kind)) return;
    if (message.kind === 'append-request' && this.#largeAppends.take(message, to)) return;
    this.#sendWhole(message);
  }

  #sendWhole(message: Message): void {
    const { addSender, connections, electionTimeoutMs, node, service } = this.#options;
    const to = this.#isClosed ? undefined : node.members.findAddress(message.to);
    if (to === undefined) return;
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
