/** Reads the input of `cut.ts` from a history. */
import { readNodeSnapshot } from '../../toolkit/host/index.js';
import { findTable, PLACEMENT_NAME } from '../placement/index.js';
import { readSnapshotHead } from '../../toolkit/state-machine/index.js';
import { readSplitState, Split, type SplitState } from '../split/index.js';
import type { Relations } from './cut.js';
import type { Chain, History, Position, Start } from './history.js';
import type { Replay } from './replay.js';

/** Runs `work` with a replay of the chain, and closes it. */
export type WithReplay = <Result>(chain: Chain, work: (replay: Replay) => Promise<Result>) => Promise<Result>;

/** Yields the states from `index` backwards. Replays from an earlier snapshot only when its states are needed. */
export async function* readPast(
  { chains }: History,
  { index }: Position,
  withReplay: WithReplay,
): AsyncGenerator<Relations, undefined> {
  let last = index;
  for (const chain of chains.toReversed()) {
    last = Math.min(last, chain.end.index);
    for (const start of chain.starts.toReversed()) {
      if (start.index > last) continue;
      const head = start.index === last ? await readHead(start) : undefined;
      if (head && !head.hasTable) yield { ...toRelations(head.split), position: { ...start, chain } };
      else yield* (await withReplay(chain, (replay) => trace(replay, chain, start, last))).toReversed();
      last = start.index - 1;
    }
  }
}

/** Keeps only the last of consecutive states with equal relations. */
async function trace(replay: Replay, chain: Chain, start: Start, last: number): Promise<Relations[]> {
  const states: Relations[] = [];
  let lastKey = '';
  let lastChange = -1;
  let parents = new Map<string, string>();
  function record(): void {
    const { appliedIndex: index, time } = replay.replica;
    const split = replay.replica.get(Split);
    const table = findTable(replay);
    if (table && table.changeCount() !== lastChange) {
      lastChange = table.changeCount();
      parents = new Map(
        table.view().groups.flatMap((one) => (one.split ? [[one.name, one.split.parent]] : [])),
      );
    }
    const relations = toRelations(split.state);
    const key = JSON.stringify([relations, parents.size]);
    if (key === lastKey) states.pop();
    lastKey = key;
    const timeMs = Math.max(start.timeMs, Math.ceil(time));
    states.push({ ...relations, parents, position: { chain, index, timeMs } });
  }
  await replay.startAt(start);
  record();
  for await (const _ of replay.run(last)) record();
  return states;
}

export function toRelations(state?: SplitState): Relations {
  const { lastNumber = 0, links = [] } = state ?? {};
  const numbers = links.map(({ confirmed, group, lane, received }) => ({ group, lane, received, confirmed }));
  return { isReady: !state?.isImporting, lastNumber, links: numbers };
}

/** Reads the beginning of a snapshot, which needs no machines. */
export async function readHead({
  open,
}: Start): Promise<{ hasTable: boolean; split: SplitState | undefined } | undefined> {
  if (!open) return undefined;
  const head = await readSnapshotHead((await readNodeSnapshot((await open()).chunks())).replica);
  return {
    hasTable: head.activated.some(({ name }) => name === PLACEMENT_NAME),
    split: readSplitState(head),
  };
}
