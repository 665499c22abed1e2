import type { EraseProposal } from 'decoraft/internal/features/erasure';
import type { PauseProposal } from 'decoraft/internal/features/pauses';
import type { LinkedRepairProposal, RepairProposal } from 'decoraft/internal/features/repair';
import type { ServiceReplyProposal } from 'decoraft/internal/features/workflows';
import { FEATURE_STATES } from 'decoraft/internal/node';
import type { SplitProposal } from 'decoraft/internal/protocol';
import { Replica, type ReplicaOptions, type ValueCodec } from 'decoraft/internal/state-machine';

/** A replica with all features, like those of `startNode`. */
export class FullReplica extends Replica {
  constructor(codec: ValueCodec, options: ReplicaOptions = {}) {
    super(codec, { features: FEATURE_STATES, ...options });
  }
}

type FeatureEntry =
  | EraseProposal
  | LinkedRepairProposal
  | PauseProposal
  | RepairProposal
  | ServiceReplyProposal
  | SplitProposal;

/** Checks the fields of a feature's entry, which the type `Proposal` does not have. */
export const toEntry = <Entry extends FeatureEntry>(entry: Entry): Entry => entry;
