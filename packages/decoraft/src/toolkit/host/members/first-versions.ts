/** A group may be founded during a rolling update, so it starts with the oldest build among its members. */
import { compareText, NO_BYTES, sleep } from '../../base/index.js';
import {
  decodeProposal,
  encodeProposal,
  GROUP_METHOD,
  type MachineDefinition,
} from '../../protocol/index.js';
import { toActivatedOperations } from '../../state-machine/index.js';
import { getMemberIds } from '../common/members.js';
import type { NodeView } from '../common/node-view.js';
import { getElectionTimeoutMs } from '../common/settings.js';
import { callPeer } from '../peers/call-peer.js';
import type { QueryMemberOptions } from './supported-versions.js';

const RETRY_MS = 50;

/** Returns the response to `GROUP_METHOD.firstMachines`. */
export function encodeFirstProposal({ replica }: NodeView): Uint8Array {
  return encodeProposal(replica.upgrades.createFirstProposal());
}

/**
 * Returns the oldest definition of each machine that all members have. A minority that is down must not block
 * the group, and is left out. Returns nothing unless half of the members respond.
 *
 * @throws DecoraftError `SchemaMismatch` if this build cannot run a definition.
 */
export async function chooseFirstVersions(
  node: NodeView,
  options: QueryMemberOptions,
): Promise<readonly MachineDefinition[]> {
  const { upgrades } = node.replica;
  const own = upgrades.createFirstProposal().machines;
  const ids = getMemberIds(node.status().configuration);
  const responses = await Promise.all(
    ids.map(async (id) => (id === node.id ? own : query(node, id, options))),
  );
  const builds = responses.filter((build) => build !== undefined);
  if (2 * builds.length < ids.length) return [];
  return own.flatMap(({ machine }) => {
    const all = builds.flatMap((build) => build.filter((other) => other.machine === machine));
    if (all.length < builds.length) return [];
    // Within a release, builds only add to the table.
    const [oldest] = all.toSorted(
      (one, other) =>
        one.version - other.version || compareReleases(one, other) || one.table.length - other.table.length,
    );
    upgrades.assertRunnable(oldest!);
    return oldest!;
  });
}

/** Two drafts may have one number. All classes of their application must then come from the same draft. */
function compareReleases(left: MachineDefinition, right: MachineDefinition): number {
  const one = toActivatedOperations(left);
  const other = toActivatedOperations(right);
  const getId = ({ code }: typeof one): string => (code?.application === undefined ? '' : code.id);
  return one.release - other.release || compareText(getId(one), getId(other));
}

/** Retries for two election timeouts, because the member may still be starting its replica. */
async function query(
  node: NodeView,
  id: string,
  { ports, service, settings }: QueryMemberOptions,
): Promise<readonly MachineDefinition[] | undefined> {
  const { clock } = ports;
  const address = node.members.findAddress(id);
  if (address === undefined) return undefined;
  const timeoutMs = 2 * getElectionTimeoutMs(settings);
  const call = { address, service, method: GROUP_METHOD.firstMachines, payload: NO_BYTES, timeoutMs };
  for (const endMs = clock.monotonicMs() + timeoutMs; node.isLeader && clock.monotonicMs() < endMs;) {
    const proposal = await callPeer(ports, call).then(decodeProposal, () => sleep(clock, RETRY_MS));
    if (proposal?.kind === 'agree-machines') return proposal.machines;
  }
  return undefined;
}
