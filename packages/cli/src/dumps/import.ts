import { Option } from 'commander';
import { type Cluster, Secret } from 'decoraft/client';
import {
  BEGIN_IMPORT,
  IMPORT_DATA,
  IMPORT_NAME,
  type ImportResult,
  type ImportTarget,
} from 'decoraft/internal/protocol';
import type { ImportDestination } from 'decoraft/internal/replay';
import { statSync } from 'node:fs';
import { parse, resolve } from 'node:path';
import { createAddressesOption, parseAddressList, withCluster } from '../cluster/cluster-command.js';
import { type CliCommand, EXIT, type ExitCode, parseText, UsageError } from '../command.js';
import { CREDENTIALS_HELP } from '../credentials.js';
import { APP_HELP, loadApp } from '../history/app.js';
import { type Invocation, withHistory } from '../history/history-command.js';
import { formatCount, formatNumber } from '../output.js';
import { getTablePath, readDumpManifest } from './folder.js';
import type { ImportFile } from './import-file.js';
import { type Counts, Importer, type ImporterFlags } from './importer.js';
import { prepareCopy } from './source.js';

/** Long enough for an election, or for the hand-over of a split. */
const TIMEOUT_MS = 60_000;
const HOW_TO_CONTINUE = 'run the same command again to continue';

interface ImportFlags extends ImporterFlags {
  readonly addresses?: string;
  readonly into?: string;
  readonly dryRun?: true;
}

/** `decoraft import`: stores the rows of files in entities and tables. */
export const importCommand: CliCommand<ImportFlags> = {
  define: (command) =>
    command
      .description(
        'Stores rows as entities, or in tables, without calling a command of yours. It checks the types of all rows ' +
          'before it stores the first. Rows that are already stored count as done, so after an interruption, ' +
          `${HOW_TO_CONTINUE}. It needs the role decoraft:admin.\n\n${CREDENTIALS_HELP}`,
      )
      .argument('<paths...>', 'The folder of a dump, or files: NAME.csv, or JSON Lines.')
      .option(
        '--into <machine[.table]>',
        'The receiver of the rows. Default: the name of the file.',
        parseText,
      )
      .option('--key <column>', 'The column with the key of the entity. Default: _key.', parseText)
      .option(
        '--row-key <column>',
        'For a table: the column with the key of the row. Default: _row.',
        parseText,
      )
      .option('--group <name>', 'The group of the machine. Default: the column _group, or main.', parseText)
      .addOption(new Option('--overwrite', 'Replace existing data that differs.').conflicts('skipExisting'))
      .option('--skip-existing', 'Keep existing data that differs, without an error.')
      .option('--dry-run', 'Import into a temporary copy of the cluster, and report the result.')
      .addOption(createAddressesOption())
      .option('--app <module>', `For --dry-run. ${APP_HELP}`, parseText),
  run: (paths, options, terminal) =>
    withHistory(
      { source: '', options, terminal },
      (invocation) => runImport(invocation, paths),
      HOW_TO_CONTINUE,
    ),
};

async function runImport(invocation: Invocation<ImportFlags>, paths: readonly string[]): Promise<ExitCode> {
  const { options, signal, terminal } = invocation;
  const listed = await Promise.all(paths.map((path) => listFiles(invocation, path)));
  // The first row of a table would create its entity, which would then refuse its fields.
  const files = listed
    .flat()
    .toSorted((one, other) => Number(one.field !== undefined) - Number(other.field !== undefined));
  if (!options.dryRun) {
    const connection = { addresses: parseAddressList(options.addresses), terminal, timeoutMs: TIMEOUT_MS };
    return withCluster(connection, (cluster) =>
      importFiles(invocation, toDestination(cluster, signal), files),
    );
  }
  const program = await loadApp(options.app, terminal.cwd, signal);
  const rehearsal = await program.openImportRehearsal(await prepareCopy(invocation));
  try {
    return await importFiles(invocation, rehearsal, files);
  } finally {
    await rehearsal.close();
  }
}

