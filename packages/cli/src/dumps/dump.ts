import { formatTime } from 'decoraft/internal/features/replay';
import { assertDirectoryIsUnused, excludeFromGit, nodeDisk } from 'decoraft/internal/storage';
import { existsSync } from 'node:fs';
import { chmod, mkdir, rmdir } from 'node:fs/promises';
import { dirname, join } from 'pathe';
import { type CliCommand, parseText, UsageError } from '../command.js';
import { CREDENTIALS_HELP } from '../credentials.js';
import { excludeFile, excludeFromImages } from '../exclude.js';
import { BACKUP_VARIABLES_HELP, type Invocation, withHistory } from '../history/history-command.js';
import { formatNumber, formatTable } from '../output.js';
import { createScratch } from '../scratch.js';
import { withDatabase } from './duckdb.js';
import { type Manifest, writeFolder } from './folder.js';
import { addSourceOptions, type SourceFlags } from './source.js';
import { resolveArgument } from '../paths.js';

interface DumpFlags extends SourceFlags {
  readonly to: string;
}

/** `decoraft dump`: writes all data in a form that other programs read. */
export const dumpCommand: CliCommand<DumpFlags> = {
  define(command) {
    command
      .description(
        'Writes one consistent moment of a running cluster or of a backup as tables: one for each machine, one for ' +
          'each of its tables, and _messages and _timers for pending work. It needs the role decoraft:admin, and your ' +
          `classes. The result only appears when it is complete.\n\n${CREDENTIALS_HELP}\n\n${BACKUP_VARIABLES_HELP}`,
      )
      .argument('[names...]', 'The machines or tables to write. Default: all.')
      .requiredOption('--to <path>', 'A new folder for JSON Lines, or a new file NAME.duckdb.', parseText);
    addSourceOptions(command);
  },
  run: (names, options, terminal) =>
    withHistory(
      { source: options.from ?? '', options, terminal },
      (invocation) => runDump(invocation, names),
      'no dump was written',
    ),
};

async function runDump(invocation: Invocation<DumpFlags>, names: readonly string[]): Promise<void> {
  const { options, terminal } = invocation;
  const target = resolveArgument(terminal.cwd, options.to);
  const isDatabase = target.endsWith('.duckdb');
  if (/\.(?:db|sqlite3?|sql|csv|jsonl?)$/.test(target))
    throw new UsageError(
      `${options.to} names another format; pass a folder, or a file that ends with .duckdb`,
    );
  if (isDatabase && existsSync(target))
    throw new UsageError(`${options.to} exists; remove it, or choose another name`);
  await assertDirectoryIsUnused(target);
  await mkdir(dirname(target), { recursive: true });
  // Next to the target, because a rename is only atomic within a file system.
  const scratch = await createScratch(dirname(target));
  try {
    await excludeFromGit(scratch.path);
    const path = join(scratch.path, 'dump.duckdb');
    const manifest = isDatabase
      ? await withDatabase(invocation, { path }, async (database) => {
          const written = await writeTables(invocation, scratch.path, names);
          await database.load(scratch.path, written);
          await chmod(path, 0o600);
          return written;
        })
      : await writeTables(invocation, scratch.path, names);
    await nodeDisk.fsyncDirectory(scratch.path);
    if (isDatabase) excludeFile(target);
    else excludeFromImages(target);
    // Windows does not rename a directory over an empty one.
    if (existsSync(target)) await rmdir(target);
    await nodeDisk.rename(isDatabase ? path : scratch.path, target);
    await nodeDisk.fsyncDirectory(dirname(target));
    for (const line of describeDump(manifest, options.to)) terminal.print(line);
  } catch (cause) {
    if (!/no (?:disk )?space/i.test(String(cause))) throw cause;
    throw new Error(
      `a disk is full, so ${options.to} was not written; free some space, or choose another --to or TMPDIR`,
      { cause },
    );
  } finally {
    await scratch.remove();
  }
}

async function writeTables(
  invocation: Invocation<DumpFlags>,
  folder: string,
  names: readonly string[],
): Promise<Manifest> {
  const manifest = await writeFolder(
    invocation,
    folder,
    ({ machine, name }) => names.length === 0 || names.includes(machine) || names.includes(name),
    names.length > 0 ? names : undefined,
  );
  const { omitted, tables } = manifest;
  const unknown = names.find(
    (given) => !tables.some(({ machine, name }) => given === machine || given === name),
  );
  if (unknown === undefined) return manifest;
  throw new UsageError(
    `there is no machine or table ${unknown}; choose from ${[...tables.map(({ name }) => name), ...omitted].join(', ')}`,
  );
}

function* describeDump(
  { hasMaskedSecrets, tables, timeMs, warnings }: Manifest,
  to: string,
): Iterable<string> {
  const rows = tables.map(({ name, rowCount }) => [name, formatNumber(rowCount)]);
  yield* formatTable([{ title: 'table' }, { title: 'rows', align: 'right' }], rows);
  yield `\nWrote the data of ${formatTime(timeMs)} to ${to}. Later erasures do not reach this copy.`;
  if (hasMaskedSecrets) yield 'Secrets are masked. For a dump that you can import, add --reveal-secrets.';
  yield* warnings;
}
