/**
 * Removes the undeclared properties from all that leaves a machine: results, events, the values of indexes and the
 * data of declared errors. The compiler accepts a `User` as an `Omit<User, 'passwordHash'>`, so the type alone would
 * not keep the hash on the node.
 *
 * Trimming must be equal on every replica and in every replay, because outputs enter the digest of calls and the
 * state of other machines. So it always uses the types of the running release. A release with rules before version 3
 * keeps all properties, and one before version 4 keeps those of errors.
 */
import { isSimple } from '../../base/index.js';
import {
  type DeclaredErrors,
  type DropOptions,
  dropUndeclared,
  findDeclaredErrors,
  type Operation,
  type Schema,
} from '../../protocol/index.js';
import { getRules } from '../realm/realm.js';
import { findDefinition } from './definition.js';
import type { RegisteredMachine } from './registration.js';

const PLAIN: DropOptions = { takesNaN: true };
const WITH_PROXIES: DropOptions = { takesNaN: true, copiesAll: true };

export const trimsOutput = ({ instance }: RegisteredMachine): boolean => getRules(instance) >= 3;

/** Returns `value`, or a copy that may share parts with it. Runs the getters of the value. */
export function trimOutput(machine: RegisteredMachine, schema: Schema, value: unknown): unknown {
  return trimsOutput(machine) ? dropUndeclared(schema, machine.types, value, PLAIN) : value;
}

/** Like {@link trimOutput}, within a command. Always copies, because the undo log's proxies are slow to encode. */
export function trimCommandOutput(machine: RegisteredMachine, schema: Schema, value: unknown): unknown {
  if (typeof value !== 'object' || !trimsOutput(machine)) return value;
  return dropUndeclared(schema, machine.types, value, WITH_PROXIES);
}

/** Trims the parameters that a command passes to an event. `values` does not include the key of the entity. */
export function trimEventParameters(
  machine: RegisteredMachine,
  { parameters, rest }: Operation,
  values: readonly unknown[],
): readonly unknown[] {
  if (values.every(isSimple)) return values;
  const first = machine.hasKeys ? 1 : 0;
  return values.map((value, at) => {
    const parameter = parameters[first + at] ?? rest;
    return parameter ? trimCommandOutput(machine, parameter.schema, value) : value;
  });
}

/** Returns the errors of a method whose data the release of this instance trims, if any. */
export function findTrimmedErrors(instance: object, method: string): DeclaredErrors | undefined {
  return findDeclaredErrors(findDefinition(instance.constructor)?.errors, method);
}
