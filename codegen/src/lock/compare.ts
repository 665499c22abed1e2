import { compareText } from 'decoraft/internal/base';
import {
  describeDifference,
  findArgumentDifferences,
  findResultDifferences,
  findSchemaDifferences,
  schemaText,
} from 'decoraft/internal/protocol';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path/posix';
import { readCurrentClasses } from '../generate.js';
import { DEFAULT_PATTERNS, type GenerateOptions, type GenerateResult } from '../project.js';
import { readLock, signatureText, typeText } from './lock-text.js';
import {
  findClassForVersion,
  type CurrentClass,
  isSameShape,
  type Lock,
  type LockedClass,
  type LockedField,
  type LockedOperation,
  matchClasses,
  type TypedOperation,
  withOpaqueTypes,
} from './lock.js';
import { type Change, changeBy, type Rule, VERDICTS } from './rules.js';
import { isSourceGone } from './update.js';

export interface Comparison extends Pick<GenerateResult, 'problems' | 'warnings'> {
  /** Sorted by severity, worst first. Empty if there are problems. */
  readonly changes: readonly Change[];
  /** Number of classes in the sources. */
  readonly classCount: number;
}

/**
 * Compares the classes in the sources with an earlier lock. The lock on disk is not used for the comparison,
 * so a stale one hides nothing. Files named by either lock are read in addition to those that match the
 * default patterns.
 *
 * Detects changes of signatures and types only. A command that computes something else needs a new version,
 * too, but its signature does not show that.
 *
 * @param text The earlier lock.
 * @throws LockSyntaxError if `text` is not a valid lock.
 */
export function compareWith(
  text: string,
  options: GenerateOptions & { readonly lockPath: string },
): Comparison {
  const lock = readLock(text);
  const { cwd, lockPath, patterns = [] } = options;
  const root = dirname(lockPath);
  const known = [lock, readLockOnDisk(lockPath)].flatMap(({ classes }) =>
    classes.map(({ source }) => source),
  );
  const files = known.map((source) => resolve(root, source)).filter((path) => existsSync(path));
  const read = readCurrentClasses({
    ...options,
    cwd,
    patterns: patterns.length > 0 ? patterns : [...DEFAULT_PATTERNS, ...new Set(files)],
  });
  const { classes, problems, sources, warnings } = read;
  const changes = problems.length > 0 ? [] : compareWithLock(lock, classes, isSourceGone(lockPath, sources));
  return { problems, warnings, changes, classCount: classes.length };
}

/** Used only to find source files, so an unreadable lock counts as empty. */
function readLockOnDisk(path: string): Lock {
  try {
    return readLock(readFileSync(path, 'utf8'));
  } catch {
    return { classes: [] };
  }
}

/**
 * Returns all changes since a lock was written: worst first, then by name.
 *
 * @param lock The state that logs and clients know.
 * @param isGone Whether a file was deleted, or was read by this run.
 */
function compareWithLock(
  lock: Lock,
  now: readonly CurrentClass[],
  isGone: (source: string) => boolean,
): readonly Change[] {
  const changes = matchClasses(lock.classes, now, isGone).flatMap(({ before, now: current }) => {
    if (before && current) return compareClass(before, current, now);
    if (current) return [changeBy(`${current.kind}-added`, current.name, {})];
    return before ? [changeBy(`${before.kind}-removed`, before.name, {})] : [];
  });
  return changes.toSorted(
    (left, right) =>
      VERDICTS.indexOf(right.verdict) - VERDICTS.indexOf(left.verdict) ||
      compareText(left.subject, right.subject) ||
      compareText(left.rule, right.rule),
  );
}

