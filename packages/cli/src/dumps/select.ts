/** Runs the `select` that feeds an import. DuckDB reads the files, so no format needs code or options here. */
import type * as DuckDb from '@duckdb/node-api';
import { getErrorMessage } from 'decoraft/internal/base';
import { isPlainObject } from 'decoraft/internal/protocol';
import { appendFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { Invocation } from '../history/history-command.js';
import { withConnection } from './duckdb.js';
import { readLines } from './folder.js';
import { type Decimal, parseExactJson } from './foreign-values.js';

const CSV_DIALECT = `header = true, delim = ',', quote = '"', escape = '"', comment = '', skip = 0`;

/**
 * DuckDB reads `from 'users.csv'` with these two functions. Its own versions guess, and so change data without an error:
 * `1.10` becomes 1.1, an empty text becomes NULL, `10:00` gains seconds, and a row that starts with `#` may vanish.
 */
const EXACT_READERS = `
  CREATE MACRO read_csv_auto(path) AS TABLE
    FROM read_csv(path, ${CSV_DIALECT}, allow_quoted_nulls = false, hive_partitioning = false,
      all_varchar = true, types = coalesce(getvariable(path), ['VARCHAR']));
  CREATE MACRO read_json_auto(path) AS TABLE
    FROM read_json(path, format = 'auto', hive_partitioning = false,
      columns = coalesce(getvariable(path), error(getvariable('error of ' || path))))`;

export const quoteText = (text: string): string => `'${text.replaceAll("'", "''")}'`;

/** Returns the paths of the CSV and JSON files that a query names. */
export function listFiles(query: string): readonly string[] {
  const paths = query.matchAll(/'((?:[^'\n]|'')+\.(?:csv|jsonl?|ndjson)(?:\.gz|\.zst)?)'/gi);
  return Array.from(paths, ([, path]) => path!.replaceAll("''", "'"));
}

/**
 * Returns a temporary file with the result as JSON Lines. An import reads its rows twice, and they must not differ.
 *
 * @param options With `keepsTexts`, no column of CSV becomes a number. That saves reading the file twice.
 */
export async function runSelect(
  invocation: Invocation<object>,
  query: string,
  { keepsTexts = false } = {},
): Promise<string> {
  const { createTemporaryDirectory, signal, terminal } = invocation;
  const folder = await createTemporaryDirectory();
  const path = join(folder, 'rows.jsonl');
  await withConnection(invocation, { path: join(folder, 'import.duckdb') }, async (connection, library) => {
    await connection.run(`SET file_search_path = ${quoteText(terminal.cwd)}; ${EXACT_READERS}`);
    for (const file of keepsTexts ? [] : listFiles(query)) await declareTypes(connection, file);
    // A table, because it may exceed the memory.
    await connection.run(`CREATE TABLE _rows AS\n${query}`).catch(async (thrown: unknown) => {
      throw new Error(await describeError(connection, getErrorMessage(thrown), terminal.cwd));
    });
    const result = await connection.stream('FROM _rows');
    await appendFile(path, '');
    for await (const rows of result.yieldConvertedRowObjects(createConverter(library))) {
      signal.throwIfAborted();
      await appendFile(path, rows.map((row) => `${JSON.stringify(row)}\n`).join(''));
    }
  });
  return path;
}

/** Passes the types of a file's columns to {@link EXACT_READERS}. */
async function declareTypes(connection: DuckDb.DuckDBConnection, file: string): Promise<void> {
  const findTypes = /\.csv(?:\.gz|\.zst)?$/i.test(file) ? findCsvTypes : findJsonTypes;
  const set = (name: string, value: string) =>
    connection.run(`SET VARIABLE "${name.replaceAll('"', '""')}" = ${value}`);
  try {
    await set(file, await findTypes(connection, file));
  } catch (thrown) {
    // The text need not be a file, or the query may read it with its own options.
    await set(`error of ${file}`, quoteText(getErrorMessage(thrown)));
  }
}

