import { DecoraftError } from '../base/index.js';
import { findDeclaration, PLACEMENT_NAME, PlacementTable } from '../placement/index.js';
import { DEFAULT_GROUP, getRootGroup, isChildGroup } from '../protocol/index.js';
import { selectEntities, type StateMachine } from '../state-machine/index.js';

/** The code of a group, as in the options of `startNode`. */
export interface GroupMachines {
  /** New instances, by name. */
  readonly machines: Readonly<Record<string, StateMachine>>;
  readonly membership?: boolean;
}

/** The code of the main group, and of further ones. The options of `startNode` have this type. */
export interface NodeMachines {
  /** The machines of the main group: new instances, by name. */
  readonly machines?: GroupMachines['machines'] | undefined;
  readonly membership?: boolean | undefined;
  /** The other groups by name. A function also covers groups that the program starts later. */
  readonly groups?:
    | Readonly<Record<string, GroupMachines>>
    | ((name: string) => GroupMachines | undefined)
    | undefined;
  /** Placed groups, and their table in the main group. */
  readonly placement?:
    | { readonly groups?: Readonly<Record<string, (name: string) => GroupMachines>> | undefined }
    | undefined;
}

export function isPlaced({ placement }: NodeMachines, group: string): boolean {
  if (isChildGroup(group)) return true;
  return group !== DEFAULT_GROUP && findDeclaration(placement?.groups ?? {}, group) !== undefined;
}

/** @throws DecoraftError `InvalidArgument` if the group is unknown. */
export function findMachines(node: NodeMachines, group: string): GroupMachines {
  if (isChildGroup(group))
    return { machines: selectEntities(findMachines(node, getRootGroup(group)).machines), membership: false };
  const { groups = {}, machines, membership = false, placement } = node;
  const findOther = (): GroupMachines | undefined =>
    findDeclaration(placement?.groups ?? {}, group)?.(group) ??
    (typeof groups === 'function' ? groups(group) : new Map(Object.entries(groups)).get(group));
  const table = placement && { [PLACEMENT_NAME]: new PlacementTable() };
  const found =
    group === DEFAULT_GROUP ? machines && { machines: { ...machines, ...table }, membership } : findOther();
  if (found) return { machines: found.machines, membership: found.membership ?? false };
  const option = group === DEFAULT_GROUP ? 'machines' : 'groups';
  throw new DecoraftError(
    'InvalidArgument',
    `replaying group ${group} needs its machines; pass \`${option}\`, or export it from the module of --app`,
  );
}
