import { ByteWriter, DecoraftError, stableHash } from '../base/index.js';
import { checkArguments, checkValue } from './check-arguments.js';
import {
  type CallSignature,
  findArgumentDifferences,
  findCallDifferences,
  type TypedOperation,
} from './compatibility.js';
import { takesEntityKey } from './entities.js';
import { type CallTarget, readArguments, type ReadArgumentsOptions } from './positional/arguments.js';
import { POSITIONAL_MARK } from './positional/buffers.js';
import { getNamedType, type NamedTypes, type Operation, type ServiceMethod } from './schema.js';
import { findReferencedNames } from './schema-parts.js';
import { argumentsSchema, describeOperation, operationText, schemaText } from './schema-text.js';

/**
 * The types of an operation's arguments and result, as one side knows them. Generated clients send the hash
 * of their contract with each call. A node with another contract refuses the call before anything is logged
 * and returns its own. If the call fits both ({@link createCallAdapter}), the client repeats the call with
 * the node's hash. So a call only runs if both sides are known to understand it.
 */
export interface Contract extends TypedOperation<CallSignature & { readonly name: string }> {
  /** See {@link contractHash}. */
  readonly hash: number;
}

/** Hashes the types of an operation's arguments and result to 32 bits. */
export function contractHash(shape: CallSignature, types: NamedTypes): number {
  const items = shape.source ? ` <= ${schemaText(shape.source.item, types)}` : '';
  return stableHash(operationText(shape, types) + items);
}

const cachedHashes = new WeakMap<object, number>();

/** Returns the {@link contractHash} of an operation and caches it. */
export function getContractHash(operation: Operation | ServiceMethod, types: NamedTypes): number {
  let hash = cachedHashes.get(operation);
  if (hash === undefined) cachedHashes.set(operation, (hash = contractHash(operation, types)));
  return hash;
}

/**
 * Creates the contract of an operation with only the types that it refers to: small enough to be sent in an
 * error.
 */
export function createContract(operation: Operation | ServiceMethod, types: NamedTypes): Contract {
  const items = 'source' in operation && operation.source ? [operation.source.item] : [];
  const names = findReferencedNames([argumentsSchema(operation), operation.result, ...items], types);
  const used = Object.fromEntries(Array.from(names, (name) => [name, getNamedType(types, name)]));
  return { hash: getContractHash(operation, types), operation, types: used };
}

/**
 * Returns a contract for a caller that takes any result, such as HTTP. A node with other types then only refuses
 * the arguments that it would not keep whole.
 */
export function createArgumentsContract(operation: Operation, types: NamedTypes): Contract {
  const hash = getContractHash(operation, types);
  return { hash, operation: { ...operation, result: { kind: 'unknown' } }, types };
}

/**
 * Returns the arguments of a call as another contract takes them; `undefined` if the call does not fit that
 * contract.
 */
export type CallAdapter = (args: readonly unknown[]) => readonly unknown[] | undefined;

/**
 * Compares two contracts call by call: results by their types, arguments by their values. So only a call that
 * carries a new argument or property needs a node that has it. Clients and leaders use the same comparison.
 */
export function createCallAdapter(caller: TypedOperation, node: TypedOperation): CallAdapter {
  const { operation, types } = node;
  const { parameters } = operation;
  // A single machine's first argument could pass as the key of an entity.
  const isSameKind = takesEntityKey(caller.operation) === takesEntityKey(operation);
  const differences = findCallDifferences(caller, node, false);
  if (!isSameKind || differences.length > findArgumentDifferences(caller, node).length)
    return () => undefined;
  return (given) => {
    try {
      const args = [...checkArguments(caller.operation, caller.types, given, '')];
      while (args.length > parameters.length && args.at(-1) === undefined && !operation.rest) args.pop();
      const declared = checkArguments(operation, types, args, '');
      return findDroppedProperty(args, declared) === undefined ? declared : undefined;
    } catch {
      return undefined;
    }
  };
}

/**
 * Returns an item of the caller's stream as the node takes it. The types of the items were compared before the
 * call, but only an item shows whether it has a property that the node lacks.
 *
 * @param where Names the item in errors: `greeter.sum: item 3 of values`.
 * @throws DecoraftError `SchemaMismatch` for such a property; `InvalidArgument` if the item lacks the caller's type.
 */
