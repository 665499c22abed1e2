import { DecoraftError, isObject } from '../../base/index.js';
import type { StateMachine } from './machine.js';
import { getStatedFormerNames } from './names.js';

const formerNames = new WeakMap<StateMachine, readonly string[]>();

/**
 * Lets a machine keep its data under a new registered name. Calls and messages with a former name still reach
 * it. The data stays stored under the first name, so the declaration must stay too. A class that states its name
 * has `static readonly formerNames` instead.
 *
 * @param options `was` is the former name, or after several changes all of them, the oldest first.
 * @returns `machine` itself.
 * @throws DecoraftError `InvalidArgument` if `was` has no name, or if the machine has former names already.
 * @example
 * ```ts
 * await startNode({ machines: { accounts: renamed(entities(Account), { was: 'users' }) } });
 * ```
 */
export function renamed<Machine extends StateMachine>(
  machine: Machine,
  options: { readonly was: string | readonly string[] },
): Machine {
  const names = isObject(options) ? [options.was].flat() : [];
  if (!isObject(machine) || names.length === 0 || names.some((name) => typeof name !== 'string')) {
    const problem = `renamed takes a machine and its former name, got ${typeof machine} and ${JSON.stringify(options)}`;
    throw new DecoraftError('InvalidArgument', `${problem}; write renamed(new Account(), { was: 'users' })`);
  }
  if (getFormerNames(machine).length > 0) {
    const problem = `this ${machine.constructor.name} is renamed twice`;
    throw new DecoraftError(
      'InvalidArgument',
      `${problem}; pass all former names in one array, the oldest first`,
    );
  }
  formerNames.set(machine, names);
  return machine;
}

/** The oldest first. Empty unless the machine is {@link renamed}, or its class has `formerNames`. */
export function getFormerNames(machine: StateMachine): readonly string[] {
  return formerNames.get(machine) ?? getStatedFormerNames(machine.constructor);
}

/** Copies the former names to an instance that replaces another, and returns that instance. */
export function copyFormerNames(from: StateMachine, to: StateMachine): StateMachine {
  formerNames.set(to, getFormerNames(from));
  return to;
}
