import {
  createDeferred,
  createRefusal,
  DecoraftError,
  type Deferred,
  getErrorMessageWithoutCode,
  type Timer,
} from '../../base/index.js';
import {
  type Call,
  checkRequestBytes,
  countCommands,
  decodeProposal,
  decodeResponse,
  encodeProposal,
  encodeResponse,
  getCalls,
  getSession,
  GROUP_METHOD,
  MAX_BATCH_ARGUMENT_BYTES,
  NOT_LOGGED,
  type Proposal,
  type Reply,
  type RequestId,
  type SessionId,
} from '../../protocol/index.js';
import { type CallContext, type ConnectionInfo, encodeValue } from '../../rpc/index.js';
import type { Applied } from '../../state-machine/index.js';
import { assertOwnSession, createNewCallCheck, findConsumerRefusal, measure } from '../common/access.js';
import { createNotLeaderError } from '../common/errors.js';
import { getElectionTimeoutMs, type HostSettings } from '../common/settings.js';
import type { Duty } from '../duties/duty.js';
import type { FullDiskHandover } from '../duties/full-disk.js';
import type { MachineUpgradeCoordinator } from '../duties/machine-versions.js';
import type { SessionKeeper } from '../duties/session-keeper.js';
import type { SessionQuotas } from '../duties/session-quotas.js';
import type { SpaceQuota } from '../duties/space-quota.js';
import { getLeaderNode, getStartedNode, type GroupHost } from '../node/group-host.js';
import type { RaftNode } from '../node/raft-node.js';
import type { LeaderForwarder } from './leader-forwarder.js';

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
  'split',
  'deliver',
  'delivered',
]);

export interface CommandServiceOptions {
  readonly host: GroupHost;
  readonly settings: HostSettings;
  /** This server's limit: see `RpcLimits`. */
  readonly maxMessageBytes: number;
  readonly forwarder: LeaderForwarder;
  readonly upgrades: MachineUpgradeCoordinator;
  readonly quotas: SessionQuotas;
  readonly space: Pick<SpaceQuota, 'count' | 'findRefusal'>;
  readonly disk: Pick<FullDiskHandover, 'isFull'>;
  readonly sessions: Pick<SessionKeeper, 'touch'>;
}

/**
 * Takes the proposals of clients to the log. A follower forwards them. The leader checks permission, then
 * arguments, then space and the quotas of a user, and appends what has passed.
 */
export class CommandService implements Duty {
  readonly #options: CommandServiceOptions;
  readonly #host: GroupHost;
  readonly #sequencer = new SessionSequencer();
  /** Set while commands wait for a new leader. */
  #awaitedElection: { readonly ended: Deferred<void>; readonly timer: Timer } | undefined;

  constructor(options: CommandServiceOptions) {
    this.#options = options;
    this.#host = options.host;
  }

  leadershipChanged(): void {
    this.#sequencer.forgetAll();
  }

  leaderFound(): void {
    this.#endElection();
  }

  stopped(): void {
    this.#endElection();
  }

