/** Erasing the data of a user. `features/erasure/` has the overview. */
import type { MachineId } from './ids.js';

/** The most entities in one request, and so in one entry. */
export const MAX_ERASED_ENTITIES = 100;

/** An entity or a run, within one group and its parts. */
export interface EntityAddress {
  readonly machine: MachineId;
  readonly key: string;
}

export interface ErasureTargets {
  /** Lose their sessions and idempotency keys. Their entities must be in {@link entities}. */
  readonly principals: readonly string[];
  readonly entities: readonly EntityAddress[];
  /** Entities that stay, but no longer count any bytes for {@link principals}. */
  readonly shared: readonly EntityAddress[];
}

/** The proof of an erasure, which outlives it. It has no identifier in plain text. */
export interface ErasureRecord {
  /** Whole milliseconds since 1970. */
  readonly timeMs: number;
  /** One hash for each principal and entity. */
  readonly fingerprints: readonly string[];
}

/** An entity that was erased although its `beforeErasure()` has failed, and so has sent no message. */
export interface FailedCleanup {
  readonly group: string;
  readonly machine: string;
  readonly key: string;
  /** The code and the text of the error. */
  readonly error: string;
}
