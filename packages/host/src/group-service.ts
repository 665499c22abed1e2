import { PeerWarnings } from './peers.js';
import {
  type Clock,
  createDeferred,
  type Deferred,
  getErrorMessage,
  type Timer,
  type Wait,
} from '@decoraft/base';
import {
  checkRequestBytes,
  decodeProposal,
  decodeReply,
  decodeSessionPositions,
  DecoraftError,
  encodeReplyWithin,
  GROUP_METHOD,
  type GroupInfo,
  type GroupLimits,
  type Proposal,
  type SessionId,
  type SessionPositions,
} from '@decoraft/protocol';
import { type CallContext, type ConnectionInfo, encodeValue, type Method, type Service } from '@decoraft/rpc';
import type { Applied } from '@decoraft/state-machine';
import { type AdmissionControllers, createAdmissionControllers } from './admission-controller.js';
import { PeerService } from './change-members.js';
import {
  createNotLeaderError,
  createRefusal,
  getStartedNode,
  LeaderForwarder,
  type GroupHost,
  SessionSequencer,
} from './execute-command.js';
import { QueryService, type ReadCounts } from './execute-query.js';
import { groupWaits } from './group-waits.js';
import { PartsReceiver } from './large-appends.js';
import {
  answerSupportedVersions,
  InitialLimitsProposer,
  MachineUpgradeCoordinator,
} from './machine-versions.js';
import { listMembers } from './members.js';
import type { HostSettings } from './ports.js';
import { type AddressedMessage, decodeMessage } from './raft-messages.js';
import type { RaftNode } from './raft-node.js';
import { answerMemberStatus, isNotified, RemovalCheck } from './removal.js';

/**
 * An iterator that opens its source on the first `next()`. Cheaper than an async generator around the source, which
 * costs several microtasks for each item.
 */
class LazyAsyncIterator<Item> implements AsyncIterable<Item>, AsyncIterator<Item, undefined> {
  readonly #open: () => Promise<AsyncIterator<Item, undefined>>;
  #opened: AsyncIterator<Item, undefined> | undefined;
  #hasReturned = false;

  constructor(open: () => Promise<AsyncIterator<Item, undefined>>) {
    this.#open = open;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<IteratorResult<Item, undefined>> {
    return this.#opened ? this.#opened.next() : this.#openAndRead();
  }

  async return(): Promise<IteratorResult<Item, undefined>> {
    this.#hasReturned = true;
    await this.#opened?.return?.();
    return { done: true, value: undefined };
  }

  async #openAndRead(): Promise<IteratorResult<Item, undefined>> {
    const opened = await this.#open();
    this.#opened = opened;
    if (!this.#hasReturned) return opened.next();
    await opened.return?.();
    return { done: true, value: undefined };
  }
}

export interface MonitoredSession {
  readonly id: SessionId;
  readonly timeoutMs: number;
}

/**
 * Tracks on the leader when each session last sent a request or heartbeat. Heartbeats are not logged; only the end of
 * a session is. A new leader starts without heartbeats and allows every session a full timeout.
 */
export class SessionMonitor {
  readonly #lastSeenMs = new Map<SessionId, number>();

  touch(session: SessionId, nowMs: number): void {
    this.#lastSeenMs.set(session, nowMs);
  }

  forgetAll(): void {
    this.#lastSeenMs.clear();
  }

