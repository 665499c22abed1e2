/**
 * Decides, from the first evaluation, which statements set each variable up.
 *
 * A needless statement in a set-up only costs time, so in doubt a statement belongs to it. A missing one would give a
 * value that differs from plain JavaScript, though in the same way on all replicas.
 */
import { type Contents, isMachineClass, isPrimitive, isSchema } from './contents.js';
import type { FirstEvaluation, Trace } from './first-evaluation.js';
import type { Statement, Variable } from './variables.js';

/** A variable at the end of the first evaluation. */
export interface Loaded {
  readonly variable: Variable;
  readonly value: unknown;
  readonly contents: Contents;
  /** The statements that have declared, assigned or visibly changed it. */
  readonly origins: readonly Trace[];
  /** The variables from whose objects these may have made the value. */
  readonly sources: readonly Variable[];
  /** Its own origins, and those of its sources. */
  readonly ancestors: readonly Trace[];
  readonly libraries: readonly Statement[];
}

/** Sets `setup` of all variables, and returns them in the order in which they have received their values. */
export function assignSetups(evaluation: FirstEvaluation): readonly Loaded[] {
  const { traces, values } = evaluation;
  const all = Array.from(values.keys(), (variable) => describe(variable, evaluation));
  const schemas = new Set(
    all.filter(({ contents }) => contents.parts.some(isSchema)).map(({ variable }) => variable),
  );
  // Making or using a schema changes nothing in its library. Otherwise a call would need all schemas to use one.
  const libraryTraces = traces.filter(
    ({ assigned, hasEffects, reached }) =>
      hasEffects || ![...assigned, ...reached].some((each) => schemas.has(each)),
  );
  for (const loaded of all)
    loaded.variable.setup = findSetup(loaded, loaded.libraries.length > 0 ? libraryTraces : traces);
  return all;
}

function describe(variable: Variable, evaluation: FirstEvaluation): Loaded {
  const origins = evaluation.listOrigins(variable);
  const reached = new Set(origins.flatMap((trace) => [...trace.reached]));
  const sources = [...reached].filter((source) => !isPrimitive(evaluation.values.get(source)));
  const ancestors = [
    ...new Set([...origins, ...sources.flatMap((source) => evaluation.listOrigins(source))]),
  ];
  return {
    variable,
    value: evaluation.values.get(variable),
    contents: evaluation.readContents(variable),
    origins,
    sources,
    ancestors,
    libraries: ancestors.map(({ statement }) => statement).filter(({ kind }) => kind === 'library'),
  };
}

/** Returns the statements that may have changed a variable, and those that have read it before its last change. */
function findSetup(
  { contents, origins, value, variable }: Loaded,
  candidates: readonly Trace[],
): readonly Statement[] {
  const readers = candidates.filter(({ reached }) => reached.has(variable)).map(({ statement }) => statement);
  const writers = origins.map(({ statement }) => statement);
  const mayHideState = contents.hasCode && !isMachineClass(value) && writers.some(({ hasCalls }) => hasCalls);
  if (mayHideState) writers.push(...readers.filter(({ hasCalls }) => hasCalls));
  const lastChange = Math.max(...writers.map(({ position }) => position));
  return [...new Set([...writers, ...readers.filter(({ position }) => position < lastChange)])];
}
