/**
 * The requests that the generator of a workflow yields, and the types that users see of them.
 *
 * `this.sleep(…)` and the other step methods do nothing by themselves. Each returns a small generator, which yields one
 * request when `yield*` runs it. `Replay` receives the request, and later resumes the generator with the outcome.
 */
import { DecoraftError, is, parseOptions } from '../../../base/index.js';
import type { StateMachine } from '../../api/machine.js';

/** A part of a workflow. It does nothing until `yield*` runs it, which returns its result or throws its error. */
export type Steps<Result> = Generator<StepRequest | Fork, Result, unknown>;

/** Options of `sleep` and `receive`. */
export interface WaitOptions {
  /** Whether `cancel()` interrupts the wait. True by default. Pass false for a wait that is part of a compensation. */
  readonly isCancellable?: boolean;
}

/** Options of the calls of a service. */
export interface ServiceStepOptions {
  /** The time limit of one attempt. The service's `context.signal` aborts after it. 30,000 by default. */
  readonly timeoutMs?: number;
  /** The longest pause after the first failed attempt. The pause doubles with each further failure. 200 by default. */
  readonly backoffMs?: number;
  /** The longest pause between any two attempts. 60,000 by default. */
  readonly maxBackoffMs?: number;
  /**
   * The number of failed attempts after which the step throws `Indeterminate`. Any of these attempts may have had its
   * effect. No limit by default.
   */
  readonly maxAttempts?: number;
  /** Whether `cancel()` interrupts the step, although an attempt may have had its effect. False by default. */
  readonly isCancellable?: boolean;
}

/**
 * One command of a machine as a step. The code generator looks for the name `CommandStep` to find the commands that a
 * workflow calls, so this type must keep its name.
 */
export type CommandStep<Machine, Name extends keyof Machine> = (
  ...args: Machine[Name] extends (...args: infer Args) => unknown ? Args : never
) => Steps<Machine[Name] extends (...args: never[]) => infer Result ? Result : never>;

type MethodNames<Type> = {
  [Name in keyof Type]: Type[Name] extends (...args: never[]) => unknown ? Name : never;
}[keyof Type];

/** The commands of a machine as steps. */
export type MachineSteps<Machine> = {
  readonly [Name in Exclude<MethodNames<Machine>, keyof StateMachine | undefined>]: CommandStep<
    Machine,
    Name
  >;
};

/** One method of a service as a step. Like {@link CommandStep}, this type must keep its name. */
export type ServiceStep<Service, Name extends keyof Service> = (
  ...args: Service[Name] extends (...args: infer Args) => unknown ? Args : never
) => Steps<Service[Name] extends (...args: never[]) => infer Result ? Awaited<Result> : never>;

/** The methods of a service as steps. A workflow cannot call a method that returns a stream. */
export type ServiceSteps<Service> = {
  readonly [Name in MethodNames<Service>]: Service[Name] extends (...args: never[]) => infer Result
    ? Awaited<Result> extends AsyncIterable<unknown>
      ? never
      : ServiceStep<Service, Name>
    : never;
};

/** The description of a step that a workflow needs to run next. */
export type StepRequest = CommandRequest | ServiceRequest | SleepRequest | SignalRequest;

interface CallRequest {
  /** The registered name of the machine or service. */
  readonly target: string;
  readonly method: string;
  readonly args: readonly unknown[];
}

export interface CommandRequest extends CallRequest {
  readonly kind: 'command';
  /** The key of the receiver, if the receiver is an entity. */
  readonly key: string | undefined;
  /** The first name of the command (its option `was`). A renamed command keeps the operation ID of that name. */
  readonly firstName: string;
}

export interface ServiceRequest extends CallRequest {
  readonly kind: 'service';
  readonly options: Required<ServiceStepOptions>;
}

export interface SleepRequest {
  readonly kind: 'sleep';
  readonly durationMs: number;
  readonly options: WaitOptions;
}

