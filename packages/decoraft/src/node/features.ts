/** The only list of features. Their order does not matter. */
import { backup, type BackupOptions } from '../features/backup/index.js';
import { commandHistory } from '../features/console/index.js';
import { erasure, ErasureRepeater } from '../features/erasure/index.js';
import { eventExport } from '../features/export/index.js';
import { pauses } from '../features/pauses/index.js';
import { repair } from '../features/repair/index.js';
import type { ToolParts } from '../features/replay/index.js';
import { split } from '../features/split/index.js';
import { workflows } from '../features/workflows/index.js';
import type { Feature } from '../toolkit/server/index.js';
import type { FeatureClass } from '../toolkit/state-machine/index.js';

/** Returns the features of each group of a node. */
export function listFeatures(backupOptions?: BackupOptions): readonly Feature[] {
  return [backup(backupOptions), commandHistory, erasure, eventExport, pauses, repair, split, workflows];
}

/** The replicated state of all features, for a replica outside of a node. */
export const FEATURE_STATES: readonly FeatureClass[] = listFeatures().flatMap(({ state }) => state ?? []);

/** The classes that do the features' leader work in a `testMachine`. */
export const LEADER_WORK = listFeatures().flatMap(({ inTests }) => inTests ?? []);

export const TOOL_PARTS: ToolParts = {
  features: FEATURE_STATES,
  openRepeater: (sources) => ErasureRepeater.open(sources),
};
