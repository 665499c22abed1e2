import {
  bindToAsyncContext,
  collectRevealedWith,
  contextVariable,
  DecoraftError,
  findSecrets,
  findStreamScope,
  getErrorMessage,
  getErrorMessageWithoutCode,
  hasCode,
  InputLimit,
  isThenable,
  onAbort,
  OwnedStreams,
  readSecret,
  RevealedSecrets,
  unreachable,
} from '../base/index.js';
import {
  checkValue,
  createSlowSubscriberError,
  type DeclaredErrors,
  dropUndeclared,
  type ErrorTypes,
  findDeclaredErrors,
  getInputParameters,
  getShape,
  type InputParameter,
  isUsualValue,
  MAX_EVENT_DELAY_MS,
  parseInput,
  readCall,
  type Schema,
  type ServiceMethod,
  type ServiceTable,
} from '../protocol/index.js';
import { type CallContext, decodeValue, encodeValue, type Method, Refusal } from '../rpc/index.js';
import {
  bindEvent,
  checkSubscriptionBytes,
  getEventOptions,
  getInputSchemas,
  getRoles,
} from '../state-machine/index.js';
import { ServiceEvent } from './events.js';
import type { RpcService } from './rpc-service.js';

/**
 * Decodes and checks the arguments of a call. Leaves the position of the caller's stream, if any, undefined.
 *
 * @throws DecoraftError `InvalidArgument` for malformed bytes; DecoraftError `SchemaMismatch` if the client
 *   was generated from an incompatible version, `InvalidArgument` with the name of an invalid parameter.
 */
function decodeArguments(procedure: Procedure, payload: Uint8Array): readonly unknown[] {
  const { input, method, table, where } = procedure;
  let args: readonly unknown[];
  try {
    args = readCall({ operation: method, types: table.types, where }, payload, { decode: decodeValue });
  } catch (thrown) {
    throw markFinal('invalid-arguments', toRefusal(thrown));
  }
  const all = insertStream(method, args, undefined);
  try {
    return input ? parseInput(input.values, all, where) : all;
  } catch (thrown) {
    throw markFinal('rejected', toRefusal(thrown));
  }
}

function toRefusal(thrown: unknown): DecoraftError {
  return thrown instanceof DecoraftError ? Refusal.of(thrown) : (thrown as DecoraftError);
}

/** An error that a repetition of the call cannot avoid. */
interface FinalError {
  /** `rejected`: the method has declared the error, or its `input` schema has refused the arguments. */
  readonly kind: 'rejected' | 'invalid-arguments' | 'invalid-result';
  readonly error: DecoraftError;
}

const finalErrors = new WeakMap<object, FinalError>();

function markFinal(kind: FinalError['kind'], error: DecoraftError): DecoraftError {
  finalErrors.set(error, { kind, error });
  return error;
}

/** Looks an error up by its identity, not by its code: calls that a method makes may throw the same codes. */
export function findFinalError(thrown: unknown): FinalError | undefined {
  return finalErrors.get(thrown as object);
}

/** @throws DecoraftError `InvalidArgument` unless the encoded result has the declared type. */
export function checkResult({ description }: Method, result: Uint8Array): void {
  const value = decodeValue(result);
  // A service that was written without `@rpc` declares no types.
  const { method, table } = (description ?? {}) as Partial<ProcedureDescription>;
  if (!method || !table || method.result.kind === 'void') return;
  checkValue(method.result, table.types, value, `the result of ${table.service}.${method.name}`);
}

/** Inserts the caller's stream at its position, and pads omitted optional arguments before it with `undefined`. */
function insertStream<Item>({ source }: ServiceMethod, args: readonly Item[], stream: Item): readonly Item[] {
  if (!source) return args;
  return [...Array.from({ length: source.at }, (_, at) => args[at]!), stream, ...args.slice(source.at)];
}

/** The `input` schemas of a method. */
interface Input {
  readonly values: readonly InputParameter[];
  /** The schema of the caller's stream, if any, for one item at position 0. */
  readonly items: readonly InputParameter[];
  /** The arguments that the access check has decoded, by payload. The handler reuses them, so the schemas run once. */
  readonly authorized: WeakMap<Uint8Array, readonly unknown[]>;
}

