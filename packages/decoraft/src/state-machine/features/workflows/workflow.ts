/**
 * The public face of workflows: the class that users extend, and its two decorators.
 *
 * `Workflow` has two roles. One instance is the entity of a run: it holds the journal, and its commands delegate to
 * `Run`. Other instances only exist for one replay: the user's `run` method executes on them, and uses the protected
 * methods to create steps (see `workflow-instance.ts`).
 */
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
import { getUser } from '../../replica/quotas/holdings.js';
import { type Journal, MAX_STEPS } from './journal.js';
import { Run, type RunRecord } from './run.js';
import {
  checkDuration,
  createStub,
  type MachineSteps,
  parseServiceOptions,
  type ServiceStepOptions,
  type ServiceSteps,
  type Steps,
  toSteps,
  type WaitOptions,
} from './steps.js';

type StepResult<Part> = Part extends Steps<infer Result> ? Result : never;
type SignalMethod = (this: Workflow, ...args: unknown[]) => unknown;

/** The arguments of a method decorator: those of a standard decorator, or those of a legacy decorator. */
type DecoratorArguments =
  | [method: SignalMethod, context: { readonly name: string }]
  | [prototype: object, member: string, descriptor: PropertyDescriptor & { readonly value: SignalMethod }];

const MAX_SERVICE_NAME_LENGTH = 100;

/** Marks the method `*run` of a {@link Workflow}. Its options apply to `start`. */
export const workflow = memberDecorator<MethodTag, RoleOptions & InputOptions>('cmd', { member: 'start' });

/**
 * Marks a command of a {@link Workflow} whose result the run receives with `this.receive`. The method may check its
 * arguments and `this.context.principal`, and throw to refuse the signal. A run keeps signals in order until it
 * receives them, even if they arrive before its start.
 *
 * A caller receives `CommandRejected` with the code `run-ended` if the run has ended. The code is `too-many-signals` if
 * the run already keeps 100 signals with that name, or if they would exceed 1 MiB.
 */
export const signal = ((...args: DecoratorArguments | [options?: CommandOptions]) => {
  // `@signal` receives the two or three arguments of a decorator, and `@signal(options)` at most one.
  if (args.length === 2 || args.length === 3) return decorateSignal({}, args);
  const [options = {}] = args;
  return (...decorated: DecoratorArguments) => decorateSignal(options, decorated);
}) as OptionalCallDecorator<MethodTag, CommandOptions>;

/** The name of the signal that each `@signal` method sends. A renamed method keeps the name in its option `was`. */
const signalNames = new WeakMap<object, string>();

/** Registers a method as a command, and returns its replacement in the form that the style of decorator requires. */
function decorateSignal(options: CommandOptions, args: DecoratorArguments): unknown {
  Reflect.apply(cmd(options), undefined, args);
  if (args.length === 2) {
    const [method, { name }] = args;
    return wrapSignalMethod(method, name, options);
  }
  const [, member, descriptor] = args;
  return { ...descriptor, value: wrapSignalMethod(descriptor.value, member, options) };
}

/** Returns a method that calls the user's method, and then sends its result to the run as a signal. */
function wrapSignalMethod(method: SignalMethod, member: string, options: CommandOptions): SignalMethod {
  const name = options.was ?? member;
  const wrapper: SignalMethod = function (...args) {
    const result = method.apply(this, args);
    // A subclass may override the method with another `@signal`, and call this one through `super`. One call must send
    // one signal, so only the override sends its result then.
    const outermost = Reflect.get(this, member) as SignalMethod;
    const isOverriddenBySignal = outermost !== wrapper && signalNames.has(outermost);
    if (!isOverriddenBySignal) openRun(this).signal(name, result);
    return result;
  };
  signalNames.set(wrapper, name);
  return wrapper;
}

