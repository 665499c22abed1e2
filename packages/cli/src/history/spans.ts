import { DEFAULT_GROUP, getRootGroup } from 'decoraft/internal/protocol';
import {
  findChain,
  findSwitch,
  type History,
  locate,
  type MachineRelease,
  openSource,
  selectAll,
  type Selection,
  type Span,
} from 'decoraft/internal/features/replay';
import type { Program } from 'decoraft/internal/node';
import { type Invocation, withReplay } from './history-command.js';

export interface SpanFlags extends Selection {
  readonly from?: Date | number | MachineRelease | undefined;
  readonly show?: number;
  readonly get?: readonly string[];
}

export interface ClusterSpan extends Span {
  readonly clusterId: string;
}

/**
 * Returns one span for each chain that the options select.
 *
 * @param getProgram Only called if the spans begin at a release, whose switch may take a replay to find.
 */
export async function findSpans(
  invocation: Invocation<SpanFlags>,
  getProgram: () => Promise<Program>,
): Promise<readonly ClusterSpan[]> {
  const { from: name, options, signal } = invocation;
  const { from: given = 0, show: shown } = options;
  const source = await openSource(name, { signal });
  const wanted = options.group ?? (options.get && DEFAULT_GROUP);
  const groups = source.groups.filter((group) => !wanted || getRootGroup(group) === getRootGroup(wanted));
  const selected = await (shown === undefined
    ? selectAll(source, options, groups, () => true)
    : selectAll(source, { ...options, before: shown }, []));
  const all = [...selected.values()];
  const chains = all.flatMap(({ history }) => history.chains);
  const from =
    typeof given === 'number' || given instanceof Date
      ? given
      : await findSwitch(chains, given, async (chain, work) =>
          withReplay(invocation, await getProgram(), { chain, ignoresDigests: true }, work),
        );
  const parts = all.filter(
    ({ position }) => getRootGroup(position.chain.group) === getRootGroup(wanted ?? DEFAULT_GROUP),
  );
  const own =
    parts.find(({ history }) => typeof from === 'number' && findChain(history, { before: from })) ?? all[0]!;
  const first = await findBeginning(own.history, from);
  if (first.index > own.position.index)
    throw new Error(
      `--from selects entry ${first.index + 1}, but the replay ends at entry ${own.position.index}`,
    );
  const time = from instanceof Date ? from : new Date(first.timeMs);
  const spans: ClusterSpan[] = [];
  for (const { history, position } of all) {
    const { index } = history === own.history ? first : await findBeginning(history, time);
    for (const chain of history.chains) {
      const after = Math.max(Math.min(index, position.index), chain.starts[0].index);
      spans.push({
        chain,
        after,
        last: Math.min(position.index, chain.end.index),
        clusterId: history.clusterId,
      });
    }
  }
  return spans.filter(({ after, last }) => after <= last);
}

/** Returns the index before the first selected entry, and the time at which other groups begin. */
async function findBeginning(
  history: History,
  from: Date | number,
): Promise<{ index: number; timeMs: number }> {
  const [oldest] = history.chains[0]!.starts;
  if (+from <= (from instanceof Date ? oldest.timeMs : oldest.index))
    return { index: oldest.index, timeMs: 0 };
  const moment = from instanceof Date ? { at: new Date(+from - 1) } : { before: from };
  const { index, nextTimeMs, timeMs } = await locate(history, moment);
  return { index, timeMs: nextTimeMs ?? timeMs };
}
