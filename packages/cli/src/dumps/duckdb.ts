/** The only file that loads DuckDB, which is an optional dependency. */
import type * as DuckDb from '@duckdb/node-api';
import { getErrorMessage, onAbort, toWellFormed } from 'decoraft/internal/base';
import {
  type Cells,
  type ColumnType,
  isMissing,
  type TableDescription,
  toUniqueName,
} from 'decoraft/internal/replay';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { importFrom } from '../history/app.js';
import type { Invocation } from '../history/history-command.js';
import { getTablePath, type Manifest, readLines } from './folder.js';

/** DuckDB would take most of the computer's memory. Above this limit, it uses its temporary directory. */
const LOADING_MEMORY = '256MB';

const SQL_TYPES: Readonly<Record<ColumnType, string>> = {
  string: 'VARCHAR',
  number: 'DOUBLE',
  boolean: 'BOOLEAN',
  bigint: 'BIGNUM',
  date: 'TIMESTAMPTZ',
  bytes: 'BLOB',
  json: 'JSON',
};

export interface ResultColumn {
  readonly name: string;
  /** Whether its values are any JSON, and not texts, numbers or booleans. */
  readonly isJson: boolean;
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
    // Not a stream, which would print the first rows of a query that fails later.
    const result = await this.#connection.run(sql);
    const columns = result
      .deduplicatedColumnNames()
      .map((name, at) => ({ name, isJson: result.columnType(at).alias === 'JSON' }));
    return { columns, batches: parseJsonCells(result.yieldConvertedRows(this.#toJson), columns) };
  }

  async #loadTable(path: string, table: TableDescription): Promise<void> {
    const { showProgress, signal } = this.#invocation;
    const columns = Object.entries(table.columns);
    // SQL has no table for a single machine without fields.
    if (columns.length === 0) return;
    const names: string[] = [];
    for (const [name] of columns) names.push(toUniqueName(name || '_', names));
    const definitions = columns.map(([, type], at) => `${quote(names[at]!)} ${SQL_TYPES[type]}`);
    await this.#connection.run(`CREATE TABLE ${quote(table.name)} (${definitions.join(', ')})`);
    const appender = await this.#connection.createAppender(table.name);
    const { size: total } = await stat(path);
    const onRead = (done: number): void => showProgress({ step: 'loading', group: table.name, done, total });
    for await (const { number, text } of readLines(path, table, onRead)) {
      signal.throwIfAborted();
      try {
        const cells = JSON.parse(text) as Cells;
        for (const [name, type] of columns)
          this.#append(appender, type, Object.hasOwn(cells, name) ? cells[name] : null);
        appender.endRow();
      } catch (cause) {
        throw new Error(`cannot load ${path}:${number}: ${getErrorMessage(cause)}`, { cause });
      }
    }
    appender.closeSync();
  }

  #append(appender: DuckDb.DuckDBAppender, type: ColumnType, json: unknown): void {
    if (type === 'json' ? json === null : isMissing(json)) return appender.appendNull();
    const text = json as string;
    switch (type) {
      case 'string':
        return appender.appendVarchar(toWellFormed(text));
      case 'number':
        return appender.appendDouble(Number(json));
      case 'boolean':
        return appender.appendBoolean(json as boolean);
      case 'bigint':
        return appender.appendBigNum(BigInt(text));
      case 'date':
        return appender.appendTimestampTZ(this.#library.timestampTZValue(1_000n * BigInt(Date.parse(text))));
      case 'bytes':
        return appender.appendBlob(Buffer.from(text, 'base64'));
      case 'json':
        return appender.appendVarchar(replaceLoneSurrogates(JSON.stringify(json)));
    }
  }

  readonly #toJson: DuckDb.DuckDBValueConverter<unknown> = (value, type, convert) => {
    const {
      DuckDBBlobValue,
      DuckDBDecimalValue,
      DuckDBTimestampTZValue,
      DuckDBTimestampValue,
      JsonDuckDBValueConverter,
    } = this.#library;
    if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? Number(value) : String(value);
    if (value instanceof DuckDBDecimalValue && Math.abs(Number(value.value)) < 1e15) return value.toDouble();
    if (value instanceof DuckDBBlobValue) return Buffer.from(value.bytes).toString('base64');
    if (value instanceof DuckDBTimestampTZValue || value instanceof DuckDBTimestampValue)
      return new Date(Number(value.micros / 1_000n)).toJSON();
    return JsonDuckDBValueConverter(value, type, convert as DuckDb.DuckDBValueConverter<DuckDb.Json>);
  };
}

/** The library returns JSON as text. */
async function* parseJsonCells(
  batches: QueryResult['batches'],
  columns: readonly ResultColumn[],
): QueryResult['batches'] {
  const parse = (cell: unknown, at: number): unknown =>
    columns[at]!.isJson && typeof cell === 'string' ? JSON.parse(cell) : cell;
  for await (const rows of batches) yield rows.map((row) => row.map(parse));
}

const quote = (name: string): string => `"${name.replaceAll('"', '""')}"`;

/** DuckDB only takes valid Unicode. `JSON.stringify` escapes exactly those surrogates that have no partner. */
function replaceLoneSurrogates(json: string): string {
  return json.replaceAll(/\\(?:\\|(ud[89a-f]..))/g, (escape, surrogate) => (surrogate ? '\uFFFD' : escape));
}
