import { DecoraftError } from '../../base/index.js';

/** Notifies the subscribers of an event that selected equal parameters. */
export interface Notifier<Value> {
  /**
   * Sends `value` to every subscriber with equal parameters. For a machine, the leader delivers it after the command
   * has been applied. A service may call this at any time, and only reaches the subscribers of its own server.
   *
   * @throws DecoraftError `InvalidArgument` for a machine outside of a command, for a service that no server has
   *   registered, and if `value` cannot be encoded. The value of a service may have up to 8 MiB.
   */
  notify(value: Value): void;
}

/** An event of a machine or service. Call it with the selecting parameters to get a {@link Notifier}. */
export type EventSource<Parameters extends readonly unknown[], Value> = (
  ...parameters: Parameters
) => Notifier<Value>;

export type EventName<Machine> = {
  [Name in keyof Machine]: Machine[Name] extends EventSource<infer _Parameters, infer _Value> ? Name : never;
}[keyof Machine] &
  string;

/** The parameter types of a machine's event. */
export type EventParameters<Machine, Name extends keyof Machine> =
  Machine[Name] extends EventSource<infer Parameters, infer _Value> ? Parameters : never;

/** The value type of a machine's event. */
export type EventValue<Machine, Name extends keyof Machine> =
  Machine[Name] extends EventSource<infer _Parameters, infer Value> ? Value : never;

/** Receives the notifications of an event. */
export type Emit = (parameters: readonly unknown[], value: unknown) => void;

type Verdict = boolean | { readonly until: AbortSignal };

/** Options of {@link event}. Only the events of a service take them. */
export interface EventOptions<Parameters extends readonly unknown[]> {
  /**
   * Decides on each subscription by its parameters, after the roles have matched. `true` admits it, and `{ until }`
   * admits it until that signal aborts. Any other result refuses it with `PermissionDenied`, also for a caller with
   * the secret. An error fails it like the call of a method.
   *
   * The function runs once, as a call of the service. So `this.context.principal` is the subscriber, and
   * `this.context.signal` aborts when the subscription ends, for any reason.
   */
  readonly admit?: (...parameters: Parameters) => Verdict | Promise<Verdict>;
}

const BIND = Symbol('decoraft.event.bind');
const OPTIONS = Symbol('decoraft.event.options');

interface Bindable {
  [BIND]: (emit: Emit) => void;
  [OPTIONS]?: EventOptions<never>;
}

/**
 * Declares an event. Subscribers receive the values of notifications with equal parameters; the return type
 * is the type of the value.
 *
 * @example
 * ```ts
 * @sub onInserted = event<() => { key: string; value: string }>();
 * @sub onKeyInserted = event<(key: string) => string>();
 * ```
 */
export function event<Signature extends (...parameters: never[]) => unknown>(
  options?: EventOptions<Parameters<Signature>>,
): EventSource<Parameters<Signature>, ReturnType<Signature>> {
  let emit: Emit = throwOutsideCommand;
  const source = (...parameters: readonly unknown[]): Notifier<ReturnType<Signature>> => ({
    notify: (value) => emit(parameters, value),
  });
  const bind = (next: Emit): void => {
    emit = next;
  };
  // Not enumerable: events are not part of the machine's state.
  Object.defineProperty(source, BIND, { value: bind });
  if (options) Object.defineProperty(source, OPTIONS, { value: options });
  return source;
}

const throwOutsideCommand: Emit = () => {
  throw new DecoraftError(
    'InvalidArgument',
    'notify() was called on a machine or service that is not registered; register it with a node first',
  );
};

export function isEvent(value: unknown): boolean {
  return typeof value === 'function' && BIND in value;
}

export function getEventOptions(source: unknown): EventOptions<never> | undefined {
  return (source as Bindable)[OPTIONS];
}

/** Connects an event to the receiver of its notifications. */
export function bindEvent(source: unknown, emit: Emit): void {
  (source as Bindable)[BIND](emit);
}