export interface SignalRequest {
  readonly kind: 'signal';
  /** The first name of the `@signal` method (its option `was`), so that stored runs still match it after a rename. */
  readonly name: string;
  /** The timeout of the wait, or `Infinity`. */
  readonly durationMs: number;
  readonly options: WaitOptions;
}

/** The request to run several parts of a workflow at once. A fork is not a step, and the journal does not record it. */
export interface Fork {
  readonly kind: 'fork';
  readonly parts: readonly Steps<unknown>[];
}

const REQUEST_KINDS: Readonly<Record<(StepRequest | Fork)['kind'], true>> = {
  command: true,
  service: true,
  sleep: true,
  signal: true,
  fork: true,
};

/** These defaults are stored in journals, so changing one needs a new `SEMANTICS_VERSION`. */
const SERVICE_DEFAULTS: Required<ServiceStepOptions> = {
  timeoutMs: 30_000,
  backoffMs: 200,
  maxBackoffMs: 60_000,
  maxAttempts: Infinity,
  isCancellable: false,
};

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
export function parseServiceOptions(options: ServiceStepOptions | undefined): Required<ServiceStepOptions> {
  if (!options) return SERVICE_DEFAULTS;
  const parsed = parseOptions('service', SERVICE_OPTIONS, options);
  const defined = Object.entries(parsed).filter(([, value]) => value !== undefined);
  return { ...SERVICE_DEFAULTS, ...Object.fromEntries(defined) };
}

/**
 * Returns the duration of a wait, which may be negative or infinite.
 *
 * @param name Names the duration in the message of the error.
 * @throws DecoraftError `InvalidArgument` if the duration is not a number.
 */
export function checkDuration(durationMs: number, name: string): number {
  if (typeof durationMs === 'number' && !Number.isNaN(durationMs)) return durationMs;
  throw new DecoraftError('InvalidArgument', `${name} must be a number of milliseconds, got ${durationMs}`);
}

/** Returns a generator that yields one request, and returns its result. A second `yield*` on the generator throws. */
export function toSteps<Result>(request: StepRequest | Fork): Steps<Result> {
  const generator = yieldRequest<Result>(request);
  let isUsed = false;
  // `yield*` calls this method. On a finished generator it would return `undefined`, which looks like a success.
  generator[Symbol.iterator] = () => {
    if (isUsed)
      throw new DecoraftError(
        'InvalidArgument',
        'a step runs only once; to repeat it, call its method again',
      );
    isUsed = true;
    return generator;
  };
  return generator;
}

function* yieldRequest<Result>(request: StepRequest | Fork): Steps<Result> {
  return (yield request) as Result;
}

/** Returns a stand-in for a machine or a service. Calling any method of the stand-in returns a step for that call. */
export function createStub(toRequest: (method: string, args: readonly unknown[]) => StepRequest): object {
  return new Proxy(
    {},
    {
      get(_target, method) {
        return (...args: unknown[]) => toSteps(toRequest(String(method), args));
      },
    },
  );
}

/**
 * Whether a value that a workflow has yielded is a request. A plain `yield` in place of `yield*` yields a generator.
 */
export function isRequest(yielded: unknown): yielded is StepRequest | Fork {
  const { kind } = Object(yielded);
  return typeof kind === 'string' && Object.hasOwn(REQUEST_KINDS, kind);
}

/** Returns the name under which the journal records a step. Each replay must request a step with the same name. */
export function getStepName(request: StepRequest): string {
  if (request.kind === 'sleep') return 'sleep';
  if (request.kind === 'signal') return request.name;
  return `${request.target}.${request.method}`;
}

/**
 * Whether `cancel()` interrupts a step. A command step is never interrupted, because its message cannot be recalled.
 */
export function isCancellable(request: StepRequest): boolean {
  return request.kind !== 'command' && request.options.isCancellable !== false;
}
