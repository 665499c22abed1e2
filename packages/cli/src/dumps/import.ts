import { Option } from 'commander';
import { type Cluster, Secret } from 'decoraft/client';
import { PAUSE_SERVICE, PauseServiceClient } from 'decoraft/features/pauses';
import type { ImportDestination } from 'decoraft/internal/features/dump';
import type { Program } from 'decoraft/internal/node';
import {
  BEGIN_IMPORT,
  IMPORT_DATA,
  IMPORT_NAME,
  IMPORT_PIECE,
  type ImportCounts,
  type ImportResult,
  type ImportTarget,
  MESSAGES_TABLE,
} from 'decoraft/internal/protocol';
import { createAddressesOption, parseAddressList, withCluster } from '../cluster/cluster-command.js';
import { type Connection, listGroups, useAdmin } from '../cluster/groups.js';
import { type CliCommand, EXIT, type ExitCode, parseText } from '../command.js';
import { CREDENTIALS_HELP } from '../credentials.js';
import { APP_HELP, loadApp } from '../history/app.js';
import { type Invocation, withHistory } from '../history/history-command.js';
import { TSV_QUOTES } from './csv-reader.js';
import type { Source } from './import-file.js';
import { listSources, type SourcesFlags } from './import-sources.js';
import { Importer, type ImporterFlags } from './importer.js';
import { prepareCopy } from './source.js';

/** Long enough for an election, or for the hand-over of a split. */
const TIMEOUT_MS = 60_000;
const HOW_TO_CONTINUE = 'run the same command again to continue';

interface ImportFlags extends ImporterFlags, SourcesFlags {
  readonly addresses?: string;
  readonly dryRun?: true;
  readonly leaveOut?: true;
}

/** `decoraft import`: stores the rows of dumps, files and queries in entities and tables. */
export const importCommand: CliCommand<ImportFlags> = {
  define: (command) =>
    command
      .description(
        'Stores a dump, or rows as entities or in tables, without calling a command of yours. It checks the types of all ' +
          'rows before it stores the first. Rows that are already stored count as done, so after an interruption, ' +
          `${HOW_TO_CONTINUE}. It needs the role decoraft:admin.\n\n${CREDENTIALS_HELP}`,
      )
      .argument(
        '[paths...]',
        'The folder of a dump, or files: NAME.csv, NAME.tsv, NAME.json, NAME.parquet, or JSON Lines.',
      )
      .option(
        '--sql <query>',
        `Import the result of a query of DuckDB, such as "select id as _key, name from 'users.csv'".`,
        parseText,
      )
      .option(
        '--into <machine[.table]>',
        'The receiver of the rows. Default: the name of the file.',
        parseText,
      )
      .option('--key <column>', 'The column with the key of the entity. Default: _key.', parseText)
      .option('--group <name>', 'The group of the machine. Default: the column _group, or main.', parseText)
      .addOption(
        new Option(
          '--tsv-quotes <meaning>',
          'Needed if a cell of TSV begins with a quote: text keeps the quotes, and csv reads them as in CSV.',
        ).choices(TSV_QUOTES),
      )
      .addOption(
        new Option(
          '--overwrite',
          'Replace existing data that differs. A dump replaces an entity with its rows and timers.',
        ).conflicts('skipExisting'),
      )
      .option('--skip-existing', 'Keep existing data that differs, without an error.')
      .option(
        '--leave-out',
        'Import a dump without the parts that cannot be carried over, such as runs of workflows, and the sharing of objects.',
      )
      .option(
        '--run-pending',
        "Run the dump's timers, messages and jobs at once. By default, the machines that receive them are paused.",
      )
      .option('--dry-run', 'Import into a temporary copy of the cluster, and report the result.')
      .addOption(createAddressesOption())
      .option('--app <module>', `For --dry-run, and to migrate an older dump. ${APP_HELP}`, parseText),
  run: (paths, options, terminal) =>
    withHistory(
      { source: '', options, terminal },
      (invocation) => runImport(invocation, paths),
      HOW_TO_CONTINUE,
    ),
};

