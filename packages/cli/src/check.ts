import { InvalidArgumentError } from 'commander';
import {
  type Change,
  compareWith,
  type Comparison,
  findLockPath,
  LOCK_FILE_NAME,
  LockSyntaxError,
  type Verdict,
  VERDICTS,
} from '@decoraft/codegen';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { dirname, resolve } from 'pathe';
import { findCommit, git } from './git.js';
import { reportProblems } from './report.js';
import {
  type CliCommand,
  createTsconfigOption,
  EXIT,
  type ExitCode,
  type Terminal,
  UsageError,
} from './command.js';

const ALLOWED = { clients: 'breaks clients', drops: 'drops data' } as const;

interface CheckOptions {
  readonly against: string;
  readonly allow?: readonly (keyof typeof ALLOWED)[];
  readonly json?: true;
  readonly tsconfig?: string;
}

/** `decoraft check`: compares the classes with a released lock file. */
export const checkCommand: CliCommand<CheckOptions> = {
  define: (command, terminal) =>
    command
      .description(
        'Compares the current classes with the decoraft.lock.json of a release, and classifies each ' +
          'change: safe, breaks existing clients, drops data, or breaks the log, so that old entries or snapshots can ' +
          'no longer be replayed. Writes nothing.\n\n' +
          'Exits with 0 if all changes are safe, 1 if a change breaks something or the classes have ' +
          'problems, 2 for invalid arguments or if the release has no lock. docs/reference/changes.md ' +
          'lists all rules.',
      )
      .argument('[globs...]', 'Default: the same files as `generate`, and all files that either lock names.')
      .requiredOption(
        '--against <ref>',
        'The release: a branch, tag or commit of git that contains the lock, or a lock file.',
      )
      .option(
        '--allow <what>',
        'Accept `clients`: changes that break only clients; `drops`: data that a class names in `dropped`; or `clients,drops`.',
        parseAllowed,
      )
      .option('--json', 'Print the changes as JSON.')
      .addOption(createTsconfigOption(terminal)),
  run,
};

function parseAllowed(text: string): readonly string[] {
  const names = text.split(',');
  if (names.every((name) => Object.hasOwn(ALLOWED, name))) return names;
  throw new InvalidArgumentError('Allowed choices are clients, drops.');
}

async function run(
  patterns: readonly string[],
  { against, allow = [], json, tsconfig }: CheckOptions,
  terminal: Terminal,
): Promise<ExitCode> {
  const lockPath = findLockPath(terminal.cwd);
  const text = readReleasedLock(against, { cwd: terminal.cwd, directory: dirname(lockPath) });
  const comparison = compare(text, against, {
    cwd: terminal.cwd,
    lockPath,
    patterns,
    ...(tsconfig === undefined ? {} : { tsconfig }),
  });
  if (reportProblems(comparison, terminal)) return EXIT.failed;
  const lines = json
    ? [JSON.stringify({ against, changes: comparison.changes, indexes: comparison.indexes }, undefined, 2)]
    : describeChanges(comparison, against);
  for (const line of lines) terminal.print(line);
  const allowed: readonly Verdict[] = ['safe', ...allow.map((name) => ALLOWED[name])];
  const breaks = comparison.changes.filter(({ verdict }) => !allowed.includes(verdict));
  return breaks.length > 0 ? EXIT.failed : EXIT.done;
}

function compare(text: string, against: string, options: Parameters<typeof compareWith>[1]): Comparison {
  try {
    return compareWith(text, options);
  } catch (error) {
    if (!(error instanceof LockSyntaxError)) throw error;
    throw new UsageError(`--against ${against}: invalid lock: ${error.message}`, { cause: error });
  }
}

