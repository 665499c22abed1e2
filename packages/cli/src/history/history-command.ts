import { type Command, InvalidArgumentError, Option } from 'commander';
import { assertSpelling } from 'decoraft/internal/base';
import type { Chain, MachineRelease, Replay, ReplayOptions } from 'decoraft/internal/features/replay';
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { interceptStartNode, type Program } from 'decoraft/internal/node';
import { join } from 'pathe';
import { type CliCommand, EXIT, type ExitCode, parseText, type Terminal } from '../command.js';
import { readEnvFile } from '../credentials.js';
import { ByteProgress, createInterruptSignal, formatBytes, formatNumber, Interrupted } from '../output.js';
import { createScratch, type Scratch } from '../scratch.js';
import { APP_HELP } from './app.js';
import { resolveArgument } from '../paths.js';

/** One run of a command that reads a history. */
export interface Invocation<Options> {
  /** A URL or an absolute path. */
  readonly from: string;
  readonly options: Options & { readonly app?: string };
  /** Its `print` and `printError` remove the progress bar first. */
  readonly terminal: Terminal;
  readonly signal: AbortSignal;
  readonly showProgress: (progress: Progress) => void;
  /** Removed when the command ends, like the replays. */
  readonly createTemporaryDirectory: () => Promise<string>;
}

interface Progress {
  readonly group: string;
  readonly step: string;
  readonly done: number;
  readonly total: number;
}

interface HistoryCommand<Options> {
  readonly description: string;
  readonly define: (command: Command) => void;
  readonly run: (invocation: Invocation<Options>) => Promise<ExitCode | void>;
}

export const BACKUP_VARIABLES_HELP =
  'Reads DECORAFT_BACKUP_KEY, and for S3 AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and ' +
  'AWS_ENDPOINT_URL, from the environment or the file .env.';

/** Adds the source, `--app`, the progress bar and Ctrl+C to a command. */
export function defineHistoryCommand<Options>(
  own: HistoryCommand<Options>,
): CliCommand<Invocation<Options>['options']> {
  return {
    define(command) {
      command
        .description(
          `${own.description}\n\n${BACKUP_VARIABLES_HELP}\n\n` +
            'Exits with 0 on success, 1 on failure, 2 for invalid arguments.',
        )
        .argument('<source>', 'A backup (s3://…, file:///… or a path) or a data directory.');
      own.define(command);
      command.option('--app <module>', APP_HELP, parseText);
    },
    run: ([source = ''], options, terminal) => withHistory({ source, options, terminal }, own.run),
  };
}

/** Runs `work` with the progress bar and Ctrl+C, and removes its temporary directories. */
export async function withHistory<Options>(
  {
    options,
    source,
    terminal: given,
  }: Pick<Invocation<Options>, 'options' | 'terminal'> & { readonly source: string },
  work: HistoryCommand<Options>['run'],
  afterInterrupt = 'nothing was changed',
): Promise<ExitCode> {
  const { showProgress, terminal } = withProgress(given);
  let scratch: Promise<Scratch> | undefined;
  async function createTemporaryDirectory(): Promise<string> {
    scratch ??= createScratch(tmpdir());
    return mkdtemp(join((await scratch).path, 'data-'));
  }
  loadBackupVariables(terminal.cwd);
  const from = resolveLocation(source, terminal);
  const signal = createInterruptSignal(terminal);
  try {
    return (
      (await work({ from, options, terminal, signal, showProgress, createTemporaryDirectory })) ?? EXIT.done
    );
  } catch (error) {
    if (!(signal.reason instanceof Interrupted)) throw error;
    terminal.printError(`decoraft: interrupted; ${afterInterrupt}`);
    return EXIT.failed;
  } finally {
    interceptStartNode(undefined);
    given.printOver?.('');
    await (await scratch)?.remove();
  }
}

/** Returns a URL or an absolute path. */
export function resolveLocation(location: string, { cwd }: Terminal): string {
  return location.includes('://') ? location : resolveArgument(cwd, location);
}

/** Resolves the value of `--erasures`. */
export function resolveErasures(given: string | undefined, terminal: Terminal): string | undefined {
  return given === undefined || given === 'none' ? given : resolveLocation(given, terminal);
}

