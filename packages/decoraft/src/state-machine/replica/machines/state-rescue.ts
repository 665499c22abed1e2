/** Encodes a single machine whose own `snapshot()` fails, or belongs to discarded code: see `own-snapshots.ts`. */
import { DecoraftError, runUserCode, withoutLimits } from '../../../base/index.js';
import { isEvent } from '../../api/event.js';
import type { StateMachine } from '../../api/machine.js';
import { hasLibraries } from '../../state/evaluations.js';
import { encodeMachineState, isData } from '../../state/machine-state.js';
import { evaluateForOldObjects } from '../../state/source-lines.js';
import { constructAsRecorded, constructLike, getArguments, type MachineClass } from './definition.js';
import type { RegisteredMachine } from './registration.js';

/** The encoded state of each tested machine, as its last successful command has left it. */
export const testedStates = new WeakMap<RegisteredMachine, Uint8Array>();

/** Must be called when a machine switches its class, or is restored. */
export function forgetTestedState(machine: RegisteredMachine): void {
  testedStates.delete(machine);
}

/**
 * Encodes the fields of `holder` with the `snapshot()` of the class of `encoder`. Changes neither.
 *
 * @throws DecoraftError `InvalidArgument` if that class has further fields; like `encodeMachineState`.
 */
export function encodeWithClass(holder: RegisteredMachine, encoder: RegisteredMachine): Uint8Array {
  const type = withoutLimits(() => evaluateForOldObjects(encoder.instance.constructor as MachineClass));
  const { encoded } = getArguments(encoder.instance);
  const instance = runUserCode(() => constructAsRecorded(type, encoded, encoder.instance));
  // The new code might save the initial value of a renamed field, instead of the state.
  const [added] = Object.keys(readFields(instance))
    .filter((field) => !Object.hasOwn(holder.instance, field))
    .toSorted();
  if (added !== undefined) {
    const problem = `the active snapshot() of ${holder.name} fails, and the new class has the further field ${added}`;
    throw new DecoraftError(
      'InvalidArgument',
      `${problem}; first deploy a release that only corrects snapshot()`,
    );
  }
  return encodeMachineState({ ...encoder, instance: Object.assign(instance, readFields(holder.instance)) });
}

/** Encodes a machine whose code is discarded. Runs that code only if its objects hold the one copy of the state. */
export function encodeDiscarded(machine: RegisteredMachine): Uint8Array {
  const { instance } = machine;
  const tested = testedStates.get(machine);
  if (tested) return tested;
  const fields = readFields(instance);
  if (!hasLibraries(instance.constructor) || !isData(fields)) return encodeMachineState(machine);
  return encodeMachineState({ ...machine, instance: Object.assign(constructLike(instance), fields) });
}

function readFields(instance: StateMachine): Record<string, unknown> {
  return Object.fromEntries(Object.entries(instance).filter(([, value]) => !isEvent(value)));
}