/** Describes changes line by line: breaking ones with reason and remedy, safe ones briefly. */
export function describeChanges(
  { changes, classCount, indexes }: Comparison,
  against: string,
): readonly string[] {
  const sections = VERDICTS.toReversed().flatMap((verdict) => {
    const own = changes.filter((change) => change.verdict === verdict);
    if (own.length === 0) return [];
    return [
      verdict,
      ...own.flatMap((change) => (verdict === 'safe' ? describeSafe(change) : describeBreaking(change))),
      '',
    ];
  });
  return [...sections, ...describeIndexBuilds(indexes), createSummary(changes, classCount, against)];
}

/** Announces the indexes that a deployment will build. Returns no lines if there are none. */
export function describeIndexBuilds(indexes: readonly string[]): readonly string[] {
  if (indexes.length === 0) return [];
  return [
    'The old release serves until these indexes are built:',
    ...indexes.map((name) => `  ${name}`),
    'Duplicates in a unique index, or data for which the new code throws, stop the switch.',
    '`npx decoraft status` shows the progress, and `npx decoraft rollback --force` cancels.',
  ];
}

function describeSafe({ after, before, details, rule, subject }: Change): readonly string[] {
  const parts = rule === 'code-changed' ? `: ${details.join(', ')}` : '';
  return [`  ${subject}  ${rule}${parts}`, ...formatSides(before, after)];
}

function describeBreaking({ after, before, details, remedy, rule, subject, why }: Change): readonly string[] {
  return [
    `  ${subject}  ${rule}: ${why}.`,
    ...formatSides(before, after),
    ...details.map((detail) => `      ${detail}`),
    ...(remedy === undefined ? [] : [`    → ${remedy}`]),
  ];
}

function formatSides(before: string | undefined, after: string | undefined): readonly string[] {
  return [
    ...(before === undefined ? [] : [`    - ${before}`]),
    ...(after === undefined || after === before ? [] : [`    + ${after}`]),
  ];
}

function createSummary(changes: readonly Change[], classCount: number, against: string): string {
  const counted = VERDICTS.toReversed().flatMap((verdict) => {
    const count = changes.filter((change) => change.verdict === verdict).length;
    return count === 0 ? [] : [`${count} ${count === 1 ? verdict : PLURAL[verdict]}`];
  });
  const classes = `${classCount} class${classCount === 1 ? '' : 'es'}`;
  return `${classes} against ${against}: ${counted.length === 0 ? 'nothing changed' : counted.join(', ')}.`;
}

const PLURAL: Readonly<Record<Verdict, string>> = {
  safe: 'safe',
  'breaks clients': 'break clients',
  'drops data': 'drop data',
  'breaks the log': 'break the log',
};

/**
 * Reads the lock file of a release.
 *
 * @param against A file, or a git revision: `main`, `v1.2.0`, `HEAD~3`.
 * @param places `cwd` resolves relative file paths; `directory` contains the current lock.
 * @throws UsageError if the file or revision does not exist, or the revision has no lock.
 */
export function readReleasedLock(
  against: string,
  {
    cwd,
    directory,
    option = '--against',
  }: { readonly cwd: string; readonly directory: string; readonly option?: string },
): string {
  const path = resolve(cwd, against);
  if (existsSync(path) && statSync(path).isFile()) return readFileSync(path, 'utf8');
  return readLockFromGit(against, directory, option);
}

function readLockFromGit(reference: string, directory: string, option: string): string {
  if (reference === '' || reference.startsWith('-')) {
    throw new UsageError(`${option} ${reference}: must be a file, or a branch, tag or commit of git`);
  }
  const commit = findCommit(directory, reference);
  if (commit === undefined) {
    throw new UsageError(`${option} ${reference}: neither a file nor a git revision`);
  }
  const lock = git(directory, ['show', `${commit}:./${LOCK_FILE_NAME}`]);
  if (lock === undefined) {
    throw new UsageError(
      `${option} ${reference}: has no ${LOCK_FILE_NAME}; run \`decoraft generate\` and commit the file first`,
    );
  }
  return lock;
}
