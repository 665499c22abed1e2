import { DecoraftError } from '#base';
import { findDeclaration } from '#placement';
import { checkGroupName } from '#protocol';
import { checkPlacedGroup } from '../check-options.js';
import type { PlacedGroup, PlacementOptions } from '../options.js';

const isPattern = (key: string): boolean => key.endsWith('*');

/** For a group outside of placement that has the name of a placed one. */
export function createPlacedError(name: string): DecoraftError {
  const message = `${name} is a placed group, and a second group of that name would not have its data; declare it in placement.groups, or choose another name`;
  return new DecoraftError('InvalidArgument', message);
}

/** The groups that the option `placement` declares, by name or by prefix. */
export class Declarations {
  /** The groups that are declared by name. */
  readonly names: readonly string[];
  readonly #groups: PlacementOptions['groups'];

  /** @throws DecoraftError `InvalidArgument` for an invalid key. */
  constructor(groups: PlacementOptions['groups']) {
    const keys = Object.keys(groups);
    this.#groups = groups;
    this.names = keys.filter((key) => !isPattern(key)).map(checkGroupName);
    for (const pattern of keys.filter(isPattern)) if (pattern !== '*') checkGroupName(pattern.slice(0, -1));
  }

  covers(name: string): boolean {
    return findDeclaration(this.#groups, name) !== undefined;
  }

  /**
   * Returns new machines for a group.
   *
   * @throws DecoraftError `InvalidArgument` if no key covers the name, or the description is invalid.
   */
  describe(name: string): PlacedGroup {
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
