import type { RaftNode } from 'decoraft/internal/host';
import { machineId } from 'decoraft/internal/protocol';
import type { Stage } from 'decoraft/internal/testing';
import type { RaftService } from 'decoraft/parts';
import { listReplicas } from '../feature.js';

/** Runs a request of the operator on each node that considers itself the leader of a machine's group. */
export function requestAtLeaders(
  stage: Stage,
  machine: string,
  what: string,
  request: (raft: RaftService, node: RaftNode) => Promise<unknown>,
): void {
  for (const raft of listReplicas(stage)) {
    if (!raft.isLeader || !raft.replica.machines.activations.of(machineId(machine))) continue;
    const node = raft.groupStatus.node!;
    stage.operator.request(stage.cluster.node(raft.id)!, what, async () => request(raft, node));
  }
}
