import { cmd } from 'decoraft';
import { encodeProposal, GROUP_METHOD, groupServiceName } from 'decoraft/internal/protocol';
import { methodId, openChannel, serviceId } from 'decoraft/internal/rpc';
import { Box } from '../messages/generated/operations.js';
import type { SplitCluster } from '../split/support.js';
import { defineRelease } from '../../support/releases.js';

/** Its notes show which release has run. */
export class OldBox extends Box {
  override sessionEnded(): void {
    this.notes.push('ended');
  }
}

export class CorrectedBox extends Box {
  @cmd override note(text: string): void {
    super.note(text.toUpperCase());
  }

  override sessionEnded(): void {
    this.notes.push('ENDED');
  }
}

defineRelease(OldBox);
defineRelease(CorrectedBox, OldBox);

/** Sends the request of `ClusterAdmin`, which cannot use a virtual clock. */
export async function setPaused(cluster: SplitCluster, group: string, isPaused: boolean): Promise<void> {
  await cluster.until('the group has a leader', () =>
    cluster.replicas(group).some(({ isLeader }) => isLeader),
  );
  const channel = await cluster.during(
    openChannel(cluster.getLeader(group).address, { transport: cluster.network, clock: cluster.clock }),
  );
  const payload = encodeProposal({ kind: 'pause', isPaused, machine: undefined });
  const call = channel.call(serviceId(groupServiceName(group)), methodId(GROUP_METHOD.pause), payload);
  await cluster.during(call.finally(() => channel.close()));
}
