import { InvalidArgumentError } from 'commander';
import { DecoraftError, getErrorMessage, getErrorMessageWithoutCode } from 'decoraft/internal/base';
import {
  type Check,
  describeEvent,
  FAULT_KINDS,
  type FaultKind,
  shrink,
  simulate,
  SimulationFailed,
  type SimulationOptions,
} from 'decoraft/testing';
import { existsSync } from 'node:fs';
import { relative } from 'pathe';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { type CliCommand, EXIT, type ExitCode, type Terminal, UsageError } from './command.js';
import { Progress, SimulationTotals, summarize } from './simulation-report.js';
import { resolveArgument } from './paths.js';

const DEFAULT_SEEDS = 10;
const MAX_NODES = 9;
const MAX_CLIENTS = 100;
/** Real milliseconds to spend on the search for a shorter run. */
const SHRINK_LIMIT_MS = 30_000;

interface SimulateFlags extends Pick<
  SimulationOptions,
  'clients' | 'durationMs' | 'hostile' | 'nodes' | 'seed' | 'steps' | 'stress' | 'withoutFaults'
> {
  readonly seeds?: number;
  readonly faults?: string;
  readonly shrink: boolean;
  readonly trace?: true;
}

/** `decoraft simulate`: runs clusters with simulated time, network and disks, and injects faults. */
export const simulateCommand: CliCommand<SimulateFlags> = {
  define: (command) =>
    command
      .description(
        'Runs clusters of real nodes on simulated time, network and disks, injects faults, and checks ' +
          'the guarantees of Raft. The seed determines the whole run, on every computer. Stops at the ' +
          'first failure. Ctrl+C stops it and prints the totals.\n\n' +
          'Exits with 0 if all checks passed, 1 if one failed, 2 for invalid arguments.',
      )
      // Optional only for commander, whose error would not say what to do.
      .usage('[options] <module>')
      .argument(
        '[module]',
        'A JavaScript module whose exports, or whose default export, are the options of `simulate` from ' +
          'decoraft/testing: at least `machines` and `workload`. If they have a state of their own, the default ' +
          'export must be a function that creates them for each run. For TypeScript, use `node --import tsx ' +
          'node_modules/@decoraft/cli/dist/main.js simulate MODULE`.',
      )
      .option('--seed <n>', 'First seed. Default: 1.', createIntegerParser(0))
      .option('--seeds <n>', 'Number of seeds. Default: 1 with --seed, otherwise 10.', createIntegerParser(1))
      .option('--nodes <n>', 'Nodes of the cluster, 1 to 9. Default: 3.', createIntegerParser(1, MAX_NODES))
      .option('--clients <n>', 'Clients of the cluster. Default: 2.', createIntegerParser(1, MAX_CLIENTS))
      .option(
        '--duration-ms <ms>',
        'Simulated milliseconds with faults. Default: 20000.',
        createIntegerParser(1),
      )
      .option('--steps <n>', 'Stop injecting faults after this many events.', createIntegerParser(1))
      .option('--faults <kind,…>', `Inject all faults, none, or only these: ${FAULT_KINDS.join(', ')}.`)
      .option(
        '--without-faults <n,…>',
        'Skip faults by their position in the schedule of one seed.',
        (text) => text.split(',').map(createIntegerParser(0)),
      )
      .option('--no-shrink', 'Report a failure as found, without searching for a shorter run.')
      .option(
        '--stress',
        'Add commands and events at the size limits, and many timers that are due together.',
      )
      .option('--hostile', 'Add a client with a valid token that sends extreme numbers, sizes and orders.')
      .option('--trace', 'Print every event.'),
  async run([module], flags, terminal) {
    if (module === undefined) {
      throw new UsageError(
        'simulate needs a module that exports your `machines` and a `workload`, the options of `simulate` ' +
          'from decoraft/testing; write one, then run: npx decoraft simulate FILE.js',
      );
    }
    const args = toArguments(module, flags);
    return new SimulationRunner(args, await loadModule(module, terminal.cwd), terminal).all();
  },
};

