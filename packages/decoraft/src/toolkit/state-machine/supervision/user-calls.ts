/**
 * # Calls of the user's code
 *
 * A call may run out of time, memory or stack (a *fault*) on one replica, and not on another. So for each
 * call, a {@link CallSupervisor} decides whether it runs, fails, or suspends the entry. A *verdict* is a log
 * entry that fails such a call on all replicas.
 *
 * An entry consists of *steps*, each with at most one call. A suspension unwinds the step with an exception, and the
 * step later starts again from its beginning. So **whatever a step does before its call must be safe to repeat**, and a
 * call that has a fault must change nothing. Then a replica that has tried a call equals one that has never started it.
 */
import {
  assertInvariant,
  ByteReader,
  ByteWriter,
  type CallPosition,
  compareCallPositions,
  DecoraftError,
  type Fault,
  type Principal,
  type RunState,
  type Sandbox,
  UNTIMED_SANDBOX,
} from '../../base/index.js';
import { describeFault, type MachineId, readMany, type VerdictProposal } from '../../protocol/index.js';
import type { PausableWork } from '../entry/pausable.js';
import type { Section } from '../sections/sections.js';
import { SUSPENDED } from '../entry/entry-result.js';
import type { CallDigest } from './call-digest.js';

export interface UserCall {
  readonly machine: { readonly id: MachineId; readonly name: string; readonly isTransactional: boolean };
  /** See `CallIdentity.method`. For a call of the log, it must be the same on all replicas. */
  readonly method: string;
  readonly key?: string | undefined;
  readonly principal?: Principal | undefined;
  readonly session?: number | undefined;
  readonly args?: Uint8Array | undefined;
  /** Decodes {@link args}, for the report of a fault. May throw. */
  readonly operation?: { readonly read?: ((args: Uint8Array) => readonly unknown[]) | undefined } | undefined;
  /** Whether the call processes the whole state of a single machine, so that it needs higher limits. */
  readonly isLarge?: boolean;
  /** Whether earlier faults of the method must not shorten the time limit. */
  readonly hasFullLimit?: boolean | undefined;
}

/** Describes a run of the access rule of an entity, outside of a command. */
export function describeRule(
  machine: UserCall['machine'],
  key: string | undefined,
  principal?: Principal,
): UserCall {
  return { machine, method: `the access rule of ${machine.name}`, key, principal };
}

/** The error that a run has thrown, which may be any value. */
export interface Failure {
  readonly thrown: unknown;
}

/** The next step for a call. For a call of the log, all replicas must reach the same result, though some may wait. */
export type Decision =
  /** Run the call, perhaps again, and then call {@link CallSupervisor.end}. The limits are set. */
  | { readonly kind: 'run' }
  /** The last run counts, with its result or its error. */
  | { readonly kind: 'done' }
  /** The call fails, and has changed nothing. */
  | { readonly kind: 'refused'; readonly error: DecoraftError }
  /** The call fails and has changed nothing, because a verdict entry in the log says so. */
  | { readonly kind: 'verdict'; readonly verdict: VerdictProposal }
  /** The outcome of a call of the log is not decided yet. `Replica.apply` pauses before the call. */
  | { readonly kind: 'wait' };

/** The seam between a replica and the limits of its node. Both methods are synchronous, and calls do not nest. */
export interface CallSupervisor {
  /** @param position `undefined` for a call that changes no replicated state. */
  begin(call: UserCall, position: CallPosition | undefined): Decision;
  /** @param failure Set if the run has thrown. */
  end(failure: Failure | undefined): Decision;
}

/** The error of a call that has had a fault, such as running out of time. The call has changed nothing. */
export class CallFailed extends DecoraftError {
  /** Whether the call may only have failed for the faults of other calls, and is safe to try again. */
  readonly mayBeInnocent: boolean;

  /** @param hasRun False if this call fails without a run, as a repeat of an earlier call that had the fault. */
  constructor(method: string, fault: Fault, hasRun = true) {
    const { cause, hadShortLimit = false, hasEndedProcess } = fault;
    super('ResourceExhausted', describeFault(method, fault), { data: { method, resource: cause } });
    const isSafe = cause !== 'crash' && !hasEndedProcess;
    this.mayBeInnocent = isSafe && (!hasRun || (cause === 'time' && hadShortLimit));
  }
}

