/** Turns the result of a `select`, or a file of another format, into the JSON Lines that an import reads. */
import type * as DuckDb from '@duckdb/node-api';
import { appendFile } from 'node:fs/promises';
import { join } from 'pathe';
import type { Invocation } from '../history/history-command.js';
import { convertCsv, type CsvFile, type TsvQuotes } from './csv-reader.js';
import { withConnection } from './duckdb.js';
import {
  type AmbiguousFile,
  declareFiles,
  EXACT_READERS,
  getJsonOptions,
  type Scratch,
  selectJsonTexts,
} from './file-readers.js';
import { type Decimal, parseExactJson } from './foreign-values.js';
import type { ImportFile } from './import-file.js';
import { quotePath, quoteText } from './sql-types.js';
import { resolveArgument } from '../paths.js';

/** A temporary file. An import reads its rows twice, and they must not differ. */
const ROWS_FILE = 'rows.jsonl';

export interface ReaderFlags {
  readonly tsvQuotes?: TsvQuotes;
}

/** Also returns the paths of the files that DuckDB has opened for the query. */
export function runSelect(
  invocation: Invocation<ReaderFlags>,
  query: string,
): Promise<{ file: ImportFile; opened: readonly string[] }> {
  return withScratch(invocation, async (scratch) => {
    const { connection } = scratch;
    const ambiguous = await declareFiles(scratch, query);
    const seed = Math.random();
    const run = async (table: string): Promise<void> => {
      // Two runs must have the same order of rows and the same random numbers. The transaction fixes the time.
      if (ambiguous.length > 0) await connection.run(`SET threads = 1; SELECT setseed(${seed})`);
      await connection.run(`CREATE TABLE ${table} AS\n${query}`);
    };
    // The text of a query does not tell its files: it may have patterns, or compute a path.
    await connection.run("CALL enable_logging('FileSystem', storage = 'memory'); BEGIN");
    await run('_rows');
    const log = await connection.runAndReadAll(
      "SELECT DISTINCT path FROM duckdb_logs_parsed('FileSystem') ORDER BY path",
    );
    const opened = log.getRows().map(([file]) => resolveArgument('.', file as string));
    if (ambiguous.length > 0) await checkAmbiguity(connection, ambiguous, run);
    await connection.run('COMMIT');
    const { names, path } = await writeRows(scratch, JSON.stringify);
    return {
      file: { path, name: '--sql', label: 'row ', format: 'select', header: { place: '--sql', names } },
      opened,
    };
  });
}

/** No value of CSV or JSON passes through a type of SQL. */
export function convertFile(
  invocation: Invocation<ReaderFlags>,
  file: CsvFile,
  format: 'csv' | 'json' | 'parquet',
): Promise<ImportFile> {
  return withScratch(invocation, async (scratch) => {
    const { connection, folder } = scratch;
    if (format === 'csv') {
      const path = join(folder, ROWS_FILE);
      return {
        path,
        name: file.label,
        label: `${file.label}:`,
        format,
        header: await convertCsv(scratch, file, path),
      };
    }
    const label = `${file.label}, row `;
    if (format === 'json') {
      const texts = selectJsonTexts(quotePath(file.path), await getJsonOptions(file.path));
      await connection.run(`CREATE TABLE _rows AS ${texts}`);
      const { path } = await writeRows(scratch, ({ json }) => String(json).replaceAll(/[\r\n]/g, ' '));
      return { path, name: file.label, label, format };
    }
    await connection.run(`CREATE TABLE _rows AS FROM parquet_scan(${quotePath(file.path)})`);
    const { names, path } = await writeRows(scratch, JSON.stringify);
    return { path, name: file.label, label, format: 'select', header: { place: file.label, names } };
  });
}

async function withScratch<Result>(
  invocation: Invocation<ReaderFlags>,
  work: (scratch: Scratch) => Promise<Result>,
): Promise<Result> {
  const { createTemporaryDirectory, options, signal, terminal } = invocation;
  const folder = await createTemporaryDirectory();
  return withConnection(invocation, { path: join(folder, 'import.duckdb') }, async (connection, library) => {
    await connection.run(`SET file_search_path = ${quoteText(terminal.cwd)}; ${EXACT_READERS}`);
    return work({ connection, library, folder, cwd: terminal.cwd, signal, tsvQuotes: options.tsvQuotes });
  });
}

