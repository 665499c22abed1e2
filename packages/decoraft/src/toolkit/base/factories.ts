import { DecoraftError } from './errors.js';

/** Machines or services by name. A function creates a new instance for each use, so several nodes can share it. */
export type InstancesOrFactories<Instance> = Readonly<Record<string, Instance | (() => Instance)>>;

/**
 * Calls the factories among the values, and keeps the instances.
 *
 * @throws DecoraftError `InvalidArgument` for a class.
 */
export function createInstances<Instance extends object>(
  given: InstancesOrFactories<Instance>,
): Record<string, Instance> {
  const entries = Object.entries(given).map(([name, value]) => {
    if (typeof value !== 'function') return [name, value] as const;
    const isClass = Object.getOwnPropertyDescriptor(value, 'prototype')?.writable === false;
    if (!isClass) return [name, value()] as const;
    const remedy = `write new ${value.name}() for ${name}, with the arguments of its constructor`;
    throw new DecoraftError('InvalidArgument', `${value.name} is a class, not an instance; ${remedy}`);
  });
  return Object.fromEntries(entries);
}
