import {
  DecoraftError,
  isFromApplication,
  runUserCode,
  getErrorMessage,
  getErrorMessageWithoutCode,
  isDeeperThan,
  isThenable,
  MAX_ARGUMENT_DEPTH,
  type Principal,
  readUserValue,
} from '../../base/index.js';
import {
  type ArgumentsEncoder,
  type CallTarget,
  checkArguments,
  createArgumentsEncoder,
  type DeclaredErrors,
  getShape,
  isUsualValue,
  type MethodProof,
  type Operation,
  parseInput,
  prependContractHash,
  readCall,
  readContractHash,
  type Shape,
} from '../../protocol/index.js';
import type { StateMachine, ValueCodec } from '../api/machine.js';
import { findProof } from '../fields/proofs.js';
import { ABORTED } from '../fields/undo-log.js';
import type { Instances } from './instances.js';
import type { CallTable, RegisteredMachine } from '../machines/registration.js';
import type { CommandMethod, CommandObserver } from './command-method.js';
import { findTrimmedErrors, trimCommandOutput, trimOutput, trimsOutput } from '../machines/trim-output.js';
import type { UserCall, UserCalls } from '../supervision/user-calls.js';
import { reportBug, restoreNames } from '../fields/bugs.js';
import { findRealm, runInContext } from '../realm/realm.js';
import { PROCESS_SOURCES } from '../realm/sources.js';
import { CallContext } from '../realm/context.js';

/** Arguments take space on the stack, whose free size differs between replicas. */
const MAX_ARGUMENTS = 10_000;

/** Describes a command or query for the limits of the node. */
export function describeCommand(
  method: CommandMethod,
  key: string | undefined,
  args: Uint8Array,
  { hasFullLimit, principal, session }: Pick<UserCall, 'hasFullLimit' | 'principal' | 'session'>,
): UserCall {
  return {
    machine: method.machine,
    method: method.where,
    key,
    principal,
    session,
    args,
    operation: method,
    hasFullLimit,
  };
}

export interface BoundOperationOptions {
  readonly calls: UserCalls;
  readonly machine: RegisteredMachine;
  readonly instances: Instances;
  /** The table that contains the operation. */
  readonly table: CallTable;
  readonly operation: Operation;
  readonly newest: Operation | undefined;
  readonly codec: ValueCodec;
  readonly observer: CommandObserver | undefined;
  readonly liveObserver: CommandObserver | undefined;
}

interface Input {
  /** Names the schemas in the report of a fault. */
  readonly where: string;
  readonly encode: ArgumentsEncoder | undefined;
  /** The output or the error, by the arguments of each pending request. */
  readonly results: WeakMap<Uint8Array, Uint8Array | DecoraftError>;
}

/**
 * An operation of a registered machine, with everything that is the same for all its calls. Valid until the
 * group activates another table or restores a snapshot.
 */
export class BoundOperation implements CommandMethod, CallTarget {
  readonly machine: RegisteredMachine;
  readonly instances: Instances;
  readonly operation: Operation;
  readonly types: CallTable['types'];
  /** The activated name, for messages: they must be equal on all replicas. */
  readonly name: string;
  readonly where: string;
  readonly needsEntity: boolean;
  /** See `CommandOptions.dropIfMissing`. */
  readonly dropIfMissing: boolean;
  readonly observer: CommandObserver | undefined;
  readonly liveObserver: CommandObserver | undefined;
  /** The same operation in the class of this build, which may have renamed it. */
  readonly own: Operation;
  /** The same operation in the newest class, which may make it internal before the group has upgraded. */
  readonly newest: Operation;
  readonly errors: DeclaredErrors | undefined;
  readonly #readOptions: Parameters<typeof readCall>[2];
  readonly #method: NamedMethod;
  readonly #codec: ValueCodec;
  readonly #calls: UserCalls;
  /** Set if the method has `input` schemas. */
  readonly #input: Input | undefined;
  /** The type of the result; `undefined` if the release keeps undeclared properties. */
  readonly #resultShape: Shape | undefined;
  /** The class of the latest call, and its proof of the method. */
  #proved: { readonly type: Function; readonly proof: MethodProof | undefined } | undefined;

