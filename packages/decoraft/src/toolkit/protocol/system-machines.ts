import { type MachineId, machineId } from './ids.js';
import { KEYS_MACHINE } from './keyed-calls.js';
import { SUBSCRIPTIONS_MACHINE } from './named-subscriptions.js';

/** A group activates a version of Decoraft's own semantics as the version of this machine, which has no state. */
export const SEMANTICS_NAME = 'decoraft.semantics';
export const SEMANTICS_MACHINE = /* @__PURE__ */ machineId(SEMANTICS_NAME);

/** Whether a machine comes with Decoraft. Every group activates it at its first entry, and listings omit it. */
export function isSystemMachine(id: MachineId): boolean {
  return id === SEMANTICS_MACHINE || id === KEYS_MACHINE || id === SUBSCRIPTIONS_MACHINE;
}
