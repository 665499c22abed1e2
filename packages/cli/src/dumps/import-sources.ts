/** Finds out what the arguments of `decoraft import` are: dumps, some of their files, other files, or a query. */
import { statSync } from 'node:fs';
import { MESSAGES_TABLE, POSITIONS_TABLE, TIMERS_TABLE } from 'decoraft/internal/protocol';
import { dirname, parse, relative } from 'pathe';
import { UsageError } from '../command.js';
import type { Invocation } from '../history/history-command.js';
import { getTablePath, hasManifest, readDumpManifest } from './folder.js';
import { type DumpFile, DumpSource } from './import-dump.js';
import {
  createFileSource,
  type DumpedTable,
  type ImportFile,
  type Receiver,
  type Source,
} from './import-file.js';
import { createGroupTableSource, createLeftOutSource, isGroupTable, isLeftOut } from './import-tables.js';
import { convertFile, type ReaderFlags, runSelect } from './select.js';
import { resolveArgument } from '../paths.js';

export interface SourcesFlags extends ReaderFlags {
  readonly sql?: string;
  readonly into?: string;
  readonly key?: string;
}

type Context = Invocation<SourcesFlags>;

const OLD_DUMP_NOTICE =
  'A dump of 1.0.0-rc.5 or earlier has no named subscriptions, no pauses, no idempotency keys of HTTP calls, and no ' +
  'callers of messages. Pending work runs at once, unless you have paused its machine here.';

const CONVERTED_FORMATS: Record<string, 'csv' | 'json' | 'parquet'> = {
  '.csv': 'csv',
  '.tsv': 'csv',
  '.json': 'json',
  '.parquet': 'parquet',
};

export async function listSources(context: Context, paths: readonly string[]): Promise<readonly Source[]> {
  const { into, sql } = context.options;
  if ((sql === undefined) === (paths.length === 0))
    throw new UsageError('pass either the paths of dumps or files, or a query as --sql');
  if (sql !== undefined) return [await openQuery(context, sql)];
  const sources: Source[] = [];
  const dumped: DumpedTable[] = [];
  const leftOut: DumpedTable[] = [];
  for (const given of paths) {
    const path = resolveArgument(context.terminal.cwd, given);
    const found = statSync(path, { throwIfNoEntry: false });
    if (found?.isDirectory()) {
      if (into !== undefined)
        throw new UsageError(`--into applies to files, but ${given} is a folder; pass one of its files`);
      for (const each of await listTables(context, path))
        (isLeftOut(each.table) ? leftOut : dumped).push(each);
      continue;
    }
    // A pipe could not be read twice.
    if (!found?.isFile()) throw new UsageError(`${given} is neither a file nor a folder; check the path`);
    const table = await findDumpedTable(path);
    if (table) dumped.push(table);
    else
      sources.push(
        createFileSource(await openFile(context, path), parseReceiver(context, into ?? parse(path).name)),
      );
  }
  // Pauses and subscriptions must exist before any timer or message runs.
  const ofGroups = dumped.filter(({ table }) => isGroupTable(table) && table.rowCount > 0);
  const ofMachines = dumped.filter(({ table }) => !isGroupTable(table));
  const hasMessages = ofGroups.some(({ table }) => table.machine === MESSAGES_TABLE);
  // The first row of a table would create its entity, which would then refuse its fields.
  return [
    ...ofGroups.map((each) => createGroupTableSource(toFile(context, each))),
    ...leftOut.map((each) => createLeftOutSource(toFile(context, each))),
    ...joinTables(context, ofMachines, hasMessages),
    ...sources,
  ].toSorted((one, other) => Number(one.field !== undefined) - Number(other.field !== undefined));
}

async function openQuery(context: Context, query: string): Promise<Source> {
  const { options } = context;
  if (options.into === undefined) throw new UsageError('--sql needs the receiver of its rows; add --into');
  const receiver = parseReceiver(context, options.into);
  const { file, opened } = await runSelect(context, query);
  // The version of a dump, and the erasures since, also apply to a selection from its files.
  const selected: DumpedTable[] = [];
  for (const path of opened) {
    const table = await findDumpedTable(path);
    if (table) selected.push(table);
  }
  const dumped = selected.find(({ table }) => table.machine === receiver.machine) ?? selected[0];
  return createFileSource({ ...file, dumped, selected }, receiver);
}

