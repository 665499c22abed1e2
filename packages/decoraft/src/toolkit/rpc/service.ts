import {
  type Access,
  type CheckAccess,
  type Clock,
  DecoraftError,
  getErrorMessageWithoutCode,
  type InputLimit,
  type Principal,
  stableHash,
} from '../base/index.js';
import type { CallOptions, Channel, Metadata } from './channel.js';
import type { Account } from './security/quotas.js';
import { decodeValue, encodeValue } from './values.js';
import type { WorkScheduler } from './work-scheduler.js';

/** Context of a call, besides its payload. */
export interface CallContext {
  /** Aborts when the caller cancels or disconnects, when the deadline passes, and when the server closes. */
  readonly signal: AbortSignal;
  /**
   * False once the caller has cancelled or disconnected or its deadline has passed, as far as this server
   * knows. Cheaper than {@link signal}: use it to check before starting expensive work.
   */
  readonly isAwaited: boolean;
  /** Milliseconds until the caller's deadline, at least 0; `undefined` without a deadline. */
  readonly remainingMs: number | undefined;
  /** Metadata sent by the caller. The object has no prototype. */
  readonly metadata: Readonly<Record<string, string>>;
  readonly connection: ConnectionInfo;
  /** The caller's identity; `decoraft:anonymous` on a server without authentication. */
  readonly principal: Principal;
  /** Checks further permissions; `undefined` on a server without authentication, which allows everything. */
  readonly caller: Caller | undefined;
  /**
   * Only set in a step of a workflow: equal for all attempts of that step, and unique to it. Pass it to the outside
   * system, so that a repeated attempt has no second effect.
   */
  readonly idempotencyKey?: string;
  /** @internal */
  readonly pass: InputMeter;
  /** @internal */
  readonly server: { readonly clock: Clock; readonly scheduler: WorkScheduler };
  /**
   * Aborts {@link signal}, unless it has aborted before. Sends nothing to the caller.
   *
   * @internal
   */
  abort(reason: DecoraftError): void;
}

/**
 * The part of the gate's `Pass` with which a handler reads further input, or waits for events.
 *
 * @internal
 */
export interface InputMeter {
  readonly account: Account | undefined;
  decode<Result>(read: () => Result, limit: InputLimit): Result;
  release(bytes: number): void;
  setIdle(isIdle: boolean): void;
}

/** An identified caller. Its checks log a refusal and throw `PermissionDenied`, or `Unauthenticated` for a visitor. */
export interface Caller {
  /** For a call that a node forwards: the principal of the original caller. */
  readonly principal: Principal;
  /** Counts the usage of the principal; `undefined` if it has no quotas. */
  readonly account: Account | undefined;
  /** Whether {@link checkAccess} calls `authorize`. Otherwise its verdict on a call never changes. */
  readonly hasAuthorize: boolean;
  checkAccess(...permission: Parameters<CheckAccess>): Principal;
  /** Checks that the certificate of the connection names this node. */
  assertIsNode(id: string): void;
  /** @param action Completes the message "… may not". */
  refuse(action: string): never;
  /** Returns the metadata with which a node forwards a call of this caller. */
  toForwarded(metadata: Metadata): Metadata;
}

export interface ConnectionInfo {
  /** Unique within one server, counted from 1. */
  readonly id: number;
  readonly remoteAddress: string;
  /** Largest result or stream item that the caller accepts, in bytes. */
  readonly maxResultBytes: number;
}

interface MethodBase {
  readonly name: string;
  /** Unsigned, 32 bits. By default the {@link methodId} of the name. */
  readonly id?: number | undefined;
  /** Any data for reflection. Not used by this layer. */
  readonly description?: unknown;
  /** Checked before interceptors and handler. */
  readonly access?: Access;
  /** Decodes the arguments for the quotas of a user, and for `authorize`. By default, the payload is one. */
  readonly readArguments?: (payload: Uint8Array) => readonly unknown[];
  /**
   * By default, a request and each item of its streams wait for the `WorkScheduler`. With `start`, only the request
   * does, and the handler schedules its later work. With `none`, nothing waits: for heartbeats, probes and the log.
   *
   * @internal
   */
  readonly scheduling?: 'start' | 'none';
  /**
   * Set if the stream is a subscription to an event. An item that has waited for a congested connection for
   * `maxDelayMs` ends the stream with the error.
   *
   * @internal
   */
  readonly subscription?: { readonly maxDelayMs: number; readonly createLateError: () => Error };
}

/** One payload in, one payload out. The payload is a view of the received message: copy it to keep it. */
export interface UnaryMethod extends MethodBase {
  readonly kind: 'unary';
  handle(payload: Uint8Array, context: CallContext): Uint8Array | Promise<Uint8Array>;
}

/** One payload in, many out. The next item is requested only when the caller has granted credit for it. */
export interface StreamMethod extends MethodBase {
  readonly kind: 'stream';
  handle(payload: Uint8Array, context: CallContext): AsyncIterable<Uint8Array>;
}

/**
 * One payload and then items in, one payload out. The caller sends no faster than the handler reads; if the
 * handler returns early, the caller's iterator is closed by its `return`. Iterating throws if the caller
 * cancels or disconnects and when the deadline passes. After leaving the loop early, remaining items are
 * dropped.
 */
export interface ClientStreamMethod extends MethodBase {
  readonly kind: 'client-stream';
  handle(
    payload: Uint8Array,
    payloads: AsyncIterable<Uint8Array>,
    context: CallContext,
  ): Uint8Array | Promise<Uint8Array>;
}

