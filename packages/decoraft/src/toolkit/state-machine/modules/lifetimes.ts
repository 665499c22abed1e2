/** Decides which values the calls may share. A shared value that changed would make replicas differ, so it is frozen. */
import { freezeAll, freezeShallowly, isData, isMachineClass, isPrimitive, readContents } from './contents.js';
import type { FirstEvaluation } from './first-evaluation.js';
import { findGroups, type Group } from './groups.js';
import type { Lifetime, Statement, Variable } from './variables.js';

/** Data with more keys and values is frozen and shared. Building this much takes about 10 µs. */
const MAX_REBUILT_PARTS = 2_000;

const isConstant = ({ lifetime }: Variable): boolean => lifetime === 'constant';
const isKept = ({ lifetime }: Variable): boolean => lifetime === 'kept';
const isLibrary = ({ declaration }: Variable): boolean => declaration?.kind === 'library';
const usesKept = ({ used }: Statement): boolean => [...used].some(isKept);

/** Sets the lifetime and the set-up of all variables. @throws TypeError For a kept value that may hide a time. */
export function assignLifetimes(evaluation: FirstEvaluation): void {
  const { statements, values } = evaluation;
  for (const [variable, value] of values) if (isMachineClass(value)) variable.makeConstant(value);
  // A statement ends after those whose values it uses.
  for (const declaration of new Set(Array.from(values.keys(), (variable) => variable.declaration)))
    if (declaration) shareConstants(declaration, evaluation);
  for (const { assigned } of statements.filter((statement) => statement.isKept))
    for (const variable of assigned) if (!isConstant(variable)) variable.lifetime = 'kept';
  const repeated = statements.filter((statement) => !statement.isKept);
  const groups = findGroups(repeated, (variable) => variable.lifetime === 'call');
  // Each choice depends on the values that the user keeps, and not on other choices.
  const lifetimes = groups.map((group) => chooseLifetime(group, evaluation));
  for (const [at, group] of groups.entries()) {
    if (lifetimes[at] === 'call' && shareTable(group, evaluation)) continue;
    for (const variable of group.variables) {
      variable.lifetime = lifetimes[at]!;
      variable.setup = group.statements;
    }
  }
  for (const [variable, value] of values) if (isKept(variable)) assertHidesNoTime(variable, value);
  for (const group of findGroups(statements, (variable) => !isConstant(variable)))
    for (const variable of group.variables) variable.lastingSetup = group.statements;
}

/** Shares the primitives of a declaration, and its functions, enums and frozen data if it never runs again. */
function shareConstants(declaration: Statement, evaluation: FirstEvaluation): void {
  const { declared, used } = declaration;
  const { values } = evaluation;
  for (const variable of declared) {
    const value = values.get(variable);
    // A symbol has an identity, like an object.
    if (!isPrimitive(value) || typeof value === 'symbol' || evaluation.isReassigned(variable)) continue;
    variable.makeConstant(value);
  }
  const others = [...used].filter((variable) => !isConstant(variable));
  const isShareable = (variable: Variable): boolean =>
    variable.declaration === declaration && evaluation.isStateless(variable);
  if (!others.every(isShareable)) return;
  for (const variable of others) {
    const value = values.get(variable);
    if (!isPrimitive(value)) freezeShallowly(value as object);
    variable.makeConstant(value);
  }
}

/** Freezes a group of plain data that would take long to build for each call. Returns whether it has done so. */
function shareTable({ variables }: Group, evaluation: FirstEvaluation): boolean {
  if (!variables.every((variable) => variable.declaration && !evaluation.isReassigned(variable)))
    return false;
  const values = variables.map((variable) => evaluation.values.get(variable));
  const contents = readContents(values);
  if (!contents.isFreezable || contents.parts.length <= MAX_REBUILT_PARTS) return false;
  freezeAll(contents.objects);
  variables.forEach((variable, at) => variable.makeConstant(values[at]));
  return true;
}

function chooseLifetime({ statements, variables }: Group, { values }: FirstEvaluation): Lifetime {
  // A call that ran `marked.use(plugin)` again would add the plugin to a kept library again.
  if (statements.some((statement) => statement.hasEffects && usesKept(statement))) return 'kept';
  if (!variables.some(isLibrary) && !statements.some(usesKept)) return 'call';
  // The comment covers the objects of the library, such as schemas, and not own data that contains some.
  const isMadeByKept = (variable: Variable): boolean => {
    const sources = [...(variable.declaration?.used ?? [])].filter((source) => !isConstant(source));
    return !isData(values.get(variable)) && sources.some((source) => source !== variable);
  };
  if (!variables.some(isLibrary) && variables.every(isMadeByKept)) return 'kept';
  // A shared value would keep the time or the seed of a probe.
  return statements.some(({ reads }) => reads.clock ?? reads.random) ? 'call' : 'input';
}

/** A function may hold the time of a probe in its closure, where no comparison finds it. */
function assertHidesNoTime(variable: Variable, value: unknown): void {
  const read = variable.declaration?.reads.clock;
  if (!read || !readContents([value]).parts.some((part) => typeof part === 'function')) return;
  const problem = `${variable.name} reads the clock while it loads, so it cannot stay loaded`;
  throw new TypeError(`${problem}; remove \`decoraft-keep-loaded\``, { cause: read });
}
