/** The only file that loads DuckDB, which is an optional dependency. */
import type * as DuckDb from '@duckdb/node-api';
import { getErrorMessage, onAbort } from 'decoraft/internal/base';
import { stat } from 'node:fs/promises';
import { type Cells, type TableDescription, toUniqueName } from 'decoraft/internal/features/dump';
import { join } from 'pathe';
import { importFrom } from '../history/app.js';
import type { Invocation } from '../history/history-command.js';
import { getTablePath, type Manifest, readLines } from './folder.js';
import { TEXT_OR_NUMBER } from './foreign-values.js';
import { createShapes, formatFields, getCell, quote } from './sql-types.js';

/** DuckDB would take most of the computer's memory. Above this limit, it uses its temporary directory. */
const LOADING_MEMORY = '256MB';
/** Rows are appended together, until they fill a vector of DuckDB or their JSON has this length. */
const CHUNK_ROWS = 2_048;
const CHUNK_LENGTH = 2 ** 22;
const NUMBER_TYPE = /^(?:[A-Z]+INT|U?INTEGER|BIGNUM|DECIMAL\(.*\)|DOUBLE|FLOAT)$/;

export interface ResultColumn {
  readonly name: string;
  /** Whether its values are any JSON, and not texts, numbers or booleans. */
  readonly isJson: boolean;
  /** Whether its values are numbers, although some may be spelled as texts. */
  readonly isNumber: boolean;
}

export interface QueryResult {
  readonly columns: readonly ResultColumn[];
  /** The values have the forms that an import reads. */
  readonly batches: AsyncIterable<readonly (readonly unknown[])[]>;
}

interface DatabaseFile {
  readonly path: string;
  readonly isReadOnly?: boolean;
}

/** Opens the database of a dump for the duration of `work`. */
export function withDatabase<Result>(
  invocation: Invocation<object>,
  file: DatabaseFile,
  work: (database: Database) => Promise<Result>,
): Promise<Result> {
  return withConnection(invocation, file, (connection, library) =>
    work(new Database(library, connection, invocation)),
  );
}

/** Opens any database file for the duration of `work`. */
export async function withConnection<Result>(
  invocation: Invocation<object>,
  { isReadOnly = false, path }: DatabaseFile,
  work: (connection: DuckDb.DuckDBConnection, library: typeof DuckDb) => Promise<Result>,
): Promise<Result> {
  const { createTemporaryDirectory, signal, terminal } = invocation;
  // With npx, this package may be installed outside of the project.
  const library = (await import('@duckdb/node-api').catch(() =>
    importFrom(join(terminal.cwd, 'package.json'), '@duckdb/node-api'),
  )) as typeof DuckDb;
  const instance = await library.DuckDBInstance.create(path, {
    access_mode: isReadOnly ? 'READ_ONLY' : 'READ_WRITE',
    autoinstall_known_extensions: 'false',
    temp_directory: await createTemporaryDirectory(),
  });
  const connection = await instance.connect();
  const stopListening = onAbort(signal, () => connection.interrupt());
  try {
    await connection.run("SET TimeZone = 'UTC'");
    return await work(connection, library);
  } finally {
    stopListening();
    connection.closeSync();
    instance.closeSync();
  }
}

export class Database {
  readonly #library: typeof DuckDb;
  readonly #connection: DuckDb.DuckDBConnection;
  readonly #invocation: Invocation<object>;

  constructor(library: typeof DuckDb, connection: DuckDb.DuckDBConnection, invocation: Invocation<object>) {
    this.#library = library;
    this.#connection = connection;
    this.#invocation = invocation;
  }

  /** Copies the tables of a folder into the file. */
  async load(folder: string, manifest: Manifest): Promise<void> {
    const connection = this.#connection;
    await connection.run(`SET memory_limit = '${LOADING_MEMORY}'`);
    for (const table of manifest.tables) await this.#loadTable(getTablePath(folder, table.name), table);
    await connection.run('CREATE TABLE _dump AS SELECT $1::JSON AS manifest', [JSON.stringify(manifest)]);
    await connection.run('CHECKPOINT; RESET memory_limit');
  }

  async readManifest(): Promise<Manifest> {
    const reader = await this.#connection.runAndReadAll('SELECT manifest FROM _dump');
    return JSON.parse(reader.value(0, 0) as string) as Manifest;
  }

