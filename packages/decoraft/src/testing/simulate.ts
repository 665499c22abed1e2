import { DecoraftError, getErrorMessage, isObject } from '../toolkit/base/index.js';
import { checkNodeSettings } from '../toolkit/host/index.js';
import { checkOptions } from './check-options.js';
import { Violation } from './checkers/history.js';
import type { Extension } from './extension.js';
import type { FaultKind } from './faults/weights.js';
import type { SimulationOptions, TunedSimulationOptions } from './options.js';
import { Simulation } from './simulation.js';
import { describeEvent, type TraceEvent } from './trace.js';

/** Statistics of a run. */
export interface SimulationReport {
  readonly seed: number;
  /**
   * Hash over the time, process, kind and bytes of all events. Equal for two runs exactly if they were
   * identical.
   */
  readonly traceHash: string;
  /** Duration in virtual milliseconds, including the healing phase. */
  readonly simulatedMs: number;
  /**
   * The longest virtual time, after faults had ended, until every client could commit and receive events
   * again.
   */
  readonly clientRecoveryMs: number;
  readonly events: number;
  /** Number of recorded operations by outcome. */
  readonly operations: { readonly returned: number; readonly unknown: number; readonly failed: number };
  /** Number of injected faults by kind. */
  readonly faults: Partial<Readonly<Record<FaultKind, number>>>;
  /** Number of planned faults. Their IDs, for `withoutFaults`, are 0 to `plannedFaults` - 1. */
  readonly plannedFaults: number;
  /** Raft messages affected by message storms. */
  readonly messages: { readonly dropped: number; readonly duplicated: number; readonly reordered: number };
  /** Number of process starts, over all nodes. */
  readonly lives: number;
  /** How often a node stopped because of a disk fault. */
  readonly endedByDisk: number;
  /** With `placed` or `splits`: how often a group moved a vote to another node. */
  readonly moves: number;
  /** With `splits`: how many of them have finished. Faults may prevent some from starting. */
  readonly splits: number;
  /** The highest index that all nodes had applied at the end. */
  readonly appliedIndex: number;
  /** State hash of all nodes at the end; `undefined` if the run failed before. */
  readonly stateHash: string | undefined;
}

/** Number of events in the error message; `trace` has more. */
const SHOWN_EVENTS = 30;

/** Everything needed to investigate and reproduce a failed run. */
export interface FailureDetails {
  readonly report: SimulationReport;
  /** The last events before the failure, oldest first. */
  readonly trace: readonly TraceEvent[];
  /** Reproduces the run, given the same `options`: `simulate({ ...options, seed: 7 })`. */
  readonly command: string;
  /** Complete options of the failed run, including functions. */
  readonly options: SimulationOptions;
}

/**
 * The error of `simulate` if a check has failed. The message contains the violation, the seed, the latest events and
 * a command that reproduces the run. `cause` is the error of the check or node.
 */
export class SimulationFailed extends Violation {
  override name = 'SimulationFailed';
  readonly command: string;
  // Private, because Node.js prints all public properties of uncaught errors, and this contains hundreds of
  // events.
  readonly #details: FailureDetails;

  constructor(cause: unknown, details: FailureDetails) {
    const { command, report, trace } = details;
    const lines = [
      `seed ${report.seed} after ${report.simulatedMs} virtual ms: ${getErrorMessage(cause)}`,
      '',
      'latest events:',
      ...trace.slice(-SHOWN_EVENTS).map((event) => `  ${describeEvent(event)}`),
      '',
      `reproduce with: ${command}`,
    ];
    super('SimulationFailed', lines.join('\n'), { cause });
    this.command = command;
    this.#details = details;
  }

  get report(): SimulationReport {
    return this.#details.report;
  }

  /** The last events before the failure, oldest first. */
  get trace(): readonly TraceEvent[] {
    return this.#details.trace;
  }

  /** Options of the failed run. */
  get options(): SimulationOptions {
    return this.#details.options;
  }

  /** Identifies the violation. `shrink` treats failures with the same value as the same bug. */
  get broken(): string {
    return getViolation(this.cause);
  }
}

/** Returns the name of the violated invariant, or the code or type of the error. */
function getViolation(cause: unknown): string {
  if (cause instanceof Error && 'fact' in cause && typeof cause.fact === 'string') return cause.fact;
  if (cause instanceof Violation || cause instanceof DecoraftError) return cause.code;
  return cause instanceof Error ? cause.name : typeof cause;
}

/** Serializes runs, because each replaces global functions of the process. */
let previousRun: Promise<unknown> = Promise.resolve();

/**
 * Runs a cluster of real nodes with your machines in a deterministic simulation. The seed determines time,
 * network, disks and faults. Faults are injected first; then the cluster must recover. The same options give
 * the same run on every machine, byte for byte.
 *
 * @returns Statistics of the run.
 * @throws SimulationFailed if an invariant, a check or progress after the faults failed, or the workload
 *   threw an error that a cluster must not cause. DecoraftError `InvalidArgument` if the options are invalid,
 *   or a machine cannot be created and registered; nothing is run then.
 */
export async function simulate(options: SimulationOptions): Promise<SimulationReport> {
  // `simulateWith` reports options that are not objects.
  if (isObject(options) && isObject(options.settings)) checkNodeSettings(options.settings);
  return simulateWith(options);
}

/** Like {@link simulate}, for Decoraft's own tests. */
export function simulateWith(
  options: TunedSimulationOptions,
  extension?: Extension,
): Promise<SimulationReport> {
  const run = previousRun.then(() => runOnce(options, extension));
  previousRun = run.catch(() => undefined);
  return run;
}

