/**
 * # Proved methods
 *
 * The generator proves what a method does (see `MethodProof`), and the method then runs without some guards:
 *
 * | proof                  | omitted                                               | see                |
 * | ---------------------- | ----------------------------------------------------- | ------------------ |
 * | of a query             | all views, unless it is live or a change is pending   | `read-instance.ts` |
 * | of a command           | the search for fields that are hidden or accessors    | `undo-log.ts`      |
 * | `onlyStoresArguments`  | the inspection and the copy of a stored argument      | `intake.ts`        |
 * | `scans`                | the proxies of the elements that such a callback sees | `scans.ts`         |
 *
 * A proof changes no result, error, stored value or digest. So no log depends on it, and a node may ignore it.
 */
import { stableHash } from '../../base/index.js';
import type { MethodProof } from '../../protocol/index.js';
import { isEvent } from '../api/event.js';
import { StateMachine } from '../api/machine.js';

interface ClassProofs {
  readonly byMethod: Map<string, MethodProof>;
  /** Whether the proofs have been compared with an instance. */
  isChecked: boolean;
}

const byPrototype = new WeakMap<object, ClassProofs>();

export function setProofs(type: Function, proofs: Iterable<readonly [string, MethodProof]>): void {
  byPrototype.set(type.prototype as object, { byMethod: new Map(proofs), isChecked: false });
}

/** Returns the proof of a method, unless a decorator, a mixin or the constructor has replaced a member that it uses. */
export function findProof(instance: StateMachine, method: string): MethodProof | undefined {
  const proofs = byPrototype.get(Object.getPrototypeOf(instance) as object);
  if (proofs && !proofs.isChecked) {
    for (const [name, { members }] of proofs.byMethod)
      if (Object.entries(members).some(([member, hash]) => hashMember(instance, member) !== hash))
        proofs.byMethod.delete(name);
    proofs.isChecked = true;
  }
  return proofs?.byMethod.get(method);
}

/** Returns the value that `MethodProof.members` must have for a member. */
function hashMember(instance: StateMachine, name: string): number {
  let owner: object | null = instance;
  while (owner && !Object.hasOwn(owner, name)) owner = Reflect.getPrototypeOf(owner);
  if (!owner || owner === StateMachine.prototype) return 0;
  const { get, set, value } = Reflect.getOwnPropertyDescriptor(owner, name)!;
  const code: unknown = get ?? set ?? value;
  if (typeof code === 'function' && !isEvent(code)) return hashFunction(code);
  // An inherited value is not a field, and may contain functions.
  return owner === instance ? 0 : NaN;
}

export const hashFunction = (code: Function): number => stableHash(Function.prototype.toString.call(code));