function compareClass(
  before: LockedClass,
  current: CurrentClass,
  all: readonly CurrentClass[],
): readonly Change[] {
  const { kind, name } = current;
  const renamed =
    name === before.name ? [] : [changeBy(`${kind}-renamed`, name, { before: before.name, after: name })];
  const versions = { before: `version ${before.version}`, after: `version ${current.version}` };
  if (current.version < before.version) {
    return [...renamed, changeBy('version-lowered', name, versions)];
  }
  const raised = current.version > before.version ? [changeBy('version-raised', name, versions)] : [];
  const runningClass = findClassForVersion(current, before.version, all);
  if (runningClass === current)
    return [...renamed, ...raised, ...compareAtVersion(before, current, versions)];
  return [
    ...renamed,
    ...raised,
    ...compareOperations(before, current).map(toSupersededChange),
    ...(current.migrates || isStateCompatible(before, current)
      ? []
      : [changeBy('migrate-missing', name, {})]),
    // Clients call the new class; the old one only has to run log entries.
    ...(runningClass
      ? compareAtVersion(before, runningClass, versions).filter(({ verdict }) => verdict === 'breaks the log')
      : []),
  ];
}

/** Compares two versions if the same class serves both logs and clients. */
function compareAtVersion(
  before: LockedClass,
  current: CurrentClass,
  versions: { readonly before: string; readonly after: string },
): readonly Change[] {
  // A class with previous() leaves older versions to that class; `oldestVersion` counts only without it.
  const isSupported = current.previous !== undefined || current.oldest <= before.version;
  return [
    ...(isSupported ? [] : [changeBy('version-unserved', current.name, versions)]),
    ...compareOperations(before, current),
    ...(current.kind === 'machine' ? compareState(before, current) : []),
  ];
}

/** If another class runs the log, a change that would break the log only breaks older clients. */
function toSupersededChange(change: Change): Change {
  if (change.verdict !== 'breaks the log') return change;
  const { after, before, details, subject } = change;
  return changeBy('operation-superseded', subject, {
    ...(before === undefined ? {} : { before }),
    ...(after === undefined ? {} : { after }),
    details,
  });
}

function compareOperations(before: LockedClass, now: LockedClass): readonly Change[] {
  const isGone = (was: LockedOperation): boolean => now.operations.every(({ id }) => id !== was.id);
  const isNew = (is: LockedOperation): boolean => before.operations.every(({ id }) => id !== is.id);
  const added = now.operations.filter(isNew);
  const renamed = new Set<LockedOperation>();
  const kept = before.operations.flatMap((was): readonly Change[] => {
    const is = now.operations.find(({ id }) => id === was.id);
    if (is) return compareOperation(now.name, withTypes(was, before), withTypes(is, now));
    const successor = findSuccessor(was, before.operations.filter(isGone), added, { before, now });
    if (successor) renamed.add(successor);
    return [createGoneChange(now.name, was, successor)];
  });
  const addedChanges = added
    .filter((is) => !renamed.has(is))
    .map((is) => changeBy('operation-added', getSubject(now.name, is), { after: describeOperation(is) }));
  return [...kept, ...addedChanges];
}

function withTypes(operation: LockedOperation, { types }: LockedClass): TypedOperation {
  return { ...operation, types };
}

/**
 * Returns the operation that most likely replaced a removed one: a new one with the same name, or the only
 * new one with the same signature.
 */
function findSuccessor(
  was: LockedOperation,
  gone: readonly LockedOperation[],
  added: readonly LockedOperation[],
  { before, now }: { readonly before: LockedClass; readonly now: LockedClass },
): LockedOperation | undefined {
  const sameName = added.find(({ name }) => name === was.name);
  if (sameName) return sameName;
  const candidates = added.filter((is) => isSameShape(withTypes(was, before), withTypes(is, now)));
  const rivals = gone.filter((other) => isSameShape(withTypes(was, before), withTypes(other, before)));
  return candidates.length === 1 && rivals.length === 1 ? candidates[0] : undefined;
}

