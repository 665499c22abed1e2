/**
 * A *scan* is a callback such as `(card) => card.id === id`, which only reads named properties of its element, and
 * changes nothing. A command passes it the stored elements, and not their proxies: see Decoraft's `fields/scans.ts`.
 */
import { stableHash } from 'decoraft/internal/base';
import { ts } from 'ts-morph';
import { listOwnNodes } from '../modules/syntax.js';
import { isReference } from '../modules/top-level.js';
import type { Facts } from './facts.js';

/** Returns the value of `MethodProof.scans`. */
export function listScans(facts: Facts): ReadonlyMap<number, readonly string[]> {
  const changes = [...facts.changed, ...facts.effects, ...facts.ownCalls];
  const withChanges = new Set(changes.map((node) => ts.findAncestor(node.parent, ts.isFunctionLike)));
  const scans = new Map<number, readonly string[]>();
  // A node finds a scan by its text, whose names may have other meanings in another place.
  for (const [text, callbacks] of Map.groupBy(facts.visitors, (callback) => callback.getText())) {
    const reads = callbacks.some((callback) => withChanges.has(callback)) ? [] : listReads(callbacks[0]!);
    if (reads.length > 0 && reads.every((name) => name !== undefined))
      scans.set(stableHash(text), [...new Set(reads)]);
  }
  return scans;
}

/** Returns the name of a property for each use of the element; `undefined` for a use that reads none. */
function listReads(callback: ts.ArrowFunction): readonly (string | undefined)[] {
  const [element] = callback.parameters;
  const nodes = listOwnNodes(callback);
  // A nested function could keep the element.
  if (!element || element.dotDotDotToken || nodes.some(ts.isFunctionLike)) return [undefined];
  const { name } = element;
  if (ts.isObjectBindingPattern(name))
    return name.elements.map(({ dotDotDotToken, name: variable, propertyName = variable }) =>
      !dotDotDotToken && ts.isIdentifier(propertyName) ? propertyName.text : undefined,
    );
  if (!ts.isIdentifier(name)) return [undefined];
  return nodes
    .filter((node) => ts.isIdentifier(node) && node.text === name.text && isReference(node))
    .map(({ parent }) => (ts.isPropertyAccessExpression(parent) ? parent.name.text : undefined));
}
