/**
 * Decides, from the first evaluation, which statements set each variable up, and which values calls may share.
 *
 * A needless statement in a set-up only costs time. A missing one gives a value that differs from plain JavaScript,
 * but in the same way on all replicas. Only a shared value that changes could make them differ, so those are frozen.
 */
import {
  type Contents,
  freezeContents,
  isContainer,
  isFrozen,
  isMachineClass,
  isPrimitive,
} from './contents.js';
import type { FirstEvaluation, Trace } from './first-evaluation.js';
import type { Lifetime, Statement, Variable } from './variables.js';

/** Data with more keys and values is frozen and shared. Building this much takes about 10 µs. */
const MAX_REBUILT_PARTS = 2_000;

/** A variable at the end of the first evaluation. */
interface Loaded {
  readonly variable: Variable;
  readonly value: unknown;
  readonly contents: Contents;
  /** The statements that have declared or assigned it. */
  readonly origins: readonly Trace[];
  /** These, and the origins of all from which they have made the value. */
  readonly ancestors: readonly Trace[];
  readonly libraries: readonly Statement[];
}

/** Sets `setup` and `lifetime` of all variables. @throws TypeError For a constant that should be secret. */
export function assignLifetimes(evaluation: FirstEvaluation): void {
  const all = Array.from(evaluation.values.keys(), (variable) => describe(variable, evaluation));
  const configuring = new Set(evaluation.traces.filter((trace) => mayConfigure(trace, evaluation)));
  const setupCounts = new Map<Statement, number>();
  for (const loaded of all) {
    loaded.variable.setup = findSetup(loaded, evaluation.traces, configuring);
    for (const each of loaded.variable.setup) setupCounts.set(each, (setupCounts.get(each) ?? 0) + 1);
  }
  // A statement that runs again for another variable would write to the frozen value, or create a second one.
  const isIndependent = ({ variable }: Loaded): boolean =>
    variable.declaration !== undefined && variable.setup.every((each) => setupCounts.get(each) === 1);
  // These come first, because small constants may be parts of them.
  for (const loaded of all) if (isIndependent(loaded) && isTable(loaded)) freezeContents(loaded.contents);
  for (const loaded of all) {
    const { contents, value, variable } = loaded;
    if (isIndependent(loaded) && (isStateless(variable) || isFrozenData(loaded))) {
      freezeContents(contents);
      variable.makeConstant(value);
    } else if (isMachineClass(value) || isPrimitiveConstant(loaded)) variable.makeConstant(value);
    else variable.lifetime = chooseLifetime(loaded);
  }
}

function describe(variable: Variable, evaluation: FirstEvaluation): Loaded {
  const origins = evaluation.listOrigins(variable);
  const sources = origins
    .flatMap(({ reached }) => [...reached])
    .filter((source) => !isPrimitive(evaluation.values.get(source)));
  const ancestors = [
    ...new Set([...origins, ...sources.flatMap((source) => evaluation.listOrigins(source))]),
  ];
  return {
    variable,
    value: evaluation.values.get(variable),
    contents: evaluation.readContents(variable),
    origins,
    ancestors,
    libraries: ancestors.map(({ statement }) => statement).filter(({ kind }) => kind === 'library'),
  };
}

/**
 * Whether a statement may have changed a setting of the libraries that it has used. `z.object({})` runs for its
 * result. `setUp()` and `Decimal.set({})` return nothing new, so they run for their effects.
 */
function mayConfigure(
  { assigned, hasEffects, reached, statement }: Trace,
  { values }: FirstEvaluation,
): boolean {
  const inputs = [...reached].filter((variable) => !assigned.has(variable)).map((each) => values.get(each));
  // A compiler turns each decorator into such a statement.
  if (statement.kind === 'effect') return !inputs.some(isMachineClass);
  if (statement.kind !== 'computed') return statement.kind === 'member' && hasEffects;
  const exported = [...reached]
    .filter(({ declaration }) => declaration?.kind === 'library')
    .flatMap((library) => Object.values(values.get(library) as Record<string, () => unknown>))
    .map((read) => read());
  const isNew = (value: unknown): boolean => !isPrimitive(value) && ![...inputs, ...exported].includes(value);
  return hasEffects || !Array.from(assigned, (variable) => values.get(variable)).some(isNew);
}

/** Returns the statements that may have changed a variable, and those that have read it before its last change. */
function findSetup(
  { contents, libraries, origins, value, variable }: Loaded,
  traces: readonly Trace[],
  configuring: ReadonlySet<Trace>,
): readonly Statement[] {
  const mayHideState = contents.hasCode && !isMachineClass(value) && origins.some(hasCalls);
  const mayChange = (trace: Trace): boolean =>
    trace.assigned.has(variable) ||
    trace.changed.has(variable) ||
    (mayHideState && (libraries.length > 0 ? configuring.has(trace) : hasCalls(trace)));
  const users = traces.filter(({ assigned, reached }) => assigned.has(variable) || reached.has(variable));
  return users.slice(0, users.findLastIndex(mayChange) + 1).map(({ statement }) => statement);
}

const hasCalls = ({ statement }: Trace): boolean => !['function', 'enum', 'literal'].includes(statement.kind);

/** Whether a value is data that would take long to build for each call. */
function isTable({ contents, libraries, variable }: Loaded): boolean {
  const isLarge = contents.parts.length > MAX_REBUILT_PARTS || variable.declaration?.kind === 'enum';
  return isLarge && contents.isFreezable && libraries.length === 0;
}

function isFrozenData({ contents: { isFreezable, objects }, libraries }: Loaded): boolean {
  return isFreezable && libraries.length === 0 && objects.length > 0 && objects.every(isFrozen);
}

/** Whether a variable is a function or class without added properties, and with such a base class. */
function isStateless(variable: Variable): boolean {
  const { declaration, setup } = variable;
  if (declaration?.kind !== 'function' || setup.length > 1) return false;
  return [...declaration.used].every((other) => other === variable || other.lifetime === 'constant');
}

function isPrimitiveConstant({ origins, value, variable }: Loaded): boolean {
  if (!variable.declaration || !isPrimitive(value)) return false;
  if (value === undefined || !origins.some(({ hasDrawnSecret }) => hasDrawnSecret)) return true;
  throw new TypeError(
    `crypto has no random values while a module loads, but ${variable.name} needs one; create the value in a command`,
  );
}

function chooseLifetime({ ancestors, contents, libraries, origins, value }: Loaded): Lifetime {
  if (origins.some(({ statement }) => statement.isKept)) return 'kept';
  const isOfLibrary = origins.some(({ statement }) => statement.kind === 'library');
  if (!isOfLibrary && (libraries.length === 0 || !contents.hasCode)) return 'call';
  // The comment covers the objects of the library, and not own data that contains some.
  if (libraries.every(({ isKept }) => isKept) && !isContainer(value)) return 'kept';
  return ancestors.some(({ hasDrawnSecret }) => hasDrawnSecret) ? 'call' : 'input';
}
