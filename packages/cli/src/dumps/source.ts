/** The origin of the data of `dump`, `sql` and a dry run of `import`: a running cluster, or a backup. */
import type { Command } from 'commander';
import type { CopyOptions } from 'decoraft/internal/features/dump';
import { copyCluster } from 'decoraft/internal/features/backup';
import { createAddressesOption, parseAddressList } from '../cluster/cluster-command.js';
import { parseText, UsageError } from '../command.js';
import { readCredentials } from '../credentials.js';
import { APP_HELP } from '../history/app.js';
import { type Invocation, parseList, parseTime, resolveErasures } from '../history/history-command.js';

export interface SourceFlags {
  readonly addresses?: string;
  readonly from?: string;
  readonly at?: Date;
  readonly cluster?: readonly string[];
  readonly erasures?: string;
  readonly revealSecrets?: true;
  readonly app?: string;
}

export function addSourceOptions(command: Command): Command {
  return command
    .addOption(createAddressesOption())
    .option('--from <backup>', 'Read a backup or a data directory instead of the running cluster.', parseText)
    .option('--at <time>', 'With --from: the state at this time, such as 2026-03-01T14:30:00Z.', parseTime)
    .option(
      '--cluster <id,…>',
      'With --from, if several clusters have used it: see `decoraft backup list`.',
      parseList,
    )
    .option(
      '--erasures <location>',
      'With --from, unless that is a continuous backup: the one that has recorded later erasures, or `none`. Default: those of the cluster at --addresses.',
      parseText,
    )
    .option('--reveal-secrets', 'Show the texts of secrets, which an import needs.')
    .option('--app <module>', APP_HELP, parseText);
}

/**
 * Copies the running cluster, unless the flags name a backup.
 *
 * @param tables If set, that copy may lack the rows of machines without such a table.
 */
export async function prepareCopy(
  invocation: Invocation<SourceFlags>,
  tables?: readonly string[],
): Promise<CopyOptions> {
  const {
    createTemporaryDirectory: createDirectory,
    from,
    options,
    showProgress: onProgress,
    signal,
  } = invocation;
  const { at, cluster, erasures } = options;
  const common = { createDirectory, onProgress, signal };
  if (options.from !== undefined)
    return { ...common, from, at, cluster, ...(await findErasures(invocation)) };
  if (at ?? cluster ?? erasures)
    throw new UsageError('--at, --cluster and --erasures apply to a backup; add --from');
  return {
    ...common,
    from: await download(invocation, tables),
    erasures: 'none',
    mayBePartial: tables !== undefined,
  };
}

/** A backup still has the data that was erased after it. */
async function findErasures(invocation: Invocation<SourceFlags>): Promise<Partial<CopyOptions>> {
  const { options, terminal } = invocation;
  const { addresses, erasures } = options;
  if (erasures !== undefined || !addresses) return { erasures: resolveErasures(erasures, terminal) };
  terminal.printError('Reading the erasures of the running cluster. To do without it, pass --erasures.');
  return { laterBackup: await download(invocation, undefined) };
}

async function download(
  invocation: Invocation<SourceFlags>,
  tables: readonly string[] | undefined,
): Promise<string> {
  const { createTemporaryDirectory, options, showProgress, signal, terminal } = invocation;
  const from = parseAddressList(options.addresses);
  const to = await createTemporaryDirectory();
  await copyCluster(
    {
      ...readCredentials(terminal),
      from,
      to,
      signal,
      onProgress: ({ description: { dataBytes, group }, doneBytes }) =>
        showProgress({ step: 'copying', group, done: doneBytes, total: dataBytes }),
    },
    { tables },
  );
  return to;
}
