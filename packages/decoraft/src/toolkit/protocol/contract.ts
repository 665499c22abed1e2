import { ByteWriter, DecoraftError, stableHash } from '../base/index.js';
import { checkArguments } from './check-arguments.js';
import {
  type CallSignature,
  findArgumentDifferences,
  findCallDifferences,
  type TypedOperation,
} from './compatibility.js';
import { takesEntityKey } from './entities.js';
import { type CallTarget, readArguments, type ReadArgumentsOptions } from './positional/arguments.js';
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
 * Returns the arguments of a call as another contract takes them; `undefined` if the call does not fit that
 * contract.
 */
export type CallAdapter = (args: readonly unknown[]) => readonly unknown[] | undefined;

/**
 * Compares two contracts call by call: results by their types, arguments by their values. So only a call that
 * carries a new argument needs a node that has the parameter. Clients and leaders use the same comparison.
 */
export function createCallAdapter(caller: TypedOperation, node: TypedOperation): CallAdapter {
  const { operation, types } = node;
  const { kind, parameters } = operation;
  // A single machine's first argument could pass as the key of an entity.
  const isSameKind = takesEntityKey(caller.operation) === takesEntityKey(operation);
  if (!isSameKind || findCallDifferences(caller, node).length > findArgumentDifferences(caller, node).length)
    return () => undefined;
  // The node would drop a new optional property. Only readers can do without it.
  const needsAllProperties =
    (kind === 'cmd' || kind === 'sub') && findArgumentDifferences(node, caller).length === 0;
  return (given) => {
    try {
      const args = [...checkArguments(caller.operation, caller.types, given, '')];
      while (args.length > parameters.length && args.at(-1) === undefined && !operation.rest) args.pop();
      const declared = checkArguments(operation, types, args, '');
      return needsAllProperties && declared !== args ? undefined : declared;
    } catch {
      return undefined;
    }
  };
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
