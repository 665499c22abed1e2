/**
 * # The generators of a workflow
 *
 * A helper whose `yield*` is missing never runs its first line, so no statement in its body can report that. Instead,
 * each generator function that may have steps becomes a plain function, which passes its generator to the node:
 *
 * ```js
 * function* refund(id) { … }
 * function refund($$0) { return $$guard.track({ *"refund"(id) { … } }["refund"].apply(this, arguments)); }
 * ```
 *
 * The placeholder keeps the `length` of the function.
 */
import { ts } from 'ts-morph';
import type { Insertion } from './guards.js';

export interface Tracking {
  /** At equal positions, these follow the insertions of the guards. */
  readonly starts: readonly Insertion[];
  /** At equal positions, these precede the insertions of the guards. */
  readonly ends: readonly Insertion[];
  /** The positions of the asterisks to remove. */
  readonly omitted: readonly number[];
}

/** Only a method can use `super`. This prototype passes each use on to the outer method. */
const SUPER =
  '__proto__: new Proxy({}, { get: (_, key) => super[key], set: (_, key, value) => (super[key] = value, true) })';

/** Returns the edits for statements of JavaScript. The nodes need their parents. */
export function planTracking(statements: readonly ts.Node[]): Tracking {
  const tracking = { starts: [] as Insertion[], ends: [] as Insertion[], omitted: [] as number[] };
  for (const node of statements.flatMap(listDelegatingGenerators)) {
    const { asteriskToken, parameters } = node;
    const firstOptional = parameters.findIndex((each) => each.initializer ?? each.dotDotDotToken);
    const placeholders = Array.from(
      { length: firstOptional < 0 ? parameters.length : firstOptional },
      (_, at) => `$$${at}`,
    );
    const usesSuper = ts.isMethodDeclaration(node) && /\bsuper\b/.test(node.getText());
    // The name appears in stacks.
    const name = JSON.stringify(node.name?.getText() ?? '');
    const head = `(${placeholders.join(', ')}) { return $$guard.track({ ${usesSuper ? `${SUPER}, ` : ''}*${name}`;
    tracking.starts.push({ position: parameters.pos - 1, text: head });
    tracking.ends.push({ position: node.end, text: ` }[${name}].apply(this, arguments)); }` });
    tracking.omitted.push(asteriskToken!.getStart());
  }
  return tracking;
}

/** Returns the synchronous generator functions within a node that use `yield*`. Only these can run a step. */
function listDelegatingGenerators(root: ts.Node): readonly ts.FunctionLikeDeclaration[] {
  const found = new Set<ts.FunctionLikeDeclaration>();
  const visit = (node: ts.Node): void => {
    ts.forEachChild(node, visit);
    if (!ts.isYieldExpression(node) || !node.asteriskToken) return;
    const owner = ts.findAncestor(node, ts.isFunctionLike) as ts.FunctionLikeDeclaration | undefined;
    if (owner?.asteriskToken && !(ts.getCombinedModifierFlags(owner) & ts.ModifierFlags.Async))
      found.add(owner);
  };
  visit(root);
  return [...found];
}
