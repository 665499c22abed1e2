/**
 * Groups are restored to slightly different moments. Around a split, that could leave a key with two owners or
 * with none, or the placement table with a split that never ends.
 */
import { DecoraftError } from '../base/index.js';
import type { PlacementTable } from '../placement/index.js';
import { getRootGroup } from '../protocol/index.js';
import type { SplitState } from '../state-machine/features/split/index.js';

/** A child in the placement table. */
export interface ListedChild {
  readonly isDone: boolean;
  /** See `PlacementTable.isFounded`. */
  readonly isFounded: boolean;
}

/** By the name of each restored group; `undefined` if it is not split. */
type SplitStates = ReadonlyMap<string, SplitState | undefined>;

export function listChildren(table: PlacementTable): ReadonlyMap<string, ListedChild> {
  return new Map(
    table
      .view()
      .groups.flatMap(({ name, split }) =>
        split ? [[name, { isDone: split.isDone, isFounded: table.isFounded(name) }]] : [],
      ),
  );
}

/** @throws DecoraftError `NotFound` unless each key has one owner, and each begun split can finish. */
export function assertSplitsFit(splits: SplitStates, listed: ReadonlyMap<string, ListedChild>): void {
  const problem = findProblem(splits, listed);
  if (problem === undefined) return;
  const message = `the parts of a split group do not fit together: ${problem}; restore all parts from a continuous backup, and choose another moment with --at`;
  throw new DecoraftError('NotFound', message);
}

function findProblem(splits: SplitStates, listed: ReadonlyMap<string, ListedChild>): string | undefined {
  for (const [group, split] of splits) {
    if (!split) continue;
    const { children, copy, isImporting, parent } = split;
    const missing = [...children, ...(copy ? [copy.child] : [])].find((child) => !splits.has(child.group));
    if (missing) return `${group} is restored without its child ${missing.group}`;
    if (parent === '') continue;
    if (!splits.has(parent)) return `${group} is restored without its parent ${parent}`;
    const isHandedOver = splits.get(parent)?.children.some((child) => child.group === group) ?? false;
    if (isHandedOver && isImporting) return `${parent} has handed keys over, but ${group} has not taken them`;
    if (!isHandedOver && !isImporting) return `${group} has taken keys that ${parent} still holds`;
    const entry = listed.get(group);
    if (!entry?.isFounded) return `the placement table in main does not have ${group} yet`;
    if (entry.isDone && isImporting) return `the placement table in main is ahead of ${group}`;
  }
  // Its founders would take the index in the table, which is below that of the restored parent.
  const unfounded = [...listed.keys()].find((child) => !splits.has(child) && splits.has(getRootGroup(child)));
  return unfounded && `the placement table in main lists ${unfounded}, which is not restored`;
}
