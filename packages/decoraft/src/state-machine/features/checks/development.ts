import type { CoreOptions, ReplicaCore } from '../../replica/replica-core.js';
import type { Feature } from '../../replica/registry/seams.js';
import { DoubleExecutionVerifier, type NondeterministicCommand } from './determinism-check.js';
import { ReadOnlyQueryVerifier } from './read-only-check.js';

export interface DevelopmentOptions {
  /**
   * Runs commands a second time on a copy of their machine and reports differences. For development:
   * commands take at least four times as long, more for large states, but their effects do not change. Must
   * not throw. See `determinism-check.ts`.
   */
  readonly onNondeterminism?: (differed: NondeterministicCommand) => void;
  /**
   * Rejects queries that change their machine, and undoes the change. For development: slows down queries,
   * more so for large states. See `read-only-check.ts`.
   */
  readonly verifyQueries?: boolean;
}

/** Finds mistakes in users' commands and queries, as far as the options enable that. */
export function createDevelopmentChecks(core: ReplicaCore<CoreOptions & DevelopmentOptions>): Feature {
  const { onNondeterminism, verifyQueries } = core.options;
  return {
    commandVerifier: onNondeterminism && new DoubleExecutionVerifier(core.codec, onNondeterminism),
    queryVerifier: verifyQueries ? new ReadOnlyQueryVerifier() : undefined,
  };
}
