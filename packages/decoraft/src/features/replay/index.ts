/**
 * # Replay
 *
 * Reads the past of a cluster, and runs it through the user's machines outside of any node. Never changes
 * what it reads. In reading order:
 *
 * - `history.ts`: snapshots and entries, and how a time or an index is found in them.
 * - `sources.ts`: presents archives and data directories as histories.
 * - `choose-history.ts`: tells apart the clusters that share a backup. `line.ts` finds those that have replaced each other.
 * - `replay.ts`: applies a history, and compares the state with the cluster's; uses `recorded-hashes.ts`.
 * - `find-switch.ts`: finds the entry at which a release became active.
 * - `cut.ts`: finds states of the parts of a split group that fit together; `relations.ts` reads them.
 * - `plan-restore.ts`: chooses the state and the new index of each group.
 * - `restore.ts`: writes a state as the first node of a new cluster.
 * - `survivor.ts`: tells whether the parts in a data directory can continue as they are.
 * - `machines.ts`: the code of each group. `node/program.ts` takes it from the user's program.
 *
 * Not supported: stopping within an entry. No replica ever stores a state between two of its commands.
 *
 * Builds on `backup`, `files`, `membership`, `pauses`, `placement` and `split`.
 */
export { assertSnapshots } from './choose-history.js';
export type { Relations } from './cut.js';
export { findSwitch, type MachineRelease } from './find-switch.js';
export {
  assertComplete,
  type Chain,
  findChain,
  findStart,
  formatTime,
  getEnd,
  type History,
  locate,
  type Position,
  type Start,
  type Span,
} from './history.js';
export { findLine } from './line.js';
export {
  findMachines,
  type GroupMachines,
  hasPlacement,
  type NodeCode,
  type NodeMachines,
} from './machines.js';
export { fitTogether, selectAll } from './plan-restore.js';
export { createLocalSupervisor } from './read-ahead.js';
export { readHead, type WithReplay } from './relations.js';
export {
  assertWhole,
  createPartialCopyError,
  Replay,
  type ReplayedCommand,
  type ReplayedEntry,
  type ReplayOptions,
  type ReplayProgress,
} from './replay.js';
export {
  restore,
  type RestoredGroup,
  type RestoreOptions,
  type RestoreProgress,
  type RestoreResult,
} from './restore.js';
export { openSource, select, type Selection, type Source } from './sources.js';
export { findMisfit } from './survivor.js';
// The command line copies the states that it compares and prints, and checks and encodes those that it imports.
export {
  checkImportedData,
  copyGraph,
  decodeImportedData,
  encodeImportedData,
  encodeState,
  hashImportedPart,
  readImportedCall,
  toActivatedOperations,
} from '../../toolkit/state-machine/index.js';
export {
  type ErasureSources,
  openRepeater,
  type Repeater,
  type RestoredErasures,
  type ToolParts,
} from './tools.js';
