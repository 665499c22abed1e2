import type { CreateScratchTable } from '#base';
import type { MachineHash } from '#protocol';
import type { NondeterministicCommand } from './determinism-check.js';
import type { LargeEntity } from './entities/entity-store.js';
import type { CommandListener } from './run-command.js';

export interface ReplicaOptions {
  readonly onCommand?: CommandListener;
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
  /**
   * Runs every command a second time on a copy of its machine and reports differences. For development:
   * commands take at least four times as long, more for large states, but their effects do not change. Must
   * not throw. See `determinism-check.ts`.
   */
  readonly onNondeterminism?: (differed: NondeterministicCommand) => void;
  /** Creates the tables in which entities sleep; in memory by default. */
  readonly createScratchTable?: CreateScratchTable;
  /** Receives entities of more than 1 MB when they are encoded. Must not throw. */
  readonly onLargeEntity?: (entity: LargeEntity) => void;
}
