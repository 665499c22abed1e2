/**
 * One backup may hold several clusters: restored ones, and those that started again with empty disks. A wrong
 * choice would restore other data without an error, so these functions refuse instead of guessing.
 */
import { DecoraftError } from '../../toolkit/base/index.js';
import { describeChain, findChain, type History, type Moment } from './history.js';

/** The histories of one group in a source. */
export interface GroupHistories {
  readonly group: string;
  /** By the time of their ends. */
  readonly histories: readonly History[];
  /** The URLs of further histories, which have entries but no snapshot. */
  readonly incomplete: readonly string[];
}

/** One cluster, as its history of one group. */
export interface ChosenHistory {
  readonly history: History;
  /** The histories that other clusters have of that group. */
  readonly others: readonly History[];
}

/**
 * Returns the named history, or the only one that may include the moment. Never prefers the newest, which may
 * be the empty cluster that started after all disks were lost.
 *
 * @param histories At least one.
 * @param named IDs of histories, also of other groups.
 * @throws DecoraftError `InvalidArgument` that lists the choices.
 */
export function chooseHistory(
  histories: readonly History[],
  moment: Moment,
  named: readonly string[],
): History {
  const { at } = moment;
  // A history that has ended before that time may be that of an idle cluster.
  const possible = histories.filter((history) =>
    at ? history.chains[0]!.starts[0].timeMs <= +at : findChain(history, moment),
  );
  const candidates = possible.length > 0 ? possible : histories;
  const chosen = findNamed(histories, named) ?? (candidates.length === 1 && candidates[0]);
  if (chosen) return chosen;
  const message = `several clusters have backed up group ${histories[0]!.chains[0]!.group}; choose one:`;
  throw new DecoraftError('InvalidArgument', message + listChoices(candidates, named));
}

/**
 * Returns the history that a cluster has of another group; `undefined` if only other clusters have that group.
 *
 * @throws DecoraftError `InvalidArgument` that lists the choices; like {@link assertSnapshots}.
 */
export async function findRelatedHistory(
  found: GroupHistories,
  cluster: ChosenHistory,
  moment: Moment,
  named: readonly string[],
): Promise<History | undefined> {
  const { group, histories } = found;
  assertSnapshots(found, named);
  const chosen = findNamed(histories, named);
  if (chosen || (histories.length <= 1 && cluster.others.length === 0)) return chosen ?? histories[0];
  const own = await filterRelated(histories, [cluster.history]);
  if (own.length > 0) return chooseHistory(own, moment, named);
  const foreign = await filterRelated(histories, cluster.others);
  const unknown = histories.filter((history) => !foreign.includes(history));
  if (unknown.length === 0) return undefined;
  const message = `cannot tell which cluster has backed up group ${group}; add --skip ${group}, or choose:`;
  throw new DecoraftError('InvalidArgument', message + listChoices(unknown, named));
}

/** @throws DecoraftError `NotFound` if a history lacks its snapshots, unless another one is named. */
export function assertSnapshots({ histories, incomplete }: GroupHistories, named: readonly string[]): void {
  if (incomplete.length === 0 || findNamed(histories, named)) return;
  throw new DecoraftError(
    'NotFound',
    `${incomplete.join(' and ')} has entries, but no snapshot; wait for its first upload, put the snapshot ` +
      `back, or delete that folder${histories.length > 0 ? `, or choose:${listChoices(histories, named)}` : ''}`,
  );
}

/** Returns the histories that were written by nodes of the same cluster as one of `references`. */
async function filterRelated(
  histories: readonly History[],
  references: readonly History[],
): Promise<readonly History[]> {
  const disks = new Set<number>();
  for (const reference of references)
    for (const disk of (await reference.readMainDisks?.()) ?? []) disks.add(disk);
  const related: History[] = [];
  for (const history of histories)
    if ((await history.readMainDisks?.())?.some((disk) => disks.has(disk))) related.push(history);
  return related;
}

function findNamed(histories: readonly History[], named: readonly string[]): History | undefined {
  return histories.find(({ id }) => named.includes(id));
}

function listChoices(histories: readonly History[], named: readonly string[]): string {
  const describe = ({ chains, id }: History): string =>
    `\n  --cluster ${[...new Set([...named, id])].join(',')}  has ${chains.map(describeChain).join(', and ')}`;
  return histories.map(describe).join('');
}
