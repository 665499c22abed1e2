/**
 * # Running the code of users
 *
 * A *call* is one use of a machine's code, such as a command together with its access rule and its indexes. A *fault*
 * is the lack of time, memory or stack in one run of a call, in one process. Another run may have no fault, so a fault
 * must never be taken for an error that the code has thrown.
 *
 * This file detects faults, and declares the port that enforces the limits. `docs/contributing/containment.md`
 * explains what a group does after a fault.
 */
import {
  callGuard,
  findLackingResource,
  MAX_CALL_DEPTH,
  type Resource,
  UNLIMITED_DEPTH,
} from './call-guard.js';
import type { Logger } from './ports.js';
import { collectRevealed, RevealedSecrets } from './revealed-secrets.js';

/** The place of a call in the log: its entry, and the number of the step within that entry. */
export interface CallPosition {
  readonly index: number;
  readonly step: number;
}

/** Negative if `left` is before `right`, zero if they are equal, positive otherwise. */
export function compareCallPositions(left: CallPosition, right: CallPosition): number {
  return left.index - right.index || left.step - right.step;
}

/** The properties by which a node recognises that a call repeats one that has had a fault. */
export interface CallIdentity {
  /** `machine.method`, or a description such as `the migration of carts`. */
  readonly method: string;
  /** The caller, unless it is trusted or the node has no authentication. */
  readonly user?: string | undefined;
  /** The key of the entity. */
  readonly key?: string | undefined;
  /** A hash of the arguments. Only set if there is neither a user nor a key. */
  readonly argumentsHash?: number | undefined;
}

export interface Fault {
  /** `crash` means that the process has ended during the call, for an unknown reason. */
  readonly cause: Resource | 'crash';
  /** The time limit of the run, in milliseconds. */
  readonly limitMs: number;
  /** Whether earlier faults had shortened that limit. */
  readonly hadShortLimit?: boolean;
  /** The frames at the moment of the fault. Empty if they are unknown. */
  readonly stack: string;
  /** Whether the process has ended during the call. */
  readonly hasEndedProcess?: boolean;
}

/** The state of a call in a sandbox. */
export type RunState =
  /** The limits are set. Run the call, perhaps again, and then call {@link Sandbox.end}. */
  | { readonly kind: 'run' }
  /** The last run has returned or thrown, without a fault. */
  | { readonly kind: 'done' }
  | { readonly kind: 'fault'; readonly fault: Fault };

export const RUN = { kind: 'run' } as const;
export const DONE = { kind: 'done' } as const;

/** The entries from `first` to `last`, both included. Empty if `first` is the greater one. */
export interface EntryRange {
  readonly first: number;
  readonly last: number;
}

/** A fact about a call that must survive the end of the process. */
export interface CallRecord {
  /** Milliseconds since 1970. */
  readonly timeMs: number;
  /** Set for a call of the log. */
  readonly position?: CallPosition | undefined;
  /** A promise: as the leader of these terms, the node has finished no call at or after {@link position}. */
  readonly terms: readonly number[];
  /** Set instead of {@link position}, if the promise covers only the calls of these entries. */
  readonly unreached?: EntryRange | undefined;
  /** Set for a call outside of the log, such as a query. */
  readonly call?: CallIdentity | undefined;
  readonly fault?: Fault | undefined;
}

export interface LimitedRun {
  readonly call: CallIdentity;
  /** Set for a call of the log. */
  readonly position: CallPosition | undefined;
  /** The CPU time that the user's code may take, in milliseconds. */
  readonly limitMs: number;
  /** Whether the call may have had a fault before, so that it deserves protection that is too slow for all calls. */
  readonly isSuspect: boolean;
  /** Whether the call has just returned for another user, with equal arguments and state. It needs less protection. */
  readonly isRepeat?: boolean;
  /** Whether the call copies a whole state, so that it may take all free memory. */
  readonly isLarge: boolean;
}

/** The port that enforces the limits of one group's calls. All methods are synchronous. */
export interface Sandbox {
  /** The records that earlier processes have kept, and those that describe the end of the last process. */
  readonly records: readonly CallRecord[];
  /** Replaces the stored records, durably. Throws if the disk refuses. */
  keep(records: readonly CallRecord[]): void;
  /** Removes the users and keys from the stored records, durably. Throws if the disk refuses. */
  forgetCallers?(): void;
  /** Sets the terms that this process has led. If it ends during a call of the log, the call's record has them. */
  setTerms(terms: readonly number[]): void;
  /**
   * Sets the entries in which this process has begun no call as a leader. The next process has a record of the last
   * range, or of none. Must be cheap: it is called for each entry.
   *
   * @throws If an earlier range may survive. No call of that range may run then.
   */
  setUnreached?(range: EntryRange): void;
  /** Releases the files. The next process has no record of {@link setUnreached}, or one that is true. Never throws. */
  close?(): void;
  /**
   * Sets the limits of a call, with {@link beginRun}. A run must leave no trace after a fault. The sandbox ends the
   * process if it cannot stop the run otherwise.
   */
  begin(run: LimitedRun): RunState;
  /**
   * Must follow each run, whether that has returned or thrown.
   *
   * @throws If it cannot remove the record of a call that has finished. The outcome must then stay in this process.
   */
  end(): RunState;
}

