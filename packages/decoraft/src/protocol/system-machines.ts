import type { MachineId } from './ids.js';
import { KEYS_MACHINE } from './keyed-calls.js';
import { SUBSCRIPTIONS_MACHINE } from './named-subscriptions.js';

/** Whether a machine comes with Decoraft. A group activates it at its first use, and listings omit it. */
export function isSystemMachine(id: MachineId): boolean {
  return id === KEYS_MACHINE || id === SUBSCRIPTIONS_MACHINE;
}
