/**
 * The public face of workflows: the class that users extend, and its two decorators.
 *
 * `Workflow` has two roles. One instance is the entity of a run: it holds the journal, and its commands delegate to
 * `Run`. Other instances only exist for one replay: the user's `run` method executes on them, and uses the protected
 * methods to create steps (see `workflow-instance.ts`).
 */
import {
  areEqualBytes,
  DecoraftError,
  getActor,
  getUser,
  type Principal,
} from '../../../toolkit/base/index.js';
import { hasEnded, type RunState, type RunStatus } from '../../../toolkit/protocol/index.js';
import {
  cmd,
  type CommandOptions,
  index,
  type InputOptions,
  memberDecorator,
  type MethodTag,
  type OptionalCallDecorator,
  qry,
  type RoleOptions,
} from '../../../toolkit/state-machine/api/decorators.js';
import { getRunning, StateMachine } from '../../../toolkit/state-machine/api/machine.js';
import type {
  ChildAddress,
  ClassOf,
  InstanceOf,
  MachineAddress,
} from '../../../toolkit/state-machine/api/names.js';
import { markStateless } from '../../../toolkit/state-machine/modules/machine-classes.js';
import { Intervention } from './intervention.js';
import type { Journal } from './journal.js';
import { trimRunError } from './journal-codec.js';
import { createRunRecord, Run } from './run.js';
import type {
  ChildSteps,
  CommandSteps,
  MachineSteps,
  QuerySteps,
  Runnable,
  ServiceStepOptions,
  ServiceSteps,
  StepResult,
  Steps,
  WaitOptions,
} from './steps.js';
import { getStepFactory, listUserFields, WorkflowContext } from './workflow-instance.js';
import type { InstanceChange } from '../../../toolkit/state-machine/transaction/command.js';

type SignalMethod = (this: Workflow, ...args: unknown[]) => unknown;

/** The options of `@signal({ … })`. */
export interface SignalOptions extends Omit<CommandOptions, 'creates' | 'dropIfMissing'> {
  /**
   * Whether the signal may arrive before the start of its run, such as a webhook that overtakes the start. Never
   * set this for an approval: the starter could then choose the arguments afterwards. False by default.
   */
  readonly beforeStart?: boolean;
}

/** The arguments of a method decorator: those of a standard decorator, or those of a legacy decorator. */
type DecoratorArguments =
  | [method: SignalMethod, context: { readonly name: string }]
  | [prototype: object, member: string, descriptor: PropertyDescriptor & { readonly value: SignalMethod }];

const FOR_STARTER = { isForSystem: false };

/** Marks the method `*run` of a {@link Workflow}. Its options apply to `start`. */
export const workflow = memberDecorator<MethodTag, RoleOptions & InputOptions>('cmd', { member: 'start' });

/**
 * Marks a command of a {@link Workflow} whose result the run receives with `this.receive`. The method may check its
 * arguments, the fields and `this.context.principal`, and throw to refuse the signal. It must not change a field. A
 * run keeps signals in order until it receives them.
 *
 * A caller receives `CommandRejected` with the code `run-not-started` or `run-ended` unless the run is open. The code
 * is `too-many-signals` if the run already keeps 2,000 signals with that name, or if they would exceed 4 MiB.
 */
export const signal = ((...args: DecoratorArguments | [options?: SignalOptions]) => {
  // `@signal` receives the two or three arguments of a decorator, and `@signal(options)` at most one.
  if (args.length === 2 || args.length === 3) return decorateSignal({}, args);
  const [options = {}] = args;
  return (...decorated: DecoratorArguments) => decorateSignal(options, decorated);
}) as OptionalCallDecorator<MethodTag, SignalOptions>;

/** The name of the signal that each `@signal` method sends. A renamed method keeps the name in its option `was`. */
const signalNames = new WeakMap<object, string>();