/** Into the environment, because the user's program may read the backup with its own copy of Decoraft. */
export function loadBackupVariables(cwd: string): void {
  const saved = readEnvFile(cwd);
  assertSpelling(process.env);
  assertSpelling(saved);
  for (const [name, value] of Object.entries(saved))
    if (name === 'DECORAFT_BACKUP_KEY' || name.startsWith('AWS_')) process.env[name] ??= value;
}

/** Outside of a terminal, progress goes to standard error, so that the output can be piped. */
function withProgress(given: Terminal): Pick<Invocation<object>, 'showProgress' | 'terminal'> {
  let shown: { readonly label: string; readonly bar: ByteProgress } | undefined;
  const clearing = (print: (line: string) => void) => (line: string) => {
    shown?.bar.clear();
    print(line);
  };
  return {
    terminal: { ...given, print: clearing(given.print), printError: clearing(given.printError) },
    showProgress({ done, group, step, total }) {
      const label = `${step} ${group}:`;
      // Each step measures its own speed.
      if (shown?.label !== label)
        shown = { label, bar: new ByteProgress({ ...given, print: given.printError }, label) };
      shown.bar.show(done, total, ['replaying', 'dumping'].includes(step) ? formatNumber : formatBytes);
    },
  };
}

/** The warning for `--ignore-hashes`. */
export const UNCOMPARED_RESULTS =
  'Nothing is compared: calls may have other results here than their callers have received.';

/** Whether a chain is one snapshot without entries, as `decoraft backup create` writes it. */
export function isOnlySnapshot({ end, starts: [start] }: Chain): boolean {
  return start.open !== undefined && start.index === end.index;
}

/** Opens a replay with a progress bar, and closes it after `work`. */
export async function withReplay<Result>(
  { createTemporaryDirectory, showProgress, signal }: Invocation<object>,
  program: Program,
  options: { readonly chain: Chain } & Pick<ReplayOptions, 'ignoresDigests' | 'verifies'>,
  work: (replay: Replay) => Promise<Result>,
): Promise<Result> {
  const replay = await program.openReplay({
    ...options,
    signal,
    scratchDirectory: await createTemporaryDirectory(),
    onProgress: (progress) => showProgress({ group: options.chain.group, ...progress }),
  });
  try {
    return await work(replay);
  } finally {
    await replay.close();
  }
}

/** Declares the options of a `Selection`. */
export function addSelection(command: Command): Command {
  return command
    .option('--at <time>', 'The state at this time, such as 2026-03-01T14:30:00Z.', parseTime)
    .addOption(
      new Option(
        '--before <index>',
        'The state just before this entry: without any command of its batch, and without its timers.',
      )
        .argParser(parseIndex)
        .conflicts('at'),
    )
    .option('--group <name>', 'The group whose indexes are meant. Default: main.', parseText)
    .option(
      '--cluster <id,…>',
      'If several clusters have used the location: see `decoraft backup list`.',
      parseList,
    );
}

export function parseList(text: string): readonly string[] {
  return parseText(text).split(',');
}

/** Returns `undefined` unless the text is like `accounts@2`. */
export function parseRelease(text: string): MachineRelease | undefined {
  const [, machine, release] = /^(.+)@(\d+)$/.exec(text) ?? [];
  return machine === undefined ? undefined : { machine, release: Number(release) };
}

export function parseBeginning(text: string): Date | number | MachineRelease {
  return parseRelease(text) ?? (text.includes('-') ? parseTime(text) : parseIndex(text));
}

/** Accepts the separators that the console shows. */
export function parseIndex(text: string): number {
  const index = Number(text.replaceAll(',', ''));
  if (/^\d[\d,]*$/.test(text) && Number.isSafeInteger(index) && index > 0) return index;
  throw new InvalidArgumentError('It must be the index of an entry, such as 1042.');
}

/** Requires a zone: the operator's computer and the logs rarely have the same. */
export function parseTime(text: string): Date {
  const [, day = ''] =
    /^(\d{4}-\d\d-\d\d)[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)$/.exec(text) ?? [];
  const time = new Date(text.replace(' ', 'T'));
  // `Date` turns February 30 into a day in March.
  if (Number.isNaN(+time) || new Date(day).toJSON()?.slice(0, 10) !== day)
    throw new InvalidArgumentError(
      'It must be a time with a zone, such as 2026-03-01T14:30:00Z or 2026-03-01T15:30+01:00.',
    );
  if (+time > Date.now())
    throw new InvalidArgumentError(`It is in the future: now is ${new Date().toISOString()}.`);
  return time;
}