async function openFile(context: Context, path: string): Promise<ImportFile> {
  const name = relative(context.terminal.cwd, path);
  const extension = parse(path).ext.toLowerCase();
  if (extension === '.duckdb')
    throw new UsageError(`${path} is a database; dump to a folder, and import that`);
  if (/^\.(?:xlsx?|ods|numbers)$/.test(extension))
    throw new UsageError(`${name} is a workbook; save its sheet as CSV in UTF-8, and import that`);
  const format = CONVERTED_FORMATS[extension];
  // JSON Lines are the format of a dump, which needs no DuckDB.
  if (!format) return { path, label: `${name}:`, format: 'json' };
  return convertFile(context, { path, label: name }, format);
}

function parseReceiver({ options }: Context, name: string): Receiver {
  const [, machine = '', field] = /^(.*?)(?:\.([^.]*))?$/s.exec(name)!;
  return { machine, field: field || undefined, keyColumn: options.key };
}

async function listTables({ terminal }: Context, folder: string): Promise<readonly DumpedTable[]> {
  const manifest = await readDumpManifest(folder);
  const names = [...manifest.tables.map(({ name }) => name), ...manifest.omitted];
  if (!names.includes(POSITIONS_TABLE)) terminal.print(OLD_DUMP_NOTICE);
  const tables = manifest.tables.filter(({ machine }) => machine !== TIMERS_TABLE);
  return tables.map((table) => ({ folder, manifest, table }));
}

async function findDumpedTable(path: string): Promise<DumpedTable | undefined> {
  const folder = dirname(path);
  if (!path.endsWith('.jsonl') || !(await hasManifest(folder))) return undefined;
  const manifest = await readDumpManifest(folder);
  const table = manifest.tables.find(({ name }) => getTablePath(folder, name) === path);
  return table && { folder, manifest, table };
}

function toFile({ terminal }: Context, dumped: DumpedTable): DumpFile {
  const path = getTablePath(dumped.folder, dumped.table.name);
  return { path, label: `${relative(terminal.cwd, path)}:`, format: 'dump', dumped };
}

/** The fields of a machine form one source with its tables and timers. */
function joinTables(context: Context, all: readonly DumpedTable[], holdsTimers: boolean): readonly Source[] {
  const { options, terminal } = context;
  const into = options.into === undefined ? undefined : parseReceiver(context, options.into);
  const heads = into?.field === undefined ? all.filter(({ table }) => table.field === undefined) : [];
  if (heads.map(findTimers).some((timers) => timers?.table.rowCount && !timers.table.columns['id']))
    terminal.print(
      `${TIMERS_TABLE}: this dump has no IDs and callers of timers. They run without a caller, and an ID that you have stored cancels none.`,
    );
  return all.flatMap((dumped) => {
    const { field, machine } = dumped.table;
    const receiver = into ?? { machine, field, keyColumn: options.key };
    if (heads.some((head) => isTableOf(head, dumped))) return [];
    if (!heads.includes(dumped)) return createFileSource(toFile(context, dumped), receiver);
    const tables = all.filter((other) => isTableOf(dumped, other)).map((each) => toFile(context, each));
    const timers = findTimers(dumped);
    return new DumpSource({
      ...receiver,
      fields: toFile(context, dumped),
      tables,
      timers: timers && toFile(context, timers),
      holdsTimers,
    });
  });
}

/** Groups may run different classes under one name. The manifest lists the tables of each after its fields. */
function isTableOf(head: DumpedTable, { folder, manifest: { tables }, table }: DumpedTable): boolean {
  if (folder !== head.folder || table.field === undefined || table.machine !== head.table.machine)
    return false;
  return (
    tables.slice(0, tables.indexOf(table)).findLast(({ field }) => field === undefined)?.name ===
    head.table.name
  );
}

function findTimers({ folder, manifest }: DumpedTable): DumpedTable | undefined {
  const table = manifest.tables.find(({ machine }) => machine === TIMERS_TABLE);
  return table && { folder, manifest, table };
}
