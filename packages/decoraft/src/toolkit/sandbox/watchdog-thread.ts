/**
 * # The watchdog thread
 *
 * Looks at the running call of the main thread every 10 ms. If it sees the same call twice, it records the call in a
 * file, and begins to measure it:
 *
 * - **Time** is the CPU time of the main thread within the user's code. So a paused process, a breakpoint and a busy
 *   computer use none.
 * - The thread keeps requesting the size of the heap from the inspector. V8 responds between two statements and within
 *   regular expressions, but not during a garbage collection. The time between two responses counts for at most a
 *   quarter of the limit, so one long collection cannot fail a call. But V8 is also silent within a native function.
 *   So a silence counts fully once it is longer than any collection in a process of this size.
 * - **Memory** is the growth of the heap. Typed arrays lie outside of it, so the growth of the process has a limit too.
 *
 * The thread runs the text of {@link runWatchdog}, because a bundler would not copy a file for it. So that function may
 * use nothing outside of itself. Its parts are methods of an object, since bundlers add helpers to named functions.
 */
import type { Session } from 'node:inspector';
import type { CallRecord, Fault } from '../base/index.js';
import type { HeapLimits } from '../heap/index.js';

/** Memory that both threads share. Each array of numbers has one element. A text begins with its length. */
export interface SharedState {
  /** The number of the running call, or 0. The watchdog negates it to keep the call from ending. */
  readonly call: Int32Array;
  /** See `CallGuard.signal`. */
  readonly signal: Int32Array;
  /** 1 while the call is within the user's code. */
  readonly inUserCode: Int32Array;
  /** When a timeout will end that code, in milliseconds since 1970; `Infinity` if none will. */
  readonly deadlineMs: Float64Array;
  /** 1 while the watchdog waits for a notification on {@link call}, because there were no calls. */
  readonly isAsleep: Int32Array;
  /** 1 while the watchdog is connected to the inspector: during a slow call, and up to one tick longer. */
  readonly isConnected: Int32Array;
  /** The descriptor of the file that has the record of the running call, or 0. */
  readonly file: Int32Array;
  /** The entry of the call; 0 for a call outside of the log. */
  readonly index: Float64Array;
  readonly step: Float64Array;
  readonly limitMs: Float64Array;
  /** The part of that limit which the call has used. */
  readonly usedMs: Float64Array;
  readonly isLarge: Int32Array;
  readonly argumentsHash: Float64Array;
  /** A {@link WatchedGroup} as JSON. */
  readonly group: Uint16Array;
  readonly method: Uint16Array;
  readonly user: Uint16Array;
  readonly key: Uint16Array;
  /** The `Fault` as JSON, once {@link signal} is set. */
  readonly fault: Uint16Array;
}

export interface WatchedGroup {
  readonly name: string;
  /** The file for the record of the running call. */
  readonly path: string | undefined;
  readonly terms: readonly number[];
}

export interface WatchdogData {
  readonly shared: SharedState;
  readonly recordFormat: number;
  readonly heapLimits: HeapLimits;
  /** The inspector only reaches the main thread of a process. */
  readonly isMainThread: boolean;
  /** On Linux, the file that has the CPU time of the watched thread. */
  readonly cpuPath: string | undefined;
  /** If true, the main thread closes the descriptor of a record. Otherwise, the watchdog must close it. */
  readonly sharesDescriptors: boolean;
}

/** The measurements of a slow call. */
interface Measurement {
  readonly call: number;
  readonly session: Session | undefined;
  readonly startRssBytes: number;
  /** The size of the process at which the call is stopped. */
  readonly maxRssBytes: number;
  rssBytes: number;
  /** The CPU time and the monotonic time at the last tick. */
  cpuMs: number;
  wallMs: number;
  /** The time that counts towards the limit. */
  usedMs: number;
  /** The time in the user's code since the last response of the inspector. */
  pendingMs: number;
  /** All CPU time of the call. */
  totalMs: number;
  isProbing: boolean;
  /** The longest garbage collection for the size of the process at the last response. */
  maxSilenceMs: number;
  /** Whether the inspector has been silent for longer than that. */
  isInNativeCode: boolean;
  /** Whether the timeout has ended an evaluation of the inspector, and not the user's code. */
  hasLostTimeout: boolean;
  startHeapBytes: number | undefined;
  heapBytes: number;
  /** The cause that the record names. */
  cause: Fault['cause'];
  /** Set when the signal is. */
  stop: { readonly fault: Fault; readonly usedMs: number } | undefined;
}

