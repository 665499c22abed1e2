/**
 * The parts of a split group have separate logs, whose backups end at different moments. A cut is one state of
 * each. It is consistent (Chandy and Lamport) if no part has
 *
 * - received an item that its neighbour has not sent: the item would take effect without its cause;
 * - dropped an item as confirmed that its neighbour has not received: the item would be lost;
 * - begun a split that the placement table does not list.
 *
 * Entities, messages and events all travel as items, so each exists exactly once in such a cut. Only the part
 * that breaks a rule goes back, so the search ends at the latest consistent cut.
 */
import { DecoraftError } from '../../toolkit/base/index.js';
import { DEFAULT_GROUP, isChildGroup } from '../../toolkit/protocol/index.js';
import type { NeighbourLink } from '../split/index.js';
import { formatTime, type Position } from './history.js';

/** The relations of a group to other groups, after one entry. */
export interface Relations {
  /** Absent for a child before its first entry. */
  readonly position?: Omit<Position, 'nextTimeMs'>;
  /** False for a child until its parent has handed its keys over. */
  readonly isReady: boolean;
  readonly lastNumber: number;
  readonly links: readonly Pick<NeighbourLink, 'confirmed' | 'group' | 'lane' | 'received'>[];
  /** In `main`: the parent of each child in the placement table. */
  readonly parents?: ReadonlyMap<string, string> | undefined;
}

export interface CutState extends Relations {
  /** Set if this is not the requested state: the group that lacked something, and the requested log time. */
  readonly setback?: { readonly group: string; readonly fromMs: number };
}

/** Every child begins like this, so it needs no backup of that state. */
const EMPTY_CHILD: Relations = { isReady: false, lastNumber: 0, links: [] };

/**
 * Returns the latest consistent cut, with exactly the children that its placement table lists.
 *
 * @param pasts The states of each group, from the requested one backwards.
 * @throws DecoraftError `NotFound` if there is none.
 */
export async function findCut(
  pasts: ReadonlyMap<string, AsyncIterator<Relations, undefined>>,
): Promise<Map<string, CutState>> {
  const cut = new Map<string, CutState>();
  for (const [group, past] of pasts) cut.set(group, (await past.next()).value!);
  for (let hasMoved = true; hasMoved;) {
    hasMoved = false;
    for (const [group, past] of pasts) {
      for (let lagging; (lagging = findLagging(cut, group)); hasMoved = true) {
        const { position, setback } = cut.get(group)!;
        const { value: earlier } = await past.next();
        if (!earlier && !isChildGroup(group)) {
          const problem = `the oldest state of ${group}, of ${formatTime(position!.timeMs)}, needs a later state of ${lagging}`;
          throw createMisfitError(problem, 'add the missing data, or choose a later moment with --at');
        }
        const fromMs = setback?.fromMs ?? position!.timeMs;
        cut.set(group, { ...(earlier ?? EMPTY_CHILD), setback: { group: lagging, fromMs } });
      }
    }
  }
  const children = [...(cut.get(DEFAULT_GROUP)?.parents?.keys() ?? [])];
  const roots = [...cut.keys()].filter((group) => !isChildGroup(group));
  return new Map([...roots, ...children].map((group) => [group, cut.get(group) ?? EMPTY_CHILD]));
}

/** Returns a group whose state is too old for that of `group`. */
export function findLagging(cut: ReadonlyMap<string, Relations>, group: string): string | undefined {
  const parents = cut.get(DEFAULT_GROUP)?.parents;
  for (const { confirmed, group: neighbour, lane, received } of cut.get(group)!.links) {
    if (parents && parents.get(neighbour) !== group && parents.get(group) !== neighbour) return DEFAULT_GROUP;
    const { lastNumber, links } = cut.get(neighbour) ?? EMPTY_CHILD;
    const opposite = links.find((link) => link.group === group && link.lane === lane);
    if (received > lastNumber || confirmed > (opposite?.received ?? 0)) return neighbour;
  }
  return undefined;
}

export function createMisfitError(problem: string, remedy: string): DecoraftError {
  return new DecoraftError(
    'NotFound',
    `the parts of a split group do not fit together: ${problem}; ${remedy}`,
  );
}
