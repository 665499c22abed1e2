import { sleep, unreachable } from '../../../toolkit/base/index.js';
import type { HostPorts, RaftNode } from '../../../toolkit/host/index.js';
import { getNodeName } from '../../../toolkit/protocol/index.js';
import { findNextChange, type MemberChange, type MemberChangeInput } from '../member-change.js';

/** A member that lags by more than this time is not ready. */
const MAX_LAG_MS = 500;

export type Goal = Omit<MemberChangeInput, 'leader' | 'members'>;

/** Returns the change that is due if every connected member is ready. Sends nothing. */
export function guessNextChange(node: RaftNode, { channels }: HostPorts, goal: Goal): MemberChange {
  return findChange(node, goal, (id) => channels.peek(node.members.findAddress(id) ?? '') !== undefined);
}

/** Returns the members that respond and apply everything that is committed now. */
export async function findReadyMembers(
  node: RaftNode,
  { channels, clock }: HostPorts,
): Promise<ReadonlySet<string>> {
  const { commit, progress } = node.status();
  const isReady = async (id: string): Promise<boolean> => {
    if (id === node.id || !channels.peek(node.members.findAddress(id) ?? '')) return false;
    const applied = await node.locator.probe(id);
    if (applied === undefined) return false;
    if (applied >= commit) return true;
    await sleep(clock, MAX_LAG_MS / 10);
    if (((await node.locator.probe(id)) ?? 0) >= commit) return true;
    await sleep(clock, MAX_LAG_MS);
    return ((await node.locator.probe(id)) ?? 0) >= commit;
  };
  const results = await Promise.all(progress.map(({ id }) => isReady(id)));
  return new Set(progress.filter((_, at) => results[at]).map(({ id }) => id));
}

/**
 * Decides on one change and proposes it in the same turn. Raft refuses the change if another one is pending, so
 * it applies to exactly the members that it was decided for.
 *
 * @throws DecoraftError `NotLeader`, `Overloaded`, `Unavailable`
 */
export async function makeNextChange(
  node: RaftNode,
  goal: Goal,
  ready: ReadonlySet<string>,
): Promise<MemberChange> {
  const change = findChange(node, goal, (id) => ready.has(id));
  switch (change.kind) {
    case 'change-voters':
      await node.membership.changeVoters(change);
      return change;
    case 'remove':
      await node.membership.removeLearner(change.learner);
      return change;
    case 'transfer':
      await node.leadership.transfer(change.to);
      return change;
    case 'wait':
    case 'done':
      return change;
    default:
      return unreachable(change);
  }
}

function findChange(node: RaftNode, goal: Goal, isReady: (id: string) => boolean): MemberChange {
  const { configuration, progress, role } = node.status();
  if (role !== 'leader' || configuration.votersOutgoing.length > 0) return { kind: 'wait' };
  const members = progress.map(({ id, isLearner }) => ({
    id: getNodeName(id),
    isVoter: !isLearner,
    // `MembershipChanger` promotes a learner with this flag, and removes the member that it replaces.
    isReady:
      id === node.id ||
      (isReady(id) &&
        node.health.getCondition(id) !== 'sick' &&
        !(isLearner && node.members.get(id)?.promote)),
  }));
  const change = findNextChange({ ...goal, leader: getNodeName(node.id), members });
  if (change.kind !== 'transfer') return change;
  // A member whose disk hangs in an election sends no reports. Each further transfer would hold up commands.
  const successor = node.members.findByName(change.to)?.id ?? change.to;
  return node.health.successors.getReadiness(successor) === 'ready' ? change : { kind: 'wait' };
}
