/** Finds the groups that the failure of one host, or of one larger zone, would stop. */
import { DEFAULT_GROUP, type Problem, toProblem } from '../../protocol/index.js';

/** With fewer zones, one of them holds at least half of the voters, however they are placed. */
export const MIN_SAFE_ZONES = 3;

interface ZonedGroup {
  readonly name: string;
  readonly voters: readonly string[];
  /** The zones that the replicas of this group have reported: see `ReplicaReport.zone`. */
  readonly zones: readonly (readonly [node: string, zone: string])[];
}

export function findZoneProblems(groups: readonly ZonedGroup[]): readonly Problem[] {
  const zonesByNode = new Map(groups.flatMap(({ zones }) => zones));
  const known = new Set([...zonesByNode.values()].filter((zone) => zone !== ''));
  const crowded =
    known.size < MIN_SAFE_ZONES ? [] : groups.flatMap((group) => findMajority(group, zonesByNode));
  return [...crowded, ...findUnknown(zonesByNode)];
}

function findMajority(
  { name, voters }: ZonedGroup,
  zonesByNode: ReadonlyMap<string, string>,
): readonly Problem[] {
  // Such a group survives no failure anyway.
  if (voters.length < MIN_SAFE_ZONES) return [];
  for (const zone of new Set(voters.map((id) => zonesByNode.get(id)))) {
    const inZone = voters.filter((id) => zonesByNode.get(id) === zone);
    if (!zone || 2 * inZone.length < voters.length) continue;
    const message = `stops if ${zone} fails, which has ${inZone.length} of its ${voters.length} voters: ${inZone.join(', ')}`;
    return [toProblem({ code: 'zone-holds-majority', message }, { group: name })];
  }
  return [];
}

/** Up to three nodes all vote in every group, so their zones change nothing. */
function findUnknown(zonesByNode: ReadonlyMap<string, string>): readonly Problem[] {
  if (zonesByNode.size <= MIN_SAFE_ZONES) return [];
  const message = 'runs in a container and has no zone, so one host may hold the majority of a group';
  return [...zonesByNode]
    .filter(([, zone]) => zone === '')
    .map(([node]) => toProblem({ code: 'zone-unknown', message }, { group: DEFAULT_GROUP, node }));
}
