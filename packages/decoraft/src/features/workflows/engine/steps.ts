/**
 * The requests that the generator of a workflow yields, and the types that users see of them.
 *
 * `this.sleep(…)` and the other step methods do nothing by themselves. Each returns an object that yields one
 * request when `yield*` runs it. `Replay` receives the request, and later resumes the code with the outcome.
 *
 * The code generator finds the calls of a workflow by the names `CommandStep`, `QueryStep` and `ServiceStep`,
 * and its steps by the name `Fork`. So these types must keep their names.
 */
import { is, parseOptions } from '../../../toolkit/base/index.js';
import type { StateMachine } from '../../../toolkit/state-machine/api/machine.js';
import type {
  ChildAddress,
  ClassOf,
  InstanceOf,
  MachineAddress,
} from '../../../toolkit/state-machine/api/names.js';

/** A part of a workflow. It does nothing until `yield*` runs it, which returns its result or throws. */
export type Steps<Result> = Generator<StepRequest | Fork | Continuation, Result, unknown>;

export type StepResult<Part> = Part extends Steps<infer Result> ? Result : never;

/** A call of a machine, a service or a child run. */
export interface CallStep<Result> extends Steps<Result> {
  /**
   * Registers the steps that take this call back, as soon as the call has succeeded. If the run then fails
   * or is cancelled, its undos run one after the other, the latest first (Garcia-Molina and Salem, "Sagas").
   * They also run for a part of `race` that has lost. `cancel()` does not interrupt an undo, and an undo that
   * throws pauses the run.
   *
   * @example
   * ```ts
   * yield* bank.charge(cents).withUndo((receipt) => bank.refund(receipt));
   * ```
   */
  withUndo(undo: (result: Result) => Steps<unknown>): Steps<Result>;
}

/** Options of `sleep` and `receive`. */
export interface WaitOptions {
  /** Whether `cancel()` interrupts the wait. True by default. */
  readonly isCancellable?: boolean;
}

/** Options of the calls of a service. */
export interface ServiceStepOptions {
  /**
   * The time limit of the first attempt; 30,000 by default. The service's `context.signal` aborts after it, and the
   * step is retried. If the aborted attempt still returns a result, that completes the step. Each further attempt also
   * receives the time that the step has spent so far, up to an hour, so that a slow method can finish. With
   * `maxAttempts`, the limit does not grow.
   */
  readonly timeoutMs?: number;
  /** The longest pause after the first failed attempt. It doubles with each further one. 200 by default. */
  readonly backoffMs?: number;
  /** The longest pause between any two attempts. 60,000 by default. */
  readonly maxBackoffMs?: number;
  /**
   * The number of failed attempts after which the step throws `Indeterminate`. Any of these attempts may have
   * had its effect, so a step with an undo pauses the run instead. No limit by default.
   */
  readonly maxAttempts?: number;
  /** Whether `cancel()` and `race` interrupt the step, although it may have had its effect. False by default. */
  readonly isCancellable?: boolean;
}

type ArgumentsOf<Method> = Method extends (...args: infer Args) => unknown ? Args : never;
type ResultOf<Method> = Method extends (...args: never[]) => infer Result ? Result : never;

type MethodNames<Type> = {
  [Name in keyof Type]: Type[Name] extends (...args: never[]) => unknown ? Name : never;
}[keyof Type];

type OwnMethodNames<Machine> = Exclude<MethodNames<Machine>, keyof StateMachine | undefined>;

/** One command of a machine as a step. */
export type CommandStep<Machine, Name extends keyof Machine, Result = ResultOf<Machine[Name]>> = (
  ...args: ArgumentsOf<Machine[Name]>
) => CallStep<Result>;

/** One query of a machine as a step. */
export type QueryStep<Machine, Name extends keyof Machine> = (
  ...args: ArgumentsOf<Machine[Name]>
) => Steps<ResultOf<Machine[Name]>>;

/** One method of a service as a step. */
export type ServiceStep<Service, Name extends keyof Service> = (
  ...args: ArgumentsOf<Service[Name]>
) => CallStep<Awaited<ResultOf<Service[Name]>>>;

export type CommandSteps<Machine> = {
  readonly [Name in OwnMethodNames<Machine>]: CommandStep<Machine, Name>;
};

export type QuerySteps<Machine> = { readonly [Name in OwnMethodNames<Machine>]: QueryStep<Machine, Name> };

