import { DecoraftError } from '../../base/index.js';
import { findDeclaration } from '../../placement/index.js';
import {
  assertNotChildGroup,
  checkGroupName,
  DEFAULT_GROUP,
  getRootGroup,
  isChildGroup,
} from '../../protocol/index.js';
import { selectEntities } from '../../state-machine/index.js';
import type { PlacedGroup, PlacementOptions } from '../group/options.js';
import { checkPlacedGroup } from '../node/check-options.js';

const isPattern = (key: string): boolean => key.endsWith('*');

/** For a group outside of placement that has the name of a placed one. */
export function createPlacedError(name: string): DecoraftError {
  const message = `${name} is a placed group, and a second group of that name would not have its data; declare it in placement.groups, or choose another name`;
  return new DecoraftError('InvalidArgument', message);
}

/** The groups that the option `placement` declares, by name or by prefix, and the children of splits. */
export class Declarations {
  /** The groups that are declared by name. */
  readonly names: readonly string[];
  readonly #groups: NonNullable<PlacementOptions['groups']>;
  readonly #main: PlacedGroup;

  /** @throws DecoraftError `InvalidArgument` for an invalid key. */
  constructor({ groups = {} }: PlacementOptions, main: PlacedGroup = { machines: {} }) {
    const keys = Object.keys(groups);
    this.#groups = groups;
    this.#main = main;
    keys.forEach(assertNotChildGroup);
    this.names = keys.filter((key) => !isPattern(key)).map(checkGroupName);
    for (const pattern of keys.filter(isPattern)) if (pattern !== '*') checkGroupName(pattern.slice(0, -1));
  }

  covers(name: string): boolean {
    if (isChildGroup(name)) return getRootGroup(name) === DEFAULT_GROUP || this.covers(getRootGroup(name));
    return findDeclaration(this.#groups, name) !== undefined;
  }

  /**
   * Returns new machines for a group.
   *
   * @throws DecoraftError `InvalidArgument` if no key covers the name, or the description is invalid.
   */
  describe(name: string): PlacedGroup {
    if (isChildGroup(name)) {
      const root = getRootGroup(name) === DEFAULT_GROUP ? this.#main : this.describe(getRootGroup(name));
      return { ...root, machines: selectEntities(root.machines), membership: false };
    }
    const create = findDeclaration(this.#groups, checkGroupName(name));
    if (!create) {
      const message = `no key of placement.groups covers the group ${name}; add '${name}' or a prefix with *, on all nodes`;
      throw new DecoraftError('InvalidArgument', message);
    }
    const group = create(name);
    checkPlacedGroup(name, group);
    return group;
  }
}
