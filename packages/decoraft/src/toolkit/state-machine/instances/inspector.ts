import { declaresSecret, findFieldType } from '../../protocol/index.js';
import { isEvent } from '../api/event.js';
import { isState } from '../fields/machine-state.js';
import { getTable } from '../fields/table-fields.js';
import type { OpenTables, TableOpener } from './open-tables.js';
import type { InstanceKeys, Instances } from './instances.js';
import type { RegisteredMachine } from '../machines/registration.js';

export type InspectedTable = ReturnType<OpenTables['get']>;

/** Shows the state of a machine to an operator. Valid until the next entry is applied. */
export interface StateInspector {
  readonly name: string;
  readonly className: string;
  /** `undefined` for a single machine. */
  readonly entities: InstanceKeys | undefined;
  /** Returns the fields themselves, which must not be changed; `undefined` for an unknown entity. */
  readonly readFields: (
    key: string | undefined,
    awake?: RegisteredMachine,
  ) => Readonly<Record<string, unknown>> | undefined;
  /** Returns the other fields, by name. With `awake`, both functions use that instance, and so are safe within a call. */
  readonly readTables: (
    key: string | undefined,
    awake?: RegisteredMachine,
  ) => ReadonlyMap<string, InspectedTable>;
  /** Returns the indexes by which an operator may sort and filter a table. */
  readonly listTableIndexes: (table: string) => readonly string[];
}

export function createInspector(
  machine: RegisteredMachine,
  instances: Instances,
  tables: TableOpener,
): StateInspector {
  return {
    name: machine.name,
    className: machine.table.machine,
    entities: instances.keys,
    readTables(key, awake) {
      const open = tables.open(awake ?? instances.read(key));
      return new Map(machine.tables.map((name) => [name, open!.get(name)]));
    },
    listTableIndexes(table) {
      const type = machine.table.state && findFieldType(machine.table.state, table);
      // An index may reveal a secret for its key. A filter would then disclose the text letter by letter.
      if (type && declaresSecret([type.schema], type.types)) return [];
      return Object.keys(getTable(machine.instance, table).indexes);
    },
    readFields(key, awake) {
      const exists = awake ? instances.keys?.visit(key!).exists : instances.keys?.exists(key);
      if (exists === false) return undefined;
      const { instance } = awake ?? instances.read(key);
      const fields = Object.entries(instance).filter(
        ([name, value]) => isState(machine, name) && !isEvent(value),
      );
      return Object.fromEntries(fields);
    },
  };
}
