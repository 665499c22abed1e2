import { DecoraftError, getErrorMessageWithoutCode, hasCode, type Random } from '../../toolkit/base/index.js';
import { chooseRestoredIndex } from '../../toolkit/host/index.js';
import { INDEX_JUMP } from '../placement/index.js';
import { DEFAULT_GROUP, getPartNumber, getRootGroup, isChildGroup } from '../../toolkit/protocol/index.js';
import { type ChosenHistory, findRelatedHistory } from './choose-history.js';
import { createMisfitError, type CutState, findCut } from './cut.js';
import { findChain, formatTime, getEnd, type History, locate, type Mark, type Position } from './history.js';
import { readPast, type WithReplay } from './relations.js';
import { select, type Selection, type Source } from './sources.js';

/** A new part uploads its first snapshot within this time. If it has none later, its backup was lost. */
const FIRST_UPLOAD_MS = 60_000;

export interface Selected {
  readonly history: History;
  readonly position: Position;
}

/**
 * Selects the state of one group, and the same moment in other groups of its cluster. The result begins with
 * that group, or with its part that has the entry `before`.
 *
 * @param isOptional Whether a group is left out if its backup begins later.
 * @throws DecoraftError Like {@link select}.
 */
export async function selectAll(
  source: Source,
  selection: Selection & { readonly skip?: readonly string[] | undefined },
  groups: readonly string[],
  isOptional = isChildGroup,
): Promise<ReadonlyMap<string, Selected>> {
  const { at, before, cluster = [], skip = [] } = selection;
  const group = await findPart(source, selection);
  const { history, others, position } = await select(source, { ...selection, group });
  const cutMs = position.nextTimeMs === undefined ? position.timeMs : position.nextTimeMs - 1;
  const moment = before === undefined ? { at } : { at: new Date(cutMs) };
  let reference: ChosenHistory = { history, others };
  const selected = new Map([[group, { history, position }]]);
  const missing = new Map<string, unknown>();
  for (const other of groups) {
    if (other === group || skip.includes(getRootGroup(other))) continue;
    const candidates = {
      ...(await source.readHistories(other)),
      ...(isOptional(other) && { incomplete: [] }),
    };
    try {
      const chosen = await findRelatedHistory(candidates, reference, moment, [...cluster, history.id]);
      if (!chosen) continue;
      // The main group comes first, and every cluster has one.
      if (other === DEFAULT_GROUP)
        reference = { history: chosen, others: candidates.histories.filter((one) => one !== chosen) };
      if (isOptional(other) && moment.at && +moment.at < chosen.chains[0]!.starts[0].timeMs) continue;
      const found = await locate(chosen, moment);
      if (found.timeMs > 0) selected.set(other, { history: chosen, position: found });
    } catch (thrown) {
      if (!hasCode(thrown, 'NotFound') || getRootGroup(other) === DEFAULT_GROUP) throw thrown;
      missing.set(getRootGroup(other), thrown);
    }
  }
  if (missing.size === 0) return selected;
  const [cause] = missing.values();
  const message = `${getErrorMessageWithoutCode(cause)}; or leave out groups with --skip ${[...skip, ...missing.keys()].join(',')}`;
  throw new DecoraftError('NotFound', message, { cause });
}

/** The logs of the parts are far apart, so an index tells its part. */
async function findPart(source: Source, { before, group = DEFAULT_GROUP }: Selection): Promise<string> {
  const children = source.groups.filter((other) => isChildGroup(other) && getRootGroup(other) === group);
  if (before === undefined || children.length === 0) return group;
  for (const part of [group, ...children])
    if ((await source.readHistories(part)).histories.some((one) => findChain(one, { before }))) return part;
  return group;
}

/** Takes the selected states back to a consistent cut. @throws DecoraftError `NotFound` */
export async function fitTogether(
  source: Source,
  selected: ReadonlyMap<string, Selected>,
  withReplay: WithReplay,
): Promise<ReadonlyMap<string, CutState>> {
  const cut = await findCut(
    new Map(
      Array.from(selected, ([group, { history, position }]) => [
        group,
        readPast(history, position, withReplay),
      ]),
    ),
  );
  for (const [group, { position, setback }] of cut) {
    if (!selected.has(getRootGroup(group))) cut.delete(group);
    if (!position || !setback || selected.has(setback.group)) continue;
    // The parent may have been idle since the split, so the other groups count too.
    const isNew = [...selected.values()].every(
      (one) => one.position.timeMs < position.timeMs + FIRST_UPLOAD_MS,
    );
    if (isNew && source.kind === 'archive') continue;
    const remedy = `add its folder, or accept the state before its split with --at ${formatTime(position.timeMs - 1)}`;
    throw createMisfitError(`${source.name} lacks ${setback.group} at that moment`, remedy);
  }
  return cut;
}

/** As in `planSplit`, a child stays far above its ancestors: it receives their sessions and event positions. */
function getOffset(group: string): number {
  return (getPartNumber(group) - 1) * INDEX_JUMP;
}

/** Chooses where the new logs begin: above every index that their keys have had in any cluster of the source. */
export async function chooseIndexes(
  source: Source,
  cut: ReadonlyMap<string, CutState>,
  random: Random,
): Promise<ReadonlyMap<string, number>> {
  const highest = new Map<string, Mark>();
  for (const group of source.groups) {
    const root = getRootGroup(group);
    if (!cut.has(root) && !cut.has(group)) continue;
    // The keys of any other child return to an ancestor.
    const offset = cut.get(group)?.isReady ? getOffset(group) : 0;
    for (const { index, timeMs } of (await source.readHistories(group)).histories.map(getEnd))
      if (index - offset > (highest.get(root)?.index ?? -Infinity))
        highest.set(root, { index: index - offset, timeMs });
  }
  const roots = new Map(Array.from(highest, ([root, end]) => [root, chooseRestoredIndex(end, random)]));
  return new Map(
    Array.from(cut.keys(), (group) => [group, roots.get(getRootGroup(group))! + getOffset(group)]),
  );
}
