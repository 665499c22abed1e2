/** Makes the files in a query of DuckDB keep their values. */
import type * as DuckDb from '@duckdb/node-api';
import { getErrorMessage } from 'decoraft/internal/base';
import { isPlainObject } from 'decoraft/internal/protocol';
import { createReadStream } from 'node:fs';
import { mkdtemp } from 'node:fs/promises';
import { basename, join, relative } from 'pathe';
import { UsageError } from '../command.js';
import { ESCAPED_FORMULA } from './csv-cells.js';
import { convertCsv, type TsvQuotes } from './csv-reader.js';
import { listInexactNumbers, parseExactJson } from './foreign-values.js';
import { describeHeader, type Header } from './header.js';
import { quote, quotePath, quoteText } from './sql-types.js';
import { resolveArgument } from '../paths.js';

/**
 * DuckDB reads `from 'users.csv'` and the like with the last three functions. Its own versions guess, and so change data
 * without an error: `1.10` becomes 1.1, `10:00` gains seconds, and a folder `name=all` replaces the column `name`.
 */
export const EXACT_READERS = `
  CREATE MACRO declared(kind, path) AS coalesce(getvariable(kind || ' of ' || path),
    error(coalesce(getvariable('error of ' || path), 'write the path ' || path || ' in single quotes')));
  CREATE MACRO csv_texts(path) AS TABLE FROM query(declared('texts', path));
  CREATE MACRO csv_unescaped(path) AS TABLE
    SELECT regexp_replace(COLUMNS(*), ${quoteText(ESCAPED_FORMULA)}, '\\1') FROM csv_texts(path);
  CREATE MACRO read_csv_auto(path) AS TABLE FROM query(declared('rows', path));
  CREATE MACRO read_json_auto(path) AS TABLE FROM query(declared('rows', path));
  CREATE MACRO parquet_scan(path) AS TABLE FROM read_parquet(path, hive_partitioning = false)`;

/** A CSV file with numbers that stay texts, because no type of SQL keeps their spelling, such as `9.50` and `10.5`. */
export interface AmbiguousFile {
  readonly file: string;
  readonly columns: readonly string[];
  /** Makes later queries read these columns as numbers. */
  declareNumbers(): Promise<void>;
}

export interface Scratch {
  readonly connection: DuckDb.DuckDBConnection;
  readonly library: typeof DuckDb;
  /** A temporary folder. */
  readonly folder: string;
  /** The folder at which relative paths begin. */
  readonly cwd: string;
  readonly signal: AbortSignal;
  readonly tsvQuotes: TsvQuotes | undefined;
}

/** Returns a query whose column `json` has each row as the file spells it. */
export const selectJsonTexts = (quotedPath: string, options: string): string =>
  `SELECT json::VARCHAR AS json FROM read_json_objects(${quotedPath}, ${options})`;

/** The format `auto` does not recognize an array after a byte order mark. */
export async function getJsonOptions(path: string): Promise<string> {
  const chunks = (await createReadStream(path, { end: 1_024 }).toArray()) as Buffer[];
  const start = new TextDecoder().decode(Buffer.concat(chunks));
  const format = start.trimStart().startsWith('[') ? 'array' : 'auto';
  return `format = '${format}', hive_partitioning = false`;
}

/** Passes the rows of the files that a query names to {@link EXACT_READERS}. */
export async function declareFiles(scratch: Scratch, query: string): Promise<readonly AmbiguousFile[]> {
  if (/\bread_csv\s*\(/i.test(query))
    throw new UsageError(
      "read_csv guesses the quotes of a file, and can lose rows; write from 'NAME.csv', or from csv_texts('NAME.csv') for texts",
    );
  const ambiguous: AmbiguousFile[] = [];
  for (const file of listFiles(query))
    try {
      if (/\.[ct]sv(?:\.gz|\.zst)?$/i.test(file)) ambiguous.push(await declareCsv(scratch, file));
      else await declareJson(scratch, file);
    } catch (thrown) {
      // The text need not be a file, so only its reader may fail.
      await setVariable(scratch, `error of ${file}`, getErrorMessage(thrown));
    }
  return ambiguous.filter(({ columns }) => columns.length > 0);
}

/** Leaves out the files that the query passes to DuckDB's own reader. */
function listFiles(query: string): ReadonlySet<string> {
  const paths = query.matchAll(
    /(?<!read_json\(\s*)'((?:[^'\n]|'')+\.(?:[ct]sv|jsonl?|ndjson)(?:\.gz|\.zst)?)'/gi,
  );
  return new Set(Array.from(paths, ([, path]) => path!.replaceAll("''", "'")));
}

async function setVariable({ connection }: Scratch, name: string, value: string): Promise<void> {
  await connection.run(`SET VARIABLE ${quote(name)} = $1`, [value]);
}

/** Returns at least one path. */
async function findPaths({ connection, cwd }: Scratch, pattern: string): Promise<readonly string[]> {
  const found = await connection.runAndReadAll(`FROM glob(${quoteText(pattern)})`);
  if (found.currentRowCount === 0) throw new Error(`no file matches ${pattern}; check the path`);
  return found.getRows().map(([path]) => resolveArgument(cwd, path as string));
}

