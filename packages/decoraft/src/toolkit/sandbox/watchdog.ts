import { closeSync, fdatasyncSync, ftruncateSync, openSync, readFileSync, realpathSync } from 'node:fs';
import { isMainThread, Worker } from 'node:worker_threads';
import { type Fault, getErrorMessage, type LimitedRun, type Logger } from '../base/index.js';
import { getHeapLimits } from '../heap/index.js';
import { RECORD_FORMAT } from './record-files.js';
import { runWatchdog, type SharedState, type WatchdogData, type WatchedGroup } from './watchdog-thread.js';

const MAX_TEXT_LENGTH = 20_000;
/** The longest delay of an exit. The watchdog usually disconnects within 10 ms. */
const DISCONNECT_TIMEOUT_MS = 500;
/** On Deno, a file descriptor is valid only in the thread that has opened it. */
const SHARES_DESCRIPTORS = process.versions['deno'] === undefined;

/** The findings of the watchdog about a call that has ended. */
export interface WatchedCall {
  /** Set if the call has exceeded a limit. */
  readonly fault: Fault | undefined;
  /** Whether the watchdog has created the file of the running call. It is empty now. */
  readonly hasFile: boolean;
}

const QUICK_CALL: WatchedCall = { fault: undefined, hasFile: false };

/** Shows the running call to the watchdog thread. One serves all groups of a process. */
export class Watchdog {
  /** False if the thread could not start, or has ended. */
  isRunning = true;
  readonly #shared = createSharedState();
  #call = 0;
  /** The texts that the shared memory has. Most calls repeat them. */
  #group = '';
  #method = '';

