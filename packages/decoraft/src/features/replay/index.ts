/**
 * # Replay
 *
 * Reads the past of a cluster, and runs it through the user's machines outside of any node. Never changes
 * what it reads. In reading order:
 *
 * - `history.ts`: snapshots and entries, and how a time or an index is found in them.
 * - `sources.ts`: presents archives and data directories as histories.
 * - `choose-history.ts`: tells apart the clusters that share a backup.
 * - `replay.ts`: applies a history, and compares the state with the cluster's; uses `recorded-hashes.ts`.
 * - `corrected-replay.ts`: runs a history through a release that was not active; `find-switch.ts` finds its
 *   start.
 * - `cut.ts`: finds states of the parts of a split group that fit together; `relations.ts` reads them.
 * - `plan-restore.ts`: chooses the state and the new index of each group.
 * - `restore.ts`: writes a state as the first node of a new cluster.
 * - `dump/`: writes a state as tables for other programs. Start with `dump.ts`.
 * - `survivor.ts`: tells whether the parts in a data directory can continue as they are.
 * - `machines.ts`: the code of each group. `program.ts` takes it from the user's program.
 *
 * Not supported: stopping within an entry. No replica ever stores a state between two of its commands.
 */
export type { DescribedCall, KeyDifference, OutputDifference } from '../state-machine/index.js';
export { assertSnapshots } from './choose-history.js';
export type { CandidateCode, CorrectedReplay, Span } from './corrected-replay.js';
export { findSwitch, type MachineRelease } from './find-switch.js';
export {
  assertComplete,
  type Chain,
  findChain,
  findStart,
  formatTime,
  type History,
  locate,
  type Position,
  type Start,
} from './history.js';
export { findMachines, type GroupMachines, type NodeMachines } from './machines.js';
export { selectAll } from './plan-restore.js';
export { assertNotReplaying, interceptStartNode, offerProgram, type Program, toProgram } from './program.js';
export { findTable, readHead } from './relations.js';
export {
  countBytes,
  Replay,
  type ReplayedCommand,
  type ReplayedEntry,
  type ReplayOptions,
  type ReplayProgress,
} from './replay.js';
export {
  restoreBackup,
  type RestoredGroup,
  type RestoreOptions,
  type RestoreProgress,
  type RestoreResult,
} from './restore.js';
export { openSource, select, type Selection, type Source } from './sources.js';
export { findMisfit } from './survivor.js';
export { hasErasures, type RestoredErasures } from './erase-again.js';
export type { CopyOptions } from './dump/cluster-copy.js';
export { type DumpOptions, type DumpResult, TIMERS, TIMERS_TABLE } from './dump/dump.js';
export {
  type Cells,
  COLUMN,
  type ColumnType,
  getColumnType,
  Layout,
  readCell,
  type ReadValue,
} from './dump/layout.js';
export type { ImportMigration } from './dump/migration.js';
export type { ImportDestination } from './dump/rehearsal.js';
export { isMissing, type TableDescription, toUniqueName } from './dump/tables.js';
export { DeclaredType, findTag, readJson } from './dump/values.js';
// The command line copies the states that it compares and prints, and checks and encodes those that it imports.
export {
  checkImportedData,
  copyGraph,
  decodeImportedData,
  encodeImportedData,
  hashImportedPart,
  toActivatedOperations,
} from '../state-machine/index.js';
