import { DecoraftError, type Principal } from '../../../base/index.js';
import type { RunState, RunStatus } from '../../../protocol/index.js';
import {
  cmd,
  type CommandOptions,
  getFirstName,
  index,
  type InputOptions,
  memberDecorator,
  type MethodTag,
  type OptionalCallDecorator,
  qry,
  type RoleOptions,
} from '../../api/decorators.js';
import { getRunning, StateMachine } from '../../api/machine.js';
import { getUser } from '../../replica/users.js';
import { MAX_STEPS } from './execution.js';
import type { Journal } from './journal.js';
import { Run, type RunRecord } from './run.js';
import {
  checkDuration,
  createStub,
  type MachineSteps,
  parseServiceOptions,
  perform,
  type ServiceStepOptions,
  type ServiceSteps,
  type Steps,
  type WaitOptions,
} from './steps.js';

type StepResult<Part> = Part extends Steps<infer Result> ? Result : never;
type SignalMethod = (this: Workflow, ...args: unknown[]) => unknown;

const MAX_SERVICE_NAME_LENGTH = 100;

/** Marks the method `*run` of a {@link Workflow}. Its options apply to `start`. */
export const workflow = memberDecorator<MethodTag, RoleOptions & InputOptions>('cmd', { member: 'start' });

/**
 * Marks a command of a {@link Workflow} whose result the run receives with `this.receive`. It may check its arguments
 * and `this.context.principal`, and throw to refuse them. A run keeps early signals in order, also before its start.
 *
 * Callers receive `CommandRejected` with the code `run-ended` after the end, and with `too-many-signals` if the run
 * keeps 100 of that name, or 1 MiB.
 */
export const signal = ((...args: unknown[]) =>
  args.length > 1
    ? createSignalDecorator()(...args)
    : createSignalDecorator(args[0] as CommandOptions)) as OptionalCallDecorator<MethodTag, CommandOptions>;

/** The first names of signals, by their methods. */
const signalNames = new WeakMap<object, string>();

function createSignalDecorator(options: CommandOptions = {}) {
  return (...args: unknown[]): unknown => {
    Reflect.apply(cmd(options), undefined, args);
    // Only a legacy decorator receives a descriptor.
    const [first, second, descriptor] = args as [
      SignalMethod,
      string | { name: string },
      PropertyDescriptor?,
    ];
    const method = (descriptor?.value as SignalMethod | undefined) ?? first;
    const member = typeof second === 'string' ? second : second.name;
    const name = options.was ?? member;
    const value: SignalMethod = function (...values) {
      const result = method.apply(this, values);
      // A signal that calls this one through `super` delivers its own result.
      const outermost = Reflect.get(this, member) as SignalMethod;
      if (outermost === value || !signalNames.has(outermost)) openRun(this).signal(name, result);
      return result;
    };
    signalNames.set(value, name);
    return descriptor ? { ...descriptor, value } : value;
  };
}

/**
 * Base class of workflows: code that calls machines and services in turn, and continues after any failure of a node.
 * Register it with `entities(…)`: each key is the ID of one run.
 *
 * The method {@link run} starts again after each step, and receives the recorded outcomes of the earlier ones. So it
 * must be deterministic, like a command, and the class has no fields. In it, `this.context` has the `principal` that
 * started the run, the `time` at which the last step ended, and random values that repeat in each replay. A run ends on
 * the release that it began with.
 *
 * A value may take 256 KiB. After 1,000 steps or 4 MiB, one step throws `InvalidArgument`; at twice that, the run fails.
 *
 * @example
 * ```ts
 * export class Trial extends Workflow {
 *   @workflow *run(user: string): Steps<void> {
 *     yield* this.sleep(14 * DAY_MS);
 *     yield* this.call(Account, 'accounts', user).endTrial();
 *     yield* this.service<Mail>('mail').send(user, 'Your trial has ended');
 *   }
 * }
 * ```
 */
