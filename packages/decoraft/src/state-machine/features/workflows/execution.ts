import {
  ANONYMOUS,
  bytesToKey,
  copyPrincipal,
  DecoraftError,
  getErrorMessageWithoutCode,
  hasCode,
  keyToBytes,
  unreachable,
} from '../../../base/index.js';
import { fromRunError, RESUME, type RunStatus, type StableError } from '../../../protocol/index.js';
import { type CommandContext, setKey, setRunning, type StateMachine } from '../../api/machine.js';
import { toRejection } from '../../replica/calls/operation.js';
import { createRandom } from '../../replica/calls/random.js';
import { checkReplySize, encodeStableError } from '../../replica/calls/replies.js';
import type { RunningCommand } from '../../replica/calls/running-command.js';
import { CANCELLATION, type Encoded, type Journal, type KeptSignal, RUN_PART, type Step } from './journal.js';
import { type PendingStep, Replay, type Settled } from './replay.js';
import { getStepName, isCancellable, type Steps } from './steps.js';

/** At either limit, one step throws. The workflow may then use as much again to compensate. */
export const MAX_STEPS = 1_000;
const MAX_BYTES = 4 * 2 ** 20;

const AT_LIMIT: StableError = {
  code: 'InvalidArgument',
  message: `a run may have ${MAX_STEPS} steps, with ${MAX_BYTES} bytes of values; continue in a new run`,
};
const CANCELLED: StableError = { code: 'Cancelled', message: 'the run was cancelled' };

export type StepOutcome = Pick<Step, 'error' | 'value'>;

type WorkflowClass = new () => StateMachine & { run(...args: readonly unknown[]): Steps<unknown> };

/** Ends a step in the journal. The next {@link Execution} passes its outcome to the workflow. */
export function endStep(journal: Journal, number: number, outcome: StepOutcome, endedMs: number): void {
  const step = journal.steps[number]!;
  journal.bytes += (outcome.value ?? outcome.error)!.length - (step.call?.args.length ?? 0);
  if (step.call) step.call = undefined;
  Object.assign(step, outcome, { endedMs });
  journal.order.push(number);
}

/** Replays the journal of a run within one command, and continues the workflow as far as it can. */
export class Execution {
  readonly #command: RunningCommand;
  readonly #journal: Journal;
  readonly #signals: KeptSignal[];
  /** See `RequestedTimer.onBehalfOf`. */
  readonly #onBehalfOf: Journal['principal'];
  readonly #nowMs: number;
  /** The workflow's `context.time`: the end of the step that it has received last. */
  #workflowMs: number;
  readonly #replay: Replay;

  constructor(
    command: RunningCommand,
    journal: Journal,
    signals: KeptSignal[],
    onBehalfOf: Journal['principal'],
  ) {
    this.#command = command;
    this.#journal = journal;
    this.#signals = signals;
    this.#onBehalfOf = onBehalfOf;
    this.#nowMs = command.run.position.time;
    this.#workflowMs = journal.status.startedMs;
    this.#replay = new Replay(this.#createGenerator());
  }

