import { type Context, createContext, Script } from 'node:vm';
import {
  beginRun,
  callGuard,
  type CallRecord,
  endRun,
  type EntryRange,
  getErrorMessage,
  type Interrupter,
  type LimitedRun,
  type Logger,
  type OpenSandbox,
  type RunState,
  type Sandbox,
} from '../base/index.js';
import { canOpen } from '../descriptors/index.js';
import { RecordFiles } from './record-files.js';
import { getNextStretch, getTimeoutMs, MAX_STRETCH, TimeoutBudget } from './timeout-budget.js';
import { Watchdog } from './watchdog.js';
import type { WatchedGroup } from './watchdog-thread.js';

/** One call may enter the user's code thousands of times, to check subscribers. Only this many get a timeout. */
const MAX_TIMEOUTS_PER_CALL = 8;
/** Each timeout of `node:vm` starts a thread with an event loop, which takes up to six file descriptors. */
const TIMEOUT_DESCRIPTORS = 8;

let processRunner: Runner | undefined;

/** Starts the watchdog thread of the process, unless it runs. The thread does not keep the process alive. */
export const openProcessSandbox: OpenSandbox = ({ directory, group, logger }) => {
  processRunner ??= new Runner(new Watchdog(logger));
  const files = directory === undefined ? undefined : new RecordFiles(directory);
  return new ProcessSandbox({ name: group, files, logger, runner: processRunner });
};

interface ProcessSandboxOptions {
  readonly name: string;
  readonly files: RecordFiles | undefined;
  readonly logger: Logger;
  readonly runner: Runner;
}

class ProcessSandbox implements Sandbox {
  records: readonly CallRecord[];
  readonly #options: ProcessSandboxOptions;
  /** A {@link WatchedGroup} as JSON. */
  #group = '';
  /** The timeout of the current try, as a multiple of the usual timeout. */
  #stretch = 1;

  constructor(options: ProcessSandboxOptions) {
    this.#options = options;
    this.records = options.files ? recoverRecords(options.files, options.logger) : [];
    this.#watchTerms([]);
  }

  keep(records: readonly CallRecord[]): void {
    this.#options.files?.keep(records);
  }

  forgetCallers(): void {
    const stored = this.#options.files?.readKept() ?? [];
    this.records = this.records.map(withoutCaller);
    if (stored.some(({ call }) => call?.user !== undefined || call?.key !== undefined))
      this.keep(stored.map(withoutCaller));
  }

  setTerms(terms: readonly number[]): void {
    this.#watchTerms(terms);
    this.#options.files?.unreached.begin(terms);
  }

  setUnreached(range: EntryRange): void {
    this.#options.files?.unreached.write(range);
  }

  close(): void {
    try {
      this.#options.files?.unreached.remove();
    } catch {
      // The file may stay: no further call runs, so the entries that it lists remain unreached.
    }
  }

  #watchTerms(terms: readonly number[]): void {
    const { files, name } = this.#options;
    this.#group = JSON.stringify({ name, path: files?.runningPath, terms } satisfies WatchedGroup);
  }

  begin(requested: LimitedRun): RunState {
    const isOverBudget = requested.isSuspect && !this.#options.runner.budget.takeSuspect(performance.now());
    return this.#beginTry(isOverBudget ? { ...requested, isSuspect: false } : requested, 1);
  }

  #beginTry(run: LimitedRun, stretch: number): RunState {
    const { files, runner } = this.#options;
    this.#stretch = stretch;
    if (run.isSuspect) files?.markRunning(createCrashRecord(run));
    runner.watchdog.begin(this.#group, run);
    return runner.begin(run, getTimeoutMs(run.limitMs, stretch));
  }

  end(): RunState {
    const { files, runner } = this.#options;
    const { watchdog } = runner;
    const run = runner.run!;
    const { isSuspect, limitMs } = run;
    const state = runner.end();
    const { fault: exceeded, hasFile } = watchdog.end();
    if (isSuspect || hasFile) files?.removeRunning();
    if (state.kind !== 'fault') return state;
    if (exceeded)
      return { kind: 'fault', fault: { ...exceeded, stack: exceeded.stack || state.fault.stack } };
    // The watchdog has seen no exceeded limit. So if the wall-clock timeout has ended the call, the call has
    // not used up its CPU time, and runs again with a longer timeout.
    const getsAnotherTry =
      state.fault.cause === 'time' && this.#stretch < (watchdog.isRunning ? MAX_STRETCH : 2);
    if (!getsAnotherTry) return { kind: 'fault', fault: { ...state.fault, limitMs } };
    return this.#beginTry(run, getNextStretch(this.#stretch, limitMs, watchdog.usedMs));
  }
}

/** Runs the user's code within the limits of the current call. */
class Runner implements Interrupter {
  readonly watchdog: Watchdog;
  readonly signal: Int32Array;
  readonly budget = new TimeoutBudget();
  readonly #script = new Script('code()');
  readonly #context: Context = createContext({ code: undefined });
  /** Set from {@link begin} to {@link end}. */
  run: LimitedRun | undefined;
  #timeoutMs = 0;
  #timeoutsLeft = 0;
  #entryCount = 0;

