import {
  assertSameCopy,
  createInstances,
  DecoraftError,
  type InstancesOrFactories,
  is,
  parseOptions,
} from '../../base/index.js';
import type { StateMachine } from './machine.js';
import { copyFormerNames } from './renamed.js';
import { instantiate } from '../realm/realm.js';

/** Options of {@link entities}. They may differ between nodes. */
export interface EntityOptions {
  /**
   * The most estimated memory of this class's awake entities in one group, in bytes. With 0, only the latest one stays
   * awake. By default, only the node's setting `cacheBytes` applies, which all entities and rows share.
   */
  readonly cacheBytes?: number;
}

declare const CLASS: unique symbol;

/** The result of {@link entities}: it takes the place of a machine. */
export type Entities<Machine extends StateMachine> = StateMachine & { readonly [CLASS]: Machine };

const OPTIONS = is.options<EntityOptions>({
  cacheBytes: is.withDefault(is.integer(0), Number.MAX_SAFE_INTEGER),
});

const optionsByTemplate = new WeakMap<StateMachine, Required<EntityOptions>>();

/**
 * Hosts one instance of a class per key, such as a room, a cart or a document. All share the log of their
 * group. The first successful command creates an entity, unless the class reserves that for some commands with
 * `@cmd({ creates: true })`. `this.destroy()` removes it. Idle entities sleep on disk, which no command can notice.
 * The generated `machines` calls this for each class with `static readonly entities`.
 *
 * @param type A machine class whose constructor needs no arguments. It runs whenever an entity wakes.
 * @throws DecoraftError `InvalidArgument` for an instance instead of a class, or an invalid option.
 * @example
 * ```ts
 * await startNode({ machines: { rooms: entities(Room) } });
 * ```
 */
export function entities<Machine extends StateMachine>(
  type: new () => Machine,
  options: EntityOptions = {},
): Entities<Machine> {
  if (typeof type !== 'function') {
    const remedy = type
      ? 'write entities(Room), not entities(new Room())'
      : 'check that generated/operations.js still exports it';
    throw new DecoraftError('InvalidArgument', `entities takes a class, got ${typeof type}; ${remedy}`);
  }
  assertSameCopy(type.prototype, type.name);
  // Registration validates this instance like any machine. It never runs a call.
  const template: StateMachine = instantiate(type);
  optionsByTemplate.set(template, parseOptions('entities', OPTIONS, options) as Required<EntityOptions>);
  return template as Entities<Machine>;
}

/** Returns `undefined` for a single machine. */
export function getEntityOptions(machine: StateMachine): Required<EntityOptions> | undefined {
  return optionsByTemplate.get(machine);
}

/** Returns new instances of the entities among these machines, for the child of a split. */
export function selectEntities(machines: InstancesOrFactories<StateMachine>): Record<string, StateMachine> {
  const selected = Object.entries(createInstances(machines)).flatMap(([name, machine]) => {
    const options = getEntityOptions(machine);
    if (!options) return [];
    const template = entities(machine.constructor as new () => StateMachine, options);
    return [[name, copyFormerNames(machine, template)] as const];
  });
  return Object.fromEntries(selected);
}
