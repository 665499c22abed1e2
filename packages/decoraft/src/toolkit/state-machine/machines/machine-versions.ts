import {
  decodeOperationTable,
  encodeOperationTable,
  hashBehaviour,
  isSystemMachine,
  type MachineDefinition,
  type MachineId,
  machineId,
  type OperationTable,
  type Rollback,
  SEMANTICS_MACHINE,
} from '../../protocol/index.js';
import { type CallTable, indexOperations, type RegisteredMachine } from './registration.js';
import { FIRST_SEMANTICS, getSemantics, type Semantics } from '../semantics/versions.js';

/** The operations of a machine as activated by the group, ready to validate calls. */
export interface ActivatedOperations
  extends CallTable, Pick<OperationTable, 'arguments' | 'code' | 'fields' | 'machine' | 'names' | 'state'> {
  readonly activated: MachineDefinition;
  /** See {@link getApplication}. */
  readonly application: string;
  /** See {@link hashBehaviour}. */
  readonly behaviour: number;
  /** See `Code.release`. */
  readonly release: number;
  /** The newest release, while an operator has rolled it back. */
  readonly rolledBackFrom: number | undefined;
  /** Whether its application is rolled back to a release without this class. The machine keeps its code and its data. */
  readonly isLeftOver: boolean;
}

/** @throws DecoraftError `SchemaMismatch` if this build cannot read the table. */
export function toActivatedOperations(activated: MachineDefinition): ActivatedOperations {
  const table = decodeOperationTable(activated.table, activated.name);
  const behaviour = hashBehaviour(activated.version, table);
  return {
    ...table,
    activated,
    application: getApplication({ name: activated.name, table }),
    behaviour,
    release: table.code?.release ?? 1,
    rolledBackFrom: activated.rollback?.withdrawn.at(-1)?.release,
    isLeftOver: isWithdrawn(activated, table),
    name: activated.name,
    operations: indexOperations(table),
  };
}

/** Returns the name whose hash is the ID of a machine. */
export function getFirstName({ name, names }: Pick<ActivatedOperations, 'name' | 'names'>): string {
  return names?.[0] ?? name;
}

/** Returns the name of the application of a machine. A class that lacks one forms its own, named like the machine. */
export function getApplication({
  name,
  table,
}: {
  readonly name: string;
  readonly table: Pick<OperationTable, 'code' | 'names'>;
}): string {
  return table.code?.application ?? table.names?.[0] ?? name;
}

/** Groups items by their application, in the order of first appearance. */
export function groupByApplication<Item extends { readonly application: string }>(
  items: readonly Item[],
): ReadonlyMap<string, readonly [Item, ...Item[]]> {
  return Map.groupBy(items, ({ application }) => application) as Map<string, [Item, ...Item[]]>;
}

export function toDefinition({ id, name, table, version }: RegisteredMachine): MachineDefinition {
  return { machine: id, name, version, table: encodeOperationTable(table) };
}

/** Whether an operator has rolled this code back, so that the group must not switch to it by itself. */
export function isWithdrawn(
  active: MachineDefinition | undefined,
  { code }: Pick<ActivatedOperations, 'code'>,
): boolean {
  const withdrawn = active?.rollback?.withdrawn ?? [];
  return withdrawn.some(({ id, release }) => id === code?.id && release === code.release);
}

/** Returns tables by the hash of each name that their machines have had. */
export function indexByNames(
  tables: readonly ActivatedOperations[],
): ReadonlyMap<MachineId, ActivatedOperations> {
  const aliases = tables.flatMap((table) =>
    (table.names ?? []).map((name) => [machineId(name), table] as const),
  );
  return new Map([...aliases, ...tables.map((table) => [table.activated.machine, table] as const)]);
}

/**
 * The machine versions that the group has activated. Part of the replicated state: only `apply` changes it.
 * A machine without one has no state, and runs no command.
 */
