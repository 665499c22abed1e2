import { escapeControls } from 'decoraft/internal/base';
import type { FailedCleanup } from 'decoraft/internal/protocol';
import { qualify } from './groups.js';

/** Returns the lines that an erasure prints for them, and also a restore that has repeated one. */
export function describeFailedCleanups(failures: readonly FailedCleanup[]): readonly string[] {
  if (failures.length === 0) return [];
  const title =
    'These entities are erased, but their beforeErasure() has failed. Release what they held by hand:';
  const lines = failures.map(
    ({ error, group, key, machine }) => `  ${qualify(group, `${machine}/${key}`)}: ${error}`,
  );
  return ['', title, ...lines.map((line) => escapeControls(line))];
}