export type OpenSandbox = (options: {
  readonly group: string;
  /** The directory of the group's log, if that has files. */
  readonly directory: string | undefined;
  readonly logger: Logger;
}) => Sandbox;

/** The means by which a sandbox stops a run. */
export interface Interrupter {
  /** See `CallGuard.signal`. */
  readonly signal: Int32Array;
  /**
   * Calls code of the user. To stop the run, it calls `callGuard.stop()`.
   *
   * @param mayTerminate Whether it may also end `code` without an exception.
   */
  enter<Result>(code: () => Result, mayTerminate: boolean): Result;
  /** Calls `work`, whose time does not count. If the sandbox ends it without an exception, the run gets another try. */
  exempt?<Result>(work: () => Result): Result;
}

const NO_SIGNAL = /* @__PURE__ */ new Int32Array(1);

/** Only limits the depth of a run. */
export const NEVER_INTERRUPTS: Interrupter = { signal: NO_SIGNAL, enter: (code) => code() };

/** True from {@link beginRun} to {@link endRun}. */
let isDetecting = false;
/** Set while a run has limits, and is outside of the user's code. */
let interrupter: Interrupter | undefined;
/** Set while a run has limits, also within the user's code. */
let runLimits: Interrupter | undefined;

/**
 * Begins to separate the faults of a run from its own errors.
 *
 * @param limits Without them, only the JavaScript engine can cause a fault.
 */
export function beginRun(limits?: Interrupter): typeof RUN {
  isDetecting = true;
  callGuard.depth = 0;
  callGuard.fault = undefined;
  runLimits = limits;
  setLimits(limits);
  return RUN;
}

/** Must follow the run. A run that was stopped counts as out of time. */
export function endRun(): Exclude<RunState, typeof RUN> {
  const error = callGuard.fault;
  isDetecting = false;
  runLimits = undefined;
  callGuard.onGenerator = undefined;
  callGuard.fault = undefined;
  setLimits(undefined);
  if (!error) return DONE;
  const cause = findLackingResource(error) ?? 'time';
  return { kind: 'fault', fault: { cause, limitMs: 0, stack: error.stack ?? '' } };
}

function setLimits(limits: Interrupter | undefined): void {
  interrupter = limits;
  callGuard.signal = limits ? limits.signal : NO_SIGNAL;
  callGuard.maxDepth = limits ? MAX_CALL_DEPTH : UNLIMITED_DEPTH;
}

/**
 * Like {@link runUserCode}, for code of Decoraft that reads a value of the user, and so runs its getters. The time counts
 * towards the limit, but only an exception ends `read`: an encoder must be able to clean up.
 */
export function readUserValue<Result>(read: () => Result): Result {
  return runUserCode(read, false);
}

/**
 * Calls code of the user, and throws if that has had a fault, even one that it has caught. A sandbox may end `code` at
 * any statement, and then skips its `finally` blocks. So the caller must be the one that cleans up.
 */
export function runUserCode<Result>(code: () => Result, mayTerminate = true): Result {
  const outermost = interrupter;
  rethrowFault();
  interrupter = undefined;
  const revealed = new RevealedSecrets();
  const outerRevealed = collectRevealed(revealed);
  try {
    const result = outermost ? outermost.enter(code, mayTerminate) : code();
    rethrowFault();
    return result;
  } catch (thrown) {
    rethrowFault(thrown);
    throw revealed.maskError(thrown);
  } finally {
    collectRevealed(outerRevealed);
    interrupter = outermost;
  }
}

/**
 * Throws if the running call has had a fault, or if `thrown` is one. Each `catch` that changes state because of an
 * error of the user must call this first: other replicas never start a call that fails for a fault.
 */
export function rethrowFault(thrown?: unknown): void {
  if (!isDetecting) return;
  if (thrown !== undefined && findLackingResource(thrown)) callGuard.fault ??= thrown as Error;
  if (callGuard.fault) throw callGuard.fault;
}

/** Only limits the stack, and keeps no records: for nodes whose time is virtual. */
export const UNTIMED_SANDBOX: Sandbox = {
  records: [],
  keep() {},
  setTerms() {},
  begin: () => beginRun(NEVER_INTERRUPTS),
  end: endRun,
};

/** Runs work for which the running call is not to blame, such as loading a release. It must be safe to end halfway. */
export function withoutTimeLimit<Result>(work: () => Result): Result {
  if (!runLimits?.exempt) return work();
  const outer = interrupter;
  interrupter = undefined;
  try {
    return runLimits.exempt(work);
  } finally {
    interrupter = outer;
  }
}
