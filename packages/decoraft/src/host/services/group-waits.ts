import type { Wait } from '../../base/index.js';
import { NO_NODE } from '../../raft/index.js';
import type { Channels } from '../common/ports.js';
import type { PendingUpgrade } from '../duties/machine-versions.js';
import type { SpaceUsage } from '../duties/space-quota.js';
import type { RaftNode } from '../node/raft-node.js';
import type { AdmissionControllers } from './admission-controller.js';

export interface GroupWaitsOptions {
  readonly node: RaftNode;
  readonly channels: Channels;
  readonly admission: AdmissionControllers;
  readonly isDiskFull: boolean;
  readonly usages: readonly SpaceUsage[];
  /** Machine versions that the group cannot switch to yet. */
  readonly versions: readonly PendingUpgrade[];
}

/** Lists the pending waits of a node in one group: see `PendingWaits`. */
export function groupWaits(options: GroupWaitsOptions): readonly Wait[] {
  const { isDiskFull, node } = options;
  const waits: Wait[] = [];
  if (isDiskFull) waits.push({ what: 'free disk space', details: 'commands fail until there is free space' });
  for (const { description } of options.usages.filter(({ isFull }) => isFull))
    waits.push({ what: 'space for more data', details: description });
  if (node.state.leader === NO_NODE) waits.push({ what: 'a leader', details: describeVoters(options) });
  if (node.isLeader) waits.push(...membershipWaits(options));
  return [...waits, ...node.locator.waits, ...versionWaits(options), ...callWaits(options)];
}

/** Client calls that this node has accepted but not answered. */
function callWaits(options: GroupWaitsOptions): readonly Wait[] {
  const { admission, node } = options;
  const { commit, lastIndex } = node.status();
  const waits: Wait[] = [];
  const { oldest: command } = admission.proposals;
  if (command) {
    const progress = `applied ${node.replica.appliedIndex} of ${lastIndex} entries, ${commit} are committed`;
    const details = node.isLeader
      ? `${progress}; ${describeVoters(options)}`
      : `the leader is ${node.state.leader}`;
    const what = node.isLeader ? 'commands to be committed and applied' : 'the leader to answer commands';
    waits.push({ what, sinceMs: command.sinceMs, details: `${command.count} pending; ${details}` });
  }
  const { oldest: query } = admission.reads;
  if (query) {
    const details = `${query.count} pending; applied ${node.replica.appliedIndex} of ${commit} committed entries`;
    waits.push({ what: 'queries to see the latest state', sinceMs: query.sinceMs, details });
  }
  return waits;
}

function membershipWaits({ node }: GroupWaitsOptions): readonly Wait[] {
  const { commit, configuration, progress } = node.status();
  const waits: Wait[] = [];
  if (configuration.votersOutgoing.length > 0) {
    const details = `from voters ${configuration.votersOutgoing.join(', ')} to ${configuration.voters.join(', ')}`;
    waits.push({ what: 'a change of members to complete', details });
  }
  for (const { id, promote } of node.members.all) {
    if (!promote) continue;
    const peer = progress.find((other) => other.id === id);
    const details = peer?.recentlyActive
      ? `it has ${peer.match} of ${commit} committed entries`
      : 'it does not respond';
    waits.push({ what: `learner ${id} to catch up and become a voter`, details });
  }
  return waits;
}

function versionWaits({ node, versions }: GroupWaitsOptions): readonly Wait[] {
  return versions.flatMap(({ machine, members, version }) => {
    const subject = `version ${version} of machine ${machine}`;
    if (members.length > 0) {
      return {
        what: `all members to run ${subject}`,
        details: `${members.join(', ')} cannot run it, or did not respond`,
      };
    }
    if (!node.replica.machines.activations.isHeld) return [];
    return {
      what: `an operator to release ${subject}`,
      details: 'all members can run it; call raft.releaseUpgrades()',
    };
  });
}

/** `1 of 3 voters reachable (b: connection refused, c: not connected)`. This node counts as reachable. */
function describeVoters({ channels, node }: GroupWaitsOptions): string {
  const { voters } = node.status().configuration;
  const unreachable = voters.flatMap((id) => {
    const address = node.members.findAddress(id);
    if (id === node.id || (address !== undefined && channels.peek(address))) return [];
    if (address === undefined) return [`${id}: address unknown`];
    return [`${id}: ${channels.lastError(address)?.message ?? `no connection to ${address} yet`}`];
  });
  const reachable = `${voters.length - unreachable.length} of ${voters.length} voters reachable`;
  return unreachable.length === 0 ? reachable : `${reachable} (${unreachable.join(', ')})`;
}
