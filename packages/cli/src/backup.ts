import { getErrorMessageWithoutCode } from 'decoraft/internal/base';
import { type ObjectStore, openObjectStore } from 'decoraft/internal/storage';
import { takeBackup } from 'decoraft/server';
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
