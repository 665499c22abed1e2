import { type Clock, createRefusal, DecoraftError } from '../../base/index.js';
import {
  type Call,
  getCalls,
  getSession,
  IMPORT_MACHINE,
  MAX_BATCH_ARGUMENT_BYTES,
  OPERATOR_MACHINE,
  type Proposal,
} from '../../protocol/index.js';
import type { CallContext } from '../../rpc/index.js';
import { type Applied, findGrowth, mustSeal } from '../../state-machine/index.js';
import { assertOwnSession, createNewCallCheck, findConsumerRefusal, measure } from '../common/access.js';
import { identifyCall } from '../containment/fault-log.js';
import type { DiskStatus } from '../duties/disk-status.js';
import type { Duties } from '../duties/duty.js';
import type { SessionKeeper } from '../duties/session-keeper.js';
import type { SessionQuotas } from '../duties/user-limits.js';
import type { SpaceQuota } from '../duties/space-quota.js';
import { isNewGroup } from '../members/first-versions.js';
import type { RaftNode } from '../node/raft-node.js';
import type { SessionSequencer } from './session-sequencer.js';

/** Allows for the difference between the wall clocks of two nodes. */
const MAX_TICKET_LEAD_MS = 10_000;

/** A client's proposal, as the leader has received it. */
export interface CommandRequest {
  readonly node: RaftNode;
  readonly context: CallContext;
  readonly proposal: Proposal;
  /** The encoding of {@link proposal}. */
  readonly payload: Uint8Array;
  /** Whether the preceding entry opens the request's session, so that the replica has no such session yet. */
  readonly isOpening?: boolean;
}

/** The result of the checks of calls so far. */
export interface Findings {
  /** The time limit of one check. A check that exceeds it cuts the unchecked commands off {@link checked}. */
  readonly maxCheckMs: number;
  /** The proposal, with the arguments that the schemas have returned. */
  checked: Proposal;
  /** The invalid calls of the request, with their errors; `undefined` if all are valid. */
  rejections: Map<Call, unknown> | undefined;
}

/** Appends the valid part of a request. Resolves when it has been applied. */
export type Append = (request: CommandRequest, valid: Proposal) => Promise<Applied>;

/** Refuses a whole request by throwing. */
type RequestCheck = (request: CommandRequest) => void;
/** Rejects single calls. Runs again after an upgrade of the machines. */
type CallCheck = (request: CommandRequest, findings: Findings) => void;
/** Reserves something until the entry has been applied, or refuses it. */
type AppendCheck = (next: Append) => Append;

/** The checks that a request passes before it is appended, in their order. None delays a valid command. */
export interface CommandChecks {
  readonly request: readonly RequestCheck[];
  readonly calls: readonly CallCheck[];
  readonly append: readonly AppendCheck[];
}

interface Parts {
  /** The name of the group. */
  readonly group: string;
  readonly clock: Clock;
  readonly disk: Pick<DiskStatus, 'isFull'>;
  readonly space: Pick<SpaceQuota, 'count' | 'findRefusal'>;
  readonly quotas: Pick<SessionQuotas, 'admit'>;
  readonly sessions: Pick<SessionKeeper, 'touch'>;
  readonly sequencer: SessionSequencer;
  readonly duties: Pick<Duties, 'checkRequest' | 'listCallChecks'>;
}

export function listCommandChecks(parts: Parts): CommandChecks {
  return {
    request: [
      checkDisk(parts),
      () => parts.duties.checkRequest(),
      checkOwnership,
      checkSession,
      checkFounding,
      checkTicket(parts),
      checkBatchBytes,
      checkImport,
      sampleSpace(parts),
    ],
    calls: [checkAccessAndArguments(parts), checkQuarantine(parts), checkDuties(parts), checkSpace(parts)],
    append: [checkQuotas(parts), keepSessionAlive(parts), sealBriefSession, checkOrder(parts)],
  };
}

function checkDisk({ disk }: Parts): RequestCheck {
  const message = 'the disk of the leader is full and no other node has taken over yet; retry later';
  return () => {
    if (disk.isFull) throw createRefusal('Unavailable', message);
  };
}

function checkOwnership({ node, proposal }: CommandRequest): void {
  node.replica.assertTakes(proposal);
}

function checkSession({ context, node, proposal }: CommandRequest): void {
  assertOwnSession(node.replica, getSession(proposal), context);
}