export function runWatchdog({
  cpuPath,
  heapLimits: { oldBytes: heapLimitBytes, youngBytes },
  isMainThread,
  recordFormat,
  shared,
  sharesDescriptors,
}: WatchdogData): Promise<void> {
  const fs = process.getBuiltinModule('node:fs');
  const timers = process.getBuiltinModule('node:timers/promises');
  const TICK_MS = 10;
  const TICKS_BEFORE_SLEEP = 10;
  /** The responses of the inspector take less CPU time per tick. At a breakpoint, they must not add up. */
  const NOISE_MS = 1;
  /** The time that a call may use after the signal, before the process ends. */
  const GRACE_MS = 500;
  /** The CPU time after which the process ends in any case, as in a hook that a rollback runs. */
  const MIN_TOTAL_MS = 30_000;
  /** Short-lived garbage can fill this much of the heap: two of the three parts of the young generation. */
  const MIN_GROWTH_BYTES = Math.max((2 / 3) * youngBytes, 48 * 2 ** 20);
  const MIN_RSS_GROWTH_BYTES = 256 * 2 ** 20;
  /** Several times slower than a full garbage collection on one core. */
  const COLLECTED_BYTES_PER_MS = 100_000;
  const MAX_STACK_LENGTH = 3_000;
  /** The time that reading a stack may take on a busy computer. */
  const STACK_MS = 100;
  /** Makes room for the record of a call if the process is out of file descriptors. */
  let spare: number | undefined;
  let cpuFile: number | undefined;
  /** The descriptor of the current record, if the main thread cannot close it. */
  let unsharedFile: number | undefined;

  const watchdog = {
    async run(): Promise<void> {
      let previous = 0;
      for (let idleTicks = 0; ; idleTicks++) {
        spare ??= this.maybeOpen(process.platform === 'win32' ? undefined : '/dev/null');
        cpuFile ??= this.maybeOpen(cpuPath);
        // A pause that costs less than a timer. Only this thread changes the value.
        Atomics.wait(shared.isAsleep, 0, 0, TICK_MS);
        const call = Atomics.load(shared.call, 0);
        if (call !== 0 && call === previous) await this.watch(call);
        previous = call;
        if (call !== 0) idleTicks = 0;
        if (idleTicks < TICKS_BEFORE_SLEEP) continue;
        Atomics.store(shared.isAsleep, 0, 1);
        Atomics.wait(shared.call, 0, 0);
        Atomics.store(shared.isAsleep, 0, 0);
        previous = Atomics.load(shared.call, 0);
        idleTicks = 0;
      }
    },

    /** Follows a slow call until it ends. */
    async watch(call: number): Promise<void> {
      this.whileRunning(call, () => this.record(this.createFault('crash')));
      const rssBytes = this.readRssBytes();
      const growthBytes = Math.min(heapLimitBytes, process.availableMemory() / 2);
      Atomics.store(shared.isConnected, 0, 1);
      const measurement: Measurement = {
        call,
        session: this.connect(),
        startRssBytes: rssBytes,
        maxRssBytes: rssBytes + Math.max(growthBytes, MIN_RSS_GROWTH_BYTES),
        rssBytes,
        cpuMs: this.readCpuMs(),
        wallMs: performance.now(),
        usedMs: 0,
        pendingMs: 0,
        totalMs: 0,
        isProbing: false,
        maxSilenceMs: Infinity,
        isInNativeCode: false,
        hasLostTimeout: false,
        startHeapBytes: undefined,
        heapBytes: 0,
        cause: 'crash',
        stop: undefined,
      };
      while (Atomics.load(shared.call, 0) === call) {
        this.measure(measurement);
        shared.usedMs[0] = measurement.usedMs;
        await this.enforce(measurement);
        await timers.setTimeout(TICK_MS);
      }
      measurement.session?.disconnect();
      Atomics.store(shared.isConnected, 0, 0);
      Atomics.notify(shared.isConnected, 0);
      if (unsharedFile !== undefined) fs.closeSync(unsharedFile);
      unsharedFile = undefined;
    },

    measure(measurement: Measurement): void {
      const cpuMs = this.readCpuMs();
      const wallMs = performance.now();
      const elapsedMs = Math.min(cpuMs - measurement.cpuMs, wallMs - measurement.wallMs + TICK_MS);
      measurement.cpuMs = cpuMs;
      measurement.wallMs = wallMs;
      if (elapsedMs < NOISE_MS) return;
      measurement.totalMs += elapsedMs;
      if (shared.inUserCode[0] === 0) return;
      measurement.pendingMs += elapsedMs;
      measurement.rssBytes = this.readRssBytes();
      measurement.isInNativeCode = measurement.pendingMs > measurement.maxSilenceMs;
      if (measurement.isInNativeCode) measurement.usedMs += elapsedMs;
      if (measurement.isProbing) return;
      measurement.usedMs += Math.min(measurement.pendingMs, Math.max(shared.limitMs[0]! / 4, TICK_MS));
      measurement.pendingMs = 0;
      measurement.maxSilenceMs = measurement.rssBytes / COLLECTED_BYTES_PER_MS;
      measurement.isProbing = measurement.session !== undefined;
      measurement.session?.post('Runtime.getHeapUsage', (_error: unknown, usage?: { usedSize?: number }) => {
        measurement.isProbing = false;
        measurement.heapBytes = usage?.usedSize ?? 0;
        measurement.startHeapBytes ??= measurement.heapBytes;
      });
    },

    async enforce(measurement: Measurement): Promise<void> {
      const { call, heapBytes, rssBytes, startHeapBytes = heapBytes, stop, totalMs, usedMs } = measurement;
      const limitMs = shared.limitMs[0]!;
      if (totalMs > Math.max(MIN_TOTAL_MS, 10 * limitMs))
        return this.endProcess(measurement, stop?.fault ?? this.createFault('time'));
      if (stop) {
        // A timeout ends a regular expression, but no native function.
        const hasTimeout = shared.deadlineMs[0] !== Infinity && !measurement.hasLostTimeout;
        const isOutOfReach = (shared.inUserCode[0] === 1 && !hasTimeout) || measurement.isInNativeCode;
        const ignoresSignal = usedMs > stop.usedMs + GRACE_MS && isOutOfReach;
        return ignoresSignal ? this.endProcess(measurement, stop.fault) : undefined;
      }
      const allowedBytes = Math.max((heapLimitBytes - startHeapBytes) / 2, MIN_GROWTH_BYTES);
      const isTooLarge = heapBytes - startHeapBytes > allowedBytes || rssBytes > measurement.maxRssBytes;
      if (isTooLarge && shared.isLarge[0] === 0) return this.signal(measurement, 'memory');
      if (usedMs >= limitMs) return this.signal(measurement, 'time');
      // One native function can fill the heap without responding. If the process ends now, that is the reason.
      const hasGrown = rssBytes - measurement.startRssBytes > Math.min(heapLimitBytes / 4, 2 ** 28);
      if (!hasGrown || measurement.cause !== 'crash') return;
      measurement.cause = 'memory';
      this.whileRunning(call, () => this.record(this.createFault('memory')));
    },

    /** Makes released code throw. Reads the stack first, because other code ends without one. */
    async signal(measurement: Measurement, cause: Fault['cause']): Promise<void> {
      // A timeout during the evaluation would end only that, and a regular expression would continue.
      const isTimeoutNear = shared.deadlineMs[0]! - Date.now() < STACK_MS;
      const stack = isTimeoutNear ? '' : await this.evaluate(measurement, 'new Error().stack');
      const fault = this.createFault(cause, stack.slice(0, MAX_STACK_LENGTH));
      measurement.stop = { fault, usedMs: measurement.usedMs };
      this.whileRunning(measurement.call, () => {
        const text = JSON.stringify(fault);
        shared.fault.set([text.length, ...text.split('').map((unit) => unit.charCodeAt(0))]);
        Atomics.store(shared.signal, 0, 1);
        this.record(fault);
      });
    },

    endProcess(measurement: Measurement, fault: Fault): void {
      this.whileRunning(measurement.call, () => {
        const place = shared.index[0] === 0 ? '' : ` in entry ${shared.index[0]}`;
        const call = `${this.readText(shared.method)}${place} of group ${this.readGroup().name}`;
        this.record(fault);
        try {
          if (shared.file[0] !== 0) fs.fdatasyncSync(shared.file[0]!);
          const problem = `${call} exceeded its ${fault.cause} limit and cannot be stopped`;
          fs.writeSync(2, `decoraft: ending this process, because ${problem}; restart it\n${fault.stack}\n`);
        } catch {
          // The process must end also if its output is closed.
        }
        process.kill(process.pid, 'SIGKILL');
        if (process.pid === 1) this.trap();
      });
    },

    /**
     * Ends the process with SIGTRAP, by a breakpoint instruction. Linux discards the signals that the first process of
     * a container sends to itself, but not those that the processor raises. `process.exit` and `process.abort` would
     * need the main thread, which may be within a native function.
     */
    trap(): void {
      process.getBuiltinModule('node:v8').setFlagsFromString('--allow-natives-syntax');
      process.getBuiltinModule('node:vm').runInThisContext('%SystemBreak()');
    },

    /** Runs `work` unless the call has ended, and keeps it from ending meanwhile. */
    whileRunning(call: number, work: () => void): void {
      if (Atomics.compareExchange(shared.call, 0, call, -call) !== call) return;
      try {
        work();
      } finally {
        Atomics.store(shared.call, 0, call);
        Atomics.notify(shared.call, 0);
      }
    },

    /** Appends the record that the next process finds if this one ends during the call. */
    record(fault: Fault): void {
      const { path, terms } = this.readGroup();
      if (path === undefined) return;
      const position = { index: shared.index[0]!, step: shared.step[0]! };
      const call = {
        method: this.readText(shared.method),
        user: this.readText(shared.user) || undefined,
        key: this.readText(shared.key) || undefined,
        argumentsHash: shared.argumentsHash[0],
      };
      const timeMs = Date.now();
      const record: CallRecord =
        position.index === 0 ? { timeMs, terms: [], call, fault } : { timeMs, terms, position, fault };
      try {
        shared.file[0] ||= this.openRecord(path);
        if (!sharesDescriptors) unsharedFile = shared.file[0];
        fs.writeSync(shared.file[0], `${JSON.stringify({ format: recordFormat, ...record })}\n`);
      } catch {
        // The limits also apply with a full disk. After a crash, the group then needs an operator.
      }
    },

    openRecord(path: string): number {
      try {
        return fs.openSync(path, 'a');
      } catch (thrown) {
        if (spare === undefined) throw thrown;
        fs.closeSync(spare);
        spare = undefined;
        return fs.openSync(path, 'a');
      }
    },

    maybeOpen(path: string | undefined): number | undefined {
      try {
        return path === undefined ? undefined : fs.openSync(path, 'r');
      } catch {
        return undefined;
      }
    },

    createFault(cause: Fault['cause'], stack = ''): Fault {
      return { cause, limitMs: shared.limitMs[0]!, stack };
    },

    /** Returns `undefined` on a runtime without an inspector. Memory then has no limit. */
    connect(): Session | undefined {
      if (!isMainThread) return undefined;
      try {
        const session = new (process.getBuiltinModule('node:inspector').Session)();
        session.connectToMainThread();
        return session;
      } catch {
        return undefined;
      }
    },

    /** Evaluates an expression on the main thread, during its call. Empty without a quick response. */
    evaluate(measurement: Measurement, expression: string): Promise<string> {
      const response = new Promise<string>((resolve) => {
        measurement.session?.post('Runtime.evaluate', { expression }, (error, value) => {
          if (error) measurement.hasLostTimeout = true;
          resolve(String(value?.result.value ?? ''));
        });
      });
      return Promise.race([response, timers.setTimeout(5 * TICK_MS, '')]);
    },

    readCpuMs(): number {
      if (cpuFile === undefined) {
        const { system, user } = process.cpuUsage();
        return (system + user) / 1_000;
      }
      const bytes = Buffer.alloc(32);
      fs.readSync(cpuFile, bytes, 0, bytes.length, 0);
      return Number.parseInt(bytes.toString(), 10) / 1_000_000;
    },

    /** Returns `NaN` while the process is out of file descriptors. */
    readRssBytes(): number {
      try {
        return process.memoryUsage.rss();
      } catch {
        return NaN;
      }
    },

    readGroup(): WatchedGroup {
      return JSON.parse(this.readText(shared.group)) as WatchedGroup;
    },

    readText(text: Uint16Array): string {
      return String.fromCharCode(...text.subarray(1, 1 + text[0]!));
    },
  };
  return watchdog.run();
}