async function runOnce(options: SimulationOptions, extension?: Extension): Promise<SimulationReport> {
  checkOptions(options);
  const simulation = new Simulation(options, extension);
  try {
    return await simulation.run();
  } catch (error) {
    const report = simulation.report();
    const command = formatCommand(options, report.seed);
    throw new SimulationFailed(error, { report, trace: simulation.lastEvents(), command, options });
  }
}

/** Formats the options that reproduce a run. The program supplies machines and workload. */
function formatCommand(
  { clients, durationMs, nodes, steps, withoutFaults }: SimulationOptions,
  seed: number,
): string {
  const faultIds = withoutFaults?.length ? `[${withoutFaults.join(', ')}]` : undefined;
  const changed = { seed, nodes, clients, durationMs, steps, withoutFaults: faultIds };
  const message = Object.entries(changed).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}: ${value}`],
  );
  return `simulate({ ...options, ${message.join(', ')} })`;
}

/** Options of {@link shrink}. */
export interface ShrinkOptions {
  /** Maximum number of runs; 100 by default. */
  readonly maxRuns?: number;
  /** Starts no further run after this many real milliseconds; 60,000 by default. */
  readonly limitMs?: number;
}

const DEFAULT_MAX_RUNS = 100;
const DEFAULT_LIMIT_MS = 60_000;
/** Precision of shortened durations, in virtual milliseconds. */
const MIN_CUT_MS = 50;

/**
 * Searches for a shorter run with the same failure: less time, fewer faults, fewer clients. The result is a
 * local minimum, not necessarily the shortest run.
 *
 * @param options Options of the failed run. If they have a state of their own, pass a function that creates them.
 * @param failure The failure to reproduce.
 * @returns The failure of the shortest run found, with its own command, or `failure` if there is none.
 */
export async function shrink(
  options: SimulationOptions | (() => SimulationOptions),
  failure: SimulationFailed,
  { limitMs = DEFAULT_LIMIT_MS, maxRuns = DEFAULT_MAX_RUNS }: ShrinkOptions = {},
): Promise<SimulationFailed> {
  const createOptions = typeof options === 'function' ? options : () => options;
  const search = new Search(createOptions, failure, { maxRuns, untilMs: performance.now() + limitMs });
  await search.run();
  return search.failure;
}

/** Keeps the shortest failing run so far, and tries to shorten it. */
class Search {
  readonly #createOptions: () => SimulationOptions;
  #changes: Partial<SimulationOptions> = {};
  #failure: SimulationFailed;
  #runsLeft: number;
  readonly #untilMs: number;

  constructor(
    createOptions: () => SimulationOptions,
    failure: SimulationFailed,
    bounds: { readonly maxRuns: number; readonly untilMs: number },
  ) {
    this.#createOptions = createOptions;
    this.#failure = failure;
    this.#runsLeft = bounds.maxRuns;
    this.#untilMs = bounds.untilMs;
  }

  get failure(): SimulationFailed {
    return this.#failure;
  }

  get #options(): SimulationOptions {
    return { ...this.#createOptions(), ...this.#changes };
  }

  async run(): Promise<void> {
    await this.#tryChanges({ clients: 1 });
    await this.#shortenTime();
    await this.#removeFaults();
    await this.#shortenTime();
  }

  /** Bisects the duration. */
  async #shortenTime(): Promise<void> {
    const { simulatedMs } = this.#failure.report;
    let failsAtMs = Math.min(this.#options.durationMs ?? simulatedMs, simulatedMs);
    let passesAtMs = 0;
    while (failsAtMs - passesAtMs > MIN_CUT_MS && this.#canContinue) {
      const durationMs = Math.round((failsAtMs + passesAtMs) / 2);
      if (await this.#tryChanges({ durationMs })) failsAtMs = durationMs;
      else passesAtMs = durationMs;
    }
  }

  /** Removes halves of the faults first, then ever smaller parts (delta debugging). */
  async #removeFaults(): Promise<void> {
    let parts = 2;
    while (this.#canContinue) {
      const kept = this.#keptFaults();
      if (kept.length === 0) return;
      const size = Math.ceil(kept.length / parts);
      let hasRemoved = false;
      for (let at = 0; at < kept.length && this.#canContinue; at += size) {
        const removed = kept.slice(at, at + size);
        const withoutFaults = [...(this.#options.withoutFaults ?? []), ...removed];
        if (await this.#tryChanges({ withoutFaults })) hasRemoved = true;
      }
      if (size === 1 && !hasRemoved) return;
      if (!hasRemoved || size > 1) parts = Math.min(parts * 2, kept.length);
    }
  }

  #keptFaults(): readonly number[] {
    const without = new Set(this.#options.withoutFaults);
    const all = Array.from({ length: this.#failure.report.plannedFaults }, (_, id) => id);
    return all.filter((id) => !without.has(id));
  }

  get #canContinue(): boolean {
    return this.#runsLeft > 0 && performance.now() < this.#untilMs;
  }

  /** Runs with these changes. Keeps them and returns true if the same failure occurs. */
  async #tryChanges(changes: Partial<SimulationOptions>): Promise<boolean> {
    if (!this.#canContinue) return false;
    this.#runsLeft -= 1;
    try {
      await simulateWith({ ...this.#options, ...changes });
      return false;
    } catch (error) {
      if (!(error instanceof SimulationFailed) || error.broken !== this.#failure.broken) return false;
      this.#changes = { ...this.#changes, ...changes };
      this.#failure = error;
      return true;
    }
  }
}