/** A workflow cannot call a method that returns a stream. */
export type ServiceSteps<Service> = {
  readonly [Name in MethodNames<Service>]: Awaited<ResultOf<Service[Name]>> extends AsyncIterable<unknown>
    ? never
    : ServiceStep<Service, Name>;
};

/** The members of `Workflow` that a parent or a replay uses. Importing that class would create a cycle. */
export interface Runnable extends StateMachine {
  start(...args: never[]): void;
  run(...args: never[]): Steps<unknown>;
}

export interface ChildSteps<Child extends Runnable> {
  /** Starts the child run, and returns its result. */
  readonly run: CommandStep<Child, 'start', StepResult<ResultOf<Child['run']>>>;
}

/** The steps that address a machine. `Workflow` documents the methods with the same names. */
export interface MachineSteps {
  call<Type extends ClassOf<StateMachine>>(
    type: Type,
    ...address: MachineAddress<Type>
  ): CommandSteps<InstanceOf<Type>>;
  query<Type extends ClassOf<StateMachine>>(
    type: Type,
    ...address: MachineAddress<Type>
  ): QuerySteps<InstanceOf<Type>>;
  child<Type extends ClassOf<Runnable>>(
    type: Type,
    ...address: ChildAddress<Type>
  ): ChildSteps<InstanceOf<Type>>;
}

/** The description of a step that a workflow needs to run next. */
export type StepRequest = MachineRequest | ServiceRequest | WaitRequest;

export type Undo = (result: unknown) => Steps<unknown>;

interface RequestHeader {
  /** The name that operators see: `accounts.withdraw`, `sleep`, or the first name of a `@signal` method. */
  readonly name: string;
  /** Whether a cancellation ends the step at once. A child run is not ended, but is cancelled in turn. */
  readonly isCancellable: boolean;
  undo?: Undo;
  /** Its stack shows the line that has created the step. Only set while a node explains a pause. */
  site?: Error;
}

interface CallRequest extends RequestHeader {
  /** The registered name of the machine or service. */
  readonly target: string;
  readonly method: string;
  /** The encoded list of arguments, as they were when the code created the step. */
  readonly args: Uint8Array;
}

export interface MachineRequest extends CallRequest {
  readonly kind: 'command' | 'query' | 'child';
  /** `undefined` for a single machine, and for a child whose ID the engine chooses. */
  readonly key: string | undefined;
  /** The first name of the method (its option `was`). A renamed method keeps the ID of that name. */
  readonly firstName: string;
  /** Whether the step skips the receiver's `access`. */
  readonly isForSystem: boolean;
}

export interface ServiceRequest extends CallRequest {
  readonly kind: 'service';
  readonly options: Required<ServiceStepOptions>;
}

export interface WaitRequest extends RequestHeader {
  readonly kind: 'sleep' | 'signal';
  /** The length of the sleep, or the timeout of the wait for a signal. May be negative or infinite. */
  readonly durationMs: number;
}

/** The request to run several parts of a workflow at once. The journal only records the steps of the parts. */
export interface Fork {
  /** `all` returns the list of results. `race` returns a {@link Winner}. */
  readonly kind: 'all' | 'race';
  readonly parts: readonly Steps<unknown>[];
  /** The most parts that run at once. */
  readonly limit: number;
}

export interface Winner {
  /** The position among the parts of the race. */
  readonly at: number;
  readonly value: unknown;
}

/** The request to start the workflow again with an empty journal. */
export interface Continuation {
  readonly kind: 'continue';
  readonly args: Uint8Array;
}

export type Request = StepRequest | Fork | Continuation;

const DAY_MS = 86_400_000;
const SERVICE_OPTIONS = is.options<ServiceStepOptions>({
  timeoutMs: is.number(1, DAY_MS),
  backoffMs: is.number(1, DAY_MS),
  maxBackoffMs: is.number(1, DAY_MS),
  maxAttempts: is.integer(1),
  isCancellable: is.boolean,
});

/**
 * Checks the options of `this.service`, and fills in the defaults.
 *
 * @throws DecoraftError `InvalidArgument` for an unknown option, or a value outside of its range.
 */
export function parseServiceOptions(
  options: ServiceStepOptions | undefined,
  defaults: Required<ServiceStepOptions>,
): Required<ServiceStepOptions> {
  if (!options) return defaults;
  const parsed = parseOptions('service', SERVICE_OPTIONS, options);
  const defined = Object.entries(parsed).filter(([, value]) => value !== undefined);
  return { ...defaults, ...Object.fromEntries(defined) };
}
