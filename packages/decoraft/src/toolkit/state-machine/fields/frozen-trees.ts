/** Copies the decoded value of a row, several times as fast as the decoder. Its objects and arrays are frozen. */
import { isDense } from './before-images.js';
import { isReference, type Properties } from './object-graph.js';

/** A deeper value is decoded each time, so that a copy needs little stack. */
const MAX_DEPTH = 8;

/**
 * - `constant`: nothing in the value can change.
 * - `copyable`: it has dates or bytes, which cannot be frozen.
 * - `other`: it has a Map, a shared object, or anything else that only the decoder restores.
 */
export type TreeKind = 'constant' | 'copyable' | 'other';

/** @param value The result of `decodeState`. */
export function getTreeKind(value: unknown, seen = new Set<object>(), depth = 0): TreeKind {
  if (!isReference(value)) return 'constant';
  if (seen.has(value) || depth > MAX_DEPTH) return 'other';
  seen.add(value);
  const prototype = Reflect.getPrototypeOf(value);
  if (prototype === Date.prototype || prototype === Uint8Array.prototype) return 'copyable';
  const isRegular = Array.isArray(value)
    ? prototype === Array.prototype && isDense(value)
    : prototype === Object.prototype;
  if (!isRegular || !Object.isFrozen(value) || Object.hasOwn(value, '__proto__')) return 'other';
  let kind: TreeKind = 'constant';
  for (const part of Object.values(value)) {
    const own = getTreeKind(part, seen, depth + 1);
    if (own === 'other') return own;
    if (own === 'copyable') kind = own;
  }
  return kind;
}

/**
 * Returns an equal value that shares no object with the original, whose kind must not be `other`.
 *
 * @param mutables Receives the new dates and bytes.
 */
export function copyTree(tree: unknown, mutables?: object[]): unknown {
  if (!isReference(tree)) return tree;
  if (Array.isArray(tree)) return Object.freeze(tree.map((item) => copyTree(item, mutables)));
  if (tree instanceof Date || tree instanceof Uint8Array) {
    const content = tree instanceof Date ? new Date(tree.getTime()) : tree.slice();
    mutables?.push(content);
    return content;
  }
  const copy = { ...tree } as Properties;
  for (const key in copy) if (isReference(copy[key])) copy[key] = copyTree(copy[key], mutables);
  return Object.freeze(copy);
}