function readInput(service: RpcService, method: ServiceMethod, where: string): Input | undefined {
  const schemas = getInputSchemas(service, method.name);
  if (!schemas) return undefined;
  const { source } = method;
  const parameters = insertStream<{ readonly name: string }>(method, method.parameters, source!);
  const all = getInputParameters({ ...method, parameters }, schemas, where);
  return {
    values: all.filter(({ at }) => at !== source?.at),
    items: all.filter(({ at }) => at === source?.at).map((parameter) => ({ ...parameter, at: 0 })),
    authorized: new WeakMap(),
  };
}

/** Decodes and checks the items of the caller's stream. An invalid item throws `InvalidArgument` in the handler. */
async function* readItems(
  { input, method, table, where }: Procedure,
  payloads: AsyncIterable<Uint8Array>,
  { pass }: CallContext,
): AsyncGenerator<unknown, void> {
  const { item, name } = method.source!;
  let count = 0;
  for await (const payload of payloads) {
    count += 1;
    const place = `${where}: item ${count} of ${name}`;
    // An item may fill a whole message, as the chunks of a file do. So only the number of values is limited.
    const limit = new InputLimit(Infinity, pass.account?.quotas.argumentBytes);
    yield pass.decode(() => {
      const value = checkValue(item, table.types, decodeValue(payload), place);
      return input ? parseInput(input.items, [value], place)[0] : value;
    }, limit);
    pass.release(limit.heapBytes);
  }
}

/**
 * Encodes a result or an item of a stream, without the properties that its type does not declare.
 *
 * @throws DecoraftError `Internal` if the result cannot be encoded: this is a bug of the service, not of the
 *   caller.
 */
function encodeResult({ method, table, where }: Procedure, value: unknown): Uint8Array {
  try {
    // The compiler lets a function of the type `() => void` return anything.
    const result = method.result.kind === 'void' ? undefined : value;
    if (isUsualValue(result, getShape([method.result], table.types))) return encodeValue(result, 'usual');
    return encodeValue(dropUndeclared(method.result, table.types, result, { takesNaN: true }));
  } catch (cause) {
    const message = `${where} returned a value that cannot be encoded: ${getErrorMessage(cause)}`;
    throw markFinal('invalid-result', new DecoraftError('Internal', message, { cause }));
  }
}

/** Includes the service: if a method calls another service directly, that service must not see this call as its own. */
interface CurrentCall {
  readonly service: object;
  readonly context: CallContext;
}

const CURRENT_CALL = contextVariable<CurrentCall | undefined>(undefined, 'the context of a service');

/** Filled on demand: only for calls that have revealed a secret, or have failed. */
const revealedByCall = new WeakMap<CallContext, RevealedSecrets>();

function getRevealed(context: CallContext): RevealedSecrets {
  const revealed = revealedByCall.get(context) ?? new RevealedSecrets();
  revealedByCall.set(context, revealed);
  return revealed;
}

collectRevealedWith(() => {
  const call = CURRENT_CALL.get();
  return call && getRevealed(call.context);
});

/** Masks revealed secrets in an error, and all secret arguments, which code outside the call may have revealed. */
function maskError(thrown: unknown, args: readonly unknown[], context: CallContext): unknown {
  const revealed = getRevealed(context);
  for (const secret of findSecrets(args)) revealed.add(readSecret(secret));
  return revealed.maskError(thrown);
}

/** Runs `work` and everything that it awaits as part of this call. */
function runInCall<Result>(service: RpcService, context: CallContext, work: () => Result): Result {
  if (service.ignoresContext) return work();
  return CURRENT_CALL.run({ service, context }, work);
}

/** @throws DecoraftError `InvalidArgument` outside a call of this service, and if it ignores its context. */
export function getCurrentCall(service: RpcService): CallContext {
  const current = CURRENT_CALL.get();
  if (current?.service === service) return current.context;
  const problem = service.ignoresContext
    ? 'is not available because ignoresContext is true; remove that override'
    : 'is only available during a call';
  throw new DecoraftError('InvalidArgument', `${service.constructor.name}.context ${problem}`);
}

/**
 * Encodes the items of a stream. A generator runs in the context of the code that requests the next item, so
 * each request is made within the call.
 *
 * @param items The handler's result: an async iterable or a promise of one.
 */