/** Registers a method as a command, and returns its replacement in the form that the style of decorator requires. */
function decorateSignal(options: SignalOptions, args: DecoratorArguments): unknown {
  Reflect.apply(cmd(options), undefined, args);
  if (args.length === 2) {
    const [method, { name }] = args;
    return wrapSignalMethod(method, name, options);
  }
  const [, member, descriptor] = args;
  return { ...descriptor, value: wrapSignalMethod(descriptor.value, member, options) };
}

/** Returns a method that calls the user's method, and then sends its result to the run as a signal. */
function wrapSignalMethod(method: SignalMethod, member: string, options: SignalOptions): SignalMethod {
  const name = options.was ?? member;
  const wrapper: SignalMethod = function (...args) {
    // A subclass may override the method with another `@signal`, and call this one through `super`. One call must send
    // one signal, so only the override sends its result then.
    const outermost = Reflect.get(this, member) as SignalMethod;
    const isOverriddenBySignal = outermost !== wrapper && signalNames.has(outermost);
    if (isOverriddenBySignal) return method.apply(this, args);
    const run = openRun(this);
    run.assertTakesSignals(options);
    const encodeFields = (): Uint8Array => run.change.group.codec.encode(listUserFields(this));
    const fieldsBefore = encodeFields();
    const result = method.apply(this, args);
    // The workflow has its own copy of the fields, and would never see the change.
    if (!areEqualBytes(fieldsBefore, encodeFields()))
      throw new DecoraftError(
        'InvalidArgument',
        'a signal must not change a field; return a value for `run` to act on',
      );
    run.signal(name, result);
    return result;
  };
  signalNames.set(wrapper, name);
  markStateless(wrapper);
  return wrapper;
}

/**
 * Base class of workflows: code that calls machines and services in turn, and continues after any failure of a node.
 * Its runs are entities: each key is the ID of one run.
 *
 * After a restart, and at other times, the method {@link run} starts again from its first line, and receives the
 * recorded outcomes of its earlier steps. So the method must be deterministic, like a command. A run stays on the
 * release that it began with, unless an operator moves it.
 *
 * Within `run`, `this.context` has the `principal` that started the run, the `time` at which the last step ended, and
 * random values that are the same in each replay. Only `run` and its helpers may change the fields of the class.
 * `@qry` methods read them, to show the progress of a run.
 *
 * An error that the code throws on purpose fails the run, after its undos. A bug pauses the run with its journal:
 * a `TypeError` or another error of the JavaScript engine, an exceeded time limit, or a step that can never succeed.
 *
 * Each value that a run stores, such as the result of a step, may take 256 KiB. When a run exceeds 2,000 steps or 4 MiB
 * of values, one step throws `InvalidArgument`. At twice these limits, the run fails, after its undos.
 *
 * @example
 * ```ts
 * export class Trial extends Workflow {
 *   static readonly entities = 'trials';
 *
 *   @workflow *run(user: string): Steps<void> {
 *     yield* this.sleep(14 * DAY_MS);
 *     yield* this.call(Account, user).endTrial();
 *     yield* this.service<Mail>('mail').send(user, 'Your trial has ended');
 *   }
 * }
 * ```
 */
export abstract class Workflow extends StateMachine {
  /** How long a finished run keeps its ID, its result and its steps. At least 60,000; 7 days by default. */
  static readonly retentionMs: number = 7 * 86_400_000;

  /**
   * A rule for `access`: every user may start a run under a free ID, and only that user may use it. If the run or its
   * parent has named a user with `declareOwner`, the rule admits that user instead. A run that follows from a timer of
   * a shared entity never admits a user merely for having set that timer.
   */
  static readonly starterOnly = (
    caller: Principal,
    _id: string,
    run: Workflow,
    call: { readonly method: string },
  ): boolean => {
    const { journal, owner = journal?.principal?.owner } = run.$run;
    if (!journal) return call.method === 'start' || call.method === 'status';
    const isStarter = run.startedBy === caller.id && !journal.principal?.followsSharedTimer;
    // The starter may still repeat its start, which changes nothing.
    return owner && call.method !== 'start' ? owner === caller.id : isStarter;
  };

  /** A node that is short of space refuses new runs. It accepts all other commands, so that running runs can end. */
  static override readonly commandsThatAddData = ['start'];

