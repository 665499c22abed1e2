/**
 * Derived entities: copies that the commands of other entities keep current, such as the members of the login. Only
 * Decoraft's own packages declare them. Edits, imports and repairs run no command, and would leave a copy outdated.
 *
 * - The class of the copies has `static readonly $derivedBy = 'NAME'`. No edit, import or repair writes them. NAME is
 *   a single machine whose field `isFilling` is true while older data still lacks its copies.
 * - The class of the originals has the method `$afterIntervention(before, source)`. It ends each edit and import, with
 *   a copy of the earlier fields, and may send messages or throw. A repair can send none, so it refuses the class.
 */
import { machineId } from '../../protocol/index.js';
import type { StateMachine } from '../api/machine.js';
import { copyGraph } from '../fields/object-graph.js';
import type { MachineRegistry } from './machine-registry.js';
import { callHook } from '../instances/operation.js';
import { getDefinition } from '../machines/definition.js';
import type { RegisteredMachine } from '../machines/registration.js';
import { getOriginal } from '../machines/released-instance.js';

/** A dump holds data that commands have stored. A person has written the other two. */
export type InterventionSource = 'edit' | 'file' | 'dump';

/** Completes "it cannot be written, because …". */
export const DERIVED_REASON = 'its entities are copies, which follow their originals';

export function isDerived(instance: StateMachine): boolean {
  return findFiller(instance) !== undefined;
}

export function hasDerivedEntities(instance: StateMachine): boolean {
  return '$afterIntervention' in instance;
}

/** Runs the assignments of an edit or import, and then the hook of the class. Must run as a command. */
export function writeOriginal<Result>(
  self: RegisteredMachine,
  source: InterventionSource,
  write: () => Result,
): Result {
  if (!hasDerivedEntities(self.instance)) return write();
  const before = copyGraph(Object.fromEntries(Object.entries(self.instance)));
  const result = write();
  callHook(self, '$afterIntervention', [before, source]);
  return result;
}

/**
 * Returns the name of a derived machine that a class of another application reaches, and that may lack entities. The
 * group must not switch to that class yet, because it would take a missing copy for missing data.
 */
export function findUnfilled(machines: MachineRegistry, reader: RegisteredMachine): string | undefined {
  const { receiverNames = [] } = getDefinition(getOriginal(reader.instance).constructor);
  return receiverNames.find((name) => {
    const copies = machines.find(machineId(name))?.newest;
    const filler = copies && findFiller(copies.instance);
    // Without that machine, the group has no originals yet.
    if (!filler || !machines.activations.of(machineId(filler))) return false;
    if (copies.table.code?.application === reader.table.code?.application) return false;
    const state = machines.find(machineId(filler))!.active.instance as { isFilling?: boolean };
    return state.isFilling !== false;
  });
}

function findFiller(instance: StateMachine): string | undefined {
  return (instance.constructor as { $derivedBy?: string }).$derivedBy;
}