/** Numbers must sort and add up as numbers. A column only gets such a type if that prints each of its texts again. */
async function findCsvTypes(connection: DuckDb.DuckDBConnection, file: string): Promise<string> {
  const cell = 'COLUMNS(*)';
  const scale = `length(split_part(${cell}, '.', 2))`;
  const found = await connection.runAndReadAll(`
    SELECT CASE
      WHEN bool_and(${cell} SIMILAR TO '0|-?[1-9][0-9]{0,17}') THEN 'BIGINT'
      WHEN bool_and(${cell} SIMILAR TO '0|-?[1-9][0-9]{0,37}') THEN 'HUGEINT'
      WHEN bool_and(${cell} SIMILAR TO '-?(0|[1-9][0-9]{0,19})[.][0-9]{1,18}' AND ${cell} NOT SIMILAR TO '-[0.]+')
        AND min(${scale}) = max(${scale}) THEN 'DECIMAL(38, ' || max(${scale}) || ')'
      WHEN bool_and(${cell} SIMILAR TO '[-+.e0-9]+' AND ${cell} NOT SIMILAR TO '-?[0-9]{16,}'
        AND ${cell} = coalesce(regexp_replace(try_cast(${cell} AS DOUBLE)::VARCHAR, '[.]0$', ''), '')) THEN 'DOUBLE'
      ELSE 'VARCHAR'
    END FROM ${quoteText(file)}`);
  return `[${found
    .getRows()[0]!
    .map((type) => quoteText(type as string))
    .join()}]`;
}

/** Takes the types from all rows. An object stays JSON, because a struct would add the properties of other rows. */
async function findJsonTypes(connection: DuckDb.DuckDBConnection, file: string): Promise<string> {
  const found = await connection.runAndReadAll(
    `SELECT json_group_structure(json) FROM read_json_objects(${quoteText(file)}, format = 'auto')`,
  );
  const toType = (structure: unknown): string => {
    if (Array.isArray(structure)) return `${toType(structure[0])}[]`;
    if (structure === 'UBIGINT') return 'HUGEINT';
    return isPlainObject(structure) || structure === 'NULL' ? 'JSON' : String(structure);
  };
  const [row] = [JSON.parse(found.value(0, 0) as string) as unknown].flat();
  if (!isPlainObject(row))
    throw new Error(`${file} has no rows; write one object per line, or an array of objects`);
  const columns = Object.entries(row).map(
    ([name, structure]) => `${quoteText(name)}: '${toType(structure)}'`,
  );
  return `{${columns.join()}}`;
}

/** DuckDB's errors about CSV quote the row, which may have a secret, and suggest options that skip rows. */
async function describeError(
  connection: DuckDb.DuckDBConnection,
  message: string,
  cwd: string,
): Promise<string> {
  const unsniffed = /Error when sniffing file "(.*)"/.exec(message)?.[1];
  const file = unsniffed ?? /^ {2}file = (.*)/m.exec(message)?.[1];
  if (file === undefined || message.startsWith('Conversion Error')) return message;
  const details = unsniffed
    ? await readWithoutSniffing(connection, resolve(cwd, file)).catch(getErrorMessage)
    : message;
  const line = /CSV Error on Line: (\d+)/.exec(details ?? '')?.[1];
  return (
    `${line ? `${file}:${line}` : file}: this is not valid CSV; it must be UTF-8, close its quotes, ` +
    'have as many commas in each row as in the header, and end all lines alike, with LF or with CRLF'
  );
}

/** Throws an error with the number of the bad line. */
async function readWithoutSniffing(connection: DuckDb.DuckDBConnection, path: string): Promise<undefined> {
  for await (const header of readLines(path)) {
    const columns = header.text.split(',').map((_, at) => `c${at}: 'VARCHAR'`);
    const options = `${CSV_DIALECT}, auto_detect = false, columns = {${columns.join()}}`;
    await connection.run(`SELECT count(COLUMNS(*)) FROM read_csv(${quoteText(path)}, ${options})`);
    return;
  }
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
