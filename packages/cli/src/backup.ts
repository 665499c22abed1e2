import { getErrorMessageWithoutCode } from 'decoraft/internal/base';
import { type ObjectStore, openObjectStore } from 'decoraft/internal/storage';
import { restoreBackup, type RestoreResult, takeBackup } from 'decoraft/server';
import { createReadStream } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createAddressesOption, parseAddressList } from './cluster/cluster-command.js';
import { CREDENTIALS_HELP, readCredentials } from './credentials.js';
import { describeBackup } from './inspect.js';
import { ByteProgress, createInterruptSignal, formatNumber, Interrupted } from './output.js';
import {
  type CliCommand,
  EXIT,
  type ExitCode,
  parseAddress,
  parseText,
  type Terminal,
  UsageError,
} from './command.js';

interface BackupOptions {
  readonly addresses?: string;
  readonly to: string;
  readonly group?: string;
}

/** `decoraft backup`: writes a consistent snapshot of a running cluster to a file. */
export const backupCommand: CliCommand<BackupOptions> = {
  define: (command) =>
    command
      .description(
        'Backs up a running cluster without interrupting it. The backup contains every command that was ' +
          'acknowledged before this command started. Any member can serve it; the addresses are tried in ' +
          'order.\n\n' +
          'The file appears only when it is complete, flushed and verified. An existing file is never ' +
          'overwritten, and Ctrl+C leaves no partial file. Verify a backup again with `decoraft inspect ' +
          'FILE --verify`, and create a new cluster from it with `decoraft restore`.\n\n' +
          `${CREDENTIALS_HELP}\n\n` +
          'Exits with 0 on success, 1 on failure, 2 for invalid arguments.',
      )
      .addOption(createAddressesOption().argParser(checkAddresses))
      .requiredOption(
        '--to <file>',
        'The file to write, or s3://BUCKET/KEY with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, ' +
          'AWS_REGION and, for other providers, AWS_ENDPOINT_URL.',
        parseText,
      )
      .option('--group <name>', 'The Raft group, if the nodes host several.'),
  run: runBackup,
};

function checkAddresses(list: string): string {
  for (const address of parseAddressList(list)) parseAddress(address);
  return list;
}

/** Splits `s3://BUCKET/KEY` into a store and the name of an object. @throws UsageError */
function openTarget(to: string): { readonly store: ObjectStore; readonly key: string } {
  const [, folder, key] = /^(s3:\/\/.+)\/(?!\.{1,2}$)([^/]+)$/.exec(to) ?? [];
  if (!folder || !key)
    throw new UsageError(`--to must name an object, such as s3://bucket/folder/file, got ${to}`);
  try {
    return { store: openObjectStore(folder), key };
  } catch (thrown) {
    throw new UsageError(getErrorMessageWithoutCode(thrown));
  }
}

async function runBackup(
  _: readonly string[],
  { addresses, group, to }: BackupOptions,
  terminal: Terminal,
): Promise<ExitCode> {
  const from = parseAddressList(addresses);
  const target = to.startsWith('s3://') ? openTarget(to) : undefined;
  const temporary = target && (await mkdtemp(join(tmpdir(), 'decoraft-backup-')));
  const file = temporary ? join(temporary, 'backup') : resolve(terminal.cwd, to);
  const signal = createInterruptSignal(terminal);
  let progress: ByteProgress | undefined;
  let servedBy: string | undefined;
  try {
    const description = await takeBackup({
      ...readCredentials(terminal),
      from,
      to: file,
      ...(group !== undefined && { group }),
      signal,
      onProgress: ({ address, description: { dataBytes, index }, doneBytes }) => {
        if (address !== servedBy || !progress) {
          terminal.printOver?.('');
          terminal.print(`${address} sends all entries up to ${formatNumber(index)}`);
          progress = new ByteProgress(terminal, 'backup');
        }
        servedBy = address;
        progress.show(doneBytes, dataBytes);
      },
    });
    terminal.printOver?.('');
    if (target) {
      terminal.print(`Uploading to ${to}`);
      await target.store.put(target.key, createReadStream(file), { signal, onlyNew: true });
    }
    for (const line of describeBackup(to, description)) terminal.print(line);
    terminal.print(`The backup was ${target ? 'uploaded' : 'flushed to disk'} and verified.`);
    return EXIT.done;
  } catch (error) {
    terminal.printOver?.('');
    if (!(error instanceof Interrupted)) throw error;
    terminal.printError('decoraft: interrupted; no backup was written');
    return EXIT.failed;
  } finally {
    if (temporary) await rm(temporary, { recursive: true, force: true });
  }
}

interface RestoreOptions {
  readonly to: string;
  readonly id: string;
  readonly address: string;
}

/** `decoraft restore`: creates the first node of a new cluster from a backup. */
export const restoreCommand: CliCommand<RestoreOptions> = {
  define: (command) =>
    command
      .description(
        'Creates the data directory of the first node of a NEW cluster, with a new cluster id and the ' +
          'machines of the backup. Start the node as usual; other nodes join it with empty directories. ' +
          'The old cluster is not affected and can keep running: members of different clusters ignore ' +
          'each other.\n\n' +
          'Sessions and subscriptions are not restored: clients of the old cluster get SessionExpired. ' +
          'The log begins at an index far above that of the backup, so that entries of the two clusters ' +
          'cannot be confused.\n\n' +
          'The directory must be empty or not exist. It appears only when it is complete, flushed and ' +
          'verified; Ctrl+C leaves no partial directory. Restore only one node: the others receive all ' +
          'data from it.\n\n' +
          'Exits with 0 on success, 1 on failure, 2 for invalid arguments.',
      )
      .argument('<file>', 'The backup.')
      .requiredOption('--to <dir>', 'The data directory of the first node.', parseText)
      .requiredOption('--id <id>', 'The id of the node.', parseText)
      .requiredOption('--address <host:port>', 'The address of the node.', parseAddress),
  run: runRestore,
};

async function runRestore(
  [file = '']: readonly string[],
  { address, id, to }: RestoreOptions,
  terminal: Terminal,
): Promise<ExitCode> {
  const progress = new Map<string, ByteProgress>();
  try {
    const restored = await restoreBackup({
      file: resolve(terminal.cwd, file),
      directory: resolve(terminal.cwd, to),
      id,
      address,
      signal: createInterruptSignal(terminal),
      onProgress: ({ doneBytes, step, totalBytes }) => {
        // Each step measures its own speed.
        const shown = progress.get(step) ?? new ByteProgress(terminal, step);
        progress.set(step, shown);
        shown.show(doneBytes, totalBytes);
      },
    });
    terminal.printOver?.('');
    printRestored(restored, { address, file, id, to }, terminal);
    return EXIT.done;
  } catch (error) {
    terminal.printOver?.('');
    if (!(error instanceof Interrupted)) throw error;
    terminal.printError('decoraft: interrupted; nothing was restored');
    return EXIT.failed;
  }
}

function printRestored(
  { backup, clusterId, index }: RestoreResult,
  { address, file, id, to }: RestoreOptions & { readonly file: string },
  { print }: Terminal,
): void {
  for (const line of describeBackup(file, backup)) print(line);
  print('');
  print(`Restored ${to} as the new cluster ${clusterId}. Its log begins after entry ${formatNumber(index)}.`);
  print(
    `Start node ${id} on it with the peers { ${id}: '${address}' }. Other nodes join it with empty directories.`,
  );
}
