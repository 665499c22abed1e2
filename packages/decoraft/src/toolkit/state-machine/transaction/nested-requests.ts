/** Describes a nested call for the check of its access, and for the memos of live queries. */
import { bytesToKey, keyToBytes, type Principal } from '../../base/index.js';
import type { IndexRange } from '../../protocol/index.js';
import type { ValueCodec } from '../api/machine.js';
import type { Part } from '../live/memos.js';
import { getAudience } from '../live/viewpoint.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { BoundOperation } from '../instances/operation.js';
import type { AccessRequest } from '../seams/seams.js';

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
  const scope = findScope(bound, [kind, getAudience(caller), action, isInRule, args === '']);
  // The encoded arguments include the key.
  return { scope, id: args === '' ? (key ?? '') : args, kind, action, bound, key, args, isInRule };
}

type Traits = readonly unknown[];

/** An operation has few scopes, usually one or two. V8 remembers the hash of a text that is used again. */
const scopes = new WeakMap<BoundOperation, { readonly traits: Traits; readonly scope: string }[]>();

function findScope(bound: BoundOperation, traits: Traits): string {
  const all = scopes.get(bound) ?? [];
  const known = all.find((each) => each.traits.every((trait, at) => trait === traits[at]));
  if (known) return known.scope;
  const scope = [...traits, bound.where].join(' ');
  scopes.set(bound, [...all, { traits, scope }]);
  return scope;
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