  constructor(watchdog: Watchdog) {
    this.watchdog = watchdog;
    this.signal = watchdog.signal;
  }

  begin(run: LimitedRun, timeoutMs: number): RunState {
    const { call, isRepeat, isSuspect } = run;
    const hasTimeout = isSuspect || (!isRepeat && this.budget.take(call.method, performance.now()));
    this.run = run;
    this.#timeoutMs = timeoutMs;
    const allowed = isSuspect ? Infinity : MAX_TIMEOUTS_PER_CALL;
    this.#timeoutsLeft = hasTimeout ? allowed : 0;
    this.#entryCount = 0;
    return beginRun(this);
  }

  end(): RunState {
    // Timeouts protect only the first few times that a call enters the user's code. Charge the other times to
    // the budget too, so that such a method counts as busy and stops getting timeouts.
    const unprotected = this.#entryCount - MAX_TIMEOUTS_PER_CALL;
    if (unprotected > 0) this.budget.take(this.run!.call.method, performance.now(), unprotected);
    this.run = undefined;
    return endRun();
  }

  enter<Result>(code: () => Result, mayTerminate: boolean): Result {
    if (mayTerminate) this.#entryCount += 1;
    const isTimeoutDue =
      mayTerminate &&
      this.#timeoutsLeft > 0 &&
      this.budget.hasTime(this.run!, performance.now()) &&
      !isDebuggerOpen();
    // Node.js aborts the process if a timeout finds no descriptors. The watchdog still limits the call.
    const hasTimeout = isTimeoutDue && canOpen(TIMEOUT_DESCRIPTORS);
    if (this.signal[0] !== 0) callGuard.stop();
    this.watchdog.enterUserCode(hasTimeout ? Date.now() + this.#timeoutMs : Infinity);
    try {
      return hasTimeout ? this.#runWithTimeout(code) : code();
    } finally {
      this.watchdog.leaveUserCode();
    }
  }

  exempt<Result>(work: () => Result): Result {
    return this.watchdog.exempt(work);
  }

  #runWithTimeout<Result>(code: () => Result): Result {
    let finish: (() => Result) | undefined;
    let codeMs = Infinity;
    const startMs = performance.now();
    this.#timeoutsLeft -= 1;
    // Catch the user's errors within the script, so that `runInContext` only throws for the timeout.
    this.#context['code'] = () => {
      const codeStartMs = performance.now();
      try {
        const result = code();
        finish = () => result;
      } catch (thrown) {
        finish = () => {
          throw thrown;
        };
      }
      codeMs = performance.now() - codeStartMs;
    };
    try {
      this.#script.runInContext(this.#context, { timeout: this.#timeoutMs });
    } catch {
      // The timeout has passed, perhaps only after the code had ended.
    }
    this.#context['code'] = undefined;
    const endMs = performance.now();
    if (this.run) this.budget.charge(this.run, endMs, Math.max(0, endMs - startMs - codeMs));
    return finish ? finish() : callGuard.stop();
  }
}

/** While a debugger is open, code gets no timeout of `node:vm`, which would end it at a breakpoint. */
export function isDebuggerOpen(): boolean {
  return process.features.inspector && process.getBuiltinModule('node:inspector').url() !== undefined;
}

/**
 * This record only breaks a loop of crashes. It has no `terms`, so it promises nothing about unfinished
 * calls, and its removal need not be durable.
 */
function createCrashRecord({ call, limitMs, position }: LimitedRun): CallRecord {
  const fault = { cause: 'crash', limitMs, stack: '' } as const;
  return { timeMs: Date.now(), terms: [], fault, ...(position ? { position } : { call }) };
}

const MAX_RECORDS = 32;

function withoutCaller(record: CallRecord): CallRecord {
  return record.call ? { ...record, call: { ...record.call, user: undefined, key: undefined } } : record;
}

/** Adds the last process's records (its unreached entries and its running call) to the kept ones, and returns all. */
function recoverRecords(files: RecordFiles, logger: Logger): readonly CallRecord[] {
  const kept = files.readKept().slice(-MAX_RECORDS);
  const added = [files.unreached.read(), recoverRunning(files, logger)].filter(
    (record) => record !== undefined,
  );
  const records = [...kept, ...added];
  try {
    if (added.length > 0) {
      files.keep(records);
      files.removeRunning();
    }
    files.unreached.remove();
  } catch (thrown) {
    logger.log('warn', 'could not keep the records of the last process', { reason: getErrorMessage(thrown) });
  }
  return records;
}

/** Returns the call during which the last process has ended, if there is one. */
function recoverRunning(files: RecordFiles, logger: Logger): CallRecord | undefined {
  const running = files.readRunning();
  if (!running) return undefined;
  const { call, fault, position } = running;
  logger.log('warn', 'the last process ended during a call', {
    index: position?.index,
    ...call,
    cause: fault?.cause,
  });
  return { ...running, fault: fault && { ...fault, hasEndedProcess: true } };
}
