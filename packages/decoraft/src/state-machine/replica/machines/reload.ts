/**
 * Moves a machine from a discarded evaluation of its release to the current one: see `state/evaluations.ts`.
 *
 * The fields of the state are data, which refers to no module, so they move without a copy.
 */
import type { StateMachine } from '../../api/machine.js';
import { restoreMachineState } from '../../state/machine-state.js';
import { initialRows } from '../../state/table-fields.js';
import { takeState } from './migration.js';
import { type RegisteredMachine, validateMachine } from './registration.js';
import { createFreshInstance, replaceInstance } from './released-instance.js';

export interface ReloadOptions {
  /** Whether the new instance takes the state of the old one. Otherwise it has the initial state. */
  readonly keepsState: boolean;
  /** See `calls/run-command.ts`. */
  readonly bindEvents: (machine: RegisteredMachine) => void;
}

/**
 * Replaces the instance of a machine. The machine stays the same object, because a call that is tried again still
 * refers to it.
 *
 * @throws What the constructor throws. The machine is unchanged then.
 */
export function reloadInstance(machine: RegisteredMachine, { bindEvents, keepsState }: ReloadOptions): void {
  const old = machine.instance;
  const instance = createFreshInstance(old);
  const { inputs } = validateMachine(machine.name, instance, machine.entityOptions);
  const fresh = { ...machine, instance, inputs };
  bindEvents(fresh);
  if (keepsState) {
    restoreMachineState(fresh, takeState(machine, [], fresh));
    moveInitialRows(old, instance);
  }
  replaceInstance(old, instance);
  Object.assign(machine, { instance, inputs });
}

function moveInitialRows(from: StateMachine, to: StateMachine): void {
  const rows = initialRows.get(from);
  if (rows) initialRows.set(to, rows);
}
