import { machineId } from '../../toolkit/protocol/index.js';
import { areEqualValues, decodeState, getFields, type Replica } from '../../toolkit/state-machine/index.js';

/** Whether a machine has an entity, a row, a timer, or a field without its initial value, in this part of a group. */
export function hasData({ codec, entities, machines, rows, timers }: Replica, name: string): boolean {
  const machine = machines.find(machines.translateId(machineId(name)))?.active;
  if (!machine) return false;
  const store = entities.stores.get(machine.id);
  if (store) return store.status.count > 0;
  if (rows.store.top.totals.machines.includes(machine.id >>> 0) || timers.listIds(machine.id).length > 0)
    return true;
  return !areEqualValues(codec, { ...getFields(machine) }, { ...(decodeState(machine.initial) as object) });
}
