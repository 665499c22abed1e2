/**
 * # Repairs
 *
 * After a bad release, an operator computes the right state of each damaged entity on its own computer, and
 * the group stores that state. The computation is never replicated: an entry carries its result as
 * data.
 *
 * 1. `candidate.ts` follows a replay, and passes the commands of each key to other code.
 * 2. `shadow.ts` holds the copies of the keys on which that code runs.
 * 3. `image.ts` reads the state of a key from either side. `difference.ts` turns two images into a repair.
 * 4. `feature.ts` applies a repair, if the entity has not changed since.
 * 5. `linked-keys.ts` finds the keys that transactions have changed together. One entry repairs all of them, or none.
 * 6. `repair.service.ts` takes the repairs of `repair-client.ts`, and `command-hold.ts` holds back commands meanwhile.
 *
 * "Has not changed" compares the index of the entity's last change, and not its state. A balance that was
 * repaired from 99 to 100 may be 99 again after a withdrawal, and a repeated repair must not undo that.
 *
 * The index does not prove that the operator's replay has computed the state that the cluster has. So the leader
 * also compares a hash of the entity, before it logs the repair: see `Repairs.compare`.
 *
 * A repair runs no command, so it sends no message and notifies no event.
 *
 * Not implemented: repairs of single machines, whose whole state would have to fit into one entry, and of the
 * runs of workflows, which would repeat their steps.
 *
 * Builds on `backup`, `replay` and `split`.
 */
export { repair } from './attach.js';
export {
  Candidate,
  type CandidateOptions,
  type DescribedCall,
  type KeyDifference,
  type OutputDifference,
} from './candidate.js';
export { type CandidateCode, CorrectedReplay, type CorrectedReplayOptions } from './corrected-replay.js';
export { Repairs } from './feature.js';
export {
  type LinkedRepairProposal,
  MAX_LINKED_REPAIRS,
  MAX_REPAIR_BYTES,
  type RepairProposal,
  type RepairResult,
} from './records.js';
export { RepairClient } from './repair-client.js';
