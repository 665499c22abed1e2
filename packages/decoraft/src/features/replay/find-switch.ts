import { DecoraftError } from '../../toolkit/base/index.js';
import {
  decodeTimestampedProposal,
  INDEX_PART,
  isChildGroup,
  isTableIndexPart,
  type MachineId,
} from '../../toolkit/protocol/index.js';
import { toActivatedOperations } from '../../toolkit/state-machine/index.js';
import { type Chain, findStart } from './history.js';
import type { Replay } from './replay.js';

export interface MachineRelease {
  /** The name of a machine, or of its application. */
  readonly machine: string;
  readonly release: number;
}

/** Opens a replay of a chain, and closes it after `work`. */
type UseReplay = (chain: Chain, work: (replay: Replay) => Promise<number>) => Promise<number>;

/** The entry at which a group has agreed on the release of a machine. */
interface Agreement {
  readonly machine: MachineId;
  readonly index: number;
  readonly timeMs: number;
  /** If so, the group may have switched much later, or never. */
  readonly hasIndexes: boolean;
}

/**
 * Returns the log time at which the first group switched to a release. Only runs entries if that release has indexes.
 *
 * @throws DecoraftError `NotFound`
 */
export async function findSwitch(
  chains: readonly Chain[],
  wanted: MachineRelease,
  useReplay: UseReplay,
): Promise<Date> {
  let firstMs = Infinity;
  // A new part activates the current release too, which may be long after the switch.
  let isInRoot = false;
  for (const chain of chains) {
    const agreement = await scan(chain, wanted, isChildGroup(chain.group) ? firstMs : Infinity);
    if (!agreement) continue;
    const timeMs = agreement.hasIndexes
      ? await useReplay(chain, (replay) => runToSwitch(replay, chain, agreement, wanted.release))
      : agreement.timeMs;
    isInRoot ||= timeMs < Infinity && !isChildGroup(chain.group);
    firstMs = Math.min(firstMs, timeMs);
  }
  if (isInRoot) return new Date(firstMs);
  const problem = `the history has no switch to release ${wanted.release} of ${wanted.machine}`;
  throw new DecoraftError('NotFound', `${problem}; check the name and number, or pass a time or an index`);
}

/** Returns the log time of the switch, or Infinity. */
async function runToSwitch(
  replay: Replay,
  chain: Chain,
  { index, machine }: Agreement,
  release: number,
): Promise<number> {
  const { replica } = replay;
  await replay.startAt(findStart(chain, index - 1));
  await replay.runTo(index - 1);
  for await (const _ of replay.run(chain.end.index))
    if (replica.machines.activations.of(machine)?.release === release) return replica.time;
  return Infinity;
}

/** Returns `undefined` if the chain has no such agreement up to `limitMs`. */
async function scan(
  chain: Chain,
  { machine, release }: MachineRelease,
  limitMs: number,
): Promise<Agreement | undefined> {
  // The machine may have received its name only after the switch.
  const agreements = new Map<MachineId, Agreement>();
  for await (const entries of chain.entries(chain.starts[0].index + 1, chain.end.index)) {
    for (const { data, index, kind } of entries) {
      if (kind !== 'normal' || data.length === 0) continue;
      const { proposal, time } = decodeTimestampedProposal(data);
      if (time > limitMs) return undefined;
      if (proposal.kind !== 'agree-machines') continue;
      const tables = proposal.machines.map(toActivatedOperations);
      const parts = tables.flatMap(({ code }) => Object.keys(code?.fingerprint ?? {}));
      const hasIndexes = parts.some((part) => part.startsWith(INDEX_PART) || isTableIndexPart(part));
      for (const { activated, application, name, names = [name], release: own } of tables) {
        const { machine: id } = activated;
        if (own === release && !agreements.has(id))
          agreements.set(id, { machine: id, index, timeMs: time, hasIndexes });
        if ([application, ...names].includes(machine) && agreements.has(id)) return agreements.get(id);
      }
    }
  }
  return undefined;
}
