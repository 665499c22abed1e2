import { ts } from 'ts-morph';
import { MUTATING_METHODS } from '../purity/built-in-methods.js';
import { findAssignment } from '../purity/syntax.js';
import type { Closure } from './graph.js';
import { unwrap } from './syntax.js';

/** The functions of `Object` and `Reflect` that change an argument. `*` is a method with a computed name. */
const MUTATING_FUNCTIONS = new Set(['*', 'assign', 'defineProperties', 'defineProperty', 'deleteProperty']);

const isMutating = (name: string): boolean => MUTATING_METHODS.test(name) || MUTATING_FUNCTIONS.has(name);

/**
 * Whether some code may change an object in place. A missed change would leave an index outdated. So a change of any
 * object counts, and so does all code without sources. `MutationFinder` is more precise, but may miss a change.
 */
export function mayChangeObjects({ nodes, units }: Closure): boolean {
  return (
    units.some(({ modules, names }) => modules.length > 0 || [...names].some(isMutating)) ||
    [...nodes].some(assignsProperty)
  );
}

function assignsProperty(node: ts.Node): boolean {
  const target = unwrap(node);
  const isProperty = ts.isPropertyAccessExpression(target) || ts.isElementAccessExpression(target);
  return (
    (isProperty && findAssignment(node) !== undefined) || ts.forEachChild(node, assignsProperty) === true
  );
}