async function runImport(invocation: Invocation<ImportFlags>, paths: readonly string[]): Promise<ExitCode> {
  const { options, signal, terminal } = invocation;
  let loading: Promise<Program> | undefined;
  const loadProgram = (): Promise<Program> => (loading ??= loadApp(options.app, terminal.cwd, signal));
  const sources = await listSources(invocation, paths);
  if (!options.dryRun) {
    const connection = { addresses: parseAddressList(options.addresses), terminal, timeoutMs: TIMEOUT_MS };
    return withCluster(connection, (cluster) =>
      importAll(
        invocation,
        new Importer(invocation, toDestination(cluster, connection, signal), loadProgram),
        sources,
      ),
    );
  }
  const program = await loadProgram();
  const rehearsal = await program.openImportRehearsal(await prepareCopy(invocation));
  try {
    return await importAll(invocation, new Importer(invocation, rehearsal, loadProgram), sources);
  } finally {
    await rehearsal.close();
  }
}

function toDestination(cluster: Cluster, connection: Connection, signal: AbortSignal): ImportDestination {
  const options = { signal, timeoutMs: TIMEOUT_MS };
  const withPauses = <Result>(group: string, work: (pauses: PauseServiceClient) => Promise<Result>) =>
    useAdmin(connection, group, (admin) => work(new PauseServiceClient(admin, PAUSE_SERVICE)));
  return {
    async isPaused(group, machine) {
      const machines = await withPauses(group, (pauses) => pauses.list());
      return machines.some(({ isPaused, name }) => isPaused && name === machine);
    },
    async hasData(group, machine) {
      for (const part of await listGroups({ ...connection, group }))
        if (await withPauses(part, (pauses) => pauses.hasData(machine))) return true;
      return false;
    },
    begin: (group, machine) =>
      cluster.group(group).command(toCall(BEGIN_IMPORT, machine), options) as Promise<ImportTarget>,
    store({ data, group, key, machine, origin, overwrites, version }) {
      const call = toCall(IMPORT_DATA, machine, key, new Secret(data), overwrites, origin, version);
      return cluster
        .group(group)
        .command({ ...call, key: key || undefined, keyMachine: machine }, options) as Promise<ImportResult>;
    },
    async storePiece(name, piece, data) {
      const group = cluster.group(name);
      const call = toCall(IMPORT_PIECE, { ...piece, data: new Secret(data) });
      const counts = (await group.command(call, options)) as ImportCounts;
      if (counts.created) await group.root.awaitSettings(options);
      return counts;
    },
  };
}

async function importAll(
  invocation: Invocation<ImportFlags>,
  importer: Importer,
  sources: readonly Source[],
): Promise<ExitCode> {
  const { dryRun, leaveOut } = invocation.options;
  const { print, printError } = invocation.terminal;
  const { problems } = importer;
  let hasStored = false;
  let isComplete = false;
  let pauses: readonly string[] = [];
  const refuseLeftOut = (lines: readonly string[]): void => {
    if (lines.length > 0 && !leaveOut) problems.push(...lines, 'To import the rest anyway, add --leave-out.');
  };
  const run = async (store: () => Promise<readonly string[]>): Promise<void> => {
    if (problems.length > 0) return;
    hasStored = !dryRun;
    for (const line of await store()) print(line);
    const leftOut = importer.takeLeftOut();
    if (leaveOut) for (const line of leftOut) print(line);
    refuseLeftOut(leftOut);
  };
  try {
    for (const source of sources) await importer.check(source);
    refuseLeftOut(importer.takeLeftOut());
    if (problems.length === 0) await importer.planPauses();
    if (problems.length === 0) pauses = await importer.pause();
    // A message may create its receiver, or cancel one of its timers.
    const messages = sources.filter(({ machine }) => machine === MESSAGES_TABLE);
    for (const source of sources) if (!messages.includes(source)) await run(() => importer.store(source));
    await run(() => importer.storeTimers(sources));
    for (const source of messages) await run(() => importer.store(source));
    isComplete = problems.length === 0;
  } finally {
    for (const line of pauses) print(line);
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

const toCall = ({ id, name }: typeof IMPORT_DATA, ...args: unknown[]) => ({
  machine: IMPORT_NAME,
  operation: id,
  name,
  args,
});