/** Parsed arguments of `decoraft simulate`. */
interface SimulateArguments {
  /** Path of the user's module as given. */
  readonly module: string;
  readonly firstSeed: number;
  /** Number of seeds. */
  readonly seeds: number;
  /** Options from the command line. They override those of the module and the simulator's defaults. */
  readonly options: Partial<SimulationOptions>;
  /** The value of `--faults`, for the command that reproduces a failure. */
  readonly faults: string | undefined;
  readonly mayShrink: boolean;
  readonly showTrace: boolean;
}

function toArguments(module: string, flags: SimulateFlags): SimulateArguments {
  const { faults, seed, seeds: givenSeeds, shrink: mayShrink, trace: showTrace = false, ...options } = flags;
  const seeds = givenSeeds ?? (seed === undefined ? DEFAULT_SEEDS : 1);
  if (options.withoutFaults && seeds > 1) {
    throw new UsageError(
      '--without-faults refers to the faults of one run; use it with --seed and without --seeds',
    );
  }
  return {
    module,
    firstSeed: seed ?? 1,
    seeds,
    options: { ...options, ...(faults !== undefined && { faults: parseFaults(faults) }) },
    faults,
    mayShrink,
    showTrace,
  };
}

/** Runs all seeds of one command. */
class SimulationRunner {
  readonly #args: SimulateArguments;
  readonly #createOwnOptions: () => SimulationOptions;
  readonly #terminal: Terminal;
  readonly #totals = new SimulationTotals();
  readonly #progress: Progress;
  readonly #interruption: InterruptCheck;

  constructor(args: SimulateArguments, createOptions: () => SimulationOptions, terminal: Terminal) {
    this.#args = args;
    this.#terminal = terminal;
    this.#progress = new Progress(terminal, args.seeds);
    this.#interruption = new InterruptCheck(terminal);
    this.#createOwnOptions = createOptions;
  }

