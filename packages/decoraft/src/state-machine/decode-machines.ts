import { concatBytes, DecoraftError } from '../base/index.js';
import type { MachineId } from '../protocol/index.js';
import type { EntityStore } from './entities/entity-store.js';
import {
  type ActivatedOperations,
  getPendingFields,
  type RunnableVersion,
  selectRunnableVersion,
  toActivatedOperations,
  type VersionedMachine,
} from './machine-versions.js';
import {
  assertNotPromise,
  decodeMachineState,
  restoreMachineState,
  restoresAsynchronously,
} from './snapshot/machine-state.js';
import type { DecodedPart } from './snapshot/part-decoder.js';
import type { ReplicaSnapshot } from './snapshot/snapshot-stream.js';

/** Decoded machine states of a snapshot, not installed yet. */
export interface DecodedMachines {
  readonly tables: readonly ActivatedOperations[];
  readonly states: readonly DecodedState[];
  /** Encoded states of machines that are not registered. */
  readonly waiting: ReadonlyMap<MachineId, Uint8Array>;
}

interface DecodedState {
  readonly machine: VersionedMachine;
  /** The class version of the state. */
  readonly runnable: RunnableVersion;
  readonly table: ActivatedOperations | undefined;
  /** For entities, whether the snapshot contains them: their store has them already. */
  readonly part: DecodedPart | boolean;
}

type Machines = ReadonlyMap<MachineId, VersionedMachine>;

/**
 * Decodes a snapshot for all registered machines. Machines missing from it get their initial state.
 *
 * @throws DecoraftError `SchemaMismatch` if a machine is at a version that this build cannot run, `Corrupted`
 *   for invalid state, `Unimplemented` if a machine with an asynchronous `snapshot()` is missing.
 */
export function decodeMachines(
  machines: Machines,
  entities: ReadonlyMap<MachineId, EntityStore>,
  snapshot: ReplicaSnapshot,
): DecodedMachines {
  const { parts, time } = snapshot;
  const tables = (snapshot.activated ?? []).map(toActivatedOperations);
  // An unknown version explains other errors.
  for (const table of tables) selectRunnableVersion(machines.get(table.activated.machine)?.versions, table);
  const byMachine = new Map(parts.map(({ decoder, machine }) => [machine, decoder]));
  const states: DecodedState[] = [];
  for (const machine of machines.values()) {
    const table = tables.find(({ activated }) => activated.machine === machine.id);
    // Once a group has activated machine versions, machines without one have no state yet.
    if (!table && tables.length > 0) continue;
    const given = byMachine.get(machine.id);
    // Before the first command, the stored state may be the initial state of another build.
    const stored = table || time > 0 || machine.active.oldest === 1 ? given : undefined;
    const runnable = (table ?? stored) ? machine.selectVersion(table) : machine.active;
    const store = entities.get(machine.id);
    if (store) {
      if (stored) store.checkRestored(stored);
      states.push({ machine, runnable, table, part: stored !== undefined });
      continue;
    }
    const part = decodeMachineState(runnable, stored ?? encodeInitialState(runnable));
    if (stored) assertNoFieldsLost(runnable, table, part);
    states.push({ machine, runnable, table, part });
  }
  const unknown = parts.filter(({ machine }) => !machines.has(machine));
  // Report invalid states now rather than when their machine is registered.
  for (const { decoder, machine } of unknown) decoder.end(`the machine with ID ${machine}`);
  return {
    tables,
    states,
    waiting: new Map(unknown.map(({ blocks, machine }) => [machine, concatBytes(blocks)])),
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

/** @throws DecoraftError `Unimplemented` if the machine's `restore()` is asynchronous. */
export function assertRestoresSynchronously(runnable: RunnableVersion): void {
  if (!restoresAsynchronously(runnable)) return;
  const message = `${runnable.name}.restore() is asynchronous; use restoreFrom() instead of restore()`;
  throw new DecoraftError('Unimplemented', message);
}

function encodeInitialState({ initial, name }: RunnableVersion): Uint8Array {
  if (initial instanceof Uint8Array) return initial;
  const message = `${name}.snapshot() is asynchronous and the snapshot does not contain ${name}; use restoreFrom()`;
  throw new DecoraftError('Unimplemented', message);
}

/** Restores a machine that is registered after the snapshot with its state was restored. */
export function restoreUnclaimed(
  runnable: RunnableVersion,
  store: EntityStore | undefined,
  part: Uint8Array,
): void {
  assertRestoresSynchronously(runnable);
  if (!store)
    return assertNotPromise(
      runnable.name,
      'restore',
      restoreMachineState(runnable, decodeMachineState(runnable, part)),
    );
  const decoder = store.createDecoder();
  decoder.push(part);
  store.checkRestored(decoder);
  store.install(true);
}