  // A workflow must not use these methods of `StateMachine`, because each replay would repeat their effects.
  declare protected readonly send: never;
  declare protected readonly sendEach: never;
  declare protected readonly schedule: never;
  declare protected readonly scheduleReserved: never;
  declare protected readonly destroy: never;

  /** The state of the run. Names of the engine begin with `$`, so that they cannot collide with those of a subclass. */
  private readonly $run = createRunRecord();

  /** The workflow: a generator with the decorator `@workflow`. */
  abstract run(...args: unknown[]): Steps<unknown>;

  /** The ID of the principal that has called `start`. `undefined` before the start, or without authentication. */
  get startedBy(): string | undefined {
    return getActor(this.$run.journal?.principal);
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
    const status = this.$run.journal?.status;
    return (status && trimRunError(this, status)) as RunStatus<never> | undefined;
  }

  /** Returns the arguments of the run, such as the amount that an approver decides on; `undefined` without a run. */
  @qry args(): Parameters<this['run']> | undefined {
    return this.$run.journal?.args as Parameters<this['run']> | undefined;
  }

  /**
   * Makes the current or next wait, child run, query or cancellable service call throw `Cancelled`, once. Unless the
   * workflow catches that, its undos run. Other calls are never interrupted, so a run that reaches no such step ends
   * as usual. A paused run reacts when it continues.
   *
   * @returns False if the run had ended, or has not started.
   */
  @cmd override cancel(): boolean {
    return openRun(this).cancel();
  }

  /**
   * Ends the run and its children at once. No `catch` and no undo runs, and calls in flight may still have their
   * effects. The caller needs the secret, or the role `decoraft:backend`.
   *
   * @returns False if the run had ended, or has not started.
   */
  @cmd({ roles: ['decoraft:backend'] }) terminate(): boolean {
    return openRun(this).terminate();
  }

  /**
   * Lets an operator repair a run. `decoraft work runs` and the console call this.
   *
   * - `pause` stops the code and the service calls. Replies and signals are still recorded.
   * - `resume` continues, and tries the steps again that have paused the run.
   * - `upgrade` moves the run to the active release, whose code must replay the journal. A run that a bug has paused
   *   then continues.
   * - `restart` does the same, but first discards `options.step` and all later steps, also in a run that has ended.
   *   They run again with new idempotency keys, and their undos do not run.
   * - `abort` abandons the code, and fails the run after its undos. It skips an undo that has paused a failing run.
   *
   * @param options `isDryRun` only checks the action. `ignoresArguments` accepts code that would have passed other
   *   arguments to a recorded step.
   * @throws DecoraftError `CommandRejected` with the code `run-not-started`, `run-ended`, `replay-failed`,
   *   `no-such-step`, `cannot-restart` or `step-in-doubt`. The run is unchanged then.
   */
  @cmd({ roles: [] }) manage(
    action: 'pause' | 'resume' | 'upgrade' | 'restart' | 'abort',
    options?: { step?: number; isDryRun?: boolean; ignoresArguments?: boolean },
  ): void {
    new Intervention(openRun(this), options?.isDryRun).manage(action, options ?? {});
  }

  /**
   * Lets an operator end or retry a pending step, such as a service call that keeps failing. A run that this step
   * has paused then continues.
   *
   * @param step The number of the step, from 0, as the console shows it.
   * @param action `fail` makes a step of any kind throw `Indeterminate`. The other actions are only for a service call,
   *   or for a step that has paused the run.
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
    new Intervention(openRun(this)).resolveStep(step, action, outcome);
  }

  /**
   * Lists runs by their state, then by the time of their start. The caller needs the secret, or the role
   * `decoraft:backend`.
   */
  @index byState(): { key: [state: RunState, startedMs: number] } | undefined {
    const status = this.$run.journal?.status;
    return status && { key: [status.state, status.startedMs] };
  }

