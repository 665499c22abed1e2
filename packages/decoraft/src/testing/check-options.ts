import {
  DecoraftError,
  getErrorMessage,
  is,
  isObject,
  parseOptions,
  toPrincipal,
} from '../toolkit/base/index.js';
import { testProject } from '../toolkit/project/index.js';
import { resolveSettings } from '../toolkit/host/index.js';
import { FEATURE_STATES } from '../node/index.js';
import { checkConnectionLimits, decodeValue, encodeValue } from '../toolkit/rpc/index.js';
import { isEntities, Replica, type StateMachine } from '../toolkit/state-machine/index.js';
import { FAULT_KINDS } from './faults/schedule.js';
import type { Deployment, Machines, SimulationOptions } from './options.js';

const MACHINES = is.recordOf(is.callback, 'an object of functions that create machines');
const FAULT_WEIGHTS = is.options(Object.fromEntries(FAULT_KINDS.map((kind) => [kind, is.number(0)])));

const OPTIONS = is.options<SimulationOptions>(
  {
    machines: MACHINES,
    workload: is.callback,
    services: is.recordOf(is.callback, 'an object of functions that create services'),
    membership: is.boolean,
    placed: is.boolean,
    splits: is.integer(0, 7),
    lastRound: is.callback,
    seed: is.integer(0),
    nodes: is.integer(1, 9),
    clients: is.integer(0, 100),
    principals: is.listOf(is.object, 'an array'),
    access: is.object,
    hostile: is.boolean,
    tiedClients: is.integer(0, 100),
    durationMs: is.number(1, 1e10),
    steps: is.integer(1),
    healingMs: is.number(1, 1e12),
    thinkMs: is.number(0.001, 1e9),
    faults: is.choosing((value) =>
      isObject(value)
        ? FAULT_WEIGHTS
        : is.matching("an object of weights, or 'none'", () => value === 'none'),
    ),
    faultEveryMs: is.number(1, 1e12),
    settings: is.object,
    limits: is.object,
    stress: is.boolean,
    deployments: is.listOf(
      is.options<Deployment>({ machines: MACHINES, holdUpgrades: is.boolean }, ['machines']),
      'an array of objects with machines',
    ),
    checks: is.listOf(is.callback, 'an array of functions'),
    withoutFaults: is.listOf(is.integer(0), 'an array of fault IDs'),
    onEvent: is.callback,
  },
  ['machines', 'workload'],
);

/** All faults are planned before the run starts, so their number is limited. */
const MAX_PLANNED_FAULTS = 1_000_000;

/**
 * Rejects invalid options before the run starts. A node that cannot register its machines would otherwise
 * restart forever.
 *
 * @throws DecoraftError `InvalidArgument`. If a function of `machines` threw, its error is the `cause`.
 */
export function checkOptions(options: SimulationOptions): void {
  parseOptions('simulate', OPTIONS, options);
  const {
    access,
    deployments = [],
    durationMs = 0,
    faultEveryMs = 1_000,
    hostile,
    principals = [],
  } = options;
  if (durationMs / faultEveryMs > MAX_PLANNED_FAULTS)
    throw createOptionError(
      `faultEveryMs must be at least durationMs / ${MAX_PLANNED_FAULTS}, got ${faultEveryMs}`,
    );
  if (access && principals.length === 0 && !hostile) throw createOptionError('access needs principals');
  if ((options.placed || options.splits) && ((options.nodes ?? 0) < 4 || hostile || options.membership))
    throw createOptionError(
      'placed and splits need at least 4 nodes, and work neither with hostile nor with membership',
    );
  resolveSettings(options.settings);
  checkConnectionLimits(options.limits);
  try {
    for (const principal of principals) toPrincipal(principal);
  } catch (thrown) {
    throw createOptionError(`principals: ${getErrorMessage(thrown)}`);
  }
  if (Object.keys({ ...options.machines, ...options.services }).length === 0 && !options.membership)
    throw createOptionError(
      'machines must be an object with at least one machine, unless you set services or membership',
    );
  for (const { machines } of [options, ...deployments]) checkMachines(machines);
  const hasEntities = (): boolean => Object.values(options.machines).some((create) => isEntities(create()));
  if (options.splits && !hasEntities())
    throw createOptionError('splits needs a machine that is created with entities(…)');
}

/** Creates and registers each machine once, as a node would. */
function checkMachines(machines: Machines): void {
  const replica = new Replica(
    { encode: encodeValue, decode: decodeValue },
    { project: testProject, features: FEATURE_STATES },
  );
  for (const [name, create] of Object.entries(machines)) {
    const machine = createMachine(name, create);
    if (!isObject(machine))
      throw createOptionError(`machines.${name}() must be a new state machine, got ${typeof machine}`);
    replica.register(name, machine);
  }
}

function createMachine(name: string, create: () => StateMachine): StateMachine {
  try {
    return create();
  } catch (cause) {
    throw createOptionError(`machines.${name}() threw: ${getErrorMessage(cause)}`, cause);
  }
}

function createOptionError(message: string, cause?: unknown): DecoraftError {
  return new DecoraftError('InvalidArgument', `simulate: ${message}`, { cause });
}