function createGoneChange(
  name: string,
  was: LockedOperation,
  successor: LockedOperation | undefined,
): Change {
  const subject = getSubject(name, was);
  const before = describeOperation(was);
  const after = successor && describeOperation(successor);
  const sides = { before, ...(after === undefined ? {} : { after }) };
  if (was.kind === 'qry') return changeBy('query-removed', subject, sides);
  if (was.kind !== 'cmd' && was.kind !== 'sub') return changeBy('method-removed', subject, sides);
  if (successor) {
    const isSameName = successor.name === was.name;
    const details = isSameName
      ? [`its ID changed from ${was.id} to ${successor.id}`]
      : [`write \`@${was.kind}({ was: '${was.names[0] ?? was.name}' }) ${successor.name}\``];
    return changeBy(isSameName ? 'id-changed' : 'renamed-without-was', subject, { ...sides, details });
  }
  return changeBy(was.kind === 'cmd' ? 'command-removed' : 'event-removed', subject, sides);
}

function compareOperation(name: string, was: TypedOperation, is: TypedOperation): readonly Change[] {
  const sides = { before: describeOperation(was), after: describeOperation(is) };
  const change = (rule: Rule, details: readonly string[] = []): Change =>
    changeBy(rule, getSubject(name, is), { ...sides, details });
  if (was.kind !== is.kind) {
    if (was.kind === 'qry') return [change('query-removed')];
    return [change(was.kind === 'cmd' || was.kind === 'sub' ? 'kind-changed' : 'method-kind')];
  }
  return [
    ...(was.name === is.name ? [] : [change('operation-renamed')]),
    ...(is.isRetired && !was.isRetired ? [change('operation-retired')] : []),
    ...(was.isRetired && !is.isRetired ? [change('operation-revived')] : []),
    ...compareArguments(was, is, change),
    ...compareResults(was, is, change),
  ];
}

type MakeChange = (rule: Rule, details?: readonly string[]) => Change;

const ARGUMENT_RULES = {
  cmd: 'command-arguments',
  qry: 'query-arguments',
  sub: 'event-parameters',
} as const satisfies Partial<Record<LockedOperation['kind'], Rule>>;

function compareArguments(was: TypedOperation, is: TypedOperation, change: MakeChange): readonly Change[] {
  const differences = findArgumentDifferences(
    { operation: withSource(was), types: was.types },
    { operation: withSource(is), types: is.types },
  ).map(describeDifference);
  const rule =
    is.kind in ARGUMENT_RULES ? ARGUMENT_RULES[is.kind as keyof typeof ARGUMENT_RULES] : 'method-arguments';
  const [namesBefore, names] = [getParameterNames(was), getParameterNames(is)];
  const isReordered =
    namesBefore.join() !== names.join() && namesBefore.toSorted().join() === names.toSorted().join();
  if (isReordered) return [change(is.kind === 'cmd' ? 'parameters-reordered' : rule, differences)];
  if (differences.length > 0) {
    const isLonger = is.parameters.length > was.parameters.length && differences.length === 1;
    return [change(is.kind === 'cmd' && isLonger ? 'parameter-required' : rule, differences)];
  }
  const isNarrower = findArgumentDifferences(
    { operation: withSource(is), types: is.types },
    { operation: withSource(was), types: was.types },
  );
  const isRenamed =
    was.parameters.some(({ name }, at) => name !== is.parameters[at]?.name) ||
    (was.rest !== undefined && was.rest.name !== is.rest?.name);
  return [
    ...(isNarrower.length > 0 ? [change('arguments-widened')] : []),
    ...(isRenamed ? [change('parameter-renamed')] : []),
  ];
}

/** Treats the items of a stream as an additional parameter, for comparison. */
function withSource({
  parameters,
  rest,
  source,
}: TypedOperation): Pick<TypedOperation, 'parameters' | 'rest'> {
  const items = source ? [{ name: source.name, schema: source.item, optional: false }] : [];
  return { parameters: [...items, ...parameters], ...(rest ? { rest } : {}) };
}

