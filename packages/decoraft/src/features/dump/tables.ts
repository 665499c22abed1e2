/** The tables of a dump: their names, their columns, and the lines that wait to be written. */
import { DecoraftError } from '../../toolkit/base/index.js';
import { DEFAULT_GROUP, type StateTypes } from '../../toolkit/protocol/index.js';
import { toSqlName } from '../backup/index.js';
import { type Cells, COLUMN, type ColumnType, getColumnType, type Layout } from './layout.js';
import { findTag, type JsonWriter } from './values.js';

/** The origin of the rows of a table. */
export interface TableSource {
  /** The registered name. Decoraft's own tables have names that begin with an underscore. */
  readonly machine: string;
  /** Set for the rows of a table or the entries of a Map. */
  readonly field?: string | undefined;
  /** The class that has written the rows. A dump of 1.0.0-rc.3 lacks these three. */
  readonly className?: string | undefined;
  readonly version?: number | undefined;
  readonly state?: StateTypes | undefined;
  /** Set for a `GroupTable`. Old dumps lack it. */
  readonly rowType?: string | undefined;
  /** The reason why an import cannot store this table. Old dumps also set it for collections and messages. */
  readonly importObstacle?: string | undefined;
}

export interface TableDescription extends TableSource {
  /** Names its file, and its table in SQL. Has only letters, digits and underscores. */
  readonly name: string;
  readonly columns: Readonly<Record<string, ColumnType>>;
  readonly rowCount: number;
  /** Whether JSON has turned one changeable object into several. A dump of 1.0.0-rc.6 lacks it. */
  readonly hasSharedObjects?: boolean;
}

/** Says where a value is stored. */
export interface RowAddress {
  readonly group: string;
  readonly key?: string | undefined;
  readonly row?: unknown;
  readonly owner?: string | undefined;
}

export class DumpTable {
  readonly name: string;
  readonly source: TableSource;
  hasMaskedSecrets = false;
  hasCopiedObjects = false;
  readonly #layout: Layout;
  /** Grows when a row has a further column of Decoraft. */
  readonly #columns = new Map<string, ColumnType>();
  #rowCount = 0;
  #unwritten = '';

  constructor(name: string, source: TableSource, layout: Layout, hasKeys: boolean) {
    this.name = name;
    this.source = source;
    this.#layout = layout;
    if (hasKeys) this.#columns.set(COLUMN.key, 'string');
    if (layout.rowKey) this.#columns.set(COLUMN.row, getColumnType(layout.rowKey));
    for (const [column, type] of layout.columns) this.#columns.set(column, getColumnType(type));
  }

  get description(): TableDescription {
    return {
      name: this.name,
      ...this.source,
      columns: Object.fromEntries(this.#columns),
      rowCount: this.#rowCount,
      hasSharedObjects: this.hasCopiedObjects,
    };
  }

  get unwrittenLength(): number {
    return this.#unwritten.length;
  }

  add({ group, key, owner, row }: RowAddress, value: unknown, writer: JsonWriter): void {
    const { rowKey } = this.#layout;
    const cells: Cells = {};
    if (group !== DEFAULT_GROUP) cells[COLUMN.group] = group;
    if (key !== undefined) cells[COLUMN.key] = key;
    if (rowKey) cells[COLUMN.row] = writer.write(row, rowKey);
    if (owner !== undefined) cells[COLUMN.owner] = owner;
    this.#layout.write(value, writer, cells);
    for (const column in cells) this.#fitColumn(column, cells[column]);
    this.hasMaskedSecrets ||= writer.hasMaskedSecrets;
    this.hasCopiedObjects ||= writer.hasCopiedObjects;
    this.#unwritten += `${JSON.stringify(cells)}\n`;
    this.#rowCount += 1;
  }

  takeLines(): string {
    const lines = this.#unwritten;
    this.#unwritten = '';
    return lines;
  }

  /** A cast can store a value against its type. Its column then becomes JSON, which holds anything. */
  #fitColumn(column: string, json: unknown): void {
    const known = this.#columns.get(column);
    const type = known ?? (column === COLUMN.value ? 'json' : 'string');
    const fits =
      type === 'json' ||
      isMissing(json) ||
      typeof json === type ||
      (typeof json === 'string' && type !== 'boolean');
    if (!known || !fits) this.#columns.set(column, fits ? type : 'json');
  }
}

/** Whether a cell has no value for SQL. */
export function isMissing(json: unknown): boolean {
  if (typeof json !== 'object' || json === null) return json === null || json === undefined;
  return findTag(json) !== undefined && Object.values(json)[0] === null;
}

export interface TableRequest extends TableSource {
  readonly hasKeys: boolean;
  readonly layout: Layout;
}

/** Machines of the same name and class share their tables, in all groups and parts. */
export class DumpTables {
  readonly #tables = new Map<string, { readonly table: DumpTable; readonly types: string }>();

  get all(): readonly DumpTable[] {
    return Array.from(this.#tables.values(), ({ table }) => table);
  }

  /** @throws DecoraftError `Unavailable` if another group has another version or other types. */
  open({ hasKeys, layout, ...source }: TableRequest): DumpTable {
    const id = JSON.stringify([source.machine, source.field, source.className]);
    const types = JSON.stringify([source.version, source.state]);
    const known = this.#tables.get(id) ?? {
      table: new DumpTable(this.#chooseName(source), source, layout, hasKeys),
      types,
    };
    this.#tables.set(id, known);
    if (known.types === types) return known.table;
    const problem = `the groups run releases of ${source.machine} with different fields or versions`;
    throw new DecoraftError('Unavailable', `${problem}; retry after their upgrade, or choose another moment`);
  }

  #chooseName({ field, machine }: TableSource): string {
    const wanted = toSqlName(field === undefined ? machine : `${machine}_${field}`);
    return toUniqueName(
      wanted,
      this.all.map(({ name }) => name),
    );
  }
}

/** Appends a number if the name is taken. SQL and some file systems ignore the case. */
export function toUniqueName(wanted: string, taken: readonly string[]): string {
  const lowerCase = new Set(taken.map((name) => name.toLowerCase()));
  let name = wanted;
  for (let number = 2; lowerCase.has(name.toLowerCase()); number++) name = `${wanted}_${number}`;
  return name;
}
