/** Reads a file of JSON Lines or CSV, and turns each of its rows into checked data for one instance. */
import { CsvError, parse } from 'csv-parse';
import {
  checkEntityKey,
  type ImportedData,
  type ImportOrigin,
  type ImportTarget,
  isPlainObject,
  parseStateTypes,
} from 'decoraft/internal/protocol';
import {
  type Cells,
  checkImportedData,
  COLUMN,
  getColumnType,
  Layout,
  readCell,
  type TableDescription,
} from 'decoraft/internal/replay';
import { pipeline } from 'node:stream';
import { UsageError } from '../command.js';
import { readLines, readText } from './folder.js';

/** No command is larger. Without a limit, one stray quote would read the rest of the file into memory. */
const MAX_CSV_ROW_BYTES = 2 ** 24;

export interface ImportFile {
  readonly path: string;
  readonly machine: string;
  /** The table or Map that receives the rows. Without it, each row has the fields of an instance. */
  readonly field: string | undefined;
  /** Set if the file is part of a dump. */
  readonly table?: TableDescription | undefined;
  /** The moment of that dump, in milliseconds since 1970. */
  readonly dumpedMs?: number | undefined;
}

export interface FileRow {
  /** The line on which the row ends, from 1. */
  readonly line: number;
  /** In CSV, each cell is a text or null. Throws for invalid JSON. */
  readonly readCells: () => Cells;
}

export interface CheckedRow {
  /** Empty for a single machine. */
  readonly key: string;
  readonly data: ImportedData;
  readonly origin: ImportOrigin | undefined;
}

/** The columns that have the keys, in place of Decoraft's own. */
export interface KeyColumns {
  readonly key?: string;
  readonly rowKey?: string;
}

const isCsv = (path: string): boolean => /\.csv$/i.test(path);

export async function* readRows(
  { path, table }: ImportFile,
  onRead: (bytes: number) => void,
): AsyncGenerator<FileRow> {
  if (isCsv(path)) yield* readCsv(path, onRead);
  else
    for await (const { number, text } of readLines(path, table, onRead))
      yield { line: number, readCells: () => parseObject(text) };
}

function parseObject(text: string): Cells {
  const json = tryParseJson(text);
  // The error of the parser would quote the line, which may have a secret.
  if (!isPlainObject(json)) throw new Error('this is not a complete JSON object; write one object per line');
  return json;
}

async function* readCsv(path: string, onRead: (bytes: number) => void): AsyncGenerator<FileRow> {
  const parser = parse({
    columns(names: string[]) {
      const invalid = names.findIndex((name, at) => !name || names.indexOf(name) < at);
      if (invalid < 0) return names;
      throw new Error(`${path}:1: column ${invalid + 1} has no name of its own; correct the header`);
    },
    info: true,
    skip_empty_lines: true,
    max_record_size: MAX_CSV_ROW_BYTES,
    cast: (text, { quoting }) => (text === '' && !quoting ? null : text),
  });
  // The loop receives all errors.
  const rows = pipeline(readText(path, onRead), parser, () => undefined) as AsyncIterable<{
    info: { lines: number };
    record: Cells;
  }>;
  try {
    for await (const { info, record } of rows) yield { line: info.lines, readCells: () => record };
  } catch (cause) {
    // The rest of the message quotes the cell, which may be a secret.
    throw cause instanceof CsvError
      ? new Error(
          `${path}:${parser.info.lines}: ${cause.message.split(':')[0]}; correct its quotes and commas`,
        )
      : cause;
  }
}

export class RowReader {
  readonly #file: ImportFile;
  readonly #target: ImportTarget;
  readonly #layout: Layout;
  readonly #keyColumn: string;
  readonly #rowColumn: string;

  /** @throws UsageError if the machine has no such table. */
  constructor(file: ImportFile, target: ImportTarget, { key = COLUMN.key, rowKey = COLUMN.row }: KeyColumns) {
    const { field, machine } = file;
    const schemas = parseStateTypes(target.state);
    const layout = field === undefined ? Layout.ofFields(schemas) : Layout.ofRows(schemas, field);
    if (!layout) throw new UsageError(`${machine} has no table or Map ${field}; name another with --into`);
    this.#file = file;
    this.#target = target;
    this.#layout = layout;
    this.#keyColumn = key;
    this.#rowColumn = rowKey;
  }

  /** Throws an error that names the column. */
  read(given: Cells): CheckedRow {
    const { field } = this.#file;
    const { hasKeys, state } = this.#target;
    const key = hasKeys ? this.#readKey(given[this.#keyColumn]) : '';
    const value = this.#layout.read(this.#selectValueCells(given));
    const owner = given[COLUMN.owner] ?? undefined;
    if (owner !== undefined && typeof owner !== 'string') throw new Error(`${COLUMN.owner}: must be a text`);
    const data: ImportedData =
      field === undefined
        ? { kind: 'fields', fields: value as Cells, owner }
        : { kind: 'rows', field, rows: [[this.#readRowKey(given), value]], owner };
    checkImportedData(state, data);
    return { key, data, origin: this.#findOrigin(given[COLUMN.key], owner) };
  }

  #findOrigin(key: unknown, owner: string | undefined): ImportOrigin | undefined {
    const { dumpedMs, table } = this.#file;
    if (!table || dumpedMs === undefined) return undefined;
    return { dumpedMs, machine: table.machine, key: typeof key === 'string' ? key : '', owner };
  }

  #readKey(cell: unknown): string {
    if (cell === undefined)
      throw new Error(`${this.#keyColumn}: is missing; name the column with the key of the entity in --key`);
    const key = typeof cell === 'number' && Number.isSafeInteger(cell) ? String(cell) : cell;
    checkEntityKey(this.#keyColumn, key);
    return key;
  }

  #readRowKey(cells: Cells): unknown {
    const column = this.#rowColumn;
    const type = this.#layout.rowKey!;
    if (cells[column] === undefined)
      throw new Error(`${column}: is missing; name the column with the key of the row in --row-key`);
    return readCell(column, this.#toJson(cells[column], type), type);
  }

  /** A column with a key is also stored, if the class has a field of its name. */
  #selectValueCells(cells: Cells): Cells {
    const { columns, rowKey } = this.#layout;
    const addressColumns = [
      COLUMN.group,
      COLUMN.owner,
      this.#target.hasKeys && this.#keyColumn,
      rowKey && this.#rowColumn,
    ];
    const own = Object.entries(cells).filter(
      ([column]) => columns.has(column) || !addressColumns.includes(column),
    );
    return Object.fromEntries(own.map(([column, cell]) => [column, this.#toJson(cell, columns.get(column))]));
  }

  /** Returns a cell of CSV as JSON Lines would have it. */
  #toJson(cell: unknown, declared: Layout['rowKey']): unknown {
    if (!isCsv(this.#file.path)) return cell;
    const type = declared ? getColumnType(declared) : 'json';
    // Spreadsheets write an empty text without quotes.
    if (typeof cell !== 'string') return type === 'string' && declared?.kinds.size === 1 ? '' : null;
    if (type === 'boolean' && /^(?:t|true|1|f|false|0)$/i.test(cell)) return /^[t1]/i.test(cell);
    // Such an integer stays a text, which a field for numbers refuses.
    const wouldBeRounded = /^-?\d{16,}$/.test(cell) && String(Number(cell)) !== cell;
    return (type === 'number' || type === 'json') && !wouldBeRounded ? tryParseJson(cell) : cell;
  }
}

/** Returns the text itself if it is not JSON. */
function tryParseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}
