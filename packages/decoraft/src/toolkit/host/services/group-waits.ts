import type { Wait } from '../../base/index.js';
import { NO_NODE } from '../../raft/index.js';
import type { Channels } from '../common/ports.js';
import type { RaftNode } from '../node/raft-node.js';
import type { AdmissionControllers } from './admission-controller.js';

export interface GroupWaitsOptions {
  readonly node: RaftNode;
  readonly channels: Channels;
  readonly admission: AdmissionControllers;
}

/** Lists the waits of a node for a leader, and for its pending calls: see `PendingWaits`. */
export function groupWaits(options: GroupWaitsOptions): readonly Wait[] {
  const { node } = options;
  const waits: Wait[] = [];
  if (node.state.leader === NO_NODE) waits.push({ what: 'a leader', details: describeVoters(options) });
  return [...waits, ...callWaits(options)];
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
