import { createRefusal, DecoraftError } from '../../base/index.js';
import {
  CONFIRM_SESSION,
  decodeCommandNames,
  decodeSessionPositions,
  encodeSessionTimeout,
  GROUP_METHOD,
  isBriefSession,
  type SessionId,
  type SessionPositions,
} from '../../protocol/index.js';
import { type CallContext, encodeValue, type Method } from '../../rpc/index.js';
import { mayHold, type Session } from '../../state-machine/index.js';
import {
  assertOwnSession,
  createAccessCheck,
  findConsumerRefusal,
  findForeignSessionError,
  measureWhenReady,
} from '../common/access.js';
import { createNotLeaderError } from '../common/errors.js';
import type { SessionKeeper } from '../duties/session-keeper.js';
import { getStartedNode, type GroupHost } from '../node/group-host.js';
import type { RaftNode } from '../node/raft-node.js';
import type { LeaderForwarder } from './leader-forwarder.js';

export interface EventServiceOptions {
  readonly host: GroupHost;
  readonly forwarder: LeaderForwarder;
  readonly sessions: Pick<SessionKeeper, 'isExpiring' | 'proposeAcknowledged' | 'touch'>;
}

/**
 * Serves the event stream of a session, and its heartbeats, which acknowledge events. Only the leader does
 * that; followers relay both for clients that cannot reach it.
 */
