/** The indexes that the active class of a machine declares for its tables, and those that a staged release adds. */
import { carryFields, toTableIndexPart } from '../../../protocol/index.js';
import { getConstraints, getTable } from '../../fields/table-fields.js';
import type { RegisteredMachine } from '../../machines/registration.js';
import type { StagedMachine } from '../../machines/staged-releases.js';
import { createIndexId, type Index, type IndexSet, toIndexSet } from '../indexes/index-rows.js';
import type { CheckedIndex } from '../indexes/initial-rows.js';
import type { MachineStore } from '../machine-store.js';

/** A table to which a staged release adds indexes. */
export interface StagedTable {
  readonly machine: StagedMachine;
  /** The name of the field in that release. */
  readonly name: string;
  readonly indexes: readonly Index[];
}

/** By the names of the tables in the active release. */
type StagedTables = ReadonlyMap<string, StagedTable>;

const NO_INDEXES = toIndexSet([]);
const NO_TABLES: StagedTables = new Map();

/** By the `RegisteredMachine.tables` that all instances of a class share. */
const indexesByClass = new WeakMap<readonly string[], ReadonlyMap<string, IndexSet>>();
const stagedByMachine = new WeakMap<StagedMachine, StagedTables>();

export function getTableIndexes(machine: RegisteredMachine, table: string): IndexSet {
  let byTable = indexesByClass.get(machine.tables);
  if (!byTable) {
    byTable = new Map(machine.tables.map((name) => [name, listIndexes(machine, name)]));
    indexesByClass.set(machine.tables, byTable);
  }
  return byTable.get(table) ?? NO_INDEXES;
}

export function getStagedTables(store: MachineStore): StagedTables {
  const machine = store.core.machines.staged.of(store.id);
  if (!machine) return NO_TABLES;
  if (!stagedByMachine.has(machine)) stagedByMachine.set(machine, listStagedTables(store, machine));
  return stagedByMachine.get(machine)!;
}

/** Returns the staged indexes in which the initial rows of an instance must have no duplicates. */
export function listCheckedIndexes(store: MachineStore): readonly CheckedIndex[] {
  const machine = store.core.machines.staged.of(store.id);
  if (!machine) return [];
  const { runnable } = machine;
  const steps = store.machine.getMigrations(store.machine.active.table, runnable);
  // `release --repair` adds no step. Its method may still fill a new table, for the entities that await that migration.
  const mayBeRepair = hashMigrations(runnable) !== hashMigrations(store.machine.active);
  const mayFillTables =
    mayBeRepair || steps.some(({ converter }) => converter?.instance.migrate !== undefined);
  const activeNames = mapActiveNames(store, runnable);
  return runnable.tables.flatMap((table) => {
    // An existing table counts too: an entity may still await the earlier migration that fills it.
    const isChecked = (index: Index) =>
      Object.hasOwn(activeNames, table)
        ? getStagedTables(store).get(activeNames[table]!)?.indexes.includes(index)
        : mayFillTables;
    return getTableIndexes(runnable, table)
      .unique.filter(isChecked)
      .map(({ name, place }) => {
        // The result of a check depends on the migrations as well, so it must not count for another release.
        const code = `${table} ${name} ${machine.table.behaviour}`;
        return { id: createIndexId(code, { countPrefix: undefined, isUnique: true }), name, place, table };
      });
  });
}

const hashMigrations = ({ table }: RegisteredMachine): string | undefined =>
  table.code?.fingerprint['migration'];

/** Returns the active names of the tables that a staged class keeps, by their names in that class. */
function mapActiveNames(store: MachineStore, runnable: RegisteredMachine): Readonly<Record<string, string>> {
  const { active } = store.machine;
  // After a rollback, tables that the active class lacks still have their rows.
  const ignored = store.core.machines.activations.of(store.id)?.activated.rollback?.ignoredFields ?? [];
  let activeNames = Object.fromEntries([...active.tables, ...ignored].map((name) => [name, name]));
  for (const step of store.machine.getMigrations(active.table, runnable))
    activeNames = carryFields(activeNames, step);
  return activeNames;
}

function listStagedTables(store: MachineStore, machine: StagedMachine): StagedTables {
  const { runnable } = machine;
  const { active } = store.machine;
  const tables = new Map<string, StagedTable>();
  for (const [name, activeName] of Object.entries(mapActiveNames(store, runnable))) {
    const existing = new Set(getTableIndexes(active, activeName).all.map(({ id }) => id));
    const indexes = getTableIndexes(runnable, name).all.filter(({ id }) => !existing.has(id));
    if (indexes.length > 0) tables.set(activeName, { machine, name, indexes });
  }
  return tables;
}

function listIndexes(machine: RegisteredMachine, table: string): IndexSet {
  const { indexes } = getTable(machine.instance, table);
  const names = Object.keys(indexes).toSorted();
  return toIndexSet(
    names.map((name) => {
      const { countPrefix, unique = false } = getConstraints(indexes[name]!);
      const hash = machine.table.code?.fingerprint[toTableIndexPart(table, name)] ?? '';
      const id = createIndexId(`${name} ${hash}`, { countPrefix, isUnique: unique });
      return { id, name, place: `${machine.name}.${table}.index('${name}')` };
    }),
  );
}