  constructor({
    calls,
    codec,
    instances,
    machine,
    newest,
    observer,
    liveObserver,
    operation,
    table,
  }: BoundOperationOptions) {
    this.instances = instances;
    this.machine = machine;
    this.operation = operation;
    this.types = table.types;
    this.name = operation.name;
    this.where = `${machine.name}.${operation.name}`;
    this.observer = observer;
    this.liveObserver = liveObserver;
    this.own = machine.operations.get(operation.id) ?? operation;
    this.newest = newest ?? this.own;
    this.errors = findTrimmedErrors(machine.instance, this.own.name);
    this.dropIfMissing = machine.droppable.includes(this.own.name);
    const leavesCreationToOthers = machine.creators.length > 0 && !machine.creators.includes(this.own.name);
    this.needsEntity = this.dropIfMissing || leavesCreationToOthers;
    this.#readOptions = { decode: this.#decode, keepsUndeclared: operation.kind !== 'qry' };
    this.#method = { name: this.own.name, where: this.where, subject: `a @${operation.kind}` };
    this.#resultShape = trimsOutput(machine) ? getShape([this.own.result], machine.types) : undefined;
    this.#codec = codec;
    this.#calls = calls;
    this.#input = machine.inputs.get(operation.id) && {
      where: `the input schema of ${this.where}`,
      encode: createArgumentsEncoder(operation, this.types),
      results: new WeakMap(),
    };
  }

  /**
   * Runs the `input` schemas on the arguments of a new call, and returns their encoded output; without
   * schemas, `args` itself. Runs them only once for each request, however often it is checked.
   *
   * @param onRefused Returns the result for arguments that the schemas refuse. By default, that throws.
   * @throws DecoraftError Like {@link readNew} and `parseInput`.
   */
  parse(args: Uint8Array, principal: Principal | undefined, onRefused?: () => Uint8Array): Uint8Array {
    const input = this.#input;
    if (!input) return args;
    let result = input.results.get(args);
    if (!result) {
      try {
        const call = { machine: this.machine, method: input.where, principal, args, operation: this };
        const output = this.#calls.runLocal(call, () => this.#runSchemas(this.readNew(args)));
        result = this.#encodeOutput(input, output, args);
      } catch (thrown) {
        result = DecoraftError.from(thrown);
      }
      input.results.set(args, result);
    }
    if (result instanceof Uint8Array) return result;
    if (onRefused) return onRefused();
    throw result;
  }

  #runSchemas(args: readonly unknown[]): readonly unknown[] {
    const { machine, operation } = this;
    // The group may not have activated the latest parameters of this build yet.
    const parameters = machine.inputs
      .get(operation.id)!
      .filter(({ at, isRest }) => (isRest ? operation.rest : at < operation.parameters.length));
    const context = new CallContext(findRealm(machine.instance), PROCESS_SOURCES, this.#input!.where);
    context.slot = { isInput: true };
    try {
      return runInContext(context, () => parseInput(parameters, args, this.where));
    } catch (thrown) {
      reportBug(this.machine, this.name, thrown);
      throw thrown;
    }
  }

  /** Checks that every replica can decode the output, and keeps the contract of the caller. */
  #encodeOutput({ encode }: Input, output: readonly unknown[], args: Uint8Array): Uint8Array {
    try {
      const declared = checkArguments(this.operation, this.types, output, this.where);
      const encoded = encode?.(declared) ?? this.#codec.encode(declared);
      const hash = readContractHash(args);
      return this.check(hash === undefined ? encoded : prependContractHash(hash, encoded));
    } catch (cause) {
      const message = `${getErrorMessageWithoutCode(cause)}, in the output of the input schema; make the schema return the type of the parameter`;
      throw new DecoraftError('InvalidArgument', message, { cause });
    }
  }

  /**
   * Decodes and validates the arguments of a call that has just arrived, and drops their undeclared
   * properties.
   *
   * @throws DecoraftError `SchemaMismatch` or `InvalidArgument`
   */
  readNew(args: Uint8Array): readonly unknown[] {
    return readCall(this, args, { decode: this.#decode });
  }

  /**
   * Like {@link readNew}, but returns the bytes to log: `args` itself, unless it has undeclared properties.
   */
  check(args: Uint8Array): Uint8Array {
    // Only MessagePack can hold undeclared properties.
    let decoded: unknown;
    const decode = (bytes: Uint8Array): unknown => (decoded = this.#codec.decode(bytes));
    const declared = readCall(this, args, { decode, isCheckOnly: true });
    if (isDeeperThan(MAX_ARGUMENT_DEPTH, decoded)) {
      const message = `${this.where}: the arguments are more than ${MAX_ARGUMENT_DEPTH} levels deep; flatten them`;
      throw new DecoraftError('InvalidArgument', message);
    }
    if (decoded === undefined || decoded === declared) return args;
    const hash = readContractHash(args);
    const encoded = this.#codec.encode(declared);
    return hash === undefined ? encoded : prependContractHash(hash, encoded);
  }

  /** Like {@link readNew}, for a call that was accepted earlier. */
  readonly read = (args: Uint8Array): readonly unknown[] => readCall(this, args, this.#readOptions);

  /** Whether {@link read} succeeds. */
  accepts(args: Uint8Array): boolean {
    try {
      this.read(args);
      return true;
    } catch {
      return false;
    }
  }

  /** A method may keep or change its arguments, so each run needs its own. Throws like {@link callMethod}. */
  run(self: RegisteredMachine, args: Uint8Array, decoded = this.read(args)): Uint8Array {
    const result = this.#dropIfVoid(callMethod(self.instance, this.#method, this.#removeKey(decoded)));
    if (typeof result !== 'object') return this.#codec.encode(result);
    return readUserValue(() => this.#codec.encode(this.trim(result)));
  }

  findProof({ instance }: RegisteredMachine): MethodProof | undefined {
    if (instance.constructor !== this.#proved?.type)
      this.#proved = { type: instance.constructor, proof: findProof(instance, this.own.name) };
    return this.#proved.proof;
  }

  /** Like {@link run}, but returns the result itself, which may be a part of the state. */
  invoke(self: StateMachine, args: readonly unknown[]): unknown {
    return this.#dropIfVoid(callMethod(self, this.#method, this.#removeKey(args)));
  }

  /** Trims and encodes the result of a query outside of the log, whose getters may run any number of times. */
  encodeUnlogged(result: unknown): Uint8Array {
    if (isUsualValue(result, this.#resultShape)) return this.#codec.encode(result, 'usual');
    return this.#codec.encode(this.trim(result));
  }

  /** Returns a result of {@link invoke} without its undeclared properties. Runs the getters of the result. */
  trim(result: unknown): unknown {
    const trim = this.own.kind === 'cmd' ? trimCommandOutput : trimOutput;
    return trim(this.machine, this.own.result, result);
  }

  /** The compiler lets a function of the type `() => void` return anything. */
  #dropIfVoid(result: unknown): unknown {
    return this.#resultShape?.isVoid ? undefined : result;
  }

  #removeKey(args: readonly unknown[]): readonly unknown[] {
    if (args.length <= MAX_ARGUMENTS) return this.instances.keys ? args.slice(1) : args;
    const message = `${this.where} got ${args.length} arguments, but a call allows ${MAX_ARGUMENTS}; pass an array`;
    throw new DecoraftError('InvalidArgument', message);
  }

  readonly #decode = (bytes: Uint8Array): unknown => this.#codec.decode(bytes);
}

/** Calls a hook that runs like a command. Throws like {@link callMethod}. */
export function callHook(
  self: RegisteredMachine,
  name: '$afterIntervention' | 'beforeErasure' | 'sessionEnded',
  args: readonly unknown[],
): unknown {
  return callMethod(self.instance, { name, where: `${self.name}.${name}`, subject: 'it' }, args);
}

/** Returns the method or event of that name. */
export function getMachineMember({ instance }: RegisteredMachine, name: string): unknown {
  return (instance as unknown as Record<string, unknown>)[name];
}

interface NamedMethod {
  readonly name: string;
  /** `machine.method` */
  readonly where: string;
  /** Precedes "must be synchronous" in an error. */
  readonly subject: string;
}

type Method = (...args: readonly unknown[]) => unknown;

/**
 * Calls a user's method. Errors that it throws keep their message, code and data.
 *
 * @throws DecoraftError `CommandRejected`; `AlreadyExists` if it has violated a unique index of a table.
 */
function callMethod(
  self: StateMachine,
  { name, subject, where }: NamedMethod,
  args: readonly unknown[],
): unknown {
  let result: unknown;
  try {
    const method = Reflect.get(self, name) as Method;
    result = runUserCode(() => method.apply(self, args as unknown[]));
  } catch (thrown) {
    if (thrown === ABORTED) throw thrown;
    restoreNames(thrown);
    throw toRejection(thrown, where);
  }
  if (!isThenable(result)) return result;
  throw new DecoraftError('CommandRejected', `${where} returned a promise: ${subject} must be synchronous`);
}

/** Returns the error that callers receive for an error of the user's code. */
export function toRejection(thrown: unknown, where: string): DecoraftError {
  const message = `${where}: ${getErrorMessage(thrown)}`;
  const data = { ...getErrorData(thrown), ...(isFromApplication(thrown) && { isFromApplication: true }) };
  return new DecoraftError('CommandRejected', message, { cause: thrown, data });
}

/** The parts of an error that are sent to the caller: its message and, if present, `code` and `data`. */
function getErrorData(thrown: unknown): Readonly<Record<string, unknown>> {
  if (!(thrown instanceof Error)) return { message: String(thrown) };
  const { code, data } = thrown as { code?: unknown; data?: unknown };
  return {
    message: thrown.message,
    ...(typeof code === 'string' || typeof code === 'number' ? { code } : {}),
    ...(data === undefined ? {} : { data }),
  };
}
