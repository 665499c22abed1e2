/** Runs the `select` that feeds an import. DuckDB reads the files, so no format needs code or options here. */
import type * as DuckDb from '@duckdb/node-api';
import { getErrorMessage } from 'decoraft/internal/base';
import { appendFile } from 'node:fs/promises';
import { join } from 'pathe';
import type { Invocation } from '../history/history-command.js';
import { withConnection } from './duckdb.js';
import {
  type AmbiguousFile,
  declareTypes,
  describeError,
  EXACT_READERS,
  quoteText,
  selectCsvTexts,
  selectJsonTexts,
} from './file-readers.js';
import { type Decimal, parseExactJson } from './foreign-values.js';
import { resolveArgument } from '../paths.js';

/** Returns the path of the result as JSON Lines, and the paths of all files that the query has opened. */
export async function runSelect(
  invocation: Invocation<object>,
  query: string,
): Promise<{ path: string; opened: readonly string[] }> {
  let opened: readonly string[] = [];
  const path = await writeRows(invocation, JSON.stringify, async (connection) => {
    const ambiguous = await declareTypes(connection, query);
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
    opened = log.getRows().map(([file]) => resolveArgument('.', file as string));
    if (ambiguous.length > 0) await checkAmbiguity(connection, ambiguous, run);
    await connection.run('COMMIT');
  });
  return { path, opened };
}

/** Returns the path of a file's rows as JSON Lines. No value of CSV or JSON passes through a type of SQL. */
export function convertFile(
  invocation: Invocation<object>,
  path: string,
  extension: string,
): Promise<string> {
  // DuckDB would take these characters for a pattern.
  const file = path.replaceAll(/[*?[]/g, '[$&]');
  const write = (query: string, toLine: ToLine = JSON.stringify) =>
    writeRows(invocation, toLine, (connection) => connection.run(`CREATE TABLE _rows AS ${query}`));
  if (extension === '.json')
    return write(selectJsonTexts(file), ({ json }) => String(json).replaceAll('\n', ' '));
  return write(extension === '.csv' ? selectCsvTexts(file) : `FROM ${quoteText(file)}`);
}

type ToLine = (row: Record<string, unknown>) => string;

/**
 * Returns a temporary file. An import reads its rows twice, and they must not differ.
 *
 * @param createRows Creates `_rows`. That is a table, because it may exceed the memory.
 */
async function writeRows(
  invocation: Invocation<object>,
  toLine: ToLine,
  createRows: (connection: DuckDb.DuckDBConnection) => Promise<unknown>,
): Promise<string> {
  const { createTemporaryDirectory, signal, terminal } = invocation;
  const folder = await createTemporaryDirectory();
  const path = join(folder, 'rows.jsonl');
  await withConnection(invocation, { path: join(folder, 'import.duckdb') }, async (connection, library) => {
    await connection.run(`SET file_search_path = ${quoteText(terminal.cwd)}; ${EXACT_READERS}`);
    await createRows(connection).catch(async (thrown: unknown) => {
      // A failed transaction, if there is one, would refuse the queries that describe the error.
      await connection.run('ROLLBACK').catch(() => undefined);
      throw new Error(await describeError(connection, getErrorMessage(thrown), terminal.cwd));
    });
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
  });
  return path;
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
      `or read texts with read_csv(${quoteText(file)}, comment = '', all_varchar = true, allow_quoted_nulls = false)`,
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
