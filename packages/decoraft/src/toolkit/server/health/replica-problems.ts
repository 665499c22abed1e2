/** The problems that the toolkit finds in one replica. Duties and features add their own: see `Duty.findProblems`. */
import { type DecoraftError, describeWait } from '../../base/index.js';
import type { GroupMeters, HostPorts, RaftNode } from '../../host/index.js';
import {
  type ApplicationRelease,
  type Finding,
  formatAcceptCommand,
  type GroupInfo,
  isBlocked,
} from '../../protocol/index.js';
import type { QuotaWarning, Replica } from '../../state-machine/index.js';

/** A read or a write that ends within this time shows a busy node, not a failed one. */
export const MAX_DELAY_MS = 5_000;
/** How long a call that has exceeded a limit stays a problem. */
const RECENT_FAULT_MS = 900_000;

/** One group on this node. Implemented by `GroupStatus`. */
interface CheckedReplica {
  readonly failure: DecoraftError | undefined;
  readonly outOfService: DecoraftError | undefined;
  readonly isDiskFull: boolean;
  readonly isPlaced: boolean;
  readonly isVoter: boolean;
  readonly meters: GroupMeters;
  readonly ports: HostPorts;
  readonly quotaWarnings: readonly QuotaWarning[];
  readonly replica: Replica;
}

/** Returns why a replica does not serve. Omits the message of an error, which may contain parts of the state. */
export function findStop({ failure, outOfService, ports }: CheckedReplica, isClosed: boolean): Finding {
  const code = 'replica-down';
  const stop = failure ?? outOfService;
  if (stop) return { code, message: `stopped with ${stop.code}` };
  const waits = ports.waits.list().map(describeWait).join('; ');
  return { code, message: waits || (isClosed ? 'shutting down' : 'starting') };
}

/** Returns the problems that a `GroupInfo` shows. Nodes of every version send that info, and every user may read it. */
export function findInInfo(info: GroupInfo, group: string): readonly Finding[] {
  const { applications, dispute, divergence, hasFailingSnapshots, isSick, undecided } = info;
  const found: Finding[] = applications.flatMap(findBlockedDeployment);
  if (undecided)
    found.push({
      code: 'undecided-call',
      message: `no command runs until entry ${undecided.index} is decided`,
    });
  if (dispute) {
    const remedy = `Start all nodes, or choose a state with \`${formatAcceptCommand(group, dispute.index)} --keep NODE\`.`;
    found.push({ code: 'disputed-state', message: dispute.description, remedy });
  }
  // `info.waiting` has the details: the call that diverged, the progress of copying a state, and the last resort.
  if (divergence?.isResolved === false)
    found.push({ code: 'replica-diverged', message: addWaits('its state differs', info.waiting) });
  if (isSick) found.push({ code: 'disk-slow', message: 'its disk is full or slow, so it avoids leadership' });
  if (hasFailingSnapshots)
    found.push({ code: 'snapshots-fail', message: 'snapshots fail, so the log grows' });
  return found;
}

export function addWaits(message: string, waits: GroupInfo['waiting'] = []): string {
  return [message, ...waits.map(describeWait)].join('; ');
}

function findBlockedDeployment(running: ApplicationRelease): Finding | [] {
  const { application: subject, failure, staged } = running;
  const code = 'deployment-blocked';
  if (failure) {
    const message = `${subject} cannot switch to release ${failure.release}, because of ${failure.machine}: ${failure.reason}`;
    return { code, subject, message };
  }
  return isBlocked(running)
    ? { code, subject, message: `stored data blocks release ${staged!.release} of ${subject}` }
    : [];
}

/** Returns the problems of a serving replica that its info does not show. */
export function findInReplica(group: CheckedReplica, node: RaftNode): readonly Finding[] {
  return [
    findStalledDisk(group, node),
    findMissingVote(group, node),
    findEarlierDivergence(group, node),
    findFaults(group, node),
    // Only the leader reports problems of the replicated state: all replicas share them, and its state is the newest.
    node.isLeader ? findInState(group) : [],
  ].flat();
}

function findStalledDisk({ isDiskFull }: CheckedReplica, { health }: RaftNode): Finding | [] {
  const code = 'disk-stalled';
  if (isDiskFull) return { code, message: 'its disk has no free space, so it stores nothing' };
  if (health.isSick && health.isLagging) return { code, message: health.problem! };
  // Also check the pending write: if the disks of a majority hang, no node counts as sick, and reads still succeed.
  return health.stalledMs < MAX_DELAY_MS ? [] : { code, message: describePendingWrite(health.stalledMs) };
}

export function describePendingWrite(pendingMs: number): string {
  return `a write to the disk is pending for ${Math.round(pendingMs / 1_000)} s`;
}

/**
 * Reports a node that does not vote yet, because a rolling restart stops the next voter once this node is
 * ready. Permanent learners are not reported.
 */
function findMissingVote({ isPlaced, isVoter }: CheckedReplica, node: RaftNode): Finding | [] {
  const member = node.members.get(node.id);
  // A placed group has no permanent learners.
  const isComplete = isPlaced ? isVoter : member && !member.promote;
  return isComplete
    ? []
    : { code: 'vote-missing', message: 'joining; the leader has not made this node a voter yet' };
}

function findEarlierDivergence({ meters }: CheckedReplica, { verification }: RaftNode): Finding | [] {
  const { dispute, hasDiverged, report } = verification;
  if (dispute || hasDiverged || !(report || meters.hasDiverged)) return [];
  return { code: 'diverged-earlier', message: report ?? 'replicas have diverged; see the log of this node' };
}

function findFaults({ ports }: CheckedReplica, { containment, isLeader }: RaftNode): readonly Finding[] {
  const sinceMs = ports.clock.now() - RECENT_FAULT_MS;
  return containment.faults.latest
    // A fault with an index is in the log of every replica, so only the leader reports it.
    .filter(({ index, timeMs }) => timeMs > sinceMs && (isLeader || index === undefined))
    .map(({ method }) => ({
      code: 'call-exceeded-limit',
      subject: method,
      message: `${method} has run out of time, memory or stack`,
    }));
}

function findInState({ quotaWarnings, replica }: CheckedReplica): readonly Finding[] {
  const { failed, waiting } = replica.messages.status;
  const found: Finding[] = [];
  if (failed > 0) found.push({ code: 'dead-letters', message: `${failed} dead letter(s)` });
  if (waiting > 0) found.push({ code: 'messages-wait', message: `${waiting} message(s) or timer(s) wait` });
  for (const message of [...replica.entities.describeFailed(), ...replica.tables.describeFailed()])
    found.push({ code: 'migration-failed', subject: message, message });
  for (const { message } of quotaWarnings) found.push({ code: 'user-near-quota', subject: message, message });
  return found;
}