/** A new group gets its index offset with its machines. An earlier session could have the ID of one in a dump. */
function checkFounding({ node, proposal }: CommandRequest): void {
  if (proposal.kind === 'open-session' && isNewGroup(node))
    throw createRefusal('Unavailable', 'the new group has not started its machines yet; retry');
}

/**
 * Refuses a request to open a session if its *ticket*, which identifies repeats of it, is dated in the
 * future. Many such tickets would make the group refuse honest tickets as too old: see `SessionTickets`.
 */
function checkTicket({ clock }: Parts): RequestCheck {
  return ({ context, node, proposal }) => {
    if (proposal.kind !== 'open-session' || !proposal.ticket || !context.caller?.account) return;
    const leadMs = proposal.ticket.issuedAtMs - clock.now();
    if (leadMs <= MAX_TICKET_LEAD_MS || node.replica.tickets.isRepeat(proposal)) return;
    const message = `the request to open a session is ${leadMs} ms ahead of the leader's clock`;
    throw createRefusal('SessionExpired', `${message}; synchronise the clocks of the nodes`);
  };
}

/** Limits the total arguments of a user's batch. With limits per call alone, many calls multiply the work. */
function checkBatchBytes({ context, proposal }: CommandRequest): void {
  if (!context.caller?.account) return;
  const calls = getCalls(proposal);
  const bytes = calls.reduce((sum, { args }) => sum + args.length, 0);
  if (calls.length <= 1 || bytes <= MAX_BATCH_ARGUMENT_BYTES) return;
  const message = `a batch has ${bytes} bytes of arguments, but ${MAX_BATCH_ARGUMENT_BYTES} are allowed; split it`;
  throw new DecoraftError('InvalidArgument', message);
}

/** Refuses imports until a new leader has applied earlier erasures, to keep erased data out of the log. */
function checkImport({ node, proposal }: CommandRequest): void {
  if (node.containment.hasAppliedInherited) return;
  if (getCalls(proposal).some(({ machine }) => machine === IMPORT_MACHINE))
    throw createRefusal('Unavailable', 'the new leader is still applying its log; retry the import later');
}

function sampleSpace({ space }: Parts): RequestCheck {
  return ({ node, payload }) => space.count(node, payload.length);
}

/** Checks both together, because an access rule may read the arguments, which are decoded only once. */
function checkAccessAndArguments({ clock, group }: Parts): CallCheck {
  return ({ context, node, proposal }, findings) => {
    const checkAccess = createNewCallCheck(context, group);
    const untilMs = clock.monotonicMs() + findings.maxCheckMs;
    findings.checked = measure(context, () =>
      node.replica.checker.checkProposal(
        proposal,
        checkAccess,
        (call, thrown) => reject(findings, call, thrown),
        () => clock.monotonicMs() > untilMs,
      ),
    );
  };
}

/** Rejects the calls that repeat ones that have run out of time, memory or stack. */
function checkQuarantine({ sequencer }: Parts): CallCheck {
  return ({ context, node: { containment, replica }, proposal }, findings) => {
    const { checked } = findings;
    if (!containment.quarantine.isActive || !containment.hasAppliedInherited) return;
    if (checked.kind !== 'command' && checked.kind !== 'subscribe') return;
    const { origin } = checked;
    const principal = context.caller?.principal;
    const logged = sequencer.getLast(origin, replica.sessions.get(origin.session)?.lastApplied ?? 0);
    for (const [at, call] of getCalls(proposal).slice(0, getCalls(checked).length).entries()) {
      // Skip retries of logged commands: they must receive their original reply.
      if (origin.sequence + at <= logged || findings.rejections?.has(call)) continue;
      if (replica.keys.hasKnownKey(call, principal)) continue;
      const own = replica.keys.unwrap(getCalls(checked)[at]!);
      // An operator may be correcting the very data that has caused the fault.
      if (own.machine === OPERATOR_MACHINE || own.machine === IMPORT_MACHINE) continue;
      const described = replica.checker.describe(checked.kind === 'command' ? 'cmd' : 'sub', own, principal);
      const refusal = containment.quarantine.findRefusal(identifyCall(described), origin.session);
      if (refusal) reject(findings, call, refusal);
    }
  };
}