function encodeStreamItems(
  procedure: Procedure,
  items: unknown,
  args: readonly unknown[],
  context: CallContext,
): AsyncIterable<Uint8Array> {
  const received = ownUntilEnd(items);
  return {
    [Symbol.asyncIterator]: () => {
      const { service } = procedure;
      let iterator: AsyncIterator<unknown> | undefined;
      const opened = received.then((iterable) => (iterator = getIterator(procedure, iterable)));
      // Bind the context once, because setting it for each item costs more than encoding the item.
      const requestItem = runInCall(service, context, () => bindToAsyncContext(() => iterator!.next()));
      // Avoid an unhandled rejection: the first `next` reports the failure, but may wait long for credit or the socket.
      opened.catch(() => undefined);
      let pending: Promise<IteratorResult<unknown>> | undefined;
      return {
        async next() {
          let result: IteratorResult<unknown>;
          try {
            if (!iterator) await opened;
            pending = requestItem();
            result = await pending;
          } catch (thrown) {
            rethrow(procedure, maskError(thrown, args, context));
          }
          if (result.done) return { done: true, value: undefined };
          return { done: false, value: encodeResult(procedure, result.value) };
        },
        async return() {
          // `next` reports the errors of the method itself, and of a pending item.
          const own = await opened.catch(() => undefined);
          try {
            // An iterator without `return` cannot be stopped, so wait until it has produced its pending item.
            await runInCall(service, context, () =>
              own?.return ? own.return() : pending?.catch(() => undefined),
            );
          } catch (thrown) {
            throw maskError(thrown, args, context);
          }
          return { done: true, value: undefined };
        },
      };
    },
  };
}

/** Takes over the result of a streaming method at once, because the scheduler or an interceptor may delay its first read. */
function ownUntilEnd(result: unknown): Promise<unknown> {
  const streams = new OwnedStreams();
  onAbort(findStreamScope()?.signal, streams.release);
  streams.add(result);
  const received = Promise.resolve(result);
  // The first read reports a rejection.
  received.then(
    (iterable) => streams.add(iterable),
    () => undefined,
  );
  return received;
}

function getIterator({ where }: Procedure, iterable: unknown): AsyncIterator<unknown> {
  const open: unknown = Object(iterable)[Symbol.asyncIterator];
  if (typeof open !== 'function') throw new TypeError(`${where} must return an AsyncIterable`);
  return Reflect.apply(open, iterable, []) as AsyncIterator<unknown>;
}

interface Procedure {
  readonly service: RpcService;
  readonly table: ServiceTable;
  readonly method: ServiceMethod;
  /** Name for messages: `Greeter.greet`. */
  readonly where: string;
  readonly errors: DeclaredErrors | undefined;
  readonly input: Input | undefined;
}

/**
 * Throws an error that the method declares as `CommandRejected`, as machines do. Rethrows any other error,
 * such as `ENOENT`, unchanged: it may contain secrets, so it must not become a message for the caller.
 */
function rethrow({ errors, where }: Procedure, thrown: unknown): never {
  if (!(thrown instanceof Error)) throw thrown;
  const { code, data, message } = thrown as Error & { readonly code?: unknown; readonly data?: unknown };
  if (!errors) throw thrown;
  // A rejection from a call that the method has made reaches the caller too, where it counts as a declared error.
  if (hasCode(thrown, 'CommandRejected') && errors.has(Object(data).code)) {
    const options = { cause: thrown.cause, data: errors.trim(data) };
    throw new DecoraftError('CommandRejected', getErrorMessageWithoutCode(thrown), options);
  }
  if (!errors.has(code)) throw thrown;
  const details = errors.trim({
    message,
    code,
    data,
    ...(!(thrown instanceof DecoraftError) && { isFromApplication: true }),
  });
  throw markFinal(
    'rejected',
    new DecoraftError('CommandRejected', `${where}: ${message}`, { cause: thrown, data: details }),
  );
}

/** Description of a method in the registry, for reflection. */
export interface ProcedureDescription {
  readonly table: ServiceTable;
  readonly method: ServiceMethod;
}

/** Creates the methods of a service for the server's registry: bytes in, bytes out. */
export function createMethods(
  service: RpcService,
  table: ServiceTable,
  errorTypes: ErrorTypes | undefined,
): readonly Method[] {
  return table.methods.map((method) => {
    const where = `${table.service}.${method.name}`;
    const input = readInput(service, method, where);
    const errors = findDeclaredErrors(errorTypes, method.name);
    return createMethod({ service, table, method, where, errors, input });
  });
}