async function listFiles(
  { options: { into }, terminal }: Invocation<ImportFlags>,
  given: string,
): Promise<readonly ImportFile[]> {
  const path = resolve(terminal.cwd, given);
  const found = statSync(path, { throwIfNoEntry: false });
  if (found?.isFile()) return [await describeFile(path, into)];
  // A pipe could not be read twice.
  if (!found?.isDirectory()) throw new UsageError(`${given} is neither a file nor a folder; check the path`);
  if (into !== undefined)
    throw new UsageError(`--into applies to files, but ${given} is a folder; pass one of its files`);
  const { tables, timeMs: dumpedMs } = await readDumpManifest(path);
  for (const { importObstacle, name, rowCount } of tables)
    if (importObstacle && rowCount > 0)
      terminal.print(`${name}: ${formatCount(rowCount, 'row')} left out, because ${importObstacle}.`);
  return tables
    .filter(({ importObstacle }) => !importObstacle)
    .map((table) => ({
      path: getTablePath(path, table.name),
      machine: table.machine,
      field: table.field,
      table,
      dumpedMs,
    }));
}

async function describeFile(path: string, into: string | undefined): Promise<ImportFile> {
  const { dir: folder, ext, name } = parse(path);
  if (ext === '.duckdb') throw new UsageError(`${path} is a database; dump to a folder, and import that`);
  const manifest = await readDumpManifest(folder).catch(() => undefined);
  const table = manifest?.tables.find((each) => getTablePath(folder, each.name) === path);
  const source = { path, table, dumpedMs: table && manifest?.timeMs };
  if (table && into === undefined) return { ...source, machine: table.machine, field: table.field };
  const [, machine = '', field] = /^(.*?)(?:\.([^.]*))?$/s.exec(into ?? name)!;
  return { ...source, machine, field: field || undefined };
}

function toDestination(cluster: Cluster, signal: AbortSignal): ImportDestination {
  const options = { signal, timeoutMs: TIMEOUT_MS };
  return {
    begin: (group, machine) =>
      cluster.group(group).command(toCall(BEGIN_IMPORT, machine), options) as Promise<ImportTarget>,
    store({ data, group, key, machine, origin, overwrites }) {
      const call = toCall(IMPORT_DATA, machine, key, new Secret(data), overwrites, origin);
      return cluster
        .group(group)
        .command({ ...call, key: key || undefined, keyMachine: machine }, options) as Promise<ImportResult>;
    },
  };
}

async function importFiles(
  invocation: Invocation<ImportFlags>,
  destination: ImportDestination,
  files: readonly ImportFile[],
): Promise<ExitCode> {
  const { dryRun } = invocation.options;
  const { print, printError } = invocation.terminal;
  const importer = new Importer(invocation, destination);
  const { problems } = importer;
  let hasStored = false;
  let isComplete = false;
  try {
    for (const file of files) await importer.check(file);
    for (const file of files) {
      if (problems.length > 0) break;
      hasStored = !dryRun;
      print(describeCounts(file, await importer.store(file)));
    }
    isComplete = problems.length === 0;
  } finally {
    for (const problem of problems) printError(problem);
    if (!isComplete)
      printError(
        hasStored
          ? `The import is incomplete. Remove the cause, and ${HOW_TO_CONTINUE}.`
          : 'Nothing was imported.',
      );
  }
  if (isComplete && dryRun) print('This was a dry run: the cluster is unchanged.');
  return isComplete ? EXIT.done : EXIT.failed;
}

function describeCounts({ field, machine }: ImportFile, counts: Counts): string {
  const parts = Object.entries(counts).flatMap(([status, count]) =>
    count > 0 ? `${formatNumber(count)} ${status}` : [],
  );
  return `${field === undefined ? machine : `${machine}.${field}`}: ${parts.join(', ') || 'no rows'}`;
}

const toCall = ({ id, name }: typeof IMPORT_DATA, ...args: unknown[]) => ({
  machine: IMPORT_NAME,
  operation: id,
  name,
  args,
});