export function adaptItem(
  caller: TypedOperation,
  node: TypedOperation,
  item: unknown,
  where: string,
): unknown {
  const sent = checkValue(caller.operation.source!.item, caller.types, item, where);
  const declared = checkValue(node.operation.source!.item, node.types, sent, where);
  const name = findDroppedProperty(sent, declared);
  if (name === undefined) return declared;
  const problem = `${where} has the property ${JSON.stringify(name)}, which the node's version of the method lacks`;
  throw new DecoraftError('SchemaMismatch', `${problem}; deploy the same version on both sides`);
}

/**
 * Checks the arguments that an operator has entered. A property that their type lacks is a mistake, so it is not dropped.
 *
 * @throws DecoraftError `InvalidArgument`
 */
export function checkEnteredArguments(
  operation: Operation | ServiceMethod,
  types: NamedTypes,
  args: readonly unknown[],
  where: string,
): void {
  const name = findDroppedProperty(args, checkArguments(operation, types, args, where));
  if (name === undefined) return;
  const message = `${where}: the property ${JSON.stringify(name.slice(0, 80))} is unknown; check its spelling`;
  throw new DecoraftError('InvalidArgument', message);
}

/**
 * Returns the name of a property of `given`, at any depth, that its checked copy lacks. A property whose value is
 * `undefined` counts as absent.
 */
function findDroppedProperty(given: unknown, kept: unknown): string | undefined {
  if (Object.is(given, kept)) return undefined;
  if (given instanceof Map || given instanceof Set)
    return findDroppedProperty([...given], [...(kept as Iterable<unknown>)]);
  for (const [name, value] of Object.entries(given as object)) {
    if (value === undefined) continue;
    const dropped = Object.hasOwn(kept as object, name)
      ? findDroppedProperty(value, Reflect.get(kept as object, name))
      : name;
    if (dropped !== undefined) return dropped;
  }
  return undefined;
}

/**
 * First byte of arguments with a contract hash. Encoded arguments never start with it: they are a MessagePack
 * array.
 */
const CONTRACT_MARK = 0x01;
const HEADER_BYTES = 5;

/** Adds the hash of the caller's contract to encoded arguments. */
export function prependContractHash(hash: number, args: Uint8Array): Uint8Array {
  return new ByteWriter(HEADER_BYTES + args.length).u8(CONTRACT_MARK).u32(hash).raw(args).finish();
}

/** Returns the hash that {@link prependContractHash} has added. Calls made without a contract have none. */
export function readContractHash(bytes: Uint8Array): number | undefined {
  if (bytes[0] !== CONTRACT_MARK || bytes.length <= HEADER_BYTES) return undefined;
  return (bytes[1]! | (bytes[2]! << 8) | (bytes[3]! << 16) | (bytes[4]! << 24)) >>> 0;
}

/** Whether the arguments of a call are encoded by position. Such arguments decode to trees of plain data with their own memory. */
export function hasPositionalArguments(bytes: Uint8Array): boolean {
  return bytes[bytes[0] === CONTRACT_MARK ? HEADER_BYTES : 0] === POSITIONAL_MARK;
}

export interface ReadOptions extends ReadArgumentsOptions {
  /** Whether to accept the hash of any contract. */
  readonly ignoresContract?: boolean;
}

/**
 * Checks the contract of a call, if it names one, and decodes and validates its arguments.
 *
 * @throws DecoraftError Like {@link readArguments}; `SchemaMismatch` if the contract differs from this
 *   node's. Its `data.contract` is this node's {@link Contract}, for the caller to compare.
 */
export function readCall(
  target: CallTarget<Operation | ServiceMethod>,
  bytes: Uint8Array,
  options: ReadOptions,
): readonly unknown[] {
  const { operation, types, where } = target;
  const hash = readContractHash(bytes);
  if (hash !== undefined && !options.ignoresContract && hash !== getContractHash(operation, types)) {
    const message = `${where}: the client was generated from another version; this node has ${describeOperation(operation)}`;
    throw new DecoraftError('SchemaMismatch', message, {
      data: { contract: createContract(operation, types) },
    });
  }
  return readArguments(target, bytes, options, hash === undefined ? 0 : HEADER_BYTES);
}