function createMethod(procedure: Procedure): Method {
  const { input, method, table } = procedure;
  const { id, kind, name, source } = method;
  const description: ProcedureDescription = { table, method };
  const common = {
    id,
    name,
    description,
    access: getRoles(procedure.service, name),
    readArguments(payload: Uint8Array) {
      const args = decodeArguments(procedure, payload);
      input?.authorized.set(payload, args);
      return args;
    },
  };
  const read = (call: CallContext, payload: Uint8Array, payloads?: AsyncIterable<Uint8Array>) => {
    const decode = () => decodeArguments(procedure, payload);
    const args = input?.authorized.get(payload) ?? call.caller?.account?.measure(decode) ?? decode();
    input?.authorized.delete(payload);
    if (!source || !payloads) return args;
    // The call is accepted. Creating the iterator lets the caller send, even before the method reads.
    const iterator = payloads[Symbol.asyncIterator]();
    return args.with(source.at, readItems(procedure, { [Symbol.asyncIterator]: () => iterator }, call));
  };
  switch (kind) {
    case 'unary':
      return { ...common, kind, handle: (payload, call) => toReply(procedure, read(call, payload), call) };
    case 'stream':
      return { ...common, kind, handle: (payload, call) => toStream(procedure, read(call, payload), call) };
    case 'client-stream':
      return {
        ...common,
        kind,
        handle: (payload, payloads, call) => toReply(procedure, read(call, payload, payloads), call),
      };
    case 'bidirectional-stream':
      return {
        ...common,
        kind,
        handle: (payload, payloads, call) => toStream(procedure, read(call, payload, payloads), call),
      };
    case 'sub': {
      const event = getEvent(procedure);
      const handle = (payload: Uint8Array, call: CallContext): AsyncIterable<Uint8Array> => {
        checkSubscriptionBytes(procedure.where, payload.length);
        const args = read(call, payload);
        return event.subscribe(args, call, () => admit(procedure, args, call));
      };
      const createLateError = (): Error => createSlowSubscriberError(procedure.where);
      const subscription = { maxDelayMs: MAX_EVENT_DELAY_MS, createLateError };
      // Only the start waits for the scheduler. Other callers cause the events, so the subscriber does not
      // pay for them.
      return { ...common, kind: 'stream', scheduling: 'start', subscription, handle };
    }
    default:
      return unreachable(kind);
  }
}

/** Keyed by the event's field in the service, because one instance of a service may be registered several times. */
const events = new WeakMap<object, ServiceEvent>();

function getEvent({ method, service, table, where }: Procedure): ServiceEvent {
  const trim = (schema: Schema, value: unknown): unknown =>
    dropUndeclared(schema, table.types, value, { takesNaN: true });
  return events.getOrInsertComputed(Reflect.get(service, method.name) as object, (field) => {
    const event = new ServiceEvent(where);
    bindEvent(field, (given, value) => {
      const parameters = method.parameters.map(({ schema }, at) => trim(schema, given[at]));
      event.notify(parameters, () => encodeValue(trim(method.result, value)));
    });
    return event;
  });
}

async function admit(procedure: Procedure, args: readonly unknown[], context: CallContext): Promise<unknown> {
  const { method, service } = procedure;
  const check = getEventOptions(Reflect.get(service, method.name))?.admit;
  if (!check) return true;
  try {
    return await runInCall(service, context, () => Reflect.apply(check, service, args) as unknown);
  } catch (thrown) {
    return rethrow(procedure, maskError(thrown, args, context));
  }
}

function toReply(
  procedure: Procedure,
  args: readonly unknown[],
  context: CallContext,
): Uint8Array | Promise<Uint8Array> {
  const result = runInCall(procedure.service, context, () => invoke(procedure, args, context));
  if (!isThenable(result)) return encodeResult(procedure, result);
  return Promise.resolve(result).then(
    (value) => encodeResult(procedure, value),
    (thrown: unknown) => rethrow(procedure, maskError(thrown, args, context)),
  );
}

function toStream(
  procedure: Procedure,
  args: readonly unknown[],
  context: CallContext,
): AsyncIterable<Uint8Array> {
  const items = runInCall(procedure.service, context, () => invoke(procedure, args, context));
  return encodeStreamItems(procedure, items, args, context);
}

function invoke(procedure: Procedure, args: readonly unknown[], context: CallContext): unknown {
  const { method, service } = procedure;
  const handler = Reflect.get(service, method.name) as (...args: readonly unknown[]) => unknown;
  try {
    return Reflect.apply(handler, service, args);
  } catch (thrown) {
    return rethrow(procedure, maskError(thrown, args, context));
  }
}