  #createOptions(seed: number): SimulationOptions {
    const options = { ...this.#createOwnOptions(), ...this.#args.options, seed };
    // The options are still unchecked: spreading `checks` could throw.
    return { ...options, checks: [options.checks ?? [], this.#interruption.check].flat() };
  }

  async all(): Promise<ExitCode> {
    const { firstSeed, seeds } = this.#args;
    let failure: SimulationFailed | undefined;
    for (let at = 0; at < seeds && !failure && !this.#interruption.isInterrupted; at++) {
      failure = await this.#runSeed(firstSeed + at);
      this.#progress.show(this.#totals);
    }
    this.#progress.clear();
    const elapsedMs = this.#progress.elapsedMs;
    if (failure) await this.#reportFailure(failure);
    if (this.#interruption.isInterrupted) this.#terminal.print('Interrupted. Totals:');
    for (const line of summarize(this.#totals, elapsedMs)) this.#terminal.print(line);
    return failure ? EXIT.failed : EXIT.done;
  }

  /** Returns the failure, or undefined if the run succeeded or was interrupted. */
  async #runSeed(seed: number): Promise<SimulationFailed | undefined> {
    const { showTrace } = this.#args;
    const observer: Partial<SimulationOptions> = showTrace
      ? { onEvent: (event) => this.#terminal.print(describeEvent(event)) }
      : {};
    try {
      const report = await simulate({ ...this.#createOptions(seed), ...observer });
      this.#totals.add(report);
      if (showTrace || this.#args.seeds === 1) this.#printHash(seed, report.traceHash);
      return undefined;
    } catch (error) {
      if (!(error instanceof SimulationFailed)) throw this.#explainRefusal(error);
      if (this.#interruption.isInterrupted) return undefined;
      this.#totals.add(error.report, true);
      return error;
    }
  }

  #explainRefusal(error: unknown): unknown {
    if (!(error instanceof DecoraftError) || error.code !== 'InvalidArgument') return error;
    const place = `the exports of ${this.#args.module} are not valid options: `;
    return new UsageError(place + getErrorMessageWithoutCode(error), { cause: error });
  }

  #printHash(seed: number, hash: string): void {
    this.#progress.clear();
    this.#terminal.print(`seed ${seed}: trace hash ${hash}`);
  }

  async #reportFailure(failure: SimulationFailed): Promise<void> {
    const shortest = this.#args.mayShrink ? await this.#shrink(failure) : failure;
    reportFailure(shortest, this.#args, this.#terminal);
    if (shortest === failure) return;
    const { events, traceHash } = failure.report;
    this.#terminal.printError(
      `original    ${formatReproduceCommand(failure, this.#args, this.#terminal.cwd)}`,
    );
    this.#terminal.printError(`            trace hash ${traceHash}, ${events} events`);
  }

  async #shrink(failure: SimulationFailed): Promise<SimulationFailed> {
    const createOptions = (): SimulationOptions => {
      const { onEvent: _, ...options } = this.#createOptions(failure.report.seed);
      return options;
    };
    this.#terminal.printError(
      `Seed ${failure.report.seed} failed; searching for a shorter run with the same failure…`,
    );
    return shrink(createOptions, failure, { limitMs: SHRINK_LIMIT_MS });
  }
}

function createIntegerParser(min: number, max = Number.MAX_SAFE_INTEGER): (text: string) => number {
  return (text) => {
    const number = Number(text);
    if (/^\d+$/.test(text) && number >= min && number <= max) return number;
    const isOpen = max === Number.MAX_SAFE_INTEGER && !(number > max);
    const range = isOpen ? `of at least ${min}` : `from ${min} to ${max}`;
    throw new InvalidArgumentError(`It must be an integer ${range}.`);
  };
}

/** Enables only the named kinds, with equal weights. `all` uses the simulator's default weights. */
function parseFaults(text: string): NonNullable<SimulationOptions['faults']> {
  if (text === 'none') return 'none';
  if (text === 'all') return {};
  const named = new Set<string>(text.split(','));
  const unknown = [...named].filter((name) => !FAULT_KINDS.includes(name as FaultKind));
  if (unknown.length > 0) {
    throw new UsageError(
      `--faults: unknown fault '${unknown.join("', '")}'; use ${FAULT_KINDS.join(', ')}, none or all`,
    );
  }
  return Object.fromEntries(FAULT_KINDS.map((kind) => [kind, named.has(kind) ? 1 : 0]));
}

const MAIN = fileURLToPath(new URL('./main.js', import.meta.url));
/** Errors of Node for TypeScript that it cannot load without tsx. */
const TYPESCRIPT_ERRORS: ReadonlySet<unknown> = new Set([
  'ERR_UNKNOWN_FILE_EXTENSION',
  'ERR_UNSUPPORTED_TYPESCRIPT_SYNTAX',
  'ERR_INVALID_TYPESCRIPT_SYNTAX',
  'ERR_UNSUPPORTED_NODE_MODULES_TYPE_STRIPPING',
]);

const isTypeScript = (path: string): boolean => /\.[cm]?tsx?$/.test(path);

/** Formats the start of a command line that runs this CLI with TypeScript support, on every system. */
function formatTsxCommand(cwd: string): string {
  return `node --import tsx ${relative(cwd, MAIN)}`;
}

/**
 * Loads the options of a simulation: the named exports of a module, or its default export, which may be a function
 * that creates them for each run. `simulate` checks them.
 *
 * @throws UsageError if Node cannot find or load the module; an Error if the module itself throws.
 */
async function loadModule(path: string, cwd: string): Promise<() => SimulationOptions> {
  const absolute = resolveArgument(cwd, path);
  if (!existsSync(absolute)) throw new UsageError(`${path} does not exist`);
  try {
    const module = (await import(pathToFileURL(absolute).href)) as Record<string, unknown>;
    const { default: defaultExport, ...named } = module;
    if (named['machines'] === undefined && typeof defaultExport === 'function')
      return defaultExport as () => SimulationOptions;
    const options: unknown =
      named['machines'] === undefined && isRecord(defaultExport) ? defaultExport : named;
    return () => options as SimulationOptions;
  } catch (error) {
    if (!needsTsx(path, error))
      throw new Error(`cannot load ${path}: ${getErrorMessage(error)}`, { cause: error });
    throw new UsageError(
      `Node ${process.version} cannot load ${path} or one of its imports: TypeScript with decorators requires tsx. ` +
        `Run \`npm install --save-dev tsx\`, then: ${formatTsxCommand(cwd)} simulate ${path}`,
      { cause: error },
    );
  }
}

function needsTsx(path: string, error: unknown): boolean {
  if (error instanceof SyntaxError && isTypeScript(path)) return true;
  if (!isRecord(error)) return false;
  const { code, url } = error;
  if (code !== 'ERR_MODULE_NOT_FOUND' || typeof url !== 'string') return TYPESCRIPT_ERRORS.has(code);
  // Node strips types itself, but does not find `a.ts` for an import of `a.js`.
  return existsSync(new URL(url.replace(/js$/, 'ts')));
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null;
}

/** Formats the command that repeats exactly the failed run, without searching for a shorter one. */
function formatReproduceCommand(
  { options, report }: SimulationFailed,
  { faults, module }: SimulateArguments,
  cwd: string,
): string {
  const numbers = {
    seed: report.seed,
    nodes: options.nodes,
    clients: options.clients,
    'duration-ms': options.durationMs,
    steps: options.steps,
  };
  const program = isTypeScript(module) ? formatTsxCommand(cwd) : 'npx decoraft';
  return [
    `${program} simulate`,
    quoteArgument(module),
    ...Object.entries(numbers).flatMap(([name, value]) =>
      value === undefined ? [] : [`--${name} ${value}`],
    ),
    ...(faults === undefined ? [] : [`--faults ${faults}`]),
    ...(options.withoutFaults?.length ? [`--without-faults ${options.withoutFaults.join(',')}`] : []),
    ...(options.stress ? ['--stress'] : []),
    ...(options.hostile ? ['--hostile'] : []),
    '--no-shrink',
  ].join(' ');
}

/** Prints the failed check, the last events, and a command that reproduces the failure. */
function reportFailure(failure: SimulationFailed, args: SimulateArguments, terminal: Terminal): void {
  const { report } = failure;
  const [message = ''] = failure.message.split('\n\nlatest events:');
  const shown = failure.trace.slice(-MAX_SHOWN_EVENTS);
  for (const line of message.split('\n')) terminal.printError(line);
  for (const line of getUserStackFrames(failure.cause)) terminal.printError(line);
  terminal.printError('');
  if (!args.showTrace) {
    terminal.printError('last events:');
    for (const event of shown) terminal.printError(`  ${describeEvent(event)}`);
    terminal.printError('');
  }
  terminal.printError(`failed      ${failure.broken}`);
  terminal.printError(`seed        ${report.seed}`);
  terminal.printError(
    `trace hash  ${report.traceHash} (${report.events} events, ${report.simulatedMs} virtual ms)`,
  );
  terminal.printError(`reproduce   ${formatReproduceCommand(failure, args, terminal.cwd)}`);
}

const MAX_SHOWN_EVENTS = 30;
const MAX_SHOWN_FRAMES = 5;

/** Returns stack frames if the user's code threw the error, not a check or the cluster. */
function getUserStackFrames(cause: unknown): readonly string[] {
  if (!(cause instanceof Error) || 'code' in cause) return [];
  const frames = (cause.stack ?? '').split('\n').filter((line) => /^ +at /.test(line));
  return frames.slice(0, MAX_SHOWN_FRAMES);
}

function quoteArgument(word: string): string {
  return /^[\w./@:=+-]+$/.test(word) ? word : JSON.stringify(word);
}

/** Ends a simulation run on Ctrl+C. Implemented as a check because a run cannot be cancelled from outside. */
class InterruptCheck {
  #isInterrupted = false;

  constructor(terminal: Terminal) {
    void terminal.untilInterrupted().then(() => (this.#isInterrupted = true));
  }

  get isInterrupted(): boolean {
    return this.#isInterrupted;
  }

  /** Add this to the checks of every run. */
  readonly check = (): Check => ({
    stepped: () => {
      if (this.#isInterrupted) throw new Error('interrupted');
    },
  });
}
