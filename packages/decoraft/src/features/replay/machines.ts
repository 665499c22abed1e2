import { createInstances, DecoraftError, type InstancesOrFactories } from '../../toolkit/base/index.js';
import { PLACEMENT_NAME, PlacementTable } from '../placement/index.js';
import { DEFAULT_GROUP, getRootGroup, isChildGroup } from '../../toolkit/protocol/index.js';
import { selectEntities, type StateMachine } from '../../toolkit/state-machine/index.js';
import type { FeatureClass } from '../../toolkit/state-machine/replica.js';
import type { ToolParts } from './tools.js';

/** The code of a group, as in the options of `startNode`. */
export interface GroupMachines {
  /** New instances, or functions that create them, by name. */
  readonly machines: InstancesOrFactories<StateMachine>;
  readonly membership?: boolean;
}

export interface GroupInstances extends GroupMachines {
  readonly machines: Readonly<Record<string, StateMachine>>;
  readonly features: readonly FeatureClass[];
}

/** The code of the main group, and of further ones. The options of `startNode` have this type. */
export interface NodeMachines {
  /** The machines of the main group: new instances, by name. */
  readonly machines?: GroupMachines['machines'] | undefined;
  /** As in the options of the node. */
  readonly membership?: boolean | undefined;
  /** The other groups by name. Each function returns new machines. */
  readonly groups?: Readonly<Record<string, (name: string) => GroupMachines>> | undefined;
  /** Only its presence matters: see {@link hasPlacement}. */
  readonly placement?: object | undefined;
}

/** The machines of a node, with the parts of its features. */
export interface NodeCode extends NodeMachines {
  readonly parts: ToolParts;
}

/** Whether the main group has the table of the placed groups. */
export function hasPlacement({ groups, placement }: NodeMachines): boolean {
  return (groups ?? placement) !== undefined;
}

/** @throws DecoraftError `InvalidArgument` if the group is unknown. */
export function findMachines(node: NodeCode, group: string): GroupInstances {
  const { features } = node.parts;
  if (isChildGroup(group))
    return {
      machines: selectEntities(findMachines(node, getRootGroup(group)).machines),
      membership: false,
      features,
    };
  const { groups = {}, machines, membership = false } = node;
  const findOther = (): GroupMachines | undefined => {
    const create = Object.hasOwn(groups, group) ? groups[group] : undefined;
    if (create === undefined || typeof create === 'function') return create?.(group);
    const message = `groups.${group} must be a function, such as () => ({ machines }), got ${typeof create}`;
    throw new DecoraftError('InvalidArgument', message);
  };
  const table = hasPlacement(node) && { [PLACEMENT_NAME]: new PlacementTable() };
  const found =
    group === DEFAULT_GROUP ? machines && { machines: { ...machines, ...table }, membership } : findOther();
  if (found)
    return { machines: createInstances(found.machines), membership: found.membership ?? false, features };
  const option = group === DEFAULT_GROUP ? 'machines' : 'groups';
  throw new DecoraftError(
    'InvalidArgument',
    `replaying group ${group} needs its machines; pass \`${option}\`, or export it from the module of --app`,
  );
}
