import { DecoraftError } from '../../../base/index.js';
import { callRestoredHook, decodeMachineState, restoreMachineState } from '../../state/machine-state.js';
import { type DecodedPart, PartDecoder } from '../../state/part-decoder.js';
import type { MachineViews } from '../snapshot/replica-view.js';
import type { Instances } from './instances.js';
import { type ActivatedOperations, getPendingFields, type RunnableVersion } from './machine-versions.js';

/** A machine with one instance, which stays in the heap. */
export function createSingleInstance(
  machine: { readonly active: RunnableVersion },
  views: MachineViews,
): Instances {
  return {
    read: () => machine.active,
    run: (bound, args, position, execute) => execute(bound, args, position),
    change: (_key, execute, ...command) => execute(...command),
    // oxlint-disable-next-line require-yield -- One instance is one step.
    *endSession(_id, limit, release) {
      return machine.active.instance.sessionEnded !== undefined && release(limit);
    },
    openView: () => views.open(machine.active),
    createDecoder: () => new PartDecoder(),
    decode(version, table, stored) {
      const part = decodeMachineState(version, stored ?? version.initial);
      if (stored) assertNoFieldsLost(version, table, part);
      return () => {
        views.settle(version.id);
        restoreMachineState(version, part);
      };
    },
    restored: () => callRestoredHook(machine.active),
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
  runnable: RunnableVersion,
  table: ActivatedOperations | undefined,
  part: DecodedPart,
): void {
  const state: unknown = part.kind === 'state' ? part.state : undefined;
  const field = getPendingFields(runnable, table).find((name) =>
    Object.hasOwn(Object(state) as object, name),
  );
  if (field === undefined) return;
  const { name } = runnable.instance.constructor;
  throw new DecoraftError(
    'SchemaMismatch',
    `the state of machine ${runnable.name} contains the field ${field}, which its class used to only declare: ` +
      `keep \`declare\` in front of ${name}.${field}, or raise the version of ${name} and keep the old class in previous()`,
  );
}
