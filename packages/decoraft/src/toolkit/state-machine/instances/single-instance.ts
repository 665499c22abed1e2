import { DecoraftError } from '../../base/index.js';
import { decodeMachineState, restoreMachineState } from '../fields/machine-state.js';
import type { MachineViews } from '../machines/machine-views.js';
import type { Instances } from './instances.js';
import { type ActivatedOperations, getPendingFields } from '../machines/machine-versions.js';
import type { RegisteredMachine } from '../machines/registration.js';

/** A machine with one instance, which stays in the heap. */
export function createSingleInstance(
  machine: { readonly active: RegisteredMachine },
  views: MachineViews,
): Instances {
  return {
    read: () => machine.active,
    *endSession(_ended, limit, release) {
      return machine.active.instance.sessionEnded !== undefined && (yield* release(limit));
    },
    openView: () => views.open(machine.active),
    decode(version, table, stored) {
      const decoded = decodeMachineState(version, stored ?? version.initial);
      if (stored) assertNoFieldsLost(version, table, decoded);
      return () => {
        views.settle(version.id);
        restoreMachineState(version, decoded);
      };
    },
    beforeSwitch(isOtherClass) {
      if (isOtherClass) views.settle(machine.active.id);
    },
  };
}

/**
 * Rejects a snapshot whose values would be lost: a command can assign a field that its class only declares.
 * If the class initialises the field now, the field is pending until the group has activated it, and its
 * stored value would be reset.
 */
function assertNoFieldsLost(
  runnable: RegisteredMachine,
  table: ActivatedOperations | undefined,
  state: object,
): void {
  const field = getPendingFields(runnable, table).find((name) => Object.hasOwn(state, name));
  if (field === undefined) return;
  const { name } = runnable.instance.constructor;
  throw new DecoraftError(
    'SchemaMismatch',
    `the state of machine ${runnable.name} contains the field ${field}, which its class used to only declare: ` +
      `keep \`declare\` in front of ${name}.${field}, or release the change with \`npx decoraft release\``,
  );
}
