import { DecoraftError } from '../../base/index.js';

/** Notifies the subscribers of an event that selected equal parameters. */
export interface Notifier<Value> {
  /**
   * Sends `value` to every subscriber with equal parameters. The leader delivers it after the command has
   * been applied.
   *
   * @throws DecoraftError `InvalidArgument` outside of a command, or if `value` cannot be encoded.
   */
  notify(value: Value): void;
}

/** An event of a machine. Call it with the selecting parameters to get a {@link Notifier}. */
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

const BIND = Symbol('decoraft.event.bind');

interface Bindable {
  [BIND]: (emit: Emit) => void;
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
export function event<Signature extends (...parameters: never[]) => unknown>(): EventSource<
  Parameters<Signature>,
  ReturnType<Signature>
> {
  let emit: Emit = throwOutsideCommand;
  const source = (...parameters: readonly unknown[]): Notifier<ReturnType<Signature>> => ({
    notify: (value) => emit(parameters, value),
  });
  const bind = (next: Emit): void => {
    emit = next;
  };
  // Not enumerable: events are not part of the machine's state.
  Object.defineProperty(source, BIND, { value: bind });
  return source;
}

const throwOutsideCommand: Emit = () => {
  throw new DecoraftError(
    'InvalidArgument',
    'notify() was called on a machine that is not registered; register it with a node first',
  );
};

export function isEvent(value: unknown): boolean {
  return typeof value === 'function' && BIND in value;
}

/** Connects an event to the receiver of its notifications. */
export function bindEvent(source: unknown, emit: Emit): void {
  (source as Bindable)[BIND](emit);
}