  /**
   * Returns the sessions without a heartbeat for their whole timeout. A session seen for the first time starts a new
   * timeout.
   */
  expired(sessions: Iterable<MonitoredSession>, nowMs: number): readonly SessionId[] {
    const expired: SessionId[] = [];
    const alive = new Set<SessionId>();
    for (const { id, timeoutMs } of sessions) {
      alive.add(id);
      const seenMs = this.#lastSeenMs.get(id);
      if (seenMs === undefined) this.touch(id, nowMs);
      else if (nowMs - seenMs > timeoutMs) expired.push(id);
    }
    for (const id of this.#lastSeenMs.keys()) if (!alive.has(id)) this.#lastSeenMs.delete(id);
    return expired;
  }
}

const EMPTY = new Uint8Array(0);
/** How often the leader checks for expired sessions. */
const SESSION_CHECK_MS = 1_000;

/** Proposals that only the leader itself may make. */
const LEADER_ONLY: ReadonlySet<Proposal['kind']> = new Set([
  'expire-sessions',
  'events-seen',
  'state-check',
  'state-hashes',
  'configure',
  'advance-time',
  'agree-machines',
  'hold-upgrades',
]);

export interface GroupServiceOptions {
  readonly host: GroupHost;
  readonly service: number;
  readonly settings: HostSettings;
  /** This server's limit: see `RpcLimits`. */
  readonly maxMessageBytes: number;
  /** Initial limits of a new group. */
  readonly limits?: Partial<GroupLimits> | undefined;
}

/**
 * A group's RPC service for clients and other servers. Validates and routes requests; replicated changes go through
 * {@link RaftNode}.
 */
export class GroupService implements Service {
  readonly methods: readonly Method[];
  readonly #options: GroupServiceOptions;
  readonly #host: GroupHost;
  readonly #monitor = new SessionMonitor();
  readonly #sequencer = new SessionSequencer();
  readonly #parts = new PartsReceiver();
  readonly #peerWarnings: PeerWarnings;
  readonly #initialLimits: InitialLimitsProposer;
  readonly #upgrades: MachineUpgradeCoordinator;
  readonly #forwarder: LeaderForwarder;
  readonly #removal: RemovalCheck;
  readonly #admission: AdmissionControllers;
  readonly #queries: QueryService;
  #checkedMs = 0;
  #isDiskFull = false;
  /** Set while commands wait for a new leader. */
  #awaitedElection: { readonly ended: Deferred<void>; readonly timer: Timer } | undefined;

