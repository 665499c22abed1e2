/**
 * # Positional arguments
 *
 * Caller and node both know the types of an operation's arguments, so the bytes need not repeat them: 0xC1
 * (no MessagePack value starts with it), the hash of the arguments' types (`argumentsHash`), and the values
 * one after the other. Reading also validates: whatever can be read has the declared type. Arguments that do
 * not fit the encoder are sent as MessagePack instead. Methods receive the same values either way, except
 * that the properties of decoded objects are sorted by name, required ones first.
 *
 * | Value | Bytes |
 * |---|---|
 * | a whole number n | 0 to 0xF7: one byte; else 0xF8, 0xF9 or 0xFA and 2, 4 or 6 bytes, big-endian |
 * | `number`, `Date` | 2n, or -2n - 1 if negative, as a whole number up to 2^48; anything else 0xFB and eight bytes |
 * | `boolean` | 0 or 1 |
 * | `bigint` | the length, and as many bytes of two's complement |
 * | `string`, `Uint8Array` | the length in bytes, and the bytes |
 * | a literal, `null`, `undefined` | nothing |
 * | a union | the number of the first option that fits, in canonical order (`canonicalOptions`), and the value |
 * | an object | its properties in that order; an optional one after 0: absent, 1: present, 2: present and `undefined` |
 * | a tuple | its elements; if its length varies, first the number of elements beyond the required ones |
 * | an array, Map, Set, record, rest | the number of elements, and the elements; an empty encoding is padded to one byte |
 * | an optional argument or element | 0: `undefined`, or 1 and the value |
 *
 * Every value has exactly one encoding, except that the elements of a Set or Map keep the caller's order.
 * Depth, items and lengths have the limits of `base/data.ts`, and are checked before memory is
 * allocated.
 *
 * `compose.ts` builds an encoder or decoder from the types in a generated table when an operation is first
 * called, without `eval`; `write.ts` and `read.ts` are the parts. Tests compare them with
 * `reference-encoder.ts` and `reference-decoder.ts`.
 */
import { DecoraftError } from '../../base/index.js';
import { checkArguments } from '../check-arguments.js';
import type { NamedTypes, Operation, Schema } from '../schema.js';
import { listReachable } from '../schema-parts.js';
import { argumentsHash, argumentsSchema, argumentsText } from '../schema-text.js';
import { HEADER_BYTES, POSITIONAL_MARK, PositionalReader, PositionalWriter } from './buffers.js';
import { CodecComposer } from './compose.js';
import { type Read, readers, readOptional, readRest, readValue } from './read.js';
import { count, writeOptional, writeRest, writers } from './write.js';

type Parameters = Pick<Operation, 'parameters' | 'rest'>;

/**
 * Encodes the arguments of one operation; returns `undefined` if they do not fit its parameters.
 *
 * @param copy Creates the result from the encoder's own buffer. A wrapper must pass it on: it adds the
 *   contract hash.
 */
export type ArgumentsEncoder = (
  args: readonly unknown[],
  copy?: (bytes: Uint8Array) => Uint8Array,
) => Uint8Array | undefined;

/** Decodes what the encoder of the same operation wrote. */
type ArgumentsDecoder = (from: PositionalReader) => readonly unknown[];

/**
 * Reused by every encoder; taken while one is at work, because a getter of an argument may make another call.
 */
let idleWriter: PositionalWriter | undefined;
/** A writer that has grown beyond this size is dropped. */
const MAX_KEPT_BYTES = 1_048_576;

/** Returns `undefined` for operations whose arguments are always sent as MessagePack. */
export function createArgumentsEncoder(
  operation: Parameters,
  types: NamedTypes,
): ArgumentsEncoder | undefined {
  if (!usesPositionalEncoding(operation, types)) return undefined;
  const { parameters, rest } = operation;
  const hash = argumentsHash(operation, types);
  const composer = new CodecComposer(writers, types);
  const writes = parameters.map(({ optional, schema }) =>
    optional ? writeOptional(composer.get(schema)) : composer.get(schema),
  );
  const writeOther = rest && composer.get(rest.schema);
  const write = (to: PositionalWriter, args: readonly unknown[]): boolean => {
    if (!count(to, args.length)) return false;
    for (let at = 0; at < writes.length; at++) if (!writes[at]!(to, args[at])) return false;
    return !writeOther || writeRest(to, args.slice(writes.length), writeOther);
  };
  return (args, copy = (bytes) => bytes.slice()) => {
    if (rest ? args.length < writes.length : args.length !== writes.length) return undefined;
    const to = idleWriter ?? new PositionalWriter();
    idleWriter = undefined;
    to.begin(hash);
    const encoded = write(to, args) ? copy(to.bytes.subarray(0, to.at)) : undefined;
    if (to.bytes.length <= MAX_KEPT_BYTES) idleWriter = to;
    return encoded;
  };
}

