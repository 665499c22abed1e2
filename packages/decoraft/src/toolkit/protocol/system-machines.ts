import { type MachineId, machineId } from './ids.js';
import { KEYS_MACHINE } from './keyed-calls.js';
import { SUBSCRIPTIONS_MACHINE } from './named-subscriptions.js';

/** A machine without state. Its active version is the group's version of Decoraft's rules for applying entries. */
export const SEMANTICS_NAME = 'decoraft.semantics';
export const SEMANTICS_MACHINE = /* @__PURE__ */ machineId(SEMANTICS_NAME);

/** Whether a machine comes with Decoraft. Every group activates it at its first entry, and listings omit it. */
export function isSystemMachine(id: MachineId): boolean {
  return id === SEMANTICS_MACHINE || id === KEYS_MACHINE || id === SUBSCRIPTIONS_MACHINE;
}
