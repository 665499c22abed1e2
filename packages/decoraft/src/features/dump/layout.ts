/** The columns of a table in a dump. A line of its file is a JSON object, with one *cell* for each column. */
import { DecoraftError, getErrorMessageWithoutCode } from '../../toolkit/base/index.js';
import {
  findRowsSchema,
  findTableSchema,
  isPlainObject,
  type StateSchemas,
} from '../../toolkit/protocol/index.js';
import { DeclaredType, type JsonWriter, readJson, UNDECLARED } from './values.js';

/** The columns that Decoraft adds. */
export const COLUMN = {
  /** Missing for the group `main`. */
  group: '_group',
  /** The key of the entity. */
  key: '_key',
  /** The key of a row, or of an entry of a Map. */
  row: '_row',
  /** See `StateMachine.declareOwner`. */
  owner: '_owner',
  /** A value that has no properties to spread over columns. Otherwise, the properties that its type does not declare. */
  value: '_value',
} as const;

/** A property with such a name gets a further underscore. */
const RESERVED_NAME = /^_+(?:group|key|row|owner|value|_proto__)$/;

const SCALAR_TYPES = ['string', 'number', 'boolean', 'bigint', 'date', 'bytes'] as const;

export type ColumnType = (typeof SCALAR_TYPES)[number] | 'json';

export type Cells = Record<string, unknown>;

/** Turns a cell into a value. */
export type ReadValue = (cell: unknown, type: DeclaredType) => unknown;

export function getColumnType({ kinds }: DeclaredType): ColumnType {
  const [kind, other] = [...kinds].filter((each) => each !== 'null' && each !== 'undefined');
  if (other !== undefined) return 'json';
  return kind === 'secret' ? 'string' : (SCALAR_TYPES.find((type) => type === kind) ?? 'json');
}

/** Spreads values of one type over columns, and collects them again. */
export class Layout {
  /** The columns of the value, by name. */
  readonly columns: ReadonlyMap<string, DeclaredType>;
  /** The type of {@link COLUMN.row}; `undefined` for the fields of instances. */
  readonly rowKey: DeclaredType | undefined;

  /** Leaves out the tables, and the fields in `omitted`. */
  static ofFields({ fields, types }: StateSchemas, omitted: readonly string[] = []): Layout {
    const properties = [...fields]
      .filter(([name, schema]) => !findTableSchema(schema) && !omitted.includes(name))
      .map(([name, schema]) => ({ name, schema, optional: false }));
    return new Layout(new DeclaredType([{ kind: 'object', properties }], types));
  }

  /** Returns `undefined` unless the field is a table or a Map. */
  static ofRows(schemas: StateSchemas, field: string): Layout | undefined {
    const schema = findRowsSchema(schemas, field);
    const rows = schema && new DeclaredType([schema], schemas.types);
    return rows && new Layout(rows.ofEntries('value'), rows.ofEntries('key'));
  }

  constructor(type: DeclaredType, rowKey?: DeclaredType) {
    const objects = type.options.flatMap((option) =>
      option.kind === 'object' && !option.indexes ? option : [],
    );
    const names = objects.flatMap(({ properties }) => properties.map(({ name }) => name));
    const isSpread = objects.length === type.options.length;
    this.columns = new Map(
      isSpread ? names.map((name) => [toColumnName(name), type.ofProperty(name)]) : [[COLUMN.value, type]],
    );
    this.rowKey = rowKey;
  }

  /** Adds the cells of a value. */
  write(value: unknown, writer: JsonWriter, cells: Cells): void {
    const whole = this.columns.get(COLUMN.value);
    if (whole || !isPlainObject(value)) {
      cells[COLUMN.value] = writer.write(value, whole ?? UNDECLARED);
      return;
    }
    writer.noteObject(value);
    const undeclared: [string, unknown][] = [];
    for (const name of Object.keys(value)) {
      const part = value[name];
      const column = toColumnName(name);
      const type = this.columns.get(column);
      if (type) cells[column] = writer.write(part, type);
      else undeclared.push([name, part]);
    }
    if (undeclared.length > 0) cells[COLUMN.value] = writer.write(Object.fromEntries(undeclared), UNDECLARED);
  }

  /**
   * Reverses {@link write}.
   *
   * @param ignored The columns that may be there although the value lacks them, such as its key.
   * @throws DecoraftError `InvalidArgument`, which names the column.
   */
  read(cells: Cells, ignored: readonly string[], readValue: ReadValue = readJson): unknown {
    let properties: Cells = {};
    for (const column of Object.keys(cells)) {
      const type = this.columns.get(column);
      if (column === COLUMN.value || (!type && ignored.includes(column))) continue;
      const value = readCell(cells, column, type ?? this.#refuseColumn(column), readValue);
      // An assignment to `__proto__` would replace the prototype.
      if (isReserved(column)) properties = { ...properties, [column.slice(1)]: value };
      else properties[column] = value;
    }
    const whole = this.columns.get(COLUMN.value);
    const other = Object.hasOwn(cells, COLUMN.value)
      ? readCell(cells, COLUMN.value, whole ?? UNDECLARED, readValue)
      : readJson(null, whole ?? UNDECLARED);
    if (whole) return other;
    if (other === null) return properties;
    return isPlainObject(other) ? { ...properties, ...other } : this.#refuseColumn(COLUMN.value);
  }

  #refuseColumn(column: string): never {
    const known = [...this.columns.keys()].join(', ');
    throw new DecoraftError(
      'InvalidArgument',
      `${column}: there is no such field; remove it, or rename it to one of ${known}`,
    );
  }
}

export function readCell(cells: Cells, column: string, type: DeclaredType, readValue: ReadValue): unknown {
  try {
    return readValue(cells[column], type);
  } catch (cause) {
    throw new DecoraftError('InvalidArgument', `${column}: ${getErrorMessageWithoutCode(cause)}`, { cause });
  }
}

const isReserved = (name: string): boolean => name[0] === '_' && RESERVED_NAME.test(name);

const toColumnName = (property: string): string => (isReserved(property) ? `_${property}` : property);