function checkDuties({ duties, sequencer }: Parts): CallCheck {
  return ({ context, node: { replica }, proposal }, findings) => {
    const checks = duties.listCallChecks();
    const { checked } = findings;
    if (checks.length === 0 || (checked.kind !== 'command' && checked.kind !== 'subscribe')) return;
    const { origin } = checked;
    const logged = sequencer.getLast(origin, replica.sessions.get(origin.session)?.lastApplied ?? 0);
    for (const [at, call] of getCalls(proposal).slice(0, getCalls(checked).length).entries()) {
      // Skip retries of logged commands: they must receive their original reply.
      if (origin.sequence + at <= logged || findings.rejections?.has(call)) continue;
      if (replica.keys.hasKnownKey(call, context.caller?.principal)) continue;
      const own = replica.keys.unwrap(getCalls(checked)[at]!);
      const [refusal] = checks.flatMap((findRefusal) => findRefusal(own) ?? []);
      if (refusal) reject(findings, call, refusal);
    }
  };
}

/** While a member is full, rejects the calls that add data. */
function checkSpace({ clock, sequencer, space }: Parts): CallCheck {
  return ({ context, node, proposal }, findings) => {
    const refuse = space.findRefusal(node);
    if (!refuse || findings.checked.kind !== 'command') return;
    const { calls, origin } = findings.checked;
    const { replica } = node;
    const logged = sequencer.getLast(origin, replica.sessions.get(origin.session)?.lastApplied ?? 0);
    const untilMs = clock.monotonicMs() + findings.maxCheckMs;
    for (const [at, call] of getCalls(proposal).slice(0, calls.length).entries()) {
      if (at > 0 && clock.monotonicMs() > untilMs) {
        findings.checked = { ...findings.checked, calls: calls.slice(0, at) };
        for (const later of getCalls(proposal).slice(at)) findings.rejections?.delete(later);
        if (findings.rejections?.size === 0) findings.rejections = undefined;
        return;
      }
      // Skip retries of logged commands: they must receive their original reply.
      if (origin.sequence + at <= logged || findings.rejections?.has(call)) continue;
      const { machine } = replica.keys.unwrap(calls[at]!);
      // An operator must be able to repair a full group, and to free its space.
      if (machine === OPERATOR_MACHINE) continue;
      const growth = measure(context, () =>
        findGrowth(replica, calls[at]!, origin.session, context.caller?.principal),
      );
      if (growth) reject(findings, call, refuse(growth.reason));
    }
  };
}

function reject(findings: Findings, call: Call, error: unknown): void {
  (findings.rejections ??= new Map()).set(call, error);
}

function checkQuotas({ quotas }: Parts): AppendCheck {
  return (next) => (request, proposal) => {
    const { context, isOpening, node } = request;
    const account = context.caller?.account;
    if (!account) return next(request, proposal);
    return quotas.admit({ node, proposal, account, context, isOpening }, (admitted) =>
      next(request, admitted),
    );
  };
}

/** Counts a request as a heartbeat of its session. Runs after `checkQuotas`, but before `checkOrder`. */
function keepSessionAlive({ group, sessions }: Parts): AppendCheck {
  return (next) => (request, proposal) => {
    const { context, node } = request;
    if (request.isOpening) return next(request, proposal);
    if ('origin' in proposal && !findConsumerRefusal(node.replica, proposal.origin.session, context, group))
      sessions.touch(proposal.origin.session);
    return next(request, proposal);
  };
}

/**
 * A *brief* session cannot hold locks or subscriptions, so a request for those first seals it: see
 * `brief-sessions.ts`. The request is still appended, because the replicas may have stored replies to its
 * first commands.
 */
function sealBriefSession(next: Append): Append {
  const sealFirst: Append = async (request, proposal) => {
    await request.node.proposer.proposeOwn({ kind: 'seal-session', session: getSession(proposal)! });
    return next(request, proposal);
  };
  return (request, proposal) =>
    (mustSeal(request.node.replica, proposal) ? sealFirst : next)(request, proposal);
}

function checkOrder({ sequencer }: Parts): AppendCheck {
  return (next) => (request, proposal) => {
    if (!('origin' in proposal)) return next(request, proposal);
    const session = request.node.replica.sessions.get(proposal.origin.session);
    if (!session) return next(request, proposal);
    const count = proposal.kind === 'command' ? proposal.calls.length : 1;
    return sequencer.take(proposal.origin, session.lastApplied, () => next(request, proposal), count);
  };
}
