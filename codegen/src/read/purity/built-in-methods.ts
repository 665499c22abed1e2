/** Decides whether a method that the user has not written may change its receiver. */
import type { ts } from 'ts-morph';
import type { Symbols } from './symbols.js';
import { isInNamespace } from './syntax.js';

/** The methods of built-in types that only read. Every other one counts as a write, so a new one is never missed. */
const READING_METHODS: ReadonlySet<string> = new Set(
  [
    'hasOwnProperty isPrototypeOf propertyIsEnumerable valueOf toString toLocaleString toJSON',
    'at concat entries every filter find findIndex findLast findLastIndex flat flatMap forEach includes indexOf join',
    'keys lastIndexOf map reduce reduceRight slice some toReversed toSorted toSpliced values with',
    'get has difference intersection isDisjointFrom isSubsetOf isSupersetOf symmetricDifference union',
    'subarray toBase64 toHex compare copy equals',
    'toDateString toGMTString toISOString toLocaleDateString toLocaleTimeString toTemporalInstant toTimeString toUTCString',
    // `exec` and `test` may move `lastIndex`, and `decode` may keep half a character, but no author means that to last.
    'exec test encode encodeInto decode export',
  ].flatMap((names) => names.split(' ')),
);

/** The getters of `Date`, `DataView` and `URLSearchParams`, and the readers of `Buffer`. */
const READING_PREFIXES = /^(?:get(?!OrInsert)|read(?=U?[Ii]nt|Big|Float|Double))[A-Z]/;

/** No method changes a value of these types, or of a type in these namespaces. */
const CONSTANT_TYPES =
  /^(?:String|Number|BigInt|Boolean|Symbol|(?:Callable|Newable)?Function|Math|JSON|Console|\w+Constructor)$/;
const CONSTANT_NAMESPACES = ['Intl', 'Temporal'];

/** Each method of these types advances the iterator, also `map` and `find`. */
const ITERATOR_TYPES = /Iterator|Generator/;

/** For the types of packages, and for `any`, only the name tells: hardly any pure method has one of these. */
export const MUTATING_METHODS =
  /^(?:set|add|delete|clear|push|pop|shift|unshift|splice|sort|reverse|fill|copyWithin|next|append|set[A-Z]\w*|getOrInsert\w*|write(?:U?[Ii]nt|Big|Float|Double)\w*)$/;

/** @param owner The built-in type that declares the method, such as `Map`. */
export function isWritingMethod(owner: string, name: string): boolean {
  if (CONSTANT_TYPES.test(owner)) return false;
  return ITERATOR_TYPES.test(owner) || !(READING_METHODS.has(name) || READING_PREFIXES.test(name));
}

/** @param method `undefined` if the compiler cannot resolve the name. */
export function mayChangeReceiver(name: string, method: ts.Symbol | undefined, symbols: Symbols): boolean {
  const [declaration] = method?.declarations ?? [];
  if (declaration && CONSTANT_NAMESPACES.some((each) => isInNamespace(declaration, each))) return false;
  const owner = method && symbols.findOwner(method);
  return owner === undefined ? MUTATING_METHODS.test(name) : isWritingMethod(owner, name);
}
