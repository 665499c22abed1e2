import { DecoraftError } from '../../base/index.js';
import type { MachineDefinition } from '../../protocol/index.js';
import { initialRows } from '../fields/table-fields.js';
import type { MachineRegistry } from '../registry/machine-registry.js';
import { toActivatedOperations } from '../machines/machine-versions.js';
import type { MachineView } from '../machines/machine-views.js';
import type { ReplicaSnapshot } from './snapshot-stream.js';

/**
 * Returns a view of each machine's current state, by machine ID. Each must be closed.
 *
 * @throws DecoraftError See `openMachineState`.
 */
export function viewMachines(machines: MachineRegistry): readonly MachineView[] {
  const views: MachineView[] = [];
  try {
    for (const { id } of machines.active()) views.push(machines.getInstances(id).openView());
  } catch (thrown) {
    for (const view of views) view.close();
    throw thrown;
  }
  return views;
}

export interface DecodedMachines {
  install(): void;
  /** Must be called when the whole replica is restored. */
  announce(): void;
}

/**
 * Validates the machines of a snapshot, and changes nothing. A machine without a state in the snapshot gets its
 * initial one.
 *
 * @throws DecoraftError `SchemaMismatch` if this build cannot run a machine; `Corrupted`.
 */
export function decodeMachines(
  machines: MachineRegistry,
  { activated, states }: ReplicaSnapshot,
): DecodedMachines {
  // First, because an unknown version explains other errors.
  const selected = activated.map((definition) => selectVersion(machines, definition));
  const tables = new Map(selected.map(({ table, version }) => [version.id, table]));
  const stray = states.find(({ machine }) => !tables.has(machine));
  if (stray)
    throw new DecoraftError(
      'Corrupted',
      `the snapshot has a state but no version of machine ${stray.machine}`,
    );
  const versions = [
    ...selected.map(({ version }) => version),
    ...machines.active().filter(({ id }) => !tables.has(id)),
  ];
  const decoded = versions.map((version) => {
    const instances = machines.getInstances(version.id);
    const table = tables.get(version.id);
    const stored = states.find(({ machine }) => machine === version.id)?.decoder;
    return { version, table, instances, install: instances.decode(version, table, stored) };
  });
  return {
    install() {
      for (const { install, table, version } of decoded) {
        // Left by a switch that has failed, or that this snapshot interrupts.
        initialRows.delete(version.instance);
        machines.find(version.id)!.become(version, table);
        install();
      }
      machines.activations.restore([...tables.values()]);
    },
    announce() {
      for (const { instances } of decoded) instances.restored?.();
    },
  };
}

function selectVersion(machines: MachineRegistry, definition: MachineDefinition) {
  try {
    const table = toActivatedOperations(definition);
    return { table, version: machines.select(table) };
  } catch (cause) {
    if (cause instanceof DecoraftError) throw cause;
    throw new DecoraftError('Corrupted', `the snapshot has an invalid table of machine ${definition.name}`, {
      cause,
    });
  }
}