export class EventService {
  readonly methods: readonly Method[] = [
    {
      kind: 'unary',
      name: GROUP_METHOD.keepAlive,
      handle: (payload, call) => this.#keepAlive(payload, call),
    },
    { kind: 'unary', name: GROUP_METHOD.mayHold, handle: (payload, call) => this.#mayHold(payload, call) },
    { kind: 'stream', name: GROUP_METHOD.events, handle: (payload, call) => this.#events(payload, call) },
    {
      kind: 'unary',
      name: GROUP_METHOD.relayKeepAlive,
      handle: (payload, call) => this.#relayKeepAlive(payload, call),
    },
    {
      kind: 'stream',
      name: GROUP_METHOD.relayEvents,
      handle: (payload, call) => this.#relayEvents(payload, call),
    },
  ];
  readonly #options: EventServiceOptions;
  readonly #host: GroupHost;

  constructor(options: EventServiceOptions) {
    this.#options = options;
    this.#host = options.host;
  }

  async #keepAlive(payload: Uint8Array, call: CallContext): Promise<Uint8Array> {
    const node = getStartedNode(this.#host);
    const { session, positions } = decodeSessionPositions(payload);
    await this.#checkSession(node, session, call);
    const refusal = findConsumerRefusal(node.replica, session, call, this.#host.group);
    if (refusal) throw refusal;
    // Heartbeats do not extend a brief session. Otherwise a user could keep any number of them open.
    if (!isBriefSession(session)) this.#options.sessions.touch(session);
    const { term } = node.state;
    const acknowledge = () => node.events.acknowledge(session, positions, call.caller?.account);
    if (positions.length > 0 && (await measureWhenReady(call, acknowledge)))
      this.#options.sessions.proposeAcknowledged(node);
    if (call.metadata[CONFIRM_SESSION] !== undefined) await this.#confirm(node, session, term, call);
    return encodeSessionTimeout(getSession(node, session).timeoutMs);
  }

  /**
   * Confirms that the session will last for a full timeout after a heartbeat that arrived in `term`. This
   * node must still be the leader of that term, because a successor has not received the heartbeat.
   */
  async #confirm(node: RaftNode, session: SessionId, term: number, call: CallContext): Promise<void> {
    await node.reads.linearize('round', call);
    if (!node.isLeader || node.state.term !== term) throw createNotLeaderError(node);
    if (this.#options.sessions.isExpiring(session))
      throw createRefusal('Unavailable', `session ${session} is about to expire`);
  }

  /** Any node responds, because the result only depends on its build. */
  async #mayHold(payload: Uint8Array, call: CallContext): Promise<Uint8Array> {
    const { replica, snapshots } = getStartedNode(this.#host);
    const commands = decodeCommandNames(payload);
    await snapshots.whenRestored();
    return encodeValue(
      await measureWhenReady(call, () => commands.some((command) => mayHold(replica, command))),
    );
  }

  async #relayKeepAlive(payload: Uint8Array, call: CallContext): Promise<Uint8Array> {
    const node = getStartedNode(this.#host);
    if (node.isLeader) return this.#keepAlive(payload, call);
    return this.#options.forwarder.call(node, GROUP_METHOD.keepAlive, payload, call);
  }

  #relayEvents(payload: Uint8Array, call: CallContext): AsyncIterable<Uint8Array> {
    const node = getStartedNode(this.#host);
    if (node.isLeader) return this.#events(payload, call);
    return this.#options.forwarder.stream(node, GROUP_METHOD.events, payload, call);
  }

  #events(payload: Uint8Array, call: CallContext): AsyncIterable<Uint8Array> {
    const request: SessionPositions = decodeSessionPositions(payload);
    return new LazyAsyncIterator(async () => {
      const node = getStartedNode(this.#host);
      await this.#checkSession(node, request.session, call);
      // A subscription may only seem to be missing: a new leader must first apply its predecessors' entries.
      if (!hasSubscriptions(node, request)) await node.reads.linearize('round', call);
      const checkAccess = createAccessCheck(call, this.#host.group);
      return measureWhenReady(call, () => node.events.open(request, checkAccess, call.caller?.account));
    });
  }

  /**
   * Rejects a session that is unknown, or belongs to another caller or cluster. A session may only seem to be
   * missing on a new leader, which therefore first applies its predecessors' entries.
   */
  async #checkSession(node: RaftNode, session: SessionId, call: CallContext): Promise<void> {
    // Commands may wait for a heartbeat, so its refusal must name the same cause as theirs would.
    if (!node.isLeader && node.isElected) node.verification.assertUsable();
    if (!node.isLeader) throw createNotLeaderError(node);
    const foreign = findForeignSessionError(node.cluster, call);
    if (foreign) throw foreign;
    if (!node.replica.sessions.get(session)) await node.reads.linearize('round', call);
    node.replica.assertReady(session);
    assertOwnSession(node.replica, session, call);
    getSession(node, session);
  }
}

function getSession({ replica }: RaftNode, id: SessionId): Session {
  const session = replica.sessions.get(id);
  if (session) return session;
  throw new DecoraftError('SessionExpired', `session ${id} has ended`);
}

function hasSubscriptions({ replica }: RaftNode, { positions }: SessionPositions): boolean {
  return positions.every(({ subscription }) => replica.subscriptions.get(subscription) !== undefined);
}

/**
 * An iterator that opens its source on the first `next()`. Cheaper than an async generator around the source,
 * which costs several microtasks for each item.
 */
class LazyAsyncIterator<Value> implements AsyncIterable<Value>, AsyncIterator<Value, undefined> {
  readonly #open: () => Promise<AsyncIterator<Value, undefined>>;
  #opened: AsyncIterator<Value, undefined> | undefined;
  #hasReturned = false;

  constructor(open: () => Promise<AsyncIterator<Value, undefined>>) {
    this.#open = open;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<IteratorResult<Value, undefined>> {
    return this.#opened ? this.#opened.next() : this.#openAndRead();
  }

  async return(): Promise<IteratorResult<Value, undefined>> {
    this.#hasReturned = true;
    await this.#opened?.return?.();
    return { done: true, value: undefined };
  }

  async #openAndRead(): Promise<IteratorResult<Value, undefined>> {
    const opened = await this.#open();
    this.#opened = opened;
    if (!this.#hasReturned) return opened.next();
    await opened.return?.();
    return { done: true, value: undefined };
  }
}
