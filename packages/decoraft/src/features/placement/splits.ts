import { DecoraftError } from '../../toolkit/base/index.js';
import {
  DEFAULT_GROUP,
  getRootGroup,
  isChildGroup,
  MAX_SPLIT_PARTS,
  SLOT_COUNT,
  type SlotRange,
} from '../../toolkit/protocol/index.js';
import type { GroupPlacement, SplitRecord } from './records.js';

/**
 * The distance between the logs of consecutive parts: more entries than a group writes, so that an index
 * identifies an entry in all of them. Not a multiple of 2³², because its low bits seed `context.random`.
 */
export const INDEX_JUMP = 2 ** 40 + 2 ** 26;

type Groups = readonly Pick<GroupPlacement, 'name' | 'split'>[];

/** Returns the slots that a group holds after the splits in the table. */
export function getSlots(groups: Groups, name: string): SlotRange {
  const { from = 0, to = SLOT_COUNT } = groups.find((group) => group.name === name)?.split ?? {};
  const given = groups.flatMap(({ split }) => (split?.parent === name ? split.from : []));
  return { from, to: Math.min(to, ...given) };
}

function formatShare({ from, to }: SlotRange): string {
  return `${Number(((100 * (to - from)) / SLOT_COUNT).toPrecision(3))} %`;
}

/** For people: `50 %`, or `receiving 50 % from rooms`; empty for a group that no split involves. */
export function describeShare(groups: Groups, name: string): string {
  const { split } = groups.find((group) => group.name === name) ?? {};
  if (split?.isDone === false) return `receiving ${formatShare(split)} from ${split.parent}`;
  if (!split && !groups.some((group) => group.split?.parent === name)) return '';
  const finished = groups.filter((group) => group.split?.isDone);
  return formatShare(getSlots(finished, name));
}

/** Returns the names of the groups that hold the entities of a root, the root first. */
export function listParts(groups: Groups, root: string): readonly string[] {
  return [
    root,
    ...groups.map(({ name }) => name).filter((name) => name !== root && getRootGroup(name) === root),
  ];
}

/** For the name of a root, returns its part with the most slots. A child stands for itself. */
export function chooseParent(groups: Groups, name: string): string {
  if (isChildGroup(name)) return name;
  const countSlots = (part: string): number => getSlots(groups, part).to - getSlots(groups, part).from;
  return listParts(groups, name).toSorted((left, right) => countSlots(right) - countSlots(left))[0]!;
}

/**
 * Returns the children that halve the slots of `parent`, in the order in which they must receive them. Every node runs
 * `main`, so it keeps no slots. Both halves go to children of its own, so that neither part needs the other. The upper
 * half goes first, because a group can only give away the end of its range.
 *
 * @param index The current index of the parent's log.
 * @throws DecoraftError `InvalidArgument`
 */
export function planSplit(
  groups: Groups,
  parent: string,
  index: number,
): readonly { readonly name: string; readonly split: SplitRecord }[] {
  const root = getRootGroup(parent);
  const parts = listParts(groups, root);
  const { from, to } = getSlots(groups, parent);
  const refuse = (problem: string) =>
    new DecoraftError('InvalidArgument', `cannot split ${parent}: ${problem}`);
  const running = groups.find(({ name, split }) => split?.isDone === false && getRootGroup(name) === root);
  if (running) throw refuse(`the split that creates ${running.name} has not finished; see decoraft status`);
  if (parts.length >= MAX_SPLIT_PARTS)
    throw refuse(`${root} has reached the limit of ${MAX_SPLIT_PARTS} groups`);
  if (to - from < 2) throw refuse('it holds fewer than two slots; split another group');
  const middle = (from + to) / 2;
  const halves = [{ from: middle, to }, ...(parent === DEFAULT_GROUP ? [{ from, to: middle }] : [])];
  const getIndex = (at: number): number => index + (parts.length + at - parts.indexOf(parent)) * INDEX_JUMP;
  return halves.map((slots, at) => ({
    name: `${root}--${parts.length + 1 + at}`,
    split: { parent, ...slots, index: getIndex(at), isDone: false },
  }));
}
