/** Describes a nested call for the check of its access, and for the memos of live queries. */
import { bytesToKey, keyToBytes, type Principal } from '../../base/index.js';
import type { IndexRange } from '../../protocol/index.js';
import type { ValueCodec } from '../api/machine.js';
import type { Part } from '../replica/live/memos.js';
import { getAudience } from '../replica/live/viewpoint.js';
import type { RegisteredMachine } from '../replica/machines/registration.js';
import type { BoundOperation } from '../replica/registry/operation.js';
import type { AccessRequest } from '../replica/registry/seams.js';

/** A call that its caller may make, with checked arguments. */
export interface Request {
  readonly action: 'call' | 'list' | 'count';
  readonly bound: BoundOperation;
  /** `undefined` for an index. */
  readonly key: string | undefined;
  /** Returns new objects each time. The first argument is the key, or the range of an index. */
  readonly readArguments: () => readonly unknown[];
}

/** A request of a live query, or its check. It outlasts the call, so it refers to no object of the user's code. */
export interface NestedPart extends Part, Omit<Request, 'readArguments'> {
  /** The encoded arguments, one character per byte. Empty if only the key matters. */
  readonly args: string;
  readonly isInRule: boolean;
}

export function toAccessRequest(
  { bound, key, readArguments }: Request,
  machine: RegisteredMachine,
): AccessRequest {
  const { operation, own } = bound;
  return key === undefined
    ? { machine, method: own, range: readArguments()[0] as IndexRange, nested: operation }
    : { machine, key, method: operation, nested: operation };
}

export function toPart(
  kind: Part['kind'],
  { action, bound, key }: Request,
  args: string,
  isInRule: boolean,
  caller: Principal | undefined,
): NestedPart {
  // The encoded arguments include the key.
  const address = args === '' ? `=${key}` : `:${args}`;
  const id = `${kind} ${getAudience(caller)} ${action} ${isInRule} ${bound.where}${address}`;
  return { id, kind, action, bound, key, args, isInRule };
}

/** Returns {@link NestedPart.args}. */
export function encodeArguments(codec: ValueCodec, { key, readArguments }: Request): string {
  const args = readArguments();
  return key !== undefined && args.length === 1 ? '' : bytesToKey(codec.encode(args));
}

/** Reverses {@link toPart}. */
export function toRequest(codec: ValueCodec, { action, args, bound, key }: NestedPart): Request {
  const readArguments = () => (args === '' ? [key] : (codec.decode(keyToBytes(args)) as unknown[]));
  return { action, bound, key, readArguments };
}