function createArgumentsDecoder({ parameters, rest }: Parameters, types: NamedTypes): ArgumentsDecoder {
  const composer = new CodecComposer(readers, types);
  const reads = parameters.map(({ optional, schema }): Read =>
    optional ? readOptional(composer.get(schema)) : composer.get(schema),
  );
  const readOther = rest && composer.get(rest.schema);
  return (from) => {
    from.count(reads.length);
    const args = reads.map((read) => readValue(from, read));
    if (readOther) for (const value of readRest(from, readOther)) args.push(value);
    from.finish();
    return args;
  };
}

/** The time to compose a codec grows with the square of the size of its types. */
const MAX_TEXT_LENGTH = 8_192;

/**
 * Whether arguments are encoded by position. MessagePack is used without parameters, where nothing can be
 * saved; for huge types; and for the types that the table above lacks.
 */
export function usesPositionalEncoding(operation: Parameters, types: NamedTypes): boolean {
  const all = listReachable([argumentsSchema(operation)], types);
  return (
    all.length > 1 && all.every(hasEncoding) && argumentsText(operation, types).length <= MAX_TEXT_LENGTH
  );
}

function hasEncoding(schema: Schema): boolean {
  return !(
    schema.kind === 'unknown' ||
    schema.kind === 'template' ||
    schema.kind === 'secret' ||
    'indexes' in schema ||
    'trailing' in schema
  );
}

/** An operation of a machine or a method of a service, on the node that is called. */
export interface CallTarget<Called = Parameters & { readonly name: string }> {
  readonly operation: Called;
  readonly types: NamedTypes;
  /** For errors: `users.set`. */
  readonly where: string;
}

export interface ReadArgumentsOptions {
  /** Decodes MessagePack. */
  readonly decode: (bytes: Uint8Array) => unknown;
  /** Whether the caller discards the arguments, so that byte arrays need no copy. */
  readonly isCheckOnly?: boolean;
  /**
   * For logged calls, which must run alike on all builds. The leader has dropped undeclared properties
   * before.
   */
  readonly keepsUndeclared?: boolean;
}

/**
 * Decodes and validates the arguments of a call, encoded by position or as MessagePack.
 *
 * @param start The offset of the arguments in `bytes`.
 * @throws DecoraftError `InvalidArgument` that names the argument or the offset; `SchemaMismatch` if the
 *   caller encoded arguments of other types. Errors of `decode` are passed on.
 */
export function readArguments(
  { operation, types, where }: CallTarget,
  bytes: Uint8Array,
  { decode, isCheckOnly = false, keepsUndeclared }: ReadArgumentsOptions,
  start = 0,
): readonly unknown[] {
  if (bytes[start] !== POSITIONAL_MARK || bytes.length < start + HEADER_BYTES) {
    const args = decode(bytes.subarray(start));
    const declared = checkArguments(operation, types, args, where);
    return keepsUndeclared ? (args as readonly unknown[]) : declared;
  }
  // Reading the four bytes through a DataView would take as long as decoding short arguments.
  const hash =
    ((bytes[start + 1]! << 24) | (bytes[start + 2]! << 16) | (bytes[start + 3]! << 8) | bytes[start + 4]!) >>>
    0;
  const shape = getPositionalShape(operation, types);
  if (shape?.hash !== hash) {
    throw new DecoraftError(
      'SchemaMismatch',
      `${where}: the caller encoded arguments of other types; regenerate its client`,
    );
  }
  return shape.decode(new PositionalReader(bytes, start, where, isCheckOnly));
}

interface PositionalShape {
  readonly hash: number;
  readonly decode: ArgumentsDecoder;
}

/** `null` for operations whose arguments are always sent as MessagePack. */
const shapes = new WeakMap<Parameters, PositionalShape | null>();

function getPositionalShape(operation: Parameters, types: NamedTypes): PositionalShape | null {
  const known = shapes.get(operation);
  if (known !== undefined) return known;
  const shape = usesPositionalEncoding(operation, types)
    ? { hash: argumentsHash(operation, types), decode: createArgumentsDecoder(operation, types) }
    : null;
  shapes.set(operation, shape);
  return shape;
}
