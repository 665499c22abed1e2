import type { CoreOptions, ReplicaCore } from '../../replica/replica-core.js';
import type { Feature } from '../../replica/registry/seams.js';
import { DoubleExecutionVerifier, type NondeterministicCommand } from './determinism-check.js';

export interface DevelopmentOptions {
  /**
   * Runs commands a second time on a copy of their machine and reports differences. For development:
   * commands take at least four times as long, more for large states, but their effects do not change. Must
   * not throw. See `determinism-check.ts`.
   */
  readonly onNondeterminism?: (differed: NondeterministicCommand) => void;
}

/** Finds mistakes in users' commands, if the options enable that. */
export function createDevelopmentChecks(core: ReplicaCore<CoreOptions & DevelopmentOptions>): Feature {
  const { onNondeterminism } = core.options;
  return {
    commandVerifier: onNondeterminism && new DoubleExecutionVerifier(core.codec, onNondeterminism),
  };
}