  /** Updates the journal, and returns the pending steps: none if the run has ended. */
  advance(): readonly Step[] {
    const [journal, replay] = [this.#journal, this.#replay];
    const { order, steps } = journal;
    for (const number of order) {
      if (number === CANCELLATION) replay.cancel();
      else this.#deliver(number, steps[number]!);
    }
    // The loop also visits the steps that it causes.
    for (const [number, pending] of replay.pending) {
      if (this.#usage > 2) break;
      const outcome =
        number < steps.length ? this.#poll(steps[number]!, pending) : this.#begin(number, pending);
      if (!outcome) continue;
      endStep(journal, number, outcome, this.#nowMs);
      this.#deliver(number, steps[number]!);
    }
    const outcome = replay.outcome ?? (this.#usage > 2 ? { error: fromRunError(AT_LIMIT) } : undefined);
    const pending = outcome ? [] : Array.from(replay.pending.keys(), (number) => steps[number]!);
    const { startedMs } = journal.status;
    journal.status = outcome
      ? this.#toEndStatus(outcome, startedMs)
      : { state: 'running', startedMs, step: pending[0]!.name };
    return pending;
  }

  /** The used part of the limits. */
  get #usage(): number {
    return Math.max(this.#journal.steps.length / MAX_STEPS, this.#journal.bytes / MAX_BYTES);
  }

  /** Runs the workflow on an instance of its own, which can reach neither the state nor the running command. */
  #createGenerator(): Steps<unknown> {
    const { group, run } = this.#command;
    const { args, principal = ANONYMOUS, seed } = this.#journal;
    const instance = new (group.pins.load(
      run.machine.id,
      RUN_PART,
      this.#journal,
    ) as unknown as WorkflowClass)();
    const [caller, getTime] = [copyPrincipal(principal), () => this.#workflowMs];
    const { random, randomUUID } = createRandom(keyToBytes(seed), 0, 0);
    setKey(instance, run.machine.key!);
    Object.defineProperty(instance, 'startedBy', { value: this.#journal.principal?.id });
    setRunning(instance, {
      get context(): CommandContext {
        return {
          index: 0,
          ordinal: 0,
          term: 0,
          time: getTime(),
          session: undefined,
          principal: caller,
          random,
          randomUUID,
        };
      },
      timers: { schedule: refuseEffect, cancel: refuseEffect },
      destroy: refuseEffect,
    });
    return instance.run(...(this.#decode(args) as unknown[]));
  }

  #deliver(number: number, { endedMs, error, name, value }: Step): void {
    const request = this.#replay.pending.get(number)?.request;
    if (!request || getStepName(request) !== name) {
      const problem = `step ${number} was ${name}, but the workflow does not repeat it`;
      throw new DecoraftError('Internal', `${problem}; use only its arguments, its steps and this.context`);
    }
    this.#workflowMs = endedMs!;
    this.#replay.settle(
      number,
      error === undefined
        ? { value: this.#decode(value!) }
        : { error: fromRunError(this.#decode(error) as StableError) },
    );
  }

  /** Adds a step to the journal. Returns its outcome if that needs no reply. */
  #begin(number: number, pending: PendingStep): StepOutcome | undefined {
    const [journal, { group }] = [this.#journal, this.#command];
    journal.steps.push({
      kind: pending.request.kind,
      name: getStepName(pending.request),
      startedMs: this.#nowMs,
    });
    const step = journal.steps[number]!;
    if (this.#usage > 2 || (this.#usage > 1 && !journal.isAtLimit)) {
      journal.isAtLimit = true;
      return { error: this.#encode(AT_LIMIT) };
    }
    try {
      this.#request(number, step, pending);
    } catch (thrown) {
      if (!(thrown instanceof DecoraftError) || group.isPassing(thrown)) throw thrown;
      return { error: bytesToKey(encodeStableError(group, thrown, step.name)) };
    }
    return this.#poll(step, pending);
  }

  /** @throws DecoraftError For an invalid key or argument, and for a passing condition. */
  #request(number: number, step: Step, { path, request }: PendingStep): void {
    const { uuid } = this.#journal;
    switch (request.kind) {
      case 'command': {
        const { args, firstName, key, method, target: machine } = request;
        const [to, reply] = [
          { machine, key, firstName },
          { method: RESUME, args: [uuid, number] },
        ];
        this.#command.timers.schedule(this.#nowMs, {
          delayMs: 0,
          method,
          args,
          to,
          reply,
          onBehalfOf: this.#onBehalfOf,
        });
        if (key !== undefined) step.key = key;
        return;
      }
      case 'service': {
        const { method, options, target: service } = request;
        const args = this.#encode(request.args, `the arguments of ${step.name}`);
        step.call = {
          service,
          method,
          args,
          idempotencyKey: `${uuid}-${path}`,
          readyMs: this.#nowMs,
          ...options,
        };
        this.#journal.bytes += args.length;
        return;
      }
      case 'sleep':
      case 'signal':
        step.dueMs = this.#nowMs + Math.max(0, request.durationMs);
        return;
      default:
        unreachable(request);
    }
  }

  /** Returns the outcome that a cancellation, a signal or the time gives to a pending step. */
  #poll(step: Step, { branch, request }: PendingStep): StepOutcome | undefined {
    if (branch.isCancelled && isCancellable(request)) return { error: this.#encode(CANCELLED) };
    const at = request.kind === 'signal' ? this.#signals.findIndex(({ name }) => name === request.name) : -1;
    if (at >= 0) return { value: this.#signals.splice(at, 1)[0]!.value };
    if ((step.dueMs ?? Infinity) > this.#nowMs) return undefined;
    if (request.kind === 'sleep') return { value: this.#encode(undefined) };
    if (request.kind === 'signal') {
      const message = `the signal ${request.name} did not arrive within ${request.durationMs} ms`;
      return { error: this.#encode({ code: 'DeadlineExceeded', message }) };
    }
    // The pause of a service step has ended.
    step.dueMs = undefined;
    step.call!.readyMs = this.#nowMs;
    return undefined;
  }

  /** A client would take any other code than these two, such as that of a timeout, for a reason to repeat its call. */
  #toEndStatus(outcome: Settled, startedMs: number): RunStatus {
    const { group, run } = this.#command;
    const [where, endedMs] = [`${run.machine.name}.run`, this.#nowMs];
    let error: StableError;
    try {
      if ('value' in outcome)
        return {
          state: 'completed',
          startedMs,
          endedMs,
          result: this.#decode(this.#encode(outcome.value, `the result of ${where}`)),
        };
      if (!hasCode(outcome.error, 'CommandRejected', 'Cancelled')) throw toRejection(outcome.error, where);
      const { code, data } = outcome.error as DecoraftError;
      error = this.#decode(
        this.#encode({ code, message: getErrorMessageWithoutCode(outcome.error), data }),
      ) as StableError;
    } catch (thrown) {
      error = group.codec.decode(encodeStableError(group, thrown, where)) as StableError;
    }
    return { state: error.code === 'Cancelled' ? 'cancelled' : 'failed', startedMs, endedMs, error };
  }

  #encode(value: unknown, what = 'the error'): Encoded {
    return encode(this.#command, value, what);
  }

  #decode(value: Encoded): unknown {
    return this.#command.group.codec.decode(keyToBytes(value));
  }
}

/** @throws DecoraftError `InvalidArgument` if the value is too large, or not data. */
export function encode({ group }: RunningCommand, value: unknown, what: string): Encoded {
  return bytesToKey(checkReplySize(group.codec.encode(value), what));
}

function refuseEffect(): never {
  throw new DecoraftError(
    'InvalidArgument',
    'a workflow only acts through steps; use yield* with this.call(…) or this.sleep(…)',
  );
}