  constructor(logger: Logger) {
    const onError = (error: unknown): void => {
      this.isRunning = false;
      const message =
        'the watchdog thread does not run, so an endless loop in a busy method can stop this node';
      logger.log('error', message, { reason: getErrorMessage(error) });
    };
    try {
      startThread(this.#shared).on('error', onError).unref();
      process.once('exit', () => this.#waitForDisconnect());
    } catch (thrown) {
      onError(thrown);
    }
  }

  /** See `CallGuard.signal`. */
  get signal(): Int32Array {
    return this.#shared.signal;
  }

  /** The time that the latest call has used of its limit; 0 for a quick one. */
  get usedMs(): number {
    return this.#shared.usedMs[0]!;
  }

  /** @param group A `WatchedGroup` as JSON. */
  begin(group: string, { call, isLarge, limitMs, position }: LimitedRun): void {
    const shared = this.#shared;
    if (group !== this.#group) writeText(shared.group, group);
    if (call.method !== this.#method) writeText(shared.method, call.method);
    this.#group = group;
    this.#method = call.method;
    shared.index[0] = position ? position.index : 0;
    shared.step[0] = position ? position.step : 0;
    shared.limitMs[0] = limitMs;
    shared.usedMs[0] = 0;
    shared.isLarge[0] = isLarge ? 1 : 0;
    if (!position) {
      writeText(shared.user, call.user ?? '');
      writeText(shared.key, call.key ?? '');
      shared.argumentsHash[0] = call.argumentsHash ?? 0;
    }
    this.#call = (this.#call % 1_000_000_000) + 1;
    Atomics.store(shared.call, 0, this.#call);
    if (Atomics.load(shared.isAsleep, 0) === 1) Atomics.notify(shared.call, 0);
  }

  /** @param deadlineMs See {@link SharedState}. Without one, code that ignores the signal ends the process. */
  enterUserCode(deadlineMs: number): void {
    this.#shared.deadlineMs[0] = deadlineMs;
    this.#shared.inUserCode[0] = 1;
  }

  leaveUserCode(): void {
    this.#shared.inUserCode[0] = 0;
  }

  /** Runs `work` as if it were outside of the user's code. */
  exempt<Result>(work: () => Result): Result {
    const { inUserCode } = this.#shared;
    const before = inUserCode[0]!;
    inUserCode[0] = 0;
    try {
      return work();
    } finally {
      inUserCode[0] = before;
    }
  }

  /** Ends the call, and erases its record. Throws if the disk refuses that. */
  end(): WatchedCall {
    const { call, fault, file, index, signal } = this.#shared;
    while (Atomics.compareExchange(call, 0, this.#call, 0) !== this.#call) Atomics.wait(call, 0, -this.#call);
    const descriptor = file[0] === 0 || SHARES_DESCRIPTORS ? file[0]! : this.#openRecord();
    const wasStopped = signal[0] !== 0;
    if (descriptor === 0 && !wasStopped) return QUICK_CALL;
    signal[0] = 0;
    file[0] = 0;
    if (descriptor !== 0) {
      ftruncateSync(descriptor);
      // The record promises that the call has not finished. Not even a power failure may bring it back.
      if (index[0] !== 0) fdatasyncSync(descriptor);
      closeSync(descriptor);
    }
    return {
      fault: wasStopped ? (JSON.parse(readText(fault)) as Fault) : undefined,
      hasFile: descriptor !== 0,
    };
  }

  /** If a process exits with an open session of the inspector, Node.js prints "Waiting for the debugger to disconnect". */
  #waitForDisconnect(): void {
    const { isConnected } = this.#shared;
    Atomics.wait(isConnected, 0, 1, DISCONNECT_TIMEOUT_MS);
    // The end of the session reaches this thread as an interrupt, which a short wait lets it handle.
    Atomics.wait(isConnected, 0, 0, 1);
  }

  #openRecord(): number {
    const { path } = JSON.parse(this.#group) as WatchedGroup;
    return openSync(path!, 'a');
  }
}

function startThread(shared: SharedState): Worker {
  const workerData: WatchdogData = {
    shared,
    recordFormat: RECORD_FORMAT,
    heapLimits: getHeapLimits(),
    isMainThread,
    cpuPath: findCpuFile(),
    sharesDescriptors: SHARES_DESCRIPTORS,
  };
  const program = `(${runWatchdog.toString()})(process.getBuiltinModule('node:worker_threads').workerData)`;
  // Without the options and variables of the process, the thread loads none of its preloaded modules.
  return new Worker(program, { eval: true, workerData, execArgv: [], env: {}, trackUnmanagedFds: false });
}

/** Finds the file in which Linux counts the CPU time of this thread. Some kernels only write zeros to it. */
function findCpuFile(): string | undefined {
  try {
    const path = realpathSync('/proc/thread-self/schedstat');
    return Number.parseInt(readFileSync(path, 'utf8'), 10) > 0 ? path : undefined;
  } catch {
    return undefined;
  }
}

const createInteger = (): Int32Array => new Int32Array(new SharedArrayBuffer(4));
const createNumber = (): Float64Array => new Float64Array(new SharedArrayBuffer(8));
const createText = (): Uint16Array => new Uint16Array(new SharedArrayBuffer(2 * (1 + MAX_TEXT_LENGTH)));

function createSharedState(): SharedState {
  return {
    call: createInteger(),
    signal: createInteger(),
    inUserCode: createInteger(),
    deadlineMs: createNumber(),
    isAsleep: createInteger(),
    isConnected: createInteger(),
    file: createInteger(),
    index: createNumber(),
    step: createNumber(),
    limitMs: createNumber(),
    usedMs: createNumber(),
    isLarge: createInteger(),
    argumentsHash: createNumber(),
    group: createText(),
    method: createText(),
    user: createText(),
    key: createText(),
    fault: createText(),
  };
}

function writeText(target: Uint16Array, text: string): void {
  const length = Math.min(text.length, MAX_TEXT_LENGTH);
  target[0] = length;
  for (let at = 0; at < length; at++) target[1 + at] = text.charCodeAt(at);
}

const readText = (source: Uint16Array): string => String.fromCharCode(...source.subarray(1, 1 + source[0]!));
