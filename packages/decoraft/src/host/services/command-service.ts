import {
  createDeferred,
  DecoraftError,
  type Deferred,
  getErrorMessageWithoutCode,
  type Timer,
} from '../../base/index.js';
import {
  type Call,
  checkRequestBytes,
  decodeProposal,
  decodeResponse,
  encodeProposal,
  encodeResponse,
  getCalls,
  GROUP_METHOD,
  MAX_FIRST_CALLS,
  NOT_LOGGED,
  type OpenSessionProposal,
  type Proposal,
  type Reply,
  type SessionId,
} from '../../protocol/index.js';
import { type CallContext, type ConnectionInfo, encodeValue } from '../../rpc/index.js';
import type { Applied } from '../../state-machine/index.js';
import { createNewCallCheck, findForeignSessionError, measure } from '../common/access.js';
import { createNotLeaderError } from '../common/errors.js';
import { getElectionTimeoutMs, type HostSettings } from '../common/settings.js';
import type { Duty } from '../duties/duty.js';
import type { MachineUpgradeCoordinator } from '../duties/machine-versions.js';
import { getLeaderNode, getStartedNode, type GroupHost } from '../node/group-host.js';
import type { RaftNode } from '../node/raft-node.js';
import type { Append, CommandChecks, CommandRequest, Findings } from './command-checks.js';
import type { LeaderForwarder } from './leader-forwarder.js';
import { createOutOfOrderError } from './session-sequencer.js';

export interface CommandServiceOptions {
  readonly host: GroupHost;
  readonly settings: HostSettings;
  /** This server's limit: see `RpcLimits`. */
  readonly maxMessageBytes: number;
  readonly forwarder: LeaderForwarder;
  readonly upgrades: MachineUpgradeCoordinator;
  readonly checks: CommandChecks;
}

/**
 * Takes the proposals of clients to the log. A follower forwards them. The leader runs the list in
 * `command-checks.ts`, and appends what has passed.
 */
export class CommandService implements Duty {
  readonly #options: CommandServiceOptions;
  readonly #host: GroupHost;
  readonly #append: Append;
  /** Set while commands wait for a new leader. */
  #awaitedElection: { readonly ended: Deferred<void>; readonly timer: Timer } | undefined;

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

  /** Releases the commands that wait for a leader. */
  #endElection(): void {
    this.#awaitedElection?.timer.cancel();
    this.#awaitedElection?.ended.resolve();
    this.#awaitedElection = undefined;
  }

  /** Handles a proposal from a client, on any node. */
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
    const request = { node, context: call, proposal: decodeProposal(payload), payload };
    const foreign = findForeignSessionError(node.cluster, call);
    if (foreign) {
      // Unlike an error, a response names this cluster.
      const length = Math.max(1, getCalls(request.proposal).length);
      return respond(
        node,
        call.connection,
        undefined,
        Array.from({ length }, () => toRefusal(foreign)),
      );
    }
    for (const check of this.#options.checks.request) check(request);
    if (request.proposal.kind === 'open-session' && request.proposal.first)
      return this.#openWithCommands(request, request.proposal);
    const { checked, rejections } = this.#checkCalls(request);
    if (rejections) return this.#proposeValidPart(request, rejections);
    return respond(node, call.connection, this.#append(request, checked));
  }

  /**
   * Appends the opening of a session and its first commands as neighbouring entries, which commit together. The ID
   * of a session is the index of its entry. If that entry opens no session, the commands find none, and do not
   * run. No log can contain the commands after another entry (§5.3).
   */
  async #openWithCommands(
    request: CommandRequest,
    { first, ...opening }: OpenSessionProposal,
  ): Promise<Uint8Array> {
    const { context, node } = request;
    const { calls, cluster } = first!;
    const session = (node.proposer.flush() + 1) as SessionId;
    const applying = this.#append(request, opening);
    const isAppended = node.proposer.flush() === session;
    const mayRun =
      isAppended && calls.length <= MAX_FIRST_CALLS && (cluster === 0 || cluster === node.cluster);
    const running = mayRun ? this.#appendFirst(request, session, calls) : undefined;
    const [opened, ran] = await Promise.all([applying, running]);
    const isNew = opened.outcome.kind === 'value' && opened.outcome.value.length === 0;
    const own = ran ? (ran.replies ?? [ran]) : refuseCalls(calls.slice(0, 1), new Map());
    // After a repeated ticket, the client fetches the replies from the earlier session.
    const replies = isNew ? [opened, ...own] : [opened];
    const response = { cluster: node.cluster, leaderAddress: undefined, replies };
    return encodeResponse(response, 'command', context.connection.maxResultBytes);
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
    let isAppended = false;
    try {
      for (const check of this.#options.checks.request) check(request);
      const { checked, rejections } = this.#checkCalls(request);
      if (rejections) return undefined;
      const applying = this.#append(request, checked);
      isAppended = node.proposer.flush() > session;
      return await applying;
    } catch (thrown) {
      if (isAppended) throw thrown;
      return undefined;
    }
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

  #checkCalls(request: CommandRequest): Findings {
    const findings: Findings = { checked: request.proposal, rejections: undefined };
    for (const check of this.#options.checks.calls) check(request, findings);
    return findings;
  }

  /**
   * Upgrades machines for calls that need a newer build. Then appends the calls before the first invalid one.
   */
  async #proposeValidPart(request: CommandRequest, firstRejections: Rejections): Promise<Uint8Array> {
    const { context, node, proposal } = request;
    const { connection } = context;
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
    if (rejections.size === 0) return respond(node, connection, this.#append(request, checked));
    const calls = getCalls(proposal);
    if (checked.kind !== 'command' || calls.length === 1) throw [...rejections.values()][0];
    const validCount = calls.findIndex((call) => rejections.has(call));
    const valid = { ...checked, calls: checked.calls.slice(0, validCount) };
    const applying = validCount > 0 ? this.#append(request, valid) : undefined;
    const refusals = measure(context, () => refuseCalls(calls.slice(validCount), rejections));
    return respond(node, connection, applying, refusals);
  }

  #appendToLog({ context, node, payload, proposal }: CommandRequest, valid: Proposal): Promise<Applied> {
    const data = valid === proposal ? payload : encodeProposal(valid);
    // The output of a schema may be larger than its input.
    checkRequestBytes(data.length, this.#options.maxMessageBytes);
    return node.proposer.proposeStamped(data, context.caller);
  }
}

/** The invalid calls of a proposal, with their errors. */
type Rejections = ReadonlyMap<Call, unknown>;

/**
 * Creates the replies to the calls of a batch from its first invalid one on. None of them is logged: the
 * client repeats the valid ones, after it has cancelled or adapted the invalid ones.
 */
function refuseCalls(calls: readonly Call[], rejections: Rejections): readonly Reply[] {
  const outOfOrder = createOutOfOrderError('an earlier command of the batch was invalid');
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

/** Encodes the replies to the calls that were logged, followed by `refusals` of the others. */
async function respond(
  { cluster }: RaftNode,
  { maxResultBytes }: ConnectionInfo,
  applying: Promise<Applied> | undefined,
  refusals?: readonly Reply[],
): Promise<Uint8Array> {
  const applied = await applying;
  const logged = applied ? (applied.replies ?? [applied]) : [];
  const replies = refusals ? [...logged, ...refusals] : logged;
  return encodeResponse({ cluster, leaderAddress: undefined, replies }, 'command', maxResultBytes);
}
