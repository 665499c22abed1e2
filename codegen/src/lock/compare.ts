import { compareText } from 'decoraft/internal/base';
import {
  describeDifference,
  findArgumentDifferences,
  findResultDifferences,
  isWorkflow,
  schemaText,
} from 'decoraft/internal/protocol';
import { existsSync } from 'node:fs';
import { dirname, resolve } from 'pathe';
import { type CurrentClasses, readCurrentClasses } from '../generate.js';
import { DEFAULT_PATTERNS, type GenerateOptions, type GenerateResult, normalizePaths } from '../project.js';
import { findLosses, listSenders, type Senders } from '../releases/checks.js';
import { listIndexBuilds } from '../releases/index-parts.js';
import { listChanges } from '../releases/losses.js';
import { type Build, findRelease, listSteps } from '../releases/plan.js';
import { describeRenumbered, type EnumUser, getOperationMembers } from './enums.js';
import { readLock, signatureText, typeText } from './lock-text.js';
import {
  getApplicationId,
  isLockedMachine,
  isSameShape,
  type Lock,
  type LockedClass,
  type LockedField,
  type LockedMachine,
  type LockedOperation,
  matchClasses,
  type TypedOperation,
  withOpaqueTypes,
} from './lock.js';
import { type Change, changeBy, type Rule, VERDICTS } from './rules.js';
import { isSourceGone, readLockOnDisk } from './update.js';

export interface Comparison extends Pick<GenerateResult, 'problems' | 'warnings'> {
  /** Sorted by severity, worst first. Empty if there are problems. */
  readonly changes: readonly Change[];
  /** The indexes that a group builds before it switches to the current code, as in `User.byEmail`. */
  readonly indexes: readonly string[];
  /** Number of classes in the sources. */
  readonly classCount: number;
}

/**
 * Compares the classes in the sources with an earlier lock. The lock on disk is not used for the comparison,
 * so a stale one hides nothing. Files named by either lock are read in addition to those that match the
 * default patterns.
 *
 * @param text The earlier lock.
 * @throws LockSyntaxError if `text` is not a valid lock.
 */
export function compareWith(
  text: string,
  given: GenerateOptions & { readonly lockPath: string },
): Comparison {
  const options = normalizePaths(given);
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
  const isGone = isSourceGone(lockPath, sources);
  const changes = problems.length > 0 ? [] : compareWithLock(lock, read, isGone);
  const indexes = matchClasses(lock.classes, classes, isGone).flatMap(({ before, now }) =>
    isLockedMachine(before) && isLockedMachine(now) ? listIndexBuilds(before, now) : [],
  );
  return { problems, warnings, changes, indexes, classCount: classes.length };
}

/**
 * Returns all changes since a lock was written: worst first, then by name.
 *
 * @param lock The state that logs and clients know.
 * @param isGone Whether a file was deleted, or was read by this run.
 */
