import {
  type Application,
  createGenerator,
  findLockPath,
  freeze,
  type GenerateResult,
  type Generator,
  getApplicationId,
  keepDraft,
  type KeptCode,
  listUnbuiltIndexes,
  listUnprovedMethods,
  listUnreleased,
  prune,
  readLock,
  removeUnusedParts,
  staleFiles,
  writeFiles,
  writeRelease,
} from '@decoraft/codegen';
import { Option } from 'commander';
import { relative } from 'pathe';
import { describeIndexBuilds, readReleasedLock } from '../check.js';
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
import { tryRelease } from './trial.js';

interface ReleaseFlags extends SourceFlags {
  readonly check?: true;
  readonly discard?: readonly string[];
  readonly from?: string;
  readonly listGuarded?: true;
  readonly prune?: string;
  readonly repair?: true;
}

/** `decoraft release`: keeps the code that is about to be deployed. */
export const releaseCommand: CliCommand<ReleaseFlags> = {
  define: (command, terminal) =>
    command
      .description(
        'Generates, and keeps the code of all machines as the next numbered release in releases/. ' +
          'Commit its files, and never edit them: later builds run old log entries with them. Brings back releases that ' +
          '`git revert` has deleted.\n\n' +
          'Exits with 0 on success, 1 for problems or a missing release, 2 for invalid arguments.',
      )
      .argument('[globs...]', GLOBS_HELP)
      .addOption(
        new Option(
          '--check',
          'Write nothing; exit with 1 if the application needs a release, a release was deleted, or generated files are stale. In production, a node refuses code without a release.',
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
          'Only delete the releases before those of this revision of git, or lock file: the oldest build that a node or backup may still need. Releases that old entities may need stay.',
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
      .addOption(
        new Option(
          '--list-guarded',
          'Only generate, and list the commands and queries that keep all guards of the state, each with the line that causes it.',
        ).conflicts(['check', 'discard', 'from', 'prune']),
      )
      .option('--out <dir>', 'As for `generate`.')
      .option('--no-links', 'As for `generate`.')
      .addOption(createTsconfigOption(terminal)),
  run,
};

async function run(patterns: readonly string[], flags: ReleaseFlags, terminal: Terminal): Promise<ExitCode> {
  const options = { ...toGenerateOptions(patterns, flags, terminal), lockPath: findLockPath(terminal.cwd) };
  const takesNewRules = !flags.check && !flags.listGuarded && flags.prune === undefined;
  const generator = createGenerator({ ...options, repairsMigration: flags.repair ?? false, takesNewRules });
  const result = generator.generate();
  const { application } = result;
  // The classes have problems, or are all services.
  if (!application) return flags.check ? check(result, terminal) : write(result, terminal);
  if (flags.listGuarded) return listGuarded(application, result, terminal);
  const deleted = new DeletedReleases(application, terminal);
  if (deleted.reportHiddenRevert()) return EXIT.failed;
  if (flags.check) return deleted.report() ? EXIT.failed : check(result, terminal);
  if (flags.prune !== undefined) {
    if (deleted.report() || reportProblems(result, terminal)) return EXIT.failed;
    pruneBefore(flags.prune, application, terminal);
    return write(generator.generate(), terminal);
  }
  if (flags.discard) deleted.discard(flags.discard);
  deleted.restore();
  // Before the problems are reported: the earlier code may solve them.
  if (flags.from !== undefined) keepEarlier(new EarlierCode(options).find(flags.from), application, terminal);
  return release(generator, terminal);
}

async function release(generator: Generator, terminal: Terminal): Promise<ExitCode> {
  // Machines may import generated files, whose absence would change their fingerprints.
  writeFiles(generator.generate());
  const result = generator.generate();
  const { application, problems } = result;
  if (!application || problems.length > 0) return write(result, terminal);
  const { folder, isReleased, number } = application;
  writeFiles(result);
  const changes = listUnreleased(application);
  const indexes = listUnbuiltIndexes(application);
  const code = isReleased ? undefined : freeze(application);
  try {
    if (code) await tryRelease(application, code);
  } catch (thrown) {
    // The generated files already name the draft.
    keepDraft(application);
    throw thrown;
  }
  const path = code && writeRelease(folder, code);
  removeUnusedParts(folder);
  const exitCode = write(generator.generate(), { ...terminal, print: () => undefined });
  if (path === undefined) terminal.print(`Release ${number} is up to date.`);
  else {
    terminal.print(`Release ${number}: ${relative(terminal.cwd, path)}`);
    for (const change of changes) terminal.print(`  ${change}`);
    for (const line of describeIndexBuilds(indexes)) terminal.print(line);
    terminal.print('Commit the release with the generated files, and deploy.');
  }
  return exitCode;
}

function listGuarded(application: Application, result: GenerateResult, terminal: Terminal): ExitCode {
  // Machines may import generated files.
  const exitCode = write(result, { ...terminal, print: () => undefined });
  if (exitCode !== EXIT.done) return exitCode;
  const { lines, methodCount } = listUnprovedMethods(application);
  for (const line of lines) terminal.print(line);
  terminal.print(`Proved: ${methodCount - lines.length} of ${methodCount} commands and queries.`);
  return exitCode;
}

function check(result: GenerateResult, terminal: Terminal): ExitCode {
  if (reportProblems(result, terminal) || reportStale(result, staleFiles(result), terminal))
    return EXIT.failed;
  const { application } = result;
  if (!application || application.isReleased) return EXIT.done;
  const problem = application.folder.releases.length > 0 ? 'unreleased changes' : 'no release';
  terminal.printError(`The application has ${problem}: run \`npx decoraft release\`.`);
  for (const change of listUnreleased(application)) terminal.printError(`  ${change}`);
  return EXIT.failed;
}

/** The code keeps the number under which it has run, even if another release has taken that number since. */
function keepEarlier(kept: KeptCode, application: Application, { cwd, print }: Terminal): void {
  const folder = application.folder.reopen();
  if (folder.releases.some(({ id }) => id === kept.manifest.id)) return;
  print(`Kept earlier code: ${relative(cwd, writeRelease(folder, kept))}`);
}

function pruneBefore(reference: string, application: Application, { cwd, print }: Terminal): void {
  const lock = readLock(readReleasedLock(reference, { cwd, directory: application.root, option: '--prune' }));
  const paths = prune(application, getApplicationId(lock));
  for (const path of [...paths, ...removeUnusedParts(application.folder)])
    print(`removed ${relative(cwd, path)}`);
  if (paths.length === 0) print('No release can be deleted.');
}
