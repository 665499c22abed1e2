import {
  addRelease,
  type Build,
  createGenerator,
  findLockPath,
  type GenerateResult,
  type Generator,
  isLockedMachine,
  isReleased,
  type KeptCode,
  listUnreleased,
  type LockedMachine,
  matchClasses,
  planRelease,
  prune,
  readLock,
  removeUnusedModules,
  staleFiles,
  writeFiles,
  writeRelease,
} from '@decoraft/codegen';
import { isWorkflow } from 'decoraft/internal/protocol';
import { Option } from 'commander';
import { dirname, relative } from 'pathe';
import { readReleasedLock } from '../check.js';
import {
  type CliCommand,
  createTsconfigOption,
  EXIT,
  type ExitCode,
  parseText,
  type Terminal,
} from '../command.js';
import { GLOBS_HELP, type SourceFlags, toGenerateOptions, write } from '../generate.js';
import { reportProblems, reportStale } from '../report.js';
import { DeletedReleases } from './deleted-releases.js';
import { EarlierCode } from './earlier-code.js';

interface ReleaseFlags extends SourceFlags {
  readonly check?: true;
  readonly discard?: readonly string[];
  readonly from?: string;
  readonly prune?: string;
  readonly repair?: true;
}

/** `decoraft release`: keeps the code that is about to be deployed. */
export const releaseCommand: CliCommand<ReleaseFlags> = {
  define: (command, terminal) =>
    command
      .description(
        'Generates, and keeps the code of each changed machine as a numbered file in releases/, next to its ' +
          'source. Commit these files: later builds run old log entries with them. Brings back releases that ' +
          '`git revert` has deleted.\n\n' +
          'Exits with 0 on success, 1 for problems or a missing release, 2 for invalid arguments.',
      )
      .argument('[globs...]', GLOBS_HELP)
      .addOption(
        new Option(
          '--check',
          'Write nothing; exit with 1 if a machine needs a release, a release was deleted, or generated files are stale.',
        ).conflicts(['from', 'prune']),
      )
      .option(
        '--from <source>',
        'First keep code that was deployed without a release: the ID that a node prints, a revision of git, or the directory of that project.',
        parseText,
      )
      .addOption(
        new Option(
          '--prune <ref>',
          'Only delete the releases before those of this revision of git, or lock file: the oldest build that a node or backup may still need.',
        ).conflicts('from'),
      )
      .addOption(
        new Option(
          '--discard <files...>',
          'First delete these releases for good, because they were never deployed. Their numbers stay taken.',
        ).conflicts(['check', 'from', 'prune']),
      )
      .addOption(
        new Option(
          '--repair',
          'Replace a released migrate() that has failed. Data that it has converted stays as it is.',
        ).conflicts(['check', 'prune']),
      )
      .option('--out <dir>', 'As for `generate`.')
      .option('--no-links', 'As for `generate`.')
      .addOption(createTsconfigOption(terminal)),
  run,
};

async function run(patterns: readonly string[], flags: ReleaseFlags, terminal: Terminal): Promise<ExitCode> {
  const options = { ...toGenerateOptions(patterns, flags, terminal), lockPath: findLockPath(terminal.cwd) };
  const generator = createGenerator({ ...options, repairsMigration: flags.repair ?? false });
  const result = generator.generate();
  const deleted = new DeletedReleases(result.builds, dirname(options.lockPath), terminal);
  if (deleted.reportHiddenRevert()) return EXIT.failed;
  if (flags.check) return deleted.report() ? EXIT.failed : check(result, terminal);
  if (flags.prune !== undefined) {
    if (deleted.report() || reportProblems(result, terminal)) return EXIT.failed;
    const lock = readReleasedLock(flags.prune, {
      cwd: terminal.cwd,
      directory: dirname(options.lockPath),
      option: '--prune',
    });
    pruneAll(result.builds, readLock(lock).classes.filter(isLockedMachine), terminal);
    return write(generator.generate(), terminal);
  }
  if (flags.discard) deleted.discard(flags.discard);
  deleted.restore();
  // Before the problems are reported: the earlier code may solve them.
  if (flags.from !== undefined && result.builds.length > 0) {
    const found = new EarlierCode(options).find(flags.from);
    for (const kept of found) keepEarlier(kept, result.builds, terminal);
  }
  return release(generator, terminal);
}

function release(generator: Generator, terminal: Terminal): ExitCode {
  const result = generator.generate();
  if (result.problems.length > 0) return write(result, terminal);
  // Machines may import generated files.
  writeFiles(result);
  const planned = result.builds.map((build) => ({ build, file: planRelease(build) }));
  for (const { build, file } of planned) if (file) writeRelease(file, build);
  removeUnusedModules(result.builds);
  const exitCode = write(generator.generate(), { ...terminal, print: () => undefined });
  for (const { build, file } of planned) {
    const subject = `${build.name}: release ${build.code.release}`;
    terminal.print(
      file
        ? `${subject} ${describeRelease(build)}: ${relative(terminal.cwd, file.path)}`
        : `${subject} is up to date.`,
    );
  }
  if (planned.some(({ file }) => file))
    terminal.print('Commit the releases with the generated files, and deploy.');
  return exitCode;
}

/** The fingerprint has the code of a workflow under `start`, a command that the user has not written. */
function listChangedParts(build: Build): readonly string[] | undefined {
  return listUnreleased(build)?.map((part) =>
    part === 'command start' && isWorkflow(build) ? 'workflow run' : part,
  );
}

function describeRelease(build: Build): string {
  const changed = listChangedParts(build);
  if (!changed) return 'is the first';
  return changed.length > 0
    ? `changes ${changed.join(', ')}`
    : 'has additions, or other types, queries or options';
}

function check(result: GenerateResult, terminal: Terminal): ExitCode {
  if (reportProblems(result, terminal) || reportStale(result, staleFiles(result), terminal))
    return EXIT.failed;
  const unreleased = result.builds.filter((build) => !isReleased(build));
  for (const build of unreleased)
    terminal.printError(`${build.name} has ${describeUnreleased(build)}: run \`npx decoraft release\`.`);
  return unreleased.length > 0 ? EXIT.failed : EXIT.done;
}

function describeUnreleased(build: Build): string {
  const changed = listChangedParts(build);
  if (!changed) return 'no release';
  return `unreleased changes (${changed.join(', ') || 'additions, types, queries or options'})`;
}

function keepEarlier(kept: KeptCode, builds: readonly Build[], { cwd, print, printError }: Terminal): void {
  const build = findBuild(kept, builds);
  if (!build)
    return printError(
      `warning: ${kept.name} was not kept, because no current class takes its place; give the class that name for this run`,
    );
  const file = addRelease(kept, build);
  if (file) print(`${build.name}: kept earlier code: ${relative(cwd, file.path)}`);
}

function pruneAll(
  builds: readonly Build[],
  oldest: readonly LockedMachine[],
  { cwd, print }: Terminal,
): void {
  const orphans = oldest.flatMap((locked) => {
    const build = findBuild(locked, builds);
    return build ? prune(build, locked) : [];
  });
  for (const path of [...orphans, ...removeUnusedModules(builds)]) print(`removed ${relative(cwd, path)}`);
  if (orphans.length === 0) print('No release can be deleted.');
}

/** The class may have been renamed or moved since. */
function findBuild(locked: LockedMachine, builds: readonly Build[]): Build | undefined {
  const { now } = matchClasses([locked], builds, () => true).find(({ before }) => before)!;
  return builds.find((build) =>
    now ? build === now : build.releases.some(({ name }) => name === locked.name),
  );
}
