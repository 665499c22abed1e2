/**
 * Converts the data of an older dump with the migrations of the user's releases. That happens on the operator's computer:
 * a node may prune a release once its own data is migrated, so the replicas could disagree.
 */
import { DecoraftError } from '../../toolkit/base/index.js';
import {
  carryFields,
  type ImportedFields,
  type ImportedRows,
  type MachineDefinition,
  type StateTypes,
} from '../../toolkit/protocol/index.js';
import { decodeValue, encodeValue } from '../../toolkit/rpc/index.js';
import {
  decodeImportedData,
  encodeImportedData,
  encodeState,
  listConversions,
  migrateFields,
  type MigrationStep,
  type RegisteredMachine,
  Replica,
  toActivatedOperations,
} from '../../toolkit/state-machine/index.js';
import { localProject } from '../../toolkit/project/index.js';
import { findMachines, type NodeCode } from '../replay/index.js';
import { listGrowingMaps } from './dump.js';

export interface MigrationOptions {
  readonly group: string;
  /** The version of the dump. */
  readonly version: number;
  /** The release that the cluster runs. Its version must be higher. */
  readonly definition: MachineDefinition;
}

/** Takes and returns encoded `ImportedData`, because the command line may have its own copy of Decoraft. */
export class ImportMigration {
  /** The types of the dump's version. */
  readonly state: StateTypes;
  /** The Maps that have their own files in the dump. `migrate()` needs them as fields. */
  readonly maps: readonly string[];
  /** The new names of the tables, by those in the dump. Lacks the dropped tables. */
  readonly tables: ReadonlyMap<string, string>;
  readonly #steps: readonly MigrationStep[];
  readonly #target: RegisteredMachine;

  /** @throws DecoraftError `SchemaMismatch` if the program lacks a release; `NotFound` if it lacks the machine. */
  constructor(node: NodeCode, { definition, group, version }: MigrationOptions) {
    const replica = new Replica(
      { encode: encodeValue, decode: decodeValue },
      { project: localProject, features: node.parts.features },
    );
    for (const [name, each] of Object.entries(findMachines(node, group).machines))
      replica.register(name, each);
    const machine = replica.machines.find(definition.machine);
    if (!machine)
      throw new DecoraftError(
        'NotFound',
        `the program has no machine ${definition.name}; choose another with --app`,
      );
    this.#target = machine.select(toActivatedOperations(definition));
    this.#steps = machine.getMigrations({ ...this.#target.table, version }, this.#target);
    const { before } = this.#steps[0]!;
    let oldNames = Object.fromEntries(before.tables.map((name) => [name, name]));
    for (const step of this.#steps) oldNames = carryFields(oldNames, step);
    this.state = before.table.state!;
    this.maps = listGrowingMaps(before);
    this.tables = new Map(Object.entries(oldNames).map(([name, old]) => [old, name]));
  }

  /** Turns `ImportedFields` into an `ImportedPart`, with the rows of new tables and the entries of growing Maps. */
  convertFields(key: string | undefined, encoded: string): string {
    const old = decodeImportedData(encoded) as ImportedFields;
    const stored = { state: encodeState(old.fields, 'the row'), deletedFields: [] };
    const { rows, state: fields } = migrateFields(stored, this.#steps, { name: this.#target.name, key });
    // Such a Map may be too large for one command.
    for (const field of listGrowingMaps(this.#target).filter((each) => Object.hasOwn(fields, each))) {
      rows[field] = fields[field] as Map<unknown, unknown>;
      delete fields[field];
    }
    const tables = Object.entries(rows).map(([field, entries]) => ({ field, rows: [...entries] }));
    return encodeImportedData({ kind: 'part', fields, tables, timers: [] });
  }

  /** Converts `ImportedRows` that already have the new name of their table. */
  convertRows(encoded: string): string {
    const data = decodeImportedData(encoded) as ImportedRows;
    let { rows } = data;
    for (const convert of listConversions(this.#steps, data.field))
      rows = rows.map(([key, value]) => [key, convert(value, key)]);
    return encodeImportedData({ ...data, rows });
  }
}
