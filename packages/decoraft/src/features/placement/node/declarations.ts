import { createInstances, DecoraftError, hasCode, is, parseOptions } from '../../../toolkit/base/index.js';
import { checkNodeSettings, resolveSettings } from '../../../toolkit/host/index.js';
import { MEMBER_REGISTRY_NAME, MemberRegistry } from '../../membership/server/index.js';
import {
  assertNotChildGroup,
  checkGroupLimitOptions,
  checkGroupName,
  DEFAULT_GROUP,
  DEFAULT_GROUP_LIMITS,
  getRootGroup,
  groupServiceName,
  isChildGroup,
} from '../../../toolkit/protocol/index.js';
import { decodeValue, encodeValue, serviceId } from '../../../toolkit/rpc/index.js';
import { localProject } from '../../../toolkit/project/index.js';
import type { ServedGroup } from '../../../toolkit/server/index.js';
import { Replica, selectEntities, type StateMachine } from '../../../toolkit/state-machine/index.js';
import type { FeatureClass } from '../../../toolkit/state-machine/replica.js';
import { MIN_SEGMENT_BYTES } from '../../../toolkit/storage/index.js';
import type { GroupDescription } from './node-groups.js';

/** The options that the main group and further groups have in common. */
export const GROUP_TYPES = {
  // Registration reports a class in place of an instance with a better error.
  machines: is.recordOf(is.either('a machine', is.object, is.callback), 'an object of machines by name'),
  membership: is.boolean,
  settings: is.object,
  groupLimits: is.object,
  segmentBytes: is.integer(MIN_SEGMENT_BYTES),
  onFatal: is.callback,
};

const GROUP = is.options<GroupDescription>({ ...GROUP_TYPES, onReplica: is.callback }, ['machines']);

type Groups = Readonly<Record<string, (name: string) => GroupDescription>>;

/** The groups that the option `groups` declares, and the children of splits. */
export class Declarations {
  readonly names: readonly string[];
  readonly #groups: Groups;
  readonly #main: GroupDescription;
  readonly #features: readonly FeatureClass[];
  readonly #served = new Map<string, ServedGroup>();

  /** @throws DecoraftError `InvalidArgument` for an invalid name or description. */
  constructor(groups: Groups, main: GroupDescription, features: readonly FeatureClass[]) {
    this.#features = features;
    this.#groups = groups;
    this.#main = main;
    this.names = Object.keys(groups).map(checkGroupName);
    this.names.forEach(assertNotChildGroup);
    for (const name of this.names) this.#check(name);
    assertDistinctIds([DEFAULT_GROUP, ...this.names]);
  }

  covers(name: string): boolean {
    if (isChildGroup(name)) return getRootGroup(name) === DEFAULT_GROUP || this.covers(getRootGroup(name));
    return Object.hasOwn(this.#groups, name);
  }

  /**
   * Returns new machines for a group.
   *
   * @throws DecoraftError `InvalidArgument` if the group is not declared, or the description is invalid.
   */
  describe(name: string): GroupDescription {
    if (name === DEFAULT_GROUP) {
      const message = `group ${name} is the node's main group; pass its machines in the option machines`;
      throw new DecoraftError('InvalidArgument', message);
    }
    if (isChildGroup(name)) {
      const root =
        getRootGroup(name) === DEFAULT_GROUP
          ? { machines: this.#main.machines, onFatal: this.#failMain }
          : this.describe(getRootGroup(name));
      return { ...root, machines: selectEntities(root.machines), membership: false };
    }
    if (!this.covers(name)) {
      const message = `the option groups lacks the group ${name}; add it on all nodes`;
      throw new DecoraftError('InvalidArgument', message);
    }
    const group = this.#groups[name]!(name);
    parseOptions(`group ${name}`, GROUP, group);
    return group;
  }

  /** A part of `main` fails like `main`. With an older build, it only waits for the upgrade of this node. */
  readonly #failMain = (error: unknown): void => {
    if (!hasCode(error, 'SchemaMismatch')) this.#main.onFatal?.(error);
  };

  /**
   * Fails now instead of on the nodes that receive the group.
   *
   * @throws DecoraftError `InvalidArgument` for invalid machines, settings or limits, and like {@link describe}.
   */
  #check(name: string): void {
    const group = this.describe(name);
    checkNodeSettings(group.settings);
    resolveSettings({ ...this.#main.settings, ...group.settings });
    checkGroupLimitOptions(group.groupLimits);
    const replica = new Replica(
      { encode: encodeValue, decode: decodeValue },
      { project: localProject, features: this.#features },
    );
    for (const [machine, instance] of listMachines(group)) replica.register(machine, instance);
  }

  /** Describes a group that has no replica on this node to its clients. Throws like {@link describe}. */
  getServed(name: string): ServedGroup {
    let served = this.#served.get(name);
    if (!served) {
      const group = this.describe(name);
      const limits = { ...DEFAULT_GROUP_LIMITS, ...(group.groupLimits ?? this.#main.groupLimits) };
      served = { group: name, machines: new Map(listMachines(group)), limits };
      this.#served.set(name, served);
    }
    return served;
  }
}

function* listMachines({ machines, membership }: GroupDescription): Iterable<[string, StateMachine]> {
  yield* Object.entries(createInstances(machines));
  if (membership) yield [MEMBER_REGISTRY_NAME, new MemberRegistry()];
}

/** The table would refuse the second name only after the start. */
function assertDistinctIds(names: readonly string[]): void {
  const known = new Map<number, string>();
  for (const name of names) {
    const id = serviceId(groupServiceName(name));
    if (known.has(id)) {
      const message = `groups ${name} and ${known.get(id)} have the same hash; choose another name`;
      throw new DecoraftError('InvalidArgument', message);
    }
    known.set(id, name);
  }
}
