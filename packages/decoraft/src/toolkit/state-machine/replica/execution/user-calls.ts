/**
 * # Calls of the user's code
 *
 * A call may run out of time, memory or stack on one replica, and not on another. So a replica does not decide by
 * itself what follows: it passes each call to a {@link CallSupervisor}, which runs it, fails it, or suspends the entry.
 *
 * An entry consists of *steps*, each with at most one call. A suspension unwinds the step with an exception, and the
 * step later starts again from its beginning. So **whatever a step does before its call must be safe to repeat**, and a
 * call that has a fault must change nothing. Then a replica that has tried a call equals one that has never started it.
 */
import {
  ByteReader,
  ByteWriter,
  type CallPosition,
  compareCallPositions,
  DecoraftError,
  detectFault,
  type Fault,
  NEVER_INTERRUPTS,
  type Principal,
  type RunResult,
} from '../../../base/index.js';
import { describeFault, type MachineId, readMany, type VerdictProposal } from '../../../protocol/index.js';
import type { PausableWork } from '../common/pausable.js';
import type { Section } from '../common/sections.js';
import { SUSPENDED } from '../common/entry-result.js';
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
  readonly reader?: { readonly read?: ((args: Uint8Array) => readonly unknown[]) | undefined } | undefined;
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

/** The result of a call that has run to its end. */
export type Finished<Value> = Exclude<RunResult<Value>, { readonly kind: 'fault' }>;

export type LoggedResult<Value> =
  | Finished<Value>
  | { readonly kind: 'failed'; readonly verdict: VerdictProposal }
  /** The outcome is not decided yet. `Replica.apply` pauses before the call. */
  | { readonly kind: 'suspended' };

/** The seam between a replica and the limits of its node. Both methods are synchronous. */
export interface CallSupervisor {
  /** Runs a call of the log. Once the result is not `suspended`, it must be the same on all replicas. */
  runLogged<Value>(call: UserCall, position: CallPosition, body: () => Value): LoggedResult<Value>;
  /** Runs a call that changes no replicated state. After a fault, the result has a {@link CallFailed}. */
  runLocal<Value>(call: UserCall, body: () => Value): Finished<Value>;
}

/** The error of a call that has failed for a fault. It has changed nothing. */
export class CallFailed extends DecoraftError {
  /** Whether the call may only have failed for the faults of other calls, and is safe to try again. */
  readonly mayBeInnocent: boolean;

  /** @param hasRun False if the verdict on an earlier call of the same culprit includes this call. */
  constructor(method: string, fault: Fault, hasRun = true) {
    const { cause, hadShortLimit = false, hasEndedProcess } = fault;
    super('ResourceExhausted', describeFault(method, fault), { data: { method, resource: cause } });
    const isSafe = cause !== 'crash' && !hasEndedProcess;
    this.mayBeInnocent = isSafe && (!hasRun || (cause === 'time' && hadShortLimit));
  }
}

/** Runs a call without a time limit, and fails it after a fault. */
export function runAlone<Value>({ method }: UserCall, body: () => Value): Finished<Value> {
  const result = detectFault(body, NEVER_INTERRUPTS);
  return result.kind === 'fault' ? { kind: 'threw', thrown: new CallFailed(method, result.fault) } : result;
}

export class UserCalls {
  readonly digest: CallDigest;
  /** The default suits a replica without a group, such as that of `testMachine`. */
  supervisor: CallSupervisor = {
    runLocal: runAlone,
    runLogged: (call, _position, body) => runAlone(call, body),
  };
  /** Whether the current entry has paused because a call is not decided. */
  isSuspended = false;
  /**
   * The number of calls of the current entry that a verdict names. Each has paused the group. Background work leaves
   * the rest to later entries when this number rises, so that the commands of clients run in between.
   */
  verdictCount = 0;
  /** The number of commands that have run at this entry. It is here because a repeated step must not count twice. */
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
  /** The calls that have failed, until the entries of their verdicts are applied. Replicated. */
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
        this.#step += 1;
        if (this.#nextSteps.length > 0) for (const next of this.#nextSteps.splice(0)) yield* this.step(next);
        return result;
      } catch (thrown) {
        if (thrown !== SUSPENDED) {
          this.#step += 1;
          throw thrown;
        }
      }
      this.commandCount = commandCount;
      this.isSuspended = true;
      yield;
      this.isSuspended = false;
    }
  }

  /** Adds a step after the current one and its earlier additions: for a further call, after one that has succeeded. */
  addStep(work: () => void): void {
    this.#nextSteps.push(work);
  }

  /**
   * Runs the call of the current step. Within another call, it only runs `body`.
   *
   * @throws What `body` throws; {@link CallFailed}; `SUSPENDED`, which must reach {@link step}.
   */
  runLogged<Value>(call: UserCall, body: () => Value): Value {
    if (this.#isInCall) return body();
    this.digest.beginCall(call.method);
    try {
      return isOwnMachine(call) ? body() : this.#supervise(call, body);
    } catch (thrown) {
      if (thrown === SUSPENDED) this.digest.discardCall();
      else this.digest.failCall(thrown);
      throw thrown;
    }
  }

  #supervise<Value>(call: UserCall, body: () => Value): Value {
    const attempt = (): Value => {
      // An interrupted call may get another try.
      this.digest.discardCall();
      return body();
    };
    const position = { index: this.#index, step: this.#step };
    const result = this.supervisor.runLogged(call, position, () => this.#run(attempt));
    if (result.kind === 'returned') return result.value;
    if (result.kind === 'threw') throw result.thrown;
    if (result.kind === 'suspended') throw SUSPENDED;
    const hasRun = compareCallPositions(result.verdict.position, position) === 0;
    if (hasRun) {
      this.#failed = [...this.#failed, position];
      this.verdictCount += 1;
    }
    throw new CallFailed(call.method, result.verdict.report, hasRun);
  }

  /** Like {@link runLogged}, for a call that only this node runs, such as a query. It is never suspended. */
  runLocal<Value>(call: UserCall, body: () => Value): Value {
    if (this.#isInCall || isOwnMachine(call)) return body();
    return getValue(this.supervisor.runLocal(call, () => this.#run(body)));
  }

  #run<Value>(body: () => Value): Value {
    this.#isInCall = true;
    try {
      return body();
    } finally {
      this.#isInCall = false;
    }
  }

  /**
   * Applies the entry of a verdict. Its call has failed earlier, because supervisors read verdicts ahead.
   *
   * After `decoraft group skip`, this state may include the call. The digests then differ, and the node copies the state
   * of another member.
   */
  applyVerdict({ position }: VerdictProposal): void {
    this.#failed = this.#failed.filter((each) => compareCallPositions(each, position) !== 0);
  }
}

function getValue<Value>(result: Finished<Value>): Value {
  if (result.kind === 'threw') throw result.thrown;
  return result.value;
}

/** The machines of Decoraft have no limits. Machines without rollback could not even be stopped. */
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
