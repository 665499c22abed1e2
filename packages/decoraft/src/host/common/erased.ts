import type { RepairProposal } from '../../protocol/index.js';
import { getErasureFingerprint, listPrincipals } from '../../state-machine/features/erasure/index.js';
import type { Replica } from '../../state-machine/index.js';

/** Returns why a repair must be refused, if it may bring erased data back. */
export function findErasedInRepair({ erasures }: Replica, repair: RepairProposal): string | undefined {
  if (repair.record.length === 0 || erasures.memory.isEmpty) return undefined;
  // An entity that was destroyed before an erasure is only known by its writers.
  const writers = repair.changedAt === 0 ? listPrincipals(repair.record) : [];
  const erasedMs = [repair, ...writers]
    .map((target) => erasures.memory.getTimeMs(getErasureFingerprint(target)))
    .find((timeMs) => timeMs > 0 && timeMs >= repair.sinceMs);
  if (erasedMs === undefined) return undefined;
  return `its data was erased at ${new Date(erasedMs).toISOString()}; make a plan with --candidate and a later --from`;
}
