import { DecoraftError, is, isObject, parseOptions } from '../../base/index.js';
import { assertNotChildGroup, checkGroupName, DEFAULT_GROUP } from '../../protocol/index.js';
import { MIN_SEGMENT_BYTES } from '../../storage/index.js';
import type { JoinOptions } from '../group/join-cluster.js';
import type { GroupDescription, NodeOptions, PlacedGroup, PlacementOptions } from '../group/options.js';

const ADDRESSES = is.listOf(is.text, 'a list of addresses, or an object with seeds');
const ROLES = is.listOf(is.text, 'a list of roles');
const JOIN = is.options<JoinOptions & { readonly seeds: unknown }>({
  seeds: is.checkedLater,
  learner: is.boolean,
  replaces: is.text,
  timeoutMs: is.matching('a number above 0', (value) => typeof value === 'number' && value > 0),
});

/** The options that the main group and further groups have in common. */
const GROUP_TYPES = {
  // Registration reports a class in place of an instance with a better error.
  machines: is.recordOf(is.either('a machine', is.object, is.callback), 'an object of machines by name'),
  membership: is.boolean,
  peers: is.either(
    'an object of addresses by id, or text as in DECORAFT_PEERS',
    is.text,
    is.recordOf(is.text, 'addresses'),
  ),
  join: is.choosing((value) => (isObject(value) ? JOIN : ADDRESSES)),
  settings: is.object,
  groupLimits: is.object,
  priority: is.integer(0, 255),
  segmentBytes: is.integer(MIN_SEGMENT_BYTES),
  onFatal: is.callback,
};

const GROUP = is.options<GroupDescription>(GROUP_TYPES, ['machines']);

const PLACED_GROUP = is.options<PlacedGroup>(
  {
    machines: GROUP_TYPES.machines,
    membership: is.boolean,
    settings: is.object,
    groupLimits: is.object,
    segmentBytes: GROUP_TYPES.segmentBytes,
    onFatal: is.callback,
  },
  ['machines'],
);

const PLACEMENT = is.options<PlacementOptions>({
  groups: is.recordOf(
    is.callback,
    'an object of functions by name, such as { orders: () => ({ machines }) }',
  ),
  replicas: is.matching('3 or 5', (value) => value === 3 || value === 5),
  zone: is.text,
  replaceAfterMs: is.number(1_000),
});

/** Options with their own checks elsewhere are only checked roughly. */
const NODE = is.options<NodeOptions>(
  {
    id: is.text,
    dataDir: is.text,
    ...GROUP_TYPES,
    groups: is.recordOf(is.object, 'an object of groups by name, each with its machines'),
    placement: PLACEMENT,
    services: is.recordOf(is.object, 'an object of services by name'),
    backup: is.matching("an object, such as { to: 's3://bucket/prefix' }", isObject),
    health: is.boolean,
    console: is.oneOf(true, false, 'open'),
    reflection: is.boolean,
    http: is.boolean,
    monitorToken: is.text,
    listen: is.text,
    advertise: is.text,
    handleSignals: is.boolean,
    shutdownTimeoutMs: is.delayMs,
    insecure: is.boolean,
    secret: is.matching(
      'a string or a list of strings',
      (value) => typeof value === 'string' || Array.isArray(value),
    ),
    tls: is.matching('an object with the paths cert and key', isObject),
    auth: is.either('a function, or an object with issuer and audience', is.object, is.callback),
    authorize: is.callback,
    defaultRoles: ROLES,
    roles: is.recordOf(ROLES, 'an object with a list of roles for each name'),
    quotas: is.either('an object or a function', is.object, is.callback),
    isRevoked: is.callback,
    origins: is.listOf(is.text, 'a list of origins'),
    interceptors: is.listOf(is.callback, 'a list of functions'),
    limits: is.object,
    logger: is.withMethod('log'),
  },
  ['machines'],
);

/** @throws DecoraftError `InvalidArgument` that names the option. */
export function checkNodeOptions(options: NodeOptions): void {
  parseOptions('startNode', NODE, options);
}

/** Throws like {@link checkGroup}. */
export function checkPlacedGroup(name: string, group: PlacedGroup): void {
  parseOptions(`placed group ${name}`, PLACED_GROUP, group);
  checkGroup(name, group);
}

/** @throws DecoraftError `InvalidArgument` that names the group and its invalid option. */
export function checkGroup(name: string, group: GroupDescription): void {
  assertNotChildGroup(checkGroupName(name));
  if (name === DEFAULT_GROUP) {
    const message = `group ${name} is the node's main group; pass its machines in the option machines`;
    throw new DecoraftError('InvalidArgument', message);
  }
  parseOptions(`group ${name}`, GROUP, group);
}
