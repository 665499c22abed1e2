import { cmd } from 'decoraft';
import { PAUSE_SERVICE, PauseServiceClient } from 'decoraft/internal/features/pauses';
import { Box } from '../messages/generated/operations.js';
import type { SplitCluster } from '../../../features/split/support.js';
import { defineRelease } from '../../../support/releases.js';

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
  const { leaders } = cluster.replicas(group).find(({ isLeader }) => isLeader)!.groupStatus;
  await cluster.during(new PauseServiceClient(leaders, PAUSE_SERVICE)[isPaused ? 'pause' : 'resume']());
}
