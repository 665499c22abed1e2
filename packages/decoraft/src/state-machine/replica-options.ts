import type { CreateScratchTable } from '../base/index.js';
import type { MachineHash } from '../protocol/index.js';
import type { LargeEntity } from './features/entities/entity-store.js';
import type { CommandListeners } from './replica/calls/run-command.js';

export interface ReplicaOptions extends CommandListeners {
  /**
   * Returns hashes of further replicated state that this replica does not hold, as of the entry being
   * applied. They are compared with those of other nodes. Must be synchronous and use IDs that no machine
   * has.
   */
  readonly getExternalHashes?: () => readonly MachineHash[];
  /**
   * Rejects queries that change their machine, and undoes the change. For development: slows down queries,
   * more so for large states. See `read-only-check.ts`.
   */
  readonly verifyQueries?: boolean;
  /** Creates the tables in which entities sleep; in memory by default. */
  readonly createScratchTable?: CreateScratchTable;
  /** Receives entities of more than 1 MB when they are encoded. Must not throw. */
  readonly onLargeEntity?: (entity: LargeEntity) => void;
}