  /** Releases the commands that wait for a leader. */
  #endElection(): void {
    this.#awaitedElection?.timer.cancel();
    this.#awaitedElection?.ended.resolve();
    this.#awaitedElection = undefined;
  }

  /** Handles a proposal from a client, on any node. */
  propose(payload: Uint8Array, call: CallContext): Promise<Uint8Array> {
    const node = getStartedNode(this.#host);
    return node.isLeader ? this.proposeHere(payload, call) : this.#forward(node, payload, call);
  }

  /** Validates the proposal synchronously. Does not retain the payload while a valid proposal is pending. */
  proposeHere(payload: Uint8Array, call: CallContext): Promise<Uint8Array> {
    const node = getLeaderNode(this.#host);
    if (this.#options.disk.isFull)
      throw createRefusal(
        'Unavailable',
        'the disk of the leader is full and no other node has taken over yet; retry later',
      );
    checkRequestBytes(payload.length, this.#options.maxMessageBytes);
    const proposal = decodeProposal(payload);
    if (LEADER_ONLY.has(proposal.kind)) {
      throw new DecoraftError('PermissionDenied', `only the leader may propose ${proposal.kind}`);
    }
    const { shard } = node.replica;
    if (shard.isChild && !('origin' in proposal)) throw shard.createRootError('open or close sessions');
    shard.assertReady(getSession(proposal));
    assertOwnSession(node.replica, getSession(proposal), call);
    if (call.caller?.account) checkBatchBytes(getCalls(proposal));
    this.#options.space.count(node, payload.length);
    const { checked, rejections } = this.#check(node, proposal, call);
    if (rejections) return this.#proposeValidPart(node, proposal, rejections, call);
    const applying = this.#append(node, checked, call, checked === proposal ? payload : undefined);
    return respond(node, call.connection, applying);
  }

  /**
   * Resolves when there is a new leader, or after two election timeouts. Clients need not poll during an
   * election.
   */
  #nextLeader(): Promise<void> {
    this.#awaitedElection ??= {
      ended: createDeferred(),
      timer: this.#host.ports.clock.after(2 * getElectionTimeoutMs(this.#options.settings), () =>
        this.#endElection(),
      ),
    };
    return this.#awaitedElection.ended.promise;
  }

  async #forward(node: RaftNode, payload: Uint8Array, call: CallContext): Promise<Uint8Array> {
    const { forwarder } = this.#options;
    if (!forwarder.isConnected(node)) {
      await this.#nextLeader();
      // Throws if this node has stopped in the meantime.
      getStartedNode(this.#host);
    }
    if (node.isLeader) return this.proposeHere(payload, call);
    const { leaderAddress } = node;
    const { cluster, replies } = decodeResponse(
      await forwarder.call(node, GROUP_METHOD.forward, payload, call),
    );
    return encodeResponse({ cluster, leaderAddress, replies }, 'command', call.connection.maxResultBytes);
  }

  /** Authorises and validates every call. `rejections` is `undefined` if all are valid. */
  #check(node: RaftNode, proposal: Proposal, context: CallContext) {
    let rejections: Map<Call, unknown> | undefined;
    const checkAccess = createNewCallCheck(context, this.#host.group);
    const reject = (call: Call, thrown: unknown): void => void (rejections ??= new Map()).set(call, thrown);
    const checked = measure(context, () => node.replica.check(proposal, checkAccess, reject));
    const refuse = this.#options.space.findRefusal(node);
    if (refuse && checked.kind === 'command') {
      const { calls, origin } = checked;
      const { replica } = node;
      const logged = this.#sequencer.getLast(origin, replica.sessions.get(origin.session)?.lastApplied ?? 0);
      for (const [at, call] of getCalls(proposal).entries()) {
        // A repeated command must receive its first reply.
        if (origin.sequence + at <= logged || rejections?.has(call)) continue;
        const growth = measure(context, () =>
          replica.findGrowth(calls[at]!, origin.session, context.caller?.principal),
        );
        if (growth !== undefined) reject(call, refuse(growth));
      }
    }
    return { checked, rejections };
  }

  /**
   * Upgrades machines for calls that need a newer build. Then appends the calls before the first invalid one.
   */
  async #proposeValidPart(
    node: RaftNode,
    proposal: Proposal,
    firstRejections: Rejections,
    context: CallContext,
  ): Promise<Uint8Array> {
    const { connection } = context;
    const checkAccess = createNewCallCheck(context, this.#host.group);
    const failures = new Map<Call, unknown>();
    const upgrade = ([call, rejection]: readonly [Call, unknown]): Promise<unknown> =>
      this.#options.upgrades
        .upgradeFor(node, call, rejection, checkAccess)
        .catch((thrown: unknown) => failures.set(call, thrown));
    await Promise.all(measure(context, () => [...firstRejections].map(upgrade)));
    if (!node.isLeader) throw createNotLeaderError(node);
    const { checked, rejections: remaining = [] } = this.#check(node, proposal, context);
    const rejections = new Map([...remaining, ...failures]);
    if (rejections.size === 0) return respond(node, connection, this.#append(node, checked, context));
    const calls = getCalls(proposal);
    if (checked.kind !== 'command' || calls.length === 1) throw [...rejections.values()][0];
    const validCount = calls.findIndex((call) => rejections.has(call));
    const valid = { ...checked, calls: checked.calls.slice(0, validCount) };
    const applying = validCount > 0 ? this.#append(node, valid, context) : undefined;
    const refusals = measure(context, () => refuseCalls(calls.slice(validCount), rejections));
    return respond(node, connection, applying, refusals);
  }

  /** @param payload The encoded proposal, if the client's bytes are unchanged. */
  #append(node: RaftNode, proposal: Proposal, context: CallContext, payload?: Uint8Array): Promise<Applied> {
    const account = context.caller?.account;
    if (!account) return this.#appendInOrder(node, proposal, context, payload);
    return this.#options.quotas.admit({ node, proposal, account, context }, (admitted) =>
      this.#appendInOrder(node, admitted, context, admitted === proposal ? payload : undefined),
    );
  }

  #appendInOrder(
    node: RaftNode,
    proposal: Proposal,
    context: CallContext,
    payload = encodeProposal(proposal),
  ): Promise<Applied> {
    // The output of a schema may be larger than its input.
    checkRequestBytes(payload.length, this.#options.maxMessageBytes);
    const append = (): Promise<Applied> => node.proposer.proposeStamped(payload, context.caller);
    if (!('origin' in proposal)) return append();
    const { origin } = proposal;
    if (!findConsumerRefusal(node.replica, origin.session, context, this.#host.group))
      this.#options.sessions.touch(origin.session);
    const lastApplied = node.replica.sessions.get(origin.session)?.lastApplied;
    if (lastApplied === undefined) return append();
    return this.#sequencer.take(origin, lastApplied, append, countCommands(payload));
  }
}

/**
 * Keeps the leader from logging commands of a session out of order. The replicas execute a session's commands
 * in sequence and reject any other, so logging one early would waste an entry on every server. This happens
 * mostly after some commands of a session were refused for overload. Only an optimisation: the replicas
 * enforce the order.
 */
export class SessionSequencer {
  /** Last appended but not yet applied sequence number by session. */
  readonly #appended = new Map<SessionId, number>();

  /** Must be called after a change of leadership: appended entries may have been lost. */
  forgetAll(): void {
    this.#appended.clear();
  }

  /** Returns the last sequence number of a session that has been appended or cancelled. */
  getLast({ acknowledged, session }: RequestId, lastApplied: number): number {
    return Math.max(lastApplied, acknowledged, this.#appended.get(session) ?? 0);
  }

  /**
   * Appends a batch if the command before it has been appended.
   *
   * @param lastApplied Last applied sequence number of the session.
   * @param append Appends the batch; resolves when it has been applied.
   * @param count Number of commands in the batch.
   * @throws DecoraftError `Unavailable` with `data.appended` false if an earlier command is missing.
   */
  take<Result>(
    origin: RequestId,
    lastApplied: number,
    append: () => Promise<Result>,
    count = 1,
  ): Promise<Result> {
    const { sequence, session } = origin;
    const last = this.getLast(origin, lastApplied);
    if (sequence > last + 1) {
      throw createOutOfOrderError(`command ${sequence} of session ${session} arrived before ${last + 1}`);
    }
    const appending = append();
    const end = sequence + count - 1;
    if (end > last) this.#appended.set(session, end);
    appending.then(
      // From now on, the replica has the number.
      () => this.#appended.get(session) === end && this.#appended.delete(session),
      () => (this.#appended.get(session) ?? 0) >= sequence && this.#appended.set(session, sequence - 1),
    );
    return appending;
  }
}

function createOutOfOrderError(reason: string): DecoraftError {
  return createRefusal('Unavailable', `${reason}; retry in order`, { outOfOrder: true });
}

/** The invalid calls of a proposal, with their errors. */
type Rejections = ReadonlyMap<Call, unknown>;

/**
 * Creates the replies to the calls of a batch from its first invalid one on. None of them is logged: the
 * client repeats the valid ones, after it has cancelled or adapted the invalid ones.
 */
function refuseCalls(calls: readonly Call[], rejections: Rejections): readonly Reply[] {
  const outOfOrder = createOutOfOrderError('an earlier command of the batch was invalid');
  return calls.map((call) => {
    const error = DecoraftError.from(rejections.get(call) ?? outOfOrder);
    const message = getErrorMessageWithoutCode(error);
    return {
      index: NOT_LOGGED,
      term: 0,
      outcome: { kind: 'error', code: error.code, message, data: encodeValue(error.data) },
    };
  });
}

/** Bounds the work of one request: the limits of a call would otherwise multiply. */
function checkBatchBytes(calls: readonly Call[]): void {
  const bytes = calls.reduce((sum, { args }) => sum + args.length, 0);
  if (calls.length <= 1 || bytes <= MAX_BATCH_ARGUMENT_BYTES) return;
  const message = `a batch has ${bytes} bytes of arguments, but ${MAX_BATCH_ARGUMENT_BYTES} are allowed; split it`;
  throw new DecoraftError('InvalidArgument', message);
}

/** Encodes the replies to the calls that were logged, followed by `refusals` of the others. */
async function respond(
  { cluster }: RaftNode,
  { maxResultBytes }: ConnectionInfo,
  applying: Promise<Applied> | undefined,
  refusals: readonly Reply[] = [],
): Promise<Uint8Array> {
  const applied = await applying;
  const replies = applied ? (applied.replies ?? [applied]).concat(refusals) : refusals;
  return encodeResponse({ cluster, leaderAddress: undefined, replies }, 'command', maxResultBytes);
}
