/** Makes DuckDB read CSV and JSON files without changing a value. */
import type * as DuckDb from '@duckdb/node-api';
import { getErrorMessage } from 'decoraft/internal/base';
import { isPlainObject } from 'decoraft/internal/protocol';
import { readLines } from './folder.js';
import { listInexactNumbers, parseExactJson } from './foreign-values.js';
import { resolveArgument } from '../paths.js';

const CSV_DIALECT = `header = true, delim = ',', quote = '"', escape = '"', comment = '', skip = 0`;

/**
 * DuckDB reads `from 'users.csv'` with these two functions. Its own versions guess, and so change data without an error:
 * `1.10` becomes 1.1, an empty text becomes NULL, `10:00` gains seconds, and a row that starts with `#` may vanish.
 */
export const EXACT_READERS = `
  CREATE MACRO declared_types(path) AS coalesce(getvariable(path),
    error(coalesce(getvariable('error of ' || path), 'write the path ' || path || ' in single quotes')));
  CREATE MACRO read_csv_as(path, column_types) AS TABLE
    FROM read_csv(path, ${CSV_DIALECT}, allow_quoted_nulls = false, hive_partitioning = false,
      all_varchar = true, types = column_types);
  CREATE MACRO read_csv_auto(path) AS TABLE FROM read_csv_as(path, declared_types(path));
  CREATE MACRO read_json_auto(path) AS TABLE
    FROM read_json(path, format = 'auto', hive_partitioning = false, columns = declared_types(path))`;

/** A CSV file with numbers that stay texts, because no type of SQL keeps their spelling, such as `9.50` and `10.5`. */
export interface AmbiguousFile {
  readonly file: string;
  readonly columns: readonly string[];
  /** Makes later queries read these columns as numbers. */
  declareNumbers(): Promise<void>;
}

export const quoteText = (text: string): string => `'${text.replaceAll("'", "''")}'`;

export const selectCsvTexts = (file: string): string => `FROM read_csv_as(${quoteText(file)}, ['VARCHAR'])`;

/** The column `json` has each row as the file spells it. */
export const selectJsonTexts = (file: string): string =>
  `SELECT json::VARCHAR AS json FROM read_json_objects(${quoteText(file)}, format = 'auto')`;

/** Passes the types of the files that a query names to {@link EXACT_READERS}. */
export async function declareTypes(
  connection: DuckDb.DuckDBConnection,
  query: string,
): Promise<readonly AmbiguousFile[]> {
  const set = async (name: string, value: string): Promise<void> =>
    void (await connection.run(`SET VARIABLE "${name.replaceAll('"', '""')}" = ${value}`));
  const ambiguous: AmbiguousFile[] = [];
  for (const file of listFiles(query))
    try {
      if (!/\.csv(?:\.gz|\.zst)?$/i.test(file)) {
        await set(file, await findJsonTypes(connection, file));
        continue;
      }
      const found = await findCsvTypes(connection, file);
      const declare = (kind: 'exact' | 'numeric') =>
        set(file, `[${found.map((column) => quoteText(column[kind])).join()}]`);
      await declare('exact');
      const columns = found.filter(({ exact, numeric }) => exact !== numeric).map(({ name }) => name);
      if (columns.length > 0) ambiguous.push({ file, columns, declareNumbers: () => declare('numeric') });
    } catch (thrown) {
      // The text need not be a file, so only its reader may fail.
      await set(`error of ${file}`, quoteText(getErrorMessage(thrown)));
    }
  return ambiguous;
}

/** Leaves out the files that the query passes to DuckDB's own readers. */
function listFiles(query: string): ReadonlySet<string> {
  const paths = query.matchAll(
    /(?<!read_(?:csv|json)\(\s*)'((?:[^'\n]|'')+\.(?:csv|jsonl?|ndjson)(?:\.gz|\.zst)?)'/gi,
  );
  return new Set(Array.from(paths, ([, path]) => path!.replaceAll("''", "'")));
}

/**
 * Numbers must sort and add up as numbers. The `exact` type of a column prints each of its texts again, which the
 * `numeric` one need not. Codes such as `007` and `+4930` stay texts.
 */
