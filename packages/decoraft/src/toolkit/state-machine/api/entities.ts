import {
  assertSameCopy,
  createInstances,
  DecoraftError,
  type InstancesOrFactories,
} from '../../base/index.js';
import type { StateMachine } from './machine.js';
import { copyFormerNames } from './renamed.js';
import { instantiate } from '../realm/realm.js';

declare const CLASS: unique symbol;

/** The result of {@link entities}: it takes the place of a machine. */
export type Entities<Machine extends StateMachine> = StateMachine & { readonly [CLASS]: Machine };

const templates = new WeakSet<StateMachine>();

/**
 * Hosts one instance of a class per key, such as a room, a cart or a document. All share the log of their
 * group. The first successful command creates an entity, unless the class reserves that for some commands with
 * `@cmd({ creates: true })`. `this.destroy()` removes it. Idle entities sleep on disk, which no command can notice.
 * The generated `machines` calls this for each class with `static readonly entities`.
 *
 * @param type A machine class whose constructor needs no arguments. It runs whenever an entity wakes.
 * @throws DecoraftError `InvalidArgument` for an instance instead of a class.
 * @example
 * ```ts
 * await startNode({ machines: { rooms: entities(Room) } });
 * ```
 */
export function entities<Machine extends StateMachine>(type: new () => Machine): Entities<Machine> {
  if (typeof type !== 'function') {
    const remedy = type
      ? 'write entities(Room), not entities(new Room())'
      : 'check that generated/operations.js still exports it';
    throw new DecoraftError('InvalidArgument', `entities takes a class, got ${typeof type}; ${remedy}`);
  }
  assertSameCopy(type.prototype, type.name);
  // Registration validates this instance like any machine. It never runs a call.
  const template: StateMachine = instantiate(type);
  templates.add(template);
  return template as Entities<Machine>;
}

/** Whether a machine is the result of {@link entities}, and not a single machine. */
export function isEntities(machine: StateMachine): boolean {
  return templates.has(machine);
}

/** Returns new instances of the entities among these machines, for the child of a split. */
export function selectEntities(machines: InstancesOrFactories<StateMachine>): Record<string, StateMachine> {
  const selected = Object.entries(createInstances(machines)).flatMap(([name, machine]) => {
    if (!isEntities(machine)) return [];
    const template = entities(machine.constructor as new () => StateMachine);
    return [[name, copyFormerNames(machine, template)] as const];
  });
  return Object.fromEntries(selected);
}