export abstract class Workflow extends StateMachine {
  /** How long a finished run keeps its ID, its result and its steps. At least 60,000; 7 days by default. */
  static readonly retentionMs: number = 7 * 86_400_000;

  /** A rule for `access`: every user may start a run under a free ID, and only that user may use it. */
  static readonly starterOnly = (
    caller: Principal,
    _id: string,
    run: Workflow,
    call: { readonly method: string },
  ): boolean =>
    run.$run.journal ? run.startedBy === caller.id : call.method === 'start' || call.method === 'status';

  /** A full node must still let runs end. */
  static override readonly commandsThatAddData = ['start'];

  // Each replay would repeat their effects.
  declare protected readonly send: never;
  declare protected readonly schedule: never;
  declare protected readonly scheduleReserved: never;
  declare protected readonly destroy: never;

  private readonly $run: RunRecord = { journal: undefined, signals: [], timer: undefined };

  /** The workflow: a generator with the decorator `@workflow`. */
  abstract run(...args: never[]): Steps<unknown>;

  /** The ID of the caller of `start`. `undefined` before that, or without authentication. */
  get startedBy(): string | undefined {
    return this.$run.journal?.principal?.id;
  }

  /**
   * Starts the run, without waiting for its end. Does nothing if the same caller has started it with equal arguments.
   *
   * @throws DecoraftError `CommandRejected` with the code `run-exists` if another run has this ID.
   */
  @cmd start(...args: Parameters<this['run']>): void {
    openRun(this).start(args);
  }

  /** Returns the progress or the outcome of the run; `undefined` if it has not started, or has expired. */
  @qry status(): RunStatus<StepResult<ReturnType<this['run']>>> | undefined {
    return this.$run.journal?.status as RunStatus<never> | undefined;
  }

  /**
   * Makes the current or next `sleep`, `receive` or cancellable service call throw `Cancelled`, once. The workflow can
   * then compensate. Other calls are never interrupted, so a run without such a step ends as usual.
   *
   * @returns False unless the run was running.
   */
  @cmd override cancel(): boolean {
    return openRun(this).cancel();
  }

  /**
   * For operators: decides on a pending step.
   *
   * @param step Its number, from 0, as the console shows it.
   * @param action `fail` makes any step throw `Indeterminate`. The others are for a service call: `retry` ends its pause,
   *   and `complete` and `reject` record what you have found in the outside system.
   * @param outcome For `complete`, the result, whose type is not checked. For `reject`, the `code` of the error.
   */
  @cmd({ roles: [] }) resolveStep(
    step: number,
    action: 'retry' | 'fail' | 'complete' | 'reject',
    outcome?: unknown,
  ): void {
    openRun(this).resolveStep(step, action, outcome);
  }

  /** Lists runs by their state, then by the time of their start. Needs the secret, or the role `backend`. */
  @index byState(): { key: [state: RunState, startedMs: number] } | undefined {
    const status = this.$run.journal?.status;
    return status && { key: [status.state, status.startedMs] };
  }

  /** Receives the outcome of a step; without arguments, the timer. Not for users. */
  @cmd({ internal: true }) $resume(
    uuid?: string,
    step?: number,
    kind?: 'value' | 'error' | 'failure',
    data?: Uint8Array,
  ): void {
    if (data) openRun(this).reply(uuid!, step!, kind!, data);
    else openRun(this).wake();
  }

  /** The queue of service calls, with the user of each. Not for users. */
  @index $calls(): { key: readonly [string, number]; value: string | undefined } | undefined {
    const { journal } = this.$run;
    return journal?.readyCall && { key: journal.readyCall, value: getUser(journal.principal) };
  }

  /** The running runs by their code, then by the time from which they count as stuck. Not for users. */
  @index $running(): { key: [string, string, number] } | undefined {
    const { journal } = this.$run;
    return journal?.status.state === 'running'
      ? { key: [journal.code, journal.release, journal.stuckMs] }
      : undefined;
  }