/** For a replica without a group, such as that of `testMachine`: fails each call after a fault. */
export class LocalSupervisor implements CallSupervisor {
  readonly #sandbox: Sandbox;
  readonly #getLimitMs: (call: UserCall) => number;
  readonly #onFault: ((problem: string) => void) | undefined;
  #method = '';

  /** By default, calls have no time limit. */
  constructor(
    sandbox = UNTIMED_SANDBOX,
    getLimitMs = (_call: UserCall): number => 0,
    onFault?: (problem: string) => void,
  ) {
    this.#sandbox = sandbox;
    this.#getLimitMs = getLimitMs;
    this.#onFault = onFault;
  }

  begin(call: UserCall): Decision {
    const limits = { isLarge: call.isLarge === true, isSuspect: true, limitMs: this.#getLimitMs(call) };
    this.#method = call.method;
    return this.#decide(this.#sandbox.begin({ call, position: undefined, ...limits }));
  }

  end(): Decision {
    return this.#decide(this.#sandbox.end());
  }

  #decide(state: RunState): Decision {
    if (state.kind !== 'fault') return state;
    this.#onFault?.(describeFault(this.#method, state.fault));
    return { kind: 'refused', error: new CallFailed(this.#method, state.fault) };
  }
}

export class UserCalls {
  readonly digest: CallDigest;
  supervisor: CallSupervisor = new LocalSupervisor();
  /** Whether the current entry has paused because a call is not decided. */
  isSuspended = false;
  /**
   * The number of calls of the current entry that a verdict entry has failed. Each has paused the group. So
   * when this number rises, background work leaves the rest to later entries, and the commands of clients run
   * in between.
   */
  verdictCount = 0;
  /** The number of commands that have run at this entry. Restored when a step repeats, so none counts twice. */
  commandCount = 0;
  readonly section: Section = {
    name: 'verdicts',
    save: () => (this.#failed.length > 0 ? { head: encodePositions(this.#failed) } : undefined),
    decode: (data) => {
      const failed = data ? decodePositions(data.head) : [];
      return () => (this.#failed = failed);
    },
    convertForRestore: () => encodePositions([]),
  };
  /** The calls that a verdict has failed, until the verdict's own entry is applied. Replicated. */
  #failed: readonly CallPosition[] = [];
  #index = 0;
  #step = 0;
  #isInCall = false;
  readonly #nextSteps: (() => void)[] = [];

  constructor(digest: CallDigest) {
    this.digest = digest;
  }

  beginEntry(index: number): void {
    this.digest.beginEntry();
    this.#index = index;
    this.#step = 0;
    this.verdictCount = 0;
    this.commandCount = 0;
    this.isSuspended = false;
  }

  /** Runs one step of the entry. Pauses, and starts the step again, for as long as its call is suspended. */
  *step<Result>(work: () => Result): PausableWork<Result> {
    const { commandCount } = this;
    for (;;) {
      try {
        const result = work();
        if (this.endStep()) yield* this.runAddedSteps();
        return result;
      } catch (thrown) {
        yield* this.pauseIfSuspended(thrown, commandCount);
      }
    }
  }

  /** Returns whether {@link runAddedSteps} must follow. */
  endStep(): boolean {
    this.#step += 1;
    return this.#nextSteps.length > 0;
  }

  *runAddedSteps(): PausableWork {
    for (const next of this.#nextSteps.splice(0)) yield* this.step(next);
  }

  /**
   * Rethrows the error of a step. For `SUSPENDED`, pauses instead, and the caller then repeats the step.
   *
   * @param commandCount The value of {@link commandCount} at the start of the step.
   */
  *pauseIfSuspended(thrown: unknown, commandCount: number): PausableWork {
    if (thrown !== SUSPENDED) {
      this.#step += 1;
      throw thrown;
    }
    this.commandCount = commandCount;
    this.isSuspended = true;
    yield;
    this.isSuspended = false;
  }

  /** Queues a step after the current step and any already queued, for a call that follows a successful call. */
  addStep(work: () => void): void {
    this.#nextSteps.push(work);
  }

  /**
   * Begins the call of the current step. The caller runs it, and then calls {@link end}.
   *
   * @throws {@link CallFailed}; `SUSPENDED`, which must reach {@link step}.
   */
  begin(call: UserCall): void {
    assertInvariant(!this.#isInCall, 'a call of the log cannot begin within another call');
    this.digest.beginCall(call.method);
    if (!isOwnMachine(call)) this.#follow(call, this.supervisor.begin(call, this.#position));
  }

  /**
   * Must follow each run of that call. An interrupted call may get another try.
   *
   * @throws The error of the run, unless the call runs again; also the errors of {@link begin}.
   */
  end(call: UserCall, failure: Failure | undefined): 'again' | 'done' {
    this.#isInCall = false;
    if (!isOwnMachine(call) && this.#follow(call, this.supervisor.end(failure))) return 'again';
    return failure ? this.#fail(failure.thrown) : 'done';
  }

  get #position(): CallPosition {
    return { index: this.#index, step: this.#step };
  }

  /** Returns whether the call must run now. */
  #follow(call: UserCall, decision: Decision): boolean {
    if (decision.kind === 'done') return false;
    if (decision.kind === 'wait') this.#fail(SUSPENDED);
    if (decision.kind === 'refused') this.#fail(decision.error);
    if (decision.kind === 'verdict') this.#fail(this.#acceptVerdict(call, decision.verdict));
    this.digest.discardCall();
    this.#isInCall = true;
    return true;
  }

  #acceptVerdict({ method }: UserCall, { position, report }: VerdictProposal): CallFailed {
    const hasRun = compareCallPositions(position, this.#position) === 0;
    if (hasRun) {
      this.#failed = [...this.#failed, this.#position];
      this.verdictCount += 1;
    }
    return new CallFailed(method, report, hasRun);
  }

  #fail(thrown: unknown): never {
    if (thrown === SUSPENDED) this.digest.discardCall();
    else this.digest.failCall(thrown);
    throw thrown;
  }

  /** Runs `body` as the current step's call, and throws like {@link end}. Within another call, only runs `body`. */
  runLogged<Value>(call: UserCall, body: () => Value): Value {
    if (this.#isInCall) return body();
    let ending: Ending<Value>;
    this.begin(call);
    do ending = tryRun(body);
    while (this.end(call, ending.failure) === 'again');
    return ending.value!;
  }

  /** Like {@link runLogged}, for a call that only this node runs, such as a query. It is never suspended. */
  runLocal<Value>(call: UserCall, body: () => Value): Value {
    if (this.#isInCall || isOwnMachine(call)) return body();
    let ending: Ending<Value> | undefined;
    let decision = this.supervisor.begin(call, undefined);
    for (; decision.kind === 'run'; decision = this.supervisor.end(ending.failure)) {
      this.#isInCall = true;
      ending = tryRun(body);
      this.#isInCall = false;
    }
    if (decision.kind === 'refused') throw decision.error;
    if (ending!.failure) throw ending!.failure.thrown;
    return ending!.value!;
  }

  /**
   * Applies a verdict entry. The call that it names has already failed, because supervisors read ahead in the log.
   *
   * After `decoraft group skip`, this replica may have run that call instead. The digests then differ, and
   * the node copies the state of another member.
   */
  applyVerdict({ position }: VerdictProposal): void {
    this.#failed = this.#failed.filter((each) => compareCallPositions(each, position) !== 0);
  }
}

interface Ending<Value> {
  readonly value: Value | undefined;
  readonly failure: Failure | undefined;
}

function tryRun<Value>(body: () => Value): Ending<Value> {
  try {
    return { value: body(), failure: undefined };
  } catch (thrown) {
    return { value: undefined, failure: { thrown } };
  }
}

/** Decoraft's own machines run without limits. A machine without rollback could not even be stopped. */
export function isOwnMachine({ machine }: Pick<UserCall, 'machine'>): boolean {
  return !machine.isTransactional || machine.name.startsWith('decoraft.');
}

function encodePositions(positions: readonly CallPosition[]): Uint8Array {
  const writer = new ByteWriter().u32(positions.length);
  for (const { index, step } of positions) writer.u53(index).u32(step);
  return writer.finish();
}

function decodePositions(bytes: Uint8Array): readonly CallPosition[] {
  const reader = new ByteReader(bytes);
  return readMany(reader, () => ({ index: reader.u53(), step: reader.u32() }));
}
