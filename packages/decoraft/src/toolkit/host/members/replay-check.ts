import { decodeTimestampedProposal, type MachineDefinition } from '../../protocol/index.js';
import { type LogStore, toIndex } from '../../raft/index.js';
import type { Replica } from '../../state-machine/index.js';

/** Keeps the start fast. Applying a later entry makes the same check, and stops the node. */
const MAX_CHECKED_BYTES = 4 * 2 ** 20;

/**
 * Makes the start of a node fail, instead of its replay a moment later, if the committed entries after the
 * snapshot activate a table that this build cannot run.
 *
 * @throws DecoraftError `SchemaMismatch`
 */
export function assertCanReplay(log: LogStore, replica: Replica): void {
  const { machines } = replica;
  const versions = new Map(machines.activations.all.map(({ machine, version }) => [machine, version]));
  for (const definition of readDefinitions(log, replica)) {
    const { machine, version } = definition;
    if (replica.upgrades.isBarred(machine) || version < (versions.get(machine) ?? 0)) continue;
    versions.set(machine, version);
    replica.upgrades.assertRunnable(definition);
  }
}

/** Leaves out the proposals that a replica ignores. */
function readDefinitions(log: LogStore, replica: Replica): readonly MachineDefinition[] {
  const from = replica.appliedIndex + 1;
  const to = Math.min(log.hardState().commit, log.lastIndex()) + 1;
  const definitions: MachineDefinition[] = [];
  let { isHeld } = replica.machines.activations;
  let isNewGroup = replica.machines.activations.semanticsVersion === undefined;
  try {
    for (const { data, kind } of from < to
      ? log.entries(toIndex(from), toIndex(to), MAX_CHECKED_BYTES)
      : []) {
      if (kind !== 'normal' || data.length === 0) continue;
      const { proposal } = decodeTimestampedProposal(data);
      if (proposal.kind === 'hold-upgrades') ({ isHeld } = proposal);
      if (
        proposal.kind !== 'agree-machines' ||
        (proposal.onlyFirst ? !isNewGroup : isHeld && !proposal.replaces)
      )
        continue;
      definitions.push(...proposal.machines);
      isNewGroup = false;
    }
  } catch {
    // The replay reports an entry that cannot be read.
  }
  return definitions;
}