  /**
   * Returns the commands of a machine or entity of this group as steps. Each runs exactly once, as a message does: for
   * the principal that started the run, without a check of roles or access. If it throws, it has changed nothing, and
   * the step throws `CommandRejected`.
   *
   * @param type The class of the receiver. Only gives the names and types of its commands.
   * @param machine The name under which the receiver is registered.
   * @param key The key of the receiver, if it is an entity.
   */
  protected call<Machine extends StateMachine>(
    type: abstract new (...args: never[]) => Machine,
    machine: string,
    key?: string,
  ): MachineSteps<Machine> {
    return createStub((method, args) => ({
      kind: 'command',
      target: machine,
      key,
      method,
      firstName: getFirstName(type, method),
      args,
    })) as MachineSteps<Machine>;
  }

  /**
   * Returns the methods of a service as steps. The leader calls its own instance, at least once, for the principal
   * that started the run, without a check of roles. All attempts of a step have the same `context.idempotencyKey`.
   *
   * An error that the method declares with `@throws` is final, and so is a refusal by its `input` schema: the step
   * throws it. Any other error, and a timeout, lead to another attempt.
   *
   * @param name Its name in the option `services` of every node.
   * @throws DecoraftError `InvalidArgument` for an invalid name or option.
   */
  protected service<Service>(name: string, options?: ServiceStepOptions): ServiceSteps<Service> {
    if (typeof name !== 'string' || name.length > MAX_SERVICE_NAME_LENGTH || name.startsWith('decoraft.'))
      throw new DecoraftError(
        'InvalidArgument',
        `service takes the name of one of your services, with at most ${MAX_SERVICE_NAME_LENGTH} characters`,
      );
    const parsed = parseServiceOptions(options);
    return createStub((method, args) => ({
      kind: 'service',
      target: name,
      method,
      args,
      options: parsed,
    })) as ServiceSteps<Service>;
  }

  /** Waits on disk. A duration up to 0 ends at once. The step throws `Cancelled` after {@link cancel}. */
  protected sleep(durationMs: number, options: WaitOptions = {}): Steps<void> {
    return perform({ kind: 'sleep', durationMs: checkDuration(durationMs, 'sleep: the duration'), options });
  }

  /**
   * Waits for the next call of a `@signal` method, and returns its result: `yield* this.receive(this.approve)`. The
   * step throws `DeadlineExceeded` after `timeoutMs`, if that is set, and `Cancelled` after {@link cancel}.
   */
  protected receive<Value>(
    method: (...args: never[]) => Value,
    { timeoutMs = Infinity, ...options }: WaitOptions & { readonly timeoutMs?: number } = {},
  ): Steps<Value> {
    const name = signalNames.get(method);
    if (name === undefined)
      throw new DecoraftError(
        'InvalidArgument',
        'receive takes a method with @signal, as in this.receive(this.approve)',
      );
    return perform({
      kind: 'signal',
      name,
      durationMs: checkDuration(timeoutMs, 'receive: timeoutMs'),
      options,
    });
  }

  /**
   * Runs up to 1,000 steps or generators at once, and returns their results. Unlike `Promise.all`, it waits for all of
   * them before it throws the error of the first, so that no compensation overtakes a step.
   */
  protected all<const Parts extends readonly Steps<unknown>[]>(
    parts: Parts,
  ): Steps<{ -readonly [At in keyof Parts]: StepResult<Parts[At]> }> {
    if (parts.length > MAX_STEPS || new Set(parts).size < parts.length)
      throw new DecoraftError(
        'InvalidArgument',
        `all takes up to ${MAX_STEPS} steps, each only once; got ${parts.length}`,
      );
    return perform({ kind: 'fork', branches: [...parts] });
  }
}

/** Returns the journal itself, which must not be changed. */
export const getJournal = (run: Workflow): Journal | undefined => run['$run'].journal;

function openRun(run: Workflow): Run {
  return new Run(getRunning(run, 'start'), run['$run'], (run.constructor as typeof Workflow).retentionMs);
}
