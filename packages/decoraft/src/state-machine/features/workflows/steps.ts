/** The requests that the generator of a workflow yields. Creating one has no effect. */
import { DecoraftError, is, parseOptions } from '../../../base/index.js';
import type { StateMachine } from '../../api/machine.js';

/** A part of a workflow. It does nothing until `yield*` runs it, which returns its result or throws its error. */
export type Steps<Result> = Generator<StepRequest | Fork, Result, unknown>;

/** Options of `sleep` and `receive`. */
export interface WaitOptions {
  /** Whether `cancel()` interrupts the step. True by default; pass false in a compensation. */
  readonly isCancellable?: boolean;
}

/** Options of the calls of a service. */
export interface ServiceStepOptions {
  /** The limit of one attempt, after which its `context.signal` aborts. 30,000 by default. */
  readonly timeoutMs?: number;
  /** The longest pause after the first failed attempt. It doubles with each further one. 200 by default. */
  readonly backoffMs?: number;
  /** The longest pause between any two attempts. 60,000 by default. */
  readonly maxBackoffMs?: number;
  /** After this many failed attempts, the step throws `Indeterminate`: each may have had its effect. No limit by default. */
  readonly maxAttempts?: number;
  /** Whether `cancel()` interrupts the step, although an attempt may have had its effect. False by default. */
  readonly isCancellable?: boolean;
}

/** The generator recognises this type by its name, and so finds the commands that a workflow relies on. */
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

/** The methods of a service as steps. A method with a stream cannot be called. */
export type ServiceSteps<Service> = {
  readonly [Name in MethodNames<Service>]: Service[Name] extends (...args: infer Args) => infer Result
    ? Awaited<Result> extends AsyncIterable<unknown>
      ? never
      : (...args: Args) => Steps<Awaited<Result>>
    : never;
};

interface CallRequest {
  /** The registered name of the machine or service. */
  readonly target: string;
  readonly method: string;
  readonly args: readonly unknown[];
}

export type StepRequest =
  | (CallRequest & { readonly kind: 'command'; readonly key: string | undefined; readonly firstName: string })
  | (CallRequest & { readonly kind: 'service'; readonly options: Required<ServiceStepOptions> })
  | { readonly kind: 'sleep'; readonly durationMs: number; readonly options: WaitOptions }
  | {
      readonly kind: 'signal';
      readonly name: string;
      readonly durationMs: number;
      readonly options: WaitOptions;
    };

/** Runs several parts of a workflow at once. Not a step itself. */
export interface Fork {
  readonly kind: 'fork';
  readonly branches: readonly Steps<unknown>[];
}

/** A change needs a new `SEMANTICS_VERSION`. */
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

/** @throws DecoraftError `InvalidArgument` */
export function parseServiceOptions(options: ServiceStepOptions | undefined): Required<ServiceStepOptions> {
  if (!options) return SERVICE_DEFAULTS;
  const given = Object.entries(parseOptions('service', SERVICE_OPTIONS, options));
  return { ...SERVICE_DEFAULTS, ...Object.fromEntries(given.filter(([, value]) => value !== undefined)) };
}

/** @throws DecoraftError `InvalidArgument` */
export function checkDuration(durationMs: number, name: string): number {
  if (typeof durationMs === 'number' && !Number.isNaN(durationMs)) return durationMs;
  throw new DecoraftError('InvalidArgument', `${name} must be a number of milliseconds, got ${durationMs}`);
}

export function perform<Result>(request: StepRequest | Fork): Steps<Result> {
  const steps = yieldRequest<Result>(request);
  let uses = 0;
  // A finished generator returns `undefined`, which would look like a success.
  steps[Symbol.iterator] = () => {
    if (uses++ === 0) return steps;
    throw new DecoraftError('InvalidArgument', 'a step runs only once; to repeat it, call its method again');
  };
  return steps;
}

function* yieldRequest<Result>(request: StepRequest | Fork): Steps<Result> {
  return (yield request) as Result;
}

/** Returns an object whose methods are steps. */
export function createStub(toRequest: (method: string, args: readonly unknown[]) => StepRequest): object {
  const get =
    (_target: object, method: string | symbol) =>
    (...args: unknown[]) =>
      perform(toRequest(String(method), args));
  return new Proxy({}, { get });
}

export function getStepName(request: StepRequest): string {
  if (request.kind === 'sleep') return 'sleep';
  return request.kind === 'signal' ? request.name : `${request.target}.${request.method}`;
}

export function isCancellable(request: StepRequest): boolean {
  return request.kind !== 'command' && request.options.isCancellable !== false;
}