/**
 * Base class of workflows: code that calls machines and services in turn, and continues after any failure of a node.
 * Register it with `entities(…)`: each key is the ID of one run.
 *
 * After each step, the method {@link run} starts again from its first line, and receives the recorded outcomes of the
 * earlier steps. So the method must be deterministic, like a command, and the class must have no fields. A run ends on
 * the release that it began with.
 *
 * Within `run`, `this.context` has the `principal` that started the run, the `time` at which the last step ended, and
 * random values that are the same in each replay.
 *
 * Each value that a run stores, such as the result of a step, may take 256 KiB. When a run exceeds 1,000 steps or 4 MiB
 * of values, one step throws `InvalidArgument`, and the workflow may compensate. At twice these limits, the run fails.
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
  ): boolean => {
    const hasStarted = run.$run.journal !== undefined;
    if (hasStarted) return run.startedBy === caller.id;
    return call.method === 'start' || call.method === 'status';
  };

  /** A node that is short of space refuses new runs. It accepts all other commands, so that running runs can end. */
  static override readonly commandsThatAddData = ['start'];

  // A workflow must not use these methods of `StateMachine`, because each replay would repeat their effects.
  declare protected readonly send: never;
  declare protected readonly schedule: never;
  declare protected readonly scheduleReserved: never;
  declare protected readonly destroy: never;

  /** The state of the run. Names of the engine begin with `$`, so that they cannot collide with those of a subclass. */
  private readonly $run: RunRecord = { journal: undefined, signals: [], timer: undefined };

  /** The workflow: a generator with the decorator `@workflow`. */
  abstract run(...args: never[]): Steps<unknown>;

  /** The ID of the principal that has called `start`. `undefined` before the start, or without authentication. */
  get startedBy(): string | undefined {
    return this.$run.journal?.principal?.id;
  }

  /**
   * Starts the run, without waiting for its end. Does nothing if the same caller has already started this run with
   * equal arguments.
   *
   * @throws DecoraftError `CommandRejected` with the code `run-exists` if a run with this ID has another caller or
   *   other arguments.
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
   * then compensate. Other calls are never interrupted, so a run that reaches no such step ends as usual.
   *
   * @returns Whether the run was running.
   */
  @cmd override cancel(): boolean {
    return openRun(this).cancel();
  }

  /**
   * Lets an operator end or retry a pending step, such as a service call that keeps failing.
   *
   * @param step The number of the step, from 0, as the console shows it.
   * @param action `fail` makes a step of any kind throw `Indeterminate`. The other actions are only for a service call.
   *   `retry` ends the pause before its next attempt. `complete` and `reject` record an outcome that you have looked up
   *   in the outside system.
   * @param outcome For `complete`, the result of the step, whose type is not checked. For `reject`, the `code` of the
   *   error.
   * @throws DecoraftError `CommandRejected` if the run has no such pending step, or the action does not fit its kind.
   */
  @cmd({ roles: [] }) resolveStep(
    step: number,
    action: 'retry' | 'fail' | 'complete' | 'reject',
    outcome?: unknown,
  ): void {
    openRun(this).resolveStep(step, action, outcome);
  }

  /** Lists runs by their state, then by the time of their start. The caller needs the secret, or the role `backend`. */
  @index byState(): { key: [state: RunState, startedMs: number] } | undefined {
    const status = this.$run.journal?.status;
    return status && { key: [status.state, status.startedMs] };
  }

  /** Internal. The reply to a step calls this command with all arguments, and the run's timer calls it with none. */
  @cmd({ internal: true }) $resume(
    uuid?: string,
    step?: number,
    kind?: 'value' | 'error' | 'failure',
    data?: Uint8Array,
  ): void {
    const isReply = uuid !== undefined && step !== undefined && kind !== undefined && data !== undefined;
    if (isReply) openRun(this).reply(uuid, step, { kind, data });
    else openRun(this).wake();
  }

  /**
   * Internal. The queue of service calls: lists the runs that have a ready service step, by the service and then by the
   * time since which the step is ready. The value is the user whose quotas apply to the run.
   */
  @index $calls(): { key: readonly [string, number]; value: string | undefined } | undefined {
    const { journal } = this.$run;
    return journal?.readyCall && { key: journal.readyCall, value: getUser(journal.principal) };
  }

  /**
   * Internal. Lists the running runs by the hash and the release of their code, and then by the time from which they
   * count as stuck.
   */
  @index $running(): { key: [string, string, number, number] } | undefined {
    const { journal } = this.$run;
    return journal?.status.state === 'running'
      ? { key: [journal.code, journal.releaseId, journal.release, journal.stuckMs] }
      : undefined;
  }

  /**
   * Returns the commands of a machine or an entity of this group as steps. Like a message, each command runs exactly
   * once, in the name of the principal that started the run, and without a check of roles or access. If the command
   * throws, it has changed nothing, and the step throws `CommandRejected`.
   *
   * @param type The class of the receiver. It only provides the names and types of the commands.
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
   * Returns the methods of a service as steps. The leader calls the service on its own node, at least once per step, in
   * the name of the principal that started the run, and without a check of roles. All attempts of a step have the same
   * `context.idempotencyKey`.
   *
   * The step throws an error that the method declares with `@throws`, and a refusal by the method's `input` schema. Any
   * other error, and a timeout, lead to another attempt.
   *
   * @param name The name of the service in the option `services`. Every node must have the service.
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

  /**
   * Waits for `durationMs`, also through restarts. A duration of 0 or less ends at once. The step throws `Cancelled`
   * after {@link cancel}.
   */
  protected sleep(durationMs: number, options: WaitOptions = {}): Steps<void> {
    return toSteps({ kind: 'sleep', durationMs: checkDuration(durationMs, 'sleep: the duration'), options });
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
    return toSteps({
      kind: 'signal',
      name,
      durationMs: checkDuration(timeoutMs, 'receive: timeoutMs'),
      options,
    });
  }

  /**
   * Runs up to 1,000 steps or generators at once, and returns their results. If parts throw, `all` throws the error of
   * the first in the list. Unlike `Promise.all`, it waits for every part before that, so that a compensation never
   * overtakes a step that is still running.
   */
  protected all<const Parts extends readonly Steps<unknown>[]>(
    parts: Parts,
  ): Steps<{ -readonly [At in keyof Parts]: StepResult<Parts[At]> }> {
    const hasDuplicates = new Set(parts).size < parts.length;
    if (parts.length > MAX_STEPS || hasDuplicates)
      throw new DecoraftError(
        'InvalidArgument',
        `all takes up to ${MAX_STEPS} steps, each only once; got ${parts.length}`,
      );
    return toSteps({ kind: 'fork', parts: [...parts] });
  }
}

/**
 * Returns the journal of a run's entity, if the run has started. It is not a copy, so the caller must not change it.
 */
export function getJournal(entity: Workflow): Journal | undefined {
  return entity['$run'].journal;
}

/** Returns the `Run` on which the running command of this entity works. */
function openRun(entity: Workflow): Run {
  return new Run(getRunning(entity, 'start'), entity['$run'], getWorkflowClass(entity).retentionMs);
}

/** Returns the user's subclass, with its static options. */
export function getWorkflowClass(instance: Workflow): typeof Workflow {
  return instance.constructor as typeof Workflow;
}