  async query(sql: string): Promise<QueryResult> {
    // As in PostgreSQL.
    await this.#connection.run("SET default_null_order = 'NULLS_LAST_ON_ASC_FIRST_ON_DESC'");
    // Not a stream, which would print the first rows of a query that fails later.
    const result = await this.#connection.run(sql);
    const columns = result.deduplicatedColumnNames().map((name, at) => {
      const type = result.columnType(at);
      const isJson = type.alias === 'JSON' || type.typeId === this.#library.DuckDBTypeId.UNION;
      return { name, isJson, isNumber: NUMBER_TYPE.test(String(type)) };
    });
    return { columns, batches: this.#convertRows(result) };
  }

  /** The library's own conversion takes the types of the vectors, which do not tell JSON from other texts. */
  async *#convertRows(result: DuckDb.DuckDBResult): QueryResult['batches'] {
    const types = result.columnTypes();
    for await (const rows of result.yieldRows())
      yield rows.map((row) => row.map((value, at) => this.#toJson(value, types[at]!, this.#toJson)));
  }

  async #loadTable(path: string, table: TableDescription): Promise<void> {
    const shapes = createShapes(table);
    // SQL has no table for a single machine without fields.
    if (shapes.size === 0) return;
    await this.#readRows(path, table, 0, (cells) => {
      for (const [name, shape] of shapes) shape.note(getCell(cells, name));
    });
    const columns = Array.from(shapes, ([name, shape]) => ({ name, type: shape.toSqlType(this.#library) }));
    const names: string[] = [];
    for (const { name } of columns) names.push(toUniqueName(name || '_', names));
    const fields = formatFields(columns.map(({ type }, at) => [names[at]!, type]));
    await this.#connection.run(`CREATE TABLE ${quote(table.name)} (${fields})`);
    const appender = await this.#connection.createAppender(table.name);
    const rows: DuckDb.DuckDBValue[][] = [];
    let length = 0;
    const flush = (): void => {
      const chunk = this.#library.DuckDBDataChunk.create(columns.map(({ type }) => type.input));
      chunk.setRows(rows.splice(0));
      appender.appendDataChunk(chunk);
      // Frees its memory before the next garbage collection.
      chunk.reset();
      length = 0;
    };
    await this.#readRows(path, table, 1, (cells, line) => {
      rows.push(columns.map(({ name, type }) => type.convert(getCell(cells, name))));
      length += line.length;
      if (rows.length === CHUNK_ROWS || length > CHUNK_LENGTH) flush();
    });
    if (rows.length > 0) flush();
    appender.closeSync();
  }

  async #readRows(
    path: string,
    table: TableDescription,
    pass: 0 | 1,
    onRow: (cells: Cells, line: string) => void,
  ): Promise<void> {
    const { showProgress, signal } = this.#invocation;
    const { size } = await stat(path);
    const onRead = (bytes: number): void =>
      showProgress({ step: 'loading', group: table.name, done: pass * size + bytes, total: 2 * size });
    for await (const lines of readLines(path, table, onRead)) {
      signal.throwIfAborted();
      for (const { number, text } of lines) {
        try {
          onRow(JSON.parse(text) as Cells, text);
        } catch (cause) {
          throw new Error(`cannot load ${path}:${number}: ${getErrorMessage(cause)}`, { cause });
        }
      }
    }
  }

  readonly #toJson: DuckDb.DuckDBValueConverter<unknown> = (value, type, convert) => {
    const library = this.#library;
    if (typeof value === 'string' && type.alias === 'JSON')
      return JSON.parse(value.replaceAll(TEXT_OR_NUMBER, keepDigits));
    if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? Number(value) : String(value);
    if (value instanceof library.DuckDBDecimalValue && Math.abs(Number(value.value)) < 1e15)
      return value.toDouble();
    if (value instanceof library.DuckDBBlobValue) return Buffer.from(value.bytes).toString('base64');
    if (value instanceof library.DuckDBIntervalValue) return String(value);
    if (value instanceof library.DuckDBTimestampTZValue || value instanceof library.DuckDBTimestampValue)
      return new Date(Number(value.micros / 1_000n)).toJSON() ?? String(value);
    if (value instanceof library.DuckDBMapValue) {
      const { keyType, valueType } = type as DuckDb.DuckDBMapType;
      return value.entries.map((entry) => [
        convert(entry.key, keyType, convert),
        convert(entry.value, valueType, convert),
      ]);
    }
    if (value instanceof library.DuckDBUnionValue) {
      const memberType = (type as DuckDb.DuckDBUnionType).memberTypeForTag(value.tag);
      return addTag(value, convert(value.value, memberType, convert));
    }
    return library.JsonDuckDBValueConverter(value, type, convert as DuckDb.DuckDBValueConverter<DuckDb.Json>);
  };
}

/** Tags the member of a union as a dump does, if its JSON would pass for another type. */
function addTag({ tag, value }: DuckDb.DuckDBUnionValue, json: unknown): unknown {
  if (typeof json === tag) return json;
  return typeof value === 'bigint' ? { $bigint: String(value) } : { [`$${tag}`]: json };
}

/** Turns an integer into a text if a number would print other digits. A query may put a bigint into JSON. */
function keepDigits(token: string): string {
  return /^-?\d{16,}$/.test(token) && String(Number(token)) !== token ? `"${token}"` : token;
}
