/**
 * # Proofs of methods
 *
 * A node guards the state against all that JavaScript could do. This folder proves what a method does, so that the node
 * can omit the guards that it does not need. A proof changes no result and no digest. `MethodProof` is its format, and
 * Decoraft's `fields/proofs.ts` checks the part that only the loaded class shows.
 *
 * The proof reads the compiled modules, so no type or cast can mislead it. It covers one concrete class, because a
 * subclass may override any method.
 *
 * - `read-method.ts` checks a method against `allowed.ts`, and collects its `facts.ts`.
 * - `released-code.ts` and `class-members.ts` find the functions that it calls.
 * - `values.ts` finds the objects that it has created, and `scans.ts` the callbacks that need no proxies.
 * - This file draws the conclusions.
 *
 * Not proved: the code of libraries, `super`, and functions that are passed as parameters. A command still reaches
 * stored objects through proxies in `for` loops, because the trace of their reads would need other compiled code.
 */
import type { MethodProof } from 'decoraft/internal/protocol';
import { ts } from 'ts-morph';
import type { CompiledProgram } from '../modules/program.js';
import { IMPLICIT_NAMES } from './allowed.js';
import { ClassMembers } from './class-members.js';
import { type Facts, Obstacle } from './facts.js';
import { readMethod } from './read-method.js';
import { ReleasedCode, unwrap } from './released-code.js';
import { listScans } from './scans.js';
import { isNewValue, isThis } from './values.js';

export interface ProvedMethod {
  readonly name: string;
  readonly kind: 'cmd' | 'qry';
  /** If set, a node need not look for objects among the arguments. A wrong value only costs time. */
  readonly takesOnlyPrimitives?: boolean;
}

export interface ClassProofs {
  /** By the names of the methods. */
  readonly proofs: Readonly<Record<string, MethodProof>>;
  /** For each other method, a sentence such as `src/note.machine.ts:7 passes a method on`. */
  readonly obstacles: ReadonlyMap<string, string>;
}

/** @param methods For each class of the program, its commands and queries. */
export function proveClasses(
  { classes, modules }: Pick<CompiledProgram, 'classes' | 'modules'>,
  methods: readonly (readonly ProvedMethod[])[],
): readonly ClassProofs[] {
  const code = new ReleasedCode(modules);
  return classes.map(([module, variable], at) => {
    const members = new ClassMembers(code, module, variable);
    const proofs = new Map<string, MethodProof>();
    const obstacles = new Map<string, string>();
    for (const declared of methods[at]!) {
      const { name } = declared;
      const method = members.find(name);
      try {
        if (method) proofs.set(name, prove(code, readMethod(code, members, method), declared));
        else obstacles.set(name, `${module} takes the method from a mixin or a library`);
      } catch (thrown) {
        if (!(thrown instanceof Obstacle)) throw thrown;
        obstacles.set(name, `${code.findLine(thrown.node)} ${thrown.message}`);
      }
    }
    return { proofs: Object.fromEntries(proofs), obstacles };
  });
}

/** @throws {@link Obstacle} For a query that may write. */
function prove(code: ReleasedCode, facts: Facts, { kind, takesOnlyPrimitives }: ProvedMethod): MethodProof {
  const constants = [...facts.constants.values()];
  const proof = { members: Object.fromEntries(facts.members), ...(constants.length > 0 && { constants }) };
  const changed = facts.changed.filter((node) => !isNewValue(code, facts, node));
  const disguise = findDisguisedFunction(code, facts);
  if (kind === 'qry') {
    const [write] = [...facts.effects, ...changed];
    if (write) throw new Obstacle(write, 'changes an object that may be stored');
    if (disguise) throw new Obstacle(disguise, 'assigns a property that may be a function');
    return proof;
  }
  if (disguise) return proof;
  const scans = listScans(facts);
  const changesOnlyFields = changed.every((node) => isUnassignedField(facts, node));
  return {
    ...proof,
    ...(changesOnlyFields && !takesOnlyPrimitives && { onlyStoresArguments: true }),
    ...(scans.size > 0 && { scans: Object.fromEntries(scans) }),
  };
}

/**
 * After `const other = { get: list.push }`, the call `other.get(…)` no longer does what its name says. Returns an
 * assignment that could have this effect.
 */
function findDisguisedFunction(code: ReleasedCode, facts: Facts): ts.Node | undefined {
  if (!facts.mayHoldFunction) return undefined;
  // A page has a property `next`. Only `flatMap`, or a change of an iterator, can lead to its call.
  const mayIterate = facts.changed.length > 0 || facts.calledNames.has('flatMap');
  const isCalled = (name: string | undefined): boolean =>
    name === undefined ||
    facts.calledNames.has(name) ||
    (IMPLICIT_NAMES.has(name) && (name !== 'next' || mayIterate));
  return facts.assignedProperties.find(({ name, value }) => isCalled(name) && !isNewValue(code, facts, value))
    ?.node;
}

/** Whether an expression is a field that the method does not assign. Such a field cannot hold an argument. */
function isUnassignedField({ assignedFields, members }: Facts, expression: ts.Node): boolean {
  const node = unwrap(expression);
  if (!ts.isPropertyAccessExpression(node) || !isThis(node.expression)) return false;
  return members.get(node.name.text) === 0 && !assignedFields.has(node.name.text);
}