  constructor(options: GroupServiceOptions) {
    this.#options = options;
    this.#host = options.host;
    this.#forwarder = new LeaderForwarder(options.service, options.host.ports.channels);
    this.#initialLimits = new InitialLimitsProposer(options.limits);
    this.#upgrades = new MachineUpgradeCoordinator({ ...options, ports: options.host.ports });
    this.#queries = new QueryService(options.host, options.settings);
    this.#peerWarnings = new PeerWarnings(options.host.ports.clock, options.host.ports.logger);
    this.#removal = new RemovalCheck(options.host, options.service);
    this.#admission = createAdmissionControllers(options.settings, options.host.ports.clock);
    options.host.ports.waits.watch(() => this.#waits());
    const { proposals, reads } = this.#admission;
    this.methods = [
      { kind: 'one-way', name: GROUP_METHOD.step, handle: (payload, call) => this.step(payload, call) },
      {
        kind: 'client-stream',
        name: GROUP_METHOD.stepInParts,
        handle: (header, parts, call) => this.#stepInParts(header, parts, call),
      },
      {
        kind: 'unary',
        name: GROUP_METHOD.propose,
        handle: (payload, call) => proposals.run({ call, payload }, () => this.#propose(payload, call)),
      },
      {
        kind: 'unary',
        name: GROUP_METHOD.forward,
        handle: (payload, call) =>
          proposals.run({ call, payload, isForwarded: true }, () =>
            this.#proposeHere(getStartedNode(this.#host), payload, call),
          ),
      },
      {
        kind: 'unary',
        name: GROUP_METHOD.query,
        handle: (payload, call) => reads.run({ call, payload }, () => this.#queries.query(payload, call)),
      },
      {
        kind: 'unary',
        name: GROUP_METHOD.keepAlive,
        handle: (payload, call) => this.#keepAlive(payload, call),
      },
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
      {
        kind: 'unary',
        name: GROUP_METHOD.machines,
        handle: (payload) => answerSupportedVersions(getStartedNode(this.#host), payload),
      },
      {
        kind: 'unary',
        name: GROUP_METHOD.memberStatus,
        handle: (payload) => answerMemberStatus(getStartedNode(this.#host), payload),
      },
      {
        kind: 'one-way',
        name: GROUP_METHOD.checkMembership,
        handle: (payload) => {
          const node = this.#host.servingNode;
          if (node && isNotified(node, payload)) this.#removal.queryMembers(node);
        },
      },
      { kind: 'unary', name: GROUP_METHOD.info, handle: () => encodeValue(this.#info()) },
      ...new PeerService(options.host).methods,
    ];
  }

  /** Queries answered by this node since its start. */
  get readCounts(): ReadCounts {
    return this.#queries.counts;
  }

  /** Must be called after this node has gained or lost leadership. */
  leadershipChanged(): void {
    this.#monitor.forgetAll();
    this.#sequencer.forgetAll();
    const node = this.#host.servingNode;
    if (node?.isLeader) this.#upgrades.becameLeader(node);
    if (node) this.#removal.membersChanged(node);
    this.#resignIfDiskFull();
  }

  /** Must be called when this server stops serving: ends the streams and commands that it forwards. */
  stopForwarding(): void {
    this.endElection();
    this.#forwarder.endOutdatedStreams({ leaderAddress: undefined });
  }

  /**
   * Must be called when a new leader is known, and when this node stops: releases the commands that wait for a
   * leader.
   */
  endElection(): void {
    this.#awaitedElection?.timer.cancel();
    this.#awaitedElection?.ended.resolve();
    this.#awaitedElection = undefined;
  }

  /** Must be called after a change of members. */
  membersChanged(): void {
    this.#upgrades.membersChanged();
    const node = this.#host.servingNode;
    if (node) this.#removal.membersChanged(node);
  }

  /** Must be called when the log runs out of disk space, and when it has space again. */
  readonly onDiskFull = (isFull: boolean): void => {
    this.#isDiskFull = isFull;
    this.#resignIfDiskFull();
  };

  /** Runs periodic maintenance. Must be called regularly. */
  maintain(): void {
    const node = this.#host.servingNode;
    if (node?.isLeader) {
      node.membership.maintain();
      this.#initialLimits.maintain(node);
      this.#proposeAcknowledged(node);
    }
    if (node) {
      this.#upgrades.maintain(node);
      this.#forwarder.endOutdatedStreams(node);
      this.#removal.maintain(node);
    }
    this.#resignIfDiskFull();
    this.#checkSessions();
  }

  /**
   * Hands over leadership while this leader's disk is full: it may still commit with the disks of the others, but
   * applies nothing and so answers no client. If no voter can take over, commands are refused and the next call tries
   * again.
   */
  #resignIfDiskFull(): void {
    const node = this.#host.servingNode;
    if (!this.#isDiskFull || !node?.isLeader) return;
    const { logger } = this.#host.ports;
    node.transferLeadership().catch((thrown: unknown) => {
      logger.log('debug', 'no voter has taken over from this leader, whose disk is full; retrying', {
        reason: getErrorMessage(thrown),
      });
    });
  }

  #checkSessions(): void {
    const node = this.#host.servingNode;
    const nowMs = this.#clock.monotonicMs();
    if (!node?.isLeader || nowMs - this.#checkedMs < SESSION_CHECK_MS) return;
    this.#checkedMs = nowMs;
    const sessions = this.#monitor.expired(node.replica.sessions.alive(), nowMs);
    if (sessions.length > 0) this.#proposeInBackground(node, { kind: 'expire-sessions', sessions });
  }

  get #clock(): Clock {
    return this.#host.ports.clock;
  }

  /** Handles a Raft message of another server, received alone or in a batch for several groups. */
  step(payload: Uint8Array, { connection }: Pick<CallContext, 'connection'>): void {
    const node = this.#host.servingNode;
    const addressed = this.#decode(payload, connection.remoteAddress);
    if (!node || !addressed || !this.#accepts(node, addressed)) return;
    const { clocks, disk, message, senderAddress } = addressed;
    node.members.recordAddress(message.from, senderAddress);
    node.membership.recordDisk(message.from, disk);
    if (clocks) node.logClock.receive(message, clocks);
    node.step(message);
  }

  /** @param header The message without its entries: checked before this node spends memory on the parts. */
  async #stepInParts(
    header: Uint8Array,
    parts: AsyncIterable<Uint8Array>,
    call: CallContext,
  ): Promise<Uint8Array> {
    const node = this.#host.servingNode;
    const addressed = this.#decode(header, call.connection.remoteAddress);
    if (!node || !addressed || !this.#accepts(node, addressed) || addressed.message.term < node.state.term) {
      throw new DecoraftError('PermissionDenied', 'this node accepts no entries from the sender');
    }
    const payload = await this.#parts.join(parts);
    if (payload) this.step(payload, call);
    return EMPTY;
  }

  /**
   * Whether the message comes from a member of this cluster with its registered disk, as far as this node can tell.
   */
  #accepts(node: RaftNode, { cluster, disk, message }: AddressedMessage): boolean {
    const { from } = message;
    if (cluster !== node.cluster) {
      const warning = 'ClusterMismatch: ignored a message from a server of another cluster';
      this.#peerWarnings.about(from, warning, { cluster, own: node.cluster });
      return false;
    }
    if (node.members.isRetired(from)) {
      this.#peerWarnings.about(from, 'ignored a message: its sender was removed from the cluster', {});
      return false;
    }
    if (node.members.isOtherDisk(from, disk)) {
      const warning =
        'ClusterMismatch: ignored a message from a server with another disk than the one registered';
      this.#peerWarnings.about(from, warning, { disk });
      return false;
    }
    return true;
  }

  #decode(payload: Uint8Array, sender: string): AddressedMessage | undefined {
    try {
      return decodeMessage(payload);
    } catch (thrown) {
      this.#peerWarnings.about(sender, 'dropped an unreadable message', {
        reason: getErrorMessage(thrown),
      });
      return undefined;
    }
  }

  #propose(payload: Uint8Array, call: CallContext): Promise<Uint8Array> {
    const node = getStartedNode(this.#host);
    return node.isLeader ? this.#proposeHere(node, payload, call) : this.#forward(node, payload, call);
  }

  /**
   * Resolves when there is a new leader, or after two election timeouts. Clients need not poll during an election.
   */
  #nextLeader(): Promise<void> {
    const { electionTicks, tickMs } = this.#options.settings;
    this.#awaitedElection ??= {
      ended: createDeferred(),
      timer: this.#clock.after(2 * electionTicks * tickMs, () => this.endElection()),
    };
    return this.#awaitedElection.ended.promise;
  }

  async #forward(node: RaftNode, payload: Uint8Array, call: CallContext): Promise<Uint8Array> {
    if (!this.#forwarder.isConnected(node)) {
      await this.#nextLeader();
      // Throws if this node has stopped in the meantime.
      getStartedNode(this.#host);
    }
    if (node.isLeader) return this.#proposeHere(node, payload, call);
    const { leaderAddress } = node;
    const reply = decodeReply(await this.#forwarder.call(node, GROUP_METHOD.forward, payload, call));
    const replyWithLeader = { ...reply, ...(leaderAddress !== undefined && { leaderAddress }) };
    return encodeReplyWithin(replyWithLeader, 'command', call.connection.maxResultBytes);
  }

  /** Validates the proposal synchronously. Does not retain the payload while the proposal is pending. */
  #proposeHere(
    node: RaftNode,
    payload: Uint8Array,
    call: CallContext,
    mayUpgrade = true,
  ): Promise<Uint8Array> {
    const { connection } = call;
    if (!node.isLeader) throw createNotLeaderError(node);
    if (this.#isDiskFull)
      throw createRefusal(
        'Unavailable',
        'the disk of the leader is full and no other node has taken over yet; retry later',
      );
    checkRequestBytes(payload.length, this.#options.maxMessageBytes);
    const proposal = decodeProposal(payload);
    if (LEADER_ONLY.has(proposal.kind)) {
      throw new DecoraftError('PermissionDenied', `only the leader may propose ${proposal.kind}`);
    }
    try {
      node.replica.check(proposal);
    } catch (thrown) {
      if (!mayUpgrade) throw thrown;
      const upgraded = this.#upgrades.upgradeFor(node, proposal, thrown);
      return upgraded.then(() => this.#proposeHere(node, payload, call, false));
    }
    const append = (): Promise<Uint8Array> => toReply(node, node.proposeStamped(payload), connection);
    if (!('origin' in proposal)) return append();
    const { origin } = proposal;
    this.#monitor.touch(origin.session, this.#clock.monotonicMs());
    const lastApplied = node.replica.sessions.get(origin.session)?.lastApplied;
    return lastApplied === undefined ? append() : this.#sequencer.take(origin, lastApplied, append);
  }

  /** Proposes without waiting for the result. Periodic maintenance repeats a failed proposal. */
  #proposeInBackground(node: RaftNode, proposal: Proposal): void {
    node.proposeOwn(proposal).catch((thrown: unknown) => {
      const { logger } = this.#host.ports;
      logger.log('debug', 'could not append a maintenance entry; retrying', {
        kind: proposal.kind,
        reason: getErrorMessage(thrown),
      });
    });
  }

  async #keepAlive(payload: Uint8Array, call: CallContext): Promise<Uint8Array> {
    const node = getStartedNode(this.#host);
    const { session, positions } = decodeSessionPositions(payload);
    await this.#checkSession(node, session, call);
    this.#monitor.touch(session, this.#clock.monotonicMs());
    if (node.events.acknowledge(session, positions)) this.#proposeAcknowledged(node);
    return EMPTY;
  }

  async #relayKeepAlive(payload: Uint8Array, call: CallContext): Promise<Uint8Array> {
    const node = getStartedNode(this.#host);
    if (node.isLeader) return this.#keepAlive(payload, call);
    return this.#forwarder.call(node, GROUP_METHOD.keepAlive, payload, call);
  }

  #relayEvents(payload: Uint8Array, call: CallContext): AsyncIterable<Uint8Array> {
    const node = getStartedNode(this.#host);
    if (node.isLeader) return this.#events(payload, call);
    return this.#forwarder.stream(node, GROUP_METHOD.events, payload, call);
  }

  #events(payload: Uint8Array, call: CallContext): AsyncIterable<Uint8Array> {
    const request: SessionPositions = decodeSessionPositions(payload);
    return new LazyAsyncIterator(async () => {
      const node = getStartedNode(this.#host);
      await this.#checkSession(node, request.session, call);
      // A new leader must apply its predecessors' entries before it can rule out that a subscription exists.
      if (!hasSubscriptions(node, request)) await node.linearize('round', call);
      return node.events.open(request);
    });
  }

  /** Proposes the event positions that clients have acknowledged. */
  #proposeAcknowledged(node: RaftNode): void {
    for (const proposal of node.events.takeAcknowledged()) this.#proposeInBackground(node, proposal);
  }

  /**
   * Rejects unknown sessions. A new leader must first apply its predecessors' entries before it can rule out that a
   * session exists.
   */
  async #checkSession(node: RaftNode, session: SessionId, call: CallContext): Promise<void> {
    if (!node.isLeader) throw createNotLeaderError(node);
    if (node.replica.sessions.get(session)) return;
    await node.linearize('round', call);
    if (node.replica.sessions.get(session)) return;
    throw new DecoraftError('SessionExpired', `session ${session} has ended`);
  }

  #waits(): readonly Wait[] {
    const node = this.#host.servingNode;
    if (!node) return [];
    const { channels } = this.#host.ports;
    const { waiting: versions } = this.#upgrades;
    return groupWaits({ node, channels, gates: this.#admission, isDiskFull: this.#isDiskFull, versions });
  }

  #info(): GroupInfo {
    const node = getStartedNode(this.#host);
    const { commit, configuration, id, lastIndex } = node.status();
    const { leader, role, term } = node.state;
    return {
      cluster: node.cluster,
      id,
      role,
      term,
      leader: leader || undefined,
      commitIndex: commit,
      appliedIndex: node.replica.appliedIndex,
      lastIndex,
      members: listMembers(node.members, configuration),
      machines: node.replica.machines.agreement.all.map(({ name, version }) => ({ name, version })),
      waiting: this.#host.ports.waits.list(),
    };
  }
}

async function toReply(
  { cluster }: RaftNode,
  proposed: Promise<Applied>,
  { maxResultBytes }: ConnectionInfo,
): Promise<Uint8Array> {
  const { index, outcome, term } = await proposed;
  return encodeReplyWithin({ cluster, index, term, outcome }, 'command', maxResultBytes);
}

function hasSubscriptions({ replica }: RaftNode, { positions }: SessionPositions): boolean {
  return positions.every(({ subscription }) => replica.subscriptions.get(subscription) !== undefined);
}
