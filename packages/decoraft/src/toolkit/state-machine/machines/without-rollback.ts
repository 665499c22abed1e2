/**
 * Machines without rollback: a faster mode that only Decoraft's own machines use, such as the collections. A
 * rollback would cost them 1.5 to 4.4 times the CPU. The mode is not part of the public API, because its
 * mistakes lose data silently:
 *
 * - Each command must check all conditions before its first change. Fields and timers that it changes before an
 *   error stay changed on every replica, and its events are dropped.
 * - Nothing checks or copies the values that a command stores.
 * - Nothing observes its changes. So live queries must name their keys (see `dependOnKey`), a full node needs
 *   `commandsThatAddData`, and commands wait for snapshots (see {@link findShallowCollections}).
 * - It may have `#` fields, which are not part of its state (see {@link hasPrivateIndexes}).
 * - It keeps each session's ID in a property named `session` or `owner`, where an import finds and ends it.
 */
import type { StateMachine } from '../api/machine.js';

/**
 * Whether the class of a machine declares `static readonly $withoutRollback = true`. A subclass does not inherit
 * that, so the commands of a user's subclass of a collection are transactions.
 */
export function runsWithoutRollback(instance: StateMachine): boolean {
  return Object.getOwnPropertyDescriptor(instance.constructor, '$withoutRollback')?.value === true;
}

/**
 * Whether a machine has the method `$rebuildIndexes()`, which runs whenever its state was replaced. That method must
 * clear the `#` fields, and compute them from the state. No rollback could restore them, so such a class can neither be
 * extended nor have entities.
 */
export function hasPrivateIndexes(instance: StateMachine): boolean {
  return '$rebuildIndexes' in instance;
}

/**
 * Returns the method `$shallowCollections()` of a machine without rollback, if it has one. That method lists the
 * Maps, Sets and arrays of the state whose keys and elements never change in place. An element that does change
 * is stored with its newer value, so that replicas diverge.
 *
 * Without the method, commands wait until a snapshot has encoded the whole state. With it, they only wait for a
 * copy of these collections and of the other objects: about 30 ms per million elements.
 */
export function findShallowCollections(instance: StateMachine): (() => Iterable<object>) | undefined {
  const machine = instance as { $shallowCollections?(): Iterable<object> };
  return machine.$shallowCollections?.bind(instance);
}

/**
 * Whether the static list `$commandsThatClaim` of a class has this command. Such a command stores a small
 * record, such as the request for a lock. It works on a full node, but counts for the quota of a user.
 */
export function claimsRoom(instance: StateMachine, command: string): boolean {
  const { $commandsThatClaim: commands } = instance.constructor as { $commandsThatClaim?: readonly string[] };
  return commands?.includes(command) === true;
}