function getParameterNames({ parameters, rest }: TypedOperation): readonly string[] {
  return [...parameters, ...(rest ? [rest] : [])].map(({ name }) => name);
}

function compareResults(was: TypedOperation, is: TypedOperation, change: MakeChange): readonly Change[] {
  const kind = is.kind === 'sub' ? 'sub' : 'cmd';
  const [older, newer] = [was, is].map(
    ({ result, types }) => ({ operation: { kind, result }, types }) as const,
  );
  if (!older || !newer) return [];
  const unknown = findResultDifferences(newer, older, { older: 'now', newer: 'before' }).map(
    describeDifference,
  );
  const lost = findResultDifferences(older, newer).map(describeDifference);
  if (unknown.length + lost.length === 0) return [];
  if (is.kind === 'sub') return [change('event-value', unknown.length > 0 ? unknown : lost)];
  return unknown.length > 0 ? [change('result-changed', unknown)] : [change('result-narrowed', lost)];
}

function getSubject(name: string, operation: LockedOperation): string {
  return `${name}.${operation.name}`;
}

function describeOperation(operation: LockedOperation): string {
  const isMachineOperation = operation.kind === 'cmd' || operation.kind === 'qry' || operation.kind === 'sub';
  const options = [
    ...operation.names.slice(0, 1).map((name) => `was: '${name}'`),
    ...(operation.isRetired ? ['retired: true'] : []),
  ];
  const decorator = isMachineOperation ? `@${operation.kind}` : '@rpc';
  return `${decorator}${options.length > 0 ? `({ ${options.join(', ')} })` : ''} ${signatureText(operation)}`;
}

/** Compares the state of a class whose version did not change. */
function compareState(before: LockedClass, now: CurrentClass): readonly Change[] {
  if (before.state.isOwn) return now.state.isOwn ? [] : [changeBy('snapshot-gone', now.name, {})];
  if (now.state.isOwn) return [changeBy('snapshot-own', now.name, {})];
  const fields = new Map(now.state.fields.map((field) => [field.name, field]));
  const known = new Set(before.state.fields.map(({ name }) => name));
  const kept = before.state.fields.flatMap((was) => {
    const is = fields.get(was.name);
    return is ? compareField(before, was, now, is) : [createRemovedChange(now, was)];
  });
  const added = now.state.fields.filter(({ name }) => !known.has(name));
  return [
    ...kept,
    ...added.map((field) => {
      const rule = now.declared.has(field.name) ? 'field-declared' : 'field-added';
      return changeBy(rule, `${now.name}.${field.name}`, { after: describeField(field) });
    }),
  ];
}

/** Whether `now` can load a state of `before`, with initial values for new fields. */
function isStateCompatible(before: LockedClass, now: CurrentClass): boolean {
  return compareState(before, now).every(({ rule }) => rule !== 'field-changed' && rule !== 'snapshot-gone');
}

function createRemovedChange(now: CurrentClass, was: LockedField): Change {
  const details = now.derived.has(was.name)
    ? ['it is now a @derived field, which is not part of the state']
    : [];
  return changeBy('field-removed', `${now.name}.${was.name}`, { before: describeField(was), details });
}

function compareField(
  before: LockedClass,
  was: LockedField,
  now: CurrentClass,
  is: LockedField,
): readonly Change[] {
  const older = { schema: was.schema, types: withOpaqueTypes([was.schema], before.types) };
  const newer = { schema: is.schema, types: withOpaqueTypes([is.schema], now.types) };
  if (schemaText(older.schema, older.types) === schemaText(newer.schema, newer.types)) return [];
  const details = findSchemaDifferences(older, newer).map(describeDifference);
  const rule = details.length > 0 ? 'field-changed' : 'field-widened';
  return [
    changeBy(rule, `${now.name}.${is.name}`, {
      before: describeField(was),
      after: describeField(is),
      details,
    }),
  ];
}

function describeField({ name, schema }: LockedField): string {
  return `${name}: ${typeText(schema)}`;
}