async function findCsvTypes(connection: DuckDb.DuckDBConnection, file: string) {
  const cell = 'COLUMNS(*)';
  const scale = `length(split_part(${cell}, '.', 2))`;
  const found = await connection.runAndReadAll(`
    SELECT [CASE
      WHEN bool_and(${cell} SIMILAR TO '0|-?[1-9][0-9]{0,17}') THEN 'BIGINT'
      WHEN bool_and(${cell} SIMILAR TO '0|-?[1-9][0-9]{0,37}') THEN 'HUGEINT'
      WHEN bool_and(${cell} SIMILAR TO '-?(0|[1-9][0-9]{0,19})[.][0-9]{1,18}' AND ${cell} NOT SIMILAR TO '-[0.]+')
        AND min(${scale}) = max(${scale}) THEN 'DECIMAL(38, ' || max(${scale}) || ')'
      WHEN bool_and(${cell} SIMILAR TO '[-+.e0-9]+' AND ${cell} NOT SIMILAR TO '-?[0-9]{16,}'
        AND ${cell} = coalesce(regexp_replace(try_cast(${cell} AS DOUBLE)::VARCHAR, '[.]0$', ''), '')) THEN 'DOUBLE'
    END, CASE
      WHEN bool_or(${cell} SIMILAR TO '[+0][0-9]+') THEN NULL
      WHEN bool_and(${cell} SIMILAR TO '-?[0-9]{1,20}([.][0-9]{1,18})?') THEN 'DECIMAL(38, ' || max(${scale}) || ')'
      WHEN count(try_cast(${cell} AS DOUBLE)) = nullif(count(${cell}), 0) THEN 'DOUBLE'
    END] AS "\\0" ${selectCsvTexts(file)}`);
  return (found.getRowsJson()[0] as (string | null)[][]).map(([exact, numeric], at) => ({
    name: found.columnName(at),
    exact: exact ?? 'VARCHAR',
    numeric: exact ?? numeric ?? 'VARCHAR',
  }));
}

/** Takes the types from all rows. An object stays JSON, because a struct would add the properties of other rows. */
async function findJsonTypes(connection: DuckDb.DuckDBConnection, file: string): Promise<string> {
  const found = await connection.runAndReadAll(
    `SELECT json_group_structure(json::JSON) FROM (${selectJsonTexts(file)})`,
  );
  const toType = (structure: unknown): string => {
    if (Array.isArray(structure)) return `${toType(structure[0])}[]`;
    if (structure === 'UBIGINT') return 'HUGEINT';
    return isPlainObject(structure) || structure === 'NULL' ? 'JSON' : String(structure);
  };
  const [row] = [JSON.parse(found.value(0, 0) as string) as unknown].flat();
  if (!isPlainObject(row))
    throw new Error(`${file} has no rows; write one object per line, or an array of objects`);
  const types = new Map(Object.entries(row).map(([name, structure]) => [name, toType(structure)]));
  await checkJsonNumbers(connection, file, types);
  return `{${Array.from(types, ([name, type]) => `${quoteText(name)}: '${type}'`).join()}}`;
}

/** DuckDB rounds each fraction to a DOUBLE, even in a column of the type JSON, and the integers among fractions too. */
async function checkJsonNumbers(
  connection: DuckDb.DuckDBConnection,
  file: string,
  types: ReadonlyMap<string, string>,
): Promise<void> {
  const suspects = await connection.stream(
    `${selectJsonTexts(file)} WHERE regexp_matches(json, '[0-9.]{16}|[0-9][eE][-+]?[0-9]{3}')`,
  );
  const isRounded = ([name, cell]: [string, unknown]): boolean =>
    listInexactNumbers(cell).some((digits) => types.get(name)?.startsWith('DOUBLE') || /[.e]/i.test(digits));
  let column: string | undefined;
  // An unfinished stream would block the connection.
  for await (const rows of suspects.yieldRows())
    column ??= rows
      .flatMap(([text]) => Object.entries(parseExactJson(text as string) ?? {}))
      .find(isRounded)?.[0];
  if (column === undefined) return;
  throw new Error(
    `${file}: ${column}: a number would lose some of its digits in SQL; import the file without --sql, ` +
      `export it as CSV, or accept the rounding with read_json(${quoteText(file)})`,
  );
}

/** DuckDB's errors about CSV quote the row, which may have a secret, and suggest options that skip rows. */
export async function describeError(
  connection: DuckDb.DuckDBConnection,
  message: string,
  cwd: string,
): Promise<string> {
  const unsniffed = /Error when sniffing file "(.*)"/.exec(message)?.[1];
  const file = unsniffed ?? /^ {2}file = (.*)/m.exec(message)?.[1];
  if (file === undefined || message.startsWith('Conversion Error')) return message;
  const details = unsniffed
    ? await readWithoutSniffing(connection, resolveArgument(cwd, file)).catch(getErrorMessage)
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