async function declareCsv(scratch: Scratch, file: string): Promise<AmbiguousFile> {
  const { doubts = [], texts } = await loadCsv(scratch, file);
  await setVariable(scratch, `texts of ${file}`, texts);
  // A query may read any column as numbers. A key of 1.0 becomes a number there, which the import refuses.
  const doubt = doubts.find(({ use }) => use?.as !== 'keys');
  if (doubt) {
    const remedy = `. To read the file as it is, select from csv_texts(${quoteText(file)})`;
    throw new Error(doubt.message + (doubt.message.includes('csv_texts(') ? '' : remedy));
  }
  const found = await findCsvTypes(scratch.connection, texts);
  function declare(kind: 'exact' | 'numeric'): Promise<void> {
    const casts = found.map((column) => `${quote(column.name)}::${column[kind]} AS ${quote(column.name)}`);
    return setVariable(scratch, `rows of ${file}`, `SELECT ${casts.join()} ${texts}`);
  }
  await declare('exact');
  const columns = found.filter(({ exact, numeric }) => exact !== numeric).map(({ name }) => name);
  return { file, columns, declareNumbers: () => declare('numeric') };
}

/** Reads all files that match a pattern. `texts` is a query for their rows. */
async function loadCsv(
  scratch: Scratch,
  pattern: string,
): Promise<Pick<Header, 'doubts'> & { texts: string }> {
  const { connection, cwd } = scratch;
  if (/\.(?:gz|zst)$/i.test(pattern)) throw new Error(`${pattern} is compressed; unpack it first`);
  const folder = await mkdtemp(join(scratch.folder, 'csv-'));
  const headers: Header[] = [];
  const selects: string[] = [];
  for (const path of await findPaths(scratch, pattern)) {
    const target = join(folder, `${headers.length}.jsonl`);
    const header = await convertCsv(scratch, { path, label: relative(cwd, path) }, target);
    headers.push(header);
    if (sortNames(header) !== sortNames(headers[0]!))
      throw new Error(
        `${header.place}: the header differs from ${headers[0]!.place}; import the files one by one. ${describeHeader(header)}`,
      );
    const columns = header.names.map((name) => `${quoteText(name)}: 'VARCHAR'`);
    const options = `format = 'newline_delimited', hive_partitioning = false, columns = {${columns.join()}}`;
    selects.push(`FROM read_json(${quotePath(target)}, ${options})`);
  }
  const table = quote(basename(folder));
  await connection.run(`CREATE TABLE ${table} AS ${selects.join(' UNION ALL BY NAME ')}`);
  return { texts: `FROM ${table}`, doubts: headers.flatMap(({ doubts = [] }) => doubts) };
}

const sortNames = ({ names }: Header): string =>
  JSON.stringify(names.map((name) => name.toLowerCase()).toSorted());

/**
 * Numbers must sort and add up as numbers. The `exact` type of a column prints each of its texts again, which the
 * `numeric` one need not. Codes such as `007` and `+4930` stay texts.
 */
async function findCsvTypes(connection: DuckDb.DuckDBConnection, texts: string) {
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
    END] AS "\\0" ${texts}`);
  return (found.getRowsJson()[0] as (string | null)[][]).map(([exact, numeric], at) => ({
    name: found.columnName(at),
    exact: exact ?? 'VARCHAR',
    numeric: exact ?? numeric ?? 'VARCHAR',
  }));
}

/** Takes the types from all rows. An object stays JSON, because a struct would add the properties of other rows. */
async function declareJson(scratch: Scratch, file: string): Promise<void> {
  const { connection } = scratch;
  const [path] = await findPaths(scratch, file);
  const options = await getJsonOptions(path!);
  const texts = selectJsonTexts(quoteText(file), options);
  const found = await connection.runAndReadAll(`SELECT json_group_structure(json::JSON) FROM (${texts})`);
  const toType = (structure: unknown): string => {
    if (Array.isArray(structure)) return `${toType(structure[0])}[]`;
    if (structure === 'UBIGINT') return 'HUGEINT';
    return isPlainObject(structure) || structure === 'NULL' ? 'JSON' : String(structure);
  };
  const [row] = [JSON.parse(found.value(0, 0) as string) as unknown].flat();
  if (!isPlainObject(row))
    throw new Error(`${file} has no rows; write one object per line, or an array of objects`);
  const types = new Map(Object.entries(row).map(([name, structure]) => [name, toType(structure)]));
  await checkJsonNumbers(connection, { file, texts }, types);
  const columns = Array.from(types, ([name, type]) => `${quoteText(name)}: '${type}'`);
  const rows = `FROM read_json(${quoteText(file)}, ${options}, columns = {${columns.join()}})`;
  await setVariable(scratch, `rows of ${file}`, rows);
}

/** DuckDB rounds each fraction to a DOUBLE, even in a column of the type JSON, and the integers among fractions too. */
async function checkJsonNumbers(
  connection: DuckDb.DuckDBConnection,
  { file, texts }: { readonly file: string; readonly texts: string },
  types: ReadonlyMap<string, string>,
): Promise<void> {
  const suspects = await connection.stream(
    `${texts} WHERE regexp_matches(json, '[0-9.]{16}|[0-9][eE][-+]?[0-9]{3}')`,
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
