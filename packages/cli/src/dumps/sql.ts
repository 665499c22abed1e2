import { Option } from 'commander';
import { getErrorMessage } from 'decoraft/internal/base';
import { formatTime } from 'decoraft/internal/features/replay';
import { getPathKind } from 'decoraft/internal/storage';
import { join } from 'pathe';
import { type CliCommand, parseText, type Terminal, UsageError } from '../command.js';
import { CREDENTIALS_HELP } from '../credentials.js';
import { type Invocation, withHistory } from '../history/history-command.js';
import { formatCount, formatNumber, formatTable } from '../output.js';
import { escapeFormula, quoteCell } from './csv-cells.js';
import { type Database, type QueryResult, withDatabase } from './duckdb.js';
import { type Manifest, readDumpManifest, writeFolder } from './folder.js';
import { addSourceOptions, type SourceFlags } from './source.js';
import { resolveArgument } from '../paths.js';

/** A table is for people, and must be complete before its first line can be aligned. */
const MAX_TABLE_ROWS = 1_000;
const MAX_CELL_LENGTH = 200;
/** Statements that read tables without naming them. */
const READS_CATALOG = /\b(?:show|pragma|export|information_schema|duckdb_\w+|pg_\w+)\b/i;

interface SqlFlags extends SourceFlags {
  readonly dump?: string;
  readonly csv?: true;
  readonly json?: true;
}

/** `decoraft sql`: runs a query on a dump. */
export const sqlCommand: CliCommand<SqlFlags> = {
  define(command) {
    command
      .description(
        'Runs SQL on a dump, with DuckDB on this computer. It never changes the cluster. Without --dump, it makes a ' +
          `temporary dump, which needs the role decoraft:admin, and removes it afterwards.\n\n${CREDENTIALS_HELP}`,
      )
      .argument(
        '<query>',
        'Such as "show tables", "describe users" or "select count(*) from users".',
        parseText,
      )
      .addOption(
        new Option('--dump <path>', 'Use this result of `decoraft dump`.')
          .argParser(parseText)
          .conflicts(['from', 'at', 'cluster', 'erasures', 'revealSecrets']),
      )
      .addOption(new Option('--csv', 'Print CSV with a header.').conflicts('json'))
      .option('--json', 'Print one JSON object per row.');
    addSourceOptions(command);
  },
  run: ([query = ''], options, terminal) =>
    withHistory({ source: options.from ?? '', options, terminal }, (invocation) => runSql(invocation, query)),
};

async function runSql(invocation: Invocation<SqlFlags>, query: string): Promise<void> {
  const { createTemporaryDirectory, options, terminal } = invocation;
  const given = options.dump && resolveArgument(terminal.cwd, options.dump);
  const kind = given && (await getPathKind(given));
  if (given && !kind)
    throw new UsageError(
      `${options.dump} does not exist; write it with \`decoraft dump --to ${options.dump}\``,
    );
  const file = given && kind === 'file' ? given : join(await createTemporaryDirectory(), '_temporary.duckdb');
  if (file !== given)
    await withDatabase(invocation, { path: file }, (database) =>
      loadTables(invocation, database, query, given),
    );
  // Read-only, so that an UPDATE fails, and does not seem to change the cluster.
  await withDatabase(invocation, { path: file, isReadOnly: true }, async (database) => {
    const manifest = await database.readManifest();
    const result = await database.query(query).catch((cause: unknown) => {
      throw new Error(`${getErrorMessage(cause)}\nThe tables are ${listTables(manifest).join(', ')}.`, {
        cause,
      });
    });
    if (manifest.hasMaskedSecrets) terminal.printError('Secrets are masked; --reveal-secrets shows them.');
    for (const warning of manifest.warnings) terminal.printError(warning);
    terminal.printError(
      `The data is ${formatAge(Date.now() - manifest.timeMs)} old: of ${formatTime(manifest.timeMs)}.`,
    );
    if (options.csv ?? options.json) await printRows(invocation, result);
    else await printTable(terminal, result);
  });
}

/** Loads the tables whose names occur in the query, from a folder or else from a new dump. */
async function loadTables(
  invocation: Invocation<SqlFlags>,
  database: Database,
  query: string,
  given: string | undefined,
): Promise<void> {
  const words = new Set(query.toLowerCase().match(/[\p{L}\p{N}_]+/gu));
  const selects = ({ name }: { readonly name: string }): boolean =>
    words.has(name.toLowerCase()) || READS_CATALOG.test(query);
  const folder = given ?? (await invocation.createTemporaryDirectory());
  const names = READS_CATALOG.test(query) ? undefined : [...words];
  const manifest = await (given ? readDumpManifest(folder) : writeFolder(invocation, folder, selects, names));
  const omitted = (given ? manifest.tables.map(({ name }) => name) : manifest.omitted).filter(
    (name) => !selects({ name }),
  );
  await database.load(folder, { ...manifest, tables: manifest.tables.filter(selects), omitted });
}

const listTables = ({ omitted, tables }: Manifest): readonly string[] =>
  [...tables.map(({ name }) => name), ...omitted].toSorted();

function formatAge(ageMs: number): string {
  const units = [
    ['day', 86_400_000],
    ['hour', 3_600_000],
    ['minute', 60_000],
  ] as const;
  const [unit, unitMs] = units.find(([, lengthMs]) => ageMs >= 2 * lengthMs) ?? ['second', 1_000];
  return formatCount(Math.max(0, Math.round(ageMs / unitMs)), unit);
}

async function printTable({ print }: Terminal, { batches, columns }: QueryResult): Promise<void> {
  const rows: (readonly unknown[])[] = [];
  for await (const batch of batches) if (rows.push(...batch) > MAX_TABLE_ROWS) break;
  const titles = columns.map(
    ({ name }, at) => ({ title: name, align: typeof rows[0]?.[at] === 'number' ? 'right' : 'left' }) as const,
  );
  const cells = rows
    .slice(0, MAX_TABLE_ROWS)
    .map((row) => row.map((value) => (value === null ? 'NULL' : shorten(toText(value)))));
  for (const line of formatTable(titles, cells)) print(line);
  if (rows.length === 0) print('No rows.');
  if (rows.length > MAX_TABLE_ROWS)
    print(`These are the first ${formatNumber(MAX_TABLE_ROWS)} rows. For all, add --csv or --json.`);
}

async function printRows(
  { options, signal, terminal }: Invocation<SqlFlags>,
  { batches, columns }: QueryResult,
): Promise<void> {
  const print = terminal.printData ?? terminal.print;
  const toJson = (row: readonly unknown[]): string =>
    JSON.stringify(Object.fromEntries(columns.map(({ name }, at) => [name, row[at]])));
  function toCell(value: unknown, at: number): string {
    const { isJson, isNumber } = columns[at]!;
    if (value === null) return '';
    // JSON only begins like a formula if it is a negative number.
    if (isJson) return quoteCell(JSON.stringify(value));
    return quoteCell(isNumber ? toText(value) : escapeFormula(toText(value)));
  }
  if (options.csv) print(columns.map(({ name }) => quoteCell(escapeFormula(name))).join());
  for await (const batch of batches) {
    signal.throwIfAborted();
    print(batch.map((row) => (options.csv ? row.map(toCell).join() : toJson(row))).join('\n'));
  }
}

const toText = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value));

const shorten = (text: string): string =>
  text.length > MAX_CELL_LENGTH ? `${text.slice(0, MAX_CELL_LENGTH)}…` : text;
