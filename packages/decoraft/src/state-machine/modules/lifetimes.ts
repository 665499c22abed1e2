/** Decides which values the calls may share. A shared value that changed would make replicas differ, so it is frozen. */
import {
  freezeCode,
  freezeContents,
  isContainer,
  isFrozen,
  isMachineClass,
  isPrimitive,
} from './contents.js';
import type { Trace } from './first-evaluation.js';
import type { Loaded } from './setups.js';
import type { Lifetime, Statement, Variable } from './variables.js';

/** Data with more keys and values is frozen and shared. Building this much takes about 10 µs. */
const MAX_REBUILT_PARTS = 2_000;

/** Sets `lifetime` of all variables. @throws TypeError For a constant that should be secret. */
export function assignLifetimes(all: readonly Loaded[], traces: readonly Trace[]): void {
  const independent = new Set(listIndependent(all));
  const data = new Set([...independent].filter(isOwnData));
  freezeTables(all, data);
  for (const loaded of all) {
    const { contents, value, variable } = loaded;
    if (isMachineClass(value) || isPrimitiveConstant(loaded)) variable.makeConstant(value);
    else if (data.has(loaded) && contents.objects.every(isFrozen)) variable.makeConstant(value);
    else if (independent.has(loaded) && isStateless(variable))
      variable.makeConstant(freezeCode(value as Function));
    else variable.lifetime = chooseLifetime(loaded);
  }
  keepPlugins(all, traces);
}

/** A statement that runs again for another variable would write to a frozen value, or create a second one. */
function listIndependent(all: readonly Loaded[]): readonly Loaded[] {
  const counts = new Map<Statement, number>();
  for (const each of all.flatMap(({ variable }) => variable.setup))
    counts.set(each, (counts.get(each) ?? 0) + 1);
  return all.filter(
    ({ variable }) => variable.declaration && variable.setup.every((each) => counts.get(each) === 1),
  );
}

function isOwnData({ contents, libraries, value }: Loaded): boolean {
  return !isPrimitive(value) && contents.isFreezable && libraries.length === 0;
}

/** Freezes the data that would take long to build for each call, with the values whose objects it contains. */
function freezeTables(all: readonly Loaded[], data: ReadonlySet<Loaded>): void {
  const large = new Set(
    all.filter(({ contents }) => contents.parts.length > MAX_REBUILT_PARTS).map(({ variable }) => variable),
  );
  for (const loaded of data) {
    const { contents, sources, variable } = loaded;
    const { hasCalls, kind } = variable.declaration!;
    const isSlow =
      kind === 'enum' || large.has(variable) || (hasCalls && sources.some((source) => large.has(source)));
    if (!isSlow) continue;
    const objects = new Set(contents.objects);
    const related = all.filter(
      (other) =>
        sources.includes(other.variable) && other.contents.objects.some((object) => objects.has(object)),
    );
    // Otherwise `===` would tell an object in the table from the same object of a call.
    if (related.every((other) => data.has(other)))
      for (const each of [loaded, ...related]) freezeContents(each.contents);
  }
}

/** Whether a variable is a function or class without added properties, and with such a base class. */
function isStateless(variable: Variable): boolean {
  const { declaration, setup } = variable;
  if (declaration?.kind !== 'function' || setup.length > 1) return false;
  return [...declaration.used].every((other) => other === variable || other.lifetime === 'constant');
}

function isPrimitiveConstant({ origins, sources, value, variable }: Loaded): boolean {
  if (!variable.declaration || !isPrimitive(value)) return false;
  // Each call creates the symbols of its objects again.
  if (typeof value === 'symbol') return sources.length === 0;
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

/** After `marked.use(plugin)`, a call that computed `plugin` again would add it to a kept library again. */
function keepPlugins(all: readonly Loaded[], traces: readonly Trace[]): void {
  const variables = all.map(({ variable }) => variable);
  const ofKept = new Set(variables.flatMap(({ lifetime, setup }) => (lifetime === 'kept' ? setup : [])));
  for (const { hasEffects, statement } of traces) {
    if (!hasEffects || !ofKept.has(statement)) continue;
    for (const variable of variables)
      if (variable.lifetime !== 'constant' && variable.setup.includes(statement)) variable.lifetime = 'kept';
  }
}
