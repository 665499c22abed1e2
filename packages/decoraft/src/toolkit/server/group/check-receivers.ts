import { getDefinition, getOriginal, getFormerNames } from '../../state-machine/index.js';
import type { ServedGroup } from './feature.js';

/**
 * Returns a warning for each name that a machine passes to `ref`, but that its group does not register. It is not an
 * error, because this application may never reach that call.
 */
export function* checkReceivers(groups: Iterable<ServedGroup>): Iterable<string> {
  for (const { machines } of groups) {
    const names = new Set([...machines.keys(), ...[...machines.values()].flatMap(getFormerNames)]);
    for (const [caller, machine] of machines) {
      const { receiverNames = [] } = getDefinition(getOriginal(machine).constructor);
      for (const name of receiverNames.filter((receiver) => !names.has(receiver)))
        yield `${caller} calls '${name}' with ref, but its group has no such machine; register it, or correct the name`;
    }
  }
}
