import { DecoraftError } from '../base/index.js';
import { decodeTimestampedProposal, isChildGroup, type MachineId } from '../protocol/index.js';
import { toActivatedOperations } from '../state-machine/index.js';
import type { Chain } from './history.js';

export interface MachineRelease {
  /** The name of a machine, or of its application. */
  readonly machine: string;
  readonly release: number;
}

/**
 * Returns the log time at which the first group switched to a release. Reads the entries, but runs none.
 *
 * @throws DecoraftError `NotFound`
 */
export async function findSwitch(chains: readonly Chain[], wanted: MachineRelease): Promise<Date> {
  let firstMs = Infinity;
  // A new part activates the current release too, which may be long after the switch.
  let isInRoot = false;
  for (const chain of chains) {
    const timeMs = await scan(chain, wanted, isChildGroup(chain.group) ? firstMs : Infinity);
    isInRoot ||= timeMs < Infinity && !isChildGroup(chain.group);
    firstMs = Math.min(firstMs, timeMs);
  }
  if (isInRoot) return new Date(firstMs);
  const problem = `the history has no switch to release ${wanted.release} of ${wanted.machine}`;
  throw new DecoraftError('NotFound', `${problem}; check the name and number, or pass a time or an index`);
}

/** Returns Infinity if the chain has no such switch up to `limitMs`. */
async function scan(chain: Chain, { machine, release }: MachineRelease, limitMs: number): Promise<number> {
  // The machine may have received its name only after the switch.
  const switchTimes = new Map<MachineId, number>();
  for await (const entries of chain.entries(chain.starts[0].index + 1, chain.end.index)) {
    for (const { data, kind } of entries) {
      if (kind !== 'normal' || data.length === 0) continue;
      const { proposal, time } = decodeTimestampedProposal(data);
      if (time > limitMs) return Infinity;
      if (proposal.kind !== 'agree-machines') continue;
      for (const definition of proposal.machines) {
        const { machine: id } = definition;
        const { application, name, names = [name], release: own } = toActivatedOperations(definition);
        if (own === release && !switchTimes.has(id)) switchTimes.set(id, time);
        if ([application, ...names].includes(machine) && switchTimes.has(id)) return switchTimes.get(id)!;
      }
    }
  }
  return Infinity;
}