  /** Internal. The reply to a step calls this command with all arguments, and the run's timer calls it with none. */
  @cmd({ internal: true }) $resume(
    ticket?: { uuid: string; step?: number; child?: { parent: string; seed: string } },
    kind?: 'value' | 'error' | 'failure' | 'refused' | 'unusable',
    data?: Uint8Array,
  ): void {
    if (ticket && kind && data) openRun(this).reply(ticket, { kind, data });
    else openRun(this).wake();
  }

  /** Internal. Runs the workflow's code, after other commands have recorded replies or signals. */
  @cmd({ internal: true }) $advance(): void {
    openRun(this).advance();
  }

  /** Internal. A parent stops its child with this command. */
  @cmd({ internal: true }) $stop(parentUuid: string, how: 'cancel' | 'terminate'): void {
    openRun(this).stop(parentUuid, how);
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
   * Internal. Lists the open runs by the hash and the release of their code, and then by the time from which they
   * count as stuck.
   */
  @index $running(): { key: [string, string, number, number] } | undefined {
    const { journal } = this.$run;
    return journal && !hasEnded(journal.status)
      ? { key: [journal.code, journal.releaseId, journal.release, journal.stuckMs] }
      : undefined;
  }

  /**
   * Returns the commands of a machine or an entity of this group as steps. Each command runs exactly once, in the name
   * of the principal that started the run. If the command throws, it has changed nothing, and the step throws
   * `CommandRejected`. A bug in the command pauses the run.
   *
   * Roles are not checked, but the receiver's `access` must admit the starter, or the step throws `PermissionDenied`.
   * For a class without `access`, the run of a user needs {@link asSystem}.
   *
   * @param type The class of the receiver. It only provides its name, and the names and types of the commands.
   * @param address The key of the receiver, if it is an entity. For a class that states no name, its registered name
   *   comes first.
   */
  protected call<Type extends ClassOf<StateMachine>>(
    type: Type,
    ...address: MachineAddress<Type>
  ): CommandSteps<InstanceOf<Type>> {
    return getStepFactory(this)
      .machines(FOR_STARTER)
      .call(type, ...address);
  }

  /**
   * Like {@link call}, for the `@qry` methods of a machine. A query sees the effects of all earlier steps, and its
   * result is recorded. The state may change before the next step, so check a condition in the command that needs it.
   */
  protected query<Type extends ClassOf<StateMachine>>(
    type: Type,
    ...address: MachineAddress<Type>
  ): QuerySteps<InstanceOf<Type>> {
    return getStepFactory(this)
      .machines(FOR_STARTER)
      .query(type, ...address);
  }

  /**
   * Like {@link call}, for a run of a workflow: `yield* this.child(Part).run(…)` starts the child, and returns
   * its result or throws its error. The child has its own journal, and is cancelled or terminated with its parent. If
   * another caller stops it, the step throws `CommandRejected` with the code `child-stopped`.
   *
   * While the starter's quotas have no room for the child, the run is paused, and tries again at least once a minute.
   *
   * @param address The ID of the child run; by default, an ID that no user can guess. For a class that states no name,
   *   its registered name comes first.
   */
  protected child<Type extends ClassOf<Runnable>>(
    type: Type,
    ...address: ChildAddress<Type>
  ): ChildSteps<InstanceOf<Type>> {
    return getStepFactory(this)
      .machines(FOR_STARTER)
      .child(type, ...address);
  }

  /**
   * Has {@link call}, {@link query} and {@link child} without the check of `access`. The receiver still sees the
   * starter as its caller. Do not pass a key that the starter has chosen, unless every user may affect that entity.
   */
  protected get asSystem(): MachineSteps {
    return getStepFactory(this).machines({ isForSystem: true });
  }

  /**
   * Returns the methods of a service as steps. The leader calls the service on its own node, at least once per step, in
   * the name of the principal that started the run, and without a check of roles. All attempts of a step have the same
   * `context.idempotencyKey`, and no other request has that key.
   *
   * The step throws an error that the method declares with `@throws`, and a refusal by the method's `input` schema. Any
   * other error, and a timeout, lead to another attempt. A missing method, an argument of the wrong type, and a result
   * that cannot be stored pause the run.
   *
   * @param name The name of the service in the option `services`. Every node must have the service. It is a
   *   string because a release must not contain the code of a service. The generator compares it with the class.
   */
  protected service<Service>(name: string, options?: ServiceStepOptions): ServiceSteps<Service> {
    return getStepFactory(this).service(name, options);
  }

  /**
   * Waits for `durationMs`, also through restarts. A duration of 0 or less ends at once. The step throws `Cancelled`
   * after {@link cancel}.
   */
  protected sleep(durationMs: number, options: WaitOptions = {}): Steps<void> {
    return getStepFactory(this).wait('sleep', 'sleep', durationMs, options);
  }

  /**
   * Waits for the next call of a `@signal` method, and returns its result: `yield* this.receive(this.approve)`. The
   * step throws `DeadlineExceeded` after `timeoutMs`, if that is set, and `Cancelled` after {@link cancel}.
   */
  protected receive<Value>(
    method: (...args: never[]) => Value,
    { timeoutMs = Infinity, ...options }: WaitOptions & { readonly timeoutMs?: number } = {},
  ): Steps<Value> {
    const steps = getStepFactory(this);
    const name =
      signalNames.get(method) ??
      steps.ledger.refuse('receive takes a method with @signal, as in this.receive(this.approve)');
    return steps.wait('signal', name, timeoutMs, options);
  }

  /**
   * Runs steps or generators at once, and returns their results. After a part has thrown, no further part starts, and
   * `all` throws the error of the first such part in the list. Unlike `Promise.all`, it waits for the running parts
   * before that, so that an undo never overtakes a step.
   *
   * @param options `limit` is the most parts that run at once, from 1 to the default of 1,000.
   */
  protected all<const Parts extends readonly Steps<unknown>[]>(
    parts: Parts,
    options: { readonly limit?: number } = {},
  ): Steps<{ -readonly [At in keyof Parts]: StepResult<Parts[At]> }> {
    return getStepFactory(this).all(parts, options.limit);
  }

  /**
   * Runs up to 1,000 steps or generators at once, and returns or throws like the first that ends. For named parts, it
   * returns the `name` and the `value` of that winner.
   *
   * The other parts are cancelled, and `race` waits for their ends and runs their undos. A signal that has lost stays
   * for the next `receive`. A call cannot be stopped, so as a part it needs an undo, or the option `isCancellable`.
   *
   * @example
   * ```ts
   * const first = yield* this.race({ approved: this.receive(this.approve), late: this.sleep(DAY_MS) });
   * if (first.name === 'late') throw new Error('no manager has approved');
   * ```
   */
  protected race<const Parts extends readonly Steps<unknown>[]>(
    parts: Parts,
  ): Steps<StepResult<Parts[number]>>;
  protected race<Parts extends Record<string, Steps<unknown>>>(
    parts: Parts,
  ): Steps<{ [Name in keyof Parts]: { name: Name; value: StepResult<Parts[Name]> } }[keyof Parts]>;
  protected race(parts: readonly Steps<unknown>[] | Record<string, Steps<unknown>>): Steps<unknown> {
    return getStepFactory(this).race(parts);
  }

  /**
   * Starts `run` again with these arguments, an empty journal and the active release: `return yield*
   * this.continueAsNew(…)`. The run keeps its ID, its parent, its waiting signals and a request to cancel it. Its
   * fields start again from their initial values, and its undos are dropped. No `finally` runs.
   */
  protected continueAsNew<Args extends readonly unknown[]>(
    this: { run(...args: Args): unknown },
    ...args: NoInfer<Args>
  ): Steps<never> {
    // `this` is declared this way only so that the compiler can check the arguments.
    return getStepFactory(this as unknown as Workflow).continueAsNew(args);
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
  const running = getRunning(entity, 'start');
  if (running instanceof WorkflowContext) return running.refuseEffect();
  return new Run(running as InstanceChange, entity['$run'], getWorkflowClass(entity).retentionMs);
}

/** Returns the user's subclass, with its static options. */
export function getWorkflowClass(instance: Workflow): typeof Workflow {
  return instance.constructor as typeof Workflow;
}