/** Writes `_rows` to a file. That is a table, because it may exceed the memory. */
async function writeRows(
  { connection, folder, library, signal }: Scratch,
  toLine: (row: Record<string, unknown>) => string,
): Promise<{ path: string; names: readonly string[] }> {
  const path = join(folder, ROWS_FILE);
  const result = await connection.stream('FROM _rows');
  const names = result.columnNames();
  // The library's own conversion takes the types of the vectors, which do not tell JSON from other texts.
  const types = result.columnTypes();
  const convert = createConverter(library);
  const toCells = (row: readonly DuckDb.DuckDBValue[]) =>
    Object.fromEntries(row.map((value, at) => [names[at]!, convert(value, types[at]!, convert)]));
  await appendFile(path, '');
  for await (const rows of result.yieldRows()) {
    signal.throwIfAborted();
    await appendFile(path, rows.map((row) => `${toLine(toCells(row))}\n`).join(''));
  }
  return { path, names };
}

/** `1.10` may be a price or a version. Refuses a query whose answer depends on that, as that of `max` does. */
async function checkAmbiguity(
  connection: DuckDb.DuckDBConnection,
  files: readonly AmbiguousFile[],
  run: (table: string) => Promise<void>,
): Promise<void> {
  async function hasSameAnswer(): Promise<boolean> {
    for (const file of files) await file.declareNumbers();
    await run('_numbers');
    await connection.run('CREATE TABLE _texts AS FROM _numbers LIMIT 0; INSERT INTO _texts FROM _rows');
    const differences = await connection.runAndReadAll(
      '(FROM _texts EXCEPT ALL FROM _numbers) UNION ALL (FROM _numbers EXCEPT ALL FROM _texts) LIMIT 1',
    );
    return differences.currentRowCount === 0;
  }
  if (await hasSameAnswer().catch(() => false)) return;
  const places = files.map(({ columns, file }) => `${columns.join(', ')} in ${file}`).join(' and ');
  const { columns, file } = files[0]!;
  throw new Error(
    `the result depends on whether the values of ${places} are numbers or texts; cast numbers, as in ${columns[0]!}::double, ` +
      `or select from csv_texts(${quoteText(file)})`,
  );
}

/** The values become the input of `adaptValue`. A time without a zone stays a text, which that refuses for a Date. */
function createConverter(library: typeof DuckDb): DuckDb.DuckDBValueConverter<unknown> {
  const { DuckDBTypeId } = library;
  return (value, type, convert) => {
    if (value === null) return null;
    if (type.alias === 'JSON') return parseExactJson(value as string) ?? JSON.parse(value as string);
    if (typeof value === 'bigint' && Number.isSafeInteger(Number(value))) return Number(value);
    if (typeof value === 'bigint' || value instanceof library.DuckDBDecimalValue)
      return { $decimal: String(value) } satisfies Decimal;
    if (typeof value === 'number')
      return type.typeId === DuckDBTypeId.FLOAT ? fromFloat(value) : fromDouble(value);
    if (value instanceof library.DuckDBBlobValue)
      return { $bytes: Buffer.from(value.bytes).toString('base64') };
    if (value instanceof library.DuckDBTimestampTZValue) {
      const ms = value.micros / 1_000n - (value.micros % 1_000n < 0n ? 1n : 0n);
      return { $date: new Date(Number(ms)).toJSON() ?? String(value) };
    }
    if (value instanceof library.DuckDBMapValue && type.typeId === DuckDBTypeId.MAP) {
      const entries = value.entries.map((entry) => [
        convert(entry.key, type.keyType, convert),
        convert(entry.value, type.valueType, convert),
      ]);
      return { $map: entries };
    }
    return library.JsonDuckDBValueConverter(value, type, convert as DuckDb.DuckDBValueConverter<DuckDb.Json>);
  };
}

/** The tag keeps a number with many digits, which may be rounded, out of a bigint or a text. */
function fromDouble(value: number): unknown {
  if (Object.is(value, -0)) return { $number: '-0' };
  if (!Number.isFinite(value)) return { $number: String(value) };
  if (Number.isSafeInteger(value)) return value;
  const isShortFraction = !Number.isInteger(value) && Number(value.toPrecision(15)) === value;
  return isShortFraction ? ({ $decimal: String(value) } satisfies Decimal) : { $number: value };
}

/** Takes the shortest digits of a 32-bit number: 0.1, not 0.10000000149011612. */
function fromFloat(value: number): unknown {
  const candidates = [6, 7, 8, 9].map((digits) => Number(value.toPrecision(digits)));
  return fromDouble(candidates.find((each) => Object.is(Math.fround(each), value)) ?? value);
}
