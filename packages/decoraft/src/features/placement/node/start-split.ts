import { DecoraftError, NO_BYTES, sleep } from '../../../toolkit/base/index.js';
import { fetchGroupInfo } from '../../../toolkit/host/index.js';
import {
  DEFAULT_GROUP,
  getRootGroup,
  GROUP_METHOD,
  type GroupInfo,
  groupServiceName,
} from '../../../toolkit/protocol/index.js';
import { decodeValue, serviceId } from '../../../toolkit/rpc/index.js';
import { isEntities, type StateMachine } from '../../../toolkit/state-machine/index.js';
import { chooseParent } from '../splits.js';
import type { ClusterView } from './cluster-view.js';

const TIMEOUT_MS = 10_000;
const MEMBER_TIMEOUT_MS = 1_000;
const POLL_MS = 50;

/** The machines of `main` and of each placed group that is not a child. */
type Roots = readonly { readonly group: string; readonly machines: ReadonlyMap<string, StateMachine> }[];

/** Adds the children of a split to the table, and returns their names. See `DecoraftNode.splitGroup`. */
export async function startSplit(view: ClusterView, name: string, roots: Roots): Promise<string[]> {
  const parent = chooseParent([...view.table.groups.values()], findGroup(view, name, roots));
  const info = await queryLeader(view, parent);
  // Only the nodes with the new build know of an upgrade.
  const infos = [info, ...(await queryMembers(view, parent, info))];
  // A new group starts with the versions of its members, which may be newer than those of its parent.
  if (info.areUpgradesHeld || infos.some(({ hasPendingUpgrades }) => hasPendingUpgrades)) {
    const message = `cannot split ${parent} during an upgrade; release the upgrades, and wait until all nodes run the same build`;
    throw new DecoraftError('InvalidArgument', message);
  }
  if (info.splitObstacle)
    throw new DecoraftError('InvalidArgument', `cannot split ${parent}: ${info.splitObstacle}`);
  // The child has no offset, so its log must begin above the indexes that its entities have seen.
  const shownIndex = info.lastIndex + info.indexOffset;
  return (await view.connectToTable(TIMEOUT_MS)).split(parent, shownIndex);
}

/** Returns the view of the leader. Waits for a new group, which gets its index offset with its machines. */
async function queryLeader(view: ClusterView, group: string): Promise<GroupInfo> {
  const { clock } = view.main.groupStatus.ports;
  const deadlineMs = clock.monotonicMs() + TIMEOUT_MS;
  while (clock.monotonicMs() < deadlineMs) {
    const response = await view.callLeader(group, GROUP_METHOD.info, NO_BYTES, TIMEOUT_MS);
    const info = decodeValue(response) as GroupInfo;
    if (!info.isNew) return info;
    await sleep(clock, POLL_MS, view.closed);
  }
  const message = `cannot split ${group}: it has not started its machines yet; start all its nodes, and retry`;
  throw new DecoraftError('Unavailable', message);
}

/** Returns the views of the other members that respond. */
async function queryMembers({ main }: ClusterView, group: string, info: GroupInfo): Promise<GroupInfo[]> {
  const service = serviceId(groupServiceName(group));
  const call = { service, timeoutMs: MEMBER_TIMEOUT_MS };
  const others = info.members.filter(({ id }) => id !== info.id);
  const responses = await Promise.allSettled(
    others.map(({ address }) => fetchGroupInfo(main.groupStatus.ports, { ...call, address })),
  );
  return responses.flatMap((response) => (response.status === 'fulfilled' ? response.value : []));
}

/** Finds a group with entities by its own name, or by theirs. */
function findGroup(view: ClusterView, name: string, roots: Roots): string {
  const withEntities = roots
    .map(({ group, machines }) => ({
      group,
      names: [...machines].filter(([, one]) => isEntities(one)).map(([key]) => key),
    }))
    .filter(({ names }) => names.length > 0);
  const isGroup = name === DEFAULT_GROUP || view.table.groups.has(name);
  const found = withEntities.filter(({ group, names }) =>
    isGroup ? group === getRootGroup(name) : names.includes(name),
  );
  if (found.length === 1) return isGroup ? name : found[0]!.group;
  if (found.length > 1) {
    const message = `${found.length} groups have the entities ${name}; name one, such as ${found[0]!.group}`;
    throw new DecoraftError('InvalidArgument', message);
  }
  if (isGroup)
    throw new DecoraftError(
      'InvalidArgument',
      `the group ${name} has no entities(…), and only those can be split`,
    );
  const known = withEntities.slice(0, 10).map(({ group }) => group);
  const message = `${JSON.stringify(name)} names neither main, nor a placed group, nor their entities`;
  throw new DecoraftError(
    'NotFound',
    `${message}; the groups with entities are: ${known.join(', ') || 'none'}`,
  );
}
