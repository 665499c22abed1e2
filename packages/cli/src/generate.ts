import { Option } from 'commander';
import { getErrorMessage } from 'decoraft/internal/base';
import {
  createGenerator,
  DEFAULT_PATTERNS,
  findLockPath,
  generate,
  generateOpenApi,
  type GenerateOptions,
  type GenerateResult,
  type Generator,
  keepDraft,
  type ServedClass,
  staleFiles,
  writeFiles,
} from '@decoraft/codegen';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, resolve } from 'pathe';
import { DevLoop, type DevProgram } from './dev/loop.js';
import { reportProblems, reportStale, reportWritten } from './report.js';
import {
  type CliCommand,
  createTsconfigOption,
  EXIT,
  type ExitCode,
  type Terminal,
  UsageError,
} from './command.js';
import { TreeWatcher } from './tree-watcher.js';

export const GLOBS_HELP = `Default: ${DEFAULT_PATTERNS.join(', ')}, except in node_modules, dist and generated. The machines in decoraft.lock.json are always included.`;

export interface SourceFlags {
  readonly out?: string;
  readonly links: boolean;
  readonly tsconfig?: string;
}

interface GenerateFlags extends SourceFlags {
  readonly check?: true;
  readonly watch?: true;
  readonly lock: boolean;
  readonly resetLock?: true;
  readonly openapi?: string | true;
  readonly serve?: readonly string[];
}

/** `decoraft generate`: writes typed clients and operation tables for decorated classes. */
export const generateCommand: CliCommand<GenerateFlags> = {
  define: (command, terminal) =>
    command
      .description(
        'Reads the classes that extend StateMachine or RpcService, and writes a client and an operation ' +
          'table for each.\n\n' +
          'Exits with 0 on success, 1 for problems or stale files, 2 for invalid arguments.',
      )
      .argument('[globs...]', GLOBS_HELP)
      .option(
        '--out <dir>',
        'Write all files to this directory. Default: generated/ next to each source file.',
      )
      .option('--check', 'Write nothing; list stale files, and exit with 1 if there are any.')
      .addOption(
        new Option('--watch', 'Keep running, and generate again after every change.').conflicts('check'),
      )
      .option(
        '--no-links',
        'Omit the links that editors follow from a client to its class. Clients import the types of ' +
          'their classes for these links; without them, a project can compile the clients alone, if all types in their signatures are exported from other files.',
      )
      .option(
        '--no-lock',
        'Do not update decoraft.lock.json, which records the ids and types of all classes.',
      )
      .addOption(
        new Option(
          '--reset-lock',
          'Ignore the data that unreleased code may have stored. Nodes refuse such data: delete it.',
        ).conflicts(['check', 'watch']),
      )
      .addOption(
        new Option(
          '--openapi [file]',
          'Write only the OpenAPI document of the HTTP API, to openapi.json by default.',
        ).conflicts('watch'),
      )
      .option(
        '--serve <name=Class>',
        'For --openapi: a name in `machines` or `services`, as in visits=Counter or "rooms=entities(Room)". ' +
          'Repeat it for each. Default: every class, under the name that it states, or else its own with a lower-case first letter.',
        (text: string, earlier: readonly string[] | undefined) => [...(earlier ?? []), text],
      )
      .addOption(createTsconfigOption(terminal)),
  run,
};

async function run(patterns: readonly string[], flags: GenerateFlags, terminal: Terminal): Promise<ExitCode> {
  const { cwd } = terminal;
  const { lock, resetLock: resetsLock = false } = flags;
  const options = {
    ...toGenerateOptions(patterns, flags, terminal),
    resetsLock,
    ...(lock && { lockPath: findLockPath(cwd) }),
  };
  if (flags.openapi) return writeOpenApi(options, flags, terminal);
  if (flags.serve) throw new UsageError('--serve only applies to --openapi');
  if (flags.check) return check(options, terminal);
  if (!flags.watch) return write(generate(options), terminal);
  await generateOnChange(createGenerator(options), terminal);
  return EXIT.done;
}

