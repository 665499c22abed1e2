import {
  DecoraftError,
  getErrorMessageWithoutCode,
  getDetail,
  NO_BYTES,
  type Timer,
} from '../../base/index.js';
import {
  type Call,
  checkRequestBytes,
  decodeClientProposal,
  decodeResponse,
  encodeProposal,
  encodeResponse,
  getCalls,
  getOpenedSession,
  getSession,
  GROUP_METHOD,
  MAX_FIRST_CALLS,
  NOT_LOGGED,
  type OpenSessionProposal,
  type Proposal,
  type Reply,
  type SessionId,
} from '../../protocol/index.js';
import {
  type CallContext,
  createNoTimeError,
  decodeValue,
  encodeValue,
  getMaxWaitMs,
  LONG_SLICE_MS,
} from '../../rpc/index.js';
import { type Applied, grantsBriefSession } from '../../state-machine/index.js';
import { createNewCallCheck, findForeignSessionError, measure } from '../common/access.js';
import { createNotLeaderError } from '../common/errors.js';
import { getElectionTimeoutMs, type HostSettings } from '../common/settings.js';
import type { Duty } from '../duties/duty.js';
import type { MachineUpgradeCoordinator } from '../duties/machine-versions.js';
import { getLeaderNode, getStartedNode, type GroupHost } from '../node/group-host.js';
import type { RaftNode } from '../node/raft-node.js';
import type { Append, CommandChecks, CommandRequest, Findings } from './command-checks.js';
import type { LeaderForwarder } from './leader-forwarder.js';
import { LogBudget, type Sender } from './log-budget.js';
import { maskBug } from './masked-replies.js';
import { createOutOfOrderError } from './session-sequencer.js';

/** Short: a refused session has no further work in the log, and its client then sends less at a time. */
const RETRY_AFTER_MS = 10;
/** The name of the `WorkScheduler` queue in which commands wait. */
const COMMANDS = 'commands';
const EARLIER_INVALID = 'an earlier command of the batch was invalid';

export interface CommandServiceOptions {
  readonly host: GroupHost;
  readonly settings: HostSettings;
  /** This server's limit: see `RpcLimits`. */
  readonly maxMessageBytes: number;
  readonly forwarder: LeaderForwarder;
  readonly upgrades: MachineUpgradeCoordinator;
  readonly checks: CommandChecks;
}

/** Consecutive calls of one request that were checked together, and appended if they are valid. */
interface Part {
  readonly count: number;
  /** If false, the calls after this part would be out of order. */
  readonly isValid: boolean;
  readonly replies: Promise<readonly Reply[]>;
}

/**
 * Takes the proposals of clients to the log. A follower forwards them. The leader runs the checks in
 * `command-checks.ts`, and appends the calls that pass.
 *
 * Usually, a batch becomes one entry at once. If its checks take long, or its commands exceed the
 * `LogBudget`, it is appended in *parts*, and other sessions may append between two parts.
 */
