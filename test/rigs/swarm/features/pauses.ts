import { type PauseProposal, Pauses } from 'decoraft/internal/features/pauses';
import { Split } from 'decoraft/internal/features/split';
import { choose, type Stage } from 'decoraft/internal/testing';
import type { RaftService } from 'decoraft/parts';
import { check, type Feature, listReplicas } from '../feature.js';

const RESUME_INTERVAL_MS = 200;
/** The worlds in which {@link keepResuming} runs. */
const resuming = new WeakSet<Stage['world']>();

/**
 * The operator pauses and resumes machines with entities, more often during a split. The books of the other
 * features show that nothing is lost, repeated or reordered.
 */
export const pauses: Feature = {
  name: 'pauses',
  create: ({ note, random }) => ({
    operate(stage) {
      if (listPaused(stage).length > 0) note();
      const isSplitting = listReplicas(stage).some(({ replica }) => !replica.get(Split).isReady);
      for (const root of listRoots(stage)) {
        const { entities } = root.replica;
        const own = root.replica.get(Pauses);
        const names = Array.from(entities.stores.values(), ({ machine }) => machine.name);
        if (names.length === 0 || random() >= (isSplitting ? 0.5 : 0.2)) continue;
        const isPaused = own.names.length === 0 || random() < 0.4;
        propose(stage, root, {
          kind: 'pauses.set',
          isPaused,
          machine: choose(random, isPaused ? names : own.names),
        });
      }
    },
    finish: keepResuming,
    // A backup may be of a paused cluster. The other audits need its work, so this feature is the first.
    async audit(_client, stage) {
      keepResuming(stage);
      const paused = listPaused(stage).map(({ group }) => group);
      check(paused.length === 0, 'pauses-end', `still paused: ${paused.join(', ')}`);
    },
  }),
};

export function listRoots(stage: Stage): readonly RaftService[] {
  return listReplicas(stage).filter(({ isLeader, replica }) => isLeader && !replica.get(Split).isChild);
}

function listPaused(stage: Stage): readonly RaftService[] {
  return listReplicas(stage).filter(
    ({ isLeader, replica }) => isLeader && replica.get(Pauses).names.length > 0,
  );
}

/** A pause from the time of the faults may be applied at any later time. */
export function keepResuming(stage: Stage): void {
  if (resuming.has(stage.world)) return;
  resuming.add(stage.world);
  const resume = (): void => {
    for (const root of listRoots(stage)) {
      if (root.replica.get(Pauses).names.length > 0)
        propose(stage, root, { kind: 'pauses.set', isPaused: false, machine: undefined });
    }
    stage.world.after(RESUME_INTERVAL_MS, 'look', resume);
  };
  resume();
}

export function propose(
  { cluster, operator }: Stage,
  { groupStatus, id }: RaftService,
  proposal: PauseProposal,
): void {
  const { proposer } = groupStatus.node!;
  const what = `${proposal.isPaused ? 'pause' : 'resume'} ${proposal.machine ?? 'all'}`;
  operator.request(cluster.node(id)!, what, async () => proposer.proposeOwn(proposal));
}