function compareWithLock(
  lock: Lock,
  { builds, classes }: CurrentClasses,
  isGone: (source: string) => boolean,
): readonly Change[] {
  const senders = listSenders(lock.classes.filter(isLockedMachine));
  const releaseId = getApplicationId(lock);
  const changes = matchClasses(lock.classes, classes, isGone).flatMap(({ before, now: current }) => {
    const build = builds.find((each) => each === current);
    if (isLockedMachine(before) && build)
      return [...compareNames(before, build), ...compareMachine(before, build, senders, releaseId)];
    if (before && current) return [...compareNames(before, current), ...compareOperations(before, current)];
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

function compareNames(before: LockedClass, { kind, name }: LockedClass): readonly Change[] {
  return name === before.name
    ? []
    : [changeBy(`${kind}-renamed`, name, { before: before.name, after: name })];
}

function compareMachine(
  before: LockedMachine,
  build: Build,
  senders: Senders,
  releaseId: string,
): readonly Change[] {
  const { name, version } = build;
  const versions = { before: `version ${before.version}`, after: `version ${version}` };
  if (version < before.version) return [changeBy('version-lowered', name, versions)];
  const changed = listChanges(before, build);
  const isKept =
    findRelease(build, releaseId) !== undefined && listSteps(before.version, build) !== undefined;
  const code = changeBy(isKept ? 'code-changed' : 'code-not-kept', name, { details: changed });
  const losses = findLosses(before, build, senders).map((loss) =>
    changeBy(loss.code, `${name}.${loss.name}`, { details: [loss.detail] }),
  );
  return [
    ...(changed.length > 0 ? [{ ...code, remedy: code.remedy?.replace('REF', releaseId) }] : []),
    ...compareOperations(before, build),
    ...losses,
    ...(version > before.version
      ? describeMigrations(before, build)
      : compareFields(before, build).filter(
          ({ subject }) => !losses.some((loss) => `${loss.subject}.`.startsWith(`${subject}.`)),
        )),
  ];
}

function describeMigrations(before: LockedMachine, build: Build): readonly Change[] {
  const steps = listSteps(before.version, build) ?? [];
  // A field that `migrate()` reads has moved.
  const discarded = steps.flatMap(({ by, dropped = [] }) =>
    dropped.filter((field) => !by || build.model.evolution.dropped.includes(field)),
  );
  return [
    changeBy('version-raised', build.name, {
      before: `version ${before.version}`,
      after: `version ${build.version}`,
    }),
    ...discarded.map((field) => changeBy('field-discarded', `${build.name}.${field}`, {})),
  ];
}

function compareOperations(before: LockedClass, now: LockedClass): readonly Change[] {
  const isGone = (was: LockedOperation): boolean => now.operations.every(({ id }) => id !== was.id);
  const isNew = (is: LockedOperation): boolean => before.operations.every(({ id }) => id !== is.id);
  const added = now.operations.filter(isNew);
  const renamed = new Set<LockedOperation>();
  const kept = before.operations.flatMap((was): readonly Change[] => {
    const is = now.operations.find(({ id }) => id === was.id);
    // The result of `args` repeats the parameters of `start`, whose changes have their own rules.
    if (is?.name === 'args' && isWorkflow(now)) return [];
    if (is)
      return [
        ...compareEnums(getSubject(now.name, is), [was, before], [is, now]),
        ...compareOperation(now.name, withTypes(was, before), withTypes(is, now)),
      ];
    const successor = findSuccessor(was, before.operations.filter(isGone), added, { before, now });
    if (successor) renamed.add(successor);
    return [createGoneChange(now.name, was, successor)];
  });
  const addedChanges = added
    .filter((is) => !renamed.has(is))
    .map((is) => changeBy('operation-added', getSubject(now.name, is), { after: describeOperation(is) }));
  return [...kept, ...addedChanges];
}

function compareEnums(subject: string, was: EnumUser, is: EnumUser): readonly Change[] {
  // No client calls an internal operation. `findLosses` covers its timers and messages.
  if (was[0].isInternal) return [];
  const details = describeRenumbered(getOperationMembers(was), getOperationMembers(is));
  return details.length > 0 ? [changeBy('enum-changed', subject, { details })] : [];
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
  if (successor) {
    const isSameName = successor.name === was.name;
    const details = isSameName
      ? [`its ID changed from ${was.id} to ${successor.id}`]
      : [`write \`${getDecorator(was)}({ was: '${was.names[0] ?? was.name}' }) ${successor.name}\``];
    return changeBy(isSameName ? 'id-changed' : 'renamed-without-was', subject, { ...sides, details });
  }
  if (was.kind === 'sub') return changeBy('event-removed', subject, sides);
  return changeBy(was.kind === 'cmd' ? 'command-removed' : 'method-removed', subject, sides);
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
    ...(is.isInternal && !was.isInternal ? [change('operation-internal')] : []),
    ...(was.isInternal && !is.isInternal ? [change('operation-revived')] : []),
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
  const differences = findRefusals(was, is);
  const rule =
    is.kind in ARGUMENT_RULES ? ARGUMENT_RULES[is.kind as keyof typeof ARGUMENT_RULES] : 'method-arguments';
  const namesBefore = getParameterNames(was);
  const names = getParameterNames(is);
  const isReordered =
    namesBefore.join() !== names.join() && namesBefore.toSorted().join() === names.toSorted().join();
  if (isReordered) return [change(is.kind === 'cmd' ? 'parameters-reordered' : rule, differences)];
  if (differences.length > 0) {
    const isLonger = is.parameters.length > was.parameters.length && differences.length === 1;
    return [change(is.kind === 'cmd' && isLonger ? 'parameter-required' : rule, differences)];
  }
  const isRenamed =
    was.parameters.some(({ name }, at) => name !== is.parameters[at]?.name) ||
    (was.rest !== undefined && was.rest.name !== is.rest?.name);
  return [
    ...(findRefusals(is, was).length > 0 ? [change('arguments-widened')] : []),
    ...(isRenamed ? [change('parameter-renamed')] : []),
  ];
}

/** Describes the arguments of `caller` that `node` refuses. A call also fails if the node lacks one of its properties. */
function findRefusals(caller: TypedOperation, node: TypedOperation): readonly string[] {
  return findArgumentDifferences(
    { operation: withSource(caller), types: caller.types },
    { operation: withSource(node), types: node.types },
    { older: 'before', newer: 'now', keepsProperties: true },
  ).map(describeDifference);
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

function getDecorator({ kind }: LockedOperation): string {
  return kind === 'cmd' || kind === 'qry' || kind === 'sub' ? `@${kind}` : '@rpc';
}

function describeOperation(operation: LockedOperation): string {
  const options = [
    ...operation.names.slice(0, 1).map((name) => `was: '${name}'`),
    ...(operation.isInternal ? ['internal: true'] : []),
  ];
  return `${getDecorator(operation)}${options.length > 0 ? `({ ${options.join(', ')} })` : ''} ${signatureText(operation)}`;
}

/** Compares the fields of a class whose version did not change. */
const getText = ({ schema }: LockedField, { types }: LockedClass) =>
  schemaText(schema, withOpaqueTypes([schema], types));

function compareFields(before: LockedClass, now: LockedClass): readonly Change[] {
  return now.fields.flatMap((field) => {
    const was = before.fields.find(({ name }) => name === field.name);
    const subject = `${now.name}.${field.name}`;
    const after = describeField(field);
    if (!was) return changeBy('field-added', subject, { after });
    return getText(was, before) === getText(field, now)
      ? []
      : changeBy('field-widened', subject, { before: describeField(was), after });
  });
}

function describeField({ name, schema }: LockedField): string {
  return `${name}: ${typeText(schema)}`;
}