export class CommandService implements Duty {
  readonly #options: CommandServiceOptions;
  readonly #host: GroupHost;
  readonly #append: Append;
  readonly #budget = new LogBudget(({ id }, durationMs) =>
    this.#host.ports.scheduler.charge(COMMANDS, id, durationMs),
  );
  /** By session: resolves when its last waiting request has been appended, or with the error that stopped it. */
  readonly #lines = new Map<SessionId, Promise<DecoraftError | undefined>>();
  /** Set while commands wait for a new leader. */
  #awaitedElection: { readonly ended: PromiseWithResolvers<void>; readonly timer: Timer } | undefined;

  constructor(options: CommandServiceOptions) {
    this.#options = options;
    this.#host = options.host;
    this.#append = options.checks.append.reduceRight<Append>(
      (next, check) => check(next),
      (request, valid) => this.#appendToLog(request, valid),
    );
  }

  leaderFound(): void {
    this.#endElection();
  }

  stopped(): void {
    this.#endElection();
  }

  #endElection(): void {
    this.#awaitedElection?.timer.cancel();
    this.#awaitedElection?.ended.resolve();
    this.#awaitedElection = undefined;
  }

  propose(payload: Uint8Array, call: CallContext): Promise<Uint8Array> {
    const node = getStartedNode(this.#host);
    return node.isElected ? this.proposeHere(payload, call) : this.#forward(node, payload, call);
  }

  /** Validates and appends a proposal. Does not retain the payload while a valid proposal is pending. */
  proposeHere(payload: Uint8Array, call: CallContext): Promise<Uint8Array> {
    const node = getLeaderNode(this.#host);
    const { whenSwitched } = this.#options.upgrades;
    if (whenSwitched) return whenSwitched.then(() => this.proposeHere(payload, call));
    checkRequestBytes(payload.length, this.#options.maxMessageBytes);
    const request = decodeRequest(node, call, payload);
    const foreign = findForeignSessionError(node.cluster, call);
    if (foreign) {
      // Respond instead of throwing: only a response carries the cluster ID, which the client needs to reset.
      const length = Math.max(1, getCalls(request.proposal).length);
      return respond(node, call, repeatRefusal(length, foreign));
    }
    for (const check of this.#options.checks.request) check(request);
    if (request.proposal.kind === 'open-session' && request.proposal.first)
      return this.#openWithCommands(request, request.proposal);
    const session = getSession(request.proposal);
    const first = session !== undefined && this.#lines.has(session) ? undefined : this.#proposePart(request);
    const isWhole = first?.count === getCalls(request.proposal).length;
    return respond(node, call, isWhole ? first.replies : this.#proposeInParts(request, first));
  }

  /** Checks and appends the calls from `start` on, as far as the `LogBudget` allows; `undefined` for none. */
  #proposePart(whole: CommandRequest, start = 0): Part | undefined {
    const { proposal } = whole;
    const calls = getCalls(proposal);
    const allowed =
      proposal.kind === 'command'
        ? this.#budget.countAllowed(getSender(whole.context, proposal.origin.session), calls.slice(start))
        : Infinity;
    if (allowed === 0) return undefined;
    const offered = sliceRequest(whole, start, allowed);
    const { checked, rejections } = this.#checkCalls(offered, LONG_SLICE_MS);
    const count = getCalls(checked).length;
    const request = sliceRequest(offered, 0, count);
    const replies = rejections
      ? this.#proposeValidCalls(request, rejections, calls.length === 1)
      : listReplies(this.#append(request, checked));
    return { count, isValid: !rejections, replies };
  }

  /** Appends the remaining calls after the session's earlier requests. Refuses calls that wait too long. */
  async #proposeInParts(request: CommandRequest, first: Part | undefined): Promise<readonly Reply[]> {
    const session = getSession(request.proposal)!;
    const parts = first ? [first] : [];
    const line = this.#appendParts(request, parts, this.#lines.get(session));
    this.#lines.set(session, line);
    const { meters } = request.node;
    const { length } = getCalls(request.proposal);
    meters.waitingCommands += length;
    const refusal = await line;
    meters.waitingCommands -= length;
    if (refusal?.code === 'Overloaded') meters.refusedCommands += length - countCalls(parts);
    if (this.#lines.get(session) === line) this.#lines.delete(session);
    if (parts.length === 0) throw refusal;
    return joinReplies(parts, length, refusal);
  }

  /** Adds to `parts` until they cover the request, or resolves with the error that prevents it. Never rejects. */
  async #appendParts(
    request: CommandRequest,
    parts: Part[],
    earlier: Promise<DecoraftError | undefined> | undefined,
  ): Promise<DecoraftError | undefined> {
    const { context, proposal } = request;
    const { clock, scheduler } = this.#host.ports;
    const session = getSession(proposal)!;
    const untilMs = clock.monotonicMs() + getMaxWaitMs(context.remainingMs);
    const whenReady = () => this.#options.upgrades.whenSwitched ?? context.caller?.account?.whenReady();
    const takeTurn = (): Promise<unknown> | undefined => {
      if (getLeaderNode(this.#host) !== request.node) throw createNotLeaderError(request.node);
      if (!context.isAwaited || clock.monotonicMs() > untilMs)
        throw createNoTimeError('this command', RETRY_AFTER_MS);
      const ready = whenReady();
      if (ready) return ready;
      // The state may have changed during the wait, so check again. Omit the payload, which is already counted.
      for (const check of this.#options.checks.request) check({ ...request, payload: NO_BYTES });
      const part = this.#proposePart(request, countCalls(parts));
      if (!part) return this.#budget.whenReleased(getSender(context, session));
      parts.push(part);
      return undefined;
    };
    // If the session's previous request was refused for overload, refuse these commands too, unchecked: they
    // would be out of order.
    const earlierRefusal = await earlier;
    if (earlierRefusal?.code === 'Overloaded' && 'origin' in proposal) return earlierRefusal;
    try {
      for (;;) {
        const last = parts.at(-1);
        // Prevents an unhandled rejection: `joinReplies` only awaits this promise later.
        last?.replies.catch(() => undefined);
        if (last && countCalls(parts) === getCalls(proposal).length) return undefined;
        if (last?.isValid === false) return createOutOfOrderError(EARLIER_INVALID);
        await scheduler.run(COMMANDS, context.caller?.account?.id ?? session, takeTurn);
      }
    } catch (thrown) {
      return DecoraftError.from(thrown);
    }
  }

  /**
   * Appends the entry that opens a session, and its first commands as the next entry, so that both commit
   * together. The commands can already name the session, because its ID follows from the index of the first
   * entry. If that entry opens no session, or one with another ID, the commands find none, and do not run. No log
   * can contain the commands after a different entry (§5.3).
   */
  async #openWithCommands(
    request: CommandRequest,
    { first, ...opening }: OpenSessionProposal,
  ): Promise<Uint8Array> {
    const { context, node } = request;
    const { calls, cluster } = first!;
    const index = node.proposer.flush() + 1;
    const { indexOffset, semantics } = node.replica;
    const session = indexOffset.getSessionId(index, opening.isBrief, semantics);
    const applying = this.#append(request, opening);
    const isAppended = node.proposer.flush() === index;
    const mayRun =
      isAppended && calls.length <= MAX_FIRST_CALLS && (cluster === 0 || cluster === node.cluster);
    const running = mayRun ? this.#appendFirst(request, session, calls) : undefined;
    const [opened, ran] = await Promise.all([applying, running]);
    const { outcome } = opened;
    const isNew = outcome.kind === 'value' && getOpenedSession(opened, decodeValue) === session;
    const own = ran ? (ran.replies ?? [ran]) : refuseCalls(calls.slice(0, 1), new Map());
    // Otherwise the client repeats the commands in the session that it receives, which may have their replies.
    return encodeReplies(node, context, isNew ? [opened, ...own] : [opened]);
  }

  /**
   * Runs all checks, and appends synchronously. Resolves with `undefined` if any command was refused: the client
   * then sends them in the usual way, which reports the reason or adapts the call.
   */
  async #appendFirst(
    { context, node }: CommandRequest,
    session: SessionId,
    calls: readonly Call[],
  ): Promise<Applied | undefined> {
    const proposal = { kind: 'command', origin: { session, sequence: 1, acknowledged: 0 }, calls } as const;
    const request = { node, context, proposal, payload: encodeProposal(proposal), isOpening: true };
    const lastIndex = node.proposer.flush();
    let isAppended = false;
    try {
      for (const check of this.#options.checks.request) check(request);
      const { checked, rejections } = this.#checkCalls(request, LONG_SLICE_MS);
      if (rejections) return undefined;
      if (this.#budget.countAllowed(getSender(context, session), getCalls(checked)) < calls.length)
        return undefined;
      const applying = this.#append(request, checked);
      isAppended = node.proposer.flush() > lastIndex;
      return await applying;
    } catch (thrown) {
      if (isAppended) throw thrown;
      return undefined;
    }
  }

  /** Waits for a new leader, at most for two election timeouts, so that clients need not poll meanwhile. */
  #nextLeader(): Promise<void> {
    this.#awaitedElection ??= {
      ended: Promise.withResolvers(),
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
    const response = await forwarder.call(node, GROUP_METHOD.forward, payload, call);
    const { cluster, replies } = decodeResponse(response);
    return encodeResponse({ cluster, leaderAddress, replies }, 'command', call.connection.maxResultBytes);
  }

  #checkCalls(request: CommandRequest, maxCheckMs = Infinity): Findings {
    const findings: Findings = { maxCheckMs, checked: request.proposal, rejections: undefined };
    const endWork = request.context.caller?.account?.startWork();
    try {
      for (const check of this.#options.checks.calls) check(request, findings);
    } finally {
      endWork?.();
    }
    return findings;
  }

  /**
   * Upgrades machines for calls that need a newer build. Then appends the calls before the first invalid one.
   *
   * @param isAlone Whether the client has sent only this call. Its error then fails the request.
   */
  async #proposeValidCalls(
    request: CommandRequest,
    firstRejections: Rejections,
    isAlone: boolean,
  ): Promise<readonly Reply[]> {
    const { context, node, proposal } = request;
    const checkAccess = createNewCallCheck(context, this.#host.group);
    const failures = new Map<Call, unknown>();
    const upgrade = ([call, rejection]: readonly [Call, unknown]): Promise<unknown> =>
      this.#options.upgrades
        .upgradeFor(node, call, rejection, checkAccess)
        .catch((thrown: unknown) => failures.set(call, thrown));
    await Promise.all(measure(context, () => [...firstRejections].map(upgrade)));
    if (!node.isLeader) throw createNotLeaderError(node);
    const { checked, rejections: remaining = [] } = this.#checkCalls(request);
    const rejections = new Map([...remaining, ...failures]);
    if (rejections.size === 0) return listReplies(this.#append(request, checked));
    const calls = getCalls(proposal);
    if (checked.kind !== 'command' || isAlone) throw [...rejections.values()][0];
    const validCount = calls.findIndex((call) => rejections.has(call));
    const valid = { ...checked, calls: checked.calls.slice(0, validCount) };
    const applying = validCount > 0 ? this.#append(request, valid) : undefined;
    const refusals = measure(context, () => refuseCalls(calls.slice(validCount), rejections));
    return applying ? listReplies(applying, refusals) : refusals;
  }

  #appendToLog({ context, node, payload, proposal }: CommandRequest, valid: Proposal): Promise<Applied> {
    const data = valid === proposal ? payload : encodeProposal(valid);
    // Check the size again: a validation schema may have made the arguments larger.
    checkRequestBytes(data.length, this.#options.maxMessageBytes);
    const applying = node.proposer.proposeStamped(data, context.caller);
    if (valid.kind === 'command')
      this.#budget.add(getSender(context, valid.origin.session), valid.calls, applying);
    return applying;
  }
}

/** Decodes a proposal. If the group denies a brief session, the proposal requests a lease session instead. */
function decodeRequest(node: RaftNode, context: CallContext, payload: Uint8Array): CommandRequest {
  const proposal = decodeClientProposal(payload);
  if (proposal.kind !== 'open-session' || !proposal.isBrief || grantsBriefSession(node.replica, proposal))
    return { node, context, proposal, payload };
  const forLease = { ...proposal, isBrief: false };
  return { node, context, proposal: forLease, payload: encodeProposal(forLease) };
}

const getSender = ({ caller }: CallContext, session: SessionId): Sender => caller?.account ?? session;

/** The invalid calls of a proposal, with their errors. */
type Rejections = ReadonlyMap<Call, unknown>;

/**
 * Creates the replies to the calls of a batch from its first invalid one on. None of them is logged: the
 * client repeats the valid ones, after it has cancelled or adapted the invalid ones.
 */
function refuseCalls(calls: readonly Call[], rejections: Rejections): readonly Reply[] {
  const outOfOrder = createOutOfOrderError(EARLIER_INVALID);
  return calls.map((call) => toRefusal(DecoraftError.from(rejections.get(call) ?? outOfOrder)));
}

function toRefusal(error: DecoraftError): Reply {
  const message = getErrorMessageWithoutCode(error);
  return {
    index: NOT_LOGGED,
    term: 0,
    outcome: { kind: 'error', code: error.code, message, data: encodeValue(error.data) },
  };
}

/** Returns a request with at most `count` commands from `start` on, as if the client had sent only these. */
function sliceRequest(request: CommandRequest, start: number, count: number): CommandRequest {
  const whole = request.proposal;
  if (whole.kind !== 'command' || count >= whole.calls.length) return request;
  const origin = { ...whole.origin, sequence: whole.origin.sequence + start };
  const proposal = { ...whole, origin, calls: whole.calls.slice(start, start + count) };
  return { ...request, proposal, payload: encodeProposal(proposal) };
}

/** Returns the replies to the calls that were logged, followed by `refusals` of the others. */
function listReplies(applying: Promise<Applied>, refusals?: readonly Reply[]): Promise<readonly Reply[]> {
  return applying.then((applied) => {
    const logged = applied.replies ?? [applied];
    return refusals ? [...logged, ...refusals] : logged;
  });
}

/**
 * Returns the replies to a batch of `count` calls, with `refusal` for those after the last part. The replies end
 * before the first call whose outcome is unknown. The client then repeats that call and the later ones.
 */
async function joinReplies(
  parts: readonly Part[],
  count: number,
  refusal: DecoraftError | undefined,
): Promise<readonly Reply[]> {
  const replies: Reply[] = [];
  for (const part of parts) {
    const own = await part.replies.catch((thrown: unknown) => {
      if (part.count === count) throw thrown;
      if (getDetail(thrown, 'appended') === false)
        return repeatRefusal(part.count, DecoraftError.from(thrown));
      if (replies.length === 0) throw thrown;
      return [];
    });
    replies.push(...own);
    if (own.length < part.count) return replies;
  }
  return refusal ? [...replies, ...repeatRefusal(count - replies.length, refusal)] : replies;
}

const countCalls = (parts: readonly Part[]): number => parts.reduce((sum, { count }) => sum + count, 0);

function repeatRefusal(count: number, error: DecoraftError): readonly Reply[] {
  return Array<Reply>(count).fill(toRefusal(error));
}

async function respond(
  node: RaftNode,
  call: CallContext,
  pending: readonly Reply[] | Promise<readonly Reply[]>,
): Promise<Uint8Array> {
  return encodeReplies(node, call, await pending);
}

function encodeReplies(node: RaftNode, call: CallContext, whole: readonly Reply[]): Uint8Array {
  const replies = whole.map((reply) =>
    reply.outcome.kind === 'value' ? reply : { ...reply, outcome: maskBug(node, call, reply.outcome) },
  );
  const response = { cluster: node.cluster, leaderAddress: undefined, replies };
  return encodeResponse(response, 'command', call.connection.maxResultBytes);
}
