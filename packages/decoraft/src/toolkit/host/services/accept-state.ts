/** `decoraft group accept`: an operator decides which state the group keeps. */
import { createRefusal, DecoraftError } from '../../base/index.js';
import { type AcceptRequest, type Divergence, getNodeName, groupServiceName } from '../../protocol/index.js';
import { serviceId } from '../../rpc/index.js';
import { createNotLeaderError } from '../common/errors.js';
import { getMemberIds } from '../common/members.js';
import { getStartedNode, type GroupHost } from '../node/group-host.js';
import type { RaftNode } from '../node/raft-node.js';
import { fetchGroupInfo } from '../peers/call-peer.js';

const SURVEY_TIMEOUT_MS = 2_000;

/** A member that responds. */
interface Candidate {
  readonly id: string;
  readonly divergence: Divergence | undefined;
}

/** See `ClusterAdmin.acceptState`. */
export async function acceptState(
  host: GroupHost,
  { index, keep }: AcceptRequest,
  principal: string | undefined,
): Promise<void> {
  const node = getStartedNode(host);
  const { verification } = node;
  // A dispute may keep a new leader from committing its first entry.
  if (!node.isElected || !verification.dispute) assertElected(node);
  const candidates = await survey(host, node);
  const voters = candidates.filter(({ id }) =>
    node.status().configuration.voters.some((voter) => voter === id),
  );
  const isDisputed = verification.dispute?.index === index;
  if (isDisputed && node.isElected) {
    await ensureQuorum(node, voters, findNamed(voters, keep));
    // An entry that was waiting for the quorum has decided the dispute.
    if (verification.dispute?.index !== index) return;
  }
  assertElected(node);
  if (!isDisputed && !candidates.some(({ divergence }) => divergence?.index === index)) {
    const problem = `no node has diverged at entry ${index}`;
    throw new DecoraftError('NotFound', `${problem}; \`decoraft status\` shows what the group waits for`);
  }
  // The request may be a repeated one, or a member has just provided the acknowledged state.
  if (node.fetcher.isRestoring || !(verification.hasDiverged || isDisputed)) return;

  const kept =
    keep === undefined && !verification.dispute ? findLongestRight(voters) : findNamed(voters, keep);
  // Only a leader can run calls first.
  if (verification.hasDiverged && kept !== node.id) await redirect(node, kept);
  host.ports.logger.log('warn', `an operator has accepted the state of ${getNodeName(kept)}`, {
    index,
    principal,
  });
  if (verification.hasDiverged) continueWithOwnState(node);
  await rejectOthers(node, kept);
}

function assertElected(node: RaftNode): void {
  if (!node.isElected || !node.containment.hasReadInherited) throw createNotLeaderError(node);
}

/** Makes another voter the leader. The client repeats its request there. */
async function redirect(node: RaftNode, to: string): Promise<never> {
  await node.leadership.transfer(to, { force: true });
  throw createNotLeaderError(node);
}

/**
 * The decision of a dispute is an entry, so it needs a quorum. But a voter that lags behind the leader's log stores no
 * entries until it has a snapshot, which the dispute forbids. If the quorum needs such a voter, it copies the kept state.
 */
async function ensureQuorum(node: RaftNode, voters: readonly Candidate[], kept: string): Promise<void> {
  const { containment, copyGuard, verification } = node;
  const { firstIndex, progress } = node.status();
  const isLagging = (id: string): boolean =>
    progress.some((peer) => peer.id === id && (peer.state === 'snapshot' || peer.next < firstIndex));
  if (isLagging(kept)) {
    const problem = `${getNodeName(kept)} lags behind the log of the leader, so it cannot provide the state`;
    throw new DecoraftError('InvalidArgument', `${problem}; name another node with --keep`);
  }
  if (2 * voters.filter(({ id }) => !isLagging(id)).length > node.voters.length) return;
  if (kept !== node.id) await redirect(node, kept);
  copyGuard.keepOwnState();
  while (node.isElected && !containment.hasReadInherited) await verification.whenProgressed();
}

/** Lists this node first. */
async function survey({ group, ports }: GroupHost, node: RaftNode): Promise<readonly Candidate[]> {
  const service = serviceId(groupServiceName(group));
  const read = async (id: string): Promise<readonly Candidate[]> => {
    const peer = { address: node.members.findAddress(id) ?? '', service, timeoutMs: SURVEY_TIMEOUT_MS };
    const info = await fetchGroupInfo(ports, peer).catch(() => undefined);
    return info?.cluster === node.cluster && info.id === getNodeName(id)
      ? [{ id, divergence: info.divergence }]
      : [];
  };
  const otherIds = getMemberIds(node.status().configuration).filter((id) => id !== node.id);
  const others = await Promise.all(otherIds.map(read));
  return [{ id: node.id, divergence: node.verification.divergence }, ...others.flat()];
}

function findLongestRight(voters: readonly Candidate[]): string {
  const intact = voters.find(({ divergence }) => divergence?.isResolved !== false);
  if (intact) {
    const problem = `${getNodeName(intact.id)} has not diverged, and may still reach the acknowledged state`;
    throw createRefusal('Unavailable', `${problem}; wait for it, or name a node with --keep`);
  }
  return voters.toSorted((left, right) => right.divergence!.rightIndex - left.divergence!.rightIndex)[0]!.id;
}

function findNamed(voters: readonly Candidate[], name: string | undefined): string {
  const named = voters.find(({ id }) => getNodeName(id) === name);
  if (named) return named.id;
  const names = voters.map(({ id }) => getNodeName(id)).toSorted();
  throw new DecoraftError(
    'InvalidArgument',
    `--keep must name a running voter (${names.join(', ')}), got ${name ?? 'none'}`,
  );
}

function continueWithOwnState(node: RaftNode): void {
  // The entries so far have the former digests, so neither a restart nor a restore may run them again.
  const { lastIndex } = node.status();
  node.snapshots.requireCoverage(lastIndex);
  node.verification.noteUnrepeatable(lastIndex);
  node.verification.accept();
}

/** Ends a dispute. A member that has not reported is rejected too, because it may have copied another state. */
async function rejectOthers(node: RaftNode, kept: string): Promise<void> {
  const { proposer, verification } = node;
  if (!verification.dispute) return;
  const { index } = verification.dispute;
  const equal = [kept, ...verification.comparisons.listEqual(index, kept)];
  const nodes = getMemberIds(node.status().configuration).filter((id) => !equal.includes(id));
  await proposer.proposeOwn({ kind: 'reject-states', index, nodes }).catch((thrown: unknown) => {
    // A leader never applies the entry that rejects it.
    if (verification.dispute?.index === index) throw thrown;
  });
}