export class ActivatedVersions {
  /** Whether an operator holds upgrades: the versions stay as they are. */
  isHeld = false;
  /** Rises with each change, so that caches can notice it. Local to this replica. */
  revision = 0;
  #byId: ReadonlyMap<MachineId, ActivatedOperations> = new Map();
  #byName: ReadonlyMap<MachineId, ActivatedOperations> = new Map();
  #semantics = FIRST_SEMANTICS;
  readonly #listeners: (() => void)[] = [];

  /** For caches that hold classes. If they waited for their next use, they would keep an old release in the heap. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** The rules for the entry being applied; between entries, those for the next entry. */
  get semantics(): Semantics {
    return this.#semantics;
  }

  /** `undefined` until the group has applied its first activation. */
  get semanticsVersion(): number | undefined {
    return this.of(SEMANTICS_MACHINE)?.activated.version;
  }

  of(machine: MachineId): ActivatedOperations | undefined {
    return this.#byId.get(machine);
  }

  /** Like {@link of}, for the hash of any name that a machine has had. */
  ofName(hash: MachineId): ActivatedOperations | undefined {
    return this.#byName.get(hash);
  }

  /** Sorted by machine ID. */
  get all(): readonly MachineDefinition[] {
    return Array.from(this.#byId.values(), ({ activated }) => activated);
  }

  /** Like {@link all}, without the system machines. */
  get listed(): readonly MachineDefinition[] {
    return this.all.filter(({ machine }) => !isSystemMachine(machine));
  }

  /** The tables of each application. The first one has the release that the application runs. */
  get byApplication(): ReadonlyMap<string, readonly [ActivatedOperations, ...ActivatedOperations[]]> {
    const tables = [...this.#byId.values()];
    return groupByApplication(
      tables.toSorted((one, other) => Number(one.isLeftOver) - Number(other.isLeftOver)),
    );
  }

  activate(...tables: readonly ActivatedOperations[]): void {
    this.restore([...this.#byId.values(), ...tables]);
  }

  deactivate(machine: MachineId): void {
    this.restore([...this.#byId.values()].filter(({ activated }) => activated.machine !== machine));
  }

  /** Replaces all versions. If a machine occurs twice, the later one applies. */
  restore(tables: readonly ActivatedOperations[]): void {
    const byId = new Map(tables.map((table) => [table.activated.machine, table]));
    this.#byId = new Map([...byId].toSorted(([left], [right]) => left - right));
    this.#byName = indexByNames([...this.#byId.values()]);
    this.#semantics = getSemantics(this.semanticsVersion ?? FIRST_SEMANTICS.version);
    this.revision += 1;
    for (const listener of this.#listeners) listener();
  }
}

/** Returns the names of all fields, including those that do not exist before a command assigns them. */
export function listFields({ fields, state }: Pick<OperationTable, 'fields' | 'state'>): readonly string[] {
  return fields ? [...new Set([...fields, ...Object.keys(state?.fields ?? {})])] : [];
}

/** Returns the fields of a class that the group has not activated yet. */
export function getPendingFields(
  { table: { fields = [] } }: Pick<RegisteredMachine, 'table'>,
  table: ActivatedOperations | undefined,
): readonly string[] {
  const activated = table?.fields && listFields(table);
  return activated ? fields.filter((name) => !activated.includes(name)) : [];
}

/** Returns the definition of a table with this mark, without the fields that the table has. Drops an empty mark. */
export function markRollback(table: ActivatedOperations, mark: Rollback): MachineDefinition {
  const { rollback: _earlier, ...definition } = table.activated;
  const { withdrawn } = mark;
  const ignoredFields = mark.ignoredFields.filter((field) => !listFields(table).includes(field));
  const isEmpty = withdrawn.length === 0 && ignoredFields.length === 0;
  return isEmpty ? definition : { ...definition, rollback: { withdrawn, ignoredFields } };
}
