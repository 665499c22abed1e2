/**
 * An instance of the bundled class takes the place of each machine that a program registers: of its last release,
 * or else of its draft. Only bundled code has the guards that stop a faulty call, and fresh modules for each call.
 * And the program may contain an edit that the generator has never seen, which would run old entries through new
 * code.
 */
import { DecoraftError } from '../../base/index.js';
import { entities, isEntities } from '../api/entities.js';
import type { StateMachine } from '../api/machine.js';
import { copyFormerNames } from '../api/renamed.js';
import {
  type BundledClass,
  type ClassDefinition,
  constructAsRecorded,
  getArguments,
  getDefinition,
} from './definition.js';
import { assertGeneratedMembers } from './registration.js';
import { runsWithoutRollback } from './without-rollback.js';

const originals = new WeakMap<StateMachine, StateMachine>();

/**
 * Returns an instance of a bundled class, with the arguments and options of the original.
 *
 * @throws DecoraftError `InvalidArgument` if the original class differs from its generated table, or runs
 *   without rollback.
 */
export function createReleasedInstance(original: StateMachine, type: BundledClass): StateMachine {
  assertGeneratedMembers(original);
  assertHasRollback(original);
  const definition = getDefinition(original.constructor);
  const released = isEntities(original)
    ? entities(type)
    : constructAsRecorded(type, getArguments(original).encoded, original);
  originals.set(released, original);
  if (!isEntities(original)) forwardFields(original, released, definition);
  return copyFormerNames(original, released);
}

/** For the class of a user, which always has a bundle. @throws DecoraftError `InvalidArgument` */
export function assertHasRollback(machine: StateMachine): void {
  if (!runsWithoutRollback(machine)) return;
  const problem = `${machine.constructor.name}.$withoutRollback is only for Decoraft's own machines`;
  throw new DecoraftError('InvalidArgument', `${problem}; remove it`);
}

/** Makes `fresh` the running instance of the original for which `old` has run. */
export function replaceInstance(old: StateMachine, fresh: StateMachine): void {
  const original = getOriginal(old);
  originals.set(fresh, original);
  if (!isEntities(original)) forwardFields(original, fresh, getDefinition(original.constructor));
}

/** Returns the instance that the program has registered for a running one. */
export function getOriginal(instance: StateMachine): StateMachine {
  return originals.get(instance) ?? instance;
}

/** A program that reads the fields of its own instance must see the state. */
function forwardFields(original: StateMachine, released: StateMachine, { table }: ClassDefinition): void {
  for (const field of [...Object.keys(released), ...Object.keys(table.state?.fields ?? {})])
    Reflect.defineProperty(original, field, { configurable: true, get: () => Reflect.get(released, field) });
}