/** One payload and then items in, items out, each side at its own pace. */
export interface BidirectionalStreamMethod extends MethodBase {
  readonly kind: 'bidirectional-stream';
  handle(
    payload: Uint8Array,
    payloads: AsyncIterable<Uint8Array>,
    context: CallContext,
  ): AsyncIterable<Uint8Array>;
}

/** One payload in, nothing out. Errors are logged but never sent to the caller. */
export interface OneWayMethod extends MethodBase {
  readonly kind: 'one-way';
  handle(payload: Uint8Array, context: CallContext): void;
}

export type Method =
  | UnaryMethod
  | StreamMethod
  | ClientStreamMethod
  | BidirectionalStreamMethod
  | OneWayMethod;

/** Methods registered under one name. */
export interface Service {
  readonly methods: readonly Method[];
  /**
   * If true, the handlers read no context variables, so the server does not set any for them (unless there
   * are interceptors). An optimization for services with very many calls.
   */
  readonly ignoresContext?: boolean | undefined;
}

/** Returns a service whose calls pass all waiting work on a busy server. Its handlers must be cheap. */
export function toUrgentService({ ignoresContext, methods }: Service): Service {
  return { ignoresContext, methods: methods.map((method) => ({ ...method, scheduling: 'none' })) };
}

/**
 * An error of a handler or an interceptor for a call that has certainly had no effect. The caller receives it with
 * `mayHaveHappened: false`, and may repeat the call. Every other error of a handler may have had an effect.
 */
export class Refusal extends DecoraftError {
  static of(error: DecoraftError): Refusal {
    const { cause, code, data } = error;
    return new Refusal(code, getErrorMessageWithoutCode(error), { cause, data });
  }
}

/** Whether a name is that of one of Decoraft's own services. Any of their calls may be repeated. */
export function isBuiltInService(name: string): boolean {
  return name.startsWith('decoraft.');
}

/** Names are usually constants of the program; the limit guards against names made up by a caller. */
const MAX_CACHED_IDS = 4_096;
const ids = new Map<string, number>();

function toId(name: string): number {
  let id = ids.get(name);
  if (id === undefined) {
    if (ids.size >= MAX_CACHED_IDS) ids.clear();
    id = stableHash(name);
    ids.set(name, id);
  }
  return id;
}

/** The ID that represents a method's name on the wire. */
export function methodId(name: string): number {
  return toId(name);
}

/** The ID that represents a service's name on the wire, unless the service was registered with another ID. */
export function serviceId(name: string): number {
  return toId(name);
}

/**
 * Functions by name. Arguments and results are encoded by {@link encodeValue}. See also {@link withContext}.
 */
export type FunctionHandlers = Readonly<Record<string, (...args: never[]) => unknown>>;

const contextHandlers = new WeakSet<object>();

/**
 * Wraps a handler of {@link createFunctionService} that receives the {@link CallContext} as its first
 * argument, before the caller's arguments. A caller cannot forge it.
 *
 * ```ts
 * createFunctionService({
 *   greet: withContext((call, name: string) => `hello ${name} of ${call.metadata['tenant']}`),
 * });
 * ```
 */
export function withContext<Args extends readonly unknown[], Result>(
  handler: (context: CallContext, ...args: Args) => Result,
): (...args: Args) => Result {
  // The type hides the context parameter: `createFunctionService` adds it for functions marked here.
  const marked = (...args: Args): Result => Reflect.apply(handler, undefined, args);
  contextHandlers.add(marked);
  return marked;
}

/**
 * Creates a service of unary methods from plain functions. Arguments are positional, promises are awaited,
 * and arguments and results must be supported by {@link encodeValue}. Argument types are not checked:
 * validate them in the handler.
 */
export function createFunctionService(handlers: FunctionHandlers): Service {
  return {
    methods: Object.entries(handlers).map(([name, handler]) => ({
      kind: 'unary',
      name,
      readArguments: (payload) => decodeArguments(name, payload),
      handle(payload, context) {
        const args = decodeArguments(name, payload);
        const all: readonly unknown[] = contextHandlers.has(handler) ? [context, ...args] : args;
        const result: unknown = Reflect.apply(handler, handlers, all);
        return result instanceof Promise ? result.then(encodeValue) : encodeValue(result);
      },
    })),
  };
}

function decodeArguments(name: string, payload: Uint8Array): readonly unknown[] {
  const args: unknown = isEncodedArray(payload) ? decodeValue(payload) : undefined;
  if (Array.isArray(args)) return args;
  throw new DecoraftError(
    'InvalidArgument',
    `arguments of ${name} must be an array of values; call plain functions by name, not through a generated client`,
  );
}

/** Whether the bytes start with the header of a MessagePack array. */
function isEncodedArray(bytes: Uint8Array): boolean {
  const first = bytes[0] ?? 0;
  return (first >= 0x90 && first <= 0x9f) || first === 0xdc || first === 0xdd;
}

/** Calls a method of a {@link createFunctionService} by name. Throws what {@link Channel.call} throws. */
export function callFunction(
  channel: Channel,
  service: string,
  method: string,
  args: readonly unknown[],
  options: CallOptions = {},
): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const decode = (reply: Uint8Array): void => {
      try {
        resolve(decodeValue(reply));
      } catch (thrown) {
        reject(thrown);
      }
    };
    channel.start(serviceId(service), methodId(method), encodeValue(args), options, {
      resolve: decode,
      reject,
    });
  });
}