export function toGenerateOptions(
  patterns: readonly string[],
  { links, out, tsconfig }: SourceFlags,
  { cwd }: Terminal,
): GenerateOptions {
  return {
    cwd,
    patterns,
    hasLinks: links,
    ...(out !== undefined && { outDirectory: out }),
    ...(tsconfig !== undefined && { tsconfig }),
  };
}

export function write(result: GenerateResult, terminal: Terminal): ExitCode {
  if (reportProblems(result, terminal)) return EXIT.failed;
  const written = writeFiles(result);
  try {
    keepDraft(result.application);
  } catch (thrown) {
    terminal.printError(`error: ${getErrorMessage(thrown)}`);
    return EXIT.failed;
  }
  reportWritten(result, written, terminal);
  return EXIT.done;
}

function check(options: GenerateOptions, terminal: Terminal): ExitCode {
  const result = generate(options);
  if (reportProblems(result, terminal)) return EXIT.failed;
  return reportStale(result, staleFiles(result), terminal) ? EXIT.failed : EXIT.done;
}

function writeOpenApi(options: GenerateOptions, flags: GenerateFlags, terminal: Terminal): ExitCode {
  const file = typeof flags.openapi === 'string' ? flags.openapi : 'openapi.json';
  // A source that follows the option must not be overwritten.
  if (!file.endsWith('.json')) throw new UsageError(`--openapi ${file}: the file must end in .json`);
  const path = resolve(options.cwd, file);
  const result = generateOpenApi(options, flags.serve?.map(parseServed), path);
  if (reportProblems(result, terminal)) return EXIT.failed;
  const isCurrent = existsSync(path) && readFileSync(path, 'utf8').replaceAll('\r\n', '\n') === result.text;
  if (flags.check && !isCurrent) {
    terminal.printError(`${file} is stale; run the same command without --check`);
    return EXIT.failed;
  }
  if (!isCurrent) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, result.text);
  }
  terminal.print(isCurrent ? `${file} is up to date.` : `Wrote ${file}.`);
  if (!flags.serve)
    terminal.printError(
      'A class without `singleton` or `entities` counts as a single machine. Pass --serve if you register one under another name, or as entities.',
    );
  return EXIT.done;
}

function parseServed(text: string): ServedClass {
  const [, name, entity, className = entity] = /^([^=]+)=(?:entities\(([\w$]+)\)|([\w$]+))$/.exec(text) ?? [];
  if (name && className) return { name, className, isEntities: entity !== undefined };
  throw new UsageError(`--serve ${text}: must be name=Class or name=entities(Class)`);
}

interface WatchOptions {
  /** Filters the changed paths. `inputs` are the files that the generator has read so far. */
  readonly isRelevant?: (path: string, inputs: readonly string[]) => boolean;
  readonly program?: DevProgram;
}

/** Generates now, and after every change in the working directory or to an input file, until interrupted. */
export async function generateOnChange(
  generator: Generator,
  terminal: Terminal,
  { isRelevant = () => true, program }: WatchOptions = {},
): Promise<void> {
  let inputs: readonly string[] = [];
  const watcher = new TreeWatcher(terminal.cwd, {
    changed: (path) => {
      if (isRelevant(path, inputs)) loop.changed(path);
    },
    failed: (error) => terminal.printError(`cannot watch for changes: ${getErrorMessage(error)}`),
  });
  const loop = new DevLoop(generator, {
    generated(result) {
      // A build may delete a file, and write it again.
      inputs = [...new Set([...inputs, ...result.inputs])];
      if (result.problems.length === 0)
        watcher.ignore([...result.files.map(({ path }) => path), ...result.orphans]);
      watcher.watchFiles(inputs);
      reportProblems(result, terminal);
    },
    written: (result, written) => reportWritten(result, written, terminal),
    offered: (names) => terminal.print(`Switching to the new code of ${names.join(', ')}`),
    failed: (message) => terminal.printError(`error: ${message}`),
  });
  await watcher.whenReady();
  await loop.run(program);
  // The first run has named the files outside of the project.
  await watcher.whenReady();
  terminal.print('Watching for changes; press Ctrl+C to stop.');
  await terminal.untilInterrupted();
  await watcher.close();
  await loop.close();
}
