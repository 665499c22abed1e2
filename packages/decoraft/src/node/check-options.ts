import {
  DecoraftError,
  is,
  isObject,
  parseOptions,
  readVariable,
  type Variables,
} from '../toolkit/base/index.js';
import { GROUP_TYPES, type PlacementOptions } from '../features/placement/index.js';
import { checkNodeSettings } from '../toolkit/host/index.js';
import { checkGroupLimitOptions } from '../toolkit/protocol/index.js';
import { checkConnectionLimits } from '../toolkit/rpc/index.js';
import { SERVER_TYPES } from '../toolkit/rpc/server/index.js';
import type { JoinOptions } from '../toolkit/server/index.js';
import { type NodeOptions, PLAIN_SERVER_OPTIONS, type PlainServerOptions } from './options.js';

const ADDRESSES = is.listOf(is.text, 'a list of addresses, or an object with seeds');
const JOIN = is.options<JoinOptions & { readonly seeds: unknown }>({
  seeds: is.checkedLater,
  learner: is.boolean,
  replaces: is.text,
  timeoutMs: is.matching('a number above 0', (value) => typeof value === 'number' && value > 0),
});

const PLACEMENT = is.options<PlacementOptions>({
  replicas: is.matching('3 or 5', (value) => value === 3 || value === 5),
  zone: is.text,
  replaceAfterMs: is.number(1_000),
});

/** Options with their own checks elsewhere are only checked roughly. */
const NODE_TYPES = {
  id: is.text,
  dataDir: is.text,
  ...GROUP_TYPES,
  peers: is.either(
    'an object of addresses by id, or text as in DECORAFT_PEERS',
    is.text,
    is.recordOf(is.text, 'addresses'),
  ),
  join: is.choosing((value) => (isObject(value) ? JOIN : ADDRESSES)),
  priority: is.integer(0, 255),
  groups: is.recordOf(
    is.matching('a function, such as () => ({ machines })', (value) => typeof value === 'function'),
    'an object of functions by name, such as { orders: () => ({ machines }) }',
  ),
  placement: PLACEMENT,
  services: is.recordOf(is.either('a service', is.object, is.callback), 'an object of services by name'),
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
  ...SERVER_TYPES,
};

const NODE = is.options<NodeOptions>(NODE_TYPES, ['machines']);

const SHARED_OPTIONS: ReadonlySet<string> = new Set([
  ...PLAIN_SERVER_OPTIONS,
  ...Object.keys(SERVER_TYPES),
  'machines',
]);
const GROUP_OPTIONS = Object.keys(NODE_TYPES).filter((name) => !SHARED_OPTIONS.has(name));
const GROUP_VARIABLES = [
  'DECORAFT_PEERS',
  'DECORAFT_DATA',
  'DECORAFT_BACKUP',
  'DECORAFT_BACKUP_KEY',
] as const;

/** Refuses the settings of a group, because a node that has lost its machines must not start without its data. */
export function checkPlainServerOptions(options: PlainServerOptions, variables: Variables): void {
  const option = GROUP_OPTIONS.find((name) => Reflect.get(options, name) !== undefined);
  const variable = GROUP_VARIABLES.find((name) => readVariable(variables, name) !== undefined);
  if (option ?? variable) {
    const setting = option ? `the option ${option}` : `the variable ${variable}`;
    // A container cannot remove a variable of its image, and the generated image sets DECORAFT_DATA.
    const remedy = option
      ? 'remove it'
      : `remove it, set it to nothing with \`${variable}=\` if an image sets it`;
    throw new DecoraftError(
      'InvalidArgument',
      `startNode: machines is false, so this server has no Raft group and no data, but ${setting} is set; ${remedy}, ` +
        'or pass machines to start a node. A plain server joins a cluster with connect() and Member.join()',
    );
  }
  checkNodeOptions({ ...options, machines: {} });
}

/** @throws DecoraftError `InvalidArgument` that names the option. */
export function checkNodeOptions(options: NodeOptions): void {
  parseOptions('startNode', NODE, options);
  checkNodeSettings(options.settings);
  checkConnectionLimits(options.limits);
  checkGroupLimitOptions(options.groupLimits);
}
